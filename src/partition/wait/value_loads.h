// Requests of a partition that wait until values are in memory again, and the loads that they wait
// for. Values that weren't used for long are dropped from memory (resident-memory) and read from
// the store when they are asked for, off the loop:
//
//     request ──Hold──▶ waits ──Take──▶ runs here
//        │                 ▲
//        └─ keys ──load──▶ Loaded
//
// Requests of one origin run in their order: one that needs no value waits behind one that does. A
// loaded value stays in memory until the requests that wait for it have run.
//
// Loop thread of the partition's core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "partition/memory/cold_value.h"
#include "request/caller.h"

namespace holdfast::engine {

// Adds bytes to a counter for as long as it lives. May end on another thread than it began.
class HeldCharge {
 public:
  HeldCharge() = default;
  HeldCharge(std::atomic<size_t>* counter, size_t bytes) : counter_(counter), bytes_(bytes) {
    counter_->fetch_add(bytes_, std::memory_order_relaxed);
  }
  HeldCharge(HeldCharge&& other) noexcept
      : counter_(std::exchange(other.counter_, nullptr)), bytes_(other.bytes_) {}
  HeldCharge& operator=(HeldCharge&& other) noexcept {
    std::swap(counter_, other.counter_);
    std::swap(bytes_, other.bytes_);
    return *this;
  }
  ~HeldCharge() {
    if (counter_ != nullptr) counter_->fetch_sub(bytes_, std::memory_order_relaxed);
  }

 private:
  std::atomic<size_t>* counter_ = nullptr;
  size_t bytes_ = 0;
};

// A request that waits. When what it waits for is there, `task` executes it or has it wait again.
struct HeldRequest {
  ReplyAddress place;  // where its reply is wanted
  absl::AnyInvocable<void()> task;
  HeldCharge charge = {};  // its bytes, counted for its client's core
  // It needs other partitions as well: `task` only calls it, and it comes for this one later.
  bool is_multi_partition = false;
};

// The connection that a request came by.
struct Origin {
  ReplyAddress place;
  std::string_view address;         // for another node's client: its address there
  bool is_multi_partition = false;  // as HeldRequest's
  bool has_all = false;             // partitions: a script of the request may come to any key

  std::string Name() const;
};

class ValueLoads {
 public:
  // A key that blocked requests wait for: database, name.
  using WaitedKey = std::pair<uint32_t, std::string>;

  bool empty() const { return loads_.empty() && origins_.empty(); }
  size_t held() const { return held_; }
  // Whether requests of `origin` have to wait behind an earlier one.
  bool Waits(const std::string& origin) const;
  // Whether the request that has just stopped waiting here is of `origin`.
  bool Runs(const Origin& origin) const {
    return running_ != nullptr && *running_ == origin.Name();
  }
  // Whether the value is on its way into memory, or wanted there.
  bool Pins(const std::string& record_key) const { return loads_.contains(record_key); }
  bool IsLoading(const std::string& record_key) const;

  // The request waits for these values, and behind what `origin` has asked before. Adds to `fresh`
  // the values that are not on their way yet.
  void Hold(std::string origin, HeldRequest request, std::vector<ColdValue> values,
            std::vector<ColdValue>* fresh);
  // Wants a value without holding a request. When the value is there, TakeWaited returns `waited`,
  // unless that is null. True when the value isn't on its way yet.
  bool Want(const ColdValue& value, const WaitedKey* waited);

  // The generation that was asked for; 0 when the value isn't wanted.
  uint64_t CreatedOf(const std::string& record_key) const;
  // The value is in memory, or there is none any more.
  void Loaded(const std::string& record_key);
  std::vector<WaitedKey> TakeWaited() { return std::exchange(waited_, {}); }
  // Runs the requests whose values are all there.
  void Run();
  // Forgets all loads and runs all requests, in order. REQUIRES: none waits for a value again. One
  // may wait for its turn (ColdValues::HoldForTurn), and those behind it stay.
  void RunAll();
  // Takes out the request of a client that is gone, without running it. False when there is none.
  bool Cancel(const ReplyAddress& place);
  void CancelAllOf(uint64_t client);
  void Clear();

 private:
  struct Load {
    uint64_t created = 0;
    bool loaded = false;
    uint32_t pins = 0;              // requests that wait for it
    std::set<std::string> origins;  // that may go on when it is there
    std::vector<WaitedKey> waited;
  };
  struct Held {
    HeldRequest request;
    std::vector<std::string> keys;
  };
  using Queue = std::deque<Held>;

  bool IsReady(const Held& held) const;
  void Unpin(const std::vector<std::string>& keys);
  void RunOrigin(const std::string& origin);
  template <typename Predicate>
  bool Remove(const Predicate& gone);

  absl::flat_hash_map<std::string, Load> loads_;     // by record key
  absl::flat_hash_map<std::string, Queue> origins_;  // none is empty, but the one that runs
  std::vector<std::string> ready_;                   // origins that may have something to run
  std::vector<WaitedKey> waited_;
  const std::string* running_ = nullptr;   // the origin whose front runs
  std::vector<std::string> running_keys_;  // and what that one has pinned
  size_t held_ = 0;
};

}  // namespace holdfast::engine
