// Sends a *series*, which is some consecutive requests of one connection, to the core of a
// partition's leader. They run there in their order (Forwarding::RunSeries). When one can't, all
// behind it come back, too. A connection has nothing else under way meanwhile, so neither side has
// to remember anything about its order.
//
// A series takes no lane of the router. It would hold up the lane at a change of leaders, and with
// it the steps of transactions for whose latches the series itself may be waiting.
//
// If replies of named attempts are lost, the whole series waits for their verdicts (verdicts.h).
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

#include "engine/route/verdicts.h"
#include "raft/types.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Forwarding;

class Delegations {
 public:
  struct Member {
    PeerRequest* request = nullptr;  // used only during Send
    // It has that request, and lives as long as `done`. Null: the request gets no name.
    Routed* routed = nullptr;
    uint32_t home = 0;  // if it gets one
    // Without a reply, the node or the link to it has vanished. Anything but a plain success is
    // reported only when the whole series has ended, in the order of the members.
    absl::AnyInvocable<void(Verdict)> done;

    bool is_named() const { return routed != nullptr && routed->is_named; }
  };

  explicit Delegations(Forwarding* home) : home_(*home) {}

  // False: there is no leader, or no link that takes them now. `client`: see RouterHost::Send.
  bool Send(uint32_t partition, uint64_t client, std::vector<Member> members);
  // Sends a single request to a node that is about to lead its partition. If no link takes it,
  // `done` is never called. The reply is awaited for `patience_ms` while another node leads.
  // Those with `keeps_order` don't overtake each other.
  void SendTo(raft::NodeId node, Member member, int64_t patience_ms, bool keeps_order);

  // Asks the receiver of the client's series, if there is one, to drop what hasn't run yet.
  void Cancel(uint64_t client);

  // Whether a reply with this id is for OnReply. The router's ids stay below.
  static bool Owns(uint64_t id) { return id >= PeerRequest::kSeriesBit; }
  // Link 0 is that to the other cores of this node.
  void OnReply(uint64_t link, PeerReply reply);
  void LinkDown(uint64_t link);
  bool AwaitsReplies(uint64_t link) const;
  // Gives up former leaders, by Router::MayStillAnswer. Returns whether a series still waits for
  // one, or for the log.
  bool WatchFormerLeaders();
  // Whether the attempt with this number belongs to a series, and may still need its note.
  bool IsOpen(uint64_t number) const;
  // Ends the series whose lost attempts are all closed or overdue.
  void JudgeLost();

 private:
  struct Series {
    uint32_t partition = 0;
    raft::NodeId node = raft::kNoNode;
    uint64_t link = 0;  // 0: it has gone to a core of this node
    std::vector<Member> members;
    uint64_t client = 0;
    uint64_t first_id = 0;                               // the ids of the other members follow it
    std::vector<std::optional<PeerReply>> replies = {};  // one for each member
    size_t missing = 0;                                  // the number of those that haven't come
    size_t delivered = 0;           // all members before this one have their replies
    int64_t deposed_ms = 0;         // since when the node is known not to lead; 0: it isn't
    int64_t patience_ms = 0;        // of SendTo; 0: as the router says
    std::vector<size_t> lost = {};  // the members that wait for verdicts, in their order
  };
  using SeriesById = std::map<uint64_t, Series>;  // by first_id

  uint64_t TakeIds(size_t count);
  bool SendAway(const Series& series, uint64_t client);
  // Makes the member a named attempt if it can be one, which names the last one at its home.
  // Returns what Verdicts::Name does.
  bool Name(const Series& series, size_t at);
  void SendToCore(const Series& series);
  void Keep(Series series);
  void Deliver(Member* member, PeerReply reply);
  // No further reply will come.
  void Stop(uint64_t first_id);
  // Finds the members whose replies are lost or of no use, and leaves them to the log.
  void FindLost(Series* series);
  void End(Series series);

  Forwarding& home_;
  SeriesById sent_;
  SeriesById lost_;
};

}  // namespace holdfast::engine
