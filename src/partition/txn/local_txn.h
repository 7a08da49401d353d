// The partitions of a request whose keys are in several of them. All are led by this node, and all
// are in this thread's hands until the request is over (engine/core_lock.h), so it runs as on one:
//
//     LocalTxn::Execute          ──▶ ExecContext::Find(key) ──▶ LocalTxn::Of(slot): that one's
//     keyspace the request is over    ──▶ LocalTxn::End: the logs of all partitions that it has
//     used name each
//                                other's entries
//
// What it has changed is in force in all partitions or in none (txn/resolver.h).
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
  // Runs the requests as one unit, as Partition::ExecuteTransaction does; also a single command.
  // When they are suspended, the reply comes to LongRuns::WhenLocalTxnOver of the span's home.
  // REQUIRES: all partitions are in this thread's hands (engine/core_lock.h).
  static LocalTxnResult Execute(std::unique_ptr<LocalTxn> local_txn,
                                const std::vector<Request>& requests, const Caller& caller,
                                const std::vector<WatchedKey>& watched,
                                std::vector<std::string>* replies);

  // `home`: one of them, which runs the commands; it lives on this thread's core. REQUIRES: each
  // has ready(), and is there once.
  LocalTxn(std::vector<Partition*> partitions, Partition* home);

  const std::vector<Partition*>& partitions() const { return partitions_; }
  Partition* home() const { return home_; }
  // The partition of the slot; the first one when the request doesn't have it.
  Partition* Of(uint16_t slot) const;
  // Whether there are no other partitions: the request may use any key.
  bool HasAll() const;

  // The request has looked at the partition or changed it, or is about to.
  void Use(const Partition* partition) { Find(partition)->used = true; }
  // `logs`: false for a change of a database in memory.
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
  // Where the request's effects and events begin in what the partition has gathered.
  const RequestBegin& BeginIn(const Partition* partition) const { return Find(partition)->begin; }
  void AddEvent(KeyEvent event) { events_.push_back(std::move(event)); }
  // The request begins to change something only now, behind what others have done meanwhile.
  void BeginAnew();
  // From now on nothing of others is in front of them.
  void Separate();

  // The reply waits only for the gate of the home partition.
  void WaitAtHome() { waits_at_home_ = true; }

  // Runs one of the request's commands.
  void Run(const Request& request, const Caller& caller, std::string* reply, Outcome* outcome);
  // The request is over: keeps its replies if it is to run once, and finds what they wait for.
  void End(const Caller& caller, std::span<std::string> replies, Outcome* outcome,
           LocalTxnResult* result);

  // It has found nothing, and is to wait for keys.
  struct Blocked {
    std::vector<std::string> keys;  // none when it waits already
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
  // For a request with ONCE. False: it has to run.
  bool AnswerByReceipt(const std::vector<Request>& requests, const Caller& caller,
                       std::span<std::string> replies, LocalTxnResult* result);
  std::string Scan(const Request& request, const Caller& caller, Outcome* outcome);
  void PassOnEvents();
  bool NeedsEntries() const;
  void NameNeeds();
  void MakeGates(Outcome* outcome, const Caller& caller, LocalTxnResult* result);

  std::vector<Partition*> partitions_;
  Partition* const home_;
  std::vector<Member> members_;  // in the same order
  bool changes_ = false;
  bool logs_ = false;
  bool waits_at_home_ = false;
  std::vector<KeyEvent> events_;
  std::optional<Blocked> blocked_;
};

// What came of requests that ran on a span.
struct LocalTxnResult {
  struct Wait {
    Partition* partition = nullptr;
    Gate gate;
  };

  std::optional<LocalTxn::Blocked> blocked;  // it is to wait for keys, and there is no reply
  bool suspended = false;                    // see LongRuns::WhenLocalTxnOver
  bool executed = true;                      // false: a watched key was modified, and nothing ran
  std::string_view refusal;                  // not empty: why nothing ran
  bool may_repeat = false;                   // with a refusal: see ExecResult
  std::string guard_error;  // not empty: what a guard answered, so that nothing ran
  bool is_write = false;
  ExecResult announced;     // of the home partition, when something is published
  std::vector<Wait> waits;  // the replies leave when all of them are open
};

}  // namespace holdfast::engine
