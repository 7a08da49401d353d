// Passes the requests that a router has queued for a sealed group on to the group's children.
//
//     a request for one child          goes into that child's lane unchanged
//     a request for several children   is dispatched again by a stand-in for its client, with all
//                                      of that client's requests, so that they keep their order
//     an internal step or question     is refused; its sender looks at the map again
//
// A client's next request waits until these have run (dispatcher.cc). Loop thread of the router's
// core.
#pragma once

#include "engine/core.h"
#include "engine/route/router.h"

namespace holdfast::engine {

void PassOn(Core& core, RoutedRequests requests);

}  // namespace holdfast::engine
