#include "engine/route/destination.h"

#include <algorithm>
#include <iterator>

#include "base/numbers.h"

namespace holdfast::engine {

void AddPartitions(const std::vector<uint32_t>& more, std::vector<uint32_t>* partitions) {
  std::vector<uint32_t> all;
  std::set_union(partitions->begin(), partitions->end(), more.begin(), more.end(),
                 std::back_inserter(all));
  partitions->swap(all);
}

void Destination::Add(uint32_t id) {
  if (of_keys.empty() || of_keys.back() < id) return of_keys.push_back(id);
  const auto behind = std::lower_bound(of_keys.begin(), of_keys.end(), id);
  if (*behind != id) of_keys.insert(behind, id);
}

Destination FindDestination(const SlotMap& map, const WideScripts& wide_scripts,
                            const Command& command, Args args, std::vector<int>* positions) {
  Destination where;
  if (!map.is_divided()) {
    where.of_keys.push_back(map.first().id);
    return where;
  }
  positions->clear();
  where.any_key = command.route == Route::kEveryPartition || command.route == Route::kByCursor ||
                  command.route == Route::kSlot ||
                  (command.names_prefix() && UsesOtherKeys(command, args));
  if (where.any_key || !FindKeys(command, args, positions)) return where;
  for (const int i : *positions) where.Add(map.OfKey(args[static_cast<size_t>(i)]).id);
  // A script that has several partitions may want them all, and so may one that did before.
  where.any_key = RunsScript(command) ? where.of_keys.size() > 1 || wide_scripts.Has(args[1])
                                      : UsesOtherKeys(command, args);
  return where;
}

uint32_t PartitionOfSlotIn(const SlotMap& map, Args args) {
  // What is no slot is refused by the handler, wherever it runs.
  uint64_t slot;
  if (!ParseUint64(args[2], &slot) || slot >= kSlots) slot = 0;
  return map.OfSlot(static_cast<uint16_t>(slot)).id;
}

std::vector<uint32_t> PartitionsOf(const SlotMap& map, const WideScripts& wide_scripts,
                                   const PeerRequest& request) {
  std::vector<uint32_t> partitions;
  for (const WatchedKey& key : request.watched) AddPartitions({map.OfKey(key.key).id}, &partitions);
  // A script that is sent to one partition takes the others when it needs them.
  const bool is_plain = request.type == PeerRequestType::kCommand;
  std::vector<int> positions;
  for (const PeerCommand& one : request.commands) {
    const Command& command = *one.command;
    const Args args = one.args.args();
    if ((RunsScript(command) && !is_plain) || command.needs_every_partition) {
      return map.partition_ids();
    }
    if (is_plain && command.route == Route::kSlot) return {PartitionOfSlotIn(map, args)};
    AddPartitions(FindDestination(map, wide_scripts, command, args, &positions).Partitions(map),
                  &partitions);
  }
  if (partitions.empty()) partitions.push_back(map.first().id);
  return partitions;
}

std::vector<uint16_t> SlotsNamedBy(const PeerRequest& request) {
  constexpr size_t kUsualKeys = 16;
  std::vector<uint16_t> slots;
  std::vector<int> positions;
  slots.reserve(kUsualKeys);
  positions.reserve(kUsualKeys);
  for (const WatchedKey& key : request.watched) slots.push_back(KeySlot(key.key));
  for (const PeerCommand& one : request.commands) {
    const Args args = one.args.args();
    positions.clear();
    if (!FindKeys(*one.command, args, &positions)) continue;
    for (const int i : positions) slots.push_back(KeySlot(args[static_cast<size_t>(i)]));
  }
  return slots;
}

std::vector<uint32_t> PartitionsOfSlots(const SlotMap& map, const std::vector<uint16_t>& slots) {
  std::vector<uint32_t> ids;
  ids.reserve(slots.size());
  for (const uint16_t slot : slots) ids.push_back(map.OfSlot(slot).id);
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  return ids;
}

bool HaveLeaders(const SlotMap& map, const std::vector<uint32_t>& partitions) {
  return std::ranges::all_of(partitions,
                             [&map](uint32_t id) { return map.Get(id).standing->leader() != 0; });
}

}  // namespace holdfast::engine
