// When a request may begin, so that a connection's requests take effect in their order
// (docs/design.md#requests-keep-their-order). Its way comes afterwards (way.h).
//
//     the request                            while earlier ones aren't settled
//     keeps to its connection: PING, MULTI   goes on
//     PUBLISH                                goes on; its message waits (client/waiting_messages.h)
//     has keys, in their one partition       goes on, since one log decides a prefix of them
//     has keys, and this node leads all      covers their partitions (route/open_partitions.h)
//     has keys, and other nodes lead         queues, and may go with others in a series
//     any other: WATCH, AUTH, SCAN, CONFIG   waits, and so does the next one for it
//
// Loop thread of the client's core only.
#pragma once

#include "engine/client/client.h"
#include "engine/route/destination.h"

namespace holdfast::engine {

// `where`: that of a command which isn't a session command.
Turn TurnOf(Client* client, const Command& command, Args args, const Destination& where);
// Notes a request that is about to run, and that TurnOf has just seen.
void NoteTurn(Client* client, const Command& command, Args args, const Destination& where);
// Both, for a simple request on this partition. False, with nothing noted, unless its turn is kNow.
bool TakeSimpleTurn(Client* client, const Command& command, uint32_t partition);

}  // namespace holdfast::engine
