#include "dispatch/copy_reads.h"

#include <algorithm>

#include "dispatch/gather.h"
#include "dispatch/way_facts.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// Eviction and key events are the leader's, and need to know of reads.
bool LeaderCountsReads(const Config& config, uint32_t db) {
  using enum MaxmemoryPolicy;
  const MaxmemoryPolicy policy = config.PolicyOf(config.RankOf(db, /*is_in_memory=*/false));
  const bool evicts_by_use = policy == kAllkeysLru || policy == kVolatileLru ||
                             policy == kAllkeysLfu || policy == kVolatileLfu;
  return evicts_by_use || (config.notify_key_events & kKeyMissEvents) != 0;
}

// Whether a permit is worth asking for, as far as the client goes. Only a session can wait for one.
bool WantsPermit(Client* client) {
  const Core& core = *client->core;
  if (!core.engine().in_cluster() || client->fd < 0 || client->once != nullptr) return false;
  if (core.config().reads == Reads::kLocal || core.draining()) return false;
  if ((core.engine().DatabasesInMemory() >> client->db & 1) != 0) return false;
  if (!client->readonly && LeaderCountsReads(core.config(), client->db)) return false;
  return client->replies.IsSettled();
}

bool Follows(const Core& core, uint32_t id) {
  const SlotMap& map = core.engine().map();
  if (!map.Serves(id)) return false;
  const PartitionStanding& standing = *map.Get(id).standing;
  return standing.has_copy() && !standing.leads() && standing.leader() != raft::kNoNode;
}

bool IsReadForCopy(const Client& client, const Command& command) {
  return client.readonly ? IsKeyRead(command) && !command.has(kInternal) : IsPlainRead(command);
}

bool IsForCopy(const Client& client, const Command& command, Args args) {
  if (RunsScript(command)) {
    // What a script reads is noted only where it is led. This node may lack a function's last code.
    if (client.tracking != nullptr || command.script == ScriptSource::kFunction) return false;
    return !RequestMayWrite(client.core, command, args);
  }
  return IsReadForCopy(client, command) && !ReadsPast(client, command, args);
}

bool IsQueueForCopy(const Client& client) {
  const auto reads = [](const QueuedCommand& one) { return IsPlainRead(*one.command); };
  return !client.multi_failed && !client.watch_failed && client.watched.empty() &&
         std::ranges::all_of(client.queued, reads);
}

void AskPartition(const Client& client, uint32_t id) {
  const Patience patience = client.readonly ? Patience::kLong : Patience::kBrief;
  Core* const home = client.core;
  const auto ask = [home, id, patience, asking = client.id](CoreState& there) {
    there.FindPartition(id)->reads().WhenCurrent(
        patience, [&there, home, id, asking](bool is_current) {
          const auto tell = [id, asking, is_current](Core& core) {
            Client* const owner = core.FindClient(asking);
            if (owner == nullptr) return;
            owner->copy_permit.Answer(id, is_current);
            if (owner->copy_permit.is_answered()) core.ResumeLater(owner);
          };
          if (&there == home) return there.AtOwner(tell);
          there.Post(home->number(), [home, tell] { tell(*home); });
        });
  };
  // Under the lock, the round can be shared with those of other cores.
  const uint32_t core = home->engine().map().Get(id).core;
  CoreState* const locked = core == home->number() ? nullptr : home->TryLockCore(core);
  locked != nullptr ? ask(*locked) : home->AtPartition(id, ask);
}

// `ids`: the next request's partition comes first.
CopyUse AskForPermit(Client* client, std::span<const uint32_t> ids) {
  CopyPermit& permit = client->copy_permit;
  if (permit.Has(ids.front())) return CopyUse::kNow;
  if (permit.is_refused()) return CopyUse::kNone;
  permit.Ask(ids.size());
  for (const uint32_t id : ids) AskPartition(*client, id);
  return permit.is_asked() ? CopyUse::kWaits : CopyUse::kNone;
}

// Null: the map has changed while this thread waited for the lock.
Partition* EnterCopy(Core* home, uint32_t id) {
  const uint32_t core = home->engine().map().Get(id).core;
  if (core != home->number()) home->LockCores({&core, 1});
  return home->engine().map().Serves(id) ? home->engine().core(core).FindPartition(id) : nullptr;
}

Caller CallerAtCopy(const Client& client) {
  Caller caller = CallerOf(client);
  caller.reader = 0;  // see Remember
  return caller;
}

void Remember(Client* client, const Request& request) {
  if (!Tracking::Remembers(*client)) return;
  client->core->tracking().Remember(client, *request.command, request.args);
}

bool ReadAndReply(Client* client, Partition* copy, const Request& request, const Caller& caller,
                  SharedWork* shared) {
  const bool is_answered = copy->ReadCopy(request, caller, client->replies.Begin(nullptr), shared);
  is_answered ? FinishReply(client) : client->replies.Abandon();
  return is_answered;
}

}  // namespace

// ---- The permit

CopyUse AskForCopy(Client* client, const Command& command, Args args, const Destination& where) {
  const bool is_exec = client->in_multi && command.has(kRunsQueued);
  if (client->in_multi && !is_exec) return CopyUse::kNone;
  const Destination& keys = is_exec ? client->queued_at : where;
  if (keys.any_key || keys.of_keys.size() != 1) return CopyUse::kNone;
  if (!Follows(*client->core, keys.of_keys.front())) return CopyUse::kNone;
  const bool only_reads = is_exec ? IsQueueForCopy(*client) : IsForCopy(*client, command, args);
  if (!only_reads || !WantsPermit(client)) return CopyUse::kNone;
  return AskForPermit(client, keys.of_keys);
}

CopyUse AskForCopy(Client* client, const LookAhead& ahead) {
  const SlotMap& map = client->core->engine().map();
  absl::InlinedVector<uint32_t, 4> ids{PartitionOf(map, ahead.front())};
  const bool is_first_for_copy =
      Follows(*client->core, ids.front()) && IsReadForCopy(*client, *ahead.front().simple);
  if (!is_first_for_copy || !WantsPermit(client)) return CopyUse::kNone;
  if (client->copy_permit.Has(ids.front())) return CopyUse::kNow;
  // Copies are current as of different moments.
  const bool may_mix = IsLoose(*client, nullptr);
  const Command* known = ahead.front().simple;
  for (const LookAhead::Parsed& request : ahead.rest()) {
    if (request.simple == nullptr) break;
    const uint32_t id = PartitionOf(map, request);
    const bool is_new = !std::ranges::contains(ids, id);
    const bool fits = (request.simple == known || IsReadForCopy(*client, *request.simple)) &&
                      (!is_new || (may_mix && Follows(*client->core, id)));
    if (!fits) {
      // The leader is needed anyway, and gets them all in one hop.
      if (!client->readonly) return CopyUse::kNone;
      break;
    }
    known = request.simple;
    if (is_new) ids.push_back(id);
  }
  return AskForPermit(client, ids);
}

// ---- Reading

bool ReadCopy(Client* client, uint32_t id, const Request& request) {
  Remember(client, request);
  Partition* const copy = EnterCopy(client->core, id);
  const PubSub::AfterReply after_reply(client);  // it may monitor its own script
  const bool is_answered =
      copy != nullptr && ReadAndReply(client, copy, request, CallerAtCopy(*client), nullptr);
  if (!is_answered) client->copy_permit.Refuse();
  return is_answered;
}

bool ReadCopy(Client* client, uint32_t id, std::span<const Request> requests,
              std::vector<std::string>* replies) {
  for (const Request& request : requests) Remember(client, request);
  Partition* const copy = EnterCopy(client->core, id);
  const bool is_answered =
      copy != nullptr && copy->ReadCopy(requests, CallerAtCopy(*client), replies);
  if (!is_answered) client->copy_permit.Refuse();
  return is_answered;
}

Taken ReadSimpleFromCopy(Client* client, LookAhead* ahead, uint32_t most) {
  Core* const core = client->core;
  const uint32_t id = PartitionOf(core->engine().map(), ahead->front());
  if (!client->copy_permit.Has(id) || !client->replies.IsSettled()) return {};
  Partition* const copy = EnterCopy(core, id);
  if (copy == nullptr) return {};
  ahead->Prefetch(*copy->host()->core());
  const Caller caller = CallerAtCopy(*client);
  const size_t most_reply_bytes = client->replies.bytes() + kMostRunReplyBytes;
  const int64_t before_ns = copy->host()->core()->command_ns();
  const Command* known = nullptr;
  SharedWork shared;
  Taken taken;
  while (!ahead->empty() && taken.requests < most && client->replies.bytes() < most_reply_bytes) {
    const LookAhead::Parsed& parsed = ahead->front();
    if (parsed.simple == nullptr || !copy->Owns(parsed.key.slot)) break;
    if (parsed.simple != known && !IsReadForCopy(*client, *parsed.simple)) break;
    known = parsed.simple;
    const Request request{parsed.simple, parsed.args, client->db};
    if (!IsAllowed(*client, request)) break;
    shared.key = &parsed.key;
    if (!ReadAndReply(client, copy, request, caller, &shared)) {
      client->copy_permit.Refuse();
      break;
    }
    NoteTaken(client, *request.command, request.args);
    ++taken.requests;
    taken.bytes += parsed.bytes;
    ahead->Pop();
  }
  if (copy->host() != core) core->NoteRunElsewhere(copy->host()->core()->command_ns() - before_ns);
  return taken;
}

}  // namespace holdfast::engine
