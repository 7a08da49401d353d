#include "dispatch/removed_node.h"

#include <string>
#include <vector>

#include "base/hash.h"
#include "dispatch/gather.h"
#include "dispatch/old_users.h"
#include "engine/core.h"

namespace holdfast::engine {
namespace {

bool NeedsCluster(const Command& command, Args args) {
  if (command.has(kRunsWhenRemoved)) return false;
  if (command.route != Route::kSession || AsksLeaders(command, args)) return true;
  if (!command.parent.empty()) return command.has(kSilentWhenRemoved);
  return command.has(kPubsub) || command.has(kBlocking) || command.has(kWatchesKeys) ||
         command.has(kRunsQueued);
}

// The slot of the first key; 0 without one.
uint16_t FirstSlot(const Command& command, Args args) {
  std::vector<int> positions;
  if (!FindKeys(command, args, &positions) || positions.empty()) return 0;
  return KeySlot(args[static_cast<size_t>(positions.front())]);
}

}  // namespace

bool SendAway(Client* client, const Command& command, Args args) {
  if (client->user == nullptr || !NeedsCluster(command, args)) return false;
  if (client->by_http) {
    Refuse(client, command, kNodeRemoved);
    return true;
  }
  if (!command.has(kSilentWhenRemoved)) {
    const std::string to = client->core->redirect_after_removal(*client);
    Refuse(client, command,
           to.empty() ? std::string(kNodeRemoved)
                      : "MOVED " + std::to_string(FirstSlot(command, args)) + ' ' + to);
  }
  client->close_after_reply = true;
  client->MarkDirty();
  return true;
}

void CloseListeners(Core& core) {
  std::vector<uint64_t> listeners;
  for (const auto& [id, client] : core.clients()) {
    // WAIT ends by itself, with an answer.
    const bool waits = client->wait() != nullptr && !client->wait()->is_brief;
    if (client->subscribed() || client->tracking != nullptr || client->has_feeds() ||
        client->is_fed() || waits) {
      listeners.push_back(id);
    }
  }
  for (const uint64_t id : listeners) {
    if (Client* const client = core.FindClient(id)) client->Close("this node was removed");
  }
}

}  // namespace holdfast::engine
