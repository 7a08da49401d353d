// A consistent cut: views of all partitions' stores as of one moment, taken while clients go on.
// Any node can take one.
//
//   every core pauses its writes to the stores (engine/store/persister.h)
//     ─▶ each leader reports its log position; with several partitions, each hides its commits
//        until all have reported (cluster/cut_positions.h)
//     ─▶ each store is written up to its position and shown to the Viewer; then writes resume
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

// The callbacks of one attempt. `position`: the group's position in SlotMap::groups.
struct Viewer {
  // Gets a partition's store as of the cut, on a thread of the partition's core. An iterator or
  // snapshot that is opened here keeps that state when writes resume.
  std::function<Status(size_t position, std::shared_ptr<storage::Store> store)> see;
  // Called instead of `see`, on core 0, for a partition of which this node has no copy: `node`
  // keeps a view of its store as of entry `index`, under the name `holder` (backup/remote_views.h).
  // It calls `then` when that node has the view, or with false when it has lost it.
  // Null: this node needs copies of all partitions; see BorrowAll.
  std::function<void(size_t position, raft::NodeId node, uint64_t holder, uint64_t index,
                     std::function<void(bool is_there)> then)>
      elsewhere;
  // Called when all stores were seen, or with the error. Only the last attempt's `done` is called.
  std::function<void(const Status&)> done;
};
using MakeViewer = std::function<Viewer(std::shared_ptr<const engine::SlotMap> map)>;

// Calls `done` when this node has a copy of every partition, or with the error. Borrowed copies
// stay for some seconds at least; see EngineHost::Borrow.
void BorrowAll(engine::Core* core, absl::AnyInvocable<void(const Status&)> done);

// Takes a cut, with a new Viewer for each attempt. `asker` sends the requests to the leaders.
void TakeCut(engine::InternalClient* asker, MakeViewer make_viewer);

}  // namespace holdfast::cluster
