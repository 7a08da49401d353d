// Reads that run without a gate: on the copy of a follower, which has only final entries, and at
// the end of a wait.
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/partition.h"
#include "request/errors.h"

namespace holdfast::engine {

bool Partition::ReadNow(const Request& request, const Caller& caller, int64_t begin_ns,
                        std::string* out, const data::HashedKey* key) {
  CHECK_MSG(!replica_->group().is_damaged(), "a copy that awaits repair answers a read");
  if (IsLatched({&request, 1})) return false;
  const size_t begin = out->size();
  resp::Writer writer(out, caller.protocol);
  ExecContext context(this, request, caller, &writer, begin_ns);
  context.first_key_ = key;
  // The leader lets others run beside a long one. Where reads need no leader there may be none.
  context.may_postpone_ = host_->config().reads != Reads::kLocal;
  context.RunHandler();
  CHECK(!context.blocked() && !context.emitted());
  const bool is_answered =
      !context.needs_leader() && !context.postponed_ && context.wanted().empty();
  if (!is_answered) out->resize(begin);
  return is_answered;
}

bool Partition::AnswerNow(BlockedRequest* request) {
  const int64_t begin_ns = host_->clock().MonotonicNs();
  std::string reply;
  if (!ReadNow(request->request(), request->caller, begin_ns, &reply)) return false;
  Account(request->request(), request->caller, host_->clock().MonotonicNs() - begin_ns, reply);
  host_->Deliver(request->address, std::move(reply));
  return true;
}

// Whether the copy of a Redis is whole is asked where all requests are admitted.
bool Partition::CopyServes() const {
  return follows() && !replica_->frozen() && has_copy() && !is_sealed() && !keyspace_->has_source();
}

bool Partition::ReadPartOfCopy(const Request& request, const Caller& caller, std::string* out) {
  return CopyServes() && !keyspace_->map().IsInMemory(request.db) &&
         ReadNow(request, caller, host_->clock().MonotonicNs(), out);
}

bool Partition::ReadCopy(const Request& request, const Caller& caller, std::string* out,
                         SharedWork* shared) {
  SharedWork alone;
  if (shared == nullptr) shared = &alone;
  // A clock that is carried over shows that the last read was served, under the same lock.
  const bool follows_read = shared->clock_ns != 0;
  if (!follows_read && (!CopyServes() || keyspace_->map().IsInMemory(request.db))) return false;
  if (RunsScript(*request.command)) {
    if (!runs_.TryOnCopy(request, caller, out)) return false;
  } else {
    const int64_t begin_ns = follows_read ? shared->clock_ns : host_->clock().MonotonicNs();
    const size_t begin = out->size();
    if (!ReadNow(request, caller, begin_ns, out, shared->key)) return false;
    shared->clock_ns = host_->clock().MonotonicNs();
    Account(request, caller, shared->clock_ns - begin_ns, std::string_view(*out).substr(begin));
  }
  ++host_->stats()->follower_reads;
  return true;
}

bool Partition::ReadCopy(std::span<const Request> requests, const Caller& caller,
                         std::vector<std::string>* replies) {
  // The leader bounds the replies of larger ones, and lets others run beside long ones.
  constexpr size_t kMostReplyBytes = size_t{1} << 20;
  constexpr int64_t kLongestNs = 5'000'000;
  Caller inside = caller;
  inside.in_transaction = true;
  inside.now_ms = host_->NowMs();
  replies->resize(requests.size());
  std::vector<int64_t> times_ns{host_->clock().MonotonicNs()};
  size_t bytes = 0;
  for (size_t i = 0; i < requests.size(); ++i) {
    if (bytes > kMostReplyBytes || times_ns.back() - times_ns.front() > kLongestNs) return false;
    if (!ReadPartOfCopy(requests[i], inside, &(*replies)[i])) return false;
    bytes += (*replies)[i].size();
    times_ns.push_back(host_->clock().MonotonicNs());
  }
  for (size_t i = 0; i < requests.size(); ++i) {
    Account(requests[i], inside, times_ns[i + 1] - times_ns[i], (*replies)[i]);
  }
  ++load_.transactions;
  ++host_->stats()->follower_reads;
  return true;
}

// A script's error may come from what this node has yet to learn, such as a user's new rules.
bool Partition::IsLeftToLeader(const ExecContext& context, std::string_view reply) {
  const bool has_failed = !context.caller.in_script && reply.starts_with('-');
  if (context.needs_leader() || has_failed) runs_.EndScript(kTryAgain);
  return !runs_.end_reason().empty();
}

}  // namespace holdfast::engine
