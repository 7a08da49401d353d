// Remote views give a backup the partitions of which its node has no copy. It reads them from their
// leaders, block by block.
//
//   the backup's node                          the leader at the cut
//   CLUSTER MOMENT … HOLD … KEEP ────────────▶ keeps a view of its store at the cut (cluster/cut.h)
//   Source, on its thread ── block n? ───────▶ reads the block, on a thread of its own
//                        ◀── block n ────────
//
// The view stays at that node, even if leadership moves, for as long as the backup's node keeps
// sending messages about it. A request for a block is repeated until it is answered, so the last
// answer is kept. An item kBackup has the fields of a Message (base/fields.h).
//
// Loop thread of core 0, unless a function says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "backup/source.h"
#include "engine/engine.h"
#include "storage/io_thread.h"

namespace holdfast::backup {

class RemoteViews {
 public:
  explicit RemoteViews(engine::Core* first) : core_(first) {}

  // ---- At the leader.
  // Keeps a view of the partition's store as of entry `at`. False: the store is held for another
  // purpose. Called under the partition's core lock.
  bool Keep(engine::Partition* partition, uint64_t holder, const data::AppliedState& at);
  // Drops the views of a partition whose store a snapshot from another node is about to replace.
  void DropViewsOf(uint32_t partition);

  // ---- At the backup's node.
  // The records of the view that `node` keeps as of entry `index`. Reading them blocks, so no
  // core's thread may do it. `opened` is called later, with false if the node says that it has lost
  // the view; other failures are left to the reader.
  std::unique_ptr<GroupRecords> Open(raft::NodeId node, uint64_t holder, uint32_t partition,
                                     uint64_t index, std::function<void(bool)> opened);

  void OnItem(raft::NodeId from, std::string_view bytes);
  // Makes all reads of remote views fail.
  void Abort();
  // Called when the core is about to end.
  void Stop() { *stopped_ = true; }

 private:
  struct Message {
    enum class Kind : uint8_t { kAsk, kKeep, kDrop, kBlock, kEnd, kFailed, kLast = kFailed };
    Kind kind = Kind::kAsk;
    uint64_t holder = 0;
    uint32_t partition = 0;
    uint64_t block = 0;      // counts from 1; 0 has no records, and tells whether there is a view
    std::string bytes = {};  // kBlock: records. kEnd: the membership. kFailed: the reason
    // Only for kEnd; see GroupRecords::About.
    uint64_t index = 0;
    uint64_t term = 0;
    uint64_t revision = 0;
    static auto Fields(auto& self) {
      return std::tie(self.kind, self.holder, self.partition, self.block, self.bytes, self.index,
                      self.term, self.revision);
    }
  };
  using Name = std::pair<uint64_t, uint32_t>;  // holder and partition
  struct Kept {
    std::shared_ptr<data::SnapshotReader> reader;  // null: the view is lost, or read to its end
    int64_t heard_ms = 0;
    bool is_reading = false;
    Message last = {};
  };
  // The state that a reading thread shares with this core.
  struct Asked;
  class Records;

  void AwaitView(Name name, std::shared_ptr<Asked> asked, uint64_t waited_ms,
                 std::function<void(bool)> opened);
  void Send(raft::NodeId to, const Message& message);
  void Answer(raft::NodeId to, const Message& question);
  void Watch();

  engine::Core* const core_;
  const std::shared_ptr<std::atomic<bool>> stopped_ = std::make_shared<std::atomic<bool>>(false);
  std::map<Name, Kept> kept_;
  std::map<Name, std::shared_ptr<Asked>> asked_;
  bool is_watching_ = false;
  std::unique_ptr<storage::IoThread> thread_;  // made for the first view; destroyed first
};

}  // namespace holdfast::backup
