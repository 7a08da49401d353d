// The subscribers of all nodes, for PUBSUB, and their clients, for CLIENT LIST and KILL.
//
//   this node's cores ──Gather──────▶ ClusterSubscribers ──┬─▶ the sum
//   every other node  ──kListeners──▶ ClusterSubscribers ──┘
//
// Clients for Redis Cluster ask each node and add the answers up; other clients take one node's
// answer for the whole cluster. A request doesn't show which kind of client sent it. But a program
// of the first kind has asked some node for the slots before. So nodes remember such programs, and
// learn of them from each other's answers.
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
  std::vector<std::string> names;      // the names to count; empty: all that have subscribers
  std::optional<std::string> pattern;  // counts only the names that match
  // Whether the query is about connected clients instead of subscribers. `names` are then the words
  // for Engine::ask_clients.
  bool of_clients = false;
  bool closes = false;  // with `of_clients`: the matching clients are closed
};

// The client that asks.
struct Asker {
  std::string program;       // ClusterPrograms::ProgramOf
  int64_t connected_at = 0;  // on the monotonic clock, in ms
};

// The number of subscribers, by name.
using ClusterSubscribers = std::map<std::string, int64_t>;

// Answers a query for the clients of one core, on that core.
using AskCore = ClusterSubscribers (*)(engine::Core& core, const SubscriberQuery& query);
// The subscribers on one core. REQUIRES: !query.of_clients.
ClusterSubscribers ListenersOn(engine::Core& core, const SubscriberQuery& query);
// Adds the parts up.
ClusterSubscribers Sum(std::vector<ClusterSubscribers> parts);

// Programs that use a client for Redis Cluster. Any thread.
class ClusterPrograms {
 public:
  // Notes that the client has asked for the slots.
  void Note(const engine::Client& client);
  // Notes a program that another node knows, and whose client has been connected for
  // `connected_ms`.
  void Learn(const std::string& program, int64_t now_ms, int64_t connected_ms);
  // Whether the program uses a cluster client. If it last asked for the slots more than a day
  // before it connected, it is taken to use another kind of client now.
  bool Has(const std::string& program, int64_t now_ms, int64_t connected_ms) const;

  // The name of a client's program, which all its connections share: machine, user and library.
  static std::string ProgramOf(const engine::Client& client);

 private:
  static constexpr size_t kMaxPrograms = 10'000;

  mutable std::mutex mutex_;
  absl::flat_hash_map<std::string, int64_t> asked_ms_;  // by program: when it last asked; monotonic
};

// Sends queries to other nodes, and answers theirs. One for each core, on its loop thread.
class SubscriberQueries {
 public:
  // How long to wait for other nodes' answers.
  static constexpr int64_t kPatienceMs = 1000;

  SubscriberQueries(engine::Core* core, ClusterPrograms* programs, AskCore ask_core)
      : core_(core), programs_(programs), ask_core_(ask_core) {}

  // Asks those of `nodes` that are linked. `done` gets the sum of the answers that come in time,
  // and whether the client adds the nodes' answers up itself.
  void Ask(const std::vector<raft::NodeId>& nodes, const Asker& asker, const SubscriberQuery& query,
           absl::AnyInvocable<void(ClusterSubscribers, bool adds_up)> done);
  // Takes an item kWhoListens or kListeners.
  Status OnItem(const transport::PeerLink& link, transport::ItemKind kind, std::string_view bytes);
  // Ends the queries that have timed out. To be called regularly.
  void Tick();

 private:
  struct Question {
    int64_t ends_ms = 0;
    size_t missing = 0;  // outstanding answers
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
