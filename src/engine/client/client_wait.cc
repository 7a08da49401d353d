#include "engine/client/client_wait.h"

#include <utility>

#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {

void KeyWait::Unblock(WaitEnd why, Found done) {
  const bool with_error = why != WaitEnd::kTimeout;
  if (unblock_distributed) {
    // A copy, since the transaction may end at once and reset the original.
    const auto unblock = unblock_distributed;
    unblock(with_error);
    return done(true);
  }
  Core* const home = client_->core;
  const ReplyAddress place{home->number(), client_->id, slot};
  const uint32_t number = partition;
  if (home->router().Unblock(number, place, with_error)) return done(true);
  Core* const there = &home->engine().CoreOf(number);
  home->Post(there->number(), [there, number, place, with_error, done = std::move(done)]() mutable {
    const bool found = there->FindPartition(number)->waits().Unblock(place, with_error);
    there->Post(place.core, [found, done = std::move(done)]() mutable { done(found); });
  });
}

void KeyWait::Cancel() {
  if (unblock_distributed) return std::exchange(unblock_distributed, nullptr)(/*with_error=*/true);
  Core* const home = client_->core;
  const ReplyAddress place{home->number(), client_->id, slot};
  if (home->router().Cancel(partition, place)) return;
  home->AtPartition(partition, [number = partition, place](Core& there) {
    there.FindPartition(number)->waits().CancelBlocked(place);
  });
}

}  // namespace holdfast::engine
