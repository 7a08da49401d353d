// Groups that end, and those that take their slots over: a split, a merge, or a move to another
// core (docs/design.md#groups-end-and-have-heirs).
//
// An ancestor's last change is a key of kOwnDatabase, so log, store and snapshots treat it as any
// other. Names begin with the group's first slot(u16 BE), values with format(1); see base/fields.h.
//
//   name         value
//   "ends"       End
//   "declines"   the id of a succession, which it will never end for, nor for an earlier one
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

struct Succession {
  // Both in the order of their slots, of which they have the same.
  std::vector<Share> ancestors;
  std::vector<Share> heirs;
  static auto Fields(auto& self) { return std::tie(self.ancestors, self.heirs); }

  // Later ones have higher ones.
  uint32_t id() const { return heirs.back().id; }
  bool splits() const { return heirs.size() > 1; }
  bool merges() const { return ancestors.size() > 1; }
  // The first slot of the second heir or ancestor. REQUIRES: it splits or merges.
  uint16_t boundary() const { return (splits() ? heirs : ancestors)[1].first; }
  bool HasAncestor(uint32_t group) const;
  bool IsSound() const;
  bool operator==(const Succession&) const = default;
};

// The same in all ancestors.
struct End {
  Succession succession;
  std::string membership;  // of the heirs, in raft's encoding
  uint64_t revision = 0;   // above all that the ancestors have
  // By ancestor: the time of its receipts (data/receipt_clock.h); 0: it has none.
  std::vector<int64_t> receipts_ms;
  static auto Fields(auto& self) {
    return std::tie(self.succession, self.membership, self.revision, self.receipts_ms);
  }
};

// An heir's log begins behind this entry, which stands for all that it inherits.
inline constexpr uint64_t kInheritedIndex = 1;
inline constexpr uint64_t kInheritedTerm = 1;

std::string EndName(uint16_t first_slot);
bool IsEndName(std::string_view name);
std::string DeclinedName(uint16_t first_slot);
std::string EncodeEnd(const End& end);
std::optional<End> DecodeEnd(std::string_view value);
// That of an entry, if it has one.
std::optional<End> EndIn(std::string_view payload);

}  // namespace holdfast::data
