// Events of a partition's keys, between the commands that make them and subscribers: an event is
// published when the entry that it belongs to is committed.
//
// Loop thread of the partition's core only.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "request/key_events.h"

namespace holdfast::engine {

class KeyEventQueue {
 public:
  // Adds an event of the open batch. False, and it is dropped, when too much waits.
  bool Add(KeyEvent event);
  // Whether any was dropped since the last call.
  bool TakeDropped() { return std::exchange(has_dropped_, false); }
  bool empty() const { return open_.empty() && closed_.empty() && !has_dropped_; }
  // How many events belong to the open batch.
  size_t open() const { return open_.size(); }
  // The open batch is entry `entry` now.
  void Close(uint64_t entry);
  // Takes the open batch's events from number `begin` on out, and puts them back.
  std::vector<KeyEvent> TakeFrom(size_t begin);
  void PutBack(std::vector<KeyEvent> events) { open_ = std::move(events); }
  using Join = absl::FunctionRef<void(const std::shared_ptr<JointKeyEvents>& joint)>;
  // Takes out and shows, in their order, the events of entries up to `commit_index`. Goes as far as
  // those that are told together with other partitions': calls `join` once, and then waits there
  // for EndJoint.
  void Publish(uint64_t commit_index, absl::FunctionRef<void(const KeyEvent& event)> publish,
               Join join);
  void EndJoint(const JointKeyEvents& joint);
  // The last entry in front of the place where it waits; UINT64_MAX: it doesn't.
  uint64_t waits_behind() const { return joined_ ? closed_.front().entry - 1 : UINT64_MAX; }
  // Forgets the open batch's events, or all. `lost`: those that `join` wasn't called for.
  void ClearOpen(Join lost);
  void Clear(Join lost);

 private:
  void Forget(const KeyEvent& event, Join lost);

  std::vector<KeyEvent> open_;
  std::deque<KeyEvent> closed_;
  bool joined_ = false;  // the first one's `joint` was shown
  bool has_dropped_ = false;
  size_t bytes_ = 0;  // of both
};

}  // namespace holdfast::engine
