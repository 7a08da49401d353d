// Sees the stores of all partitions at one moment, while clients go on. On any node.
//
//   stores are held on every core (engine/store/persister.h)
//     ─▶ each leader tells its position; of several, none hears of a commit until all have told it
//        (partition/partition_cut.cc)
//     ─▶ each store is written up to its position, looked at there, and writing goes on
//
// Loop thread of core 0.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <functional>
#include <memory>

#include "base/status.h"
#include "dispatch/internal_client.h"
#include "raft/types.h"
#include "request/slot_map.h"
#include "storage/store/store.h"

namespace holdfast::cluster {

// What one attempt is shown. `position`: in SlotMap::groups.
struct Viewer {
  // Looks at a partition's store, on a thread of the partition's core. What is opened there stays
  // at that moment when the store goes on.
  std::function<Status(size_t position, std::shared_ptr<storage::Store> store)> see;
  // Instead of that for a partition that this node has no copy of: `node` keeps a view of its store
  // under this name, as of this entry (backup/remote_views.h). On core 0. Null: this node needs all
  // partitions; see BorrowAll.
  std::function<void(size_t position, raft::NodeId node, uint64_t holder, uint64_t index)>
      elsewhere;
  // All stores were looked at, or why not. Only the last attempt's is called.
  std::function<void(const Status&)> done;
};
using MakeViewer = std::function<Viewer(std::shared_ptr<const engine::SlotMap> map)>;

// `done` runs when this node has a copy of each partition, or gets why not. Those that it has to
// borrow stay for some seconds at least; see EngineHost::Borrow.
void BorrowAll(engine::Core* core, absl::AnyInvocable<void(const Status&)> done);

// `asker` asks the leaders.
void TakeCut(engine::InternalClient* asker, MakeViewer make_viewer);

}  // namespace holdfast::cluster
