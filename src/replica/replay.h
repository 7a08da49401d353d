// Makes what each Raft group starts with from the records of the write-ahead log. Start-up only,
// one thread.
#pragma once

#include <cstdint>
#include <vector>

#include "base/status.h"
#include "raft/types.h"
#include "storage/wal/wal.h"

namespace holdfast::replica {

// The record that such an entry is written as, and replayed from. Any thread.
storage::WalKind WalKindOf(raft::EntryKind kind);

// The members that are in force at the end of the group's log.
Result<raft::Membership> LastMembership(const raft::Restored& group);

class LogReplay {
 public:
  // What the store of one partition says.
  struct Stored {
    uint32_t partition = 0;
    raft::LogPosition applied;  // the last entry that it contains; entries up to there are skipped
    raft::Membership membership;
    uint64_t left_at = 0;  // see raft::Restored
    raft::Damage damage = raft::Damage::kNone;
    uint64_t noted = 0;       // an entry that the store is known to have had
    bool is_readable = true;  // else the above isn't from the store
    // For a child that can't be copied from its parents: where it began, if the log shows that it
    // has.
    raft::LogPosition start = {};
    raft::Membership first_members = {};
  };
  explicit LogReplay(std::vector<Stored> stored);

  // Takes the next record, in the order of recovery. Corruption for a partition that doesn't
  // exist.
  Status Take(const storage::WalRecord& record);

  // Decides which stores are replaced from other nodes, by raft::Restored::damage: the damaged ones
  // and those that have lost entries, if their groups have the voters for that. After the last
  // record.
  Status PlanRepairs(raft::NodeId self);

  // What the groups start with, in the order of `stored`. Ends the replay. Corruption when entries
  // are missing, or a log begins behind what its store contains.
  Result<std::vector<raft::Restored>> Finish(const storage::HardStates& hard_states);

  // The same for a log whose end had been durable and was lost (storage::WalDamage): `self` has no
  // vote until the others have brought it up to date (raft/loss.h). `*hard_states` becomes what has
  // to be durable before anything else is done. `term`: at least the highest one of the log, if
  // known. InvalidArgument when a group can't do without this node: nothing would repair it.
  Result<std::vector<raft::Restored>> FinishDamaged(raft::NodeId self, uint64_t term,
                                                    storage::HardStates* hard_states);

 private:
  struct Group {
    uint32_t partition = 0;
    raft::Restored restored;
    // The log's term at the applied index; 0 when the log doesn't have that entry (any more).
    uint64_t term_at_applied = 0;
    // The first entry that is missing before the last one seen; 0: none is. The entries behind the
    // gap are void, and a later record has to replace them. A gap is left by a removed segment
    // whose entries were all replaced or applied: the next one may begin with entries that followed
    // those.
    uint64_t missing = 0;
    // As of the last reset. A recovery may have brought an older store of another node since one.
    bool begins_behind = false;
    Stored stored = {};
    // The log is from before the store's snapshot; see Finish.
    bool is_left_over() const {
      return term_at_applied != 0 && term_at_applied != restored.applied.term;
    }
  };
  Group* Find(uint32_t partition);
  static void TakeEntry(const storage::WalRecord& record, std::vector<raft::Entry>* tail);

  std::vector<Group> groups_;
};

}  // namespace holdfast::replica
