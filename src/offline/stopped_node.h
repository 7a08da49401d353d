// A node that doesn't run, seen from its data directory. Blocks on the disk: tools only, one
// thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "engine/store/stored_groups.h"
#include "offline/salvage.h"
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
  bool is_orphan = false;   // it counts as damaged, since a damaged parent has given it no store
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
  bool awaits_founders = false;  // it serves nobody before other nodes of the new cluster have come
  std::vector<GroupState> groups;  // those of SlotMap::groups
};

// NotFound or InvalidArgument unless it is a node's.
Status CheckIsDataDirectory(storage::FileSystem* fs, const std::string& directory);

// An open directory with its stores and its log. No other process can use it meanwhile.
class StoppedNode {
 public:
  // Opens what is there; it creates no directory.
  //  - kNotFound, kInvalidArgument: no such directory, not one of Holdfast, in use.
  //  - kUnsupported: of a newer Holdfast. kCorruption: damaged.
  // Opening changes the directory as a start does: a look goes through an OverlayFileSystem.
  // `scrubs`: the stores of a cluster's node are read first, and damaged ones are marked.
  static Result<StoppedNode> Open(storage::FileSystem* fs, const std::string& directory,
                                  bool scrubs = false);

  Result<NodeSummary> Summarize();
  // Valid until the group's store is replaced.
  Copy CopyOf(const engine::SlotMap::Row& row);
  // Adds what its shapes tell, also of groups that its map doesn't have.
  Status AddCommitStatuses(engine::CommitStatuses* statuses) const;
  // Deletes the group's store, if there is one, and opens an empty one.
  Result<storage::Store*> ReplaceStore(uint32_t id);
  // Moves the group's store to `<dir>/set-aside`, and returns its new path.
  Result<std::string> SetAside(uint32_t id);
  Result<uint64_t> StoreBytes(uint32_t id) const;
  storage::DataDirectory& directory() { return directory_; }
  engine::StoredGroups& stored() { return stored_; }

  // With the changes done of which its stores tell.
  const engine::Shape& shape() const { return shape_; }
  const engine::SlotMap& map() const { return map_; }

 private:
  StoppedNode(storage::FileSystem* fs, storage::DataDirectory directory, engine::Shape shape)
      : fs_(fs),
        directory_(std::move(directory)),
        shape_(std::move(shape)),
        map_(engine::SlotMap::Of(shape_)) {}

  storage::FileSystem* fs_;
  storage::DataDirectory directory_;
  engine::Shape shape_;
  engine::SlotMap map_;
  std::unique_ptr<storage::StoreFactory> factory_;
  engine::StoredGroups stored_;  // closed before its factory goes
};

// Opens the directory, looks, and closes it, without changing anything there.
Result<NodeSummary> Inspect(const std::string& directory);

// For each group the nodes that nobody is further than, as places in `nodes`. REQUIRES: at least
// one node, and all have the same groups.
std::vector<std::vector<size_t>> NewestByGroup(const std::vector<NodeSummary>& nodes);

}  // namespace holdfast::offline
