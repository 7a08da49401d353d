// Decides the next step by which the nodes of the cluster become the members of a partition's
// group. A pure function: the leader of each group calls it again and again and takes one step at a
// time. So it does no harm when the leader changes or dies in between, or takes a step twice.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "cluster/meta/view.h"
#include "raft/raft.h"
#include "raft/types.h"

namespace holdfast::cluster {

struct ReconcileStep {
  // The members that the group is to have; empty: nothing to change.
  std::optional<raft::ChangeMembership> change;
  // The node that is to lead instead of this one, which leaves the cluster; kNoNode: no transfer.
  raft::NodeId transfer_to = raft::kNoNode;
  bool is_optional = false;  // the transfer only balances the leaders

  bool nothing() const { return !change.has_value() && transfer_to == raft::kNoNode; }
};

// Whether the node is being removed from the cluster, or has been.
bool HasToGo(const View& view, raft::NodeId id);

using PeerStatusOf = std::function<std::optional<raft::PeerStatus>(raft::NodeId)>;

// The node that a leader hands its leadership to: of the voters that stay in the cluster and are
// up, the one that has most of the log; of no-leader-zones only if there is no other. kNoNode:
// there is none. `status_of` gives what the leader knows of another member, and nullopt for the
// leader itself.
raft::NodeId Successor(const raft::Membership& members, const View& view,
                       const PeerStatusOf& status_of);

// Of the voters that stay in the cluster, are up and have nearly all of the log, the one whose id
// follows that of `self`; behind the last one comes the first. So each gets its turn when a leader
// can't serve. kNoNode: there is none.
raft::NodeId NextInTurn(raft::NodeId self, const raft::Membership& members, const View& view,
                        const PeerStatusOf& status_of);

// The order: leaving nodes are removed first, then new nodes become learners, then learners that
// have caught up become voters, one by one.
//   - A leaving leader hands its leadership over before it goes.
//   - A leaving node keeps its vote as long as the others have no majority that is up.
//   - A node votes in a group only while it has the data of all groups. One that is lost
//     while it copies costs no group its majority. And a leader has to know the logs of all
//     partitions, or it never learns what is final of a request over several, and can't even
//     hand over. So a leaving node becomes a learner first, and goes when it has no vote elsewhere.
//   - The meta group removes a leaving node last, when no other group has it any more. A node
//     learns through the meta group that it has to leave. If it led another group and didn't know,
//     it would go on leading, and no other node could remove it there.
// `self` leads `partition`.
ReconcileStep NextStep(raft::NodeId self, uint32_t partition, const engine::SlotMap& map,
                       const raft::Membership& members, const View& view,
                       const PeerStatusOf& status_of);

// The same where plans name the voters (cluster/placement/plans.h). A move is a learner that
// catches up, and then one joint change in which it takes the place of a voter. A leader never
// removes itself: it hands over first. Standbys and nodes that borrow the partition are learners,
// as are all nodes in the meta group.
ReconcileStep NextPlannedStep(raft::NodeId self, uint32_t partition, const engine::SlotMap& map,
                              const raft::Membership& members, const View& view,
                              const PeerStatusOf& status_of);

// Asserts what holds for each change that the two functions above make of `members`. The leader
// keeps its vote, no node is both voter and learner, and at most one node gets a vote. That one is
// a learner, and a voter in the plan; where the plan names no voters, it is no standby.
void CheckChange(raft::NodeId self, uint32_t partition, const raft::Membership& members,
                 const View& view, const raft::ChangeMembership& change);

// The node that is to lead the partition instead of `self`, if it can now; else kNoNode. A
// leader in no-leader-zones gives way to any voter outside of them.
raft::NodeId PlannedLeader(raft::NodeId self, uint32_t partition, const raft::Membership& members,
                           const View& view, const PeerStatusOf& status_of);

// The entry as of which `self` is no member of the partition, if it isn't to become one again;
// else 0. See raft::Leave.
uint64_t RemovedAt(raft::NodeId self, uint32_t partition, const View& view);

}  // namespace holdfast::cluster
