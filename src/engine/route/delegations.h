// Sends a *series*, which is some consecutive requests of one connection, to the core of a
// partition's leader. They run there in their order (Forwarding::RunSeries). When one can't, all
// behind it come back, too. A connection has nothing else under way meanwhile, so neither side has
// to remember anything about its order.
//
// A series takes no lane of the router. It would hold up the lane at a change of leaders, and with
// it the steps of transactions for whose latches the series itself may be waiting.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "raft/types.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Forwarding;

class Delegations {
 public:
  struct Member {
    PeerRequest* request = nullptr;  // used only during Send
    // Nullopt: the node, or the link to it, has vanished. Anything but a plain success is reported
    // only when the whole series has ended, in the order of the members.
    absl::AnyInvocable<void(std::optional<PeerReply>)> done;
  };

  explicit Delegations(Forwarding* home) : home_(*home) {}

  // False: there is no leader, or no link that takes them now. `client`: see RouterHost::Send.
  bool Send(uint32_t partition, uint64_t client, std::vector<Member> members);
  // Sends a single request to a node that is about to lead its partition. If no link takes it,
  // `done` is never called.
  void SendTo(raft::NodeId node, Member member);

  // Asks the receiver of the client's series, if there is one, to drop what hasn't run yet.
  // Releases up to 0.4.0 run it all the same.
  void Cancel(uint64_t client);

  // Whether a reply with this id is for OnReply. The router's ids stay below.
  static bool Owns(uint64_t id) { return id >= kFirstId; }
  // Link 0 is that to the other cores of this node.
  void OnReply(uint64_t link, PeerReply reply);
  void LinkDown(uint64_t link);
  bool AwaitsReplies(uint64_t link) const;
  // Gives up former leaders, by Router::MayStillAnswer. Returns whether some are still waited for.
  bool WatchFormerLeaders();

 private:
  static constexpr uint64_t kFirstId = uint64_t{1} << 62;

  struct Series {
    uint32_t partition = 0;
    raft::NodeId node = raft::kNoNode;
    uint64_t link = 0;  // 0: it has gone to a core of this node
    std::vector<Member> members;
    uint64_t client = 0;
    std::vector<std::optional<PeerReply>> replies = {};  // one for each member
    size_t missing = 0;                                  // the number of those that haven't come
    int64_t deposed_ms = 0;  // since when the node is known not to lead; 0: it isn't
  };

  bool SendAway(const Series& series, uint64_t client);
  void SendToCore(const Series& series);
  void Keep(Series series);
  void End(uint64_t first_id);

  Forwarding& home_;
  std::map<uint64_t, Series> sent_;  // by the id of the first member; the others' follow it
  uint64_t next_id_ = kFirstId;
};

}  // namespace holdfast::engine
