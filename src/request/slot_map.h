// The slot map says which partition has which slots, and on which core it lives. No other code
// calculates that.
//
//     id   number  slots          core   standing
//     0    0       0 - 8191       0      leader, voters
//     4    1       8192 - 12287   1      …
//     3    3       12288 - 16383  0      …
//     2    2       (meta group)   0      …
//     1    1       (sealed)       1      …
//
// An id names a group and is never reused; a group's slots never change. Logs, stores and messages
// use ids. Users see numbers, which a partition keeps when it gets a new group.
//
// The map is immutable, so any thread may read it. Leaders and voters change far more often than
// the map, and each core has to see a new leader before its next request. So a row only points to
// them.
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
#include "raft/types.h"
#include "request/shape.h"

namespace holdfast::engine {

// A partition's leader and voters, and this node's role in it, as far as this node knows. The
// partition's core writes; any thread reads.
class PartitionStanding {
 public:
  // The id of the node that leads; 0: unknown.
  uint64_t leader() const { return leader_.load(); }
  // Whether this node leads and executes commands.
  bool leads() const { return leads_.load(); }
  void NoteLeader(uint64_t leader, bool leads) {
    if (leader != 0 && leader_term() > highest_led_term()) highest_led_term_.store(leader_term());
    leader_.store(leader);
    leads_.store(leads);
  }

  // Whether this node has the partition's data, and gets its log.
  bool has_copy() const { return has_copy_.load(); }
  void NoteCopy(bool has_copy) { has_copy_.store(has_copy); }
  // The family is a number that is equal for partitions with the same voters, and kGathered for
  // those that are gathered at one node. It is 0 for all partitions if every node has every
  // partition.
  static constexpr uint64_t kGathered = 1;
  uint64_t family() const { return family_.load(std::memory_order_relaxed); }
  void NoteFamily(uint64_t family) { family_.store(family, std::memory_order_relaxed); }
  // When this node last needed a copy, which it may have to borrow; monotonic ms. 0: never.
  std::atomic<int64_t> needed_ms{0};
  // The share of a core that the partition's commands took here in the last period, in millionths.
  std::atomic<uint32_t> load{0};
  // For a child: this node has the parents, so the child needs no snapshot.
  std::atomic<bool> awaits_start{false};
  // The highest term that this node knows of.
  uint64_t term() const { return term_.load(); }
  void NoteTerm(uint64_t known) {
    if (known > term()) term_.store(known);
  }
  // The term of leader(). It may stay lower than term() at a node that has left the group.
  uint64_t leader_term() const { return leader_term_.load(); }
  void NoteLeaderTerm(uint64_t term) { leader_term_.store(term); }
  // The highest such term in which it knew of a leader.
  uint64_t highest_led_term() const { return highest_led_term_.load(); }
  // The voters' node ids, as of the core's last tick.
  std::vector<uint64_t> voters() const;
  void NoteVoters(const std::vector<uint64_t>& voters);
  // As of the group's last step (partition/reply/shared_rounds.h).
  raft::Testimony testimony() const;
  void NoteTestimony(const raft::Testimony& testimony);

  // The error for commands while a script keeps the partition busy here (request/errors.h); empty
  // if the partition isn't busy.
  std::string_view why_busy() const;
  // Sets why_busy, and returns whether the partition was busy before. `why`: a zero-terminated text
  // that is never freed, or empty.
  bool NoteBusy(std::string_view why);

 private:
  std::atomic<uint64_t> leader_{0};
  std::atomic<uint64_t> term_{0};
  std::atomic<uint64_t> leader_term_{0};
  std::atomic<uint64_t> highest_led_term_{0};
  std::atomic<bool> leads_{false};
  std::atomic<bool> has_copy_{true};
  std::atomic<uint64_t> family_{0};
  std::atomic<const char*> busy_{nullptr};
  mutable std::mutex mutex_;
  std::vector<uint64_t> voters_;  // guarded by mutex_
  raft::Testimony testimony_;     // the same, but its only writer may read it without
};

class SlotMap {
 public:
  struct Row {
    uint32_t id = 0;
    SlotRange slots = {};  // the meta group has all slots, in a keyspace of its own
    uint32_t core = 0;     // the core on this node
    uint32_t number = id;
    // For a group outside groups(): true for a sealed parent, false for a child that has yet to
    // start.
    bool is_sealed = false;
    std::shared_ptr<PartitionStanding> standing = std::make_shared<PartitionStanding>();
    bool is_to_be_sealed = false;  // a repartition of the group is planned
  };

  // The map of a new data directory: equal ranges with the ids from 0 on, dealt out to the cores,
  // and the meta group with the next id on core 0. REQUIRES: 0 < partitions <= kSlots.
  static SlotMap Founded(uint32_t partitions, uint32_t cores = 1);
  // The map of any shape. `row_of` gives a group's core and standing.
  static SlotMap Of(const Shape& shape, uint32_t cores = 1);
  static SlotMap Of(const Shape& shape, absl::FunctionRef<Row(const data::Share&)> row_of,
                    const SlotMap& before);
  // A map of these rows. `groups`: the partitions in the order of their slots, then the meta group.
  // `next_id`: above all ids that were ever given. `founded`: see founded(). InvalidArgument unless
  // each slot has one partition, and each group an id of its own.
  static Result<SlotMap> Make(std::vector<Row> groups, uint32_t next_id, uint32_t founded,
                              const std::vector<Row>& idle = {});

  // The partitions of the keyspace, in the order of their slots.
  std::span<const Row> partitions() const { return all().first(meta_at_); }
  // partitions(), followed by the meta group. A single node has a meta group, too: it keeps what
  // belongs to no slot, and becomes the cluster's when the node founds one.
  std::span<const Row> groups() const { return all().first(meta_at_ + 1); }
  // groups(), followed by the idle groups: sealed parents, and children that have yet to start.
  std::span<const Row> all() const { return rows_; }
  const Row& meta() const { return rows_[meta_at_]; }
  // The partition with slot 0. It lives on core 0, and runs the commands that any partition could.
  const Row& first() const { return rows_.front(); }
  // Whether keys may be in different partitions.
  bool is_divided() const { return meta_at_ > 1; }
  // The ids of partitions() and of groups(), in rising order.
  const std::vector<uint32_t>& partition_ids() const { return partition_ids_; }
  std::vector<uint32_t> group_ids() const;
  // How many equal ranges the keyspace began with (data/session_keys.h).
  uint32_t founded() const { return founded_; }

  // A counter that rises whenever the ids of partitions() change.
  uint32_t epoch() const { return epoch_; }
  // A shape with only partitions() and founded(), as for a new data directory.
  Shape ToShape() const;

  const Row& OfSlot(uint16_t slot) const { return rows_[by_slot_[slot]]; }
  const Row& OfKey(std::string_view key) const { return OfSlot(KeySlot(key)); }
  // The partitions that have some of these slots.
  std::span<const Row> OfSlots(const SlotRange& slots) const;
  // The group with this id; null if there is none.
  const Row* Find(uint64_t id) const { return Has(id) ? &rows_[by_id_[id]] : nullptr; }
  // The row of groups() with this number, as users give it; null if there is none.
  const Row* FindNumber(uint64_t number) const;
  // The group with this id. A request may name a deleted group, which gets a row without a leader,
  // on core 0.
  const Row& Get(uint32_t id) const { return Has(id) ? rows_[by_id_[id]] : gone_; }
  // Whether the group is among groups().
  bool Serves(uint32_t id) const { return Has(id) && by_id_[id] <= meta_at_; }
  // Whether the group's slots have gone to children. False for a child that this node has yet to
  // hear of.
  bool IsSealed(uint32_t id) const { return id < by_id_.size() && Get(id).is_sealed; }
  // The group's position in all().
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
  Row gone_{.id = UINT32_MAX, .is_sealed = true};
  uint32_t epoch_ = 0;
  std::vector<uint16_t> by_slot_;  // positions in rows_
  // Positions in rows_, for each id that was ever given. No hash map, since every request looks
  // here (docs/design.md#partitions-have-ids).
  std::vector<uint16_t> by_id_;
  std::vector<uint32_t> partition_ids_;
  uint32_t founded_ = 0;
};

}  // namespace holdfast::engine
