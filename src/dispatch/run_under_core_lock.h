// A request whose partition lives on another core of this node, and doesn't take long: this thread
// goes there and runs it (engine/core_lock.h), which takes less than a message there and another
// back.
//
//     core 0, with the partition    ─────┐          ┌──turn: proposes, opens the gate──▶ reply
//     core 1, with the client    read ── visit, run ── reply, if nothing is to wait for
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

// Goes to the partition's core, if the requests may run there at once. Null: they have to be sent.
Partition* LockCoreOfPartition(Client* client, uint32_t number, std::span<const Request> requests,
                               bool passes_script);
// Runs the request on the partition, and replies. False: nothing was done; it has to be sent there.
[[nodiscard]] bool RunUnderCoreLock(Client* client, const Command& command, Args args,
                                    uint32_t number);

}  // namespace holdfast::engine
