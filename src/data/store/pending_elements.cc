#include "data/store/pending_elements.h"

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/collection.h"

namespace holdfast::data {
namespace {

using OutcomeChange = ElementOutcome::Change;

// A trim takes all that lies at its end, so those at one end are as good as one over all of them.
void WidenTrims(const ElementOutcome::Range& trim, ElementOutcome* outcome) {
  const auto same =
      std::ranges::find(outcome->trims, trim.is_back, &ElementOutcome::Range::is_back);
  if (same == outcome->trims.end()) return outcome->trims.push_back(trim);
  same->first = std::min(same->first, trim.first);
  same->last = std::max(same->last, trim.last);
  same->count += trim.count;
}

// Drops the changes that later trims have made needless. `trims`: each with the number of changes
// before it.
void ApplyTrims(std::span<const std::pair<size_t, ElementOutcome::Range>> trims,
                ElementOutcome* outcome) {
  std::vector<OutcomeChange>& changes = outcome->changes;
  size_t first_kept = changes.size();
  for (size_t i = changes.size();; --i) {
    for (; !trims.empty() && trims.back().first == i; trims = trims.first(trims.size() - 1)) {
      WidenTrims(trims.back().second, outcome);
    }
    if (i == 0) break;
    if (!outcome->IsTrimmed(changes[i - 1].name)) changes[--first_kept] = changes[i - 1];
  }
  changes.erase(changes.begin(), changes.begin() + static_cast<ptrdiff_t>(first_kept));
  std::ranges::sort(outcome->trims, {}, &ElementOutcome::Range::first);
}

// By name, and then by turn. Most comparisons are of the eight bytes behind those that all share.
void SortByName(std::span<OutcomeChange> changes) {
  if (changes.size() < 2) return;
  std::string_view shared = changes[0].name;
  for (const OutcomeChange& change : changes) {
    shared = {shared.begin(), std::ranges::mismatch(shared, change.name).in1};
  }
  for (OutcomeChange& change : changes) {
    char part[sizeof(uint64_t)] = {};
    change.name.copy(part, sizeof part, shared.size());
    change.sort_key = LoadFixed64BE(part);
  }
  const auto is_before = [](const OutcomeChange& a, const OutcomeChange& b) {
    if (a.sort_key != b.sort_key) return a.sort_key < b.sort_key;
    const int order = a.name.compare(b.name);
    return order != 0 ? order < 0 : a.turn < b.turn;
  };
  // The items of a list come in either order.
  if (is_before(changes.back(), changes.front())) std::ranges::reverse(changes);
  if (!std::ranges::is_sorted(changes, is_before)) std::ranges::sort(changes, is_before);
}

// Keeps the last change of each element, and none of one that came and went.
void KeepLastChanges(std::vector<OutcomeChange>* changes) {
  auto kept_end = changes->begin();
  for (auto first = changes->begin(); first != changes->end();) {
    const auto end = std::find_if(first + 1, changes->end(), [&first](const OutcomeChange& other) {
      return other.sort_key != first->sort_key || other.name != first->name;
    });
    OutcomeChange last = *std::prev(end);
    last.is_new = first->is_new;
    if (!last.is_new || !last.is_delete) *kept_end++ = last;
    first = end;
  }
  changes->erase(kept_end, changes->end());
}

}  // namespace

bool ElementOutcome::IsTrimmed(std::string_view name) const {
  return std::ranges::any_of(trims, [name](const Range& range) { return range.Has(name); });
}

ChangeCounts ChangeCounts::Of(std::string_view changes) {
  ChangeCounts counts;
  const auto count = [&counts](const ElementChange& change) {
    if (change.trimmed > 0) {
      counts.trimmed += change.trimmed;
    } else if (change.expire_at_ms.has_value()) {
      ++counts.expiries;
    } else {
      ++(change.is_delete ? counts.deletes : counts.puts);
    }
    return Status::Ok();
  };
  CHECK(ForEachChange(changes, count).ok());
  return counts;
}

ChangeCounts& ChangeCounts::operator+=(const ChangeCounts& other) {
  puts += other.puts;
  deletes += other.deletes;
  trimmed += other.trimmed;
  expiries += other.expiries;
  return *this;
}

PendingElements::Part PendingElements::Part::CopyOf(std::string_view changes, bool are_new) {
  auto copy = std::make_shared_for_overwrite<char[]>(changes.size());
  const std::string_view copied(copy.get(), changes.copy(copy.get(), changes.size()));
  return {{std::move(copy), copied}, are_new};
}

void PendingElements::Add(Part part, const ChangeCounts& counts) {
  if (part.changes->empty()) return;
  bytes_ += part.changes->size();
  counts_ += counts;
  if (!part.are_new) replacing_ += counts.total();
  parts_.push_back(std::move(part));
  if (IsWorthSettling()) Settle();
}

void PendingElements::AddInFront(Part part) {
  bytes_ += part.changes->size();
  parts_.insert(parts_.begin(), std::move(part));
}

void PendingElements::ForgetNew() {
  for (Part& part : parts_) part.are_new = false;
}

bool PendingElements::IsWorthSettling() const {
  constexpr uint64_t kFewChanges = 128;
  const uint64_t total = counts_.total();
  return parts_.size() > 1 && total >= 2 * settled_ + kFewChanges && replacing_ >= total / 4;
}

void PendingElements::Settle() {
  ElementOutcome outcome;
  Resolve(&outcome);
  ElementChanges of_new;
  ElementChanges of_others;
  for (const ElementOutcome::Range& trim : outcome.trims) {
    of_others.Trim(trim.is_back, trim.first, trim.last, trim.count);
  }
  for (const OutcomeChange& change : outcome.changes) {
    if (change.is_delete) {
      of_others.Delete(change.name);
    } else {
      (change.is_new ? of_new : of_others).Put(change.name, change.value);
    }
  }
  for (const auto& [name, at_ms] : outcome.expiries) of_others.SetExpiry(name, at_ms);
  parts_ = {Part::CopyOf(of_others.bytes(), /*are_new=*/false),
            Part::CopyOf(of_new.bytes(), /*are_new=*/true)};
  bytes_ = of_others.bytes().size() + of_new.bytes().size();
  counts_ = ChangeCounts::Of(of_others.bytes());
  counts_ += ChangeCounts::Of(of_new.bytes());
  settled_ = counts_.total();
  replacing_ = 0;
}

void PendingElements::Resolve(ElementOutcome* outcome) const {
  std::vector<OutcomeChange>& changes = outcome->changes;
  changes.clear();
  changes.reserve(counts_.puts + counts_.deletes);
  outcome->trims.clear();
  outcome->expiries.clear();
  std::vector<std::pair<size_t, ElementOutcome::Range>> trims;
  for (const Part& part : parts_) {
    const auto take = [&](const ElementChange& change) {
      if (change.trimmed > 0) {
        trims.push_back(
            {changes.size(), {change.element, change.value, change.trimmed, change.is_back}});
      } else if (change.expire_at_ms.has_value()) {
        outcome->expiries[change.element] = *change.expire_at_ms;
      } else {
        changes.push_back({.name = change.element,
                           .value = change.value,
                           .turn = static_cast<uint32_t>(changes.size()),
                           .is_delete = change.is_delete,
                           .is_new = part.are_new});
      }
      return Status::Ok();
    };
    CHECK(ForEachChange(*part.changes, take).ok());
  }
  CHECK(changes.size() <= UINT32_MAX);
  if (!trims.empty()) ApplyTrims(trims, outcome);
  SortByName(changes);
  KeepLastChanges(&changes);
}

}  // namespace holdfast::data
