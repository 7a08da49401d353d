// What a client may do while its node's users may be out of date (AccessControl::doubts_users): all
// that the node answers by itself, so that operators can look at a node without a leader.
#pragma once

#include "request/command.h"

namespace holdfast::engine {

class Client;

// Whether a session command needs a leader. REQUIRES: the arity fits.
bool AsksLeaders(const Command& command, Args args);

// Whether the request would reach a leader, and has to wait. REQUIRES: the arity fits.
bool NeedsPresentUsers(const Client& client, const Command& command, Args args);

}  // namespace holdfast::engine
