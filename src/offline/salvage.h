// What a recovery keeps of the survivors' groups. It knows stores and logs, but no directories, so
// the simulation runs it too. Blocks on the disk: tools only, one thread.
//
//   1. Each slot goes to the latest group with that slot that any survivor holds. So a split or
//      merge is undone as far as nobody has its children.
//   2. Each such group takes the log that would win an election. The group is *complete* if the
//      survivors are a quorum of that log's members: then the log has all that was committed.
//   3. The logs end where they agree with each other (txn/log_ends.h), with an entry of a new term.
//   4. Each copy that can get there applies what is final, committed or not.
//   5. Intents are applied if any group knows that their transaction has committed.
//
// After that no transaction is open, and the copies of a group are equal.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "base/status.h"
#include "data/split/repartition.h"
#include "data/txn_records.h"
#include "engine/store/stored_groups.h"
#include "raft/types.h"
#include "storage/store/store.h"

namespace holdfast::offline {

// A group at one node, which may have nothing of it.
struct Copy {
  size_t survivor = 0;  // its position among them
  data::Share share;
  storage::Store* store = nullptr;
  raft::Restored* log = nullptr;

  // The end of its log; 0, 0 if it is empty, given away or damaged.
  raft::LogPosition last() const;
};

// Whether `a` is further than `b`: the order in which raft prefers logs.
bool IsFurther(const raft::LogPosition& a, const raft::LogPosition& b);
bool Overlaps(const std::vector<SlotRange>& ranges, SlotRange slots);

struct Survivor {
  raft::NodeId node = raft::kNoNode;
  uint32_t next_id = 0;             // it has never heard of groups from this id on
  std::map<uint32_t, Copy> copies;  // of all groups that it knows, by id
};

struct Salvaged {
  data::Share share;
  std::vector<SlotRange> slots;       // those that no later group has
  std::vector<Copy> copies;           // the one whose log is taken comes first
  raft::LogPosition kept;             // the last entry that is kept; the stores are one further
  uint64_t term = 0;                  // above all terms that the survivors know
  uint64_t certain = UINT64_MAX;      // a later leader may have replaced the entries after this one
  bool is_complete = false;           // it has all that was final
  bool is_cut = false;                // its log went on after `kept`
  std::vector<data::Trace> in_doubt;  // intents that are dropped, though their commit may be lost

  bool has_all_slots() const { return slots.front() == share.slots(); }
};

// The distributed transactions that one group keeps, though another one has lost its part.
struct TornPair {
  data::Share keeper;
  uint32_t other = 0;             // the id
  std::vector<data::Trace> txns;  // in the order of their times
  bool may_have_earlier = false;  // the traces don't reach back far enough
};

struct Salvage {
  std::map<uint32_t, data::Share> known;  // the groups that any survivor knows
  std::map<uint32_t, Salvaged> groups;    // by id
  std::vector<SlotRange> missing;         // slots of which nobody has anything
  std::set<uint32_t> torn;                // groups that lose their part of a local transaction
  std::vector<TornPair> torn_pairs;
};

// Changes the survivors' stores, and their logs in memory. `meta`: the id of the group that has no
// slots. `statuses`: what any survivor knows. Unless `spares_complete`, no group counts as
// complete, so any log may be cut to keep a distributed transaction whole.
Result<Salvage> SalvageGroups(const std::vector<Survivor>& survivors, uint32_t meta,
                              const engine::CommitStatuses& statuses, bool spares_complete);

}  // namespace holdfast::offline
