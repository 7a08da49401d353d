// What partitions want of clients, timers and links, which their core doesn't lend
// (engine/core_state.h).
#include <algorithm>
#include <utility>

#include "engine/core.h"
#include "engine/core_state.h"
#include "engine/engine.h"
#include "engine/split/repartitions.h"

namespace holdfast::engine {

const AccessControl& LentCore::access() const { return owner_->access(); }

const PubSub& LentCore::pubsub() const { return owner_->pubsub(); }

bool LentCore::paused() const { return owner_->pause().until_ms != 0; }

void LentCore::WakeAt(int64_t at_ms) {
  if (!visited()) return owner_->ArmTick(at_ms);
  // Not a message each time: any write may ask for it.
  visit_tick_ms_ = visit_tick_ms_ == 0 ? at_ms : std::min(visit_tick_ms_, at_ms);
}

// ---- Also during a visit

void LentCore::Deliver(const ReplyAddress& address, std::string bytes) {
  auto deliver = [address, bytes = std::move(bytes)](Core& core) mutable {
    if (Client* client = core.FindClient(address.client)) {
      client->ReplyArrived(address.slot, bytes);
    } else {
      core.forwarding().Deliver(address, std::move(bytes));
    }
  };
  if (address.core == number_) return AtOwner(std::move(deliver));
  Post(address.core, [there = &engine_->core(address.core),
                      deliver = std::move(deliver)]() mutable { deliver(*there); });
}

void LentCore::WakeClient(uint64_t client) {
  AtOwner([client](Core& core) {
    if (Client* found = core.FindClient(client)) found->GateOpened();
  });
}

void LentCore::NoteRead(uint64_t reader, const Request& request, const ChangePosition& seen) {
  if (Client* client = at_work_->FindClient(reader)) {
    at_work_->tracking().Remember(client, *request.command, request.args, seen);
  }
}

void LentCore::JoinKeyEvents(const std::shared_ptr<JointKeyEvents>& joint, bool in_force) {
  AtOwner([joint, in_force](Core& core) { core.pubsub().JoinKeyEvents(joint, in_force); });
}

void LentCore::GiveBack(Partition* partition, BlockedRequest request) {
  const uint32_t home = request.address.core;
  auto give = [id = partition->id(), request = std::move(request)](Core& core) mutable {
    core.forwarding().GiveBack(id, std::move(request));
  };
  if (home == number_) return AtOwner(std::move(give));
  Post(home, [there = &engine_->core(home), give = std::move(give)]() mutable { give(*there); });
}

void LentCore::ContinueSoon(Partition* partition) {
  AtOwner(
      [partition](Core& core) { core.RunAfter(1, [partition] { partition->runs().Continue(); }); });
}

// A visitor may propose, and raft may find then that a follower lacks too much.
void LentCore::SendSnapshot(Partition* partition, raft::NodeId peer) {
  AtOwner([partition, peer, term = partition->replica()->term()](Core& core) {
    if (partition->replica()->term() == term) core.snapshots().Send(partition, peer);
  });
}

void LentCore::SuccessionGoesOn() { engine_->successions().Wake(); }

// ---- At commits, elections and ticks, which no visitor causes

void LentCore::PublishKeyEvent(const KeyEvent& event) { own().pubsub().PublishKeyEvent(event); }

void LentCore::GatesLost(Partition* partition) { own().LoseGates(partition); }

void LentCore::StandingChanged(Partition* partition) {
  Core& core = own();
  const uint32_t id = partition->id();
  const SlotMap& map = engine_->map();
  if (map.Find(id) == nullptr) return;
  PartitionStanding& standing = *map.Get(id).standing;
  const bool had_leader = standing.leader() != raft::kNoNode;
  const bool has_copy = partition->has_copy();
  const bool is_own = has_copy || partition->is_meta() || partition->leadership().leads();
  standing.NoteCopy(has_copy);
  standing.NoteLeader(is_own ? partition->replica()->group().leader() : heard_leaders_[id],
                      partition->ready());
  if (core.peer_events.on_standing) core.peer_events.on_standing(*partition);
  if (!map.Serves(id)) {
    SuccessionGoesOn();
  } else if (had_leader && standing.leader() == raft::kNoNode) {
    // It may be this node that is cut off, and hears of no change any more.
    core.tracking().EverythingChanged();
  }
  const bool loses_watches = !partition->ready() && map.Serves(id) && !partition->is_meta() &&
                             !partition->passes_watches_on() && !partition->is_unborn();
  // Before the cores run there is nothing to tell them.
  for (uint32_t i = 0; i < outboxes_.size(); ++i) {
    Forwarding* there = &engine_->core(i).forwarding();
    Post(i, [there, id, leads = partition->ready(), loses_watches, slots = partition->slots()] {
      if (loses_watches) there->ForgetWatches(slots);
      there->LeaderChanged(id, leads);
    });
  }
}

void LentCore::HearLeader(Partition* partition, raft::NodeId leader) {
  // An heir is on its core before it is in the map. Its leader has to be news then.
  if (engine_->map().Find(partition->id()) == nullptr) return;
  const bool is_news = std::exchange(heard_leaders_[partition->id()], leader) != leader;
  const bool has_copy = partition->has_copy();
  if ((is_news && !has_copy) || has_copy != engine_->HasCopy(partition->id())) {
    StandingChanged(partition);
  }
}

void LentCore::FellBehind() {
  AtOwner([](Core& core) { core.tracking().EverythingChanged(); });
}

void LentCore::Visit(const std::vector<Partition*>& partitions, absl::FunctionRef<void()> work) {
  std::vector<uint32_t> cores;
  cores.reserve(partitions.size());
  for (Partition* partition : partitions) cores.push_back(partition->host()->core()->number());
  std::sort(cores.begin(), cores.end());
  cores.erase(std::unique(cores.begin(), cores.end()), cores.end());
  own().VisitFor(cores);
  work();
  own().EndVisitHere();  // it may have taken long
}

bool LentCore::BringTogether(bool must) {
  return engine_->host().BringTogether(own(), engine_->map().partition_ids(), must) ==
         Together::kSoon;
}

void LentCore::RunSpread(PeerRequest request, absl::AnyInvocable<void(PeerReply)> done) {
  Post(number_, [this, request = std::move(request), done = std::move(done)]() mutable {
    const ReplyAddress place{number_, engine_->NextClientId(), 0};
    auto end = [this, id = request.partition, watched = request.watched,
                done = std::move(done)](PeerReply reply) mutable {
      const bool is_inherited = !watched.empty() && FindPartition(id)->has_ended();
      done(std::move(reply));
      if (is_inherited) own().forwarding().SendUnwatch(id, std::move(watched));
    };
    engine_->host().RunSpread(
        own(), place, std::move(request), [this, end = std::move(end)](PeerReply reply) mutable {
          Post(number_, [end = std::move(end), reply = std::move(reply)]() mutable {
            end(std::move(reply));
          });
        });
  });
}

void LentCore::SendFar(uint32_t partition, FarMessage message,
                       absl::AnyInvocable<void(PeerReply)> done) {
  AtOwner([partition, message = std::move(message), done = std::move(done)](Core& core) mutable {
    core.forwarding().SendFar(partition, std::move(message), std::move(done));
  });
}

}  // namespace holdfast::engine
