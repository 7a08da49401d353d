// A node's groups follow the shape that the meta group has (request/shape.h,
// docs/design.md#sealed-groups-have-children). cluster/split/reshaper.h makes the plans, and ends
// groups.
//
//   planned            the children are opened: empty, and no members of anything
//   parents end      their keys are dealt out by pointers, their stores get the last entries
//     ─▶ birth         the children take the keys, and serve; their stores are copied meanwhile
//     ─▶ switch        the map has the children, and routers pass on what they hold
//   closed             the parents' stores are deleted; what is left of them a minute later
//
// A node without the parents only switches, and gets a child that it is a member of as a
// snapshot. Maps change while all other cores stand still. Loop thread of core 0.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "engine/core.h"
#include "engine/store/stored_groups.h"
#include "request/shape.h"
#include "storage/io_thread.h"

namespace holdfast::engine {

// The children's estates, for which those of the parents are emptied. `empty`: a new keyspace of
// each child. Any thread.
std::vector<Partition::ParentState> DealOut(const data::SealRecord& end,
                                            std::vector<Partition::ParentState> parent_states,
                                            std::vector<std::unique_ptr<data::Keyspace>> empty);

class Repartitions {
 public:
  // Both before the cores run: before the partitions are loaded, and after.
  Repartitions(Engine* engine, const StoredShape& stored);
  void Begin(storage::AppliedIndexes gone);
  // REQUIRES: the cores have ended.
  ~Repartitions();

  // An earlier one than it has is ignored.
  void Follow(const Shape& shape);
  // Something has become of a parent or a child. Any thread.
  void Wake();

  // The last one of which this node has all groups.
  const Shape& shape() const { return shape_; }
  // Whether the children have the slots in this node's map.
  bool HasSwitched(uint32_t change) const;
  // Gives a change its fates, if it has none and this node has seen the parents end.
  void TellCommitStatuses(Shape::Change* change) const;
  // Whether no child in the map waits for something that this node's parents have.
  bool IsSettled() const;
  // The room on the disk that copies under way may yet take. Any thread.
  uint64_t disk_claim() const { return disk_claim_.load(std::memory_order_relaxed); }
  // What those are going to take that are planned, up to this change.
  uint64_t PlannedBytes(uint32_t change) const;
  // Takes the cores of these groups into this thread's hands, until Core::ReleaseCoreLock.
  std::vector<Partition*> LockCoresOf(const std::vector<data::Share>& groups);

  // Since the node has started. Any thread.
  struct Counts {
    std::atomic<uint64_t> splits{0};
    std::atomic<uint64_t> merges{0};
    std::atomic<uint64_t> renewals{0};
    std::atomic<uint64_t> open{0};  // changes that there are now
  };
  const Counts& counts() const { return counts_; }

 private:
  using Stores = std::vector<std::shared_ptr<storage::Store>>;
  using Rows = std::map<uint32_t, SlotMap::Row>;  // by id

  // Of one change.
  struct ChildStart {
    enum class Stage : uint8_t { kAwaited, kDealing, kDealt, kCopying, kOver };
    Stage stage = Stage::kAwaited;
    bool has_switched = false;
    bool has_commit_statuses = false;
    int64_t ended_ms = 0;  // when this node learned that the parents have; monotonic
    uint64_t bytes = 0;    // of the parents' stores
    data::SealRecord end = {};
    std::vector<Partition::ParentState> parent_states = {};  // of the children
    size_t copies = 0;                                       // that are under way
    bool is_at_work() const { return stage != Stage::kAwaited && stage != Stage::kOver; }
  };
  // What requests on their way may still point to.
  struct Relic {
    int64_t since_ms = 0;
    std::shared_ptr<const SlotMap> map = nullptr;
    Core::Closed group = {};
  };

  void Look();
  // ---- repartitions_start.cc
  void Advance(const data::Repartition& repartition, ChildStart* start);
  void Deal(const std::vector<Partition*>& parents, ChildStart* start);
  void Bear(Core& there, const data::SealRecord& end, const data::Share& share,
            Partition::ParentState parent_state, Stores parents);
  void Copied(uint32_t change);
  bool MaySwitch(const data::Repartition& repartition, ChildStart* start) const;
  // ---- repartitions.cc
  void HearCommitStatuses(const Shape::Change& change);
  bool MayOpen() const;
  void Open();
  uint32_t ChooseCore(const Shape& shape, const data::Share& share, const Rows& fresh) const;
  void Adopt(const Shape& shape, const Rows& fresh,
             std::shared_ptr<std::map<uint32_t, std::unique_ptr<storage::Store>>> stores);
  void Publish(const Rows& fresh);
  void CloseWhenIdle(Core& there, Partition* partition);
  void FreeRelics();
  void StopOthers();
  static void Run(std::unique_ptr<storage::IoThread>* thread, storage::IoThread::Task task);

  Engine* const engine_;
  Core* const core_;
  Shape shape_;
  Shape wanted_;
  bool is_opening_ = false;
  int64_t open_at_ms_ = 0;                 // behind an attempt that has failed
  std::map<uint32_t, ChildStart> births_;  // for each change of shape_
  std::deque<Relic> relics_;
  Core::Closed tombstone_;  // stands for all groups that are gone
  Counts counts_;
  std::atomic<uint64_t> disk_claim_{0};
  std::atomic<bool> is_woken_{false};
  std::atomic<bool> ends_{false};
  net::Timer timer_;
  // Made when they are needed: for what clients wait for, and for copies.
  std::unique_ptr<storage::IoThread> quick_;
  std::unique_ptr<storage::IoThread> copier_;
};

}  // namespace holdfast::engine
