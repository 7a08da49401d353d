// What a node does whose disk has lost entries or votes that it had promised to remember, for
// example because the end of its log was damaged.
//
// Such a node must not help to elect a leader that lacks what it had confirmed, and must not vote
// twice in a term. So it has no vote until its log is whole again. That goes by its hard state
// alone:
//
//   - It enters a term T above all that it may have been in, and notes kForgotten as its vote. It
//     does so in each later term, as long as its log has no entry of the term that it is in.
//   - Whoever leads in an earlier term learns of T, and steps down. The others elect a leader in T
//     or later. That one knows nothing of what this node had confirmed, and asks it anew.
//   - When an entry of the current term arrives, everything before it is there, too. From the next
//     term on the node votes as ever.
//
// Why this is enough. An entry that this node had confirmed, and lost, was confirmed to a leader of
// a term below T. If it is or will be committed, a quorum has it. The leader L that ends the repair
// was elected in T or later by a quorum without this node: before the loss it gave no vote in these
// terms, and since then it gives none. Both quorums have a member in common, which is another node
// and has forgotten nothing. So L has the entry, as ever in Raft, and it stands before L's first
// own entry.
//
// What this node confirms meanwhile counts. It has it, and it is in a term above its lost promises.
//
// A node without which the others are no quorum can't be repaired in this way: nobody could be
// elected.
#pragma once

#include "raft/types.h"

namespace holdfast::raft {

// By how many terms the node goes ahead. It lost the last moments of its log; there can't have been
// so many elections in them.
inline constexpr uint64_t kTermsAfterLoss = 10'000;

// What such a node starts with. `term`: the highest one that it knows to have been in.
HardState AfterLoss(uint64_t term);

// Whether a node with this state and this end of its log is without a vote.
bool HasForgotten(const HardState& state, const LogPosition& last);

// Whether the others can elect a leader without `node`.
bool CanDoWithout(const Membership& membership, NodeId node);

}  // namespace holdfast::raft
