#include "data/store/element_writer.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::data {
namespace {

// From this size on an element is a single, which goes to a value file.
constexpr size_t kLargeElementBytes = storage::ValueFileOptions().least_bytes;
// Each batch that changes such a collection reads and writes all of it.
constexpr size_t kMostInlineBytes = 2048;
constexpr uint64_t kMostInlineElements = 128;
// A run is rewritten for each deletion. That is rare in the middle of a list or stream.
constexpr size_t kRunBytes = 2048;
constexpr size_t kOrderedRunBytes = 4096;
// Fewer changes don't pay for a read.
constexpr size_t kLeastDenseChanges = 8;
// So many elements in a run cost the store about as much as one single.
constexpr uint64_t kElementsForSingle = 8;

// Changes come in clusters there.
bool IsOrdered(ObjectType type) { return type == ObjectType::kList || type == ObjectType::kStream; }

bool IsLargeElement(const ElementOutcome::Change& change) {
  return change.name.size() + change.value.size() >= kLargeElementBytes;
}

size_t BytesInRun(const StoredElement& element) {
  constexpr size_t kKindAndLengths = 3;
  return kKindAndLengths + element.name.size() + element.value.size();
}

void AppendElement(std::string* elements, const StoredElement& element) {
  elements->push_back('+');
  AppendLengthPrefixed(elements, element.name);
  AppendLengthPrefixed(elements, element.value);
}

}  // namespace

bool HasRuns(ObjectType type) {
  return IsOrdered(type) || type == ObjectType::kSortedSet || ElementsMayExpire(type);
}

bool EncodeInline(const ElementOutcome& outcome, std::string* elements) {
  elements->clear();
  uint64_t count = 0;
  for (const ElementOutcome::Change& change : outcome.changes) {
    if (change.is_delete) continue;
    if (IsLargeElement(change) || ++count > kMostInlineElements) return false;
    AppendElement(elements, {change.name, change.value});
    if (elements->size() > kMostInlineBytes) return false;
  }
  return true;
}

// ---- Cursor

void ElementWriter::Cursor::Enter(std::string_view prefix) {
  const std::string_view generation = prefix.substr(1);
  CHECK_MSG(prefix_.empty() || generation >= std::string_view(prefix_).substr(1),
            "collections come out of order");
  prefix_.assign(1, kind_).append(generation);
}

std::string_view ElementWriter::Cursor::KeyOf(std::string_view name) {
  return key_.assign(prefix_).append(name);
}

bool ElementWriter::Cursor::SkipTo(std::string_view name) {
  // They cost a fraction of a seek.
  constexpr int kMostSteps = 4;
  const std::string_view key = KeyOf(name);
  if (records_ == nullptr) {
    records_ = store_->NewHeadIterator();
    records_->Seek(key);
  }
  for (int steps = 0; records_->Valid() && records_->key() < key; ++steps) {
    steps < kMostSteps&& IsInCollection() ? records_ -> Next() : records_->Seek(key);
  }
  return IsInCollection();
}

bool ElementWriter::Cursor::Next() {
  records_->Next();
  return IsInCollection();
}

// ---- A collection

ElementWriter::ElementWriter(storage::Store* store, bool makes_runs, Emit emit)
    : store_(store),
      makes_runs_(makes_runs),
      emit_(std::move(emit)),
      singles_(store, kElementRecords[0]),
      runs_(store, kRunRecords) {}

Result<ElementForms> ElementWriter::FindForms(std::string_view prefix) {
  singles_.Enter(prefix);
  runs_.Enter(prefix);
  const ElementForms forms{.has_singles = singles_.SkipTo(""), .has_runs = runs_.SkipTo("")};
  RETURN_IF_ERROR(singles_.status());
  RETURN_IF_ERROR(runs_.status());
  return forms;
}

Result<ElementForms> ElementWriter::Write(const Target& target, const ElementOutcome& outcome) {
  target_ = target;
  outcome_ = &outcome;
  forms_ = target.forms;
  singles_.Enter(target.prefix);
  runs_.Enter(target.prefix);
  is_dense_ = IsDense();
  FindSingles();
  ASSIGN_OR_RETURN(const Changes rest, ChangeRuns());
  const auto suits = [this](const ElementOutcome::Change& change) { return SuitsRun(change); };
  if (std::cmp_less(std::ranges::count_if(rest, suits), kLeastDenseChanges)) is_dense_ = false;
  Merge({}, rest);
  RETURN_IF_ERROR(singles_.status());
  RETURN_IF_ERROR(runs_.status());
  return forms_;
}

bool ElementWriter::IsDense() const {
  const size_t changes = outcome_->changes.size();
  return makes_runs_ && HasRuns(target_.type) && changes >= kLeastDenseChanges &&
         (IsOrdered(target_.type) || changes * kElementsForSingle >= target_.size);
}

bool ElementWriter::SuitsRun(const ElementOutcome::Change& change) const {
  return is_dense_ && !change.is_delete && !IsLargeElement(change);
}

void ElementWriter::FindSingles() {
  const Changes changes = outcome_->changes;
  has_single_.assign(changes.size(), false);
  if (!target_.forms.has_singles) return;
  size_t next = 0;
  const auto look_up_next = [&] {
    const ElementOutcome::Change& change = changes[next];
    // A put replaces any single. For sparse changes a needless deletion is cheaper than a look.
    if (!change.is_new && (change.is_delete || SuitsRun(change))) {
      has_single_[next] =
          !is_dense_ || (singles_.SkipTo(change.name) && singles_.name() == change.name);
    }
    ++next;
  };
  for (const ElementOutcome::Range& trim : outcome_->trims) {
    while (next < changes.size() && changes[next].name < trim.first) look_up_next();
    for (bool more = singles_.SkipTo(trim.first); more && singles_.name() <= trim.last;
         more = singles_.Next()) {
      const std::string_view name = singles_.name();
      while (next < changes.size() && changes[next].name < name) ++next;
      if (next < changes.size() && changes[next].name == name) {
        has_single_[next++] = true;
      } else {
        emit_({singles_.KeyOf(name), {}, /*is_deletion=*/true});
      }
    }
  }
  while (next < changes.size()) look_up_next();
}

Result<ElementWriter::Changes> ElementWriter::ChangeRuns() {
  Changes changes = outcome_->changes;
  if (!target_.forms.has_runs) return changes;
  std::span<const ElementOutcome::Range> trims = outcome_->trims;
  while (!changes.empty() || !trims.empty()) {
    const bool trim_is_next =
        changes.empty() || (!trims.empty() && trims[0].first < changes[0].name);
    if (!trim_is_next && !is_dense_ && !changes[0].is_delete) {
      WriteSingle(changes[0], /*is_in_run=*/false);
      changes = changes.subspan(1);
      continue;
    }
    if (!runs_.SkipTo(trim_is_next ? trims[0].first : changes[0].name)) break;
    const std::string_view last = runs_.name();
    const auto end = std::ranges::upper_bound(changes, last, {}, &ElementOutcome::Change::name);
    RETURN_IF_ERROR(ChangeRun({changes.begin(), end}));
    changes = {end, changes.end()};
    while (!trims.empty() && trims[0].last <= last) trims = trims.subspan(1);
    // Else the next turn skips it, if that needs a run at all.
    if (!trims.empty() && trims[0].first <= last) runs_.Next();
  }
  return changes;
}

Status ElementWriter::ChangeRun(Changes changes) {
  const std::string_view last = runs_.name();
  std::string_view run = runs_.value();
  std::string_view first;
  std::string_view rest;
  if (!ParseRunHead(run, &first, &rest)) return Status::Corruption("store holds a damaged run");
  const auto has_all = [&](const auto& trim) { return trim.Has(first) && trim.Has(last); };
  if (changes.empty() && std::ranges::any_of(outcome_->trims, has_all)) {
    emit_({runs_.KeyOf(last), {}, /*is_deletion=*/true});
    return Status::Ok();
  }
  if (rest.empty()) {  // it is in a value file
    RETURN_IF_ERROR(store_->Get(runs_.KeyOf(last), &old_run_));
    run = old_run_;
  }
  RETURN_IF_ERROR(ParseElements(run, &old_));
  if (old_.back().name != last) return Status::Corruption("store holds a run under a wrong key");
  Merge(old_, changes);
  return Status::Ok();
}

void ElementWriter::Merge(std::span<const StoredElement> old, Changes changes) {
  merged_.clear();
  bool differs = false;
  auto next = old.begin();
  const auto pass_next = [&] {
    const bool is_trimmed = outcome_->IsTrimmed(next->name);
    if (!is_trimmed) merged_.push_back(*next);
    differs |= is_trimmed;
    ++next;
  };
  for (const ElementOutcome::Change& change : changes) {
    while (next != old.end() && next->name < change.name) pass_next();
    const bool is_in_run = SuitsRun(change);
    if (next != old.end() && next->name == change.name && (is_in_run || change.is_delete)) {
      ++next;
      differs = true;
    }
    if (is_in_run) merged_.push_back({change.name, change.value});
    differs |= is_in_run;
    WriteSingle(change, is_in_run);
  }
  while (next != old.end()) pass_next();
  if (!differs) return;
  if (!old.empty() && (merged_.empty() || merged_.back().name != old.back().name)) {
    emit_({runs_.KeyOf(old.back().name), {}, /*is_deletion=*/true});
  }
  WriteRuns();
}

void ElementWriter::WriteSingle(const ElementOutcome::Change& change, bool is_in_run) {
  if (!change.is_delete && !is_in_run) {
    emit_({singles_.KeyOf(change.name), change.value});
    forms_.has_singles = true;
  } else if (has_single_[static_cast<size_t>(&change - outcome_->changes.data())]) {
    emit_({singles_.KeyOf(change.name), {}, /*is_deletion=*/true});
  }
}

// All of about one size, so that a run which has just outgrown its limit leaves no small one.
void ElementWriter::WriteRuns() {
  size_t total_bytes = 0;
  for (const StoredElement& element : merged_) total_bytes += BytesInRun(element);
  const size_t most_bytes = IsOrdered(target_.type) ? kOrderedRunBytes : kRunBytes;
  const size_t runs = total_bytes / most_bytes + 1;
  run_.clear();
  for (const StoredElement& element : merged_) {
    AppendElement(&run_, element);
    if (run_.size() <= total_bytes / runs && &element != &merged_.back()) continue;
    emit_({runs_.KeyOf(element.name), run_});
    forms_.has_runs = true;
    run_.clear();
  }
}

}  // namespace holdfast::data
