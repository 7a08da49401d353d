// Requests that wait until enough other nodes hold what the partition's log held when they came
// (CLUSTER WAIT, and so WAIT). What a node holds is on its disk, as its answers to the leader say.
#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"
#include "partition/wait/counted_copies.h"

namespace holdfast::engine {

uint64_t WaitingRequests::CopiesOf(uint64_t index) const {
  const raft::Group& group = partition_->replica()->group();
  const auto has_entry = [&group, index](raft::NodeId id) {
    const std::optional<raft::PeerStatus> status = group.StatusOf(id);
    return status.has_value() && status->match >= index;
  };
  const raft::Membership& members = group.membership();
  return CountCopies(*host_, members.voters, members.learners, has_entry);
}

void WaitingRequests::ServeCopyWaits(int64_t now_ms) {
  if (copy_waits_.empty()) return;
  // Requests leave the list before they are answered: answers may bring new requests.
  std::vector<CopyWait> done;
  const auto waits = [this, now_ms, &done](CopyWait& wait) {
    const int64_t deadline_ms = wait.request.deadline_ms;
    const bool over = deadline_ms != 0 && deadline_ms <= now_ms;
    if (!over && (partition_->commit_index() < wait.index || CopiesOf(wait.index) < wait.copies))
      return false;
    done.push_back(std::move(wait));
    return true;
  };
  copy_waits_.erase(std::remove_if(copy_waits_.begin(), copy_waits_.end(), waits),
                    copy_waits_.end());
  for (CopyWait& wait : done) AnswerCopyWait(&wait);
}

int64_t WaitingRequests::NextForCopiesMs() const {
  int64_t next = 0;
  for (const CopyWait& wait : copy_waits_) {
    const int64_t deadline_ms = wait.request.deadline_ms;
    if (deadline_ms != 0 && (next == 0 || deadline_ms < next)) next = deadline_ms;
  }
  return next;
}

void WaitingRequests::AnswerCopyWait(CopyWait* wait) {
  wait->request.caller.retry = true;
  wait->request.caller.waits_index = wait->index;
  CHECK(partition_->AnswerNow(&wait->request));
}

std::optional<WaitingRequests::CopyWait> WaitingRequests::TakeCopyWait(
    const ReplyAddress& address) {
  const auto is_it = [&address](const CopyWait& wait) {
    return wait.request.address.client == address.client &&
           wait.request.address.slot == address.slot;
  };
  const auto it = std::find_if(copy_waits_.begin(), copy_waits_.end(), is_it);
  if (it == copy_waits_.end()) return std::nullopt;
  std::optional<CopyWait> taken = std::move(*it);
  copy_waits_.erase(it);
  return taken;
}

uint64_t ExecContext::LastIndex() const {
  return caller.waits_index > 0 ? caller.waits_index : partition_->memory_end();
}

void ExecContext::BlockForCopies(uint64_t index, uint64_t copies, int64_t timeout_ms) {
  CHECK(!caller.in_transaction && !emitted_ && !blocked_);
  blocked_ = true;
  blocked_index_ = index;
  blocked_copies_ = copies;
  wait_.timeout_ms = timeout_ms;
}

}  // namespace holdfast::engine
