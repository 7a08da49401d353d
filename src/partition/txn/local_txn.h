// A local transaction: a request with keys in several partitions, all led by this node. The thread
// holds the core locks of all of them (engine/core_lock.h), so the request runs as on one
// partition:
//
//     Partition::ExecuteTransaction ──▶ ExecContext::Find(key) ──▶ Of(slot): the key's partition
//     LocalTxn::Finish ──▶ each used partition's log gets a part, which names the other parts
//
// The changes become final in all partitions or in none (txn/resolver.h).
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "partition/outcome.h"
#include "partition/partition.h"
#include "request/caller.h"
#include "request/command.h"

namespace holdfast::engine {

class LocalTxn {
 public:
  // `home`: the partition among `partitions` that runs the commands; it lives on this thread's
  // core. REQUIRES: each partition is ready(), and is listed once; this thread has their core
  // locks.
  LocalTxn(std::vector<Partition*> partitions, Partition* home);

  const std::vector<Partition*>& partitions() const { return partitions_; }
  Partition* home() const { return home_; }
  // The slot's partition. For a slot outside the transaction the result is some other of its
  // partitions, so check Partition::Owns.
  Partition* Of(uint16_t slot) const;
  // REQUIRES: it is one of the transaction's partitions.
  Partition* WithId(uint32_t id) const;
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
  bool logs() const { return logs_; }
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

  // Whether the key is as it was at WATCH.
  bool Unmodified(const WatchedKey& watch);
  // Runs one of the request's commands.
  void Run(const Request& request, const Caller& caller, std::string* reply, Outcome* outcome);
  // Partition::Finish, in each partition that the request has used.
  ExecResult Finish(Outcome* outcome, bool unconfirmed);

  // The wait of a blocking command that has found nothing.
  struct Blocked {
    std::vector<std::string> keys;  // empty if the request is waiting already
    Wait wait;
  };
  void Block(Blocked blocked) { blocked_ = std::move(blocked); }
  Blocked TakeBlocked() { return std::move(blocked_); }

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

  std::string Scan(const Request& request, const Caller& caller, Outcome* outcome);
  void PassOnEvents();
  bool NeedsEntries() const;
  std::shared_ptr<const data::Needs> SameNeedsAsLast() const;
  std::shared_ptr<const data::Needs> FindNeeds() const;
  void NameNeeds();

  std::vector<Partition*> partitions_;
  Partition* const home_;
  absl::InlinedVector<Member, 4> members_;  // in the order of partitions_
  bool changes_ = false;
  bool logs_ = false;
  bool waits_at_home_ = false;
  std::vector<KeyEvent> events_;
  Blocked blocked_;
};

}  // namespace holdfast::engine
