// What a node does for the changes that the meta group knows of; see cluster/split/reshaper.h.
#include <algorithm>
#include <utility>

#include "base/fields.h"
#include "base/log.h"
#include "cluster/split/reshaper.h"
#include "dispatch/partition_askers.h"
#include "partition/txn/local_txn.h"

namespace holdfast::cluster {
namespace {

// For so long other nodes get to open the children. One that hasn't misses their first election.
constexpr int64_t kOpeningMs = 100;
// For so long it waits until the keys are divided; the times below count from then.
constexpr int64_t kDividingMs = 20'000;
// For so long the end waits for stores that have much to write.
constexpr int64_t kFlushingMs = 1000;
// After so long it is given up.
constexpr int64_t kSealingMs = 5000;
constexpr int64_t kTransferMs = 200;
// For so long no distributed transaction gets new slots, so that those which have some come to
// their ends.
constexpr int64_t kCalmForSealMs = 50;
// They may never end, so that is renewed only at the beginning of each second.
constexpr int64_t kCalmPeriodMs = 1000;
constexpr int64_t kCalmOfPeriodMs = 250;
// Requests and messages for the parents have arrived by then.
constexpr int64_t kLetGoMs = 1000;
constexpr int64_t kRoundMs = 10'000;
constexpr uint64_t kRoundLookMs = 20;

std::string Describe(const data::Repartition& repartition) {
  const data::Share& old = repartition.parents.front();
  const data::Share& child = repartition.children.back();
  if (repartition.splits()) {
    return fmt::format("partition {} is split: partition {} has slots {} to {}", old.number,
                       child.number, child.first, child.last);
  }
  if (!repartition.merges()) return fmt::format("partition {} goes to another core", old.number);
  return fmt::format("partition {} is merged into partition {}, which has slots {} to {}",
                     repartition.parents.back().number, child.number, child.first, child.last);
}

}  // namespace

struct Reshaper::Round {
  std::vector<uint32_t> changes;
  int64_t until_ms = 0;
  size_t missing = 0;  // leaders
  // By partition: no entry behind this one names those parents.
  std::map<uint32_t, uint64_t> indexes = {};
};

void Reshaper::MindChanges(Shape* next) {
  const auto is_gone = [this](const auto& one) { return shape_.FindChange(one.first) == nullptr; };
  std::erase_if(sealings_, is_gone);
  std::erase_if(done_ms_, is_gone);
  std::erase_if(let_go_, [this](uint32_t id) { return shape_.FindChange(id) == nullptr; });
  for (const Shape::Change& change : shape_.changes) {
    const uint32_t id = change.repartition.id();
    repartitions_->TellCommitStatuses(next->FindChange(id));
    if (!change.is_done) {
      repartitions_->HasSwitched(id) ? next->Finish(id) : Drive(change.repartition, next);
      continue;
    }
    if (done_ms_.try_emplace(id, NowMs()).second) LogNotice("{}", Describe(change.repartition));
    Shape::Change* const later = next->FindChange(id);
    if (let_go_.contains(id) && !Contains(later->nodes, node_)) later->nodes.push_back(node_);
    if (AllHaveLetGo(*later)) next->Close(id);
  }
  BeginRound();
}

// ---- The end

void Reshaper::Drive(const data::Repartition& repartition, Shape* next) {
  const uint32_t first = repartition.parents.front().id;
  const uint32_t last = repartition.parents.back().id;
  if (const auto it = sealings_.find(repartition.id()); it != sealings_.end()) {
    if (it->second.has_declined) return next->Drop(repartition.id(), it->second.obstacle);
  }
  if (!engine_->Leads(first)) return;
  const int64_t now_ms = NowMs();
  Sealing& sealing = sealings_.try_emplace(repartition.id(), Sealing{now_ms}).first->second;
  if (!sealing.busy.expired()) return;
  if (sealing.is_hopeless || now_ms - sealing.since_ms >= kSealingMs) {
    const auto busy = std::make_shared<char>();
    sealing.busy = busy;
    const std::string id = std::to_string(repartition.id());
    return asker_.CallOn(first, *end_, {"CLUSTER", "END", std::to_string(first), "DECLINE", id},
                         [this, busy, id = repartition.id()](const resp::Reply& reply) {
                           const auto it = sealings_.find(id);
                           if (it != sealings_.end()) it->second.has_declined = !reply.is_error();
                         });
  }
  if (repartitions_->shape().FindChange(repartition.id()) == nullptr) return;
  if (sealing.opened_ms == 0) sealing.opened_ms = now_ms;
  if (!engine_->Leads(last)) {
    sealing.obstacle = "the next one's leader doesn't come to the same node";
    if (now_ms - sealing.asked_ms < kTransferMs || cluster_ == nullptr) return;
    sealing.asked_ms = now_ms;
    return asker_.Call({"CLUSTER", "TRANSFER", std::to_string(last), FormatId(node_)},
                       [](const resp::Reply&) {});
  }
  if (cluster_ != nullptr && now_ms - sealing.opened_ms < kOpeningMs) return;
  sealing.obstacle = TryToSeal(repartition);
}

std::string Reshaper::WhyNotYet(uint32_t change, const std::vector<engine::Partition*>& parents,
                                Sealing* sealing) {
  for (engine::Partition* const one : parents) {
    const engine::Persister& persister = one->host()->core()->persister();
    if (!one->ready()) return "its leader has changed";
    if (engine_->IsCondemned(one->id())) return "its leader's store is damaged";
    if (persister.inherits(one)) return "its store is still being copied since the last time";
    if (!one->keyspace().is_divided() && NowMs() - sealing->opened_ms < kDividingMs) {
      sealing->since_ms = NowMs();
      return "its keys are still being divided";
    }
    if (!persister.IsAtRest(one) &&
        NowMs() - std::max(sealing->opened_ms, sealing->since_ms) < kFlushingMs) {
      return "its store is behind";
    }
  }
  // A copy claims all of its room until shortly after it is done, beside what it has written. That
  // is a little more than the original, and clients' writes need what is left.
  const uint64_t bytes = repartitions_->PlannedBytes(change) * 9 / 4;
  if (core_->DiskRoom() < bytes) return "its leader's disk has no room for a copy of it";
  if (cluster_ == nullptr) return {};
  const View& view = cluster_->view(*core_);
  // With a copy or without, it couldn't open the children, nor pass its clients' requests on to
  // them.
  for (const auto& [id, node] : view.nodes) {
    if (node.present() && view.plans.hanging.contains(id) && core_->Reaches(id)) {
      return fmt::format("the disk of node {} hangs", FormatId(id));
    }
  }
  for (const auto& [id, report] : view.plans.reports) {
    if (id != node_ && report.room < bytes && view.RecordOf(parents[0]->id()).Has(id) &&
        core_->Reaches(id)) {
      return fmt::format("the disk of node {} has no room for a copy of it", FormatId(id));
    }
  }
  return {};
}

std::string Reshaper::LookAtParents(uint32_t change, const std::vector<engine::Partition*>& parents,
                                    Sealing* sealing) {
  using Kind = engine::Partition::SealObstacle::Kind;
  auto [kind, why] = engine::Partition::WhyNotSeal(parents, change);
  sealing->is_hopeless = kind == Kind::kMembers;
  if (kind != Kind::kDistributed) return std::move(why);
  if (NowMs() - sealing->calm_ms >= kCalmPeriodMs) sealing->calm_ms = NowMs();
  if (NowMs() - sealing->calm_ms + kCalmForSealMs <= kCalmOfPeriodMs) {
    for (engine::Partition* const one : parents) one->latches().Calm(kCalmForSealMs);
  }
  return std::move(why);
}

std::string Reshaper::TryToSeal(const data::Repartition& repartition) {
  Sealing& sealing = sealings_.at(repartition.id());
  const std::vector<engine::Partition*> parents = repartitions_->LockCoresOf(repartition.parents);
  std::string bytes;
  AppendFields(&bytes, repartition);
  const std::string id = std::to_string(parents[0]->id());
  const std::vector<std::string_view> args = {"CLUSTER", "END", id, "FOR", bytes};
  const std::vector<engine::Request> requests = {{end_, args, 0}};
  const engine::Origin origin{{0, asker_.id, 0}, {}, /*is_multi_partition=*/true};
  std::string why = WhyNotYet(repartition.id(), parents, &sealing);
  for (size_t i = 0; i < parents.size() && why.empty(); ++i) {
    engine::Admission admission = parents[i]->Admit(origin, requests, /*passes_script=*/false);
    if (admission.runs()) continue;
    why = "it is busy";
    if (!admission.waits()) break;
    // The partition is kept free for a moment when it is this one's turn.
    auto busy = std::make_shared<char>();
    sealing.busy = busy;
    auto again = [this, there = parents[i]->host()->core(), busy = std::move(busy)]() mutable {
      busy.reset();
      there->Post(0, [this] { Tick(); });
    };
    parents[i]->Hold(std::move(admission), {origin.place, std::move(again), {}, true});
  }
  if (why.empty()) {
    for (engine::Partition* const one : parents) one->runs().turns().NoteCame(origin);
    why = LookAtParents(repartition.id(), parents, &sealing);
  }
  if (why.empty()) {
    std::vector<std::string> replies;
    (void)parents[0]->ExecuteTransaction(requests, engine::Caller(), {}, &replies,
                                         std::make_shared<engine::LocalTxn>(parents, parents[0]));
    why = parents[0]->is_sealed() ? "its leader has changed" : "it is busy";
    for (engine::Partition* const one : parents) {
      one->host()->core()->AtOwner([one](engine::Core&) {
        if (one->is_sealed()) one->AfterSeal();
      });
    }
  }
  core_->ReleaseCoreLock();
  return why;
}

// ---- Letting go

bool Reshaper::AllHaveLetGo(const Shape::Change& change) const {
  if (!Contains(change.nodes, node_)) return false;
  if (cluster_ == nullptr) return true;
  const View& view = cluster_->view(*core_);
  return view.Find(node_) != nullptr && std::ranges::all_of(view.nodes, [&](const auto& node) {
           return !node.second.present() || Contains(change.nodes, node.first);
         });
}

// Entries of other partitions may be parts of transactions with the parents, and can be judged only
// while these are known. And each child has to be alive, which its leader's answer shows.
void Reshaper::BeginRound() {
  const int64_t now_ms = NowMs();
  if (!round_.expired() || now_ms < round_at_ms_) return;
  const auto round = std::make_shared<Round>(Round{{}, now_ms + kRoundMs});
  for (const auto& [id, since_ms] : done_ms_) {
    const bool is_due = now_ms - since_ms >= kLetGoMs && repartitions_->HasSwitched(id);
    if (is_due && !let_go_.contains(id)) round->changes.push_back(id);
  }
  // A node that is away would need snapshots of all partitions, and has to let go as well.
  if (round->changes.empty() || FindAbsent() != raft::kNoNode ||
      !repartitions_->HaveChildrenStarted())
    return;
  round_ = round;
  round_at_ms_ = now_ms + kLetGoMs / 4;
  const std::vector<uint32_t> all = engine_->map().partition_ids();
  const engine::Command& wait =
      *engine_->commands().FindSubcommand(*engine_->commands().Find("cluster"), "wait");
  round->missing = all.size();
  const auto askers = std::make_shared<engine::PartitionAskers>(core_);
  for (const uint32_t id : all) {
    askers->Of(id).CallOn(id, wait, {"CLUSTER", "WAIT", std::to_string(id), "0", "1"},
                          [this, round, askers, id](const resp::Reply& reply) {
                            core_->RunAfter(0,
                                            [askers] {});  // they mustn't end inside their own call
                            if (reply.elements.size() != 2) return;
                            round->indexes[id] = static_cast<uint64_t>(reply.elements[1].integer);
                            if (--round->missing == 0) AwaitStores(round);
                          });
  }
}

void Reshaper::AwaitStores(const std::shared_ptr<Round>& round) {
  const auto has_all = [indexes = round->indexes](engine::Core& core) {
    bool all = true;
    for (const auto& partition : core.partitions()) {
      const auto it = indexes.find(partition->id());
      // Its log may name the parents, and will be applied behind the snapshot.
      all &= it == indexes.end() || !partition->awaits_repair();
      if (it == indexes.end() || !partition->has_copy()) continue;
      const bool is_stored = core.persister().stored_index(partition.get()) >= it->second;
      if (!is_stored) core.persister().WriteNow(partition.get());
      all &= is_stored && partition->replica()->Forget(it->second);
    }
    return all;
  };
  engine_->Gather<bool>(*core_, has_all, [this, round](const std::vector<bool>& of_cores) {
    if (std::ranges::count(of_cores, false) == 0) {
      let_go_.insert(round->changes.begin(), round->changes.end());
      TickSoon();
    } else if (NowMs() < round->until_ms && !stopped_) {
      core_->RunAfter(kRoundLookMs, [this, round] { AwaitStores(round); });
    }
  });
}

}  // namespace holdfast::cluster
