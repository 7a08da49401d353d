// The sets and sorted sets that SDIFF, ZDIFF and their relatives take away from the first one.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/text_arena.h"
#include "data/objects/collection.h"
#include "partition/context.h"

namespace holdfast::commands {

// Those that are small beside the first one are merged into one hash table. Otherwise each member
// of the first would be looked up in each of them, by a linear search where they are packed.
class Subtrahends {
 public:
  // Null stands for an empty one. `lookups`: the size of the first.
  Subtrahends(engine::ExecContext& ctx, const std::vector<const data::Collection*>& all,
              uint64_t lookups)
      : ctx_(ctx) {
    absl::flat_hash_set<const data::Collection*> seen;
    std::vector<const data::Collection*> small;
    uint64_t members = 0;
    uint64_t all_copies = 0;
    for (const data::Collection* one : all) {
      if (one == nullptr || !seen.insert(one).second) continue;
      const uint64_t copies = std::max<uint64_t>(one->size(), one->MemoryBytes() / kBytesPerCopy);
      if (copies * kLookupsPerCopy > lookups || all_copies + copies > kMostCopies) {
        unmerged_.push_back(one);
        continue;
      }
      small.push_back(one);
      members += one->size();
      all_copies += copies;
    }
    merged_.reserve(members);  // growing would take long at once
    for (const data::Collection* one : small) {
      one->ForEach([this](std::string_view member, std::string_view) {
        ctx_.GiveWay(1 + member.size() / kBytesPerCopy);
        if (!merged_.contains(member)) merged_.insert(texts_.Add(member));
      });
    }
  }

  // Other requests may run meanwhile (ExecContext::GiveWay).
  bool Contain(std::string_view member) const {
    ctx_.GiveWay();
    if (!merged_.empty() && merged_.contains(member)) return true;
    for (const data::Collection* one : unmerged_) {
      ctx_.GiveWay();
      if (one->Contains(member)) return true;
    }
    return false;
  }

 private:
  // Copying a member has to save at least so many lookups.
  static constexpr uint64_t kLookupsPerCopy = 16;
  // A longer member counts as several copies, which bounds the table's memory.
  static constexpr uint64_t kBytesPerCopy = 64;
  static constexpr uint64_t kMostCopies = 1'000'000;

  engine::ExecContext& ctx_;
  TextArena texts_;
  absl::flat_hash_set<std::string_view> merged_;
  std::vector<const data::Collection*> unmerged_;
};

}  // namespace holdfast::commands
