// The way of one request with keys: to its partition here, on another core or on another node.
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "dispatch/gather.h"
#include "dispatch/multi_partition.h"
#include "dispatch/run_under_core_lock.h"
#include "dispatch/stream_ends.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "request/once.h"

namespace holdfast::engine {

// Scripts don't count, since they may run anything. Nor does LOCKINFO: a lease counts from when the
// leader executed its grant, which a follower sees only once that is committed.
bool IsKeyRead(const Command& command) {
  return command.has(kReadonly) && !command.may_write() && !command.has(kBlocking) &&
         (command.acl & (kAclLock | kAclScripting)) == 0 &&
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

void ReadAsFollower(Client* client, const Command& command, Args args, uint32_t number) {
  Core* core = client->core;
  BlockedRequest request;
  request.address = {core->number(), client->id, client->replies.Reserve()};
  NoteReserved(client, request.address.slot);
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

// Hands the request to the router. `sent`: as it leaves this core, see Command::forward. `reply`:
// the client's place for the answer. `began_ms`: when it asked, if that was earlier.
void Forward(Client* client, const Command& command, const Command* sent, OwnedArgs args,
             uint32_t number, const ReplyAddress& reply, int64_t began_ms = 0,
             bool has_waited = false) {
  Core* core = client->core;
  std::unique_ptr<Routed> routed = MakeRouted(*client, number, PeerRequestType::kCommand);
  if ((command.acl & kAclScripting) != 0) {
    routed->request.functions_revision = core->engine().counters().functions_revision.load();
    routed->request.asks_reads = Tracking::Remembers(*client);
    if (routed->request.asks_reads) core->tracking().RememberScript(reply, *sent, args.args());
  }
  AllowRepeating(command, args.args(), routed.get());
  routed->request.commands.push_back({sent, client->db, std::move(args)});
  routed->is_write = command.may_write();
  routed->blocking = command.has(kBlocking);
  routed->reply = reply;
  routed->began_ms = began_ms;
  routed->request.has_waited = has_waited;
  core->router().Submit(std::move(routed));
}

// The same for an XREAD, which leaves with ids where it has `$` (`ends`).
void ForwardWithIds(Client* client, const Command& command, OwnedArgs args,
                    std::vector<EndPlace> ends, uint32_t number, const ReplyAddress& reply) {
  // It waits already if the question for the ids checks the types of all its keys.
  const bool has_waited = ends.size() == ends[0].id - ends[0].key;
  // A leader before kProtocolWithWaited goes by the time: never less than a millisecond.
  const int64_t began_ms = client->core->clock().MonotonicMs() - 1;
  ReplaceStreamEnds(
      client, number, reply, std::move(args), std::move(ends),
      [&command, number, reply, began_ms, has_waited](Client* asking, OwnedArgs fixed) {
        asking->key_wait.partition = number;  // a child may have got the question
        Forward(asking, command, &command, std::move(fixed), number, reply, began_ms, has_waited);
      });
}

// Leadership went away while the request was suspended: the next leader runs it.
void Repeat(Core* home, const Command& command, OwnedArgs args, uint32_t number,
            const ReplyAddress& reply, const std::optional<Once>& once) {
  Client* client = home->FindClient(reply.client);
  if (client == nullptr) return;
  const Command* sent = &command;
  if (command.forward != nullptr) {
    const std::string_view error = command.forward(*home, &sent, &args);
    if (!error.empty()) return home->Deliver(reply, "-" + std::string(error) + "\r\n");
  }
  if ((command.acl & kAclScripting) == 0 && Tracking::Remembers(*client)) {
    home->tracking().Remember(client, command, args.args());
  }
  client->once = once.has_value() ? &*once : nullptr;
  Forward(client, command, sent, std::move(args), number, reply);
  client->once = nullptr;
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
  const ReplyAddress address{client->core->number(), client->id, client->replies.Reserve()};
  NoteReserved(client, address.slot);
  client->HoldUntilReply(address.slot);
  std::optional<Once> once;
  if (client->once != nullptr) once = *client->once;
  partition->runs().WhenOver([partition, address, &command, once, home = client->core,
                              there = partition->host()->core(),
                              args = std::make_shared<OwnedArgs>(args)](
                                 const ExecResult& result, std::vector<std::string> replies) {
    if (result.may_repeat) {
      // Later, when this partition has told that it doesn't lead any more.
      there->Post(home->number(), [home, &command, args, address, once, number = partition->id()] {
        Repeat(home, command, std::move(*args), number, address, once);
      });
    } else if (!result.refusal.empty()) {
      partition->host()->Deliver(address, "-" + std::string(result.refusal) + "\r\n");
    } else if (result.too_long) {
      there->Post(home->number(), [home, id = address.client] {
        if (Client* const asked = home->FindClient(id)) asked->CloseForReply();
      });
    } else {
      partition->DeliverAt(result.gate, result.is_write, address, std::move(replies[0]));
    }
  });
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
  const ReplyAddress reply{client->core->number(), client->id, client->replies.Reserve()};
  NoteReserved(client, reply.slot);
  // Most of these requests don't wait, and need no copy of their arguments.
  client->WaitForKeys({}, partition->id(), reply.slot);
  std::string bytes;
  const ExecResult result = partition->Execute(request, caller, reply, &bytes);
  if (client->waits_for_keys() && (result.blocked || result.suspended)) {
    client->key_wait.kept_args = OwnedArgs(request.args);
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
  if (partition == nullptr || !core->router().Direct(number)) return nullptr;
  const Origin origin{{core->number(), client.id, 0}, {}};
  return partition->Admit(origin, requests, passes_script).runs() ? partition : nullptr;
}

// An XREAD that waits from `$` asks for ids first (stream_ends.h). There are four ways. At once, if
// the partition is led on this core and no earlier request has to run first. Under the core lock of
// another core of this node. As a follower's read, if the client allows that. Otherwise through the
// router, which keeps the order of requests while leaders change.
void RunOn(Client* client, const Command& command, Args args, uint32_t number) {
  Core* core = client->core;
  const Request request{&command, args, client->db};
  const bool may_block = command.has(kBlocking);
  // A node that is alone needs no ids: nobody takes over from it.
  std::vector<EndPlace> ends;
  if (core->engine().in_cluster()) ends = FindStreamEnds(command, args);
  Partition* partition = nullptr;
  if (ends.empty()) {
    partition = FindFreePartition(*client, number, {&request, 1}, command.has(kAllowBusy));
  }
  const bool direct = partition != nullptr;
  if (!direct && ends.empty() && RunUnderCoreLock(client, command, args, number)) return;
  // The keys are registered before the request is forwarded, so that a change that is committed
  // after the read is reported. Requests that this thread runs register theirs in Partition::Run.
  const bool remembers = !direct && Tracking::Remembers(*client);
  const bool is_script = (command.acl & kAclScripting) != 0;
  if (remembers && !is_script) core->tracking().Remember(client, command, args);
  if (!direct && ReadsAsFollower(*client, command, number)) {
    ReadAsFollower(client, command, args, number);
    return;
  }
  if (direct && command.may_write()) NoteWriteHere(client, number);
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
  const Command* sent = &command;
  OwnedArgs sent_args(args);
  if (command.forward != nullptr) {
    const std::string_view error = command.forward(*core, &sent, &sent_args);
    // The partition may have kept the reply to a script that is known nowhere any more.
    if (!error.empty() && client->once == nullptr) {
      Reject(client, &command, error);
      return;
    }
  }
  const ReplyAddress reply{core->number(), client->id, client->replies.Reserve()};
  NoteReserved(client, reply.slot);
  if (may_block) client->WaitForKeys(args, number, reply.slot);
  if (RunsScript(command) && core->engine().map().is_divided() && core->WhyNoNewRecords().empty()) {
    // It may come to keys of other partitions, which later requests must not change before.
    client->HoldUntilReply(reply.slot);
  }
  if (!ends.empty()) {
    ForwardWithIds(client, command, std::move(sent_args), std::move(ends), number, reply);
    return;
  }
  Forward(client, command, sent, std::move(sent_args), number, reply);
}

namespace {

// Runs a command on the meta partition, or on the one that its arguments name.
void RunOnNamedPartition(Client* client, const Command& command, Args args) {
  const Engine& engine = client->core->engine();
  const bool is_own = client->user == nullptr;  // the node itself asks, and names groups
  // WAIT asks for the end of the log even without a cluster, for replicas that are a Redis.
  if (!engine.in_cluster() && command.parent == "cluster" && !(is_own && command.name == "wait")) {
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
  const SlotMap& map = client->core->engine().map();
  if (command.route == Route::kMeta || command.route == Route::kPartition) {
    return RunOnNamedPartition(client, command, args);
  }
  if (command.route == Route::kSlot) {
    // What is no slot is refused by the handler, wherever it runs.
    uint64_t slot;
    if (!ParseUint64(args[2], &slot) || slot >= kSlots) slot = 0;
    return RunOn(client, command, args, map.OfSlot(static_cast<uint16_t>(slot)).id);
  }
  if (where.is_multi_partition() && command.route != Route::kByCursor) {
    std::vector<uint32_t> partitions = where.Partitions(map);
    if (RunsAtOnce(*client->core, command, partitions)) {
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
