// The fast path for a short request whose partition lives on another core of this node. The
// client's thread locks that core and runs the request itself (engine/core_lock.h), which is
// quicker than a message there and another back.
//
//     core 0, with the partition  ────────┐            ┌── turn: proposes, opens the gate ──▶ reply
//     core 1, with the client     read ── lock, run, unlock ──▶ reply, if its gate is open
//
// Loop thread of the client's core.
#pragma once

#include <cstdint>
#include <span>

#include "engine/client/client.h"
#include "partition/partition.h"
#include "request/caller.h"
#include "request/command.h"

namespace holdfast::engine {

// Locks the partition's core, and returns the partition if the requests may run there at once.
// Null: the requests have to be sent as a message.
Partition* LockCoreOfPartition(Client* client, uint32_t number, std::span<const Request> requests,
                               bool passes_script);
// Runs the request on the partition, and replies. False: nothing was done, and the request has to
// be sent as a message.
[[nodiscard]] bool RunUnderCoreLock(Client* client, const Command& command, Args args,
                                    uint32_t number);

}  // namespace holdfast::engine
