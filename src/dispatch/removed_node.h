// A node that was removed from its cluster and still runs. It will never reach a leader again, so
// it sends its clients away instead of letting them wait:
//
//     a program that routes by slots    MOVED to a member, after which it asks for the slots again
//     any other program                 kNodeRemoved
//
// Either way the connection is then closed, since the kind of program is a guess. The node still
// answers what is about itself, such as INFO and SHUTDOWN.
//
// Loop thread of the client's core.
#pragma once

#include <string_view>

#include "request/command.h"

namespace holdfast::engine {

class Client;
class Core;

inline constexpr std::string_view kNodeRemoved =
    "CLUSTERDOWN this node was removed from the cluster, and nothing was applied: connect to "
    "another node";

// Refuses the request if it needs the cluster, and returns whether it did.
// REQUIRES: Core::redirect_after_removal is set, and the arity fits.
bool SendAway(Client* client, const Command& command, Args args);

// Closes the core's clients that wait for keys, locks, messages, invalidations, changes or a
// replica's stream, since none will come.
void CloseListeners(Core& core);

}  // namespace holdfast::engine
