#include "world.h"

#include <algorithm>

#include "base/check.h"
#include "base/hash.h"
#include "children.h"
#include "group.h"
#include "snapshots.h"
#include "transport/message_codec.h"

namespace holdfast::sim {
namespace {

constexpr size_t kMostNodes = 7;
// The most between two steps of a node for the past of histories.
constexpr uint64_t kPastStepUs = 100'000;
constexpr uint64_t kBeginHistoriesUs = 3'000'000;

// Two seeds of eleven. Other mutants are caught without.
bool HasHistories(uint64_t seed, Mutant mutant) {
  return (seed % 11 == 1 || seed % 11 == 7) && (mutant == Mutant::kNone || IsOfHistories(mutant));
}

// Two seeds of thirteen, but none with histories. Other mutants are caught
// without.
bool HasMoves(uint64_t seed, Mutant mutant) {
  if (mutant != Mutant::kNone) return IsOfMoves(mutant);
  return (seed % 13 == 3 || seed % 13 == 8) && !HasHistories(seed, mutant);
}

// Three seeds of seventeen, but none with histories. Other mutants are caught without.
bool HasSplits(uint64_t seed, Mutant mutant) {
  if (mutant != Mutant::kNone) return IsOfSplits(mutant);
  return seed % 17 >= 1 && seed % 17 <= 3 && !HasHistories(seed, mutant);
}

// One seed of seven, and more of those with moves or splits. Other mutants are caught without.
bool RunsDistributed(uint64_t seed, Mutant mutant) {
  if (mutant != Mutant::kNone) return IsOfDistributed(mutant);
  return seed % 7 == 0 || (HasMoves(seed, mutant) && seed % 7 < 3) ||
         (HasSplits(seed, mutant) && seed % 7 > 3);
}

bool HasPipelines(Mutant mutant) {
  return mutant == Mutant::kNone || IsOfRetries(mutant) || IsOfNotes(mutant) ||
         IsOfFormerTerms(mutant);
}

// Sixteen seeds of nineteen. Other mutants are caught without.
bool HasNotes(uint64_t seed, Mutant mutant) {
  return mutant == Mutant::kNone ? seed % 19 >= 3
                                 : IsOfNotes(mutant) || IsOfFormerTerms(mutant) ||
                                       IsOfSendersReads(mutant) || IsOfHandovers(mutant);
}

void ChooseBySeed(uint64_t seed, Mutant mutant, NodeOptions* options) {
  options->drops_values = seed % 3 == 1;
  options->gives_way = seed % 4 == 1;
  options->piece_bytes = seed % 2 == 0 ? 2 : 0;  // most values are longer than a few of them
  options->folds = seed % 13 >= 9;
  options->shares_rounds =
      mutant == Mutant::kNone ? seed % 23 >= 13 : mutant == Mutant::kTestimonyBehind;
  // These have distributed transactions, and many of their writes end in doubt.
  options->is_impatient =
      mutant == Mutant::kNone ? seed % 42 == 14 : mutant == Mutant::kDoubtForgotten;
  if (options->is_impatient) options->retry_timeout_ms = 20;
}

}  // namespace

// ---- MachineClock

void MachineClock::SetRate(uint64_t per_mille) {
  const int64_t monotonic_us = MonotonicNs() / 1000;
  wall_offset_us_ += monotonic_us - start_us_;
  start_us_ = monotonic_us;
  base_us_ = *now_us_;
  per_mille_ = per_mille;
}

void MachineClock::SetRight() {
  SetRate(1000);
  wall_offset_us_ = kFirstWallUs + static_cast<int64_t>(*now_us_);
}

void MachineClock::Restart(int64_t start_us) {
  SetRate(per_mille_);
  start_us_ = start_us;
}

// ---- Machine

World::Machine::Machine(World* world, raft::NodeId id, NodeOptions options)
    : world_(world),
      id_(id),
      options_(std::move(options)),
      clock_(&world->now_us_),
      disks_(std::make_unique<Disks>()) {
  options_.id = id;
  options_.clock = &clock_;
  options_.surroundings = this;
}

void World::Machine::Start() {
  CHECK(node_ == nullptr);
  ++life_;
  options_.seed = world_->seed_ * 1000 + id_ * 100'000 + life_;
  node_ = std::make_unique<Node>(disks_.get(), options_);
  const Status booted = node_->Boot();
  if (booted.ok()) {
    world_->truth_->Booted(*node_);
    turn_ = log_ = persist_ = io_ = children_ = false;
    ScheduleTick();
    if (options_.has_histories) SchedulePast();
    Touched();
    return;
  }
  if (booted.code() != Code::kIoError && booted.code() != Code::kNoSpace) {
    world_->report_.Violation("node " + std::to_string(id_) +
                              " does not start: " + booted.message());
  }
  Crash(false);
}

void World::Machine::Crash(bool machine) {
  Rng& rng = world_->rng_;
  if (node_ != nullptr) world_->CountFor(node_.get());
  ++life_;
  outbox_.clear();
  received_.clear();
  world_->BreakLinksOf(id_);
  if (!machine && world_->closes_links_) {
    for (const auto& other : world_->machines_) world_->TellUnreachable(other->id(), id_);
  }
  ++world_->report_[machine ? Count::kMachineCrashes : Count::kProcessCrashes];
  disks_->files.ClearFaults();
  disks_->directories.ClearFaults();
  if (machine) {
    disks_->files.Crash(&rng);
    disks_->stores.Crash(&rng);
    clock_.Restart(1'000'000 + static_cast<int64_t>(rng.Below(100'000'000)));
    if (world_->mutant_ == Mutant::kDiskWiped) {
      node_ = nullptr;
      disks_ = std::make_unique<Disks>();
    }
  } else {
    disks_->files.KillProcess();
    disks_->stores.KillProcess(&rng);
  }
  node_ = nullptr;
  liveness_ = nullptr;
  // Its store of the meta group may be behind.
  if (world_->has_moves()) view_ -= rng.Below(std::min<size_t>(view_, 8) + 1);
  MaybeDamage();
  MaybeRot();
  std::fill(std::begin(paused_until_us_), std::end(paused_until_us_), 0);
  stopped_until_us_ = 0;
  world_->clients_->OnNodeLost(id_);
  const uint64_t down_us = world_->repaired_ ? 1000 : 1000 + rng.Below(700'000);
  world_->After(down_us, [this, life = life_] {
    if (life == life_ && node_ == nullptr) Start();
  });
}

// One node at a time, and only where members stay: else its vote may be needed before it has one
// again (src/raft/README.md).
void World::Machine::MaybeDamage() {
  if (!options_.notes_synced || world_->repaired_) return;
  if (id_ > world_->founders_ || !world_->damage_rng_.Chance(1, 3)) return;
  for (const auto& machine : world_->machines_) {
    if (machine.get() != this && !machine->IsWhole()) return;
  }
  if (DamageLog(disks_.get())) ++world_->report_[Count::kDamagedLogs];
}

void World::Machine::Repair() {
  disks_->is_calm = true;
  disks_->files.ClearFaults();
  disks_->files.SetCapacity(UINT64_MAX);
  disks_->directories.ClearFaults();
  std::fill(std::begin(paused_until_us_), std::end(paused_until_us_), 0);
  stopped_until_us_ = 0;
  clock_.SetRate(1000);
  if (node_ == nullptr) Start();
}

void World::Machine::Pause(uint64_t us, bool busy) {
  if (!busy) stopped_until_us_ = world_->now_us_ + us;
  for (uint64_t& until_us : paused_until_us_) {
    until_us = world_->now_us_ + us + world_->rng_.Below(20'000);
    world_->last_pause_us_ = std::max(world_->last_pause_us_, until_us);
  }
}

void World::Machine::Later(uint64_t us, std::function<void(Node*)> what, Way way) {
  world_->After(us,
                [this, life = life_, what = std::move(what), way] { RunLater(life, what, way); });
}

void World::Machine::RunLater(uint64_t life, const std::function<void(Node*)>& what, Way way) {
  if (life != life_ || node_ == nullptr) return;
  const uint64_t until_us = paused_until_us_[static_cast<size_t>(way)];
  if (until_us > world_->now_us_) {
    world_->After(until_us - world_->now_us_,
                  [this, life, what, way] { RunLater(life, what, way); });
    return;
  }
  rested_ = false;
  what(node_.get());
  if (life == life_ && node_ != nullptr) Touched();
}

// After every step: looks whether all is well, and sees to it that the next steps come.
void World::Machine::Touched() {
  if (node_->dead()) {
    world_->report_[Count::kSwitchesInterrupted] += disks_->directories.failed();
    Crash(world_->rng_.Chance(1, 2));
    return;
  }
  world_->truth_->Watch(*node_);
  if (world_->rng_.Chance(1, 200)) world_->truth_->CompareState(*node_);
  for (uint32_t p = 0; p < node_->partitions(); ++p) {
    const raft::Group& group = node_->group(p);
    world_->report_.Note(world_->now_us_ ^ (group.term() << 48) ^ (group.commit_index() << 24) ^
                         (group.last_index() << 8) ^ id_);
  }
  ScheduleWork();
}

void World::Machine::ScheduleWork() {
  const Weather& weather = world_->weather_;
  Rng& rng = world_->rng_;
  if (!turn_ && !rested_) {
    turn_ = true;
    Later(rng.Below(weather.turn_us), [this](Node*) { TurnEnd(); });
  }
  if (!log_ && node_->HasLogWork()) {
    log_ = true;
    uint64_t us = 1 + rng.Below(weather.disk_us);
    if (rng.Below(1000) < weather.slow_disk_per_mille) us += rng.Below(weather.slow_disk_us);
    Later(us, [this](Node* node) {
      log_ = false;
      node->LogStep();
      Later(world_->rng_.Below(50), [](Node* n) { n->Completions(); });
    });
  }
  if (!persist_ && node_->HasPersistWork()) {
    persist_ = true;
    Later(1 + rng.Below(weather.persist_us), [this](Node* node) {
      persist_ = false;
      node->PersistStep(&world_->rng_);
      if (world_->rng_.Chance(1, 10)) node->CollectStep(&world_->rng_);
    });
  }
  if (!children_ && node_->children()->HasWork()) {
    children_ = true;
    Later(1 + rng.Below(rng.Chance(1, 2) ? weather.disk_us : weather.io_us), [this](Node* node) {
      children_ = false;
      node->children()->Step(&world_->rng_);
    });
  }
  if (!io_ && node_->snapshots()->HasWork()) {
    io_ = true;
    Later(1 + rng.Below(weather.io_us), [this](Node* node) {
      io_ = false;
      node->snapshots()->Step();
      // Between the switch and the log's reset, as likely as not.
      if (!world_->repaired_ && node->snapshots()->switched() && world_->rng_.Chance(1, 6)) {
        ++world_->report_[Count::kSwitchesInterrupted];
        node->Die();
      }
      Later(world_->rng_.Below(50), [](Node* n) { n->snapshots()->Completions(); });
    });
  }
}

void World::Machine::TurnEnd() {
  turn_ = false;
  rested_ = true;
  node_->TurnEnd();
  if (world_->mutant_ == Mutant::kAckBeforeDurable) node_->Completions();
  Flush();
}

void World::Machine::ScheduleTick() {
  Later(1 + world_->rng_.Below(world_->weather_.tick_us), [this](Node* node) {
    node->Tick();
    if (liveness_ != nullptr) ExchangeLiveness();
    if (options_.has_moves) FollowPlans();
    for (uint32_t p = 0; p < node->partitions() && options_.spreads && !options_.has_moves; ++p) {
      if (node->group(p).is_damaged())
        AskForCommitStatuses(p, {0, options_.founding.voters, {}, {}, 0});
    }
    ScheduleTick();
  });
}

void World::Machine::SchedulePast() {
  Later(1 + world_->past_rng_.Below(kPastStepUs), [this](Node* node) {
    node->PastStep(&world_->past_rng_);
    SchedulePast();
  });
}

// ---- World

World::World(uint64_t seed, Mutant mutant)
    : rng_(seed),
      damage_rng_(seed + 1),
      liveness_rng_(seed + 2),
      past_rng_(seed + 3),
      seed_(seed),
      mutant_(mutant) {
  MakeWeather();
  constexpr size_t kFounders[] = {3, 3, 3, 4, 5};
  founders_ = kFounders[rng_.Below(std::size(kFounders))];
  const bool moves = HasMoves(seed, mutant);
  if (moves) founders_ = 3;  // and as many have each partition
  const size_t nodes = moves ? 5 : std::min(kMostNodes, founders_ + rng_.Below(3));
  lineage_ = Lineage(rng_.Chance(1, 4) ? 2 : 1);
  const bool splits = HasSplits(seed, mutant);
  const bool has_lists =
      seed % 7 == 2 || seed % 7 == 6 || RunsDistributed(seed, mutant) || moves || splits;
  const bool spreads = has_lists || HasHistories(seed, mutant);
  if (spreads) {
    lineage_ = splits ? Lineage::Random(&rng_) : Lineage(2 + static_cast<uint32_t>(seed % 2));
    // A node votes nowhere before it has the data of all partitions (cluster/members/reconcile.h),
    // and so it can tell what is final. Here each group would have members of its own, which takes
    // plans.
    weather_.membership = moves ? 5 + rng_.Below(20) : 0;
  }
  partitions_ = static_cast<uint32_t>(lineage_.groups().size());
  NodeOptions options;
  options.lineage = lineage_;
  options.mutant = mutant;
  options.spreads = spreads;
  options.has_histories = HasHistories(seed, mutant);
  options.runs_distributed = RunsDistributed(seed, mutant);
  options.has_moves = moves;
  options.has_notes = has_notes_ = HasNotes(seed, mutant);
  if (options.runs_distributed) weather_.transfer += 5;  // which takes leaders apart
  MaybeAddRot(&options);
  options.notes_synced = mutant == Mutant::kNone && weather_.membership == 0 && seed % 4 != 0;
  options.retry_timeout_ms = 100 + static_cast<int64_t>(rng_.Below(1500));
  ChooseBySeed(seed, mutant, &options);
  options.group = RandomGroupConfig();
  if (!rng_.Chance(1, 2)) snapshot_rate_ = 50'000;
  raft::Membership founding;
  for (raft::NodeId id = 1; id <= founders_; ++id) founding.voters.push_back(id);
  truth_ = std::make_unique<Truth>(&lineage_, founding, &report_);
  for (raft::NodeId id = 1; id <= nodes; ++id) {
    options.founding = founding;
    // As a node that joins: it knows of somebody else.
    if (id > founders_) options.founding.voters = {1};
    machines_.push_back(std::make_unique<Machine>(this, id, options));
    const uint64_t spread = 2 * weather_.fast_per_mille + 1;
    machines_.back()->clock().SetRate(1000 - weather_.fast_per_mille + rng_.Below(spread));
    machines_.back()->clock().JumpWall(static_cast<int64_t>(rng_.Below(2'000'000)));
  }
  Clients::Options clients;
  clients.partitions = lineage_.ranges();
  clients.long_commands = options.gives_way;
  clients.repeats = seed % 5 == 2;
  clients.spreads = has_lists;
  clients.reads_lists = options.runs_distributed;
  clients.clients = 2 + rng_.Below(6);
  clients.timeout_us = 200'000 + rng_.Below(1'300'000);
  clients.wander_percent = rng_.Below(40);
  if (clients_wander_) {
    clients.clients = 7;
    clients.think_us = 20'000;
    clients.timeout_us = 150'000 + rng_.Below(150'000);
    clients.wander_percent = 40;
  }
  clients.think_us = 1000 + rng_.Below(60'000);
  clients.fast_per_mille = weather_.fast_per_mille;
  clients.mutant = mutant;
  if (options.has_histories) clients.most_operations = 200;  // they leave time for the others
  clients_ = std::make_unique<Clients>(this, clients, rng_.Next(), &report_);
  if (options.has_histories) AddHistories();
  if (moves) AddMoves();
  if (HasPipelines(mutant)) AddPipelines(has_lists, options.runs_distributed);
}

void World::AddPipelines(bool spreads, bool runs_distributed) {
  // The limit of a receipt counts on clocks that agree (PeerRequest::OnceLimit).
  const bool brief_receipts = histories_ == nullptr && rng_.Chance(1, 3);
  if (brief_receipts) {
    weather_.clock = 0;
    for (const auto& machine : machines_) machine->clock().SetRight();
  }
  pipelines_ = std::make_unique<Pipelines>(
      this,
      Pipelines::Options{lineage_.ranges(), spreads, brief_receipts, runs_distributed, has_notes_},
      rng_.Next(), &report_);
}

bool World::IsInFinalEntry(std::string_view text) const {
  for (uint32_t partition = 0; partition < partitions_; ++partition) {
    for (const auto& [index, payload] : truth_->FinalPayloads(partition)) {
      if (payload.contains(text)) return true;
    }
    // Its transaction may have been answered by the entry of another partition.
    if (truth_->FinalOfOpenEntry(partition).contains(text)) return true;
  }
  return false;
}

void World::AddHistories() {
  histories_ = std::make_unique<HistoryClients>(this, partitions_, founders_, mutant_,
                                                past_rng_.Next(), &report_);
  Weather& w = weather_;
  if (past_rng_.Chance(2, 3)) {
    // Leaders change often, and mostly there is one: much is closed that the next one has to keep.
    w.calm_us = 200'000 + past_rng_.Below(400'000);
    w.transfer = 5 + past_rng_.Below(20);
    w.clock = w.heal = 8;
    w.isolate = past_rng_.Below(6);
    w.pause = past_rng_.Below(10);
    for (uint64_t* weight : {&w.cut, &w.process, &w.machine, &w.disk}) *weight /= 3;
  }
  // Nothing may rest on that: a node forgets it when it starts anew.
  w.hides_clocks = past_rng_.Chance(2, 3);
}

// Mostly before the first fault: else there is none to read in many runs.
void World::BeginHistories() {
  histories_->Start();
  if (past_rng_.Chance(1, 4)) return;
  while (!histories_->are_ready() && now_us_ < kBeginHistoriesUs) RunUntil(now_us_ + kLookUs);
  weather_.run_us += now_us_;
}

World::~World() = default;

void World::MakeWeather() {
  Weather& w = weather_;
  w.run_us = 2'000'000 + rng_.Below(6'000'000);
  w.latency_us = 100 + rng_.Below(2000);
  w.late_us = 1000 + rng_.Below(400'000);
  w.late_per_mille = rng_.Chance(1, 3) ? 0 : rng_.Below(50);
  w.loss_per_mille = rng_.Chance(1, 3) ? 0 : rng_.Below(100);
  w.repeat_per_mille = rng_.Chance(1, 3) ? 0 : rng_.Below(100);
  w.break_per_mille = rng_.Chance(1, 3) ? 0 : rng_.Below(30);
  w.items_alone = rng_.Chance(1, 2);
  w.turn_us = 1 + rng_.Below(500);
  w.tick_us = 10'000 + rng_.Below(40'000);
  w.disk_us = 50 + rng_.Below(2000);
  w.slow_disk_us = 1000 + rng_.Below(500'000);
  w.slow_disk_per_mille = rng_.Chance(1, 3) ? 0 : rng_.Below(50);
  w.io_us = rng_.Chance(1, 2) ? 10 * w.disk_us : 1000 + rng_.Below(300'000);
  w.persist_us = 1000 + rng_.Below(300'000);
  w.fast_per_mille = rng_.Below(20);
  w.calm_us = 20'000 + rng_.Below(500'000);
  const auto weight = [this] { return rng_.Chance(1, 2) ? 0 : rng_.Below(10); };
  w.cut = weight();
  w.isolate = weight();
  w.heal = 2 + rng_.Below(15);
  w.pause = weight();
  w.process = weight();
  w.machine = weight();
  w.everybody = rng_.Chance(1, 3) ? 1 : 0;
  w.disk = weight();
  w.full = rng_.Chance(1, 3) ? 1 : 0;
  w.clock = weight();
  w.transfer = weight();
  w.membership = rng_.Chance(1, 3) ? 0 : rng_.Below(20);
  w.replay = weight();
  // What takes several things at once to go wrong gets seeds of its own.
  if (rng_.Chance(1, 4)) {
    // Leaders that stand still while others are elected, and clients that ask both.
    w.pause = 15;
    clients_wander_ = true;
  } else if (rng_.Chance(1, 4)) {
    // Leaders that have only what they stored, and whose wall clocks are behind.
    w.clock = w.machine = w.process = 10;
  }
}

raft::GroupConfig World::RandomGroupConfig() {
  raft::GroupConfig config;
  config.max_append_bytes = 200 + rng_.Below(2000);
  config.max_inflight_appends = 1 + static_cast<uint32_t>(rng_.Below(8));
  config.max_inflight_bytes = 500 + rng_.Below(10'000);
  config.max_pending_reads = 20;
  config.max_retained_bytes = rng_.Below(8000);
  config.max_transfer_retained_bytes = rng_.Below(16'000);
  config.lease_promises = rng_.Chance(1, 2);
  config.lease_reads = config.lease_promises && rng_.Chance(1, 2);
  config.max_promotion_lag_bytes = 1000;
  return config;
}

Report World::Run() {
  for (const auto& machine : machines_) machine->Start();
  clients_->Start();
  if (histories_ != nullptr) BeginHistories();
  // Two seeds of five.
  has_liveness_ = seed_ % 5 == 2 || seed_ % 5 == 4;
  if (has_liveness_) Beat();
  if (has_liveness_ && liveness_rng_.Chance(1, 2)) {
    weather_.bytes_per_second = 125'000 << liveness_rng_.Below(8);  // from 1 Mbit/s on
  }
  if (pipelines_ != nullptr) pipelines_->Start();
  closes_links_ = mutant_ == Mutant::kNone ? rng_.Chance(1, 2) : IsOfClosedLinks(mutant_);
  if (closes_links_) NextRejection();
  NextFault();
  NextRepartition(0);
  RunWithDrills();
  if (report_.violation.empty()) Repair();
  for (const auto& machine : machines_) {
    if (machine->node() != nullptr) CountFor(machine->node());
  }
  for (uint32_t p = 0; p < partitions_; ++p) report_[Count::kEntries] += truth_->committed(p);
  report_[Count::kTerms] += truth_->terms();
  return report_;
}

void World::After(uint64_t us, std::function<void()> what) {
  events_.push({now_us_ + us, next_sequence_++, std::move(what)});
}

void World::RunUntil(uint64_t until_us) {
  while (report_.violation.empty() && !events_.empty() && events_.top().at_us <= until_us) {
    const Event event = events_.top();
    events_.pop();
    now_us_ = event.at_us;
    ++report_[Count::kEvents];
    event.what();
  }
  now_us_ = std::max(now_us_, until_us);
}

World::Machine* World::Leader(uint32_t partition) {
  Machine* leader = nullptr;
  uint64_t term = 0;
  for (const auto& machine : machines_) {
    if (machine->node() == nullptr) continue;
    const raft::Group& group = machine->node()->group(partition);
    if (group.role() != raft::Role::kLeader || group.term() <= term) continue;
    term = group.term();
    leader = machine.get();
  }
  return leader;
}

std::vector<raft::NodeId> World::LeadersOfRanges() {
  std::vector<raft::NodeId> leaders;
  for (uint32_t range = 0; range < lineage_.ranges(); ++range) {
    const uint16_t slot = EqualRange(range, lineage_.ranges()).first;
    leaders.push_back(Leader(truth_->map().OfSlot(slot).id)->id());
  }
  return leaders;
}

raft::NodeId World::LeaderAt(raft::NodeId node, uint32_t range) {
  Machine& machine = At(node);
  if (machine.node() == nullptr) return raft::kNoNode;
  return machine.node()->LeaderOf(machine.node()->GroupOf(range));
}

void World::AtNode(raft::NodeId node, uint64_t us, std::function<void(Node*)> what) {
  At(node).Later(us, std::move(what), Machine::Way::kClients);
}

void World::CountFor(Node* node) {
  const engine::CoreStats& stats = *node->stats();
  const auto lost = [&stats](engine::LostWrite verdict) {
    return stats.lost_writes[static_cast<size_t>(verdict)];
  };
  report_[Count::kLostAnswered] += lost(engine::LostWrite::kAnswered);
  report_[Count::kLostNotApplied] += lost(engine::LostWrite::kNotApplied);
  report_[Count::kShared] += stats.far_transactions_shared;
  report_[Count::kSharedRounds] += stats.shared_read_rounds;
  report_[Count::kStepDowns] += node->step_downs();
  if (node->snapshots() == nullptr) return;
  report_[Count::kSnapshotsSent] += node->snapshots()->sent();
  report_[Count::kSnapshotsInstalled] += node->snapshots()->installed();
}

Report RunGroup(uint64_t seed, Mutant mutant) {
  if (IsOfHistories(mutant) && !HasHistories(seed, mutant)) return {};  // it would change nothing
  return World(seed, mutant).Run();
}

}  // namespace holdfast::sim
