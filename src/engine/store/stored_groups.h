// What a node has on disk of its groups: the stores, and the log above them. Blocks on the disk:
// start-up, and tools that look at a stopped node.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/store/store_damage.h"
#include "raft/types.h"
#include "replica/replay.h"
#include "request/slot_map.h"
#include "storage/identity.h"
#include "storage/store/store.h"
#include "storage/wal/wal.h"
#include "txn/commit_board.h"

namespace holdfast::engine {

struct StoredShape {
  Shape known;  // as the meta group had it
  // The same with the changes done of which the stores tell.
  Shape effective;
  std::set<uint32_t> handed_off;  // parents of which all children have what they get
};

// What became of the entries of parents, by id.
using CommitStatuses = std::map<uint32_t, txn::CommitBoard::Told>;
// Adds those that the change tells of.
Status AddCommitStatuses(const Shape::Change& change, CommitStatuses* commit_statuses);

// A change, as far as the stores have it.
struct StoredChange {
  bool is_sealed = false;  // in the stores of all parents; then the children have theirs
  bool is_done = false;    // that, or a child's store has come from another node
};
// Makes the stores of children whose parents' stores are sealed. Damaged stores are left alone.
// REQUIRES: none of them is open.
Result<StoredChange> RecoverChange(const data::Repartition& repartition,
                                   storage::StoreFactory* factory, uint64_t node_id,
                                   absl::FunctionRef<std::string(uint32_t id)> path_of,
                                   absl::FunctionRef<bool(uint32_t id)> is_damaged);

// The same for each change that the node knows of, and deletes the stores of groups that
// are gone. `founded`: see Shape. REQUIRES: no store is open.
Result<StoredShape> RecoverShape(storage::FileSystem* fs, const storage::DataDirectory& directory,
                                 uint32_t founded, const storage::LevelStoreOptions& options = {});

// Tells the children of a damaged parent where they began, so that they keep their logs and votes.
void NoteOrphans(const data::Repartition& repartition,
                 std::vector<replica::LogReplay::Stored>* groups);

// In the order of SlotMap::all.
struct StoredGroups {
  std::vector<std::unique_ptr<storage::Store>> stores;
  std::vector<raft::Restored> groups;
  storage::WalRecovery log;
  storage::AppliedIndexes gone;  // groups of which only the log has something

  // A string of the meta group, which is at `meta`, as of the end of its log; empty without one.
  Result<std::string> LastRecord(size_t meta, std::string_view name) const;
};

// The members that a child assumes until its start: not this node, so that it never campaigns.
raft::Membership MembersOfUnstarted();

// Opens a group's store, which is created when it is missing.
Result<std::unique_ptr<storage::Store>> OpenStore(storage::StoreFactory* factory,
                                                  const std::string& path, uint64_t node_id,
                                                  uint32_t id);

// Where a partition's store is.
std::string StorePath(const storage::DataDirectory& directory, const SlotMap& map,
                      uint32_t partition);

// Opens the stores, which are created when missing, and reads the log. `factory_of` gives what
// opens a partition's store, and outlives the result. The error is that of the first store or
// segment which can't be read or isn't this node's, or tells what to do when the log has lost
// acknowledged writes that nobody else can replace.
// In a cluster an empty store stands in for a damaged one. A server passes `damage`, which marks
// these. Without it the node counts as having left their groups, at the ends of their logs.
Result<StoredGroups> OpenStoredGroups(
    storage::FileSystem* fs, const storage::DataDirectory& directory, const SlotMap& map,
    absl::FunctionRef<storage::StoreFactory*(const SlotMap::Row& row)> factory_of,
    StoreDamage* damage = nullptr);

}  // namespace holdfast::engine
