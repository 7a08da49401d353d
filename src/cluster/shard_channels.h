// Ends subscriptions to shard channels whose slots have gone to another master, as Redis Cluster
// does, by `sunsubscribe`.
//
// Every node gets every message, so a subscriber may stay where it is, and nearly all do. But a
// client that subscribes again at the new master, and leaves the old subscription to the server,
// would get each message twice. Only connections that show themselves to be of that kind are
// unsubscribed. What other connections of their machine and user do doesn't count.
//
// One for each core, on its loop thread.
#pragma once

#include <bitset>
#include <cstdint>
#include <vector>

#include "base/hash.h"
#include "cluster/topology.h"
#include "engine/core.h"

namespace holdfast::cluster {

class ShardChannels {
 public:
  // To be called regularly.
  void Tick(engine::Core& core);

 private:
  // The time without a change of masters before subscriptions end. A client that asks for the slots
  // then gets the same answer from every node.
  static constexpr int64_t kSettleMs = 500;

  void EndLostOf(engine::Client* client) const;

  std::vector<ServedRange> ranges_;  // as of the last tick
  std::bitset<kSlots> served_;       // the slots that this node has in them
  std::bitset<kSlots> lost_;         // the slots that it had since subscriptions last ended
  int64_t changed_ms_ = 0;           // when `ranges_` changed; monotonic
};

}  // namespace holdfast::cluster
