// Which groups there are, and which slots they have. The meta group keeps it as one record, and
// each node has a copy in its identity file (docs/design.md#sealed-groups-have-children).
//
//     Plan ──▶ planned ──Finish──▶ done ──Close──▶ the parents are gone
//                 └──Drop──▶ the children are gone
//
// Its bytes are format(1) and the fields, as base/fields.h has them. A value: any thread.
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

// Of the meta group's record.
inline constexpr std::string_view kShapeKey = "shape";

struct Shape {
  // Each node has a store and a replica of every group, if only empty ones.
  static constexpr size_t kMostPartitions = 512;  // by splits
  static constexpr size_t kMostChanges = 64;
  static constexpr uint32_t kMostIds = 1 << 22;

  struct Change {
    data::Repartition repartition;
    bool is_done = false;              // the parents have ended
    std::vector<uint64_t> nodes = {};  // that need them no more
    // By parent: its last committed entry, and its terms (txn/term_history.h). A node that is
    // behind has to know what became of its entries, also when all its members are gone.
    std::vector<std::pair<uint64_t, std::string>> commit_statuses = {};
    static auto Fields(auto& self) {
      return std::tie(self.repartition, self.is_done, self.nodes, self.commit_statuses);
    }
    bool operator==(const Change&) const = default;
  };

  uint64_t version = 0;  // 0: as founded. Whoever changes the record raises it by one
  uint32_t founded = 1;  // how many equal ranges it began with; also the id of the meta group
  uint32_t next_id = 2;  // above all that were ever given
  std::vector<data::Share> partitions;  // in the order of their slots
  std::vector<Change> changes;          // in the order of their ids
  // The last one that was dropped, and why.
  uint32_t dropped = 0;
  std::string why_dropped;
  static auto Fields(auto& self) {
    return std::tie(self.version, self.founded, self.next_id, self.partitions, self.changes,
                    self.dropped, self.why_dropped);
  }
  bool operator==(const Shape&) const = default;

  // Equal ranges with the ids from 0 on. REQUIRES: 0 < count <= kSlots.
  static Shape Founded(uint32_t count);
  // Without bytes, that of `founded`. Corruption for what Encode doesn't write.
  static Result<Shape> Decode(std::string_view bytes, uint32_t founded);
  // Empty while it is as founded.
  std::string Encode() const;

  // Null: there is none (any more).
  Change* FindChange(uint32_t id);
  const Change* FindChange(uint32_t id) const { return const_cast<Shape*>(this)->FindChange(id); }
  // The planned one that is to end this group.
  const Change* PlannedFor(uint32_t group) const;
  // Those of `partitions`, and behind them the groups that have no slots yet, or none any more.
  std::vector<data::Share> AllGroups() const;
  bool HasGroup(uint32_t id) const;

  // Each returns the id of the change. The errors are for users. `id`: of a partition's group.
  // The new partition begins at `slot`.
  Result<uint32_t> PlanSplit(uint32_t id, uint16_t slot);
  // With the one behind it.
  Result<uint32_t> PlanMerge(uint32_t id);
  // It gets a new group, which each node puts on its least busy core.
  Result<uint32_t> PlanRenewal(uint32_t id);
  // Each does nothing unless the change is there, and in the state that it needs.
  void Finish(uint32_t change);
  // The other way, if its children are partitions.
  void Unfinish(uint32_t change);
  void Drop(uint32_t change, std::string_view why);
  void Close(uint32_t change);

 private:
  Result<size_t> PositionOf(uint32_t id) const;
  // The children get their ids.
  Result<uint32_t> Plan(data::Repartition repartition);
  bool IsSound() const;
};

}  // namespace holdfast::engine
