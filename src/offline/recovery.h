// Makes the data directory of one node that of the only member of a new cluster, when the majority
// of the old one is lost for good. Blocks on the disk: tools only, one thread.
//
// What the old cluster may have acknowledged without this node is lost. What it may have *given
// out* must not come again, so numbers go on above it: revisions, and with them fencing tokens, by
// kRevisionLeadMs, and sequences by a leap.
//
// The order of the writes, each durable before the next:
//
//   1. the mark `recovering` and the new cluster id (storage/identity.h): nodes of the old cluster
//      are refused from here on, so a group may change its members by itself. Groups that other
//      directories have more of are copied, and count as left until their logs are written
//   2. each log ends with an entry of a new term, all in one write. So it is known of every
//      transaction over several partitions whether it is final
//      (docs/design.md#a-local-transaction-is-final-everywhere-or-nowhere)
//   3. each store gets what is final of its log, committed or not
//   4. each store gets the new members, numbers and records, as the entry behind the log: to raft
//      that is a snapshot which was installed, and the old log is void
//   5. the mark goes
//
// After a crash the node doesn't start before the recovery has run again, from whatever is there.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "data/history/history.h"
#include "data/store/record.h"
#include "offline/stopped_node.h"
#include "storage/fs/file_system.h"

namespace holdfast::offline {

// How far the clock of a lost node may have been ahead of this machine's. Revisions begin this far
// ahead of the clock, or of the largest one that the node knows.
inline constexpr int64_t kRevisionLeadMs = int64_t{24} * 3600 * 1000;
// How many numbers of each sequence are left out unless somebody says otherwise.
inline constexpr uint64_t kDefaultSequenceLeap = 1'000'000;

// What the entries carry with which a recovery ends the logs of this cluster. Raft doesn't look at
// it; it tells a restore where the node has left that cluster's history.
std::string RecoveryMark(uint64_t old_cluster_id);

struct LeaptSequence {
  uint32_t database = 0;  // as SELECT names it
  std::string name;
  data::SequenceValue before;
  data::SequenceValue after;
};

struct Recovery {
  NodeSummary before;                 // with the last entry of each log that is kept
  std::vector<raft::NodeId> removed;  // nodes of the old cluster
  uint64_t cluster_id = 0;            // the new one
  int64_t clock_ms = 0;               // the time of the recovery, since 1970
  uint64_t revision = 0;              // the next ones are above it
  std::vector<LeaptSequence> sequences;
  std::set<uint32_t> ahead;  // partitions that may have a distributed transaction which others lack
  std::set<uint32_t> torn;   // partitions that lose their part of one which others keep
  // Partitions that nobody had received, and that were made of what there was before a split.
  std::vector<uint32_t> inherited;
  // Groups whose stores are damaged, with their directories. Their logs aren't used either.
  std::vector<std::pair<std::string, GroupState>> damaged;
  std::vector<data::History> dropped;  // since only some partitions had them
  uint32_t put_on_disk = 0;            // a bit for each database that only some had in memory
};

// New revisions begin above this, where `known` is the largest that is known, and the old cluster's
// ran `ahead_ms` ahead of the clock, since it was restored or recovered itself.
uint64_t RevisionFloor(uint64_t known, int64_t ahead_ms, const Clock& clock);
// How far a revision is ahead of the clock.
int64_t AheadMs(uint64_t revision, int64_t clock_ms);

// "partition 0" or "the group meta".
std::string GroupName(const GroupState& group);

// The sequence with `numbers` of its numbers left out. At the end of its range it is exhausted.
data::SequenceValue Leap(data::SequenceValue sequence, uint64_t numbers);
// Whether it has no number left.
bool IsExhausted(const data::SequenceValue& sequence);

// OK when there is something to recover, and this node has something of each group.
Status CheckNeedsRecovery(const NodeSummary& node);

// Does it, and returns what was done. Each group is taken from the node that has most of it: this
// one, or one of the directories `others`, which stay as they are. With an OverlayFileSystem it is
// a rehearsal that changes nothing. After an error the recovery can be run again.
Result<Recovery> Recover(storage::FileSystem* fs, const std::string& directory,
                         uint64_t sequence_leap, const Clock& clock,
                         const std::vector<std::string>& others = {});

}  // namespace holdfast::offline
