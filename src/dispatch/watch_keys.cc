// WATCH and UNWATCH: the watches are kept by the partition of the keys, here or elsewhere.
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "dispatch/run_at_once.h"
#include "dispatch/way_facts.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {

void UnwatchAll(Client* client) {
  client->core->forwarding().Unwatch(std::move(client->watched));
  client->watched.clear();
  client->watch_failed = false;
}

namespace {

// What a WATCH of keys in several partitions still waits for.
struct Watching {
  size_t missing = 0;
  std::string error;  // as RESP
};

// All keys are watched, or one of them can't be.
void FinishWatch(Client* client, const Watching& watching) {
  client->watch_failed |= !watching.error.empty();
  client->replies.Begin(nullptr)->append(watching.error.empty() ? "+OK\r\n" : watching.error);
  FinishReply(client);
}

// The partition, if its keys can be watched at once; null: by an operation.
Partition* FindPartitionToWatch(const Client& client, uint32_t id) {
  const Destination where{.of_keys = {id}};
  RequestFacts request = RequestFactsOf(client, where);
  request.is_pinned = true;
  request.needs_own_thread = true;
  const Way way = ChooseWay(request, NodeFactsOf(*client.core, id, where));
  if (way == Way::kRouted) return nullptr;
  return EnterPartition(client, way, id, {}, /*passes_script=*/false);
}

// The revisions come back with the answer; until then no further request is taken.
void RouteWatch(Client* client, std::vector<WatchedKey> wanted,
                std::shared_ptr<Watching> watching) {
  Core* home = client->core;
  Operation::Description description =
      Describe(*client, wanted[0].partition, PeerRequestType::kWatch);
  description.request.watched = wanted;
  client->Hold();
  description.answer = [home, id = client->id, wanted = std::move(wanted),
                        watching = std::move(watching)](const Operation&,
                                                        PeerReply outcome) mutable {
    const bool watched = outcome.error.empty() && outcome.revisions.size() == wanted.size();
    Client* owner = home->FindClient(id);
    if (owner == nullptr) {
      if (!watched) return;
      // The client is gone, and so can't end its watches itself.
      home->forwarding().Unwatch(std::move(wanted));
      return;
    }
    if (outcome.error == kReshaped) {
      std::map<uint32_t, std::vector<WatchedKey>> of_children;
      for (WatchedKey& key : wanted) {
        key.partition = home->engine().map().OfKey(key.key).id;
        of_children[key.partition].push_back(std::move(key));
      }
      watching->missing += of_children.size();
      for (auto& [child, keys] : of_children) RouteWatch(owner, std::move(keys), watching);
    } else if (watched) {
      for (size_t i = 0; i < wanted.size(); ++i) {
        wanted[i].revision = outcome.revisions[i];
        owner->AddWatched(std::move(wanted[i]));
      }
    } else {
      watching->error = outcome.TakeBytes();
    }
    owner->Release();
    if (--watching->missing > 0) return;
    FinishWatch(owner, *watching);
    owner->GateOpened();
  };
  NewOperation(*client, std::move(description))->Start();
}

}  // namespace

void WatchKeys(Client* client, Args args) {
  Engine* engine = &client->core->engine();
  std::map<uint32_t, std::vector<WatchedKey>> wanted;  // by partition
  absl::flat_hash_set<std::pair<uint32_t, std::string_view>> known;
  for (const WatchedKey& key : client->watched) known.emplace(key.db, key.key);
  for (size_t i = 1; i < args.size(); ++i) {
    if (!known.emplace(client->db, args[i]).second) continue;
    const uint32_t partition = engine->map().OfKey(args[i]).id;
    wanted[partition].push_back({client->db, std::string(args[i]), partition, 0});
  }
  auto watching = std::make_shared<Watching>();
  std::vector<std::vector<WatchedKey>> elsewhere;
  for (auto& [number, keys] : wanted) {
    Partition* const partition = FindPartitionToWatch(*client, number);
    if (partition == nullptr || partition->latches().ObstacleOfWatches(keys).has_value() ||
        !partition->IsOpen(partition->GateOfWatch(keys))) {
      elsewhere.push_back(std::move(keys));
      continue;
    }
    for (WatchedKey& key : keys) {
      key.revision = partition->Watch(key.db, key.key);
      client->AddWatched(std::move(key));
    }
  }
  watching->missing = elsewhere.size();
  if (elsewhere.empty()) return FinishWatch(client, *watching);
  for (std::vector<WatchedKey>& keys : elsewhere) RouteWatch(client, std::move(keys), watching);
}

}  // namespace holdfast::engine
