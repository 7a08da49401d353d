// Finds the log positions of a consistent cut (cluster/cut.h), by asking the leaders of all groups:
//
//   CALM     no further distributed transaction is prepared; repeated until none is left
//   HOLD     each leader reports its position, and hides later commits from its clients
//   RELEASE  the leaders confirm that they have hidden them until now
//
// Writes wait from HOLD to RELEASE, which is a round trip. So a node that never leads, and may be
// far away, has the leader of the first partition do this as its deputy. An item kAskPositions has
// the fields of a PositionQuery (base/fields.h), and kPositions the holder and the CutPositions.
//
// Loop thread of core 0.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/status.h"
#include "dispatch/internal_client.h"
#include "engine/task.h"
#include "raft/types.h"
#include "transport/peer_link.h"

namespace holdfast::cluster {

struct PositionQuery {
  struct Group {
    uint32_t id = 0;
    bool keeps_view = false;  // its leader is to keep a view of its store at the position
    static auto Fields(auto& self) { return std::tie(self.id, self.keeps_view); }
  };
  uint64_t holder = 0;  // names the attempt
  std::vector<Group> groups;
  // False for a single partition, which is a consistent cut at any position.
  bool holds_commits = false;
  static auto Fields(auto& self) { return std::tie(self.holder, self.groups, self.holds_commits); }
};

struct CutPosition {
  uint64_t index = 0;
  uint64_t term = 0;
  raft::NodeId keeper = raft::kNoNode;  // the node that keeps a view, if one was asked for
  static auto Fields(auto& self) { return std::tie(self.index, self.term, self.keeper); }
};
// In the order of the query's groups. Empty: the attempt has failed, and another may succeed.
using CutPositions = std::vector<CutPosition>;

// Asks the leaders from this node. REQUIRES: it knows all groups.
engine::Task<CutPositions> FindPositions(engine::InternalClient& asker, PositionQuery query);

// Both ends of a query that another node carries out.
class CutDeputy {
 public:
  explicit CutDeputy(engine::Core* first) : core_(first), asker_(first) {}

  // Sends the query to `node`, and calls `done` once, also if that node stays silent.
  void Ask(raft::NodeId node, const PositionQuery& query, std::function<void(CutPositions)> done);
  // Takes an item kAskPositions or kPositions.
  Status OnItem(const transport::PeerLink& link, transport::ItemKind kind, std::string_view bytes);

 private:
  struct Question {
    size_t groups = 0;
    std::function<void(CutPositions)> done;
  };

  engine::Task<> Answer(raft::NodeId node, PositionQuery query);
  void Finish(uint64_t holder, CutPositions positions);

  engine::Core* const core_;
  engine::InternalClient asker_;
  std::map<uint64_t, Question> questions_;  // by holder; one for each attempt that is under way
};

}  // namespace holdfast::cluster
