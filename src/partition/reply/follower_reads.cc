#include "partition/reply/follower_reads.h"

#include <utility>

#include "base/check.h"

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

std::vector<BlockedRequest> FollowerReads::TakeAllOf(const ReplyAddress& client) {
  std::vector<BlockedRequest> taken;
  std::deque<Waiting> kept;
  for (Waiting& waiting : waiting_) {
    BlockedRequest& request = waiting.read.request;
    const ReplyAddress& address = request.address;
    if (!waiting.read.then && address.core == client.core && address.client == client.client) {
      bytes_ -= request.args.MemoryBytes();
      taken.push_back(std::move(request));
    } else {
      kept.push_back(std::move(waiting));
    }
  }
  waiting_.swap(kept);
  return taken;
}

std::vector<FollowerRead> FollowerReads::TakeLate(int64_t since_ms) {
  if (waiting_.empty()) return {};
  const Waiting& first = waiting_.front();
  if (!first.index.has_value() || first.read.request.began_ms >= since_ms) return {};
  missed_ = *first.index;
  return TakeAll();
}

std::vector<FollowerRead> FollowerReads::TakeAll() {
  std::vector<FollowerRead> taken;
  for (Waiting& waiting : waiting_) taken.push_back(std::move(waiting.read));
  waiting_.clear();
  bytes_ = 0;
  return taken;
}

}  // namespace holdfast::engine
