// Who listens to which channels on all nodes, for PUBSUB, and who is connected, for CLIENT LIST and
// KILL.
//
//   this node's cores ──Gather──▶ Audience ──┐
//   every other node  ──kListeners─────────▶ ┴─▶ the sum
//
// Clients for Redis Cluster ask each node and add the answers up; others take one node's answer for
// the whole. A request doesn't tell which client it comes from. But programs of the first kind have
// asked some node before where the slots are, so nodes remember them, and learn of them from each
// other's answers.
//
// The items between nodes, all integers varints:
//   kWhoListens: u8 version (1), id, u8 kind, u8 flags (1: a pattern follows, 2: it is about the
//                clients themselves), milliseconds that the client has been connected, its program,
//                [the pattern], count, names
//   kListeners:  u8 version (1), id, u8 flags (1: the program adds nodes up), count, then for each:
//                name, number of clients
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/client/client.h"
#include "engine/client/subscriptions.h"
#include "engine/core.h"
#include "transport/peer_link.h"

namespace holdfast::cluster {

struct SubscriberQuery {
  engine::SubscriptionKind kind = engine::SubscriptionKind::kChannel;
  std::vector<std::string> names;      // these; empty: all that have listeners
  std::optional<std::string> pattern;  // only those that it matches
  // Not who listens but who is connected: the names are words for Engine::ask_clients.
  bool of_clients = false;
  bool closes = false;  // and they are closed
};

// The client that asks.
struct Asker {
  std::string program;       // ClusterPrograms::ProgramOf
  int64_t connected_at = 0;  // on the monotonic clock, in ms
};

// By name: how many clients listen.
using ClusterSubscribers = std::map<std::string, int64_t>;

// Answers a query for the clients of one core, on that core.
using AskCore = ClusterSubscribers (*)(engine::Core& core, const SubscriberQuery& query);
// What they listen to. REQUIRES: !query.of_clients.
ClusterSubscribers ListenersOn(engine::Core& core, const SubscriberQuery& query);
// Adds the parts up.
ClusterSubscribers Sum(std::vector<ClusterSubscribers> parts);

// Programs that use a client for Redis Cluster. Any thread.
class ClusterPrograms {
 public:
  // The client has asked where the slots are.
  void Note(const engine::Client& client);
  // As above, for one that has been connected for `connected_ms`, and that another node knows.
  void Learn(const std::string& program, int64_t now_ms, int64_t connected_ms);
  // A program that hasn't asked for a day before it connected uses another kind of client now.
  bool Has(const std::string& program, int64_t now_ms, int64_t connected_ms) const;

  // What connections of one program have in common: the machine, the user and the library.
  static std::string ProgramOf(const engine::Client& client);

 private:
  static constexpr size_t kMaxPrograms = 10'000;

  mutable std::mutex mutex_;
  absl::flat_hash_map<std::string, int64_t> asked_ms_;  // when it asked last; monotonic
};

// Asks and answers other nodes. One for each core, on its loop thread.
class Audiences {
 public:
  // Other nodes' answers are waited for so long.
  static constexpr int64_t kPatienceMs = 1000;

  Audiences(engine::Core* core, ClusterPrograms* programs, AskCore ask_core)
      : core_(core), programs_(programs), ask_core_(ask_core) {}

  // Asks `nodes`, as far as they are linked. `done` gets the sum of those that answer, and whether
  // the client adds nodes up by itself.
  void Ask(const std::vector<raft::NodeId>& nodes, const Asker& asker, const SubscriberQuery& query,
           absl::AnyInvocable<void(ClusterSubscribers, bool adds_up)> done);
  // An item of kind kWhoListens or kListeners.
  Status OnItem(const transport::PeerLink& link, transport::ItemKind kind, std::string_view bytes);
  // Gives up what has waited for too long. To be called regularly.
  void Tick();

 private:
  struct Question {
    int64_t ends_ms = 0;
    size_t missing = 0;  // answers
    std::string program;
    int64_t connected_ms = 0;
    bool adds_up = false;
    std::vector<ClusterSubscribers> answers;
    absl::AnyInvocable<void(ClusterSubscribers, bool)> done;
  };

  Status Answer(const transport::PeerLink& link, std::string_view bytes);
  Status Take(std::string_view bytes);
  void Finish(uint64_t id);

  engine::Core* const core_;
  ClusterPrograms* const programs_;
  const AskCore ask_core_;
  std::map<uint64_t, Question> questions_;  // by id, which grows with time
  uint64_t last_id_ = 0;
};

}  // namespace holdfast::cluster
