// Keeps the record that says which node is the master for Sentinel clients: the *seat*.
//
// Some of these clients close their connections when they hear of another master, and send the
// unanswered requests again. Those that had run then run twice. So the seat stays with a node as
// long as that serves, whichever node leads, and a node that gives it up first stops running
// writes:
//
//   1. The first node that a client asks for the master writes a vacant seat. A cluster without
//      such clients has none, and pays nothing.
//   2. The meta group's leader gives a seat that is vacant, or whose process is gone, to the leader
//      of the first partition.
//   3. A holder that stops, is being removed or isn't to lead any more pauses its clients' writes,
//      waits for the replies that are due, and vacates the seat. The pause lasts a little longer:
//      a paused request is dropped when its client closes the connection.
//
// Core 0's loop thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "cluster/meta/view.h"
#include "dispatch/internal_client.h"
#include "engine/core.h"
#include "transport/liveness.h"

namespace holdfast::cluster {

class SeatKeeper {
 public:
  // `first`: core 0. `run`: this process's Hello::run.
  SeatKeeper(engine::Core* first, uint64_t run, const transport::Liveness* liveness);

  // Notes that a client has asked for the master. Any thread.
  void NoteAsked() { was_asked_.store(true, std::memory_order_relaxed); }
  // To be called regularly.
  void Tick(const View& view);
  // Has the seat given up, since the node is about to stop. True when that is over, or there is
  // nothing to give up; to be called again until then.
  bool Leave(const View& view);

 private:
  enum class Phase : uint8_t {
    kIdle,
    kDraining,  // writes are paused, and earlier ones are being answered
    kVacating,  // the record is being written
    kParting,   // clients hear of the next master
  };

  // Whether this node has the seat, and clients have another node to go to.
  bool CanVacate(const View& view) const;
  bool IsToVacate(const View& view) const;
  void Enter(Phase phase);
  void Advance(const View& view);
  // Extends the pause on all cores, and notes which clients still lack replies.
  void PauseWrites();
  // At the meta group's leader.
  void Assign(const View& view);
  // The seat as that node's process would have it; vacant if the node has no link, or is silent.
  SentinelSeat SeatFor(raft::NodeId node) const;
  // Has no effect if the record has changed since `view`.
  void Write(const View& view, const SentinelSeat& seat);

  engine::Core* const core_;
  const SentinelSeat own_;
  const transport::Liveness* const liveness_;
  engine::InternalClient self_;
  std::atomic<bool> was_asked_{false};
  bool has_tried_to_leave_ = false;
  Phase phase_ = Phase::kIdle;
  int64_t entered_ms_ = 0;       // of the phase; monotonic, like the next three
  int64_t next_attempt_ms_ = 0;  // to vacate
  int64_t stopping_ms_ = 0;      // of the first call of Leave
  int64_t leaving_ms_ = 0;       // since when the holder is known to be leaving; 0: it isn't
  // The clients that have lacked a reply at each look since the pause began, by rising id. Unset
  // before the first look.
  std::optional<std::vector<uint64_t>> unanswered_;
};

}  // namespace holdfast::cluster
