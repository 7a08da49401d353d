// What partitions want of clients, timers and links, which aren't under the core lock
// (engine/core_state.h).
#include <algorithm>
#include <utility>

#include "base/rng.h"
#include "engine/core.h"
#include "engine/core_state.h"
#include "engine/engine.h"
#include "engine/split/repartitions.h"

namespace holdfast::engine {

const AccessControl& CoreState::access() const { return owner_->access(); }

const PubSub& CoreState::pubsub() const { return owner_->pubsub(); }

bool CoreState::paused() const { return owner_->pause().until_ms != 0; }

std::span<const raft::NodeId> CoreState::standbys() const { return owner_->snapshots().standbys(); }

void CoreState::WakeAt(int64_t at_ms) {
  if (!locked_by_other()) return owner_->ArmTick(at_ms);
  // Not a message each time: any write may ask for it.
  deferred_tick_ms_ = deferred_tick_ms_ == 0 ? at_ms : std::min(deferred_tick_ms_, at_ms);
}

// ---- Also while another thread holds the core lock

void CoreState::Deliver(const ReplyAddress& address, std::string bytes) {
  auto deliver = [address, bytes = std::move(bytes)](Core& core) mutable {
    if (core.forwarding().Deliver(address, &bytes)) return;
    if (Client* client = core.FindClient(address.client)) client->ReplyArrived(address.slot, bytes);
  };
  if (address.core == number_) return AtOwner(std::move(deliver));
  Post(address.core, [there = &engine_->core(address.core),
                      deliver = std::move(deliver)]() mutable { deliver(*there); });
}

void CoreState::AskPresence(const Caller& caller, absl::AnyInvocable<void(Presence)> done) {
  if (caller.client == 0 && caller.link == 0) return;  // the node's own request
  Post(caller.client_core,
       [home = &engine_->core(caller.client_core), id = caller.client, link = caller.link,
        request = caller.request_id, done = std::move(done)]() mutable {
         if (id == 0) return done(home->forwarding().PresenceOf(link, request));
         const Client* const client = home->FindClient(id);
         if (client == nullptr) return done(Presence::kGone);
         done(client->has_closed_its_side() ? Presence::kDoubtful : Presence::kThere);
       });
}

void CoreState::WakeClient(uint64_t client) {
  AtOwner([client](Core& core) {
    if (Client* found = core.FindClient(client)) found->GateOpened();
  });
}

void CoreState::NoteRead(uint64_t reader, const Request& request, const ChangePosition& seen) {
  if (Client* client = at_work_->FindClient(reader)) {
    at_work_->tracking().Remember(client, *request.command, request.args, seen);
  }
}

void CoreState::NoteScriptReads(uint64_t reader, std::shared_ptr<const ScriptReads> reads) {
  const bool may_lack_log = !reads->keys.empty() && engine_->DatabasesInMemory() != 0;
  if (reads->is_complete && !may_lack_log) return;
  // Behind the reply, which is still being written. A copy, since further scripts add to it.
  Core* const home = at_work_;
  home->Post(home->number(), [home, reader, copy = *reads] {
    home->tracking().TakeScriptReads(reader, &copy, /*left_ns=*/0);
  });
}

void CoreState::Publish(transport::Envelope envelope, int64_t age_ms) {
  // Before the cores run there is no subscriber.
  if (outboxes_.empty()) return;
  AtOwner([envelope = std::move(envelope), age_ms](Core& core) mutable {
    core.pubsub().PublishOfPartition(std::move(envelope), age_ms);
  });
}

void CoreState::JoinKeyEvents(const std::shared_ptr<JointKeyEvents>& joint, bool is_final) {
  AtOwner([joint, is_final](Core& core) { core.pubsub().JoinKeyEvents(joint, is_final); });
}

void CoreState::Requeue(BlockedRequest request) {
  const uint32_t home = request.address.core;
  auto give = [request = std::move(request)](Core& core) mutable {
    if (core.forwarding().Requeue(&request)) return;
    Client* const client = core.FindClient(request.address.client);
    if (client == nullptr) return;
    // It is undone, and has no operation.
    client->ReplyArrived(request.address.slot, PeerReply::Error(kTryAgain).TakeBytes());
  };
  if (home == number_) return AtOwner(std::move(give));
  Post(home, [there = &engine_->core(home), give = std::move(give)]() mutable { give(*there); });
}

void CoreState::ContinueSoon(Partition* partition) {
  AtOwner(
      [partition](Core& core) { core.RunAfter(1, [partition] { partition->runs().Continue(); }); });
}

// Another core's thread may propose, and raft may find then that a follower lacks too much.
void CoreState::SendSnapshot(Partition* partition, raft::NodeId peer) {
  AtOwner([partition, peer, term = partition->replica()->term()](Core& core) {
    if (partition->replica()->term() == term) core.snapshots().Send(partition, peer);
  });
}

void CoreState::RepartitionGoesOn() { engine_->repartitions().Wake(); }

// ---- At elections, ticks, and commits that need the core's own thread

void CoreState::PublishKeyEvent(const KeyEvent& event) { own().pubsub().PublishKeyEvent(event); }

void CoreState::GatesLost(Partition* partition) {
  if (partition->former_term().is_unheard()) own().forwarding().OnStepDown(partition);
  own().LoseGates(partition);
}

void CoreState::StandingChanged(Partition* partition) {
  Core& core = own();
  const uint32_t id = partition->id();
  const SlotMap& map = engine_->map();
  if (map.Find(id) == nullptr) return;
  PartitionStanding& standing = *map.Get(id).standing;
  const bool had_leader = standing.leader() != raft::kNoNode;
  const bool has_copy = partition->has_copy();
  const bool is_own = has_copy || partition->is_meta() || partition->leadership().leads();
  standing.NoteCopy(has_copy);
  // Before a vote in that term leaves, which waits for the disk: forwarded reads count on it.
  standing.NoteTerm(partition->replica()->term());
  if (is_own) standing.NoteLeaderTerm(partition->replica()->term());
  if (partition->former_term().is_unheard()) {
    standing.NoteLeader(raft::kNoNode, /*leads=*/false);
  } else {
    standing.NoteLeader(is_own ? partition->replica()->group().leader() : heard_leaders_[id],
                        partition->ready());
  }
  if (core.peer_events.on_standing) core.peer_events.on_standing(*partition);
  if (!map.Serves(id)) {
    RepartitionGoesOn();
  } else if (had_leader && standing.leader() == raft::kNoNode) {
    // It may be this node that is cut off, and hears of no change any more.
    core.tracking().EverythingChanged();
  }
  const bool loses_watches = !partition->ready() && map.Serves(id) && !partition->is_meta() &&
                             !partition->passes_watches_on() && !partition->is_unstarted();
  // Before the cores run there is nothing to tell them.
  for (uint32_t i = 0; i < outboxes_.size(); ++i) {
    Forwarding* there = &engine_->core(i).forwarding();
    Post(i, [there, id, leads = partition->ready(), loses_watches, slots = partition->slots()] {
      if (loses_watches) there->ForgetWatches(slots);
      there->LeaderChanged(id, leads);
    });
  }
}

uint64_t CoreState::process_name() const {
  static const uint64_t name = ProcessNameOf(RandomSeed());
  return name;
}

void CoreState::TellOrigins(LogNews news) {
  // Before the cores run no attempt has left.
  if (!outboxes_.empty()) own().forwarding().TellOrigins(std::move(news));
}

void CoreState::HearLeader(Partition* partition, raft::NodeId leader) {
  // A child is on its core before it is in the map. Its leader has to be news then.
  if (engine_->map().Find(partition->id()) == nullptr) return;
  const bool is_news = std::exchange(heard_leaders_[partition->id()], leader) != leader;
  const bool has_copy = partition->has_copy();
  if ((is_news && !has_copy) || has_copy != engine_->HasCopy(partition->id())) {
    StandingChanged(partition);
  }
}

void CoreState::FellBehind() {
  AtOwner([](Core& core) { core.tracking().EverythingChanged(); });
}

void CoreState::WithCoresLocked(const std::vector<Partition*>& partitions,
                                absl::FunctionRef<void()> work) {
  std::vector<uint32_t> cores;
  cores.reserve(partitions.size());
  for (Partition* partition : partitions) cores.push_back(partition->host()->core()->number());
  std::sort(cores.begin(), cores.end());
  cores.erase(std::unique(cores.begin(), cores.end()), cores.end());
  own().LockCores(cores);
  work();
  own().ReleaseCoreLock();  // it may have taken long
}

bool CoreState::ColocateLeaders(bool required) {
  return engine_->host().ColocateLeaders(own(), engine_->map().partition_ids(), required) ==
         Colocation::kSoon;
}

void CoreState::RunMultiPartition(PeerRequest request, absl::AnyInvocable<void(PeerReply)> done) {
  AtOwner([request = std::move(request), done = std::move(done)](Core& core) mutable {
    core.forwarding().RunMultiPartition(std::move(request), std::move(done));
  });
}

void CoreState::RunOwnCommand(uint32_t db, std::vector<std::string> args) {
  Post(number_, [&core = engine_->core(number_), db, args = std::move(args)]() mutable {
    if (!core.draining()) core.engine().host().RunOwnCommand(core, db, std::move(args));
  });
}

void CoreState::HandOver(uint32_t partition, raft::NodeId to, std::string_view bytes,
                         absl::AnyInvocable<void(Arrival)> done) {
  own().forwarding().HandOver(partition, to, bytes, std::move(done));
}

void CoreState::SendTxnMessage(uint32_t partition, TxnMessage message,
                               absl::AnyInvocable<void(PeerReply)> done) {
  AtOwner([partition, message = std::move(message), done = std::move(done)](Core& core) mutable {
    core.forwarding().SendTxnMessage(partition, std::move(message), std::move(done));
  });
}

}  // namespace holdfast::engine
