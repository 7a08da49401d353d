// A repartition seals one or two groups, the parents, and gives their slots to new groups, the
// children. It is a split, a merge, or a move to another core
// (docs/design.md#sealed-groups-have-children).
//
// The seal is a parent's last change. It is a key of kOwnDatabase, so log, store and snapshots
// treat it like any other key. Names begin with the group's first slot(u16 BE), values with
// format(1); see base/fields.h.
//
//   name         value
//   "ends"       SealRecord
//   "declines"   a repartition's id: the group will never be sealed for it, or for an earlier one
//
// Release 0.2.0 knows neither record.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/hash.h"

namespace holdfast::data {

// A partition with its slots and its present group.
struct Share {
  uint32_t id = 0;      // the group's id
  uint32_t number = 0;  // the partition's number, which users see
  uint16_t first = 0;
  uint16_t last = kSlots - 1;
  static auto Fields(auto& self) { return std::tie(self.id, self.number, self.first, self.last); }

  SlotRange slots() const { return {first, last}; }
  bool operator==(const Share&) const = default;
};

struct Repartition {
  // Parents and children cover the same slots. Both lists are in the order of their slots.
  std::vector<Share> parents;
  std::vector<Share> children;
  static auto Fields(auto& self) { return std::tie(self.parents, self.children); }

  // The repartition's id. Later repartitions have higher ids.
  uint32_t id() const { return children.back().id; }
  bool splits() const { return children.size() > 1; }
  bool merges() const { return parents.size() > 1; }
  // The first slot of the second child or parent. REQUIRES: splits() or merges().
  uint16_t boundary() const { return (splits() ? children : parents)[1].first; }
  bool HasParent(uint32_t group) const;
  bool IsSound() const;
  bool operator==(const Repartition&) const = default;
};

// The seal, which is identical in all parents of a repartition.
struct SealRecord {
  Repartition repartition;
  std::string membership;  // the children's members, in raft's encoding
  uint64_t revision = 0;   // above all revisions of the parents
  // For each parent, the time of its receipts (data/receipt_clock.h); 0: it has no receipts.
  std::vector<int64_t> receipts_ms;
  static auto Fields(auto& self) {
    return std::tie(self.repartition, self.membership, self.revision, self.receipts_ms);
  }
};

// The entry that stands for all that a child inherits. The child's log begins after it.
inline constexpr uint64_t kInheritedIndex = 1;
inline constexpr uint64_t kInheritedTerm = 1;

std::string SealName(uint16_t first_slot);
bool IsSealName(std::string_view name);
std::string DeclinedName(uint16_t first_slot);
std::string EncodeSeal(const SealRecord& seal);
std::optional<SealRecord> DecodeSeal(std::string_view value);
// The seal in an entry's payload; nullopt if there is none.
std::optional<SealRecord> SealIn(std::string_view payload);

}  // namespace holdfast::data
