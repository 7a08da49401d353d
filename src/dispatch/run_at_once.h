// The two ways in which a request runs while it is dispatched (way.h): on a partition of the
// client's own core, or on one of another core of this node. For the second, the client's thread
// locks that core and runs the request itself (engine/core_lock.h), which is quicker than a message
// there and another back.
//
//     core 0, with the partition  ────────┐            ┌── turn: proposes, opens the gate ──▶ reply
//     core 1, with the client     read ── lock, run, unlock ──▶ reply, if its gate is open
//
// Loop thread of the client's core.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "dispatch/look_ahead.h"
#include "dispatch/way.h"
#include "engine/client/client.h"
#include "partition/partition.h"
#include "request/command.h"

namespace holdfast::engine {

// Takes the core lock if the way needs it, and returns the partition if that admits the requests
// now. Null: the way has failed. `passes_script`: see Partition::Admit. REQUIRES: the way is kHere
// or kLockedCore.
Partition* EnterPartition(const Client& client, Way way, uint32_t id,
                          std::span<const Request> requests, bool passes_script);
// Runs one command in one of these ways, and replies. False: the way has failed, and nothing was
// done.
[[nodiscard]] bool RunAtOnce(Client* client, Way way, uint32_t id, const Request& request);
// If the request has published something (ExecContext::PublishWhenCommitted), the client's next
// request waits until that is out, so that what it publishes itself comes later.
void WaitForAnnouncement(Client* client, Partition* partition, const ExecResult& result);

// Way::kTogether, for consecutive requests that DispatchSimple has let through. They run as those
// above do, but share their Caller, readings of the clock, and the choice of the way while command
// and partition stay the same. Nothing else of the client may be dispatched while this lives.
class SimpleRun {
 public:
  SimpleRun(Client* client, LookAhead* ahead) : client_(client), ahead_(ahead) {}

  // Whether the first request of the look-ahead may run now (turn.h). Then Run or an error has to
  // follow.
  [[nodiscard]] bool TakeTurn(const LookAhead::Parsed& parsed);
  // Runs the first request of the look-ahead, on the way that ChooseWay names. False: the run has
  // to end, since the request hasn't run at once, or holds or closes its client.
  [[nodiscard]] bool Run(const LookAhead::Parsed& parsed);

 private:
  // Sets `is_here_`. False: ChooseWay names another way.
  bool Choose();

  Client* const client_;
  LookAhead* const ahead_;
  std::optional<Caller> caller_;  // from the first request that runs at once
  SharedWork shared_;
  // What the way was chosen for, and whether that partition is on the client's core.
  const Command* command_ = nullptr;
  uint32_t id_ = 0;
  bool is_here_ = false;
  bool is_together_ = false;
  bool has_written_ = false;  // a command for that partition may have
};

}  // namespace holdfast::engine
