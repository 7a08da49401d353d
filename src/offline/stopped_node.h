// A node that doesn't run, seen from its data directory. Blocks on the disk: tools only, one
// thread.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "engine/store/stored_groups.h"
#include "raft/types.h"
#include "storage/identity.h"
#include "storage/store/store.h"

namespace holdfast::offline {

// What the node has of one group.
struct GroupState {
  uint32_t id = 0;
  uint32_t partition = 0;  // its number
  SlotRange slots;
  bool is_meta = false;
  bool has_left = false;    // the partition has moved to other nodes, and nothing of it is here
  bool is_damaged = false;  // its store is, so it counts as left
  raft::LogPosition damaged_last;  // the end of its log then; 0, 0: unknown
  raft::HardState hard_state;
  raft::LogPosition last;     // the end of the log; 0, 0: the node has nothing of the group
  raft::LogPosition applied;  // what the store contains
  raft::Membership members;   // as of the last entry
  uint64_t revision = 0;      // the largest of any change that the node has; 0 without one
  int64_t changed_ms = 0;     // when that was, since 1970; 0 without one
  int64_t ahead_ms = 0;       // how far revisions run ahead of the clock
  uint64_t store_bytes = 0;   // of the store's files
};

struct NodeSummary {
  std::string directory;
  storage::Identity identity;
  bool recovering = false;       // a recovery was begun and not ended
  bool awaits_founders = false;  // it serves nobody before other nodes of the new cluster have come
  std::vector<GroupState> groups;  // those of SlotMap::groups
};

// What the nodes of a recovery have together.
struct Holdings {
  std::set<uint32_t> groups;  // of which they have anything, also parents
  engine::CommitStatuses commit_statuses;
};

// An open directory with its stores and its log. No other process can use it meanwhile.
class StoppedNode {
 public:
  // Opens what is there; it creates no directory.
  //  - kNotFound, kInvalidArgument: no such directory, not one of Holdfast, in use.
  //  - kUnsupported: of a newer Holdfast. kCorruption: damaged.
  // Opening changes the directory as a start does: a look goes through an OverlayFileSystem.
  // With `held`, a split or merge counts as not done unless one of its children is among those
  // groups. One whose parents are sealed here stays done, unless the node only `gives` to another
  // one. `scrubs`: the stores of a cluster's node are read first, and damaged ones are marked.
  static Result<StoppedNode> Open(storage::FileSystem* fs, const std::string& directory,
                                  const Holdings* held = nullptr, bool gives = false,
                                  bool scrubs = false);
  void AddHoldings(Holdings* held) const;
  // The end of a group's log; 0, 0: it has nothing of it.
  raft::LogPosition LastOf(uint32_t id) const;
  // Whether it knows of a later term than the log's last, whose leader may have replaced entries.
  bool MayBeOverruled(uint32_t id) const;
  // The group's log has all that was committed, whatever terms there were.
  void NoteComplete(uint32_t id) { complete_.insert(id); }

  Result<NodeSummary> Summarize() const;
  // The other node's store and log of a group take the place of this one's. On the disk the group
  // counts as left (data::kLeftRecord) until the caller says otherwise: the log is in memory only.
  Status TakeGroup(uint32_t id, StoppedNode* other);
  // Each with the node that has it, which may be this one; in the order of their slots.
  using Parents = std::vector<std::pair<StoppedNode*, uint32_t>>;
  // A group of which this node has nothing gets its slots' part of the parents' stores, as if these
  // were sealed there.
  Status InheritGroup(uint32_t id, const Parents& parents);
  storage::DataDirectory& directory() { return directory_; }
  engine::StoredGroups& stored() { return stored_; }

  // With the changes done of which its stores tell.
  const engine::Shape& shape() const { return shape_; }
  const engine::SlotMap& map() const { return map_; }
  // What its shapes tell, and `held`; also of groups that its map doesn't have.
  const engine::CommitStatuses& commit_statuses() const { return commit_statuses_; }

 private:
  StoppedNode(storage::FileSystem* fs, storage::DataDirectory directory, engine::Shape shape)
      : fs_(fs),
        directory_(std::move(directory)),
        shape_(std::move(shape)),
        map_(engine::SlotMap::Of(shape_)) {}

  // Also ends the logs of parents before a part of a transaction that is known to be lost.
  Status ReadCommitStatuses();

  storage::FileSystem* fs_;
  storage::DataDirectory directory_;
  engine::Shape shape_;
  engine::SlotMap map_;
  engine::CommitStatuses commit_statuses_;
  std::set<uint32_t> complete_;
  std::unique_ptr<storage::StoreFactory> factory_;
  engine::StoredGroups stored_;  // closed before its factory goes
};

// Opens the directory, looks, and closes it, without changing anything there.
Result<NodeSummary> Inspect(const std::string& directory);

// Whether `a` is further than `b`: the order in which raft prefers logs.
bool IsFurther(const raft::LogPosition& a, const raft::LogPosition& b);

// For each group the nodes that nobody is further than, as places in `nodes`. REQUIRES: at least
// one node, and all have the same groups.
std::vector<std::vector<size_t>> NewestByGroup(const std::vector<NodeSummary>& nodes);

}  // namespace holdfast::offline
