// Ways to build a node, or what is around it, wrong on purpose: each has to be caught.
#pragma once

#include <cstdint>

namespace holdfast::sim {

enum class Mutant : uint8_t {
  kNone,

  // ---- The disk.
  kAckBeforeDurable,  // completions are reported when the log was handed over
  kNoSync,            // frames are written but not synced
  kTruncateTooFar,    // log segments go although the store lacks their entries
  kStoreNotSynced,    // the log is truncated by an applied index that is not synced
  kFoldedAsStored,    // the log is truncated by what is only folded
  kAppliedApart,      // the applied index is written in a batch of its own, before the data
  kCollectByMemory,   // records are collected that are dead in memory but not in the store

  // ---- Groups only: what a restart finds.
  kVoteLost,             // the vote is not remembered
  kTermLost,             // the term is that of the last entry
  kTailLost,             // the last entry of the log is not there any more
  kDiskWiped,            // after a machine crash the node comes back empty, under its old id (P14)
  kMembershipForgotten,  // the store's membership is ignored: the founding one is taken
  kLearnersVote,         // a learner finds itself a voter

  // ---- What a node does.
  kGatesAtPropose,       // a write is answered when it was executed
  kReadsNotConfirmed,    // reads wait for an abort round
  kRoundReused,          // reads wait for a round that may have begun before them
  kReadsUncommitted,     // reads wait for their round only, not for the entries they saw
  kFollowersRead,        // a node that doesn't lead answers reads from its memory
  kTestimonyBehind,      // a leader confirms a follower's shared round without its commit index
  kMemoryKept,           // who steps down keeps what was not committed
  kRebuiltTooEarly,      // what is read again is read before the store is up to date
  kDoubtAsTryAgain,      // who steps down says that nothing was applied
  kMembershipNotStored,  // the store's membership stays the founding one
  kRevisionNotStored,    // the store does not know the largest revision
  kLoadedTooEarly,       // values are read before the store is up to date
  kEntrySkipped,         // the store misses the effects of an entry now and then
  kLeaseShort,           // leases end a tenth of a second early
  kSnapshotOfMembers,    // behind a snapshot the founding membership is in force
  kSnapshotAhead,        // a snapshot is taken for one entry more than it contains
  kSwitchForgetsMemory,  // the store is switched, the memory begins empty
  kPartsCountEarly,      // a part of a transaction counts as committed when it is proposed
  kTermsForgotten,       // who restarts doesn't know what became of old parts of transactions

  // ---- What the network does to messages that were right.
  kCommitAhead,      // commit indexes arrive too high
  kEntryTermWrong,   // entries arrive with the term of their message
  kEntryLost,        // an append arrives without its last entry and is confirmed in full
  kConfirmedUnread,  // an append is confirmed as it arrives
  kRejectionTurned,  // rejected appends come back as accepted
  kVoteTwice,        // every vote is granted
  kJointSkipped,     // the followers learn of a joint membership as the final one

  // ---- What clients do.
  kDoubtRetried,   // what is in doubt is asked again as if it had not happened
  kDoubtAsDone,    // a SET in doubt is taken for done
  kRequestsTwice,  // requests are repeated on their way
  kNewIdEachTime,  // who repeats a request with ONCE takes another id

  // ---- The rules of retrying.
  kLostWriteRepeated,     // a write without ONCE is sent again when its leader is lost
  kMarkNotAsked,          // a blocking write is sent again as if it were new
  kLimitNotSent,          // the next leader isn't told from when on a receipt may have ended
  kProposedAsNotRun,      // a leader gives back a write that it has proposed as one that hasn't run
  kEpochsIgnored,         // a leader runs requests behind one that it has refused
  kOvertakenRepeated,     // a request is repeated behind a later write of its connection
  kTransactionOvertakes,  // a multi-partition EXEC doesn't wait for its connection
  kPartitionsOverlap,     // a connection's requests are under way in several lanes
  kCoverDropped,          // a request runs at once behind an open one in another partition
  kWatchDropped,          // EXEC leaves without its watches
  kSeriesReordered,       // the last two requests of a series change places
  kSeriesLostAsNotRun,    // a write of a series that is in doubt is reported as not run
  kSharedReceiptsNotAsked,  // a shared transaction asks a partition for only one of its receipts
  kSendersByLink,  // a leader doesn't compare the requests that come by two links of one sender
  // Faults that the server has had: ONCE is repeated when its receipt may have ended, for
  kLateWriteRepeated,        // a write on one partition
  kLateTransactionRepeated,  // a multi-partition write
  kLateWaiterRepeated,       // a blocking write

  // ---- Notes in the log.
  kNewsDropped,         // an origin never hears what its log says, and gives up
  kClosedByElection,    // it repeats an attempt as soon as another leader is elected
  kGapIgnored,          // a snapshot counts as entries without notes
  kTermOvertakesNote,   // it hears of the end of a term before the last notes of that term
  kOriginRepeats,       // it takes the notes of its node's earlier process for its own
  kVoidRepeatedLate,    // an attempt without a note is repeated behind a later request
  kRunsInLaterTerm,     // a leader runs an attempt that names an earlier term
  kRecallNotAwaited,    // an attempt is repeated as soon as its recall is sent
  kRecallForgotten,     // a leader runs an attempt that comes behind its recall
  kRecallPassesScript,  // a recall takes effect while a script is suspended
  kEarlierNotLogged,    // a write doesn't take the earlier replies of its connection along
  kWriteNotHeld,        // it runs behind a reply that is too long for that
  kOthersNotesUntold,   // a leader tells no notes to a node with a copy
  kDoubtForgotten,      // the write behind one in doubt doesn't wait for it
  kIdleReplyStands,     // a reply without effects is delivered before the earlier ones
  kShortNotesCount,     // a node without a copy isn't told that the leader lacks earlier notes
  kRunsInChild,         // an attempt runs in a child of its home
  kAbortedNoteCounts,   // a note counts when it is committed, although its part is aborted
  kMemberNotNoted,      // a common coordinator commits without its members' notes

  // ---- The clients of a leader that steps down.
  kTermNotCompared,   // a reply stands if any entry becomes final in the place of its own
  kBytesNotCompared,  // or if some of its entry does
  kUntoldIsUndone,    // a request runs again when the log can't tell, as after a snapshot
  kUndoneRefused,     // an undone request gets an error
  kUndoneOutOfOrder,  // it runs again behind its connection's later requests
  kGatesNotInOrder,   // a read is answered before its connection's earlier write is committed
  kUndoneOvertaken,   // it runs again behind a later distributed transaction

  // ---- Reads that their sender confirms.
  kTermPublishedLate,  // a node votes before its cores know of the term
  kMinorityConfirms,   // a leader believes any sender, although the two are no majority

  // ---- Keys in memory at a planned change of leader.
  kChangeNotNoted,    // a key that changes behind the cursor isn't sent again
  kParcelGapAdopted,  // the next leader takes a copy of which a parcel is missing
  kParcelGapUntold,   // it doesn't tell the leader of that

  // ---- Elections after a closed link.
  kPromiseDropped,   // a follower forgets its promise when the leader seems gone
  kFlapBelieved,     // a voter gives up the leader that it hears, because another one has
  kTimeoutDeducted,  // a new leader shortens leases, as if an election timeout had passed
  // ---- Partitions that move.
  kLeftVotes,          // a node that has left a group votes as one with an empty log
  kLeftForgotten,      // after a restart it takes its empty store for the partition's state
  kLeavesAsMember,     // it leaves by an old view, although its log says that it is a member again
  kEpochNotRenewed,    // a leader reports its members only when the meta group knows of others
  kStatusesNotAsked,   // a node doesn't ask what became of parts in partitions that it lacks
  kStatusesToldEarly,  // it is told that they are committed, whether they are or not
  kStandbyVotes,       // a leader promotes a standby that has caught up, as it would any learner

  // ---- Distributed transactions.
  kPreparedEarly,      // a partition says that it is prepared before that is committed
  kPreparedUnlatched,  // or although the latch has ended
  kCommitsEarly,       // the others hear of a commit before it is committed
  kLostCommitIsAbort,  // a commit that isn't answered is taken for an abort
  kPendingIsAbort,     // a partition that asks takes "not yet" for an abort
  kForgottenEarly,     // a commit is forgotten before all know it
  kReadsNotLatched,    // what only reads is answered although a latch has ended

  // ---- Splits and merges.
  kStartsEarly,         // children take the keys before the seal is committed
  kCopiedEarly,         // their stores are copied before those of the parents have the seal
  kStartNotRecovered,   // a copy that a crash has interrupted isn't made again
  kSealsWithIntents,    // a group is sealed although distributed transactions wait there
  kChildrenOfFounders,  // children begin with the founding members
  kMergesApart,         // groups with different members are merged

  // ---- Damaged stores.
  kAppliesWithoutState,   // entries are applied to the empty store that stands in
  kVotesWithoutPosition,  // a node that can't tell what it had confirmed votes
  kSnapshotTooOld,        // it takes a snapshot from before its log
  kLateEntrySkipped,      // a store misses effects when no restart follows: only the digest tells

  // ---- Recoveries.
  kCutsCompleteGroup,  // a log with all writes is cut to keep a distributed transaction whole
  kLeftMakesMajority,  // a survivor that has given its copy away counts as a voter
  kKeepsStaleCopy,     // a copy stays although it can't get to the end of the log
  kTornNotNamed,       // the report leaves a torn transaction out

  // ---- Histories; these are the last ones.
  kClockNotPassed,   // a leader closes a revision, and its clock stays below it
  kUntilNotLogged,   // the log doesn't say how far a leader may have closed revisions
  kUntilIgnored,     // the next leader begins above the log's changes, but not above `until`
  kClosedAtOnce,     // HISTORY CLOSE waits neither for its entry nor for a round
  kUntilClosed,      // a reader takes `until` for closed
  kFurthestClosed,   // a reader takes for closed what the furthest partition has
  kEntryNotAwaited,  // a reader doesn't wait for the entry that the leader has named
  kOwnRevisions,     // each partition of a transaction draws a revision of its own
  kNumbersKept,      // a leader that steps down keeps the numbers that were not committed
  kDeletionRemoved,  // removal takes the first deletion behind `begin`, too
  kCurrentRemoved,   // removal takes the values that are current at `begin`, too
  kLetGoEarly,       // memory lets go of changes before the store has them
};

inline bool IsOfRetries(Mutant mutant) {
  return mutant >= Mutant::kLostWriteRepeated && mutant <= Mutant::kLateWaiterRepeated;
}
inline bool IsOfNotes(Mutant mutant) {
  return mutant >= Mutant::kNewsDropped && mutant <= Mutant::kMemberNotNoted;
}
inline bool IsOfFormerTerms(Mutant mutant) {
  return mutant >= Mutant::kTermNotCompared && mutant <= Mutant::kUndoneOvertaken;
}
inline bool IsOfSendersReads(Mutant mutant) {
  return mutant == Mutant::kTermPublishedLate || mutant == Mutant::kMinorityConfirms;
}
inline bool IsOfHandovers(Mutant mutant) {
  return mutant == Mutant::kChangeNotNoted || mutant == Mutant::kParcelGapAdopted ||
         mutant == Mutant::kParcelGapUntold;
}
inline bool IsOfClosedLinks(Mutant mutant) {
  return mutant >= Mutant::kPromiseDropped && mutant <= Mutant::kTimeoutDeducted;
}
inline bool IsOfDrills(Mutant mutant) {
  return mutant >= Mutant::kCutsCompleteGroup && mutant <= Mutant::kTornNotNamed;
}
inline bool IsOfMoves(Mutant mutant) {
  return (mutant >= Mutant::kLeftVotes && mutant <= Mutant::kStandbyVotes) ||
         mutant == Mutant::kShortNotesCount || mutant == Mutant::kChildrenOfFounders ||
         mutant == Mutant::kMergesApart || IsOfDrills(mutant);
}
inline bool IsOfDistributed(Mutant mutant) {
  return (mutant >= Mutant::kPreparedEarly && mutant <= Mutant::kReadsNotLatched) ||
         mutant == Mutant::kSealsWithIntents || mutant == Mutant::kLateTransactionRepeated ||
         mutant == Mutant::kSharedReceiptsNotAsked || mutant == Mutant::kAbortedNoteCounts ||
         mutant == Mutant::kMemberNotNoted || mutant == Mutant::kBytesNotCompared ||
         mutant == Mutant::kUndoneOvertaken || mutant == Mutant::kPartitionsOverlap ||
         mutant == Mutant::kCoverDropped || mutant == Mutant::kDoubtForgotten || IsOfDrills(mutant);
}
inline bool IsOfSplits(Mutant mutant) {
  return (mutant >= Mutant::kStartsEarly && mutant <= Mutant::kMergesApart) ||
         mutant == Mutant::kRunsInChild;
}
inline bool IsOfRot(Mutant mutant) {
  return mutant >= Mutant::kAppliesWithoutState && mutant <= Mutant::kSnapshotTooOld;
}
inline bool IsOfHistories(Mutant mutant) { return mutant >= Mutant::kClockNotPassed; }

}  // namespace holdfast::sim
