#include "txn/resolver.h"

#include <vector>

namespace holdfast::txn {

Resolver::Resolver(CommitBoard* board, uint32_t partition)
    : board_(board), partition_(partition), has_aborted_(board->TermsOf(partition).has_aborted()) {}

Status Resolver::Read(uint64_t index, uint64_t term, std::string_view payload) {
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

Result<Resolver::Verdict> Resolver::Judge(uint64_t index, uint64_t term, std::string_view payload) {
  Verdict verdict;
  if (has_aborted_ && board_->TermsOf(partition_).IsAborted(index, term)) {
    verdict.is_aborted = true;
    return verdict;
  }
  if (!data::HasParts(payload)) return verdict;
  if (index != last_.index || term != last_.term) RETURN_IF_ERROR(Read(index, term, payload));
  // What an open part needs, the parts behind it need, too.
  const CommitStatus last = board_->StatusOf(last_.needs->places);
  verdict.open = last == CommitStatus::kOpen;
  if (last != CommitStatus::kLost) return verdict;
  RETURN_IF_ERROR(
      data::ForEachPart(payload, [&](size_t offset, const std::vector<data::Place>& needs) {
        // What is behind a part that is lost, or may be, goes with it.
        if (verdict.open || verdict.is_aborted) return Status::Ok();
        const CommitStatus commit_status = board_->StatusOf(needs);
        verdict.open = commit_status == CommitStatus::kOpen;
        verdict.is_aborted = commit_status == CommitStatus::kLost;
        if (verdict.is_aborted) verdict.final_bytes = offset;
        return Status::Ok();
      }));
  if (!verdict.is_aborted) return verdict;
  has_aborted_ = true;
  board_->MarkAborted(partition_, index, term);
  return verdict;
}

}  // namespace holdfast::txn
