// Gates: what a reply waits for before it may leave (docs/design.md#replies-wait-for-gates), and
// the queue of everything that waits.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

namespace holdfast::engine {

// A place in a partition's log: the first so many bytes of an entry's payload.
struct LogPoint {
  static constexpr uint32_t kWhole = UINT32_MAX;

  uint64_t index = 0;  // 0: none
  uint32_t bytes = 0;

  bool is_set() const { return index != 0; }
  auto operator<=>(const LogPoint&) const = default;
};

struct Gate {
  uint64_t index = 0;  // the partition's commit index must have reached this
  uint64_t round = 0;  // this read round must have been confirmed
  // Where the request has run, if its reply can outlive the leadership (former_term.h).
  LogPoint point = {};

  bool OpensWith(const Gate& other) const { return index == other.index && round == other.round; }
};

// Something that waits for a gate outside of a client's ReplyQueue, such as the reply for a client
// of another core. Loop thread of the partition's core only.
class GateWaiter {
 public:
  virtual ~GateWaiter() = default;
  // The gate is open, or the log has become final up to its point.
  virtual void OnGateOpen() = 0;
  // The log will never reach the gate's point, so the request has changed nothing.
  virtual void OnGateUndone() { OnGateLost(/*proposed=*/false); }
  // The partition lost its leadership before the gate opened. `proposed`: see LostReply.
  virtual void OnGateLost(bool proposed) = 0;
  // Whether INFO counts it among the lost writes, if the gate has a point.
  virtual bool IsOfWrite() const { return false; }
  // False: OnGateOpen only posts to an outbox, so another thread may call it
  // (CoreState::ActForOwner).
  virtual bool NeedsOwner() const { return true; }
};

// Everything that waits for gates of one partition, by what it waits for. Loop thread only.
class GateQueue {
 public:
  // Either a client of this core, by id, or a waiter.
  struct Item {
    Gate gate;
    uint64_t client = 0;
    std::unique_ptr<GateWaiter> waiter;
  };

  void Add(Item item, uint64_t commit_index, uint64_t confirmed_round);
  // Moves out everything that has become open, in the order of its gates.
  void TakeOpen(uint64_t commit_index, uint64_t confirmed_round, std::vector<Item>* open);
  // Moves out everything.
  void TakeAll(std::vector<Item>* items);
  size_t size() const { return size_; }
  // See GateWaiter::NeedsOwner. The core's own clients do.
  bool needs_owner() const { return for_owner_ > 0; }

 private:
  // Items by the number they wait for; the front bucket belongs to number `base`.
  struct Line {
    uint64_t base = 0;
    std::deque<std::vector<Item>> buckets;
    void Add(uint64_t number, Item item);
    void TakeThrough(uint64_t number, std::vector<Item>* out);
  };

  Line by_index_;
  Line by_round_;
  size_t size_ = 0;
  size_t for_owner_ = 0;
};

}  // namespace holdfast::engine
