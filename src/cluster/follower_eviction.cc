#include "cluster/follower_eviction.h"

#include <string>

#include "dispatch/internal_client.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::cluster {
namespace {

// For so long a leader counts as no help after it has evicted nothing.
constexpr int64_t kRestOfLeaderMs = 1000;
// Of a partition's share. Below 1, so that the partitions of leaders that are all equally full
// aren't left to each other.
constexpr double kKeptOfShare = 0.9;

uint64_t SlotCount(const engine::Partition& partition) {
  return partition.slots().last - partition.slots().first + 1u;
}

}  // namespace

FollowerEviction::FollowerEviction(engine::Engine* engine) : sides_(engine->cores()) {}
FollowerEviction::~FollowerEviction() = default;

void FollowerEviction::Tick(engine::Core& core, const View& view) {
  Side& side = sides_[core.number()];
  const uint64_t limit = core.config().maxmemory_bytes;
  const bool needs_help = view.plans.has_places() || core.config().cache_databases != 0;
  const bool is_on = limit != 0 && needs_help && core.MayEvict();
  const int64_t now_ms = core.clock().MonotonicMs();
  std::erase_if(side.asked, [&core](const auto& one) {
    return core.engine().map().IsSealed(one.first) && one.second.client->pending() == 0;
  });
  std::vector<engine::Partition*> copies;
  uint64_t bytes = 0;
  uint64_t slots = 0;
  for (const auto& one : core.partitions()) {
    if (!is_on || !one->follows() || !one->has_copy() || one->is_sealed()) continue;
    const auto it = side.asked.find(one->id());
    const bool rests = it != side.asked.end() && now_ms < it->second.rests_until_ms;
    const bool has_leader = core.engine().LeaderOf(one->id()) != raft::kNoNode;
    if (rests || !has_leader || one->eviction().VictimsOnDisk() == 0) continue;
    copies.push_back(one.get());
    bytes += one->eviction().ComparedBytes();
    slots += SlotCount(*one);
  }
  side.bytes = bytes;
  side.slots = slots;
  double all_bytes = 0;
  double all_slots = 0;
  for (const Side& one : sides_) {
    all_bytes += static_cast<double>(one.bytes);
    all_slots += static_cast<double>(one.slots);
  }
  const double kept_of_slot = is_on && all_slots > 0 ? kKeptOfShare * all_bytes / all_slots : 0;
  for (const auto& one : core.partitions()) {
    one->eviction().KeepShare(
        static_cast<uint64_t>(kept_of_slot * static_cast<double>(SlotCount(*one))));
  }
  const uint64_t used = core.UsedMemory();
  if (used <= limit || bytes == 0 || core.paused()) return;
  if (core.HasVictims(engine::EvictionRank::kMemory)) return;
  // Each copy gives the part of its bytes by which the node is above the limit. Beside a durable
  // cache most of the memory may be that of other keys.
  const bool is_cache = core.HasVictims(engine::EvictionRank::kCache);
  const double part =
      static_cast<double>(used - limit) / (is_cache ? all_bytes : static_cast<double>(used));
  for (engine::Partition* const copy : copies) {
    const auto wanted =
        static_cast<uint64_t>(part * static_cast<double>(copy->eviction().ComparedBytes()));
    Ask(core, *copy, wanted + 1, &side.asked[copy->id()]);
  }
}

void FollowerEviction::Ask(engine::Core& core, const engine::Partition& copy, uint64_t bytes,
                           Asked* asked) {
  if (asked->client == nullptr) asked->client = std::make_unique<engine::InternalClient>(&core);
  // A copy that is behind would ask again and again for the same bytes.
  if (asked->client->pending() > 0 || copy.applied_index() < asked->index) return;
  const engine::CommandTable& table = core.engine().commands();
  asked->client->CallOn(copy.id(), *table.FindSubcommand(*table.Find("cluster"), "evict"),
                        {"CLUSTER", "EVICT", std::to_string(copy.id()), std::to_string(bytes),
                         std::to_string(core.config().maxmemory_bytes)},
                        [asked, &clock = core.clock()](const resp::Reply& reply) {
                          if (!reply.is_error() && reply.integer > 0) {
                            asked->index = static_cast<uint64_t>(reply.integer);
                          } else {
                            asked->rests_until_ms = clock.MonotonicMs() + kRestOfLeaderMs;
                          }
                        });
}

}  // namespace holdfast::cluster
