#include "dispatch/old_users.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "config/config.h"
#include "dispatch/gather.h"
#include "dispatch/way.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/route/destination.h"

namespace holdfast::engine {
namespace {

// Where partitions are placed, a node may lead some while the meta group has no majority. They go
// on serving, as they would have without the restart.
bool ServesWithoutMeta(const Core& core, const std::vector<uint32_t>& partitions) {
  const Engine& engine = core.engine();
  const std::vector<uint64_t> voters = engine.map().meta().standing->voters();
  const auto reaches = [&](uint64_t id) {
    return id == engine.identity().node_id || core.Reaches(id);
  };
  return !voters.empty() && 2 * std::ranges::count_if(voters, reaches) <= std::ssize(voters) &&
         std::ranges::all_of(partitions, [&engine](uint32_t id) { return engine.Leads(id); });
}

bool WouldLeaveNode(const Core& core, const Command& command, Args args) {
  const Engine& engine = core.engine();
  std::vector<uint32_t> partitions;
  if (command.has(kWatchesKeys)) {
    for (const std::string_view key : args.subspan(1))
      partitions.push_back(engine.map().OfKey(key).id);
  } else if (command.route == Route::kSession) {
    return AsksLeaders(command, args);
  } else if (command.route == Route::kMeta || command.route == Route::kPartition) {
    return true;
  } else {
    std::vector<int> positions;
    const Destination where =
        FindDestination(engine.map(), engine.wide_scripts(), command, args, &positions);
    partitions.assign(where.of_keys.begin(), where.of_keys.end());
    if (partitions.empty()) partitions = engine.map().partition_ids();
  }
  return !ServesWithoutMeta(core, partitions);
}

}  // namespace

bool AsksLeaders(const Command& command, Args args) {
  if (command.asks_leaders != nullptr) return command.asks_leaders(args);
  return command.has(kWrite) || command.has(kAsksLeaders);
}

bool NeedsPresentUsers(const Client& client, const Command& command, Args args) {
  if (client.user == nullptr) return false;  // the node's own calls
  const Core& core = *client.core;
  if (command.has(kRunsQueued)) {
    return std::ranges::any_of(client.queued, [&core](const QueuedCommand& one) {
      return WouldLeaveNode(core, *one.command, one.args.args());
    });
  }
  if (core.config().reads == Reads::kLocal && IsKeyRead(command)) return false;
  return WouldLeaveNode(core, command, args);
}

}  // namespace holdfast::engine
