// The queue of follower_reads.h, and what a partition does with it.
#include "partition/follower_reads.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "data/effect.h"
#include "data/stream_object.h"
#include "partition/partition.h"

namespace holdfast::engine {

void FollowerReads::Add(uint64_t round, FollowerRead read) {
  CHECK(!full() && (waiting_.empty() || round >= waiting_.back().round));
  bytes_ += read.request.args.MemoryBytes();
  waiting_.push_back({round, std::nullopt, std::move(read)});
}

void FollowerReads::Confirm(uint64_t round, uint64_t index) {
  for (Waiting& waiting : waiting_) {
    if (waiting.round > round) return;
    if (!waiting.index.has_value()) waiting.index = index;
  }
}

std::optional<FollowerRead> FollowerReads::TakeServable(uint64_t applied) {
  if (waiting_.empty()) return std::nullopt;
  Waiting& front = waiting_.front();
  if (!front.index.has_value() || *front.index > applied) return std::nullopt;
  std::optional<FollowerRead> read = std::move(front.read);
  bytes_ -= read->request.args.MemoryBytes();
  waiting_.pop_front();
  return read;
}

template <typename Predicate>
std::vector<BlockedRequest> FollowerReads::TakeIf(const Predicate& wanted) {
  std::vector<BlockedRequest> taken;
  std::deque<Waiting> kept;
  for (Waiting& waiting : waiting_) {
    BlockedRequest& request = waiting.read.request;
    if (!waiting.read.then && wanted(request)) {
      bytes_ -= request.args.MemoryBytes();
      taken.push_back(std::move(request));
    } else {
      kept.push_back(std::move(waiting));
    }
  }
  waiting_.swap(kept);
  return taken;
}

std::vector<BlockedRequest> FollowerReads::TakeAllOf(const ReplyAddress& client) {
  return TakeIf([&client](const BlockedRequest& request) {
    return request.address.core == client.core && request.address.client == client.client;
  });
}

std::vector<BlockedRequest> FollowerReads::TakeLate(int64_t since_ms) {
  const auto first = std::find_if(waiting_.begin(), waiting_.end(),
                                  [](const Waiting& waiting) { return !waiting.read.then; });
  if (first == waiting_.end() || !first->index.has_value() ||
      first->read.request.began_ms >= since_ms) {
    return {};
  }
  missed_ = *first->index;
  return TakeIf([](const BlockedRequest&) { return true; });
}

std::vector<FollowerRead> FollowerReads::TakeAll() {
  std::vector<FollowerRead> taken;
  for (Waiting& waiting : waiting_) taken.push_back(std::move(waiting.read));
  waiting_.clear();
  bytes_ = 0;
  return taken;
}

// ---- The partition's side

bool Partition::AnswerNow(BlockedRequest* request) {
  const int64_t begin_ns = host_->clock().MonotonicNs();
  std::string reply;
  resp::Writer writer(&reply, request->caller.protocol);
  ExecContext context(this, request->request(), request->caller, &writer, begin_ns);
  // The leader lets others run beside a long one. Where reads need no leader there may be none.
  context.may_postpone_ = host_->config().reads != Reads::kLocal;
  context.RunHandler();
  CHECK(!context.blocked() && !context.emitted());
  if (context.needs_leader() || context.postponed_ || !context.wanted().empty()) return false;
  Account(request->request(), request->caller, host_->clock().MonotonicNs() - begin_ns, reply);
  host_->Deliver(request->address, std::move(reply));
  return true;
}

void Partition::ReadAsFollower(BlockedRequest request, bool confirm) {
  request.began_ms = host_->clock().MonotonicMs();
  const bool lags = confirm && follower_reads_.Lags(applied_index_);
  if (!follows() || replica_->frozen() || follower_reads_.full() || lags) {
    host_->GiveBack(this, std::move(request));
    return;
  }
  if (!confirm) {
    ServeAsFollower(std::move(request));
    return;
  }
  follower_reads_.Add(open_round_, {std::move(request), nullptr});
  UseRound();
}

void Partition::CatchUp(absl::AnyInvocable<void()> then) {
  if (!follows() || replica_->frozen() || follower_reads_.full()) {
    then();
    return;
  }
  follower_reads_.Add(open_round_, {{}, std::move(then)});
  UseRound();
}

void Partition::ServeFollowerReads() {
  if (!follows()) return;
  while (std::optional<FollowerRead> read = follower_reads_.TakeServable(applied_index_)) {
    if (read->then) {
      read->then();
    } else {
      ServeAsFollower(std::move(read->request));
    }
  }
}

void Partition::ServeAsFollower(BlockedRequest request) {
  // Whether the copy of a Redis is whole is asked where all requests are admitted.
  if (!keyspace_->has_source() && AnswerNow(&request)) {
    ++host_->stats()->follower_reads;
    return;
  }
  // The client's later reads go to the leader as well, behind this one.
  std::vector<BlockedRequest> later = follower_reads_.TakeAllOf(request.address);
  host_->GiveBack(this, std::move(request));
  for (BlockedRequest& other : later) host_->GiveBack(this, std::move(other));
}

std::optional<data::StreamId> Partition::StreamEndHere(uint32_t db, std::string_view key) const {
  if (memory_ != Memory::kWhole) return std::nullopt;
  const data::HashedKey hashed = keyspace_->Hash(key);
  const data::Object* object = keyspace_->Logical(db)->table.Find(hashed);
  if (object == nullptr || object->type() != data::ObjectType::kStream) return data::StreamId();
  if (object->cold()) return std::nullopt;
  const auto& stream = static_cast<const data::StreamObject&>(*object->collection());
  if (std::max(touched_.Find(hashed.hash, commit_index_), all_touched_) <= commit_index_) {
    return stream.head().last_id;
  }
  // An effect adds one entry at most, so the one before as many as aren't committed is.
  uint64_t uncommitted = batch_.effects();
  const auto count = [&uncommitted](const data::Effect&) {
    ++uncommitted;
    return Status::Ok();
  };
  for (const auto& [index, payload] : proposed_) CHECK(data::ForEachEffect(*payload, count).ok());
  data::StreamId end;
  stream.entries().Walk({}, data::StreamId::Max(), /*backwards=*/true, [&](const auto& entry) {
    if (uncommitted-- > 0) return true;
    end = entry.id;
    return false;
  });
  return end;
}

void Partition::GiveReadsBack() {
  // Replies wait for a round as well: Tick begins another one.
  round_refused_ |= waiting() > 0;
  for (FollowerRead& read : follower_reads_.TakeAll()) {
    if (read.then) {
      read.then();
    } else {
      host_->GiveBack(this, std::move(read.request));
    }
  }
}

void Partition::OnReads(const raft::ReadAnswer& answer) {
  if (answer.refusal == raft::Refusal::kTooMany) round_refused_ = true;
  if (!answer.confirmed()) {
    GiveReadsBack();
    return;
  }
  confirmed_round_ = std::max(confirmed_round_, answer.round);
  follower_reads_.Confirm(answer.round, answer.index);
  Commit(commit_index_, 0);
}

}  // namespace holdfast::engine
