#include "engine/core.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "engine/engine.h"
#include "engine/transport_links.h"

namespace holdfast::engine {
namespace {

// See Core::LingerNs. With fewer clients the log would wait for the loop.
constexpr int64_t kLingerNs = 300'000;
constexpr size_t kManyWaiting = 16;
// Between two Ticks, with an hz of 1.
constexpr int64_t kLongestTickMs = 1000;

}  // namespace

Core::Core(Engine* engine, uint32_t number, const Config& config)
    : engine_(engine),
      number_(number),
      config_(config),
      revisions_(SystemClock(), &engine->published_revision()),
      mailbox_(&loop_),
      watch_(this, config.election_timeout_ms),
      tick_(&loop_),
      pause_timer_(&loop_) {
  stats_.commands.resize(engine->commands().size());
  persister_ = std::make_unique<Persister>(this);
  forwarding_ = std::make_unique<Forwarding>(this);
  snapshots_ = std::make_unique<Snapshots>(this);
  durable_ = std::make_unique<net::Notifier>(&loop_, [this] { replicas_->OnDurable(); });
}

Core::~Core() {
  for (const auto& partition : partitions_) partition->runs().Abandon(/*answer=*/false);
  snapshots_->Stop();
  persister_->Stop();
}

void Core::OpenLog(storage::LogThread* log) {
  log_ = std::make_unique<storage::SharedLog>(log, [this] { durable_->Notify(); });
  replicas_ = std::make_unique<replica::Host>(log_.get(), SystemClock(), this);
}

Status Core::AddPartition(std::unique_ptr<Partition> partition, const raft::GroupConfig& config,
                          raft::Restored restored, std::unique_ptr<storage::Store> store) {
  const uint64_t applied = restored.applied.index;
  Result<replica::Replica*> replica =
      replicas_->Add(partition->id(), config, std::move(restored), partition.get());
  if (!replica.ok()) return replica.status();
  partition->Attach(replica.value());
  persister_->AddPartition(partition.get(), std::move(store), applied,
                           partition->keyspace().found_dead_records());
  by_id_[partition->id()] = partition.get();
  partitions_.push_back(std::move(partition));
  return Status::Ok();
}

void Core::Run() {
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    outboxes_.push_back(std::make_unique<net::Outbox>(&engine_->core(i).mailbox_));
  }
  loop_.OnTurnEnd([this] { return TurnEnd(); });
  ArmTick(clock().MonotonicMs());
  loop_.Run();
}

// ---- The turn

bool Core::TurnEnd() {
  if (visit_tick_ms_ != 0) ArmTick(std::exchange(visit_tick_ms_, 0));
  if (!to_resume_.empty()) ResumeAll(&to_resume_);
  // To other nodes only the core itself can send.
  if (visit_.has_value() && transport_ == nullptr) visit_->Propose();
  EndVisitHere();
  // Commits from here on are told in the next turn, which begins at once.
  const bool tells_waiting = std::exchange(tells_waiting_, false);
  if (tells_waiting && !settling_.empty()) SettleMore();
  // A reply may give a partition something to do that has ended its turn: that is the next one's.
  ending_.swap(turn_end_);
  for (Partition* partition : ending_) partition->TurnEnd();
  ending_.clear();
  replicas_->EndTurn();
  forwarding_->TurnEnd();
  tracking_.TurnEnd();
  if (!waiting_for_room_.empty() && router().TakeRoom()) ResumeAll(&waiting_for_room_);
  if (tells_waiting) {
    for (uint32_t i = 0; i < engine_->cores(); ++i) {
      Core* there = &engine_->core(i);
      if (there != this && there->wants_commits_) Post(i, [there] { there->SettleMore(); });
    }
  }
  // To the other nodes, while the log thread writes.
  if (transport_ != nullptr) transport_->Flush();
  // Messages leave before replies: whatever a client does after its answer, on any core, comes
  // behind what the answered command had to tell that core.
  for (auto& outbox : outboxes_) outbox->Flush();
  EndVisitHere();  // others come in while clients are written to, and may want that core as well
  WakeVisited();
  FlushClients();
  for (auto& outbox : outboxes_) outbox->Flush();
  if (transport_ != nullptr) transport_->Flush();
  keyspace_bytes_.store(KeyspaceBytesNow(), std::memory_order_relaxed);
  if (config().maxmemory_bytes != 0) {
    evictable_keys_.store(EvictableKeysNow(), std::memory_order_relaxed);
    next_victim_.store(NextVictimNow(), std::memory_order_relaxed);
  }
  receipt_bytes_.store(ReceiptBytesNow(), std::memory_order_relaxed);
  const uint64_t log_bytes = log_->pending_bytes() + persister_->pending_bytes();
  log_bytes_.store(log_bytes, std::memory_order_relaxed);
  disk_claim_.store(log_bytes + persister_->CompactionBytes(), std::memory_order_relaxed);
  all_disk_claims_ = engine_->DiskClaims();
  if (!waiting_for_calm_.empty()) ResumeWaiting();
  loop_.Linger(LingerNs());
  if (drained_) CheckDrained();
  if (!ready()) CheckReady();
  EndVisitHere();
  WakeVisited();
  return !turn_end_.empty() || !dirty_.empty() || !to_resume_.empty() || tells_waiting_;
}

int64_t Core::LingerNs() {
  // Pipelines bring many requests with each read as it is, and leave the loop no time to lose.
  const uint64_t reads = stats_.reads - std::exchange(seen_reads_, stats_.reads);
  const uint64_t commands =
      stats_.commands_processed - std::exchange(seen_commands_, stats_.commands_processed);
  if (reads > 0) pipelined_ = commands > 2 * reads;
  if (pipelined_) return 0;
  // In a cluster writes wait for other nodes, whose answers come by sockets: no thread notifies.
  if (transport_ != nullptr || log_->pending_bytes() == 0) return 0;
  size_t waiting = 0;
  for (const auto& partition : partitions_) waiting += partition->waiting();
  return waiting < kManyWaiting ? 0 : kLingerNs;
}

void Core::CheckReady() {
  // In a cluster clients may come at once: leaders serve them, or their requests wait for one.
  for (const auto& partition : partitions_) {
    if (!partition->ready() && !engine_->in_cluster()) return;
  }
  ready_.store(true, std::memory_order_release);
  engine_->CoreReady();
}

std::shared_ptr<std::string> Core::BufferOf(std::string_view argument) {
  const std::string_view large = large_argument.bytes;
  const bool is_it = argument.data() == large.data() && argument.size() == large.size();
  return is_it ? large_argument.buffer : nullptr;
}

void Core::NeedsTurnEnd(Partition* partition) {
  if (std::find(turn_end_.begin(), turn_end_.end(), partition) == turn_end_.end()) {
    turn_end_.push_back(partition);
  }
  // A deadline may have come closer.
  const int64_t blocked_ms = partition->waits().NextForBlockedMs();
  if (blocked_ms != 0) ArmTick(blocked_ms);
}

void Core::Visit(const std::vector<Partition*>& partitions, absl::FunctionRef<void()> work) {
  std::vector<uint32_t> cores;
  cores.reserve(partitions.size());
  for (Partition* partition : partitions) {
    cores.push_back(partition->host()->core()->number());
  }
  std::sort(cores.begin(), cores.end());
  cores.erase(std::unique(cores.begin(), cores.end()), cores.end());
  VisitFor(cores);
  work();
  EndVisitHere();  // it may have taken long
}

void Core::VisitFor(std::span<const uint32_t> cores) {
  brief_visit_ = false;
  if (visit_.has_value() && visit_->Has(cores)) return;
  EndVisitHere();
  visit_.emplace(this, cores);
  requests_of_visit_ = 0;
}

bool Core::TryVisit(uint32_t core) {
  if (visit_.has_value() && visit_->Has({&core, 1})) return true;
  EndVisitHere();
  if (!engine_->core(core).loop().turn_lock().TryLockSoon()) return false;
  visit_.emplace(this, core);
  brief_visit_ = true;
  requests_of_visit_ = 0;
  return true;
}

void Core::WakeLater(uint32_t core) {
  if (std::find(to_wake_.begin(), to_wake_.end(), core) == to_wake_.end()) to_wake_.push_back(core);
}

void Core::WakeVisited() {
  for (const uint32_t core : to_wake_) engine_->core(core).loop().WakeAfterVisit();
  to_wake_.clear();
}

void Core::EndUnwelcomeVisit() {
  if (loop_.turn_lock().wanted() || visit_->unwelcome()) EndVisitHere();
}

std::vector<Partition*> Core::AllPartitions() {
  std::vector<Partition*> all;
  if (!engine_->map().is_divided() || !WhyNoNewRecords().empty()) return all;
  for (const uint32_t p : engine_->map().partition_ids()) {
    if (engine_->in_cluster() && !engine_->Leads(p)) return {};
    all.push_back(CoreOf(p).FindPartition(p));
  }
  return all;
}

void Core::BringTogether() {
  if (engine_->bring_together) engine_->bring_together(*this, engine_->map().partition_ids());
}

void Core::NoteWideScript(const Request& request) { engine_->wide_scripts.Add(request.args[1]); }

void Core::ContinueSoon(Partition* partition) {
  RunAfter(1, [partition] { partition->runs().Continue(); });
}

void Core::WaitsForOthers(Partition* partition) {
  if (std::find(settling_.begin(), settling_.end(), partition) != settling_.end()) return;
  settling_.push_back(partition);
  // Others look at this after they have told the board. Who was told that too early looks again.
  if (!wants_commits_.exchange(true) || visited()) {
    Post(number_, [this] { SettleMore(); });
  }
}

void Core::TellWaiting() { tells_waiting_ = true; }

void Core::SettleMore() {
  // Each is entered anew if it still has to wait.
  for (Partition* partition : std::exchange(settling_, {})) partition->settlement().Settle();
  if (settling_.empty()) wants_commits_.store(false);
}

void Core::ContinueLater(Partition* partition) {
  Post(number_, [partition] { partition->runs().Continue(); });
}

void Core::NoteBusy(uint32_t partition, std::string_view why) { engine_->NoteBusy(partition, why); }

void Core::WantStores() {
  if (tap_ != nullptr) tap_->OnStoresWanted();
  if (engine_->on_stores_wanted) engine_->on_stores_wanted();
}

void Core::FlushClients() {
  flushing_.swap(dirty_);
  for (const uint64_t id : flushing_) {
    if (Client* client = FindClient(id)) {
      client->dirty = false;
      client->Flush();
    }
  }
  flushing_.clear();
}

void Core::FlushEarly(Client* client) {
  // Other cores mustn't come in while the kernel writes: this may be in the middle of a commit,
  // which a replica or subscriber is told of.
  loop_.BeginNoBreaks();
  if (transport_ != nullptr) transport_->Flush();
  for (auto& outbox : outboxes_) outbox->Flush();
  client->Flush();
  loop_.EndNoBreaks();
}

void Core::BeginVisit(Core* visitor) {
  visitor_ = visitor;
  // What either of them changes now is later than what the other one has changed.
  visitor->revisions_.Publish();
  revisions_.Publish();
  wall_turn_ = UINT64_MAX;  // the last turn may be long ago
}

void Core::ProposeForVisitor() {
  std::erase_if(turn_end_, [](Partition* partition) { return partition->ProposeEarly(); });
  replicas_->EndTurn();
}

bool Core::EndVisit() {
  visitor_ = nullptr;
  revisions_.Publish();
  const bool has_posted = std::any_of(outboxes_.begin(), outboxes_.end(),
                                      [](const auto& outbox) { return outbox->size() > 0; });
  return has_posted || !turn_end_.empty() || !to_resume_.empty() || tells_waiting_ ||
         visit_tick_ms_ != 0;
}

void Core::ArmTick(int64_t at_ms) {
  if (visited()) {
    visit_tick_ms_ = visit_tick_ms_ == 0 ? at_ms : std::min(visit_tick_ms_, at_ms);
    return;
  }
  if (tick_at_ms_ != 0 && tick_at_ms_ <= at_ms && tick_.active()) return;
  // No time that somebody asks for may keep the next Tick away: everything on this core that waits
  // for a time depends on it.
  const int64_t now_ms = clock().MonotonicMs();
  tick_at_ms_ = std::clamp(at_ms, now_ms, now_ms + kLongestTickMs);
  tick_.Start(static_cast<uint64_t>(tick_at_ms_ - now_ms), 0, [this] { Tick(); });
}

void Core::Tick() {
  tick_at_ms_ = 0;
  replicas_->Tick();
  const int64_t now_ms = clock().MonotonicMs();
  int64_t next = now_ms + std::max<int64_t>(1, 1000 / config_.hz);
  if (replicas_->NeedsTicks()) next = now_ms + 10;
  for (auto& partition : partitions_) {
    const raft::Membership& members = partition->replica()->group().membership();
    engine_->map().Get(partition->id()).standing->NoteVoters(members.voters);
    const int64_t wish = partition->Tick();
    if (wish != 0) next = std::min(next, std::max(wish, now_ms + 1));
  }
  const int64_t forwarding_wish = forwarding_->Tick();
  if (forwarding_wish != 0) next = std::min(next, std::max(forwarding_wish, now_ms + 1));
  tracking_.Tick();
  if (evictor_.Tick()) next = std::min(next, now_ms + 1);
  // On a full disk the log gives room back as soon as the stores have what is in it.
  persister_->Pump(/*force=*/DiskIsFull());
  persister_->TellCaughtUp();
  const net::EventLoop::TurnTimes times = loop_.TakeTurnTimes();
  stats_.turns += times.turns;
  stats_.turn_ns += static_cast<uint64_t>(times.sum_ns);
  stats_.max_turn_ns = std::max(stats_.max_turn_ns, static_cast<uint64_t>(times.longest_ns));
  rates_.Sample(now_ms, {stats_.commands_processed, stats_.input_bytes, stats_.output_bytes,
                         stats_.turns, stats_.turn_ns});
  if (number_ == 0) {
    engine_->SampleMemory();
    watch_.Look(now_ms);
  }
  ArmTick(next);
}

int64_t Core::NowMs() {
  // One reading of the clock per turn is exact enough for expiry times, but not in a long turn.
  if (wall_turn_ != loop_.turns() || ++wall_uses_ >= 64) {
    wall_turn_ = loop_.turns();
    wall_uses_ = 0;
    wall_ms_ = clock().WallMs();
  }
  return wall_ms_;
}

uint64_t Core::KeyspaceBytesNow() const {
  uint64_t bytes = 0;
  for (const auto& partition : partitions_) bytes += partition->MemoryBytes();
  return bytes;
}

uint64_t Core::EvictableKeysNow() const {
  uint64_t keys = 0;
  for (const auto& partition : partitions_) keys += partition->eviction().EvictableKeys();
  return keys;
}

int64_t Core::NextVictimNow() const {
  int64_t least = kNoVictim;
  for (const auto& partition : partitions_)
    least = std::min(least, partition->eviction().next_victim());
  return least;
}

uint64_t Core::ReceiptBytesNow() const {
  // In the table and the expiry heap.
  constexpr uint64_t kPlaceBytes = 8 + sizeof(data::DeadlineHeap::Item);
  uint64_t bytes = 0;
  for (const auto& partition : partitions_) {
    const data::Database& receipts = *partition->keyspace().receipts();
    bytes += receipts.object_bytes + receipts.table.size() * kPlaceBytes;
  }
  return bytes;
}

uint64_t Core::ReceiptBytes() const {
  uint64_t bytes = 0;
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    bytes += i == number_ ? ReceiptBytesNow() : engine_->core(i).receipt_bytes();
  }
  return bytes;
}

uint64_t Core::UsedMemory() const { return engine_->UsedMemory(*this); }

bool Core::DiskIsFull() const {
  return log_->free_bytes() < config_.disk_reserve_bytes + all_disk_claims_;
}

bool Core::StoreIsBehind() const { return persister_->saturated(); }

bool Core::MayConfirm(uint32_t partition) {
  return persister_->TakesMore(FindPartition(partition));
}

void Core::CommandDone(const Request& request, const Caller& caller, int64_t ns,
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
  NoteLatency(request.command->has(kFast) ? "fast-command" : "command", ns);
  if (config_.slowlog_slower_than_us < 0 || us < config_.slowlog_slower_than_us ||
      request.command->has(kSkipSlowlog)) {
    return;
  }
  slowlog_.Add(engine_->NextSlowId(), clock().WallMs() / 1000, us, *request.command, request.args,
               caller.address, caller.name, static_cast<size_t>(config_.slowlog_max_len));
}

void Core::NoteLatency(std::string_view event, int64_t ns) {
  const int64_t threshold_ms = config_.latency_monitor_threshold_ms;
  if (threshold_ms == 0 || ns / 1'000'000 < threshold_ms) return;
  latency_.Add(event, clock().WallMs() / 1000, ns / 1'000'000);
}

void Core::CommandRejected(const Command& command, std::string_view error) {
  ++stats_.commands[command.id].rejected;
  stats_.CountError(error);
}

void Core::RunAfter(uint64_t ms, absl::AnyInvocable<void()> task) {
  const uint64_t number = next_delayed_++;
  auto timer = std::make_unique<net::Timer>(&loop_);
  timer->Start(ms, 0, [this, number, task = std::move(task)]() mutable {
    // The timer that calls owns this closure: it goes when the task has run.
    task();
    delayed_.erase(number);
  });
  delayed_.emplace(number, std::move(timer));
}

// ---- Other nodes

void Core::OpenTransport(replica::Credentials credentials, replica::TransportOptions options) {
  options.link.clock = [this] { return engine_->published_revision().latest(); };
  options.seed = engine_->identity().node_id + number_;
  const replica::PeerLinkOptions link_options = options.link;
  transport_ = std::make_unique<replica::Transport>(&loop_, std::move(credentials),
                                                    std::move(options), this);
  links_ = std::make_unique<TransportLinks>(transport_.get(), link_options);
  forwarding_->SetLinks(links_.get());
}

void Core::Send(uint32_t partition, const raft::Message& message) {
  // Without a link the message is lost, which raft takes into account.
  if (transport_ != nullptr) transport_->SendMessage(partition, message);
}

void Core::OnUp(replica::PeerLink& link) {
  forwarding_->OnLinkUp();
  if (peer_events.on_up) peer_events.on_up(link);
}

void Core::OnClock(replica::PeerLink&, uint64_t clock) {
  engine_->published_revision().Observe(clock);
}

void Core::OnDown(replica::PeerLink& link, const Status&) { forwarding_->OnLinkDown(link.id()); }

// ---- Messages

Core& Core::CoreOf(uint32_t partition) { return engine_->CoreOf(partition); }

void Core::Post(uint32_t target, net::Task task) { outboxes_[target]->Post(std::move(task)); }

void Core::Deliver(const ReplyAddress& address, std::string bytes) {
  if (address.core == number_ && !visited()) {
    if (Client* client = FindClient(address.client)) {
      client->ReplyArrived(address.slot, bytes);
    } else {
      forwarding_->Deliver(address, std::move(bytes));
    }
    return;
  }
  Core* target = &engine_->core(address.core);
  Post(address.core, [target, address, bytes = std::move(bytes)]() mutable {
    target->Deliver(address, std::move(bytes));
  });
}

// ---- Clients

void Core::AddClient(Client* client) {
  const bool fresh = clients_.emplace(client->id, client).second;
  CHECK(fresh);
}

void Core::AddInternalClient(Client* client) { internal_clients_.emplace(client->id, client); }

void Core::KeepPeerClient(const ReplyAddress& place, PeerClient client) {
  AddInternalClient(client.client.get());
  peer_clients_.emplace(std::pair(place.client, place.slot), std::move(client));
}

Core::PeerClient* Core::FindPeerClient(const ReplyAddress& place) {
  const auto it = peer_clients_.find({place.client, place.slot});
  return it == peer_clients_.end() ? nullptr : &it->second;
}

void Core::EndPeerClient(const ReplyAddress& place) {
  const auto it = peer_clients_.find({place.client, place.slot});
  if (it == peer_clients_.end()) return;
  RemoveClient(it->second.client.get());
  peer_clients_.erase(it);
}

void Core::GivePeersBack(uint32_t partition) {
  // None of them ends before a later task.
  for (auto& [place, peer] : peer_clients_) {
    if (peer.partition == partition && peer.give_back) peer.give_back();
  }
}

void Core::RemoveClient(Client* client) {
  if (client->when_others_ran) {
    Post(number_, std::exchange(client->when_others_ran, nullptr));
  }
  LeavePause(client);
  tracking_.Disable(client);
  clients_.erase(client->id);
  internal_clients_.erase(client->id);
}

Client* Core::FindClient(uint64_t id) const {
  if (const auto it = clients_.find(id); it != clients_.end()) return it->second;
  const auto it = internal_clients_.find(id);
  return it == internal_clients_.end() ? nullptr : it->second;
}

void Core::WakeClient(uint64_t client) {
  if (visited()) return Post(number_, [this, client] { WakeClient(client); });
  if (Client* found = FindClient(client)) found->GateOpened();
}

void Core::NoteRead(uint64_t reader, const Request& request, const ChangePosition& seen) {
  if (visited()) return visitor_->NoteRead(reader, request, seen);
  if (Client* client = FindClient(reader)) {
    tracking_.Remember(client, *request.command, request.args, seen);
  }
}

void Core::GatesLost(Partition* partition) {
  // Also clients that aren't registered with the partition yet, because their turn has not ended.
  for (const auto* clients : {&clients_, &internal_clients_}) {
    for (const auto& [id, client] : *clients) {
      client->replies.LoseGates(partition);
      client->GateOpened();
    }
  }
}

bool Core::MayAnswerReadsEarly() const {
  return !engine_->in_cluster() && config_.notify_key_events == 0;
}

bool Core::Overloaded() const {
  if (log_->saturated() || StoreIsBehind() || evictor_.on_credit()) return true;
  if (engine_->held_bytes(number_).load(std::memory_order_relaxed) > kMaxHeldBytes) return true;
  for (const auto& outbox : outboxes_) {
    if (outbox->congested()) return true;
  }
  return false;
}

void Core::WaitUntilCalm(Client* client) { waiting_for_calm_.push_back(client->id); }

void Core::WaitForRoom(Client* client) { waiting_for_room_.push_back(client->id); }

void Core::ResumeWaiting() {
  if (Overloaded()) {
    // When the cause ends, a message to this loop tells so, except for another core's full queue.
    ArmTick(clock().MonotonicMs() + 1);
    return;
  }
  ResumeAll(&waiting_for_calm_);
}

void Core::ResumeAll(std::vector<uint64_t>* ids) {
  std::vector<uint64_t> taken;
  taken.swap(*ids);
  for (const uint64_t id : taken) {
    if (Client* client = FindClient(id)) client->Resume();
  }
}

void Core::ResumeLater(Client* client) {
  to_resume_.push_back(client->id);
  loop_.RequestTurn();
}

// ---- Partitions

void Core::Persist(Partition* partition, data::PersistJob job) {
  persister_->Add(partition, std::move(job));
}

void Core::GiveBack(Partition* partition, BlockedRequest request) {
  const uint32_t number = partition->id();
  const uint32_t home = request.address.core;
  if (home == number_) {
    forwarding_->GiveBack(number, std::move(request));
    return;
  }
  Forwarding* there = &engine_->core(home).forwarding();
  Post(home, [there, number, request = std::move(request)]() mutable {
    there->GiveBack(number, std::move(request));
  });
}

void Core::StandingChanged(Partition* partition) {
  const uint32_t number = partition->id();
  const bool had_leader = engine_->LeaderOf(number) != raft::kNoNode;
  engine_->map().Get(number).standing->NoteLeader(partition->replica()->group().leader(),
                                                  partition->ready());
  if (peer_events.on_standing) peer_events.on_standing();
  // It may be this node that is cut off, and hears of no change any more.
  if (had_leader && engine_->LeaderOf(number) == raft::kNoNode) tracking_.EverythingChanged();
  // Before the cores run there is nothing to tell them.
  for (uint32_t i = 0; i < outboxes_.size(); ++i) {
    Forwarding* there = &engine_->core(i).forwarding();
    Post(i, [there, number, leads = partition->ready()] { there->LeaderChanged(number, leads); });
  }
}

void Core::Rebuild(Partition* partition, RebuildRequest request) {
  persister_->Rebuild(partition, std::move(request));
}

void Core::LoadValues(Partition* partition, ValueRequest request) {
  persister_->LoadValues(partition, std::move(request));
}

void Core::SendSnapshot(Partition* partition, raft::NodeId peer) {
  snapshots_->Send(partition, peer);
}

void Core::Retire(uint32_t id, std::unique_ptr<data::Database> database) {
  // While loading there is nothing to collect that loading doesn't find by itself.
  if (Partition* partition = FindPartition(id)) persister_->CollectDead(partition);
  const size_t keys = database->table.size();
  persister_->FreeLater(std::move(database), keys);
}

void Core::SetConfig(const Config& config) {
  config_ = config;
  engine_->ShareOptions(config);
  evictor_.ConfigChanged();
  tracking_.Tick();
  access_.ConfigChanged();
  slowlog_.Trim(static_cast<size_t>(config.slowlog_max_len));
}

void Core::Drain(absl::AnyInvocable<void()> done) {
  draining_ = true;
  drained_ = std::move(done);
  SetPause({});
  router().Drain();
  loop_.RequestTurn();
}

uint64_t Core::CountUnanswered() const {
  uint64_t count = 0;
  for (const auto& [id, client] : clients_) {
    if (client->waiting > 0 && client->blocked) continue;  // waits for a lock: nothing is owed
    count += client->output_bytes() > 0 || !client->replies.empty() ? 1 : 0;
  }
  return count;
}

void Core::CheckDrained() {
  if (CountUnanswered() > 0) return;
  persister_->Flush(std::exchange(drained_, nullptr));
}

}  // namespace holdfast::engine
