#include "partition/wait/waiting_requests.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "partition/partition.h"
#include "request/retry_state.h"

namespace holdfast::engine {

WaitingRequests::WaitingRequests(Partition* partition, PartitionHost* host)
    : partition_(partition), host_(host), served_(host->clock().MonotonicMs()) {}

void WaitingRequests::KeepBlocked(ExecContext* context, const Request& request,
                                  const Caller& caller, const ReplyAddress& address) {
  BlockedRequest blocked;
  blocked.address = address;
  blocked.command = request.command;
  blocked.db = request.db;
  const std::vector<std::string>& args = context->wait_.args;
  blocked.args = args.empty() ? OwnedArgs(request.args)
                              : OwnedArgs(std::vector<std::string_view>(args.begin(), args.end()));
  blocked.caller = caller;
  blocked.caller.acl_user = {};                       // its rights were checked
  blocked.caller.address = blocked.caller.name = {};  // they don't outlive this call
  if (caller.once != nullptr) {
    blocked.once = *std::exchange(blocked.caller.once, nullptr);
    blocked.once->provable_until_ms = 0;  // it is proven now that no attempt was done
  }
  blocked.needs_keys = context->wait_.needs_keys;
  blocked.has_due = !context->wait_.due.empty();
  blocked.began_ms = host_->clock().MonotonicMs();
  if (context->wait_.timeout_ms > 0) {
    const int64_t left_ms = context->wait_.timeout_ms - caller.waited_ms;
    blocked.deadline_ms = blocked.began_ms + std::max<int64_t>(1, left_ms);
  }
  if (context->blocked_copies_ > 0) {
    copy_waits_.push_back({std::move(blocked), context->blocked_index_, context->blocked_copies_});
  } else {
    blocked.keys = std::move(context->blocked_keys_);
    blocked.in_line = context->wait_.in_line;
    blocked.in_vain = context->wait_.in_vain;
    blocked_.Add(std::move(blocked));
    NoteDue(request.db, context->wait_.due);
  }
  // The core looks at the new deadline at the end of the turn.
  host_->NeedsTurnEnd(partition_);
}

void WaitingRequests::WaitHere(BlockedRequest request, const std::vector<Wait::Due>& due) {
  const uint32_t db = request.db;
  blocked_.Add(std::move(request));
  NoteDue(db, due);
  host_->NeedsTurnEnd(partition_);
}

void WaitingRequests::EndWait(const ReplyAddress& address) {
  const std::optional<BlockedRequest> request = blocked_.Remove(address);
  if (!request.has_value()) return;
  // There may be more in its keys than it has taken.
  for (const std::string& key : request->keys) Wake(request->db, key);
  ServeReadyKeys();
}

bool WaitingRequests::CancelBlocked(const ReplyAddress& address) {
  if (const std::optional<BlockedRequest> gone = blocked_.Remove(address)) {
    LeftLine(*gone);
    ServeReadyKeys();
    return true;
  }
  return TakeCopyWait(address).has_value() || partition_->queue().Cancel(address);
}

void WaitingRequests::CancelBlockedOf(uint64_t client) {
  for (const BlockedRequest& gone : blocked_.TakeAllOf(client)) LeftLine(gone);
  ServeReadyKeys();
  partition_->queue().CancelAllOf(client);
  std::erase_if(copy_waits_,
                [client](const CopyWait& wait) { return wait.request.address.client == client; });
}

bool WaitingRequests::Unblock(const ReplyAddress& address, bool with_error) {
  std::optional<BlockedRequest> request = blocked_.Remove(address);
  if (!request.has_value()) {
    std::optional<CopyWait> wait = TakeCopyWait(address);
    if (wait.has_value()) AnswerCopyWait(&*wait);
    return wait.has_value();
  }
  // With ONCE the answer has to be kept, and the log is the script's.
  const bool needs_log =
      request->once.has_value() && partition_->ready() && partition_->runs().runs_alone();
  // The answer's read round would end with the leadership. The request is given back in a moment.
  const bool is_leaving = partition_->leadership().transferring() && request->key_waiter == nullptr;
  if (!with_error && (needs_log || is_leaving)) {
    // It is as if the time were up.
    request->deadline_ms = host_->clock().MonotonicMs();
    blocked_.Add(std::move(*request));
    return true;
  }
  if (with_error) {
    Refuse(*request, kUnblocked);
    LeftLine(*request);
    ServeReadyKeys();
  } else {
    AnswerInVain(*request);
  }
  return true;
}

void WaitingRequests::UnblockAll(std::span<Partition* const> partitions) {
  // One that waits in several is answered by the first.
  std::set<std::tuple<uint32_t, uint64_t, uint64_t>> answered;
  for (Partition* const partition : partitions) {
    for (const BlockedRequest& request : partition->waits().blocked_.TakeAll()) {
      if (request.key_waiter != nullptr) request.key_waiter->Look();
      if (request.command == nullptr) continue;  // its own node answers it
      const ReplyAddress& to = request.address;
      if (!answered.emplace(to.core, to.client, to.slot).second) continue;
      partition->waits().Refuse(request, kUnblockedByReplicaof);
    }
  }
}

// A request that waited in turn has held up those behind it, which may get what it couldn't.
void WaitingRequests::LeftLine(const BlockedRequest& request) {
  if (request.key_waiter != nullptr) request.key_waiter->Look();
  if (request.in_line != InLine::kInTurn || (request.command->acl & kAclLock) == 0) return;
  for (const std::string& key : request.keys) Wake(request.db, key);
}

void WaitingRequests::EndOverdueRequests() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  ServeCopyWaits(now_ms);
  while (std::optional<BlockedRequest> request = blocked_.PopExpired(now_ms)) {
    AnswerInVain(*request);
  }
}

void WaitingRequests::Supersede(const ReplyAddress& address) {
  const std::optional<BlockedRequest> earlier = blocked_.Remove(address);
  Refuse(*earlier, kOnceAgain);
  LeftLine(*earlier);
}

void WaitingRequests::Refuse(const BlockedRequest& request, std::string_view error) {
  std::string reply;
  resp::Writer(&reply, request.caller.protocol).Error(error);
  partition_->Account(request.request(), request.caller, 0, reply);
  host_->Deliver(request.address, std::move(reply));
}

// That it waited in vain tells the client that the keys held nothing for it. So the reply waits for
// a gate, like that of a read.
void WaitingRequests::AnswerInVain(const BlockedRequest& request) {
  std::string reply;
  Caller caller = request.caller;
  // A script that is suspended has the batch for itself.
  if (request.once.has_value() && partition_->ready() && !partition_->runs().runs_alone())
    caller.once = &*request.once;
  resp::Writer writer(&reply, caller.reply_protocol());
  WriteInVain(request.in_vain, &writer);
  Outcome outcome;
  outcome.index = partition_->all_touched_;
  for (const std::string& key : request.keys) {
    outcome.index =
        std::max(outcome.index, partition_->touched_.Find(partition_->keyspace().Hash(key).hash,
                                                          partition_->commit_index()));
  }
  // What a suspended script has done isn't seen here, and may never be proposed.
  if (partition_->runs().holds_batch()) {
    outcome.index = std::min(outcome.index, partition_->proposed_index());
  }
  partition_->Account(request.request(), request.caller, 0, reply);
  outcome.saw_keys = true;
  outcome.client = caller.client;
  if (caller.once != nullptr) partition_->receipts().KeepReplies(caller, {&reply, 1}, &outcome);
  LeftLine(request);
  const ExecResult result = partition_->Finish(outcome);
  partition_->DeliverAt(result.gate, result.is_write, request.address, std::move(reply),
                        result.has_points() ? OwnedArgs(request.args) : OwnedArgs());
}

void WaitingRequests::GiveBlockedBack() {
  std::vector<BlockedRequest> requests = blocked_.TakeAll();
  for (CopyWait& wait : copy_waits_) requests.push_back(std::move(wait.request));
  copy_waits_.clear();
  for (BlockedRequest& request : requests) {
    if (request.key_waiter != nullptr) {
      // It belongs to several partitions, and is tried again when this one leads.
      for (const std::string& key : request.keys) ready_keys_.emplace_back(request.db, key);
      request.key_waiter->Look();
      blocked_.Add(std::move(request));
      continue;
    }
    host_->Requeue(std::move(request));
  }
}

void WaitingRequests::GiveBack(BlockedRequests::Test test) {
  const auto is_wanted = [test](const BlockedRequest& one) {
    return one.key_waiter == nullptr && test(one);
  };
  for (BlockedRequest& request : blocked_.TakeIf(is_wanted)) {
    LeftLine(request);
    host_->Requeue(std::move(request));
  }
  ServeReadyKeys();
}

void WaitingRequests::Renew(const ReplyAddress& address) {
  std::optional<BlockedRequest> request = blocked_.Remove(address);
  if (!request.has_value()) return;
  LeftLine(*request);
  host_->Requeue(std::move(*request));
  ServeReadyKeys();
}

void WaitingRequests::NoteAuthor(const data::Author& author) {
  if (IsMark(author)) served_.Add(author, host_->clock().MonotonicMs());
}

std::string_view WaitingRequests::TakeMarked(const data::Author& mark, int64_t waited_ms) {
  // The vanished leader may have been this node, where the request still waits: the link's end
  // wasn't noticed here yet. Its sender ignores the answer.
  if (const std::optional<BlockedRequest> earlier = blocked_.RemoveMarked(mark)) {
    host_->Deliver(earlier->address, PeerReply::Error(kUnblocked).TakeBytes());
    LeftLine(*earlier);
  }
  const int64_t now_ms = host_->clock().MonotonicMs();
  return WhyNotServeAgain(served_.MayHave(mark, now_ms - waited_ms, now_ms));
}

ServedRequests WaitingRequests::ForgetServed() {
  return std::exchange(served_, ServedRequests(host_->clock().MonotonicMs()));
}

}  // namespace holdfast::engine
