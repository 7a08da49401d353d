// The queue in front of a partition: requests that can't run yet, each with what it waits for.
//
//     Add ──▶ waits ──Wake──▶ woken ──Run, when it is first of its connection──▶ task
//      ▲                                                                          │
//      └──────────────── it has to wait again, and keeps its place ───────────────┘
//
// A connection's requests run in their order. Those of different connections don't wait for each
// other, and run in the order of arrival when several can, but see HeldRequest::goes_first.
//
// Only the thread that holds the partition's core lock.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <atomic>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "data/txn_records.h"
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
  // When it is woken, it runs before the ordinary requests of other connections. It belongs to a
  // request over several partitions, which would never have them at one time if it went to the end
  // of each one's queue.
  bool goes_first = false;
};

// The connection that a request came by.
struct Origin {
  ReplyAddress place;
  std::string_view address;         // for another node's client: its address there
  bool is_multi_partition = false;  // as HeldRequest's
  bool in_local_txn = false;        // a script of the request may use any key of the partition
  bool is_step = false;             // of a distributed transaction
  // For partition/txn/moments.h: the request only sets a mark; and when a request began that comes
  // for its partitions by itself, monotonic.
  bool only_marks = false;
  int64_t began_ms = INT64_MAX;

  std::string Name() const;
};

// A key that blocked requests wait for: database and name.
using WaitedKey = std::pair<uint32_t, std::string>;

// What a request can wait for.
namespace awaited {

// The end of what is suspended on the partition's fiber (partition/fiber/long_runs.h).
struct Fiber {
  auto operator<=>(const Fiber&) const = default;
};
// A value that is being loaded (partition/memory/cold_values.h).
struct Value {
  std::string record_key;
  auto operator<=>(const Value&) const = default;
};
// The deletion of a collection's many expired elements.
struct Expiry {
  std::string record_key;
  auto operator<=>(const Expiry&) const = default;
};
// The store has caught up with the log.
struct Store {
  auto operator<=>(const Store&) const = default;
};
// Room for a copy in the store (partition/memory/store_copies.h).
struct Copy {
  uint64_t ticket = 0;
  auto operator<=>(const Copy&) const = default;
};
// The end of a distributed transaction (partition/txn/latches.h).
struct Latch {
  data::TxnId id;
  auto operator<=>(const Latch&) const = default;
};
// This transaction's turn to latch a slot.
struct LatchTurn {
  data::TxnId id;
  auto operator<=>(const LatchTurn&) const = default;
};
// A search index may have caught up (partition/index_upkeep.h).
struct Index {
  auto operator<=>(const Index&) const = default;
};
// A reader of one moment may have ended its pause (partition/txn/moments.h).
struct Pause {
  auto operator<=>(const Pause&) const = default;
};
// The writes that waited for that have had their turn.
struct PausedWrites {
  auto operator<=>(const PausedWrites&) const = default;
};
// The delivery of an earlier reply to another node's client (engine/route/owed_replies.h).
struct Delivery {
  std::string connection;
  auto operator<=>(const Delivery&) const = default;
};

}  // namespace awaited

using WaitReason = std::variant<awaited::Fiber, awaited::Value, awaited::Expiry, awaited::Store,
                                awaited::Copy, awaited::Latch, awaited::LatchTurn, awaited::Index,
                                awaited::Pause, awaited::PausedWrites, awaited::Delivery>;

// Keeps a value in memory while a copy of it lives, on whatever thread; see ColdValues::Pin.
using ValuePin = std::shared_ptr<char>;

class WaitQueue {
 public:
  bool empty() const { return entries_.empty(); }
  // Whether some request waits for this.
  bool Awaits(const WaitReason& reason) const;

  // What keeps the connection's first request from running. The request whose task runs has nothing
  // in front of it, so its connection has kNone.
  enum class Front : uint8_t { kNone, kFiber, kOther };
  Front FrontOf(const std::string& connection) const;

  // Queues the request until all `reasons` have been woken. `connection`: see Origin::Name. `pins`
  // last until the request has run, so that it finally has all its values at one time.
  // REQUIRES: there is a reason, or an earlier request of the connection.
  void Add(std::string connection, HeldRequest request, std::vector<WaitReason> reasons,
           std::vector<ValuePin> pins = {});
  // Notes that the reason is over. Run has to follow.
  void Wake(const WaitReason& reason);
  // Wake for all reasons but the fiber.
  void WakeAllButFiber();
  // Runs the tasks of all requests that are woken and first of their connection. Inside a task it
  // returns at once, and the outer call goes on.
  void Run();

  // Takes out the request whose reply is wanted there, without running it. False: there is none.
  bool Cancel(const ReplyAddress& place);
  void CancelAllOf(uint64_t client);
  void Clear() { *this = WaitQueue(); }

 private:
  using Arrival = uint64_t;  // counts the requests
  struct Entry {
    std::string connection;
    HeldRequest request;
    std::vector<WaitReason> reasons;
    size_t unwoken = 0;  // of the reasons
    std::vector<ValuePin> pins;
  };
  // The request whose task runs.
  struct Running {
    std::string connection;
    Arrival arrival = 0;  // 0: it has been queued again
    std::vector<ValuePin> pins;
  };
  using Waits = std::set<std::pair<WaitReason, Arrival>>;

  using Rank = std::pair<bool, Arrival>;  // the lowest runs first

  static Rank RankOf(const Entry& entry, Arrival arrival) {
    return {!entry.request.goes_first, arrival};
  }
  Waits::iterator Wake(Waits::iterator wait);
  Entry Take(Arrival arrival);
  // Makes the connection's first request ready, if that is woken.
  void Advance(const std::string& connection);
  bool Remove(absl::FunctionRef<bool(const ReplyAddress&)> is_gone);

  std::map<Arrival, Entry> entries_;
  absl::flat_hash_map<std::string, std::set<Arrival>> connections_;  // none is empty
  Waits waits_;
  std::set<Rank> ready_;  // woken, and first of their connection
  std::optional<Running> running_;
  Arrival arrivals_ = 0;
};

}  // namespace holdfast::engine
