#include "lineage.h"

#include <algorithm>
#include <set>
#include <utility>

namespace holdfast::sim {
namespace {

constexpr uint32_t kRanges = 4;
constexpr uint64_t kMostRepartitions = 4;

uint32_t RangeOf(uint16_t slot) { return slot * kRanges / kSlots; }

}  // namespace

Lineage::Lineage(uint32_t partitions) : ranges_(partitions), founded_(partitions) {
  for (uint32_t id = 0; id < partitions; ++id) {
    const SlotRange slots = EqualRange(id, partitions);
    groups_.push_back({id, id, slots.first, slots.last});
  }
}

Lineage Lineage::Random(Rng* rng) {
  Lineage lineage(1 + static_cast<uint32_t>(rng->Below(2)));
  lineage.ranges_ = kRanges;
  for (uint64_t n = 1 + rng->Below(kMostRepartitions); n > 0; --n) {
    const engine::SlotMap map = lineage.Map([](const data::Repartition&) { return true; });
    const data::Share one =
        lineage.groups_[map.partitions()[rng->Below(map.partitions().size())].id];
    const uint32_t first = RangeOf(one.first);
    const uint32_t others = RangeOf(one.last) - first;
    if (one.last < kSlots - 1 && rng->Chance(1, 2)) {
      lineage.Plan({one, lineage.groups_[map.OfSlot(one.last + 1).id]}, {first});
    } else if (others > 0 && rng->Chance(4, 5)) {
      lineage.Plan({one}, {first, first + 1 + static_cast<uint32_t>(rng->Below(others))});
    } else {
      lineage.Plan({one}, {first});
    }
  }
  return lineage;
}

void Lineage::Plan(std::vector<data::Share> parents, const std::vector<uint32_t>& first_ranges) {
  std::vector<data::Share> children;
  for (const uint32_t range : first_ranges) {
    const auto id = static_cast<uint32_t>(groups_.size() + children.size());
    const uint16_t first = EqualRange(range, kRanges).first;
    if (!children.empty()) children.back().last = first - 1;
    children.push_back({id, id, first, parents.back().last});
  }
  groups_.insert(groups_.end(), children.begin(), children.end());
  repartitions_.push_back({std::move(parents), std::move(children)});
}

const data::Repartition* Lineage::RepartitionOf(uint32_t group) const {
  const auto it = std::ranges::find_if(
      repartitions_, [group](const data::Repartition& one) { return one.HasParent(group); });
  return it == repartitions_.end() ? nullptr : &*it;
}

std::vector<uint32_t> Lineage::ids() const {
  std::vector<uint32_t> ids;
  for (const data::Share& group : groups_) ids.push_back(group.id);
  return ids;
}

engine::SlotMap Lineage::Map(absl::FunctionRef<bool(const data::Repartition&)> is_done) const {
  std::set<uint32_t> sealed;
  std::set<uint32_t> unstarted;
  for (auto it = repartitions_.rbegin(); it != repartitions_.rend(); ++it) {
    const auto is_sealed = [&sealed](const data::Share& child) {
      return sealed.contains(child.id);
    };
    const bool done = std::ranges::any_of(it->children, is_sealed) || is_done(*it);
    for (const data::Share& one : done ? it->parents : it->children) {
      (done ? sealed : unstarted).insert(one.id);
    }
  }
  std::vector<engine::SlotMap::Row> rows;
  std::vector<engine::SlotMap::Row> idle;
  for (const data::Share& group : groups_) {
    const bool is_sealed = sealed.contains(group.id);
    (is_sealed || unstarted.contains(group.id) ? idle : rows)
        .push_back({.id = group.id, .slots = group.slots(), .is_sealed = is_sealed});
  }
  std::ranges::sort(rows, {}, [](const auto& row) { return row.slots.first; });
  const auto meta = static_cast<uint32_t>(groups_.size());
  rows.push_back({.id = meta});
  return engine::SlotMap::Make(std::move(rows), meta + 1, founded_, idle).value();
}

engine::SlotMap Lineage::FirstMap() const {
  return Map([](const data::Repartition&) { return false; });
}

}  // namespace holdfast::sim
