// Makes a new cluster of the nodes that survive, when a majority of the old one is lost for good.
// Blocks on the disk: tools only, one thread.
//
// What the old cluster may have acknowledged without these nodes is lost. What it may have *given
// out* must not come again, so numbers go on above it: revisions, and with them fencing tokens, by
// kRevisionLeadMs, and sequences by a leap.
//
//   1. the groups are chosen, and their stores get what is kept of the logs (offline/salvage.h)
//   2. a parent that is kept for only some of its slots gives these to new groups
//   3. each store gets the new members, numbers and records as the entry behind the log
//      (offline/closing_entry.h). To raft that is a snapshot, and the old log is void. A node whose
//      copy is missing or behind has left the group
//   4. each node gets the new cluster's id and shape, so nodes of the old cluster are refused
//
// All this is done in drafts (offline/draft.h), which the caller commits or drops.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "backup/files.h"
#include "base/clock.h"
#include "base/status.h"
#include "data/history/history.h"
#include "data/store/record.h"
#include "offline/draft.h"
#include "offline/stopped_node.h"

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

struct RecoveryOptions {
  enum class Kind : uint8_t {
    kInPlace,    // each node keeps its copies
    kIntoFirst,  // the first node gets everything, and the others count as lost
    kRestored,   // as kInPlace, for new nodes that each have a part of a backup
  };
  Kind kind = Kind::kInPlace;
  std::optional<uint64_t> sequence_leap =
      {};  // by default kDefaultSequenceLeap, or as in a restore
  // What slots are made of if no node has them; null: nothing. Without a value they are an error.
  std::optional<const backup::Contents*> missing_from = {};
  int64_t factor = 0;         // the new replication-factor; 0: the one that is recorded
  bool is_rehearsal = false;  // the old cluster is to go on serving
};

struct RecoveredGroup {
  enum class Source : uint8_t {
    kComplete,  // a majority has survived, and nothing is lost
    kLog,       // what came after `kept` is lost
    kParent,    // the same, of a group before a split or merge
    kBackup,
    kNothing,
  };
  data::Share share;
  Source source = Source::kLog;
  raft::LogPosition kept;
  int64_t changed_ms = 0;    // when the last change that is kept was made; 0: there is none
  int64_t caught_up_ms = 0;  // a standby had all that was acknowledged before; 0: unknown
  std::vector<data::Trace> in_doubt = {};  // see Salvaged
  std::vector<size_t> holders = {};        // positions in Recovery::nodes
  uint64_t bytes = 0;                      // of one store

  // Whether an acknowledged write to the slot may be lost.
  bool MayLose(uint16_t slot) const;
};

struct Recovery {
  std::vector<NodeSummary> nodes;               // as they were
  std::vector<RecoveredGroup> groups;           // in the order of their slots, and then meta
  std::map<raft::NodeId, std::string> removed;  // nodes of the old cluster, with their addresses
  uint64_t cluster_id = 0;                      // the new one
  uint64_t old_cluster_id = 0;
  int64_t clock_ms = 0;   // the time of the recovery, since 1970
  uint64_t revision = 0;  // the next ones are above it
  size_t factor = 0;      // see cluster::FactorOf
  bool is_rehearsal = false;
  bool ends_standby = false;  // standby-zones is cleared
  std::vector<LeaptSequence> sequences;
  std::set<uint32_t> torn;  // partitions that lose their part of a local transaction
  // Distributed transactions that are kept in part, with the partition that lacks them, if known.
  std::vector<std::pair<TornPair, std::optional<uint32_t>>> torn_pairs;
  std::vector<std::string> set_aside;  // stores that are damaged, or have more than is kept
  std::vector<data::History> dropped;  // since only some partitions had them
  uint32_t put_on_disk = 0;            // a bit for each database that only some had in memory
  uint32_t in_memory = 0;              // the same for those that stay in memory, and so are empty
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

// Changes the drafts, and returns what was done. With kIntoFirst only the first one is to be
// committed. InvalidArgument: there is nothing to recover, or something is missing.
Result<Recovery> Recover(Drafts drafts, const RecoveryOptions& options, const Clock& clock);

}  // namespace holdfast::offline
