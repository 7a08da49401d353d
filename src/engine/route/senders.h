// The cores of other nodes that send requests to this one. Their requests may come by any link and
// at any core, so all cores share what is known of them.
//
// A sender gives requests up when their link breaks, or when their leader is replaced and stays
// silent. Such a request may still arrive, after its client has gone on. So each request says how
// many *losses* its sender has had, and a write is *late* once a higher number has been seen.
//
//     link 1   SET k old, 0 losses ───────── delayed ─────────▶ late: refused
//     link 2        SET k new, 1 loss ──▶ runs
//
// Any core's thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>

#include "engine/route/peer_links.h"
#include "request/peer_request.h"

namespace holdfast::engine {

struct Sender {
  Sender(uint64_t the_id, const PeerCore& core)
      : id(the_id), node(core.node), outlives_links(core.run != 0) {}
  void NoteLosses(uint64_t count);

  const uint64_t id;  // its name as a source of EpochGuard
  const raft::NodeId node;
  const bool outlives_links;         // false: it is known by one link only, whose caller has its id
  std::atomic<uint64_t> losses = 0;  // the highest number that it has sent
};

// Whether the request writes, and its sender may have given it up. The answer holds until the
// partition's core lock is released. REQUIRES: the request's commands have their rows.
bool IsLate(const PeerRequest& request);

class Senders {
 public:
  // Returns the sender, which gets `new_id` if it is new. Then the earlier processes of its node go
  // that no link or request refers to, and `forget` is called with their ids.
  std::shared_ptr<Sender> Find(const PeerCore& core, uint64_t new_id,
                               absl::FunctionRef<void(uint64_t id)> forget);

 private:
  std::mutex mutex_;
  std::map<PeerCore, std::shared_ptr<Sender>> senders_;
};

}  // namespace holdfast::engine
