// The records that a partition keeps of distributed transactions
// (docs/design.md#a-distributed-transaction-latches-its-slots). They are keys of kOwnDatabase, so
// log, store, snapshots and failover treat them like any other key. Names begin with the
// partition's first slot(u16 BE), values with format(1); see base/fields.h.
//
//   name                            value              meaning
//   "prepared" id(2 u64 BE)         Intent, WriteSet   effects that wait to be resolved
//   "decided" id(2 u64 BE)          CommitRecord       committed; participants may yet check
//   "stands on" partition(u32 BE)   index              a dependency: that partition's entry was
//                                                      final before this record was written
//   "trace" partition(u8) place(u8) Trace              one of the last kTraces transactions with
//                                                      the partitions whose ids end in that byte
//
// Dependencies serve to find where logs end (txn/log_ends.h), and traces to name the transactions
// that a recovery keeps in part (offline/salvage.h). Release 0.2.0 knows none of these records, and
// 0.3.0 no traces.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/hash.h"
#include "base/status.h"
#include "data/effect.h"

namespace holdfast::storage {
class Store;
}

namespace holdfast::data {

// A transaction's id: the request, and the number of its attempt.
using TxnId = std::pair<uint64_t, uint64_t>;
// A final entry that another entry depends on: its partition and index.
using Dependency = std::pair<uint32_t, uint64_t>;

// A pseudo-slot that is latched for the keys of all histories without a hash tag, whose revisions
// have to grow along the log.
inline constexpr uint16_t kHistoriesSlot = kSlots;
// A pseudo-slot that stands for all slots of the partition.
inline constexpr uint16_t kEverySlot = kSlots + 1;

// The changes of a distributed transaction in one partition.
struct WriteSet {
  // A new end for the lease of a lock's holder, or with token 0 for the lease of the whole key.
  struct Renewal {
    uint32_t db = 0;
    std::string key;
    uint64_t token = 0;
    int64_t left_ms = 0;
    static auto Fields(auto& self) { return std::tie(self.db, self.key, self.token, self.left_ms); }
  };
  // See engine::KeyEvent.
  struct Event {
    uint32_t db = 0;
    std::string name;
    std::string key;
    std::string elements;
    static auto Fields(auto& self) { return std::tie(self.db, self.name, self.key, self.elements); }
  };

  // The effects as a payload; may be empty. Until the participant translates them, their databases
  // have SELECT's numbers.
  std::string effects;
  std::vector<Renewal> renewals;
  std::vector<Event> events;
  uint32_t databases = 0;  // a bit for each database that an effect kDatabases affects
  static auto Fields(auto& self) {
    return std::tie(self.effects, self.renewals, self.events, self.databases);
  }
  // The effects on databases in memory, which the participant takes out of `effects`. They are
  // neither sent nor stored.
  std::string unlogged = {};

  bool changes() const { return !effects.empty() || !renewals.empty(); }
};

struct Intent {
  uint32_t primary = 0;
  uint64_t floor = 0;  // the transaction's effects have revisions above this one
  std::vector<uint16_t> slots;
  static auto Fields(auto& self) { return std::tie(self.primary, self.floor, self.slots); }
};

struct CommitRecord {
  uint64_t floor = 0;                // as in Intent
  std::vector<uint32_t> partitions;  // the participants with intents
  static auto Fields(auto& self) { return std::tie(self.floor, self.partitions); }
};

// A committed transaction whose write set this partition has applied. Nothing runs with a partition
// that is down, so the traces of that pair stay, however late the recovery comes.
struct Trace {
  TxnId id;
  Dependency other;               // has the other partition's intent or commit
  int64_t at_ms = 0;              // since 1970
  std::vector<std::string> keys;  // the first ones that it changed here
  bool has_more_keys = false;     // or the last name is shortened
  static auto Fields(auto& self) {
    return std::tie(self.id, self.other, self.at_ms, self.keys, self.has_more_keys);
  }
};
inline constexpr uint8_t kTraces = 64;

std::string TraceName(uint16_t first_slot, uint32_t partition, uint8_t place);
// Takes the keys from `write_set`.
std::string EncodeTrace(const TxnId& id, const Dependency& other, int64_t at_ms,
                        const WriteSet& write_set);
std::string IntentName(uint16_t first_slot, const TxnId& id);
std::string CommitRecordName(uint16_t first_slot, const TxnId& id);
std::string DependencyName(uint16_t first_slot, uint32_t partition);
std::string EncodeIntent(const Intent& intent, const WriteSet& write_set);
std::string EncodeCommitRecord(const CommitRecord& record);
std::string EncodeDependency(uint64_t index);
// `write_set` may be null.
[[nodiscard]] bool DecodeIntent(std::string_view value, Intent* intent, WriteSet* write_set);
// The dependency that this key of kOwnDatabase records; nullopt for any other key.
std::optional<Dependency> DependencyOf(std::string_view name, std::string_view value);
// False when the key is one of these records, and damaged.
[[nodiscard]] bool IsSoundTxnRecord(std::string_view name, std::string_view value);

// An index of these records in one keyspace.
class TxnRecords {
 public:
  // Updates the index. Called before an effect on a key of kOwnDatabase is applied.
  void Note(const Effect& effect);

  const std::map<TxnId, Intent>& intents() const { return intents_; }
  const std::map<TxnId, CommitRecord>& commit_records() const { return commit_records_; }
  // The transaction that has an intent on the slot; null if none has.
  const TxnId* IntentIn(uint16_t slot) const {
    auto it = by_slot_.find(slot);
    if (it == by_slot_.end()) it = by_slot_.find(kEverySlot);
    return it == by_slot_.end() ? nullptr : &it->second;
  }

  // The revision up to which the store has all effects, given the largest revision that it has. The
  // two differ because a distributed transaction's effects enter the log after effects with higher
  // revisions.
  uint64_t StoredUpTo(uint64_t largest) const;
  void ForgetStored(uint64_t largest);

 private:
  // A transaction whose effects, with revisions above `floor`, are stored once `revision` is.
  struct Late {
    uint64_t floor = 0;
    uint64_t revision = 0;
  };
  void NoteLate(uint64_t floor, uint64_t revision);

  std::map<TxnId, Intent> intents_;
  std::map<TxnId, CommitRecord> commit_records_;
  absl::flat_hash_map<uint16_t, TxnId> by_slot_;
  std::deque<Late> late_;
};

// These records, as a store has them.
struct StoredTxns {
  std::map<TxnId, Trace> prepared;       // each with its primary and its keys
  std::set<TxnId> committed;             // by commit records and traces
  std::vector<Dependency> dependencies;  // the highest one on each other partition
  std::vector<Trace> traces;
};
Result<StoredTxns> ReadTxns(storage::Store* store);
// For a cluster that will commit nothing more: applies the intents of `committed`, and deletes all
// of these records.
Status ResolveIntents(storage::Store* store, const std::set<TxnId>& committed);

}  // namespace holdfast::data
