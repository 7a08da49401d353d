// Reads that a node answers from its own copy while another one leads.
//
//     the request stays in its client's input ──▶ ReadRounds::WhenCurrent ──▶ Client::copy_permit
//     it is dispatched again, and runs at once under the lock of the copy's core
//
// All clients of a turn share the round, and a pipeline shares the permit. A request that the copy
// can't answer goes to the leader, like any other. With `reads: local` no permit is needed.
//
// Loop thread of the client's core only.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/look_ahead.h"
#include "engine/client/client.h"
#include "engine/route/destination.h"

namespace holdfast::engine {

enum class CopyUse : uint8_t {
  kNone,
  kWaits,  // the client is resumed when its permit is answered
  kNow,
};

// For a request whose turn has come. Asks for a permit if the request needs one.
CopyUse AskForCopy(Client* client, const Command& command, Args args, const Destination& where);
// The same for the simple requests at the front of `ahead`. REQUIRES: no permit is asked for.
CopyUse AskForCopy(Client* client, const LookAhead& ahead);

// ---- Way::kFollowerRead. These return false, with nothing done, if the way has failed.
// Runs one command, and replies.
[[nodiscard]] bool ReadCopy(Client* client, uint32_t id, const Request& request);
// Runs the commands of a transaction.
[[nodiscard]] bool ReadCopy(Client* client, uint32_t id, std::span<const Request> requests,
                            std::vector<std::string>* replies);
// As DispatchSimple, for those requests that the client's permit covers.
Taken ReadSimpleFromCopy(Client* client, LookAhead* ahead, uint32_t most);

}  // namespace holdfast::engine
