// Keeps this node's groups in step with the meta group's shape (request/shape.h,
// docs/design.md#sealed-groups-have-children). cluster/split/reshaper.h makes the plans, and seals
// the parents. A repartition has these stages on each node:
//
//   planned       the children are opened, empty and without members
//   sealed        the parents' keys are dealt out by pointer, and their stores get the last entries
//     ─▶ start    the children take the keys and serve, while their stores are copied
//     ─▶ switch   the map gets the children, and routers pass their queued requests on
//   closed        the parents' stores are deleted; their objects are freed a minute later
//
// A node without copies of the parents only switches. If it is a member of a child, it gets that
// child as a snapshot. The map changes while all other cores are locked. Loop thread of core 0.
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

// Deals the parents' state out, and returns the state of each child. `empty`: a new keyspace for
// each child. Any thread.
std::vector<Partition::ParentState> DealOut(const data::SealRecord& seal,
                                            std::vector<Partition::ParentState> parent_states,
                                            std::vector<std::unique_ptr<data::Keyspace>> empty);

class Repartitions {
 public:
  // Both are called before the cores run: the constructor before the partitions are loaded, and
  // Begin afterwards.
  Repartitions(Engine* engine, const StoredShape& stored);
  void Begin(storage::AppliedIndexes gone);
  // REQUIRES: the cores have ended.
  ~Repartitions();

  // Takes a new shape to follow. An older version than the last is ignored.
  void Follow(const Shape& shape);
  // Has the repartitions looked at again, because a parent or a child has changed its state. Any
  // thread.
  void Wake();

  // The latest shape whose groups this node has all opened.
  const Shape& shape() const { return shape_; }
  // Whether the change's children have their slots in this node's map.
  bool HasSwitched(uint32_t change) const;
  // Fills in the change's commit_statuses, if they are missing and this node has seen the parents'
  // seals.
  void TellCommitStatuses(Shape::Change* change) const;
  // Whether no child still waits for state from this node's parents.
  bool HaveChildrenStarted() const;
  // The bytes of disk that running copies may yet take. Any thread.
  uint64_t disk_claim() const { return disk_claim_.load(std::memory_order_relaxed); }
  // The bytes of disk that the planned changes up to this one will take for their copies.
  uint64_t PlannedBytes(uint32_t change) const;
  // Locks the cores of these groups until Core::ReleaseCoreLock, and returns the groups'
  // partitions.
  std::vector<Partition*> LockCoresOf(const std::vector<data::Share>& groups);

  // Counters since the node's start. Any thread.
  struct Counts {
    std::atomic<uint64_t> splits{0};
    std::atomic<uint64_t> merges{0};
    std::atomic<uint64_t> renewals{0};
    std::atomic<uint64_t> open{0};  // changes that aren't closed yet
  };
  const Counts& counts() const { return counts_; }

 private:
  using Stores = std::vector<std::shared_ptr<storage::Store>>;
  using Rows = std::map<uint32_t, SlotMap::Row>;  // by id

  // This node's progress with one change.
  struct ChildStart {
    enum class Stage : uint8_t { kAwaited, kDealing, kDealt, kCopying, kOver };
    Stage stage = Stage::kAwaited;
    bool has_switched = false;
    bool has_commit_statuses = false;
    int64_t sealed_ms = 0;  // when this node learned of the seals; monotonic
    uint64_t bytes = 0;     // the size of the parents' stores
    data::SealRecord seal = {};
    std::vector<Partition::ParentState> parent_states = {};  // dealt out: one for each child
    size_t copies = 0;                                       // copies of stores that are running
    bool is_at_work() const { return stage != Stage::kAwaited && stage != Stage::kOver; }
  };
  // An old map or a closed group, which requests in flight may still point to.
  struct Relic {
    int64_t since_ms = 0;
    std::shared_ptr<const SlotMap> map = nullptr;
    Core::Closed group = {};
  };

  void Look();
  // ---- repartitions_start.cc
  void Advance(const data::Repartition& repartition, ChildStart* start);
  void Deal(const std::vector<Partition*>& parents, ChildStart* start);
  void StartChild(Core& there, const data::SealRecord& seal, const data::Share& share,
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
  int64_t open_at_ms_ = 0;                 // the next attempt after a failure; monotonic
  std::map<uint32_t, ChildStart> starts_;  // for each change of shape_
  std::deque<Relic> relics_;
  Core::Closed tombstone_;  // the placeholder for all deleted groups
  Counts counts_;
  std::atomic<uint64_t> disk_claim_{0};
  std::atomic<bool> is_woken_{false};
  std::atomic<bool> ends_{false};
  net::Timer timer_;
  // Threads that are made on demand: for work that clients wait for, and for copying stores.
  std::unique_ptr<storage::IoThread> quick_;
  std::unique_ptr<storage::IoThread> copier_;
};

}  // namespace holdfast::engine
