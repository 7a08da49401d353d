// What a partition keeps of distributed transactions
// (docs/design.md#a-distributed-transaction-latches-its-slots). They are keys of kOwnDatabase, so
// log, store, snapshots and failover treat them as any other. Names begin with the partition's
// first slot(u16 BE), values with format(1); see base/fields.h.
//
//   name                        value
//   "prepared" id(2 u64 BE)     Prepared, WriteSet    effects that wait for the decision
//   "decided" id(2 u64 BE)      Decided              it was yes, and others may yet ask
//   "stands on" partition(u32 BE)   index            an entry that was in force there before the
//                                                    one that has this record was written
//
// The last one is for those who decide where logs end (txn/log_ends.h). 6e30b37 knows none of them.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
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

// A request, and one of its attempts.
using TxnId = std::pair<uint64_t, uint64_t>;
// An entry that is in force: its partition and index.
using Dependency = std::pair<uint32_t, uint64_t>;

// Held like a slot, for the keys of all histories without a hash tag: their revisions have to grow
// along the log.
inline constexpr uint16_t kHistoriesSlot = kSlots;
// Stands for all slots of the partition.
inline constexpr uint16_t kEverySlot = kSlots + 1;

// What a distributed transaction does in one partition.
struct WriteSet {
  // The lease of a lock's holder, or with token 0 of the key as a whole, has a new end.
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

  // A payload, or empty. On the way to the partition its databases have SELECT's numbers.
  std::string effects;
  std::vector<Renewal> renewals;
  std::vector<Event> events;
  uint32_t databases = 0;  // that an effect kDatabases affects, as bits
  static auto Fields(auto& self) {
    return std::tie(self.effects, self.renewals, self.events, self.databases);
  }

  bool changes() const { return !effects.empty() || !renewals.empty(); }
};

struct Intent {
  uint32_t primary = 0;
  uint64_t floor = 0;  // its effects have revisions above this one
  std::vector<uint16_t> slots;
  static auto Fields(auto& self) { return std::tie(self.primary, self.floor, self.slots); }
};

struct CommitRecord {
  uint64_t floor = 0;                // as Prepared's
  std::vector<uint32_t> partitions;  // that are prepared
  static auto Fields(auto& self) { return std::tie(self.floor, self.partitions); }
};

std::string IntentName(uint16_t first_slot, const TxnId& id);
std::string CommitRecordName(uint16_t first_slot, const TxnId& id);
std::string DependencyName(uint16_t first_slot, uint32_t partition);
std::string EncodeIntent(const Intent& intent, const WriteSet& part);
std::string EncodeCommitRecord(const CommitRecord& committed);
std::string EncodeDependency(uint64_t index);
// `part` may be null.
[[nodiscard]] bool DecodeIntent(std::string_view value, Intent* intent, WriteSet* part);
// What a put of a key of kOwnDatabase stands on; nothing for any other key.
std::optional<Dependency> DependencyOf(std::string_view name, std::string_view value);
// False when the key is one of these records, and damaged.
[[nodiscard]] bool IsSoundTxnRecord(std::string_view name, std::string_view value);

// Those records of a keyspace, by what is asked of them.
class TxnRecords {
 public:
  // Before an effect on a key of kOwnDatabase is applied.
  void Note(const Effect& effect);

  const std::map<TxnId, Intent>& intents() const { return intents_; }
  const std::map<TxnId, CommitRecord>& commit_records() const { return commit_records_; }
  // Null: none is prepared there.
  const TxnId* IntentIn(uint16_t slot) const {
    auto it = by_slot_.find(slot);
    if (it == by_slot_.end()) it = by_slot_.find(kEverySlot);
    return it == by_slot_.end() ? nullptr : &it->second;
  }

  // Effects of a distributed transaction come into the log behind others with later revisions.
  // Given the largest revision that the store has: up to which one it has all.
  uint64_t StoredUpTo(uint64_t largest) const;
  void ForgetStored(uint64_t largest);

 private:
  // Effects with revisions above `floor` are stored when `revision` is.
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

// What the store's last distributed transactions with each other partition stand on.
Result<std::vector<Dependency>> ReadDependencies(storage::Store* store);
// For a cluster of which nothing will be committed any more: carries out what is prepared in its
// stores and decided, and drops the rest, and the dependencies. `stores`: of all groups, by id.
Status ResolveIntents(const std::map<uint32_t, storage::Store*>& stores);

}  // namespace holdfast::data
