#include "txn/term_history.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::txn {
namespace {

constexpr uint8_t kFormat = 1;

}  // namespace

bool TermHistory::Add(uint64_t index, uint64_t term) {
  if (term <= last_term()) return false;
  CHECK(terms_.empty() || index > terms_.back().first);
  if (terms_.size() == kMostTerms) terms_.erase(terms_.begin());
  terms_.push_back({index, term, 0});
  return true;
}

void TermHistory::MarkAborted(uint64_t index, uint64_t term) {
  const auto it = std::find_if(terms_.begin(), terms_.end(),
                               [term](const Term& known) { return known.term == term; });
  CHECK(it != terms_.end() && index >= it->first);
  if (it->aborted_after == 0) it->aborted_after = index;
}

void TermHistory::CutAfter(uint64_t index) {
  std::erase_if(terms_, [index](const Term& term) { return term.first > index; });
  if (!terms_.empty() && terms_.back().aborted_after > index) terms_.back().aborted_after = 0;
}

void TermHistory::TakeEarlier(const TermHistory& other, uint64_t committed) {
  if (terms_.empty() || committed < terms_.front().first) return;
  const auto same = std::ranges::find(other.terms_, terms_.front().term, &Term::term);
  if (same == other.terms_.end() || same->first > terms_.front().first) return;
  terms_.front().first = same->first;
  const auto room = static_cast<ptrdiff_t>(kMostTerms - terms_.size());
  terms_.insert(terms_.begin(), same - std::min(room, same - other.terms_.begin()), same);
}

bool TermHistory::IsAborted(uint64_t index, uint64_t term) const {
  return std::any_of(terms_.begin(), terms_.end(), [index, term](const Term& known) {
    return known.term == term && known.aborted_after != 0 && index > known.aborted_after;
  });
}

bool TermHistory::has_aborted() const {
  return std::any_of(terms_.begin(), terms_.end(),
                     [](const Term& known) { return known.aborted_after != 0; });
}

CommitStatus TermHistory::StatusOf(uint64_t term, uint64_t index, uint64_t committed) const {
  if (terms_.empty()) return CommitStatus::kOpen;
  // The record in the store may know of terms that are committed anew after a restart.
  if (index > std::max(committed, terms_.back().first)) {
    return last_term() > term ? CommitStatus::kLost : CommitStatus::kOpen;
  }
  // The last term that begins at or before it.
  const auto behind =
      std::upper_bound(terms_.begin(), terms_.end(), index,
                       [](uint64_t wanted, const Term& known) { return wanted < known.first; });
  if (behind == terms_.begin()) {
    // A store without a record knows only the term of its last entry. That entry's leader had all
    // earlier entries of its term in its log, so they are committed too.
    return behind->term == term ? CommitStatus::kKept : CommitStatus::kOpen;
  }
  return std::prev(behind)->term == term ? CommitStatus::kKept : CommitStatus::kLost;
}

std::string TermHistory::Encode() const {
  std::string out(1, static_cast<char>(kFormat));
  AppendVarint(&out, terms_.size());
  Term before;
  for (const Term& term : terms_) {
    AppendVarint(&out, term.first - before.first);
    AppendVarint(&out, term.term - before.term);
    AppendVarint(&out, term.aborted_after);
    before = term;
  }
  return out;
}

Status TermHistory::Decode(std::string_view bytes, TermHistory* history) {
  ByteReader in(bytes);
  uint8_t format;
  uint64_t count;
  if (!in.ReadByte(&format)) return Status::Corruption("empty record of a log's terms");
  if (format != kFormat) return Status::Unsupported("a log's terms of a newer format");
  if (!in.ReadVarint(&count) || count > kMostTerms) {
    return Status::Corruption("the record of a log's terms is damaged");
  }
  history->terms_.clear();
  Term term;
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t first;
    uint64_t number;
    if (!in.ReadVarint(&first) || !in.ReadVarint(&number) || !in.ReadVarint(&term.aborted_after) ||
        number == 0 || (first == 0 && i > 0)) {
      return Status::Corruption("the record of a log's terms is damaged");
    }
    term.first += first;
    term.term += number;
    history->terms_.push_back(term);
  }
  return in.empty() ? Status::Ok() : Status::Corruption("a log's terms have bytes behind them");
}

}  // namespace holdfast::txn
