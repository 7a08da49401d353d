// A backup gets the partitions that its node has no copy of from their leaders, block by block.
//
//   the backup's node                          the leader at that moment
//   CLUSTER MOMENT … HOLD … KEEP ────────────▶ keeps a view of its store there (cluster/cut.h)
//   Source, on its thread ── block n? ───────▶ reads it, on a thread of its own
//                        ◀── block n ────────
//
// The view stays at that node, whoever leads later, for as long as the backup shows node
// heartbeats. A question is repeated until it is answered, so the last answer is kept. Item kBackup
// has the fields of a Message (base/fields.h).
//
// Loop thread of core 0, unless a function says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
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
  // purpose. The thread that has the partition in its hands.
  bool Keep(engine::Partition* partition, uint64_t holder, const data::AppliedState& at);
  // A snapshot of another node is to take the place of its store.
  void DropViewsOf(uint32_t partition);

  // ---- At the backup's node.
  // What `node` keeps as of entry `index`. It blocks the thread that reads it, which must be no
  // core's.
  std::unique_ptr<GroupRecords> Open(raft::NodeId node, uint64_t holder, uint32_t partition,
                                     uint64_t index);

  void OnItem(raft::NodeId from, std::string_view bytes);
  // Whoever reads what other nodes keep gives up.
  void Abort();
  // The core is about to end.
  void Stop() { *stopped_ = true; }

 private:
  struct Message {
    enum class Kind : uint8_t { kAsk, kKeep, kDrop, kBlock, kEnd, kFailed, kLast = kFailed };
    Kind kind = Kind::kAsk;
    uint64_t holder = 0;
    uint32_t partition = 0;
    uint64_t block = 0;      // from 1 on
    std::string bytes = {};  // kBlock: records. kEnd: the membership. kFailed: why
    // kEnd; see GroupRecords::About.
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
    std::shared_ptr<data::SnapshotReader> reader;  // null: the store couldn't be seen there
    int64_t heard_ms = 0;
    bool is_reading = false;
    Message last = {};
  };
  // What a reader and this core share.
  struct Asked;
  class Records;

  void Send(raft::NodeId to, const Message& message);
  void Answer(raft::NodeId to, const Message& question);
  void Watch();

  engine::Core* const core_;
  const std::shared_ptr<std::atomic<bool>> stopped_ = std::make_shared<std::atomic<bool>>(false);
  std::map<Name, Kept> kept_;
  std::map<Name, std::shared_ptr<Asked>> asked_;
  bool is_watching_ = false;
  std::unique_ptr<storage::IoThread> thread_;  // made for the first view; ends first
};

}  // namespace holdfast::backup
