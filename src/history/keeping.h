// HISTORY KEEP, which the client's node makes of small steps (types/key/histories.cc):
//
//     FILL … CHECK   in each partition: are all keys with the prefix strings, and small enough?
//     OPEN           in all at once: from now on they are, and their changes are recorded
//     FILL … TAKE    in each: the keys that were there get their first past value
//     READY          in all at once: the history begins here
//
// No step is long, and no partition keeps anything between them. When the node dies on the way, the
// history stays open, and another KEEP goes on with it. When keys don't fit, ABANDON drops it.
//
// A node runs one KEEP of a prefix at a time, on one of its cores. Those that come meanwhile follow
// it together, and as a rule find nothing left to do.
//
// Loop thread of its core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "dispatch/session_context.h"
#include "engine/task.h"

namespace holdfast::history {

// Those that are under way on one core. They go on when their client leaves.
class Keepings {
 public:
  // Gives those of a core, by its number. Any thread.
  using OfCore = absl::AnyInvocable<Keepings*(uint32_t number) const>;

  Keepings(engine::Core* core, OfCore of_core);

  // The handler.
  void Keep(engine::SessionContext& ctx);

 private:
  struct Wish {
    uint32_t db = 0;
    std::string prefix;
    uint64_t ms = 0;
    uint64_t bytes = 0;

    bool operator==(const Wish&) const = default;
  };
  struct Keeping {
    Wish wish;
    std::vector<engine::ReplyAddress> addresses;  // of the requests that it answers
  };
  // By database and prefix. The first one of each line runs.
  using Lines = std::map<std::pair<uint32_t, std::string>, std::list<Keeping>>;

  void Add(const Wish& wish, const engine::ReplyAddress& address);
  // Runs one after the other, and erases the line when it is empty.
  engine::Task<> Serve(Lines::iterator line);
  // Returns the error for the client; empty: there is none.
  engine::Task<std::string> MakeHistory(Wish wish);

  engine::Core* const core_;
  const OfCore of_core_;
  Lines lines_;
  size_t count_ = 0;  // in all lines
};

}  // namespace holdfast::history
