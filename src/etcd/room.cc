#include "etcd/room.h"

#include <utility>

namespace holdfast::etcd {

bool Room::TryEnter() {
  if (free_ == 0 || is_wanted()) return false;
  --free_;
  return true;
}

uint64_t Room::Await(absl::AnyInvocable<void()> read) {
  waiting_.emplace(++last_ticket_, std::move(read));
  return last_ticket_;
}

void Room::Leave(uint64_t ticket) {
  if (waiting_.erase(ticket) > 0) return;
  ++free_;
  if (!is_wanted() || next_.active()) return;
  // Not inside whatever has made the room.
  next_.Start(0, 0, [this] {
    while (free_ > 0 && is_wanted()) {
      --free_;
      waiting_.extract(waiting_.begin()).mapped()();
    }
  });
}

}  // namespace holdfast::etcd
