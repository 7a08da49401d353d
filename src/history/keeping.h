// HISTORY KEEP, which the client's node makes of small steps (types/histories.cc):
//
//     FILL … CHECK   in each partition: are all keys with the prefix strings, and small enough?
//     OPEN           in all at once: from now on they are, and their changes are recorded
//     FILL … TAKE    in each: the keys that were there get their first past value
//     READY          in all at once: the history begins here
//
// No step is long, and no partition keeps anything between them. When the node dies on the way, the
// history stays open, and another KEEP goes on with it.
//
// Loop thread of its core only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "dispatch/session_context.h"

namespace holdfast::history {

// Those that are under way on one core. They go on when their client leaves.
class Keepings {
 public:
  explicit Keepings(engine::Core* core);
  ~Keepings();

  // The handler.
  void Keep(engine::SessionContext& ctx);

 private:
  class Keeping;

  engine::Core* const core_;
  std::map<const Keeping*, std::unique_ptr<Keeping>> all_;
};

}  // namespace holdfast::history
