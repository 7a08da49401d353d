// A local transaction: a request with keys in several partitions, all led by this node. The thread
// holds the core locks of all of them (engine/core_lock.h), so the request runs as on one
// partition:
//
//     LocalTxn::Execute ──▶ ExecContext::Find(key) ──▶ LocalTxn::Of(slot): the key's partition
//     LocalTxn::End     ──▶ each used partition's log gets a part, which names the other parts
//
// The changes become final in all partitions or in none (txn/resolver.h).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "partition/outcome.h"
#include "partition/partition.h"
#include "partition/reply/gate.h"
#include "request/caller.h"
#include "request/command.h"

namespace holdfast::engine {

struct LocalTxnResult;

class LocalTxn {
 public:
  // Runs the requests, or a single command, as one unit, as Partition::ExecuteTransaction does. If
  // they are suspended, the reply goes to LongRuns::WhenLocalTxnOver of the home partition.
  // REQUIRES: this thread holds the core locks of all the partitions (engine/core_lock.h).
  static LocalTxnResult Execute(std::unique_ptr<LocalTxn> local_txn,
                                const std::vector<Request>& requests, const Caller& caller,
                                const std::vector<WatchedKey>& watched,
                                std::vector<std::string>* replies);

  // `home`: the partition among `partitions` that runs the commands; it lives on this thread's
  // core. REQUIRES: each partition is ready(), and is listed once.
  LocalTxn(std::vector<Partition*> partitions, Partition* home);

  const std::vector<Partition*>& partitions() const { return partitions_; }
  Partition* home() const { return home_; }
  // The slot's partition. For a slot outside the transaction the result is some other of its
  // partitions, so check Partition::Owns.
  Partition* Of(uint16_t slot) const;
  // Whether the transaction has all partitions, and so may use any key.
  bool HasAll() const;

  // Notes that the request reads or changes the partition, or is about to.
  void Use(const Partition* partition) { Find(partition)->used = true; }
  // Notes a change. `logs`: false for a change of a database in memory.
  void Change(bool logs = true) {
    changes_ = true;
    logs_ |= logs;
  }
  bool used(const Partition* partition) const { return Find(partition)->used; }
  size_t used_count() const;
  bool changes() const { return changes_; }
  // The last entry that the request has seen or changed in this partition; 0: none.
  uint64_t SeenIn(const Partition* partition) const { return Find(partition)->seen; }
  void NoteSeen(const Partition* partition, uint64_t index);
  // The position at which the request's effects and events begin in the partition's open batch and
  // event queue.
  const RequestBegin& BeginIn(const Partition* partition) const { return Find(partition)->begin; }
  void AddEvent(KeyEvent event) { events_.push_back(std::move(event)); }
  // Moves the request's begin to the present end, after the effects that other requests have added
  // meanwhile.
  void BeginAnew();
  // Notes that no effects of other requests precede this request's any more.
  void Separate();

  // The reply waits only for the gate of the home partition.
  void WaitAtHome() { waits_at_home_ = true; }

  // Runs one of the request's commands.
  void Run(const Request& request, const Caller& caller, std::string* reply, Outcome* outcome);
  // Ends the request: stores its replies if it has ONCE, and finds the gates that they wait for.
  void End(const Caller& caller, std::span<std::string> replies, Outcome* outcome,
           LocalTxnResult* result);

  // The wait of a blocking command that has found nothing.
  struct Blocked {
    std::vector<std::string> keys;  // empty if the request is waiting already
    Wait wait;
  };
  void Block(Blocked blocked) { blocked_ = std::move(blocked); }
  std::optional<Blocked> TakeBlocked() { return std::exchange(blocked_, std::nullopt); }

 private:
  struct Member {
    Partition* partition = nullptr;
    RequestBegin begin;
    uint64_t seen = 0;
    bool used = false;
  };

  const Member* Find(const Partition* partition) const;
  Member* Find(const Partition* partition) {
    return const_cast<Member*>(std::as_const(*this).Find(partition));
  }

  bool AllUnmodified(const std::vector<WatchedKey>& watched);
  std::string_view WhyRefused(uint32_t flags) const;
  // Answers a request with ONCE from its receipt. False: there is no receipt, and it has to run.
  bool AnswerByReceipt(const std::vector<Request>& requests, const Caller& caller,
                       std::span<std::string> replies, LocalTxnResult* result);
  std::string Scan(const Request& request, const Caller& caller, Outcome* outcome);
  void PassOnEvents();
  bool NeedsEntries() const;
  void NameNeeds();
  void MakeGates(Outcome* outcome, const Caller& caller, LocalTxnResult* result);

  std::vector<Partition*> partitions_;
  Partition* const home_;
  std::vector<Member> members_;  // in the order of partitions_
  bool changes_ = false;
  bool logs_ = false;
  bool waits_at_home_ = false;
  std::vector<KeyEvent> events_;
  std::optional<Blocked> blocked_;
};

// The result of LocalTxn::Execute.
struct LocalTxnResult {
  struct Wait {
    Partition* partition = nullptr;
    Gate gate;
  };

  // Set: the request has to wait for keys, and has no reply yet.
  std::optional<LocalTxn::Blocked> blocked;
  bool suspended = false;    // see LongRuns::WhenLocalTxnOver
  bool executed = true;      // false: a watched key was modified, and nothing ran
  std::string_view refusal;  // why nothing ran; empty: not refused
  bool may_repeat = false;   // with a refusal: see ExecResult
  std::string guard_error;   // the error of a guard, which kept all from running; empty: none
  bool is_write = false;
  ExecResult announced;     // the home partition's result, if something is published
  std::vector<Wait> waits;  // the replies leave when all these gates are open
};

}  // namespace holdfast::engine
