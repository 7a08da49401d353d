#include "core.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "node.h"
#include "partition/txn/workspace.h"
#include "request_mutants.h"
#include "sessions.h"

namespace holdfast::sim {

Core::Core(Node* node, uint32_t number)
    : node_(node), number_(number), rng_(node->options().seed * kCores + number) {}

const engine::SlotMap& Core::map() const { return node_->map(); }

uint64_t Core::node_id() const { return node_->options().id; }

uint64_t Core::author_node() const { return (node_id() << 32 | node_->disks()->boot) << 1 | 1; }

uint32_t Core::DatabasesInMemory() const {
  return node_->partition(map().first().id)->databases_in_memory();
}

std::atomic<size_t>& Core::held_bytes(uint32_t) {
  static std::atomic<size_t> bytes;  // outlives the partitions' queues
  return bytes;
}

engine::Forwarding& Core::ForwardingOf(uint32_t core) { return node_->forwarding(core); }

engine::Partition* Core::FindPartition(uint32_t id) {
  return number_ == 0 && id < node_->partitions() ? node_->partition(id) : nullptr;
}

engine::TxnSetting Core::MakeTxnSetting() {
  return {node_, &map(), node_->revisions(), {kHashSeed}, [this](uint64_t ms, Task task) {
            RunAfter(ms, std::move(task));
          }};
}

engine::Colocation Core::ColocateLeaders(const std::vector<uint32_t>&, bool required) {
  return node_->ColocateLeaders(required) ? engine::Colocation::kSoon : engine::Colocation::kNo;
}

void Core::Reply(const engine::Routed& routed, engine::PeerReply&& reply) {
  node_->sessions()->Answer(routed.reply, reply.TakeBytes());
}

void Core::AdoptGated() { node_->sessions()->AdoptGated(number_); }

bool Core::AdoptGatedOf(uint64_t client) {
  return node_->options().mutant != Mutant::kUndoneOvertaken &&
         node_->sessions()->AdoptGatedOf(client);
}

// ---- Messages and time

void Core::Post(uint32_t core, Task task) {
  std::deque<Task>& mailbox = node_->CoreAt(core).mailbox_;
  mailbox.push_back(std::move(task));
  if (mailbox.size() > 1) return;
  const uint64_t us = 1 + rng_.Below(rng_.Chance(1, 50) ? 5000 : 100);
  node_->options().surroundings->After(us, [&mailbox](Node*) {
    for (Task& one : std::exchange(mailbox, {})) one();
  });
}

void Core::RunAfter(uint64_t ms, Task task) {
  timers_[++last_timer_] = std::move(task);
  node_->options().surroundings->After(
      ms * 1000 + 1, [this, id = last_timer_](Node*) { timers_.extract(id).mapped()(); });
}

void Core::WakeAt(int64_t at_ms) {
  if (tick_at_ms_ != 0 && tick_at_ms_ <= at_ms) return;
  tick_at_ms_ = at_ms;
  const int64_t left_ms = std::max<int64_t>(1, at_ms - node_->clock().MonotonicMs());
  RunAfter(static_cast<uint64_t>(left_ms), [this, at_ms] {
    if (tick_at_ms_ == at_ms) Tick();
  });
}

void Core::Tick() {
  tick_at_ms_ = 0;
  ForwardingOf(number_).CheckInvariants();
  if (const int64_t wish_ms = ForwardingOf(number_).Tick(); wish_ms != 0) WakeAt(wish_ms);
}

// ---- Links

uint64_t Core::LinkTo(raft::NodeId peer) const {
  const auto [it, is_new] = dialed_.try_emplace(peer, 0);
  if (is_new) node_->options().surroundings->Dial(number_, peer);
  return it->second;
}

void Core::OnDialed(raft::NodeId peer, uint64_t link) {
  dialed_.erase(peer);
  if (link == 0) return;
  dialed_[peer] = link;
  ForwardingOf(number_).OnLinkUp();
}

bool Core::Send(uint64_t link, transport::ItemKind kind, std::string_view bytes, uint64_t) {
  DistortDeparture(node_, kind, bytes);
  node_->options().surroundings->SendOnLink(link, kind,
                                            DistortItem(node_->options().mutant, kind, bytes));
  return true;
}

void Core::Close(uint64_t, Status why) { CHECK_MSG(false, why.message().c_str()); }

engine::PeerCore Core::PeerOf(uint64_t link) const {
  engine::PeerCore peer = node_->options().surroundings->PeerOf(link);
  const Mutant mutant = node_->options().mutant;
  // The count of losses would refuse most of the attempts that recalls and terms are there for.
  const bool is_unguarded =
      mutant == Mutant::kRecallForgotten || mutant == Mutant::kRunsInLaterTerm;
  if (mutant == Mutant::kSendersByLink || is_unguarded) peer.run = 0;
  return peer;
}

bool Core::PeerLives(uint64_t link, int64_t) const {
  return node_->options().surroundings->PeerLives(link);
}

}  // namespace holdfast::sim
