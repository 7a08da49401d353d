// The way of one request with keys: to its partition here, on another core or on another node.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "dispatch/run_under_core_lock.h"
#include "dispatch/stream_ends.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {

// Scripts don't count, since they may run anything. Nor does LOCKINFO: a lease counts from when the
// leader executed its grant, which a follower sees only once that is committed. Nor do
// searches, which may have to delete expired keys.
bool IsKeyRead(const Command& command) {
  return command.has(kReadonly) && !command.may_write() && !command.has(kBlocking) &&
         !command.searches() && (command.acl & (kAclLock | kAclScripting)) == 0 &&
         (command.route == Route::kKeys || command.route == Route::kMultiPartition);
}

namespace {

// Whether this node answers the client's read although it doesn't lead the partition. The read must
// not overtake earlier requests of the client, unless those are such reads, too.
bool ReadsAsFollower(const Client& client, const Command& command, uint32_t partition) {
  const Engine& engine = client.core->engine();
  return (client.readonly || client.core->config().reads == Reads::kLocal) && IsKeyRead(command) &&
         !command.has(kInternal) && partition != engine.map().meta().id &&
         !engine.Leads(partition) && engine.HasCopy(partition) &&
         client.replies.open_slots() == client.follower_slots.size();
}

// The same for a read of keys in several partitions. Only `reads: local` allows that: the copies
// have no common moment at which all of them are up to date.
bool MayReadFromCopies(const Client& client, const Command& command, const Destination& where) {
  const Engine& engine = client.core->engine();
  const auto follows = [&engine](uint32_t id) { return !engine.Leads(id) && engine.HasCopy(id); };
  return client.core->config().reads == Reads::kLocal && command.route == Route::kMultiPartition &&
         IsKeyRead(command) && client.once == nullptr && client.replies.open_slots() == 0 &&
         std::ranges::all_of(where.of_keys, follows);
}

void ReadAsFollower(Client* client, const Command& command, Args args, uint32_t number) {
  Core* core = client->core;
  if (Tracking::Remembers(*client)) core->tracking().Remember(client, command, args);
  BlockedRequest request;
  request.address = {core->number(), client->id, ReserveReply(client)};
  client->follower_slots.push_back(request.address.slot);
  request.command = &command;
  request.args = OwnedArgs(args);
  request.db = client->db;
  request.caller.protocol = client->protocol;
  request.caller.no_touch = client->no_touch;
  const bool confirm = core->config().reads != Reads::kLocal;
  core->AtPartition(number, [number, confirm, request = std::move(request)](Core& there) mutable {
    there.FindPartition(number)->reads().ReadAsFollower(std::move(request), confirm);
  });
}

// A node that is alone needs no ids for `$`: no other takes over from it.
bool NeedsStreamEnds(const Client& client, const Command& command, Args args) {
  return command.has(kBlocking) && client.core->engine().in_cluster() &&
         !FindStreamEnds(command, args).empty();
}

class Announced final : public GateWaiter {
 public:
  Announced(CoreState* there, const Client& client)
      : there_(there), home_(client.core), client_(client.id) {}

  void OnGateOpen() override {
    if (there_ == home_) return GoOn(home_, client_);
    there_->Post(home_->number(), [home = home_, client = client_] { GoOn(home, client); });
  }
  void OnGateLost(bool) override { OnGateOpen(); }

 private:
  static void GoOn(Core* home, uint64_t client) {
    Client* const owner = home->FindClient(client);
    if (owner != nullptr) owner->Release();
  }

  CoreState* const there_;  // of the partition
  Core* const home_;
  const uint64_t client_;
};

}  // namespace

void WaitForRun(Client* client, Partition* partition, const Command& command, Args args) {
  const uint64_t slot = ReserveReply(client);
  const auto operation = NewOperation(
      *client, Describe(*client, partition->id(), {&command, client->db, OwnedArgs(args)}, slot));
  operation->AdoptSuspended(partition);
  HoldFor(client, operation.get());
}

void GiveUpReply(Client* client) {
  client->replies.Abandon();
  client->CloseForReply();
}

void EndWithValue(Client* client, Partition* partition) {
  SharedBytes value = partition->TakeLeftValue();
  if (client->reply_mode == ReplyMode::kOn) client->replies.EndWith(std::move(value));
}

void RunBlocking(Client* client, Partition* partition, const Request& request,
                 const Caller& caller) {
  const ReplyAddress reply{client->core->number(), client->id, ReserveReply(client)};
  // Most of these requests don't wait, and need no copy of their arguments.
  client->WaitForKeys({}, reply.slot);
  std::string bytes;
  const ExecResult result = partition->Execute(request, caller, reply, &bytes);
  if (client->waits_for_keys() && (result.blocked || result.suspended)) {
    client->key_wait.kept_args = OwnedArgs(request.args);
    Operation::Description description =
        Describe(*client, partition->id(), {request.command, request.db, {}}, reply.slot);
    NewOperation(*client, std::move(description))->AdoptBlocked(request.args);
  }
  if (result.blocked) return;
  if (result.suspended) return partition->DeliverWhenOver(reply);
  if (partition->IsOpen(result.gate)) return client->ReplyArrived(reply.slot, bytes);
  // On the client's own core the reply can wait as that of any other command, together with those
  // before it, which costs less than a delivery for each.
  const bool is_queued = partition->host()->core() == client->core &&
                         client->reply_mode == ReplyMode::kOn &&
                         client->replies.TakeBack(reply.slot);
  client->NeedsNoWait(bytes.size());
  if (!is_queued)
    return partition->DeliverAt(result.gate, result.is_write, reply, std::move(bytes));
  client->replies.Begin(partition)->append(bytes);
  FinishReply(client, partition, result);
}

void WaitForAnnouncement(Client* client, Partition* partition, const ExecResult& result) {
  if (!result.announces) return;
  client->Hold();
  Core* const core = client->core;
  CoreState* const there = partition->host()->core();
  auto waiter = std::make_unique<Announced>(there, *client);
  // On another core it is out when the reply may leave.
  const Gate gate = there == core ? result.AnnounceGate() : result.gate;
  if (!partition->IsOpen(gate)) {
    partition->WaitAt(gate, std::move(waiter));
  } else {
    core->Post(core->number(), [waiter = std::move(waiter)] { waiter->OnGateOpen(); });
  }
}

Partition* FindFreePartition(const Client& client, uint32_t number,
                             std::span<const Request> requests, bool passes_script) {
  Core* core = client.core;
  Partition* partition = core->FindPartition(number);
  // Requests that the router still has for this partition came earlier, and have to run first.
  if (partition == nullptr || client.series_bytes != 0 || !core->router().Direct(number))
    return nullptr;
  const Origin origin{{core->number(), client.id, 0}, {}};
  return partition->Admit(origin, requests, passes_script).runs() ? partition : nullptr;
}

// An XREAD that waits from `$` asks for ids first (stream_ends.h). There are four ways. At once, if
// the partition is led on this core and no earlier request has to run first. Under the core lock of
// another core of this node. As a follower's read, if the client allows that. Otherwise as an
// Operation, which keeps the order of requests while leaders change.
void RunOn(Client* client, const Command& command, Args args, uint32_t number) {
  Core* core = client->core;
  const Request request{&command, args, client->db};
  const bool may_block = command.has(kBlocking);
  const bool needs_ends = NeedsStreamEnds(*client, command, args);
  Partition* partition = nullptr;
  if (!needs_ends) {
    partition = FindFreePartition(*client, number, {&request, 1}, command.has(kAllowBusy));
  }
  const bool direct = partition != nullptr;
  if (!direct && !needs_ends && RunUnderCoreLock(client, command, args, number)) return;
  if (!direct && ReadsAsFollower(*client, command, number)) {
    ReadAsFollower(client, command, args, number);
    return;
  }
  if (direct) NoteRunHere(client, number, command.may_write());
  if (direct && !may_block) {
    // A payload is made in the buffer only when nothing else is in it.
    if (core->large_argument.buffer != nullptr) partition->BeginEntry();
    // The client may monitor its own script, or be told of commits that the request lets go on.
    const PubSub::AfterReply after_reply(client);
    std::string* out = client->replies.Begin(partition);
    const ExecResult result = partition->Execute(request, CallerOf(*client), {}, out, true);
    CHECK(!result.blocked);
    if (result.suspended) {
      client->replies.Abandon();
      WaitForRun(client, partition, command, args);
      return;
    }
    if (result.too_long) return GiveUpReply(client);
    FinishReply(client, partition, result);
    if (result.leaves_value) EndWithValue(client, partition);
    WaitForAnnouncement(client, partition, result);
    return;
  }
  if (direct) return RunBlocking(client, partition, request, CallerOf(*client));
  Operation::Description description =
      Describe(*client, number, {&command, client->db, OwnedArgs(args)}, ReserveReply(client));
  if (needs_ends) NameStreamEnds(core, &description);
  const auto operation = NewOperation(*client, std::move(description));
  if (may_block) client->WaitForKeys(args, operation->reply.slot);
  operation->Start();
  // A deferred search may come back unanswered after the next request has run.
  if (command.searches()) return HoldFor(client, operation.get());
  if (client->series_bytes != 0 || operation->IsExclusive()) GoOnOrHold(client, operation.get());
}

void RunMultiPartitionCommand(Client* client, const Command& command, Args args,
                              std::vector<uint32_t> partitions,
                              void (*when_apart)(Client*, const Command&, Args)) {
  Core* const core = client->core;
  // A request that may wait for keys needs a place for its reply at once, by which it is found.
  const uint64_t slot = command.has(kBlocking) ? ReserveReply(client) : 0;
  // A partition would make its payload around a large argument, without room for the part.
  const bool may_borrow = core->large_argument.buffer == nullptr;
  Operation::Description description =
      Describe(*client, partitions.front(),
               {&command, client->db, may_borrow ? OwnedArgs() : OwnedArgs(args)}, slot);
  description.request.type = PeerRequestType::kMultiPartitionCommand;
  description.partitions = std::move(partitions);
  description.is_pipelined &= slot == 0 && MayRunDistributed(command);
  description.answer_gated = [core](const Operation& own, Partition* first,
                                    const ExecResult& result, std::vector<std::string> replies) {
    Client* const owner = core->FindClient(own.reply.client);
    if (owner == nullptr) return;
    if (!result.refusal.empty()) {
      core->CommandRejected(*own.request.commands[0].command, result.refusal);
      replies = {PeerReply::Error(result.refusal).TakeBytes()};
    }
    if (own.reply_slot() != 0) {
      return AnswerMultiPartitionAt(owner, own.reply_slot(), result, std::move(replies[0]));
    }
    AnswerMultiPartition(owner, result, std::move(replies[0]));
    WaitForAnnouncement(owner, first, result);
  };
  if (slot == 0) {
    description.answer = [core, when_apart](const Operation& own, PeerReply reply) {
      Client* const owner = core->FindClient(own.reply.client);
      if (owner == nullptr) return;
      if (when_apart != nullptr && reply.leaders_are_apart) {
        const PeerCommand& one = own.request.commands[0];
        return when_apart(owner, *one.command, one.args.args());
      }
      if (own.reply_slot() != 0) return owner->ReplyArrived(own.reply_slot(), reply.TakeBytes());
      AnswerMultiPartition(owner, {}, reply.TakeBytes());
    };
  }
  if (NeedsStreamEnds(*client, command, args)) NameStreamEnds(core, &description);
  const auto operation = NewOperation(*client, std::move(description));
  operation->Start(may_borrow ? args : Args());
  if (slot != 0) {
    if (!operation->is_answered()) client->WaitForKeys(args, slot);
  } else if (GoOnOrHold(client, operation.get())) {
    operation->AnswerAt(ReserveReply(client));
  }
}

namespace {

// Whether the command is to run on all these partitions at one moment. Otherwise it is split, or
// refused.
bool RunsAtomically(Core& core, const Command& command, const std::vector<uint32_t>& partitions) {
  if ((command.acl & kAclScripting) != 0 && !RunsScript(command)) return false;
  if (command.has(kNeverAtomic)) return false;
  if (!core.engine().in_cluster()) return true;
  if (!core.WhyNoNewRecords().empty()) return false;
  // What only counts or lists keys isn't worth that leaders move, or stay together.
  return command.may_write() || command.route == Route::kKeys ||
         command.route == Route::kMultiPartition ||
         (core.forwarding().LeadsAll(partitions) &&
          core.engine().map().first().standing->family() == 0);
}

// Runs a command on the meta partition, or on the one that its arguments name.
void RunOnNamedPartition(Client* client, const Command& command, Args args) {
  const Engine& engine = client->core->engine();
  const bool is_own = client->user == nullptr;  // the node itself asks, and names groups
  // WAIT asks for the end of the log even without a cluster, for replicas that are a Redis.
  const bool needs_cluster = command.has(kAboutCluster) && !(is_own && command.has(kCountsCopies));
  if (needs_cluster && !engine.in_cluster()) {
    Reject(client, &command, kNoCluster);
    return;
  }
  const SlotMap& map = engine.map();
  if (command.route == Route::kMeta) return RunOn(client, command, args, map.meta().id);
  uint64_t number;
  const SlotMap::Row* row = nullptr;
  if (ParseUint64(args[2], &number)) row = is_own ? map.Find(number) : map.FindNumber(number);
  if (row != nullptr) return RunOn(client, command, args, row->id);
  Reject(client, &command, is_own ? kReshaped : "ERR Invalid partition number");
}

}  // namespace

void RunData(Client* client, const Command& command, Args args, const Destination& where) {
  if (where.of_keys.size() > 1 && MayReadFromCopies(*client, command, where) &&
      ReadFromCopies(client, command, args)) {
    return;
  }
  const SlotMap& map = client->core->engine().map();
  if (command.route == Route::kMeta || command.route == Route::kPartition) {
    return RunOnNamedPartition(client, command, args);
  }
  if (command.route == Route::kSlot) {
    return RunOn(client, command, args, PartitionOfSlotIn(map, args));
  }
  if (where.is_multi_partition() && command.route != Route::kByCursor) {
    std::vector<uint32_t> partitions = where.Partitions(map);
    if (RunsAtomically(*client->core, command, partitions)) {
      return RunMultiPartitionCommand(client, command, args, std::move(partitions));
    }
  }
  const bool has_keys = command.route == Route::kKeys || command.route == Route::kMultiPartition;
  if (!where.is_multi_partition() || (has_keys && where.of_keys.size() < 2)) {
    // Without keys any partition will do.
    RunOn(client, command, args, where.of_keys.empty() ? map.first().id : where.of_keys.front());
  } else if (!has_keys || (command.route == Route::kMultiPartition && client->once == nullptr)) {
    RunOnManyPartitions(client, command, args);
  } else {
    Reject(client, &command, kCrossSlot);
  }
}

}  // namespace holdfast::engine
