// The shape: the cluster's groups and their slots. The meta group keeps it as one record, and each
// node has a copy in its identity file (docs/design.md#sealed-groups-have-children). A repartition
// passes through these states:
//
//     Plan ──▶ planned ──Finish──▶ done ──Close──▶ the parents are gone
//                 └──Drop──▶ the children are gone
//
// The encoding is format(1), then the fields (base/fields.h). A plain value, for any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/status.h"
#include "data/split/repartition.h"

namespace holdfast::engine {

// The key of the shape's record in the meta group.
inline constexpr std::string_view kShapeKey = "shape";

struct Shape {
  // The limits are low since each node has a store and a replica of every group, if only empty
  // ones.
  static constexpr size_t kMostPartitions = 512;  // the most that splits may make
  static constexpr size_t kMostChanges = 64;
  static constexpr uint32_t kMostIds = 1 << 22;

  struct Change {
    data::Repartition repartition;
    bool is_done = false;              // the parents are sealed
    std::vector<uint64_t> nodes = {};  // the nodes that need the parents no more
    // For each parent, its last committed entry and its terms (txn/term_history.h). A lagging node
    // needs the commit status of the parent's entries, even when all the parent's members are gone.
    std::vector<std::pair<uint64_t, std::string>> commit_statuses = {};
    static auto Fields(auto& self) {
      return std::tie(self.repartition, self.is_done, self.nodes, self.commit_statuses);
    }
    bool operator==(const Change&) const = default;
  };

  uint64_t version = 0;  // raised by one with each change of the record; 0: as founded
  uint32_t founded = 1;  // the number of equal ranges at founding; also the meta group's id
  uint32_t next_id = 2;  // above all group ids that were ever given
  std::vector<data::Share> partitions;  // in the order of their slots
  std::vector<Change> changes;          // in the order of their ids
  // The id of the last dropped change, and the reason.
  uint32_t dropped = 0;
  std::string why_dropped;
  static auto Fields(auto& self) {
    return std::tie(self.version, self.founded, self.next_id, self.partitions, self.changes,
                    self.dropped, self.why_dropped);
  }
  bool operator==(const Shape&) const = default;

  // Equal ranges with the ids from 0 on. REQUIRES: 0 < count <= kSlots.
  static Shape Founded(uint32_t count);
  // The inverse of Encode; empty bytes give Founded(founded). Corruption for bytes that Encode
  // doesn't write.
  static Result<Shape> Decode(std::string_view bytes, uint32_t founded);
  // The record's bytes; empty while the shape is as founded.
  std::string Encode() const;

  // The change with this id; null if there is none (any more).
  Change* FindChange(uint32_t id);
  const Change* FindChange(uint32_t id) const { return const_cast<Shape*>(this)->FindChange(id); }
  // The planned change that will seal this group; null if there is none.
  const Change* PlannedFor(uint32_t group) const;
  // The groups of `partitions`, followed by the planned children and the sealed parents.
  std::vector<data::Share> AllGroups() const;
  bool HasGroup(uint32_t id) const;

  // Each Plan function takes the id of a partition's group, and returns the id of the change. The
  // errors are worded for users.
  //
  // Plans a split. The new partition begins at `slot`.
  Result<uint32_t> PlanSplit(uint32_t id, uint16_t slot);
  // Plans a merge with the partition that has the following slots.
  Result<uint32_t> PlanMerge(uint32_t id);
  // Plans a new group for the same slots, which each node puts on its least busy core.
  Result<uint32_t> PlanRenewal(uint32_t id);
  // Finish, Unfinish, Drop and Close do nothing unless the change exists and is in the right state.
  void Finish(uint32_t change);
  // Reverts Finish, if the change's children are still partitions.
  void Unfinish(uint32_t change);
  void Drop(uint32_t change, std::string_view why);
  void Close(uint32_t change);

 private:
  Result<size_t> PositionOf(uint32_t id) const;
  // Gives the children their ids, and adds the change.
  Result<uint32_t> Plan(data::Repartition repartition);
  bool IsSound() const;
};

}  // namespace holdfast::engine
