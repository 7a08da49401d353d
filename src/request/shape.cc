#include "request/shape.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/check.h"
#include "base/fields.h"

namespace holdfast::engine {

Shape Shape::Founded(uint32_t count) {
  CHECK(count > 0 && count <= kSlots);
  Shape shape;
  shape.founded = count;
  shape.next_id = count + 1;
  for (uint32_t i = 0; i < count; ++i) {
    shape.partitions.push_back({i, i, EqualRange(i, count).first, EqualRange(i, count).last});
  }
  return shape;
}

Result<Shape> Shape::Decode(std::string_view bytes, uint32_t founded) {
  if (bytes.empty()) return Founded(founded);
  if (bytes[0] != 1) return Status::Unsupported("a table of partitions of a newer format");
  ByteReader in(bytes.substr(1));
  Shape shape;
  if (ReadFields(&in, &shape) && in.empty() && shape.IsSound()) return shape;
  return Status::Corruption("the table of partitions is damaged");
}

std::string Shape::Encode() const {
  if (version == 0) return {};
  std::string bytes(1, '\1');
  AppendFields(&bytes, *this);
  return bytes;
}

bool Shape::IsSound() const {
  uint32_t next_slot = 0;
  for (const data::Share& share : partitions) {
    if (share.first != next_slot || share.last < share.first) return false;
    next_slot = share.last + 1u;
  }
  for (const Change& change : changes) {
    const std::vector<data::Share>& parents = change.repartition.parents;
    if (!change.repartition.IsSound()) return false;
    const auto old =
        std::search(partitions.begin(), partitions.end(), parents.begin(), parents.end());
    if (!change.is_done && old == partitions.end()) return false;
  }
  std::set<uint32_t> ids = {founded};
  const auto is_new = [&](const data::Share& one) {
    return one.id < next_id && ids.insert(one.id).second;
  };
  return next_slot == kSlots && founded > 0 && founded <= kSlots && founded < next_id &&
         next_id <= kMostIds && changes.size() <= kMostChanges &&
         std::ranges::all_of(AllGroups(), is_new);
}

Shape::Change* Shape::FindChange(uint32_t id) {
  const auto is_it = [id](const Change& change) { return change.repartition.id() == id; };
  const auto it = std::ranges::find_if(changes, is_it);
  return it == changes.end() ? nullptr : &*it;
}

const Shape::Change* Shape::PlannedFor(uint32_t group) const {
  for (const Change& change : changes) {
    if (!change.is_done && change.repartition.HasParent(group)) return &change;
  }
  return nullptr;
}

std::vector<data::Share> Shape::AllGroups() const {
  std::vector<data::Share> all = partitions;
  for (const Change& change : changes) {
    const auto& idle = change.is_done ? change.repartition.parents : change.repartition.children;
    all.insert(all.end(), idle.begin(), idle.end());
  }
  return all;
}

bool Shape::HasGroup(uint32_t id) const {
  return id == founded || std::ranges::count(AllGroups(), id, &data::Share::id) > 0;
}

Result<size_t> Shape::PositionOf(uint32_t id) const {
  const auto it = std::ranges::find(partitions, id, &data::Share::id);
  if (it == partitions.end()) return Status::NotFound("it has just been split or merged");
  return static_cast<size_t>(it - partitions.begin());
}

Result<uint32_t> Shape::PlanSplit(uint32_t id, uint16_t slot) {
  const Result<size_t> at = PositionOf(id);
  RETURN_IF_ERROR(at.status());
  const data::Share old = partitions[at.value()];
  if (old.first == old.last) return Status::InvalidArgument("it has only one slot");
  if (slot <= old.first || slot > old.last) {
    return Status::InvalidArgument(fmt::format(
        "the new partition has to begin at a slot from {} to {}", old.first + 1, old.last));
  }
  std::set<uint32_t> numbers = {founded};
  for (const data::Share& share : partitions) numbers.insert(share.number);
  for (const Change& change : changes) {
    if (!change.is_done) numbers.insert(change.repartition.children.back().number);
  }
  if (numbers.size() > kMostPartitions) {
    return Status::NoSpace(
        fmt::format("there are {} partitions already: merge others first", kMostPartitions));
  }
  uint32_t number = 0;
  while (numbers.contains(number)) ++number;
  const auto last = static_cast<uint16_t>(slot - 1);
  return Plan({{old}, {{0, old.number, old.first, last}, {0, number, slot, old.last}}});
}

Result<uint32_t> Shape::PlanMerge(uint32_t id) {
  const Result<size_t> at = PositionOf(id);
  RETURN_IF_ERROR(at.status());
  if (at.value() + 1 == partitions.size()) {
    return Status::InvalidArgument("it has the last slot, so there is none behind it");
  }
  const data::Share first = partitions[at.value()];
  const data::Share second = partitions[at.value() + 1];
  return Plan({{first, second}, {{0, first.number, first.first, second.last}}});
}

Result<uint32_t> Shape::PlanRenewal(uint32_t id) {
  const Result<size_t> at = PositionOf(id);
  RETURN_IF_ERROR(at.status());
  return Plan({{partitions[at.value()]}, {partitions[at.value()]}});
}

Result<uint32_t> Shape::Plan(data::Repartition repartition) {
  for (const data::Share& parent : repartition.parents) {
    if (PlannedFor(parent.id) == nullptr) continue;
    return Status::InvalidArgument(
        fmt::format("partition {} is being split or merged already", parent.number));
  }
  if (changes.size() == kMostChanges) {
    return Status::NoSpace(fmt::format(
        "{} earlier splits and merges wait until all nodes have caught up: start those that are "
        "away, or CLUSTER REMOVENODE them",
        kMostChanges));
  }
  if (next_id + repartition.children.size() > kMostIds) {
    return Status::NoSpace("all ids of groups are used up: restore a backup with --partitions");
  }
  // So at the first split the new partition's number is its group's id.
  for (auto child = repartition.children.rbegin(); child != repartition.children.rend(); ++child) {
    child->id = next_id++;
  }
  changes.push_back({std::move(repartition)});
  return changes.back().repartition.id();
}

void Shape::Finish(uint32_t id) {
  Change* const change = FindChange(id);
  if (change == nullptr || std::exchange(change->is_done, true)) return;
  const data::Repartition& repartition = change->repartition;
  const auto old = std::ranges::find(partitions, repartition.parents.front());
  partitions.insert(partitions.erase(old, old + std::ssize(repartition.parents)),
                    repartition.children.begin(), repartition.children.end());
}

void Shape::Unfinish(uint32_t id) {
  Change* const change = FindChange(id);
  if (change == nullptr) return;
  const auto& [parents, children] = change->repartition;
  const auto first =
      std::search(partitions.begin(), partitions.end(), children.begin(), children.end());
  if (first == partitions.end()) return;
  partitions.insert(partitions.erase(first, first + std::ssize(children)), parents.begin(),
                    parents.end());
  change->is_done = false;
}

void Shape::Drop(uint32_t id, std::string_view why) {
  const auto is_it = [id](const Change& one) { return one.repartition.id() == id && !one.is_done; };
  if (std::erase_if(changes, is_it) == 0) return;
  dropped = id;
  why_dropped = why;
}

void Shape::Close(uint32_t id) {
  std::erase_if(changes, [id](const Change& c) { return c.repartition.id() == id && c.is_done; });
}

}  // namespace holdfast::engine
