// The facts by which ChooseWay decides (way.h), as the client's core sees them. Gathering them
// changes nothing. Leaders may change at any moment, so each way copes with facts that are
// outdated.
//
// Loop thread of the client's core only.
#pragma once

#include <cstdint>

#include "dispatch/way.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/route/destination.h"

namespace holdfast::engine {

// See RequestFacts::needs_own_thread.
inline bool NeedsOwnThread(const Client& client, const Command& command) {
  // These are about a group, and may have it hand over or commit.
  if (command.route == Route::kPartition || command.route == Route::kMeta) return true;
  // A script may go on when this thread has left. What it reads then is noted only for the caching
  // clients of its partition's core.
  return client.tracking != nullptr && RunsScript(command) && Tracking::Remembers(client);
}

// The facts that the client and the destination tell. The caller adds those of the commands.
inline RequestFacts RequestFactsOf(const Client& client, const Destination& where) {
  return {.key_partitions = where.of_keys.size(),
          .any_key = where.any_key,
          .has_once = client.once != nullptr,
          .has_permit = client.reads_copy && where.of_keys.size() == 1 &&
                        client.copy_permit.Has(where.of_keys.front()),
          .turn = client.turn,
          .open_replies = client.replies.open_slots(),
          .pending_requests = client.replies.pending_requests()};
}

// Fills in the last group of NodeFacts.
void AddFactsOfSeveral(Core& core, const Destination& where, NodeFacts* node);

// `partition`: the one that the request runs on, if it has only one.
[[gnu::always_inline]] inline NodeFacts NodeFactsOf(Core& core, uint32_t partition,
                                                    const Destination& where) {
  const Engine& engine = core.engine();
  const SlotMap& map = engine.map();
  const SlotMap::Row& row = map.Get(partition);
  const Router& router = core.router();
  NodeFacts node{.in_cluster = engine.in_cluster(),
                 .reads_locally = core.config().reads == Reads::kLocal,
                 .is_meta = partition == map.meta().id,
                 .is_replaced = !map.Serves(partition),
                 .is_on_this_core = row.core == core.number(),
                 .leads = row.standing->leads(),
                 .has_copy = row.standing->has_copy(),
                 .has_busy_lane = !router.idle() && router.busy(partition)};
  if (where.is_multi_partition() || node.is_replaced) AddFactsOfSeveral(core, where, &node);
  return node;
}

// The partition that a request runs on if it has only one. Without keys any will do.
inline uint32_t FirstPartition(const Core& core, const Destination& where) {
  return where.of_keys.empty() ? core.engine().map().first().id : where.of_keys.front();
}

}  // namespace holdfast::engine
