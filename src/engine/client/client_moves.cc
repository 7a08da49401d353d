#include "engine/client/client_moves.h"

#include <utility>

#include "base/check.h"
#include "engine/core.h"

namespace holdfast::engine {

void ClientMoves::BeginGather(Core* home, net::Task begin) {
  {
    const std::lock_guard lock(mutex_);
    std::vector<net::Task>& earlier = waiting_[home].gathers;
    if (open_tries_ > 0 || !earlier.empty()) return earlier.push_back(std::move(begin));
    ++running_gathers_;
  }
  begin();
}

void ClientMoves::EndGather() {
  const std::lock_guard lock(mutex_);
  CHECK(running_gathers_ > 0);
  if (--running_gathers_ == 0) CallClients();
}

bool ClientMoves::TryMove(Core* to, absl::FunctionRef<net::Task()> leave) {
  const std::lock_guard lock(mutex_);
  if (running_gathers_ > 0) return false;
  // Past the outbox, so that it is in front of the work of the next Gather.
  to->PostFromAnyThread(leave());
  return true;
}

void ClientMoves::Await(Core* home, uint64_t client) {
  const std::lock_guard lock(mutex_);
  absl::flat_hash_set<uint64_t>& clients = waiting_[home].clients;
  if (clients.empty()) ++open_tries_;
  clients.insert(client);
  if (running_gathers_ == 0) CallClients();
}

void ClientMoves::CallClients() {
  for (auto& [core, waiting] : waiting_) {
    if (waiting.clients.empty()) continue;
    core->PostFromAnyThread([this, core, ids = std::exchange(waiting.clients, {})] {
      for (const uint64_t id : ids) {
        if (Client* const client = core->FindClient(id)) client->MarkDirty();
      }
      // They try at the end of this turn.
      core->Post(core->number(), [this] { EndTry(); });
    });
  }
}

void ClientMoves::EndTry() {
  const std::lock_guard lock(mutex_);
  CHECK(open_tries_ > 0);
  if (--open_tries_ > 0) return;
  for (const auto& [core, waiting] : waiting_) {
    if (waiting.gathers.empty()) continue;
    core->PostFromAnyThread([this, core] { BeginWaitingGathers(core); });
  }
}

void ClientMoves::BeginWaitingGathers(Core* home) {
  std::vector<net::Task> gathers;
  {
    const std::lock_guard lock(mutex_);
    gathers.swap(waiting_[home].gathers);
    running_gathers_ += gathers.size();
  }
  for (net::Task& begin : gathers) begin();
}

}  // namespace holdfast::engine
