// Keeps the moves of clients apart from Gathers, so that a Gather meets each client once. They take
// turns, or overlapping Gathers would keep all clients where they are:
//
//     Gathers run ──Await──▶ further ones wait ──the last ends──▶ clients move ──▶ Gathers run
//
// Any core's thread.
#pragma once

#include <absl/container/flat_hash_set.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

#include "net/mailbox.h"

namespace holdfast::engine {

class Core;

class ClientMoves {
 public:
  // Calls `begin` on `home`, the caller's core, now or later, in the order of that core's calls.
  // EndGather has to follow.
  void BeginGather(Core* home, net::Task begin);
  void EndGather();
  // Those that wait never begin. REQUIRES: no core runs any more.
  void DropGathers() { waiting_.clear(); }

  // Calls `leave`, which takes a client from the caller's core, and has core `to` run the task that
  // it returns. False, with nothing done, during a Gather.
  bool TryMove(Core* to, absl::FunctionRef<net::Task()> leave);
  // Has the client of the caller's core flushed when no Gather runs, so that it can try again.
  void Await(Core* home, uint64_t client);

 private:
  struct Waiting {
    absl::flat_hash_set<uint64_t> clients;
    std::vector<net::Task> gathers;
  };

  // REQUIRES: the caller has the mutex.
  void CallClients();
  void EndTry();
  void BeginWaitingGathers(Core* home);

  std::mutex mutex_;  // guards all
  std::map<Core*, Waiting> waiting_;
  size_t running_gathers_ = 0;
  size_t open_tries_ = 0;  // sets of clients that wait, or have been called
};

}  // namespace holdfast::engine
