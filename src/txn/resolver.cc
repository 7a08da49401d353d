#include "txn/resolver.h"

#include <vector>

namespace holdfast::txn {

Settling::Settling(CommitBoard* board, uint32_t partition)
    : board_(board), partition_(partition), has_void_(board->TermsOf(partition).has_void()) {}

Status Settling::Read(uint64_t index, uint64_t term, std::string_view payload) {
  while (!known_.empty() && known_.front().index < index) known_.pop_front();
  if (!known_.empty() && known_.front().index == index && known_.front().term == term) {
    last_ = std::move(known_.front());
    known_.pop_front();
    return Status::Ok();
  }
  last_.index = 0;  // until it is read to its end
  std::vector<data::Place> places;
  RETURN_IF_ERROR(data::ForEachPart(payload, [&](size_t, const std::vector<data::Place>& needs) {
    places = needs;
    return Status::Ok();
  }));
  last_.needs = std::make_shared<const data::Needs>(std::move(places));
  last_.index = index;
  last_.term = term;
  return Status::Ok();
}

Result<Settling::Verdict> Settling::Judge(uint64_t index, uint64_t term, std::string_view payload) {
  Verdict verdict;
  if (has_void_ && board_->TermsOf(partition_).IsVoid(index, term)) {
    verdict.is_void = true;
    return verdict;
  }
  if (!data::HasParts(payload)) return verdict;
  if (index != last_.index || term != last_.term) RETURN_IF_ERROR(Read(index, term, payload));
  // What an open part needs, the parts behind it need, too.
  const Fate last = board_->FateOf(last_.needs->places);
  verdict.open = last == Fate::kOpen;
  if (last != Fate::kLost) return verdict;
  RETURN_IF_ERROR(
      data::ForEachPart(payload, [&](size_t offset, const std::vector<data::Place>& needs) {
        // What is behind a part that is lost, or may be, goes with it.
        if (verdict.open || verdict.is_void) return Status::Ok();
        const Fate fate = board_->FateOf(needs);
        verdict.open = fate == Fate::kOpen;
        verdict.is_void = fate == Fate::kLost;
        if (verdict.is_void) verdict.in_force = offset;
        return Status::Ok();
      }));
  if (!verdict.is_void) return verdict;
  has_void_ = true;
  board_->MarkVoid(partition_, index, term);
  return verdict;
}

}  // namespace holdfast::txn
