// What the classes of this folder need of their core and node. They know no Core, Client or socket,
// so that the simulation runs them with a host of its own.
//
// Loop thread of the core, unless a function says otherwise.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "engine/engine_host.h"
#include "engine/route/routed.h"
#include "engine/wide_scripts.h"
#include "request/slot_map.h"

namespace holdfast::engine {

class Forwarding;
class Partition;
struct TxnSetting;

class RouteHost {
 public:
  using Task = absl::AnyInvocable<void()>;

  virtual ~RouteHost() = default;

  // ---- The node; see Engine. Any core's thread.
  virtual const SlotMap& map() const = 0;
  virtual uint64_t node_id() const = 0;
  virtual uint64_t author_node() const = 0;
  virtual bool in_cluster() const = 0;
  virtual uint32_t cores() const = 0;
  virtual WideScripts& wide_scripts() = 0;
  virtual bool has_caching_clients() const = 0;
  virtual uint32_t DatabasesInMemory() const = 0;
  virtual std::atomic<size_t>& held_bytes(uint32_t core) = 0;
  virtual uint64_t NextClientId() = 0;
  // A number that is unique in the cluster.
  virtual uint64_t NextTxnName() = 0;
  virtual Forwarding& ForwardingOf(uint32_t core) = 0;
  // That of the partition's core, also after the partition has left the map.
  virtual Forwarding& ForwardingOf(Partition& partition) = 0;

  // ---- The core; see Core. The first two also under its core lock.
  virtual Partition* FindPartition(uint32_t id) = 0;
  virtual void Post(uint32_t core, Task task) = 0;
  virtual void RunAfter(uint64_t ms, Task task) = 0;
  virtual void WakeAt(int64_t at_ms) = 0;
  virtual void LockCores(std::span<const uint32_t> cores) = 0;
  virtual TxnSetting MakeTxnSetting() = 0;
  // See EngineHost.
  virtual Colocation ColocateLeaders(const std::vector<uint32_t>& partitions, bool required) = 0;

  // ---- The clients, any of which may be gone.
  // The error if the request's user has lost a right that it needs; else empty.
  virtual std::string WhyRevoked(const PeerRequest& request) = 0;
  // Whether CLIENT PAUSE concerns the request, or its client has to read earlier replies first.
  // Forwarding::EndPause follows.
  virtual bool IsPaused(const Routed& routed) = 0;
  // Has the client told of changes of the keys that the request reads (engine/notify/tracking.h).
  virtual void TrackReads(const Routed& routed) = 0;
  // The same for the keys that its scripts haven't declared, when the client has its reply. See
  // Tracking::TakeScriptReads.
  virtual void TrackScriptReads(uint64_t /*client*/, const ScriptReads*, int64_t /*left_ns*/) {}
  // Gives a request what its scripts need on another core or node (Command::forward). Returns the
  // error that refuses it; else empty.
  virtual std::string_view AttachScripts(PeerRequest* request) = 0;
  // Calls `then` when this node has told its caching clients of all that these partitions have
  // committed. The reply for `place` is held back until then.
  virtual void AfterCaches(const ReplyAddress& place, std::vector<uint32_t> partitions,
                           Task then) = 0;
  // Puts the answer to a command into its client's place.
  virtual void Reply(const Routed& routed, PeerReply&& reply) = 0;
  // Makes operations of the requests that ran at once, and whose replies wait for gates
  // (Operation::AdoptGated).
  virtual void AdoptGated() = 0;
  // The same for one client, which has sent a later request. False: it has none.
  virtual bool AdoptGatedOf(uint64_t client) = 0;
  // Such a request is undone, and may block when it runs again.
  virtual void WaitForKeys(const Routed& routed) = 0;
  // See Operation::HoldClient.
  virtual void Release(uint64_t client) = 0;
};

// The host of a real core.
std::unique_ptr<RouteHost> MakeRouteHost(Core* core);

}  // namespace holdfast::engine
