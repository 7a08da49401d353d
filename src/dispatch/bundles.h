// A *bundle* is the simple requests at the end of a connection's input, when they can't all run at
// once on its core. They take one hop to the core or node that leads their partitions, as one
// operation. To routers, notes and logs it is a transaction, so it keeps the connection's order and
// survives a failover as EXEC does.
//
//     TakeBundle ──▶ Operation ──▶ Partition::RunBundle ──▶ the replies of the first requests
//
// The leader may stop after any request, or before the first. So a bundle begins when its
// connection is settled, and holds the client. Its requests stay in the input until then, and those
// without a reply are dispatched one by one.
//
// Loop thread of the client's core only.
#pragma once

#include <optional>
#include <string_view>

#include "dispatch/dispatcher.h"
#include "dispatch/look_ahead.h"
#include "engine/client/client.h"

namespace holdfast::engine {

// See PrepareSimple, whose arguments and result these are. REQUIRES: nothing special applies to the
// client.
std::optional<Dispatched> TakeBundle(Client* client, LookAhead* ahead, std::string_view input,
                                     const resp::ParserLimits& limits);

}  // namespace holdfast::engine
