#include "dispatch/destination.h"

#include <algorithm>
#include <iterator>

#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// Whether the command may run on several partitions at one moment.
bool MayBeMultiPartition(const Command& command) {
  if ((command.acl & kAclScripting) != 0 && !RunsScript(command)) return false;
  // KEYS takes long, and lets others run meanwhile; it sees each partition at another moment.
  return command.name != "keys";
}

}  // namespace

void AddPartitions(const std::vector<uint32_t>& more, std::vector<uint32_t>* partitions) {
  std::vector<uint32_t> all;
  std::set_union(partitions->begin(), partitions->end(), more.begin(), more.end(),
                 std::back_inserter(all));
  partitions->swap(all);
}

Destination FindDestination(const Engine& engine, const Command& command, Args args,
                            std::vector<int>* positions) {
  const SlotMap& map = engine.map();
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
  for (const int i : *positions) {
    const uint32_t id = map.OfKey(args[static_cast<size_t>(i)]).id;
    if (where.of_keys.empty() || where.of_keys.back() < id) {
      where.of_keys.push_back(id);
      continue;
    }
    const auto behind = std::lower_bound(where.of_keys.begin(), where.of_keys.end(), id);
    if (*behind != id) where.of_keys.insert(behind, id);
  }
  // A script that has several partitions may want them all, and so may one that did before.
  where.any_key = RunsScript(command)
                      ? where.of_keys.size() > 1 || engine.wide_scripts().Has(args[1])
                      : UsesOtherKeys(command, args);
  return where;
}

std::vector<uint32_t> PartitionsOf(const Core& core, const std::vector<PeerCommand>& commands,
                                   const std::vector<WatchedKey>& watched) {
  const SlotMap& map = core.engine().map();
  std::vector<uint32_t> partitions;
  for (const WatchedKey& key : watched) AddPartitions({map.OfKey(key.key).id}, &partitions);
  std::vector<int> positions;
  for (const PeerCommand& one : commands) {
    if (RunsScript(*one.command) || one.command->needs_every_partition) return map.partition_ids();
    const Destination where =
        FindDestination(core.engine(), *one.command, one.args.args(), &positions);
    AddPartitions(where.Partitions(map), &partitions);
  }
  if (partitions.empty()) partitions.push_back(map.first().id);
  return partitions;
}

void AddOwnPartition(const Core& core, std::vector<uint32_t>* partitions) {
  const SlotMap& map = core.engine().map();
  const auto is_own = [&](uint32_t id) { return map.Get(id).core == core.number(); };
  if (std::ranges::any_of(*partitions, is_own)) return;
  const PartitionStanding& first = *map.Get(partitions->front()).standing;
  for (const auto& partition : core.partitions()) {
    if (partition->runs().suspended()) continue;  // the request would wait for it, or be refused
    const PartitionStanding& own = *map.Get(partition->id()).standing;
    if (!partition->is_meta() && map.Serves(partition->id()) && own.leader() == first.leader() &&
        own.family() == first.family()) {
      return AddPartitions({partition->id()}, partitions);
    }
  }
}

bool LeadsAll(const Core& core, const std::vector<uint32_t>& partitions) {
  const Engine& engine = core.engine();
  return core.WhyNoNewRecords().empty() &&
         std::all_of(partitions.begin(), partitions.end(),
                     [&engine](uint32_t partition) { return engine.Leads(partition); });
}

bool RunsAtOnce(const Core& core, const Command& command, const std::vector<uint32_t>& partitions) {
  if (!MayBeMultiPartition(command)) return false;
  if (!core.engine().in_cluster()) return true;
  if (LeadsAll(core, partitions) && core.engine().map().first().standing->family() == 0)
    return true;
  // What only counts or lists keys isn't worth that leaders move, or stay together.
  const bool is_wanted = command.may_write() || command.route == Route::kKeys ||
                         command.route == Route::kMultiPartition;
  return core.WhyNoNewRecords().empty() && is_wanted;
}

}  // namespace holdfast::engine
