// The slots of a partition that distributed transactions have, and what waits for them
// (docs/design.md#a-distributed-transaction-latches-its-slots).
//
//                          lets others   ends
//     held, to read        read          in memory: with the leader's office, or after a second
//     held, to write       read
//     prepared             do nothing    a record of the log (data/txn_records.h): by its outcome
//
// A request that has to wait does so among those that wait for values
// (partition/wait/value_loads.h), so that its client's later ones stay behind it. Keys in these
// slots neither expire nor are evicted.
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/keyspace.h"
#include "partition/wait/admission.h"
#include "partition/wait/value_loads.h"
#include "request/command.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class Latches {
 public:
  struct Latch {
    std::vector<uint16_t> slots;  // each once
    bool writes = false;
    TxnTicket ticket = {};
    uint64_t seen = 0;     // the last entry that has touched its keys
    int64_t since_ms = 0;  // monotonic
    // Its keys, and how many requests waited for them.
    std::vector<TxnKey> keys = {};
    uint64_t waiters = 0;
    data::WriteSet part = {};  // of a TxnWhole

    bool is_whole() const { return !slots.empty() && slots.back() == data::kEverySlot; }
  };

  Latches(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // Nothing is held; something may be prepared. See Partition::has_latches.
  bool empty() const { return latched_.empty(); }

  // ---- What others may do. REQUIRES: Partition::has_latches.
  // Whether the key has to stay as it is.
  bool Keeps(const data::Database& database, std::string_view name) const;
  bool KeepsHistories() const { return InTheWay(data::kHistoriesSlot, true).has_value(); }
  // Whether a transaction that may be decided already changes the key.
  bool MayHaveChanged(const data::Database& database, std::string_view name) const;
  // What the requests have to wait for. `has_all`: see Origin.
  std::optional<Obstacle> ObstacleOf(std::span<const Request> requests, bool has_all = false) const;
  // The same for one that is about to run: a key that it only reads may have expired by now.
  bool Blocks(std::span<const Request> requests, bool has_all = false) const;
  // The same for a hold.
  std::optional<Obstacle> ObstacleOf(const TxnId& id, const Latch& latch) const;
  // It has been prepared for so long that requests are refused instead of waiting for it.
  bool IsStuck(const TxnId& id) const { return stuck_.contains(id); }
  // No new holds are given: for a request that waits for all of them, for a local transaction, or
  // for a backup.
  bool IsClosed() const;
  // Nothing is prepared, either.
  bool IsCalm() const;

  // ---- Waiting for one.
  void Wait(const Obstacle& obstacle, std::string origin, HeldRequest request);
  // A local transaction that has waited runs a moment after it is called, on another core perhaps.
  // Until it says so here, the next distributed one doesn't get ahead of it.
  void NoteLocalRuns() { local_until_ms_ = 0; }
  // Requests that wait for the key are tried when the transaction has ended.
  void WakeBehind(const TxnId& id, uint32_t db, std::string_view key);
  // The key's time has come. True: it has to stay, and ends before its slot is given again.
  bool PutsOffEnd(const data::Database& database, std::string_view name);
  // Runs what waits for it, in the order of arrival. What still has to wait does so anew.
  void Wake(const TxnId& id);

  // ---- For Participant.
  // The slots that a transaction needs for the key are added to the hold.
  static void AddSlots(const data::Database& database, std::string_view name, Latch* latch);
  const Latch* Find(const TxnId& id) const;
  void Add(const TxnId& id, Latch latch);
  // Wake has to follow, unless it is prepared now.
  void Remove(const TxnId& id);
  // Those that were given at this time or before.
  std::vector<TxnId> GivenUntil(int64_t ms) const;
  void NoteStuck(const TxnId& id) { stuck_.insert(id); }
  void NoteEnded(const TxnId& id) { stuck_.erase(id); }
  // IsCalm for so long; 0 ends that.
  void Calm(int64_t ms);
  // The partition leads no more.
  void Clear();

 private:
  struct Line {
    std::vector<std::string> origins;
    std::vector<ValueLoads::WaitedKey> keys;
    bool puts_off_ends = false;
  };

  std::optional<TxnId> InTheWay(uint16_t slot, bool writes) const;
  std::optional<TxnId> InTheWay(const data::Database& database, std::string_view name,
                                bool writes) const;
  std::optional<Obstacle> InTheWayOfAll(bool writes) const;
  std::optional<Obstacle> ObstacleOf(const Request& request, bool has_all, bool heeds_time) const;

  Partition* const partition_;
  PartitionHost* const host_;
  std::map<TxnId, Latch> latched_;
  absl::flat_hash_map<uint16_t, absl::InlinedVector<TxnId, 1>> by_slot_;
  std::map<TxnId, Line> lines_;
  std::set<TxnId> stuck_;
  TxnId closed_for_;  // until this one has ended, or the time below; monotonic
  int64_t closed_until_ms_ = 0;
  int64_t local_until_ms_ = 0;
  int64_t calm_until_ms_ = 0;
};

}  // namespace holdfast::engine
