// Bounds the memory of answers: a read runs when it has a place, and keeps that until its answer
// has all but left. Loop thread of one core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <map>

#include "net/event_loop.h"

namespace holdfast::etcd {

class Room {
 public:
  Room(net::EventLoop* loop, size_t places) : free_(places), next_(loop) {}

  // Takes a place, if one is free and nobody waits for it.
  [[nodiscard]] bool TryEnter();
  // Runs `read` once it has a place. Returns a ticket for Leave.
  uint64_t Await(absl::AnyInvocable<void()> read);
  // Gives a place back, or the wait for one up. `ticket`: 0 after TryEnter.
  void Leave(uint64_t ticket);
  bool is_wanted() const { return !waiting_.empty(); }

 private:
  size_t free_;
  std::map<uint64_t, absl::AnyInvocable<void()>> waiting_;  // by ticket
  uint64_t last_ticket_ = 0;
  net::Timer next_;
};

}  // namespace holdfast::etcd
