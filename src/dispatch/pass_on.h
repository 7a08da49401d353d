// Takes the requests that a router held for a group that has ended to its children.
//
//     of one child                  into that one's lane, as it is
//     of several                   dispatched anew by a stand-in for its client, and with it all of
//                                  that client's, so that they keep their order
//     steps, parts and questions   refused: whoever has sent them looks at the map again
//
// The client's next request waits until these have run (dispatcher.cc). Loop thread of its core.
#pragma once

#include "engine/core.h"
#include "engine/route/router.h"

namespace holdfast::engine {

void PassOn(Core& core, RoutedRequests requests);

}  // namespace holdfast::engine
