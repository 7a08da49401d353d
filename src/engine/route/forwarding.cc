#include "engine/route/forwarding.h"

#include <absl/container/inlined_vector.h>

#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "partition/run_request.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// EpochGuard's sources are other nodes' links, by client number, and cores.
uint64_t CoreSource(uint32_t core) { return (uint64_t{1} << 63) | core; }

PeerReply NotLeader() {
  PeerReply reply;
  reply.outcome = PeerOutcome::kNotLeader;
  return reply;
}

}  // namespace

Forwarding::Forwarding(Core* core) : core_(core), router_(this), server_(core) {}

void Forwarding::SetLinks(PeerLinks* links) {
  links_ = links;
  server_.SetLinks(links);
}

// ---- From the core

void Forwarding::OnItem(uint64_t link, transport::ItemKind kind, std::string_view bytes) {
  Status status;
  switch (kind) {
    case transport::ItemKind::kRequest:
      status = server_.OnRequest(link, bytes);
      break;
    case transport::ItemKind::kReply:
      status = router_.OnReply(link, bytes);
      break;
    case transport::ItemKind::kCancel:
      status = server_.OnCancel(link, bytes);
      break;
    default:
      return;
  }
  if (status.ok()) return;
  LogWarning("link to another node: {}", status.message());
  links_->Close(link, status);
}

void Forwarding::OnLinkDown(uint64_t link) {
  server_.LinkDown(link);
  router_.LinkDown(link);
}

void Forwarding::LeaderChanged(uint32_t partition, bool leads) {
  if (!leads) core_->GivePeersBack(partition);
  router_.LeaderChanged(partition);
}

int64_t Forwarding::Tick() {
  const int64_t wish = router_.Tick();
  if (!replies_wait_) return wish;
  const int64_t soon_ms = NowMs() + Router::kRetryMs;
  return wish == 0 ? soon_ms : std::min(wish, soon_ms);
}

void Forwarding::Deliver(const ReplyAddress& place, std::string bytes) {
  PeerReply reply = PeerReply::Bytes(std::move(bytes));
  reply.id = place.slot;
  server_.Reply(place.client, std::move(reply));
}

void Forwarding::Requeue(uint32_t partition, BlockedRequest request) {
  const ReplyAddress place = request.address;
  Client* client = core_->FindClient(place.client);
  if (client == nullptr) {
    // It only waited here. The node that sent it knows the arguments that the client sent.
    PeerReply reply;
    reply.outcome = PeerOutcome::kLostRead;
    reply.executed = false;  // 0.2.0 neither says so nor looks at it
    reply.id = place.slot;
    server_.Reply(place.client, std::move(reply));
    return;
  }
  const bool blocking = client->WaitsForKeysAt(place.slot);
  if (!blocking && !client->TakeFollowerSlot(place.slot)) return;
  // Its user has lost the right while it was on its way here: Client::ReplyArrived knows the words.
  if (blocking && client->is_revoked()) {
    return client->ReplyArrived(place.slot, PeerReply::Error(kUnblocked).TakeBytes());
  }
  std::unique_ptr<Routed> routed = MakeRouted(*client, partition, PeerRequestType::kCommand);
  routed->request.no_touch = request.caller.no_touch;
  routed->request.protocol = request.caller.protocol;
  routed->request.once = request.once;
  AllowRepeating(*request.command, request.args.args(), routed.get());
  routed->request.commands.push_back({request.command, request.db, std::move(request.args)});
  routed->is_write = request.command->may_write();
  routed->blocking = routed->request.has_waited = blocking;
  routed->reply = place;
  routed->sent_ms = NowMs();
  // Its place in the line doesn't depend on how long it takes between cores.
  routed->began_ms = (blocking ? request.began_ms : routed->sent_ms) - request.caller.waited_ms;
  routed->deadline_ms = routed->sent_ms + RetryTimeoutMs();
  if (blocking) {
    router_.TakeBack(std::move(routed));
  } else {
    router_.Submit(std::move(routed));
  }
}

void Forwarding::SendTxnMessage(uint32_t partition, TxnMessage message,
                                absl::AnyInvocable<void(PeerReply)> done) {
  auto routed = std::make_unique<Routed>();
  const auto* const commit = std::get_if<TxnCommit>(&message.step);
  routed->is_write = commit != nullptr && commit->writes();
  routed->blocking = std::holds_alternative<TxnWait>(message.step);
  routed->reply = {core_->number(), 0, 0};
  routed->request.partition = partition;
  routed->request.type = PeerRequestType::kDistributed;
  AppendFixed64(&routed->request.address, message.id.first);
  routed->request.txn = std::make_shared<const TxnMessage>(std::move(message));
  routed->answer = [core = core_, done = std::move(done)](PeerReply reply) mutable {
    core->Post(core->number(), [done = std::move(done), reply = std::move(reply)]() mutable {
      done(std::move(reply));
    });
  };
  // The sender may be in the middle of something in a partition of this core.
  if (core_->FindPartition(partition) == nullptr) return router_.Submit(std::move(routed));
  core_->Post(core_->number(),
              [this, routed = std::move(routed)]() mutable { router_.Submit(std::move(routed)); });
}

void Forwarding::SendUnwatch(uint32_t partition, std::vector<WatchedKey> watched) {
  auto routed = std::make_unique<Routed>();
  routed->request.partition = partition;
  routed->request.type = PeerRequestType::kUnwatch;
  routed->request.watched = std::move(watched);
  routed->answer = [](const PeerReply&) {};
  router_.Submit(std::move(routed));
}

// ---- On the partition's core

namespace {

Admission Admit(Partition& partition, const Origin& origin, const PeerRequest& request) {
  if (request.txn != nullptr) return partition.participant().Admit(origin, *request.txn);
  absl::InlinedVector<Request, 1> requests;
  for (const PeerCommand& one : request.commands) {
    requests.push_back({one.command, one.args.args(), one.db});
  }
  const bool passes_script =
      request.type == PeerRequestType::kCommand && request.commands[0].command->has(kAllowBusy);
  return partition.Admit(origin, requests, passes_script);
}

}  // namespace

std::string Forwarding::WhyRevoked(const PeerRequest& request) const {
  return core_->access().WhyRevoked(request.acl_user, request.acl_revision, request.commands);
}

void Forwarding::RunFor(uint32_t home, std::unique_ptr<Routed> routed) {
  const PeerRequest& request = routed->request;
  Partition* partition = core_->FindPartition(request.partition);
  // Steps of distributed transactions are of no client, and keep their order by their address.
  const Origin origin{routed->reply, request.txn != nullptr ? std::string_view(request.address)
                                                            : std::string_view()};
  if (Admission admission = Admit(*partition, origin, request); admission.waits()) {
    HeldCharge charge(&core_->engine().held_bytes(home), request.MemoryBytes());
    auto again = [this, home, routed = std::move(routed)]() mutable {
      RunFor(home, std::move(routed));
    };
    partition->Hold(std::move(admission), {origin.place, std::move(again), std::move(charge)});
    return;
  }
  // A request of this core needs no epoch: it waits nowhere but in this partition, so it can't
  // overtake one that was refused.
  const bool admitted = home == core_->number()
                            ? partition->ready()
                            : guard_.Admit(CoreSource(home), request.partition, request.epoch,
                                           partition->ready_period());
  if (!admitted) {
    Return(home, std::move(routed), NotLeader());
    return;
  }
  // It may have waited here.
  if (std::string why = WhyRevoked(request); !why.empty()) {
    return Return(home, std::move(routed), PeerReply::Error(why));
  }
  if (routed->blocking && request.waited_ms > 0)
    routed->request.waited_ms = NowMs() - routed->began_ms;
  RunRequest(partition, request, origin,
             [this, home, routed = std::move(routed)](PeerReply reply) mutable {
               Return(home, std::move(routed), std::move(reply));
             });
}

void Forwarding::Return(uint32_t home, std::unique_ptr<Routed> routed, PeerReply reply) {
  if (home == core_->number()) {
    Conclude(std::move(routed), std::move(reply));
    return;
  }
  Forwarding* there = &core_->engine().core(home).forwarding();
  core_->Post(home, [there, routed = std::move(routed), reply = std::move(reply)]() mutable {
    there->Conclude(std::move(routed), std::move(reply));
  });
}

void Forwarding::Conclude(std::unique_ptr<Routed> routed, PeerReply reply) {
  if (reply.outcome == PeerOutcome::kDone) {
    Answer(std::move(routed), std::move(reply));
  } else if (routed->blocking && core_->FindClient(routed->reply.client) == nullptr) {
    // Its client has left while it was between two cores, where nothing could cancel it.
    Answer(std::move(routed), PeerReply());
  } else if (!Router::MayGoOn(routed.get(), reply.outcome)) {
    Answer(std::move(routed), PeerReply::Error(kInDoubt));
  } else {
    router_.TakeBack(std::move(routed));
  }
}

void Forwarding::RunForPeer(uint32_t home, uint64_t caller, PeerRequest request) {
  Partition* partition = core_->FindPartition(request.partition);
  const uint64_t id = request.id;
  const Origin origin{{home, caller, id}, request.address};
  if (Admission admission = Admit(*partition, origin, request); admission.waits()) {
    // Not charged to this node: the other one bounds what it has under way here.
    auto again = [this, home, caller, request = std::move(request)]() mutable {
      RunForPeer(home, caller, std::move(request));
    };
    partition->Hold(std::move(admission), {origin.place, std::move(again)});
    return;
  }
  if (!guard_.Admit(caller, request.partition, request.epoch, partition->ready_period())) {
    PeerReply refusal = NotLeader();
    refusal.id = id;
    ReplyToPeer(home, caller, std::move(refusal));
    return;
  }
  if (std::string why = WhyRevoked(request); !why.empty()) {
    PeerReply refusal = PeerReply::Error(why);
    refusal.id = id;
    return ReplyToPeer(home, caller, std::move(refusal));
  }
  RunRequest(partition, request, origin, [this, home, caller, id](PeerReply reply) {
    reply.id = id;
    ReplyToPeer(home, caller, std::move(reply));
  });
}

void Forwarding::ReplyToPeer(uint32_t home, uint64_t caller, PeerReply reply) {
  if (home == core_->number()) {
    server_.Reply(caller, std::move(reply));
    return;
  }
  Forwarding* there = &core_->engine().core(home).forwarding();
  core_->Post(home, [there, caller, reply = std::move(reply)]() mutable {
    there->server_.Reply(caller, std::move(reply));
  });
}

void Forwarding::CancelForPeer(const ReplyAddress& place, const PeerCancel& cancel) {
  Partition* partition = core_->FindPartition(cancel.partition);
  if (cancel.mode != PeerCancelMode::kGone) {
    partition->waits().Unblock(place, cancel.mode == PeerCancelMode::kError);
    return;
  }
  if (!partition->waits().CancelBlocked(place)) return;
  // The client is gone, but its node has to know that the request isn't outstanding any more.
  PeerReply reply;
  reply.id = cancel.id;
  ReplyToPeer(place.core, place.client, std::move(reply));
}

void Forwarding::PeerGone(uint64_t caller, const std::vector<WatchedKey>& watched) {
  guard_.Forget(caller);
  for (const auto& partition : core_->partitions()) partition->waits().CancelBlockedOf(caller);
  for (const WatchedKey& key : watched) {
    core_->FindPartition(key.partition)->Unwatch(key.db, key.key);
  }
}

// ---- RouterHost

int64_t Forwarding::NowMs() const { return core_->clock().MonotonicMs(); }

int64_t Forwarding::WallMs() const { return core_->clock().WallMs(); }

int64_t Forwarding::RetryTimeoutMs() const { return core_->config().cluster_retry_timeout_ms; }

bool Forwarding::Leads(uint32_t partition) const { return core_->engine().Leads(partition); }

raft::NodeId Forwarding::LeaderOf(uint32_t partition) const {
  const raft::NodeId leader = core_->engine().LeaderOf(partition);
  // This node was elected, but isn't ready yet: for the moment there is no leader.
  return leader == core_->engine().identity().node_id ? raft::kNoNode : leader;
}

bool Forwarding::IsSealed(uint32_t partition) const {
  return core_->engine().map().IsSealed(partition);
}

void Forwarding::PassOn(RoutedRequests requests) {
  core_->engine().host().PassOn(*core_, std::move(requests));
}

uint64_t Forwarding::LinkTo(raft::NodeId node) const {
  return links_ == nullptr ? 0 : links_->LinkTo(node);
}

bool Forwarding::Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
                      uint64_t client) {
  return links_ != nullptr && links_->Send(link, kind, bytes, client);
}

uint16_t Forwarding::ProtocolOf(uint64_t link) const {
  return links_ == nullptr ? 0 : links_->ProtocolOf(link);
}

bool Forwarding::PeerLives(uint64_t link) const {
  const int64_t ms = std::max(Router::kAbandonMs, 2 * core_->config().heartbeat_interval_ms);
  return links_ != nullptr && links_->PeerLives(link, ms);
}

uint64_t Forwarding::AuthorNode() const { return core_->engine().author_node(); }

size_t Forwarding::MaxItemBytes() const { return links_ == nullptr ? 0 : links_->max_item_bytes(); }

void Forwarding::RunHere(std::unique_ptr<Routed> routed) {
  const uint32_t home = core_->number();
  const uint32_t partition = routed->request.partition;
  core_->AtPartition(partition, [home, routed = std::move(routed)](Core& there) mutable {
    there.forwarding().RunFor(home, std::move(routed));
  });
}

void Forwarding::Fence(uint32_t partition) {
  Engine* engine = &core_->engine();
  const uint32_t home = core_->number();
  const uint32_t target = engine->map().Get(partition).core;
  core_->Post(target, [engine, home, target, partition] {
    engine->core(target).Post(home, [engine, home, partition] {
      engine->core(home).forwarding().router().Fenced(partition);
    });
  });
}

void Forwarding::CatchUp(uint32_t partition, absl::AnyInvocable<void()> then) {
  Engine* engine = &core_->engine();
  const uint32_t home = core_->number();
  const uint32_t target = engine->map().Get(partition).core;
  core_->Post(target, [engine, home, target, partition, then = std::move(then)]() mutable {
    Core& there = engine->core(target);
    Partition* const own = there.FindPartition(partition);
    auto tell = [&there, home, then = std::move(then)]() mutable {
      there.Post(home, std::move(then));
    };
    if (engine->map().Find(partition) == nullptr || engine->map().IsSealed(partition)) {
      there.tracking().EverythingChanged();
      tell();
    } else if (own->has_copy() || !there.AllRead(kProtocolWithPlans)) {
      own->reads().CatchUp(std::move(tell));
    } else {
      there.change_polls().CatchUp(partition, std::move(tell));
    }
  });
}

// Clients that track keys are told of a change before the client that made it is answered. On the
// leader's node that is so by itself. Here the answer to a write has to wait until this node has
// the change.
void Forwarding::Answer(std::unique_ptr<Routed> routed, PeerReply reply) {
  const uint32_t partition = routed->request.partition;
  router_.NoteExecuted(*routed);
  if (Router::IsUnclear(*routed, reply)) reply = PeerReply::Error(kInDoubt);
  reply.may_be_done = routed->is_write && Router::MayBeDone(*routed);
  // A leader that is lost can't say that the request has waited there: see
  // MultiPartitionRun::Return.
  if (routed->lost && reply.IsNotColocated()) reply.executed = false;
  if (!routed->is_write || Leads(partition) ||
      core_->engine().counters().tracking_clients.load() == 0) {
    GiveAnswer(routed.get(), std::move(reply));
    return;
  }
  if (routed->blocking) {
    if (Client* client = core_->FindClient(routed->reply.client))
      client->key_wait.reply_is_late = true;
  }
  CatchUp(partition, [this, routed = std::move(routed), reply = std::move(reply)]() mutable {
    GiveAnswer(routed.get(), std::move(reply));
  });
}

void Forwarding::GiveAnswer(Routed* routed, PeerReply reply) {
  if (routed->request.asks_reads) {
    const PeerCommand& script = routed->request.commands[0];
    core_->tracking().ScriptAnswered(routed->reply, *script.command, script.args.args(),
                                     reply.read_nothing);
  }
  if (routed->answer) {
    routed->answer(std::move(reply));
  } else if (Client* client = core_->FindClient(routed->reply.client)) {
    if (reply.too_long) return client->CloseForReply();
    client->NoteLateRequest(reply.took_ns);
    client->ReplyArrived(routed->reply.slot, reply.TakeBytes());
  }
}

uint64_t* Forwarding::LastWrite(const Routed& routed) {
  Client* const client = core_->FindClient(routed.reply.client);
  return client == nullptr ? nullptr : &client->last_writes[routed.request.partition];
}

void Forwarding::WakeAt(int64_t at_ms) { core_->WakeAt(at_ms); }

CoreStats* Forwarding::stats() { return core_->stats(); }

}  // namespace holdfast::engine
