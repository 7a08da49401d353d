// The states of an Operation (engine/route/operation.h), and the steps between them.
// dispatch/README.md has the diagram.
#pragma once

#include <cstdint>

namespace holdfast::engine {

enum class OperationState : uint8_t {
  kNew,  // not started

  // ---- Between attempts. Each attempt is chosen in kQueued.
  // It is behind an earlier operation of its connection, or paused. That one may take it along.
  kQueued,
  // It has its turn, and waits for leaders, core locks, a partition's queue, keys of several
  // partitions, or the task that tries again. A local transaction begins in this state.
  kWaiting,

  // ---- It waits for its arguments, or for requests that it was to cover. Other wake-ups are
  // ignored meanwhile.
  kPreparing,

  // ---- An attempt is under way, and its end will be reported.
  kRouted,       // in the router's lane, or at the partition to which that has sent it
  kDelegated,    // in a series at another core or node
  kCoordinated,  // a member of a distributed transaction
  kRunning,      // at this node: it is suspended, or its reply is on its way from a partition

  kAnswered,
};

// Whether an operation in state `now` may enter `next`.
constexpr bool MayFollow(OperationState now, OperationState next) {
  using enum OperationState;
  const auto is_one_of = [next](auto... states) { return ((next == states) || ...); };
  switch (now) {
    case kNew:  // a request that ran at once joins as kRouted or kRunning
      return is_one_of(kQueued, kRouted, kRunning);
    case kQueued:
      return next != kNew;
    case kWaiting:
      return is_one_of(kQueued, kWaiting, kPreparing, kRunning, kAnswered);
    case kPreparing:
      return is_one_of(kWaiting, kAnswered);
    case kRouted:
    case kDelegated:
    case kCoordinated:
    case kRunning:
      return is_one_of(kQueued, kWaiting, kAnswered);
    case kAnswered:
      return false;
  }
  return false;
}

}  // namespace holdfast::engine
