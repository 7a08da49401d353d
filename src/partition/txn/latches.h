// The latches that distributed transactions have on a partition's slots, and the requests that wait
// for them (docs/design.md#a-distributed-transaction-latches-its-slots).
//
//                   others may   kept in                        ends
//     read latch    read         memory                         with leadership, or after a second
//     write latch   read         memory                         the same
//     intent        do nothing   the log (data/txn_records.h)   when it is resolved
//
// A request waits for a latch in the partition's queue (partition/wait/wait_queue.h), so
// its client's later requests don't overtake it. Keys in these slots neither expire nor are
// evicted.
//
// A member of its partition; used on the partition's thread.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/keyspace.h"
#include "partition/wait/admission.h"
#include "partition/wait/wait_queue.h"
#include "request/command.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Expirer;
class Partition;
class PartitionHost;
struct PartitionLoad;

class Latches {
 public:
  struct Latch {
    std::vector<uint16_t> slots;  // without duplicates
    bool writes = false;
    TxnTicket ticket = {};
    uint64_t seen = 0;     // the last entry that has touched the latched keys
    int64_t since_ms = 0;  // monotonic
    // How many requests waited for the latched keys at the grant, and those keys if any did.
    std::vector<TxnKey> keys = {};
    uint64_t waiters = 0;
    data::WriteSet write_set = {};  // the result of a TxnWhole's trial run

    bool is_whole() const { return !slots.empty() && slots.back() == data::kEverySlot; }
  };

  Latches(Partition* partition, PartitionHost* host, Expirer* expirer, PartitionLoad* load)
      : partition_(partition), host_(host), expirer_(expirer), load_(load) {}

  // Whether there is no latch. There may still be intents; see Partition::has_latches.
  bool empty() const { return latched_.empty(); }

  // ---- What other requests may do. REQUIRES: Partition::has_latches.
  // Whether a latch or an intent forbids changing the key.
  bool Keeps(const data::Database& database, std::string_view name) const;
  bool KeepsHistories() const { return InTheWay(data::kHistoriesSlot, true).has_value(); }
  // Whether an intent changes the key. The intent's transaction may have committed already.
  bool MayHaveChanged(const data::Database& database, std::string_view name) const;
  // The transaction that the requests have to wait for, if any. `in_local_txn`: see Origin.
  std::optional<Obstacle> ObstacleOf(std::span<const Request> requests,
                                     bool in_local_txn = false) const;
  // The same for WATCH, and for the watches of EXEC. May be asked without has_latches.
  std::optional<Obstacle> ObstacleOfWatches(std::span<const WatchedKey> watched) const;
  // Whether there is an obstacle for requests that are about to run. Unlike ObstacleOf, this
  // doesn't count the read of a key that has expired since admission as a write.
  bool Blocks(std::span<const Request> requests, bool in_local_txn = false) const;
  // The transaction that keeps `id` from getting this latch, if any.
  std::optional<Obstacle> ObstacleOf(const TxnId& id, const Latch& latch) const;
  // The slots of the latch that are in the way.
  std::vector<uint16_t> TakenSlots(const TxnId& id, const Latch& latch) const;
  // Whether the transaction's intent is so old that requests are refused instead of queued.
  bool IsStuck(const TxnId& id) const { return stuck_.contains(id); }
  // Whether new latches are refused, in favor of a request that needs the whole partition, a local
  // transaction, a backup or a seal.
  bool IsClosed() const;
  // Whether new intents are refused, too.
  bool IsCalm() const;

  // ---- Waiting for a transaction.
  void Hold(const Obstacle& obstacle, std::string connection, HeldRequest request);
  // Grants no new latch while `pins`, which gets a pin for that, has it. For a local transaction,
  // which needs all its partitions free at one time. Each call lasts for a limited time.
  void Close(std::vector<ValuePin>* pins);
  // Has the requests that are blocked on the key tried again when the transaction ends.
  void WakeAfter(const TxnId& id, uint32_t db, std::string_view key);
  // Postpones the expiry of a latched key until just before its slot is latched again. False: the
  // key isn't latched, and may expire now.
  bool PutsOffEnd(const data::Database& database, std::string_view name);
  // Runs the requests that wait for the transaction, in the order of arrival. A request that meets
  // another obstacle is queued again. Latches come last, one by one: when one of them has got a
  // slot, the others that wait for it sleep on.
  void Wake(const TxnId& id);

  // ---- For Participant.
  // Adds the slots that a transaction needs for the key to `latch`.
  static void AddSlots(const data::Database& database, std::string_view name, Latch* latch);
  const Latch* Find(const TxnId& id) const;
  void Add(const TxnId& id, Latch latch);
  // Removes the latch. Wake has to follow, unless an intent has taken the latch's place.
  void Remove(const TxnId& id);
  // The transactions whose latches were granted at or before this monotonic time.
  std::vector<TxnId> GivenUntil(int64_t ms) const;
  void NoteStuck(const TxnId& id) { stuck_.insert(id); }
  void NoteEnded(const TxnId& id) { stuck_.erase(id); }
  // Makes IsCalm true for `ms`; 0 ends that.
  void Calm(int64_t ms);
  // Called when the partition loses its leadership.
  void Clear();

 private:
  // What waits for a transaction, besides queued requests. It exists also if only those do.
  struct Line {
    std::vector<WaitedKey> keys;
    std::map<uint16_t, std::list<Obstacle::Turn>> turns;  // by slot
    bool wants_all = false;                               // some request does; see Obstacle
    bool puts_off_ends = false;
  };

  int64_t EndOfClosureMs() const;
  std::optional<TxnId> InTheWay(const Obstacle::Turn& turn) const;
  void GiveTurns(std::list<Obstacle::Turn> turns);
  std::optional<TxnId> InTheWay(uint16_t slot, bool writes) const;
  std::optional<TxnId> InTheWay(const data::Database& database, std::string_view name,
                                bool writes) const;
  std::optional<Obstacle> InTheWayOfAll(bool writes) const;
  std::optional<Obstacle> ObstacleOf(const Request& request, bool in_local_txn,
                                     bool heeds_time) const;

  Partition* const partition_;
  PartitionHost* const host_;
  Expirer* const expirer_;
  PartitionLoad* const load_;
  std::map<TxnId, Latch> latched_;
  absl::flat_hash_map<uint16_t, absl::InlinedVector<TxnId, 1>> by_slot_;
  std::map<TxnId, Line> lines_;
  std::set<TxnId> stuck_;
  // No latch is granted until this transaction ends, or until closed_until_ms_. All three times are
  // monotonic.
  TxnId closed_for_;
  int64_t closed_until_ms_ = 0;
  const ValuePin local_pin_ = std::make_shared<char>();  // see Close
  int64_t local_until_ms_ = 0;
  int64_t calm_until_ms_ = 0;
};

}  // namespace holdfast::engine
