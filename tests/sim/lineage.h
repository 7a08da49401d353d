// The groups of a run: those that it begins with, and the splits, merges and renewals that it may
// get to, one after the other. All nodes know them from the start, as they know plans that the meta
// group has made (request/shape.h); ids count from 0 without a gap.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <vector>

#include "base/rng.h"
#include "data/split/repartition.h"
#include "request/slot_map.h"

namespace holdfast::sim {

class Lineage {
 public:
  // Partitions of equal size, which stay.
  explicit Lineage(uint32_t partitions);
  static Lineage Random(Rng* rng);

  // Clients ask for keys of so many equal ranges of slots. No group has a part of one.
  uint32_t ranges() const { return ranges_; }
  uint32_t founded() const { return founded_; }
  bool IsSuccessor(uint32_t group) const { return group >= founded_; }
  const std::vector<data::Share>& groups() const { return groups_; }
  const std::vector<data::Repartition>& repartitions() const { return repartitions_; }
  // The one that is to end this group; null: it stays.
  const data::Repartition* RepartitionOf(uint32_t group) const;
  std::vector<uint32_t> ids() const;
  // Who has the slots behind the repartitions that are done. One is, too, when a later one of its
  // children is.
  engine::SlotMap Map(absl::FunctionRef<bool(const data::Repartition&)> is_done) const;
  engine::SlotMap FirstMap() const;

 private:
  // Its children begin at these ranges, and the last one ends where the parents do.
  void Plan(std::vector<data::Share> parents, const std::vector<uint32_t>& first_ranges);

  uint32_t ranges_;
  uint32_t founded_;
  std::vector<data::Share> groups_;
  std::vector<data::Repartition> repartitions_;
};

}  // namespace holdfast::sim
