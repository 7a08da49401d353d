// Groups that end, and those that take their slots over: a split, a merge, or a move to another
// core (docs/design.md#sealed-groups-have-children).
//
// A parent's last change is a key of kOwnDatabase, so log, store and snapshots treat it as any
// other. Names begin with the group's first slot(u16 BE), values with format(1); see base/fields.h.
//
//   name         value
//   "ends"       End
//   "declines"   the id of a repartition, which it will never end for, nor for an earlier one
//
// 6e30b37 knows neither.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/hash.h"

namespace holdfast::data {

// A partition, and the group that has it.
struct Share {
  uint32_t id = 0;      // of the group
  uint32_t number = 0;  // of the partition: what users see
  uint16_t first = 0;
  uint16_t last = kSlots - 1;
  static auto Fields(auto& self) { return std::tie(self.id, self.number, self.first, self.last); }

  SlotRange slots() const { return {first, last}; }
  bool operator==(const Share&) const = default;
};

struct Repartition {
  // Both in the order of their slots, of which they have the same.
  std::vector<Share> parents;
  std::vector<Share> children;
  static auto Fields(auto& self) { return std::tie(self.parents, self.children); }

  // Later ones have higher ones.
  uint32_t id() const { return children.back().id; }
  bool splits() const { return children.size() > 1; }
  bool merges() const { return parents.size() > 1; }
  // The first slot of the second child or parent. REQUIRES: it splits or merges.
  uint16_t boundary() const { return (splits() ? children : parents)[1].first; }
  bool HasParent(uint32_t group) const;
  bool IsSound() const;
  bool operator==(const Repartition&) const = default;
};

// The same in all parents.
struct SealRecord {
  Repartition repartition;
  std::string membership;  // of the children, in raft's encoding
  uint64_t revision = 0;   // above all that the parents have
  // By parent: the time of its receipts (data/receipt_clock.h); 0: it has none.
  std::vector<int64_t> receipts_ms;
  static auto Fields(auto& self) {
    return std::tie(self.repartition, self.membership, self.revision, self.receipts_ms);
  }
};

// A child's log begins behind this entry, which stands for all that it inherits.
inline constexpr uint64_t kInheritedIndex = 1;
inline constexpr uint64_t kInheritedTerm = 1;

std::string SealName(uint16_t first_slot);
bool IsSealName(std::string_view name);
std::string DeclinedName(uint16_t first_slot);
std::string EncodeSeal(const SealRecord& seal);
std::optional<SealRecord> DecodeSeal(std::string_view value);
// That of an entry, if it has one.
std::optional<SealRecord> SealIn(std::string_view payload);

}  // namespace holdfast::data
