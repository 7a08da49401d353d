// Reads that a partition answers although it follows, for clients that asked for that (READONLY).
//
//     Add ──▶ its round ──Confirm──▶ the index that the leader named ──TakeServable──▶ execute here
//
// ReadRounds::CatchUp uses the queue without a request: its callback runs once this node has
// applied everything that was committed before the call (tracking.h), or is late.
//
// The leader confirms the round after the read has arrived. So it led at that time, and every write
// that was acknowledged before is in the log up to the index that it names. A state that contains
// all of that shows the read those writes (docs/design.md#reads-are-linearizable).
//
// A node that has been away may need a snapshot, which takes long. Then reads go to the leader
// until it has that.
//
// In the order of arrival. Loop thread of the partition's core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "partition/wait/blocking.h"

namespace holdfast::engine {

struct FollowerRead {
  BlockedRequest request;
  absl::AnyInvocable<void()> then;  // instead of a request when set: called
};

class FollowerReads {
 public:
  static constexpr size_t kMaxReads = 8192;
  static constexpr size_t kMaxBytes = size_t{8} << 20;
  // A read that has waited for so long goes to the leader.
  static constexpr int64_t kMostLagMs = 500;

  bool empty() const { return waiting_.empty(); }
  bool full() const { return waiting_.size() >= kMaxReads || bytes_ >= kMaxBytes; }

  // REQUIRES: `round` is not smaller than those before, and larger than every confirmed one.
  void Add(uint64_t round, FollowerRead read);
  // Reads of `round` and of those before wait for nothing but a state that ends at `index` or
  // behind it.
  void Confirm(uint64_t round, uint64_t index);
  // The next read that a state with all entries up to `applied` may answer.
  std::optional<FollowerRead> TakeServable(uint64_t applied);
  // Takes out what this client still waits for.
  std::vector<BlockedRequest> TakeAllOf(const ReplyAddress& client);
  std::vector<FollowerRead> TakeAll();
  // When the round of the first one is confirmed, and it began before `since_ms`, takes out all:
  // this node lacks more than the next messages bring.
  std::vector<FollowerRead> TakeLate(int64_t since_ms);
  // Whether a state with all entries up to `applied` still lacks what late ones had waited for.
  bool Lags(uint64_t applied) const { return applied < missed_; }

 private:
  struct Waiting {
    uint64_t round = 0;
    std::optional<uint64_t> index;
    FollowerRead read;
  };

  std::deque<Waiting> waiting_;
  size_t bytes_ = 0;     // of arguments
  uint64_t missed_ = 0;  // the index that the last late request had waited for
};

}  // namespace holdfast::engine
