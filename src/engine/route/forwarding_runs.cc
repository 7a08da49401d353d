// Forwarding on a partition's core: it runs the requests that routers have sent there, of this node
// or of another one, and returns their results.
#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/protocol.h"
#include "engine/route/forwarding.h"
#include "partition/run_request.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// EpochGuard's sources are other nodes' cores, by Sender::id, and those of this node.
uint64_t CoreSource(uint32_t core) { return (uint64_t{1} << 63) | core; }

Admission Admit(Partition& partition, const Origin& origin, const PeerRequest& request) {
  if (request.txn != nullptr) return partition.participant().Admit(origin, *request.txn);
  absl::InlinedVector<Request, 1> requests;
  for (const PeerCommand& one : request.commands) {
    requests.push_back({one.command, one.args.args(), one.db});
  }
  if (request.moment.has_value()) {
    return partition.moments().Admit(origin, requests[0], *request.moment);
  }
  const bool passes_script =
      request.type == PeerRequestType::kCommand && request.commands[0].command->has(kAllowBusy);
  const bool is_declined = request.is_bundle && partition.declines_bundles();
  if (request.type == PeerRequestType::kUnwatch || is_declined)
    return partition.Admit(origin, {}, false);
  return partition.Admit(origin, requests, passes_script, request.watched);
}

bool IsKeepAlive(const PeerRequest& request) {
  if (request.type != PeerRequestType::kCommand) return false;
  const PeerCommand& one = request.commands[0];
  const Request only{one.command, one.args.args(), one.db};
  return IsLeaseKeepAlive({&only, 1});
}

// Whether the request of another node is a read that needs no round
// (docs/design.md#reads-are-linearizable). REQUIRES: it may run now.
bool IsConfirmedBySender(Partition& partition, const PeerRequest& request) {
  // A named attempt has the highest term that its node knew after the client had asked, and runs in
  // no other. Without a copy that node wouldn't know of its own votes.
  if (request.origin == 0 || request.asks_notes || request.type != PeerRequestType::kCommand) {
    return false;
  }
  CHECK_MSG(request.term == partition.leadership().term(), "a sender confirms another term");
  const PeerCommand& one = request.commands[0];
  if (!IsKeyRead(*one.command) || one.command->has(kInternal)) return false;
  // The reply has to show committed entries alone. Nothing is logged of keys in memory, nor of the
  // expiry of a Redis's keys; and a round lets the event of a miss go first.
  const data::Keyspace& keyspace = partition.keyspace();
  if (keyspace.map().IsInMemory(one.db) || keyspace.has_source()) return false;
  if ((partition.host()->config().notify_key_events & kKeyMissEvents) != 0) return false;
  return partition.replica()->group().IsQuorumWith(request.sender->node);
}

}  // namespace

void Forwarding::RunFor(std::shared_ptr<Routed> routed) {
  const uint32_t home = routed->reply.core;
  const PeerRequest& request = routed->request;
  Partition* partition = host_->FindPartition(request.partition);
  // A request of this core needs no epoch: it waits nowhere but in this partition, so it can't
  // overtake one that was refused. Others are refused before they wait, since a fence waits for
  // them.
  const bool has_epoch = home != number_;
  if (has_epoch && !guard_.Admit(CoreSource(home), request.partition, request.epoch,
                                 partition->ready_period())) {
    return Return(std::move(routed), PeerReply::Back(PeerOutcome::kNotLeader));
  }
  // Steps of distributed transactions are of no client, and keep their order by their address.
  const Origin origin{routed->reply, request.txn != nullptr ? std::string_view(request.address)
                                                            : std::string_view()};
  if (Admission admission = Admit(*partition, origin, request); admission.waits()) {
    HeldCharge charge(&host_->held_bytes(home), request.MemoryBytes());
    auto held = has_epoch ? guard_.NoteHeld(CoreSource(home), request.partition) : nullptr;
    const bool is_step = request.txn != nullptr;
    auto again = [this, routed = std::move(routed), held = std::move(held)]() mutable {
      RunFor(std::move(routed));
    };
    partition->Hold(std::move(admission), {.place = origin.place,
                                           .task = std::move(again),
                                           .charge = std::move(charge),
                                           .goes_first = is_step});
    return;
  }
  if (!partition->ready()) {
    return Return(std::move(routed), PeerReply::Back(PeerOutcome::kNotLeader));
  }
  // It may have waited here.
  if (std::string why = host_->WhyRevoked(request); !why.empty()) {
    return Return(std::move(routed), PeerReply::Error(why));
  }
  if (routed->blocks() && request.waited_ms > 0)
    routed->request.waited_ms = NowMs() - routed->retry.began_ms();
  RunRequest(partition, request, origin, /*observer=*/nullptr,
             [this, routed = std::move(routed)](PeerReply reply) mutable {
               Return(std::move(routed), std::move(reply));
             });
}

void Forwarding::Return(std::shared_ptr<Routed> routed, PeerReply&& reply) {
  const uint32_t core = routed->reply.core;
  AtCore(core, [routed = std::move(routed), reply = std::move(reply)](Forwarding& home) mutable {
    if (reply.outcome == PeerOutcome::kDone)
      return home.Answer(std::move(routed), std::move(reply));
    home.router_.TakeBack(std::move(routed), AttemptedOf(reply));
  });
}

void Forwarding::Fence(uint32_t partition) {
  const uint32_t core = host_->map().Get(partition).core;
  host_->Post(core, [this, &there = host_->ForwardingOf(core), partition] {
    // A partition that has stopped leading keeps requests until its fiber is free, and those that
    // have run until its log has told.
    Partition& fenced = *there.host().FindPartition(partition);
    const bool keeps_some =
        fenced.former_term().is_open() || there.guard_.HasHeld(CoreSource(number_), partition) ||
        (!fenced.ready() && (fenced.runs().suspended() || fenced.queue().Awaits(awaited::Fiber())));
    there.host().Post(number_, [this, partition, keeps_some] {
      if (!keeps_some) return router_.Fenced(partition);
      host_->RunAfter(1, [this, partition] { Fence(partition); });
    });
  });
}

void Forwarding::RunForPeer(uint32_t home, uint64_t caller, PeerRequest&& request) {
  Partition* partition = host_->FindPartition(request.partition);
  const Origin origin{{home, caller, request.id}, request.address};
  if (request.type == PeerRequestType::kHandover) {
    if (partition->arrived_keys().is_closed()) {
      return ReplyToPeer(origin.place, PeerReply::Error(kTryAgain));
    }
    const Arrival arrival = partition->arrived_keys().Receive(request.commands[0].args.args()[0]);
    if (arrival == Arrival::kTaken) return ReplyToPeer(origin.place, PeerReply());
    const std::string_view error = arrival == Arrival::kNoRoom ? kOutOfMemory : kParcelMissing;
    return ReplyToPeer(origin.place, PeerReply::Error(error));
  }
  // Not charged to this node: the other one bounds what it has under way here.
  const auto to_run_again = [&]() -> HeldRequest {
    const bool is_step = request.txn != nullptr;
    auto again = [this, home, caller, held = std::move(request)]() mutable {
      RunForPeer(home, caller, std::move(held));
    };
    return {.place = origin.place, .task = std::move(again), .goes_first = is_step};
  };
  if (Admission admission = Admit(*partition, origin, request); admission.waits()) {
    return partition->Hold(std::move(admission), to_run_again());
  }
  const auto await_delivery = [&] {
    const std::string connection = origin.Name();
    partition->queue().Add(connection, to_run_again(), {awaited::Delivery{connection}});
  };
  if (owed_.Holds(origin) && partition->ready()) {
    // It may overtake, unless it has to wait itself.
    if (!IsKeepAlive(request) || owed_.Find(origin.place) != nullptr) return await_delivery();
  }
  const bool is_closed = request.origin != 0 && !partition->notes().MayRun(request.attempt());
  const bool is_outdated =
      is_closed || request.IsOutdatedIn(partition->leadership().term()) || IsLate(request);
  const uint64_t period = is_outdated ? 0 : partition->ready_period();
  if (!guard_.Admit(request.sender->id, request.partition, request.epoch, period)) {
    // If it was held, its connection goes on only when this reply is acknowledged.
    return SendOwedReply(origin.place, PeerReply::Back(PeerOutcome::kNotLeader));
  }
  if (partition->notes().AwaitsEarlierReplies(request)) {
    // It comes here again when its sender has them all.
    request.unanswered = 0;
    owed_.OnReplyMade(origin, 0, /*may_run_again=*/true);
    await_delivery();
    return SendOwedReply(origin.place, PeerReply::Back(PeerOutcome::kHeld));
  }
  if (std::string why = host_->WhyRevoked(request); !why.empty()) {
    owed_.OnReplyMade(origin, why.size(), /*may_run_again=*/request.once.has_value());
    return SendOwedReply(origin.place, PeerReply::Error(why));
  }
  request.is_confirmed = IsConfirmedBySender(*partition, request);
  if (request.is_confirmed) ++stats()->reads_without_round;
  auto answer = [this, place = origin.place,
                 is_wide = TellsOfWideScript(request)](PeerReply reply) {
    reply.is_wide = is_wide;
    SendOwedReply(place, std::move(reply));
  };
  RunRequest(partition, request, origin, &owed_, std::move(answer));
}

bool Forwarding::TellsOfWideScript(const PeerRequest& request) {
  return host_->map().is_divided() && !request.IsMultiPartition() &&
         host_->wide_scripts().HasAnyOf(request) && core_->AllRead(kProtocolWithOneOrder);
}

void Forwarding::SendOwedReply(const ReplyAddress& place, PeerReply&& reply) {
  if (const OwedReplies::Reply* const owed = owed_.Find(place)) {
    reply.owed_at = number_;
    reply.asks_ack = owed->needs_ack;
  }
  ReplyToPeer(place, std::move(reply));
}

void Forwarding::OnDelivered(const ReplyAddress& place) {
  const std::optional<std::string> connection = owed_.Remove(place);
  if (!connection.has_value()) return;
  for (const SlotMap::Row& row : host_->map().all()) {
    Partition* const own = host_->FindPartition(row.id);
    if (own == nullptr || own->queue().empty()) continue;
    own->queue().Wake(awaited::Delivery{*connection});
    own->queue().Run();
  }
}

void Forwarding::RunSeries(uint32_t home, uint64_t caller, std::vector<PeerRequest> requests) {
  const uint64_t client = host_->NextClientId();
  Pipeline& pipeline = PipelineOf(client);
  pipeline.sender = {home, caller, requests.front().id};
  pipeline.is_broken = core_->draining();
  Operation::Series series;
  series.reserve(requests.size());
  for (PeerRequest& request : requests) {
    const ReplyAddress place{home, caller, request.id};
    auto answer = [this, place, is_wide = TellsOfWideScript(request)](const Operation&,
                                                                      PeerReply reply) {
      reply.is_wide = is_wide;
      if (place.client != 0) return ReplyToPeer(place, std::move(reply));
      reply.id = place.slot;
      AtCore(place.core, [reply = std::move(reply)](Forwarding& sender) mutable {
        sender.delegations_.OnReply(0, std::move(reply));
      });
    };
    series.push_back(
        std::make_shared<Operation>(this, Operation::Description{.request = std::move(request),
                                                                 .client = client,
                                                                 .is_pipelined = true,
                                                                 .is_attempt = true,
                                                                 .answer = std::move(answer)}));
  }
  Operation::StartAll(series);
}

void Forwarding::ReplyToPeer(const ReplyAddress& place, PeerReply&& reply) {
  if (place.core == number_) return server_.Reply(place.client, place.slot, std::move(reply));
  AtCore(place.core, [place, reply = std::move(reply)](Forwarding& home) mutable {
    home.server_.Reply(place.client, place.slot, std::move(reply));
  });
}

void Forwarding::CancelSeries(const ReplyAddress& sender) {
  for (const auto& [client, pipeline] : pipelines_) {
    if (pipeline.sender != sender) continue;
    for (const auto& one : pipeline.operations) one->Cancel();  // none blocks, so none ends here
  }
}

void Forwarding::CancelForPeer(const ReplyAddress& place, const PeerCancel& cancel) {
  if (Delegations::Owns(cancel.id)) return CancelSeries(place);
  Partition* partition = host_->FindPartition(cancel.partition);
  if (cancel.mode == PeerCancelMode::kRenew) {
    return partition->waits().Renew(place);
  }
  if (cancel.mode != PeerCancelMode::kGone) {
    const bool with_error = cancel.mode == PeerCancelMode::kError;
    if (partition->waits().Unblock(place, with_error) || !with_error) return;
    // A queued request hasn't looked for earlier attempts. An error, unlike a command's reply,
    // tells its sender so (RetryState::Correct).
    if (partition->queue().Cancel(place)) ReplyToPeer(place, PeerReply::Error(kUnblocked));
    return;
  }
  if (!partition->waits().CancelBlocked(place)) return;
  // The client is gone, but its node has to know that the request isn't outstanding any more.
  ReplyToPeer(place, PeerReply());
}

void Forwarding::PeerGone(uint64_t caller, const std::vector<WatchedKey>& watched) {
  owed_.Forget(caller);
  for (const auto& [client, pipeline] : pipelines_) {
    if (pipeline.sender.client != caller) continue;
    for (const auto& one : pipeline.operations) one->Cancel();  // none blocks, so none ends here
  }
  for (const SlotMap::Row& row : host_->map().all()) {
    if (Partition* const own = host_->FindPartition(row.id)) own->waits().CancelBlockedOf(caller);
  }
  for (const WatchedKey& key : watched) {
    host_->FindPartition(key.partition)->Unwatch(key.db, key.key);
  }
}

void Forwarding::PeerSilent(uint64_t caller) {
  const auto is_of_caller = [caller](const BlockedRequest& one) {
    return one.address.client == caller;
  };
  for (const SlotMap::Row& row : host_->map().all()) {
    if (Partition* const own = host_->FindPartition(row.id)) own->waits().GiveBack(is_of_caller);
  }
}

}  // namespace holdfast::engine
