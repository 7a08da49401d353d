#include "request/slot_map.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"

namespace holdfast::engine {

std::vector<uint64_t> PartitionStanding::voters() const {
  const std::lock_guard lock(mutex_);
  return voters_;
}

void PartitionStanding::NoteVoters(const std::vector<uint64_t>& voters) {
  const std::lock_guard lock(mutex_);
  voters_ = voters;
}

std::string_view PartitionStanding::why_busy() const {
  const char* const why = busy_.load();
  return why == nullptr ? std::string_view() : std::string_view(why);
}

bool PartitionStanding::NoteBusy(std::string_view why) {
  return busy_.exchange(why.empty() ? nullptr : why.data()) != nullptr;
}

SlotMap SlotMap::Founded(uint32_t partitions, uint32_t cores) {
  CHECK(partitions > 0 && partitions <= kSlots && cores > 0);
  std::vector<Row> groups;
  groups.reserve(partitions + 1);
  for (uint32_t i = 0; i < partitions; ++i) {
    groups.push_back({.id = i, .slots = EqualRange(i, partitions), .core = i % cores});
  }
  groups.push_back({.id = partitions});
  return Make(std::move(groups), partitions + 1, partitions).value();
}

Result<SlotMap> SlotMap::Make(std::vector<Row> groups, uint32_t next_id, uint32_t founded) {
  if (groups.size() < 2 || groups.front().core != 0 || groups.back().core != 0) {
    return Status::InvalidArgument("core 0 has to have the first partition and the meta group");
  }
  SlotMap map;
  map.rows_ = std::move(groups);
  map.founded_ = founded;
  map.by_id_.resize(next_id, kNoRow);
  for (size_t i = 0; i < map.rows_.size(); ++i) {
    const Row& row = map.rows_[i];
    const auto position = static_cast<uint16_t>(i);
    if (row.id >= next_id || map.Has(row.id)) {
      return Status::InvalidArgument("id " + std::to_string(row.id) + " isn't one group's own");
    }
    map.by_id_[row.id] = position;
    if (&row == &map.meta()) break;
    if (row.slots.first != map.by_slot_.size() || row.slots.last < row.slots.first) {
      return Status::InvalidArgument("the slots of partition " + std::to_string(row.id) +
                                     " don't follow those of the one before");
    }
    map.by_slot_.resize(row.slots.last + 1u, position);
    map.partition_ids_.push_back(row.id);
  }
  if (map.by_slot_.size() != kSlots) {
    return Status::InvalidArgument("the last partition doesn't end with the last slot");
  }
  std::sort(map.partition_ids_.begin(), map.partition_ids_.end());
  return map;
}

std::vector<uint32_t> SlotMap::group_ids() const {
  std::vector<uint32_t> ids = partition_ids_;
  ids.insert(std::lower_bound(ids.begin(), ids.end(), meta().id), meta().id);
  return ids;
}

std::span<const SlotMap::Row> SlotMap::OfSlots(const SlotRange& slots) const {
  const size_t begin = by_slot_[slots.first];
  return groups().subspan(begin, by_slot_[slots.last] + 1 - begin);
}

bool SlotMap::HasPartitionOn(uint32_t core) const {
  return std::ranges::any_of(partitions(), [core](const Row& row) { return row.core == core; });
}

}  // namespace holdfast::engine
