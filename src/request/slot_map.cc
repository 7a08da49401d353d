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

raft::Testimony PartitionStanding::testimony() const {
  const std::lock_guard lock(mutex_);
  return testimony_;
}

void PartitionStanding::NoteTestimony(const raft::Testimony& testimony) {
  if (testimony == testimony_) return;
  const std::lock_guard lock(mutex_);
  testimony_ = testimony;
}

std::string_view PartitionStanding::why_busy() const {
  const char* const why = busy_.load();
  return why == nullptr ? std::string_view() : std::string_view(why);
}

bool PartitionStanding::NoteBusy(std::string_view why) {
  return busy_.exchange(why.empty() ? nullptr : why.data()) != nullptr;
}

SlotMap SlotMap::Founded(uint32_t partitions, uint32_t cores) {
  return Of(Shape::Founded(partitions), cores);
}

SlotMap SlotMap::Of(const Shape& shape, uint32_t cores) {
  uint32_t dealt = 0;
  const auto deal = [&dealt, cores](const data::Share& share) {
    const uint32_t core = dealt++ % cores;
    return Row{.core = share.first == 0 ? 0 : core};
  };
  return Of(shape, deal, SlotMap());
}

SlotMap SlotMap::Of(const Shape& shape, absl::FunctionRef<Row(const data::Share&)> row_of,
                    const SlotMap& before) {
  const auto make = [row_of](const data::Share& share, bool is_sealed) {
    Row row = row_of(share);
    return Row{share.id, share.slots(), row.core, share.number, is_sealed, std::move(row.standing)};
  };
  std::vector<Row> groups;
  for (const data::Share& share : shape.partitions) {
    groups.emplace_back(make(share, false)).is_to_be_sealed = shape.PlannedFor(share.id) != nullptr;
  }
  groups.push_back(before.rows_.empty() ? Row{.id = shape.founded} : before.meta());
  std::vector<Row> idle;
  for (const Shape::Change& change : shape.changes) {
    const data::Repartition& repartition = change.repartition;
    for (const data::Share& share : change.is_done ? repartition.parents : repartition.children) {
      idle.push_back(make(share, change.is_done));
    }
  }
  SlotMap map = Make(std::move(groups), shape.next_id, shape.founded, idle).value();
  map.epoch_ = before.epoch_ + (map.partition_ids_ == before.partition_ids_ ? 0 : 1);
  return map;
}

Result<SlotMap> SlotMap::Make(std::vector<Row> groups, uint32_t next_id, uint32_t founded,
                              const std::vector<Row>& idle) {
  if (groups.size() < 2 || groups.front().core != 0 || groups.back().core != 0) {
    return Status::InvalidArgument("core 0 has to have the first partition and the meta group");
  }
  SlotMap map;
  map.rows_ = std::move(groups);
  map.meta_at_ = map.rows_.size() - 1;
  map.rows_.insert(map.rows_.end(), idle.begin(), idle.end());
  map.founded_ = founded;
  map.by_id_.resize(next_id, kNoRow);
  for (size_t i = 0; i < map.rows_.size(); ++i) {
    const Row& row = map.rows_[i];
    const auto position = static_cast<uint16_t>(i);
    if (row.id >= next_id || map.Has(row.id)) {
      return Status::InvalidArgument("id " + std::to_string(row.id) + " isn't one group's own");
    }
    map.by_id_[row.id] = position;
    if (i >= map.meta_at_) continue;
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

Shape SlotMap::ToShape() const {
  Shape shape = Shape::Founded(founded_);
  std::vector<data::Share> shares;
  for (const Row& row : partitions()) {
    shares.push_back({row.id, row.number, row.slots.first, row.slots.last});
  }
  if (shares == shape.partitions) return shape;
  shape.version = 1;
  shape.next_id = static_cast<uint32_t>(by_id_.size());
  shape.partitions = std::move(shares);
  return shape;
}

const SlotMap::Row* SlotMap::FindNumber(uint64_t number) const {
  const auto it = std::ranges::find(groups(), number, &Row::number);
  return it == groups().end() ? nullptr : &*it;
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
