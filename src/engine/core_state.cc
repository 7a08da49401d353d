#include "engine/core_state.h"

#include <algorithm>

#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// Of the requests that partitions queue for a core's clients.
constexpr size_t kMaxHeldBytes = size_t{8} << 20;

}  // namespace

CoreState::CoreState(Core* owner, Engine* engine, uint32_t number, const Config& config)
    : engine_(engine),
      number_(number),
      config_(config),
      owner_(owner),
      at_work_(owner),
      revisions_(SystemClock(), &engine->published_revision()) {
  stats_.commands.resize(engine->commands().size());
}

CoreState::~CoreState() = default;

void CoreState::TakeBudget() {
  const uint64_t partitions = engine_->map().partitions().size();
  budget_ = BudgetOf(config_, std::min<uint64_t>(engine_->cores(), partitions), partitions);
  log_->LimitPending(budget_.undurable);
  engine_->store_factory(number_).LimitMemory(
      {.write_buffers = budget_.write_buffers, .block_cache = budget_.block_cache});
  for (const auto& partition : partitions_) {
    if (!partition->is_meta()) partition->replica()->SetRetainedBytes(budget_.retained_log);
  }
}

void CoreState::Adopt(std::unique_ptr<Partition> partition) {
  if (partition->id() >= by_id_.size()) by_id_.resize(partition->id() + 1);
  by_id_[partition->id()] = partition.get();
  partitions_.push_back(std::move(partition));
}

std::unique_ptr<Partition> CoreState::GiveUp(Partition* partition) {
  const auto it = std::ranges::find(partitions_, partition, &std::unique_ptr<Partition>::get);
  std::unique_ptr<Partition> given = std::move(*it);
  partitions_.erase(it);
  std::erase(resolving_, partition);
  heard_leaders_.erase(partition->id());
  return given;
}

// ---- The end of a turn

bool CoreState::EndPartitionTurns() {
  // Commits from here on are told in the next turn, which begins at once.
  const bool tells_waiting = std::exchange(tells_waiting_, false);
  if (tells_waiting && !resolving_.empty()) ResolveMore();
  // A reply may give a partition something to do that has ended its turn: that is the next one's.
  ending_.swap(turn_end_);
  for (Partition* partition : ending_) partition->TurnEnd();
  ending_.clear();
  replicas_->EndTurn();
  return tells_waiting;
}

void CoreState::TellWaiting() {
  CoreState* const teller = is_acted_for_ ? at_work_ : this;
  teller->tells_waiting_ = true;
}

void CoreState::FlushOutboxes() {
  for (auto& outbox : outboxes_) outbox->Flush();
}

void CoreState::PublishFigures() {
  keyspace_bytes_.store(KeyspaceBytesNow(), std::memory_order_relaxed);
  for (const EvictionRank rank : {EvictionRank::kMemory, EvictionRank::kCache}) {
    victims_[static_cast<size_t>(rank)].store(VictimsNow(rank), std::memory_order_relaxed);
  }
  if (config_.maxmemory_bytes != 0) {
    evictable_keys_.store(EvictableKeysNow(), std::memory_order_relaxed);
    next_victim_.store(NextVictimNow(), std::memory_order_relaxed);
  }
  receipt_bytes_.store(ReceiptBytesNow(), std::memory_order_relaxed);
  const uint64_t log_bytes = log_->pending_bytes() + persister_->pending_bytes();
  log_bytes_.store(log_bytes, std::memory_order_relaxed);
  disk_claim_.store(log_bytes + persister_->CompactionBytes(), std::memory_order_relaxed);
  all_disk_claims_ = engine_->DiskClaims();
}

// ---- Core locks

void CoreState::BeginCoreLock(Core* locker) {
  at_work_ = locker;
  // What either of them changes now is later than what the other one has changed.
  locker->revisions()->Publish();
  revisions_.Publish();
  wall_turn_ = UINT64_MAX;  // the last turn may be long ago
}

bool CoreState::EndCoreLock() {
  at_work_ = owner_;
  revisions_.Publish();
  const bool has_posted = std::any_of(outboxes_.begin(), outboxes_.end(),
                                      [](const auto& outbox) { return outbox->size() > 0; });
  return has_posted || WantsTurn() || deferred_tick_ms_ != 0;
}

// ---- Partitions

void CoreState::NeedsTurnEnd(Partition* partition) {
  if (std::find(turn_end_.begin(), turn_end_.end(), partition) == turn_end_.end()) {
    turn_end_.push_back(partition);
  }
  // A deadline may have come closer.
  const int64_t blocked_ms = partition->waits().NextForBlockedMs();
  if (blocked_ms != 0) WakeAt(blocked_ms);
}

void CoreState::WaitsForOthers(Partition* partition) {
  if (std::find(resolving_.begin(), resolving_.end(), partition) != resolving_.end()) return;
  resolving_.push_back(partition);
  // Others look at this after they have told the board. One of them may have done that
  // a moment ago, so the partition looks once more.
  const bool is_known = wants_commits_.exchange(true);
  if (is_acted_for_) {
    if (!is_known) TellWaiting();  // that thread looks, at the end of its turn
  } else if (!is_known || locked_by_other()) {
    Post(number_, [this] { ResolveMore(); });
  }
}

void CoreState::ResolveMore() {
  // Each is entered anew if it still has to wait.
  for (Partition* partition : std::exchange(resolving_, {})) partition->apply_queue().Resolve();
  if (resolving_.empty()) wants_commits_.store(false);
}

void CoreState::ContinueLater(Partition* partition) {
  Post(number_, [partition] { partition->runs().Continue(); });
}

bool CoreState::AllRead(uint16_t version) const {
  return common_version_ >= version || !engine_->in_cluster();
}

std::vector<Partition*> CoreState::AllPartitions() {
  std::vector<Partition*> all;
  if (!engine_->map().is_divided()) return all;
  // See Operation::MayRunLocal.
  const uint64_t family = engine_->map().first().standing->family();
  if (family == PartitionStanding::kGathered) return all;
  for (const uint32_t p : engine_->map().partition_ids()) {
    if (engine_->in_cluster() && !engine_->Leads(p)) return {};
    if (engine_->map().Get(p).standing->family() != family) return {};
    all.push_back(engine_->CoreOf(p).FindPartition(p));
  }
  return all;
}

const Command* CoreState::FindCommand(Args args) const {
  const CommandTable& table = engine_->commands();
  const Command* command = table.Find(args[0]);
  if (command != nullptr && !command->subcommands.empty() && args.size() > 1) {
    command = table.FindSubcommand(*command, args[1]);
  }
  const bool fits =
      command != nullptr && command->data != nullptr && ArityFits(*command, args.size());
  return fits ? command : nullptr;
}

void CoreState::NoteWideScript(const Request& request) {
  engine_->wide_scripts().Add(request.args[1]);
}

void CoreState::NoteBusy(uint32_t partition, std::string_view why) {
  engine_->NoteBusy(partition, why);
}

std::shared_ptr<std::string> CoreState::BufferOf(std::string_view argument) {
  const std::string_view large = large_argument.bytes;
  const bool is_it = argument.data() == large.data() && argument.size() == large.size();
  return is_it ? large_argument.buffer : nullptr;
}

void CoreState::Persist(Partition* partition, data::PersistJob job) {
  persister_->Add(partition, std::move(job));
}

void CoreState::Rebuild(Partition* partition, RebuildRequest request) {
  persister_->Rebuild(partition, std::move(request));
}

void CoreState::LoadValues(Partition* partition, ValueRequest request) {
  persister_->LoadValues(partition, std::move(request));
}

void CoreState::Retire(uint32_t id, std::unique_ptr<data::Database> database) {
  // While loading there is nothing to collect that loading doesn't find by itself.
  if (Partition* partition = FindPartition(id)) persister_->CollectDead(partition);
  const size_t keys = database->table.size();
  persister_->FreeLater(std::move(database), keys);
}

bool CoreState::IsCongested(bool has_held) const {
  if (log_->saturated() || evictor_.on_credit()) return true;
  const size_t held_bytes = engine_->held_bytes(number_).load(std::memory_order_relaxed);
  if (has_held && held_bytes > kMaxHeldBytes) return true;
  for (const auto& outbox : outboxes_) {
    if (outbox->congested()) return true;
  }
  return false;
}

bool CoreState::DiskIsFull() const {
  return log_->free_bytes() < config_.disk_reserve_bytes + all_disk_claims_;
}

bool CoreState::LacksSpareDisk() const {
  // Half of the ballast, which counts as free, stays for deletions and a start.
  constexpr uint64_t kMostKeptBytes = uint64_t{64} << 20;
  const uint64_t kept_bytes = std::min(config_.disk_reserve_bytes / 4, kMostKeptBytes);
  return log_->free_bytes() < kept_bytes + all_disk_claims_;
}

uint64_t CoreState::DiskRoom() const {
  const uint64_t free_bytes = log_->free_bytes();
  return free_bytes - std::min(free_bytes, config_.disk_reserve_bytes + engine_->DiskClaims());
}

bool CoreState::StoreIsBehind() const { return holds_writes_ || persister_->saturated(); }

void CoreState::HoldWrites(bool holds) {
  if (std::exchange(holds_writes_, holds) && !holds) persister_->TellCaughtUp();
}

bool CoreState::MayEvict() const { return !engine_->counters().maxmemory_in_log; }

bool CoreState::HasVictims(EvictionRank rank) const {
  CHECK(rank != EvictionRank::kOther);
  const MaxmemoryPolicy policy = config_.PolicyOf(rank);
  if (MayTake(policy, VictimsNow(rank))) return true;
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    const CoreState& other = engine_->core(i);
    if (&other == this) continue;
    const VictimKind kind =
        other.victims_[static_cast<size_t>(rank)].load(std::memory_order_relaxed);
    if (MayTake(policy, kind)) return true;
  }
  return false;
}

EvictionRank CoreState::NextRank() const {
  for (const EvictionRank rank : {EvictionRank::kMemory, EvictionRank::kCache}) {
    if (HasVictims(rank)) return rank;
  }
  return EvictionRank::kOther;
}

// ---- Counters

int64_t CoreState::NowMs() {
  // One reading of the clock per turn is exact enough for expiry times, but not in a long turn.
  if (wall_turn_ != owner_->loop().turns() || ++wall_uses_ >= 64) {
    wall_turn_ = owner_->loop().turns();
    wall_uses_ = 0;
    wall_ms_ = clock().WallMs();
  }
  return wall_ms_;
}

uint64_t CoreState::KeyspaceBytesNow() const {
  uint64_t bytes = 0;
  for (const auto& partition : partitions_) bytes += partition->MemoryBytes();
  return bytes;
}

uint64_t CoreState::EvictableKeysNow() const {
  uint64_t keys = 0;
  for (const auto& partition : partitions_) keys += partition->eviction().EvictableKeys();
  return keys;
}

VictimKind CoreState::VictimsNow(EvictionRank rank) const {
  VictimKind most = VictimKind::kNone;
  for (const auto& partition : partitions_) {
    const uint32_t databases = rank == EvictionRank::kMemory ? partition->keyspace().map().in_memory
                                                             : config_.cache_databases;
    if (databases != 0) most = std::max(most, partition->eviction().VictimsOf(rank));
  }
  return most;
}

int64_t CoreState::NextVictimNow() const {
  int64_t least = kNoVictim;
  for (const auto& partition : partitions_)
    least = std::min(least, partition->eviction().next_victim());
  return least;
}

uint64_t CoreState::ReceiptBytesNow() const {
  // In the table and the expiry heap.
  constexpr uint64_t kPlaceBytes = 8 + sizeof(data::DeadlineHeap::Item);
  uint64_t bytes = 0;
  for (const auto& partition : partitions_) {
    const data::Database& receipts = *partition->keyspace().receipts();
    bytes += receipts.Total(&data::Tally::object_bytes) + receipts.table.size() * kPlaceBytes;
  }
  return bytes;
}

uint64_t CoreState::ReceiptBytes() const {
  uint64_t bytes = 0;
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    bytes += i == number_ ? ReceiptBytesNow()
                          : static_cast<CoreState&>(engine_->core(i))
                                .receipt_bytes_.load(std::memory_order_relaxed);
  }
  return bytes;
}

uint64_t CoreState::UsedMemory() const { return engine_->UsedMemory(*this); }

void CoreState::CommandDone(const Request& request, const Caller& caller, int64_t ns,
                            std::string_view reply) {
  CommandStats& stats = stats_.commands[request.command->id];
  ++stats.calls;
  ++stats_.commands_processed;
  stats.ns += static_cast<uint64_t>(ns);
  stats_.command_ns += static_cast<uint64_t>(ns);
  command_ns_ += ns;
  if (config_.latency_tracking) stats.latency.Add(static_cast<uint64_t>(ns));
  if (hot_keys_ != nullptr && hot_keys_->active()) hot_keys_->Note(request, ns, reply.size());
  if (!reply.empty() && reply[0] == '-') {
    ++stats.failed;
    if (!caller.error_counted) stats_.CountError(reply.substr(1, reply.find('\r') - 1));
  }
  const int64_t us = ns / 1000;
  if (config_.latency_monitor_threshold_ms != 0) {
    NoteLatency(request.command->has(kFast) ? "fast-command" : "command", ns);
  }
  if (config_.slowlog_slower_than_us < 0 || us < config_.slowlog_slower_than_us ||
      request.command->has(kSkipSlowlog)) {
    return;
  }
  slowlog_.Add(engine_->NextSlowId(), clock().WallMs() / 1000, us, *request.command, request.args,
               caller.address, caller.name, static_cast<size_t>(config_.slowlog_max_len));
}

void CoreState::NoteLatency(std::string_view event, int64_t ns) {
  const int64_t threshold_ms = config_.latency_monitor_threshold_ms;
  if (threshold_ms == 0 || ns / 1'000'000 < threshold_ms) return;
  latency_.Add(event, clock().WallMs() / 1000, ns / 1'000'000);
}

void CoreState::CommandRejected(const Command& command, std::string_view error) {
  ++stats_.commands[command.id].rejected;
  stats_.CountError(error);
}

}  // namespace holdfast::engine
