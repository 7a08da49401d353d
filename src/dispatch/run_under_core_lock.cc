#include "dispatch/run_under_core_lock.h"

#include <algorithm>
#include <string>
#include <utility>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

bool MayRunThere(const Client& client, const Request& request) {
  // These are about a group, and may have it hand over or commit: that is for its own thread.
  const Route route = request.command->route;
  if (route == Route::kPartition || route == Route::kMeta) return false;
  // What a script comes to read when this thread has left is noted for clients of that core only.
  return !RunsScript(*request.command) || !Tracking::Remembers(client);
}

// The reply in `out` from `begin` on leaves when its gate on the other core is open.
void AnswerLater(Client* client, Partition* partition, const ExecResult& result, std::string* out,
                 size_t begin) {
  std::string bytes = out->substr(begin);
  if (result.leaves_value) bytes.append(*partition->TakeLeftValue()).append("\r\n");
  client->replies.Abandon();
  const uint64_t slot = client->replies.ReserveFor(bytes.size());
  NoteReserved(client, slot);
  partition->DeliverAt(result.gate, result.is_write, {client->core->number(), client->id, slot},
                       std::move(bytes));
}

}  // namespace

Partition* LockCoreOfPartition(Client* client, uint32_t number, std::span<const Request> requests,
                               bool passes_script) {
  Core* const home = client->core;
  Engine& engine = home->engine();
  const uint32_t place = engine.map().Get(number).core;
  if (place == home->number() || !engine.Leads(number) || client->replies.pending_requests() > 0 ||
      !std::all_of(requests.begin(), requests.end(),
                   [client](const Request& request) { return MayRunThere(*client, request); })) {
    return nullptr;
  }
  CoreState* const there = home->TryLockCore(place);
  if (there == nullptr) return nullptr;
  // What is sent there is held back when too much is.
  const auto may_write = [](const Request& request) { return request.command->may_write(); };
  if (std::any_of(requests.begin(), requests.end(), may_write) && there->Overloaded()) {
    return nullptr;
  }
  Partition* const partition = there->FindPartition(number);
  const Origin origin{{home->number(), client->id, 0}, {}};
  return partition->Admit(origin, requests, passes_script).runs() ? partition : nullptr;
}

bool RunUnderCoreLock(Client* client, const Command& command, Args args, uint32_t number) {
  const Request request{&command, args, client->db};
  Partition* const partition =
      LockCoreOfPartition(client, number, {&request, 1}, command.has(kAllowBusy));
  if (partition == nullptr) return false;
  Core* const home = client->core;
  if (command.has(kBlocking)) {
    Caller caller = CallerOf(*client);
    // It may be served when this thread has left.
    if (std::exchange(caller.reader, 0) != 0) home->tracking().Remember(client, command, args);
    RunBlocking(client, partition, request, caller);
    return true;
  }
  const CoreState& there = *partition->host()->core();
  const PubSub::AfterReply after_reply(client);  // a script may come to this core's partitions
  std::string* const out = client->replies.Begin(nullptr);
  const size_t begin = out->size();
  const int64_t before_ns = there.command_ns();
  const ExecResult result = partition->Execute(request, CallerOf(*client), {}, out, true);
  home->NoteRunElsewhere(there.command_ns() - before_ns);
  if (result.suspended) {
    client->replies.Abandon();
    // It goes on without this thread, and nothing was committed yet.
    if (Tracking::Remembers(*client)) home->tracking().Remember(client, command, args);
    WaitForRun(client, partition, command, args);
  } else if (result.too_long) {
    GiveUpReply(client);
  } else if (!partition->IsOpen(result.gate)) {
    AnswerLater(client, partition, result, out, begin);
  } else {
    FinishReply(client);
    if (result.leaves_value) EndWithValue(client, partition);
  }
  WaitForAnnouncement(client, partition, result);
  return true;
}

}  // namespace holdfast::engine
