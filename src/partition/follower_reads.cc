#include "partition/follower_reads.h"

#include <algorithm>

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

}  // namespace holdfast::engine
