// Which partition has which slots, and where it lives. Nothing else calculates that.
//
//     id   number  slots          core   standing
//     0    0       0 - 8191       0      leader, voters
//     4    1       8192 - 12287   1      …
//     3    3       12288 - 16383  0      …
//     2    2       (meta group)   0      …
//     1    1       (has ended)    1      …
//
// An id names a group, whose slots never change, and is never given to another one. Logs, stores
// and messages go by it. Users go by numbers, which partitions keep when they get another group.
//
// Immutable, and so for any thread. Leaders and voters change far more often than the table, and
// each core has to see a new leader before its next request: so a row only points to them.
#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/hash.h"
#include "base/status.h"
#include "request/shape.h"

namespace holdfast::engine {

// How a partition stands, as far as this node knows. Written by the partition's core; any thread.
class PartitionStanding {
 public:
  // The id of the node that leads; 0: unknown.
  uint64_t leader() const { return leader_.load(); }
  // This node leads and executes commands.
  bool leads() const { return leads_.load(); }
  void NoteLeader(uint64_t leader, bool leads) {
    leader_.store(leader);
    leads_.store(leads);
  }

  // This node has the partition's data, and gets its log.
  bool has_copy() const { return has_copy_.load(); }
  void NoteCopy(bool has_copy) { has_copy_.store(has_copy); }
  // The same number for partitions that have the same voters, or are gathered at one node. 0 for
  // all where each node has every partition.
  static constexpr uint64_t kGathered = 1;
  uint64_t family() const { return family_.load(std::memory_order_relaxed); }
  void NoteFamily(uint64_t family) { family_.store(family, std::memory_order_relaxed); }
  // When this node has last needed a copy that it may have to borrow; monotonic ms, 0: never.
  std::atomic<int64_t> needed_ms{0};
  // What its commands take of a core here, as of the last period; in millionths.
  std::atomic<uint32_t> load{0};
  // Of a child: this node has its parents, and needs no snapshot.
  std::atomic<bool> awaits_start{false};
  // The term, and ids of nodes, as of the core's last tick.
  std::atomic<uint64_t> term{0};
  std::vector<uint64_t> voters() const;
  void NoteVoters(const std::vector<uint64_t>& voters);

  // The error for commands while a script keeps the partition busy here: one of request/errors.h.
  // Empty: it isn't busy.
  std::string_view why_busy() const;
  // `why`: empty, or a text that is never freed and ends with a zero. Whether it was busy before.
  bool NoteBusy(std::string_view why);

 private:
  std::atomic<uint64_t> leader_{0};
  std::atomic<bool> leads_{false};
  std::atomic<bool> has_copy_{true};
  std::atomic<uint64_t> family_{0};
  std::atomic<const char*> busy_{nullptr};
  mutable std::mutex mutex_;
  std::vector<uint64_t> voters_;  // guarded by mutex_
};

class SlotMap {
 public:
  struct Row {
    uint32_t id = 0;
    SlotRange slots = {};  // the meta group has all, in a keyspace of its own
    uint32_t core = 0;     // of this node
    uint32_t number = id;
    // Of a group that isn't among groups(): whether it had slots, or is going to get some.
    bool has_ended = false;
    std::shared_ptr<PartitionStanding> standing = std::make_shared<PartitionStanding>();
    bool is_to_end = false;  // that is planned
  };

  // What a data directory begins with: equal ranges with the ids from 0 on, dealt out to the cores,
  // and the meta group with the next id on core 0. REQUIRES: 0 < partitions <= kSlots.
  static SlotMap Founded(uint32_t partitions, uint32_t cores = 1);
  // The same for any shape. `row_of` gives a group's core and standing.
  static SlotMap Of(const Shape& shape, uint32_t cores = 1);
  static SlotMap Of(const Shape& shape, absl::FunctionRef<Row(const data::Share&)> row_of,
                    const SlotMap& before);
  // `groups`: the partitions in the order of their slots, then the meta group. `next_id`: above all
  // that were ever given. `founded`: see founded(). InvalidArgument unless each slot has one
  // partition, and each group an id of its own.
  static Result<SlotMap> Make(std::vector<Row> groups, uint32_t next_id, uint32_t founded,
                              const std::vector<Row>& idle = {});

  // Those of the keyspace, in the order of their slots.
  std::span<const Row> partitions() const { return all().first(meta_at_); }
  // The same, and behind them the meta group. A node that is alone has it, too: it keeps what
  // belongs to no slot, and becomes the cluster's when the node founds one.
  std::span<const Row> groups() const { return all().first(meta_at_ + 1); }
  // The same, and behind them the idle ones: parents that have ended, and children that wait.
  std::span<const Row> all() const { return rows_; }
  const Row& meta() const { return rows_[meta_at_]; }
  // It has slot 0, lives on core 0, and does what any partition could.
  const Row& first() const { return rows_.front(); }
  // Whether keys may be in different partitions.
  bool is_divided() const { return meta_at_ > 1; }
  // The ids of partitions() and of groups(), in rising order.
  const std::vector<uint32_t>& partition_ids() const { return partition_ids_; }
  std::vector<uint32_t> group_ids() const;
  // How many equal ranges the keyspace began with (data/session_keys.h).
  uint32_t founded() const { return founded_; }

  // Rises when partitions() are others.
  uint32_t epoch() const { return epoch_; }
  // Only partitions() and founded(), as that of a new directory.
  Shape ToShape() const;

  const Row& OfSlot(uint16_t slot) const { return rows_[by_slot_[slot]]; }
  const Row& OfKey(std::string_view key) const { return OfSlot(KeySlot(key)); }
  // The partitions that have some of these slots.
  std::span<const Row> OfSlots(const SlotRange& slots) const;
  // Null: there is no such group.
  const Row* Find(uint64_t id) const { return Has(id) ? &rows_[by_id_[id]] : nullptr; }
  // The same among groups(), by what users say.
  const Row* FindNumber(uint64_t number) const;
  // A request may name a group that is gone by now. That gets a row without a leader, on core 0.
  const Row& Get(uint32_t id) const { return Has(id) ? rows_[by_id_[id]] : gone_; }
  // Whether it is among groups().
  bool Serves(uint32_t id) const { return Has(id) && by_id_[id] <= meta_at_; }
  // Whether others have its slots now. Not so for a child that this node has yet to hear of.
  bool HasEnded(uint32_t id) const { return id < by_id_.size() && Get(id).has_ended; }
  // In all().
  size_t PositionOf(uint32_t id) const {
    CHECK(Has(id));
    return by_id_[id];
  }
  // Whether a partition of the keyspace lives on this core.
  bool HasPartitionOn(uint32_t core) const;

 private:
  static constexpr uint16_t kNoRow = UINT16_MAX;

  SlotMap() { gone_.standing->NoteCopy(false); }
  bool Has(uint64_t id) const { return id < by_id_.size() && by_id_[id] != kNoRow; }

  std::vector<Row> rows_;
  size_t meta_at_ = 0;
  Row gone_{.id = UINT32_MAX, .has_ended = true};
  uint32_t epoch_ = 0;
  std::vector<uint16_t> by_slot_;  // positions in rows_
  // The same for each id that was ever given. No hash map, since every request looks here
  // (docs/design.md#partitions-have-ids).
  std::vector<uint16_t> by_id_;
  std::vector<uint32_t> partition_ids_;
  uint32_t founded_ = 0;
};

}  // namespace holdfast::engine
