#include "dispatch/run_at_once.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "dispatch/gather.h"
#include "dispatch/turn.h"
#include "dispatch/way_facts.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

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

// Runs a request that may wait for keys.
void RunBlocking(Client* client, Way way, Partition* partition, const Request& request) {
  Caller caller = CallerOf(*client);
  if (way == Way::kHere) {
    NoteRunHere(client, partition->id(), request.command->may_write());
  } else if (std::exchange(caller.reader, 0) != 0) {
    // It may be served when this thread has left, so its keys are noted here.
    client->core->tracking().Remember(client, *request.command, request.args);
  }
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
  if (is_queued) {
    client->replies.Begin(partition)->append(bytes);
    FinishReply(client, partition, result);
  } else {
    partition->DeliverAt(result.gate, result.is_write, reply, std::move(bytes));
  }
  if (result.has_points()) {
    KeepCommand(client, request, partition->id(), /*is_multi_partition=*/false);
  }
}

// The request was suspended (partition/fiber/long_runs.h). The client's next one is taken when the
// reply is there.
void WaitForRun(Client* client, Way way, Partition* partition, const Request& request) {
  // It goes on without this thread, and nothing was committed yet.
  if (way == Way::kLockedCore && Tracking::Remembers(*client)) {
    client->core->tracking().Remember(client, *request.command, request.args);
  }
  const uint64_t slot = ReserveReply(client);
  const auto operation =
      NewOperation(*client, Describe(*client, partition->id(),
                                     {request.command, request.db, OwnedArgs(request.args)}, slot));
  operation->AdoptSuspended(partition);
  HoldFor(client, operation.get());
}

// Takes a reply out of the client's queue again, which can't wait for a gate of another core. The
// partition delivers it when the gate is open.
void AnswerLater(Client* client, Partition* partition, const ExecResult& result,
                 std::string bytes) {
  if (result.leaves_value) bytes.append(*partition->TakeLeftValue()).append("\r\n");
  client->replies.Abandon();
  const uint64_t slot = client->replies.ReserveFor(bytes.size());
  NoteReserved(client, slot);
  partition->DeliverAt(result.gate, result.is_write, {client->core->number(), client->id, slot},
                       std::move(bytes));
}

// Ends a command that has run, and doesn't block. Its reply is in `out`, from `begin` on.
[[gnu::always_inline]] inline void Conclude(Client* client, Way way, Partition* partition,
                                            const Request& request, const ExecResult& result,
                                            const std::string* out, size_t begin) {
  CHECK(!result.blocked);
  if (result.suspended) {
    client->replies.Abandon();
    return WaitForRun(client, way, partition, request);
  }
  if (result.too_long) {
    client->replies.Abandon();
    return client->CloseForReply();
  }
  if (way == Way::kLockedCore &&
      (!partition->IsOpen(result.gate) || IsKeptMuted(*client, result))) {
    AnswerLater(client, partition, result, out->substr(begin));
  } else {
    way == Way::kHere ? FinishReply(client, partition, result) : FinishReply(client);
    if (result.leaves_value) {
      SharedBytes value = partition->TakeLeftValue();
      if (client->reply_mode == ReplyMode::kOn) client->replies.EndWith(std::move(value));
    }
  }
  client->open.has_run_here = true;
  if (result.gate.point.is_set()) {
    KeepCommand(client, request, partition->id(), /*is_multi_partition=*/false);
  }
  if (result.announces) WaitForAnnouncement(client, partition, result);
}

// For a command that doesn't block. `shared` may be null.
[[gnu::always_inline]] inline void RunOnOwnCore(Client* client, Partition* partition,
                                                const Request& request, const Caller& caller,
                                                SharedWork* shared) {
  NoteRunHere(client, partition->id(), request.command->may_write());
  // A payload is made in the buffer only when nothing else is in it.
  if (client->core->large_argument.buffer != nullptr) partition->BeginEntry();
  // The client may monitor its own script, or be told of commits that the request lets go on.
  const PubSub::AfterReply after_reply(client);
  std::string* const out = client->replies.Begin(partition);
  const size_t begin = out->size();
  const ExecResult result =
      partition->Execute(request, caller, {}, out, /*may_leave_value=*/true, shared);
  Conclude(client, Way::kHere, partition, request, result, out, begin);
}

// The same under the lock of another core.
void RunOnLockedCore(Client* client, Partition* partition, const Request& request,
                     const Caller& caller, SharedWork* shared) {
  const CoreState& there = *partition->host()->core();
  const PubSub::AfterReply after_reply(client);  // a script may come to this core's partitions
  std::string* const out = client->replies.Begin(nullptr);
  const size_t begin = out->size();
  const int64_t before_ns = there.command_ns();
  const ExecResult result =
      partition->Execute(request, caller, {}, out, /*may_leave_value=*/true, shared);
  client->core->NoteRunElsewhere(there.command_ns() - before_ns);
  Conclude(client, Way::kLockedCore, partition, request, result, out, begin);
}

// Null: the core is busy, or takes no further writes now.
CoreState* LockCoreFor(Core* home, uint32_t id, std::span<const Request> requests) {
  const uint32_t number = home->engine().map().Get(id).core;
  CHECK(number != home->number());
  CoreState* const there = home->TryLockCore(number);
  if (there == nullptr) return nullptr;
  // Writes that go there as messages are held back while the core is overloaded.
  const auto may_write = [](const Request& request) { return request.command->may_write(); };
  return std::ranges::any_of(requests, may_write) && there->Overloaded() ? nullptr : there;
}

[[gnu::always_inline]] inline Partition* EnterAt(const Client& client, bool is_here, uint32_t id,
                                                 std::span<const Request> requests,
                                                 bool passes_script) {
  Core* const home = client.core;
  const CoreState* const owner = is_here ? home : LockCoreFor(home, id, requests);
  if (owner == nullptr) return nullptr;
  Partition* const partition = owner->FindPartition(id);
  if (requests.size() == 1 && partition->IsClearFor(requests[0])) return partition;
  const Origin origin{{home->number(), client.id, 0}, {}};
  return partition->Admit(origin, requests, passes_script).runs() ? partition : nullptr;
}

}  // namespace

Partition* EnterPartition(const Client& client, Way way, uint32_t id,
                          std::span<const Request> requests, bool passes_script) {
  CHECK(way == Way::kHere || way == Way::kLockedCore);
  return EnterAt(client, way == Way::kHere, id, requests, passes_script);
}

bool RunAtOnce(Client* client, Way way, uint32_t id, const Request& request) {
  Partition* const partition =
      EnterPartition(*client, way, id, {&request, 1}, request.command->has(kAllowBusy));
  if (partition == nullptr) return false;
  if (request.command->has(kBlocking)) {
    RunBlocking(client, way, partition, request);
  } else if (way == Way::kHere) {
    RunOnOwnCore(client, partition, request, CallerOf(*client), /*shared=*/nullptr);
  } else {
    RunOnLockedCore(client, partition, request, CallerOf(*client), /*shared=*/nullptr);
  }
  return true;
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

// ---- Together

bool SimpleRun::TakeTurn(const LookAhead::Parsed& parsed) {
  const uint32_t id = PartitionOf(client_->core->engine().map(), parsed);
  const Command& command = *parsed.simple;
  if (&command == command_ && id == id_) return true;
  // Behind a write in its partition, a command has its turn, and adds nothing.
  const bool is_noted = command_ != nullptr && id == id_ && has_written_;
  if (!is_noted && !TakeSimpleTurn(client_, command, id)) return false;
  has_written_ = is_noted || command.may_write();
  command_ = &command;
  id_ = id;
  is_together_ = Choose();
  return true;
}

bool SimpleRun::Choose() {
  const Destination where = Destination::Of(id_);
  RequestFacts facts = RequestFactsOf(*client_, where);
  facts.command = command_;
  facts.is_simple = true;
  facts.needs_own_thread = NeedsOwnThread(*client_, *command_);
  const NodeFacts node = NodeFactsOf(*client_->core, id_, where);
  is_here_ = node.is_on_this_core;
  return ChooseWay(facts, node) == Way::kTogether;
}

bool SimpleRun::Run(const LookAhead::Parsed& parsed) {
  Core* const core = client_->core;
  const Request request{parsed.simple, parsed.args, client_->db};
  Partition* const partition = is_together_ ? EnterAt(*client_, is_here_, id_, {&request, 1},
                                                      request.command->has(kAllowBusy))
                                            : nullptr;
  if (partition == nullptr) {
    const std::optional<Way> failed = is_together_ ? std::optional(Way::kTogether) : std::nullopt;
    RunCommand(client_, *request.command, request.args, Destination::Of(id_), failed);
    return false;
  }
  if (!caller_.has_value()) caller_ = CallerOf(*client_);
  ++core->stats()->simple_requests;
  shared_.key = &parsed.key;
  if (is_here_) {
    RunOnOwnCore(client_, partition, request, *caller_, &shared_);
  } else {
    ahead_->Prefetch(*partition->host()->core());
    shared_.clock_ns = 0;  // it may have waited for the lock
    RunOnLockedCore(client_, partition, request, *caller_, &shared_);
  }
  return !client_->is_held() && !client_->closing;
}

}  // namespace holdfast::engine
