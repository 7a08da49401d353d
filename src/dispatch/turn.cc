#include "dispatch/turn.h"

#include <algorithm>
#include <optional>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "dispatch/way_facts.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// A request on keys: a command, or what MULTI has queued.
struct OnKeys {
  const Destination& where;  // with one partition at least
  bool may_write = false;
  bool has_scripts = false;
  bool blocks = false;
  bool is_loose = false;  // see Operation::Description
  bool is_for_memory = false;
  bool may_join_series = true;

  uint32_t partition() const {
    return where.is_multi_partition() ? OpenRequests::kSeveral : where.of_keys.front();
  }
};

bool KeepsToItself(const Client& client, const Command& command) {
  const bool is_queued = client.in_multi && !command.has(kRunsInsideMulti);
  if (is_queued || command.has(kKeepsToItself) || command.has(kOnlyEchoes)) return true;
  return command.has(kRunsQueued) && !client.in_multi;  // it is refused
}

// Whether the logs of its partitions alone decide what the command does.
bool IsOnKeys(const Client& client, const Command& command, Args args, const Destination& where) {
  if (command.send != nullptr || ReadsPast(client, command, args)) return false;
  const bool walks_keys =
      command.route == Route::kEveryPartition || command.route == Route::kByCursor;
  return command.runs_on_keys() || (walks_keys && !where.any_key);
}

// The usual node has no database in memory, or only one partition.
uint32_t DatabasesInMemory(const Client& client) {
  const Engine& engine = client.core->engine();
  return engine.in_cluster() && engine.map().is_divided() ? engine.DatabasesInMemory() : 0;
}

OnKeys OfCommand(const Client& client, const Command& command, const Destination& where) {
  const bool has_scripts = RunsScript(command);
  return {.where = where,
          .may_write = command.may_write(),
          .has_scripts = has_scripts,
          .blocks = command.has(kBlocking),
          .is_loose = !has_scripts && !where.is_multi_partition() && IsLoose(client, &command),
          .is_for_memory = IsForDatabases(command, client.db, DatabasesInMemory(client)),
          .may_join_series = MayRunDistributed(command) && !command.has(kBlocking)};
}

OnKeys OfTransaction(const Client& client, const Destination& where) {
  const uint32_t in_memory = DatabasesInMemory(client);
  OnKeys request{.where = where, .is_for_memory = true};
  for (const QueuedCommand& one : client.queued) {
    request.may_write |= one.command->may_write();
    request.has_scripts |= RunsScript(*one.command);
    request.is_for_memory &= IsForDatabases(*one.command, one.db, in_memory);
  }
  request.is_loose =
      !request.has_scripts && !where.is_multi_partition() && IsLoose(client, nullptr);
  request.may_join_series = !HasSessionCommands(client.queued);
  return request;
}

// Calls `use` with the facts of a request on keys. Nullopt: it is none.
template <typename Use>
auto WithKeys(const Client& client, const Command& command, Args args, const Destination& where,
              Use use) -> std::optional<decltype(use(std::declval<OnKeys>()))> {
  const bool has_none = where.of_keys.empty() && !where.any_key;
  if (!command.has(kRunsQueued)) {
    if (has_none && RunsScript(command)) {
      return use(OfCommand(client, command, Destination::Of(FirstPartition(*client.core, where))));
    }
    if (has_none || !IsOnKeys(client, command, args, where)) return std::nullopt;
    return use(OfCommand(client, command, where));
  }
  Destination all = client.queued_at;
  for (const WatchedKey& watch : client.watched) all.Add(watch.partition);
  if (all.of_keys.empty() && !all.any_key) return std::nullopt;
  return use(OfTransaction(client, all));
}

bool LeadsAllAlike(const Client& client, const OnKeys& request) {
  const SlotMap& map = client.core->engine().map();
  const uint64_t family = map.Get(FirstPartition(*client.core, request.where)).standing->family();
  const auto is_alike = [&map, family](uint32_t id) {
    if (!map.Serves(id)) return false;
    const PartitionStanding& standing = *map.Get(id).standing;
    return standing.leads() && standing.family() == family;
  };
  const bool needs_all = request.where.any_key || request.has_scripts;
  return family != PartitionStanding::kGathered &&
         std::ranges::all_of(client.open.partitions.ids(), is_alike) &&
         (needs_all ? std::ranges::all_of(map.partition_ids(), is_alike)
                    : std::ranges::all_of(request.where.of_keys, is_alike));
}

// On a single node a read is never undone. Keys in memory go with their leader, so a request for
// them that runs again finds what any client may find in a cache.
bool NeedsOnlyRuns(const Client& client, const OnKeys& request) {
  if (request.is_for_memory && client.open.are_for_memory) return true;
  return !request.may_write && !client.core->engine().in_cluster();
}

// REQUIRES: the connection isn't settled.
Turn TurnOnKeys(const Client& client, const OnKeys& request) {
  const OpenRequests& open = client.open;
  const Engine& engine = client.core->engine();
  const bool have_run = client.replies.pending_requests() == 0;
  // It may go by the children of a partition that has the earlier ones.
  if (!have_run && client.map_epoch != engine.map().epoch()) return Turn::kWaits;
  // Its own messages and events would come first.
  const bool may_announce = request.has_scripts || !request.may_join_series ||
                            client.core->config().notify_key_events != 0;
  if (!client.messages.empty() && may_announce) return Turn::kWaits;
  if (client.series_bytes != 0) return request.may_join_series ? Turn::kQueues : Turn::kWaits;
  // A script may come to keys of any partition (LongRuns::ReachAll).
  if (!have_run && request.has_scripts && engine.map().is_divided()) return Turn::kWaits;
  const uint32_t id = request.partition();
  const bool has_one = id != OpenRequests::kSeveral;
  const bool follows_runs = have_run || (has_one && id == open.last);
  if (follows_runs && NeedsOnlyRuns(client, request)) return Turn::kNow;
  if (follows_runs && has_one && open.partitions.HasNoneBut(id)) return Turn::kNow;
  if (have_run && open.partitions.ids().empty()) return Turn::kNow;
  if (request.is_loose && open.are_loose) return Turn::kNow;
  // In a cluster it would share no commit with the next request anyway.
  if (request.blocks && engine.in_cluster()) return Turn::kWaits;
  if (LeadsAllAlike(client, request)) return have_run ? Turn::kCovers : Turn::kWaits;
  const bool may_queue = request.may_join_series && IsPipelined(client) && !open.has_run_here;
  return may_queue ? Turn::kQueues : Turn::kWaits;
}

void NoteOnKeys(Client* client, const OnKeys& request) {
  OpenRequests& open = client->open;
  const Engine& engine = client->core->engine();
  const uint32_t id = request.partition();
  open.are_loose &= request.is_loose;
  open.are_for_memory &= request.is_for_memory;
  // If it is undone it may have to wait for keys, which only a connection's last request can.
  open.runs_alone = request.blocks && engine.in_cluster();
  open.last = id;
  // Only the result tells the partitions of a local transaction (NoteLocalTxn).
  if (id == OpenRequests::kSeveral || client->turn == Turn::kCovers) return;
  if (!request.may_write && !engine.in_cluster()) return;
  open.partitions.Add(id);
}

// Also forgets the earlier requests if they are.
bool IsSettled(Client* client) {
  if (!client->replies.IsSettled()) return false;
  client->open.Clear();
  return true;
}

// Only an operation can wait for the end of the doubt.
bool IsBehindDoubt(const Client& client, const OnKeys& request) {
  return request.may_write && client.core->forwarding().IsInDoubt(client.id);
}

}  // namespace

Turn TurnOf(Client* client, const Command& command, Args args, const Destination& where) {
  const bool is_settled = IsSettled(client);
  if (is_settled && !client->core->forwarding().IsInDoubt(client->id)) return Turn::kNow;
  if (client->open.runs_alone) return Turn::kWaits;
  if (KeepsToItself(*client, command)) return Turn::kNow;
  const std::optional<Turn> turn = WithKeys(*client, command, args, where, [&](const OnKeys& keys) {
    const Turn in_order = is_settled ? Turn::kNow : TurnOnKeys(*client, keys);
    if (in_order == Turn::kWaits || !IsBehindDoubt(*client, keys)) return in_order;
    return client->open.has_run_here ? Turn::kWaits : Turn::kQueues;
  });
  if (turn.has_value()) return *turn;
  const bool leaves_message =
      command.publishes() && client->series_bytes == 0 && client->messages.HasRoomFor(args);
  return is_settled || leaves_message ? Turn::kNow : Turn::kWaits;
}

void NoteTurn(Client* client, const Command& command, Args args, const Destination& where) {
  if (KeepsToItself(*client, command)) return;
  if (!client->reads_copy) client->copy_permit.Revoke();
  if (command.publishes()) return;
  const auto note = [client](const OnKeys& keys) {
    NoteOnKeys(client, keys);
    return true;
  };
  if (!WithKeys(*client, command, args, where, note).has_value()) client->open.runs_alone = true;
}

bool TakeSimpleTurn(Client* client, const Command& command, uint32_t partition) {
  const bool is_settled = IsSettled(client);
  if (client->open.runs_alone) return false;
  const Destination where = Destination::Of(partition);
  const OnKeys request = OfCommand(*client, command, where);
  if (!is_settled && TurnOnKeys(*client, request) != Turn::kNow) return false;
  if (IsBehindDoubt(*client, request)) return false;
  client->copy_permit.Revoke();
  NoteOnKeys(client, request);
  return true;
}

}  // namespace holdfast::engine
