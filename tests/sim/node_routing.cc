// What a simulated node's partitions need of each other and of the cores, as engine::CoreState
// provides it.
#include <algorithm>
#include <memory>
#include <utility>

#include "commands.h"
#include "core.h"
#include "node.h"
#include "request_mutants.h"
#include "sessions.h"

namespace holdfast::sim {

Status Node::RestoreTerms(uint32_t partition, storage::Store* store, raft::LogPosition applied) {
  if (board_ == nullptr) return Status::Ok();
  const Result<std::string> terms = data::ReadTerms(store);
  RETURN_IF_ERROR(terms.status());
  const bool forgets = mutant_ == Mutant::kTermsForgotten;
  return board_->Restore(partition, forgets ? "" : terms.value(), applied.index, applied.term);
}

void Node::WaitsForOthers(engine::Partition* partition) {
  if (std::find(resolving_.begin(), resolving_.end(), partition) == resolving_.end()) {
    resolving_.push_back(partition);
  }
}

void Node::ResolveMore() {
  if (mutant_ == Mutant::kPartsCountEarly && board_ != nullptr) {
    for (const Slot& slot : slots_) {
      board_->NoteCommit(slot.partition->id(), slot.partition->replica()->last_index());
      tells_waiting_ = true;
    }
  }
  if (!std::exchange(tells_waiting_, false)) return;
  for (engine::Partition* const partition : std::exchange(resolving_, {})) {
    partition->apply_queue().Resolve();
  }
}

// ---- Shared read rounds

void Node::Testify(uint32_t number, const raft::Group& group) {
  const engine::SlotMap::Row* const row = map().Find(number);
  if (row == nullptr) return;
  raft::Testimony testimony = group.testimony();
  if (mutant_ == Mutant::kTestimonyBehind) testimony.read_index = 0;
  row->standing->NoteTestimony(testimony);
}

void Node::ShareRounds() {
  engine::SharedRounds shared;
  std::erase_if(turn_end_, [&shared](engine::Partition* one) { return one->ShareRound(&shared); });
  shared.Ask([this](raft::NodeId to, std::string_view question) {
    options_.surroundings->Call(to, [asker = options_.id, bytes = std::string(question)](
                                        Node* there) { there->AnswerRounds(asker, bytes); });
  });
}

void Node::AnswerRounds(raft::NodeId asker, const std::string& question) {
  const std::string answer = engine::SharedRounds::Answer(map(), asker, question).value();
  options_.surroundings->Call(asker, [from = options_.id, answer](Node* there) {
    for (const engine::SharedRound& round : engine::SharedRounds::Decode(answer).value()) {
      there->partition(round.partition)->TakeSharedRound(from, round);
    }
  });
}

// ---- Leaders

void Node::PlaceLeaders() {
  // Leaders with clocks of their own close revisions, too.
  const int64_t third = clock().MonotonicMs() / 1500 % 3;
  const bool stay_apart =
      options_.runs_distributed ? third != 0 : options_.has_histories && third == 2;
  // As if their voters differed: then transactions are distributed even under one leader.
  for (const engine::SlotMap::Row& row : map().all()) {
    row.standing->NoteFamily(options_.runs_distributed && third == 2 ? row.id + 2 : 0);
  }
  const raft::NodeId first = group(map().first().id).leader();
  if (stay_apart || options_.has_moves || first == raft::kNoNode || first == options_.id) return;
  for (const Slot& slot : slots_) {
    const auto status = group(slot.partition->id()).StatusOf(first);
    if (options_.rots && status.has_value() && status->snapshot) continue;  // as CLUSTER TRANSFER
    // Refused when it doesn't lead, or does this already.
    if (slot.partition->ready()) (void)slot.partition->replica()->Transfer(first);
  }
}

void Node::HearLeader(uint32_t number, raft::NodeId id) {
  slots_[number].heard_leader = id;
  if (LeaderOf(number) != map().Get(number).standing->leader()) PublishStanding(*partition(number));
}

bool Node::KeepsOldTerm(const engine::Partition& of) {
  constexpr uint64_t kLateUs = 1'000'000;
  const engine::PartitionStanding& standing = *map().Get(of.id()).standing;
  const bool has_other_leader =
      standing.leader() != raft::kNoNode && standing.leader() != options_.id;
  if (!has_other_leader || is_publishing_late_) return false;
  options_.surroundings->After(kLateUs, [id = of.id()](Node* node) {
    node->is_publishing_late_ = true;
    node->PublishStanding(*node->partition(id));
    node->is_publishing_late_ = false;
  });
  return true;
}

void Node::PublishStanding(const engine::Partition& of) {
  if (cores_.empty()) return;
  const uint32_t id = of.id();
  news_.OnStanding(id);
  if (mutant_ == Mutant::kTermPublishedLate && !of.leadership().leads() && KeepsOldTerm(of)) return;
  map().Get(id).standing->NoteCopy(of.has_copy());
  map().Get(id).standing->NoteTerm(group(id).term());
  if (!options_.has_moves || of.has_copy())
    map().Get(id).standing->NoteLeaderTerm(group(id).term());
  const bool is_heard = !of.former_term().is_unheard();
  map().Get(id).standing->NoteLeader(is_heard ? LeaderOf(id) : raft::kNoNode,
                                     is_heard && of.ready());
  const bool loses_watches =
      !of.ready() && map().Serves(id) && !of.passes_watches_on() && !of.is_unstarted();
  for (const auto& one : cores_) {
    CoreAt(0).Post(one->number(),
                   [&there = *one, id, leads = of.ready(), loses_watches, slots = of.slots()] {
                     if (loses_watches) there.ForgetWatches(slots);
                     there.LeaderChanged(id, leads);
                   });
  }
}

std::vector<engine::Partition*> Node::AllPartitions() {
  if (!map().is_divided() || !forwarding(0).LeadsAll(map().partition_ids())) return {};
  std::vector<engine::Partition*> all;
  for (const uint32_t id : map().partition_ids()) all.push_back(partition(id));
  return all;
}

// ---- Cores

void Node::MakeCores() {
  for (uint32_t number = 0; number < Core::kCores; ++number) {
    cores_.push_back(
        std::make_unique<engine::Forwarding>(std::make_unique<Core>(this, number), this, number));
    cores_.back()->SetLinks(&CoreAt(number));
  }
  sessions_ = std::make_unique<Sessions>(this);
  for (const Slot& slot : slots_) PublishStanding(*slot.partition);
}

Core& Node::CoreAt(uint32_t number) { return static_cast<Core&>(forwarding(number).host()); }

void Node::TakeMap() {
  for (const auto& one : cores_) one->TakeMap();
}

bool Node::HasRequests() const {
  return !sessions_->empty() ||
         std::ranges::any_of(cores_, [](const auto& one) { return one->has_operations(); }) ||
         std::ranges::any_of(
             slots_, [](const Slot& slot) { return !slot.partition->waits().blocked().empty(); });
}

const engine::Command* Node::FindCommand(engine::Args args) const { return RowOf(args); }

void Node::Deliver(const engine::ReplyAddress& address, std::string bytes) {
  if (sessions_ != nullptr) sessions_->Deliver(address, std::move(bytes));
}

void Node::Requeue(engine::BlockedRequest request) {
  if (sessions_ != nullptr) sessions_->Requeue(std::move(request));
}

uint64_t Node::process_name() const {
  const uint64_t seed = mutant_ == Mutant::kOriginRepeats ? options_.id : options_.seed;
  return engine::ProcessNameOf(Rng(seed).Next());
}

void Node::TellOrigins(engine::LogNews news) {
  if (options_.has_notes && !cores_.empty()) news_.Tell(std::move(news));
}

void Node::RunMultiPartition(engine::PeerRequest request, engine::Forwarding::Done done) {
  forwarding(0).RunMultiPartition(std::move(request), std::move(done));
}

void Node::SendTxnMessage(uint32_t to, engine::TxnMessage message, engine::Forwarding::Done done) {
  SendDistorted(mutant_, &forwarding(0), to, std::move(message), std::move(done));
}

}  // namespace holdfast::sim
