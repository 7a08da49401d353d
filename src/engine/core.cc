#include "engine/core.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"
#include "engine/engine.h"
#include "engine/route/transport_links.h"
#include "request/room_claim.h"

namespace holdfast::engine {
namespace {

// See Core::LingerNs. With fewer clients the log would wait for the loop.
constexpr int64_t kLingerNs = 300'000;
constexpr size_t kManyWaiting = 16;
// After a request that needn't wait for the disk, the loop doesn't either for so long.
constexpr int64_t kReadsExpectedNs = 20'000'000;
// Between two Ticks, with an hz of 1.
constexpr int64_t kLongestTickMs = 1000;

bool ManyWait(const Core& core) {
  size_t waiting = 0;
  for (const auto& partition : core.partitions()) waiting += partition->waiting();
  return waiting >= kManyWaiting;
}

}  // namespace

Core::Core(Engine* engine, uint32_t number, const Config& config)
    : CoreState(this, engine, number, config),
      watch_(this, config.election_timeout_ms),
      tick_(&loop_),
      pause_timer_(&loop_) {
  persister_ = std::make_unique<Persister>(this);
  forwarding_ = std::make_unique<Forwarding>(MakeRouteHost(this), this, number);
  snapshots_ = std::make_unique<Snapshots>(this);
  durable_ = std::make_unique<net::Notifier>(&loop_, [this] {
    replicas_->OnDurable();
    CommitForOthers();
  });
  listeners_ = {&tracking_, &changed_keys()};
}

Core::~Core() {
  AbandonRuns();
  // Cancelling a wait would go to its partition's core, which may be gone.
  for (const auto& [id, client] : internal_clients_) {
    if (client->wait() != nullptr) client->LeaveWait();
  }
  tasks_.clear();
  while (!internal_clients_.empty()) {
    internal_clients_.extract(internal_clients_.begin()).mapped()->Close("the node ends");
  }
  snapshots_->Stop();
  persister_->Stop();
}

void Core::AbandonRuns() {
  for (const auto& partition : partitions()) partition->runs().Abandon(/*answer=*/false);
  delayed_.clear();  // a script of a distributed transaction is suspended in one of these
}

void Core::OpenLog(storage::LogThread* log) {
  log_ = std::make_unique<storage::SharedLog>(
      log, [this] { durable_->Notify(); }, [this] { loop_.StandIn(); });
  loop_.OnErrand([this] { log_->Write(); });
  replicas_ = std::make_unique<replica::Host>(log_.get(), SystemClock(), this);
  TakeBudget();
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
  if (!partition->is_meta()) {
    for (CommitListener* const listener : listeners_) partition->Listen(listener);
  }
  engine_->map().Get(partition->id()).standing->NoteCopy(partition->has_copy());
  Adopt(std::move(partition));
  return Status::Ok();
}

void Core::PrepareRun() {
  thread_clock_ = ThreadClock::OfThisThread();
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    outboxes_.push_back(std::make_unique<net::Outbox>(&engine_->core(i).mailbox_));
  }
  if (config_.io_uring) send_ring_ = net::SendRing::Create();
  loop_.OnTurnEnd([this] { return TurnEnd(); });
  ArmTick(clock().MonotonicMs());
}

void Core::Run() { loop_.Run(); }

// ---- The turn

bool Core::TurnEnd() {
  if (const int64_t at_ms = TakeDeferredTickMs(); at_ms != 0) ArmTick(at_ms);
  // The thread that was to commit here may be busy with a long command.
  if (transport_ == nullptr) replicas_->OnDurable();
  if (!to_resume_.empty()) ResumeAll(&to_resume_);
  EndTurnsOfOthers();
  if (transport_ != nullptr) AskForSharedRounds();
  const bool tells_waiting = EndPartitionTurns();
  if (log_->Start(MayWaitForDisk())) loop_.RequestErrand();
  forwarding_->TurnEnd();
  tracking_.TurnEnd();
  pubsub_.TurnEnd();
  if (!waiting_for_room_.empty() && router().TakeRoom()) {
    // The first ones may take all the room again, so each is first in its turn.
    std::rotate(waiting_for_room_.begin(), waiting_for_room_.begin() + 1, waiting_for_room_.end());
    ResumeAll(&waiting_for_room_);
  }
  if (tells_waiting) TellWaitingCores();
  if (has_waiting_messages) PublishWaitingMessages();
  // To the other nodes, which write while this one does.
  if (transport_ != nullptr) transport_->Flush();
  // Messages leave before replies: whatever a client does after its answer, on any core, comes
  // behind what the answered command had to tell that core.
  FlushOutboxes();
  ReleaseCoreLock();  // others come in while clients are written to, and may want that core as well
  WakeUnlockedCores();
  FlushClients();
  FlushOutboxes();
  if (transport_ != nullptr) transport_->Flush();
  PublishFigures();
  if (!waiting_for_calm_.empty() || !waiting_for_store_.empty()) ResumeWaiting();
  loop_.Linger(LingerNs());
  if (drained_) CheckDrained();
  if (!ready()) CheckReady();
  ReleaseCoreLock();
  WakeUnlockedCores();
  return WantsTurn() || !dirty_.empty() || !to_resume_.empty();
}

bool Core::MayWaitForDisk() {
  const uint64_t requests = stats_.requests_without_log + stats_.follower_reads;
  if (requests != std::exchange(seen_without_log_, requests)) {
    expects_reads_until_ns_ = loop_.now_ns() + kReadsExpectedNs;
  }
  if (config_.log_writer != LogWriter::kAuto) return config_.log_writer == LogWriter::kCore;
  // Cores without partitions bring their clients' work here: under load this thread is the limit.
  const bool serves_others = engine_->counters().cores_with_clients.load(
                                 std::memory_order_relaxed) > engine_->map().partitions().size();
  return loop_.now_ns() >= expects_reads_until_ns_ && !(serves_others && ManyWait(*this));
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
  return ManyWait(*this) ? kLingerNs : 0;
}

void Core::CheckReady() {
  // In a cluster clients may come at once: leaders serve them, or their requests wait for one.
  for (const auto& partition : partitions()) {
    const bool has_to_lead = engine_->map().Serves(partition->id()) && !engine_->in_cluster();
    if (has_to_lead && !partition->ready()) return;
  }
  ready_.store(true, std::memory_order_release);
  engine_->CoreReady();
}

// ---- Core locks

void Core::LockCores(std::span<const uint32_t> cores) {
  brief_core_lock_ = false;
  if (core_lock_.has_value() && core_lock_->Has(cores)) return;
  ReleaseCoreLock();
  core_lock_.emplace(this, cores);
  requests_under_lock_ = 0;
}

CoreState* Core::TryLockCore(uint32_t core) {
  Core& there = engine_->core(core);
  if (core_lock_.has_value() && core_lock_->Has({&core, 1})) return &there;
  ReleaseCoreLock();
  if (!there.loop_.turn_lock().TryLockSoon()) return nullptr;
  core_lock_.emplace(this, core);
  brief_core_lock_ = true;
  requests_under_lock_ = 0;
  return &there;
}

void Core::WakeLater(uint32_t core) {
  if (std::find(to_wake_.begin(), to_wake_.end(), core) == to_wake_.end()) to_wake_.push_back(core);
}

void Core::WakeUnlockedCores() {
  for (const uint32_t core : to_wake_) engine_->core(core).loop().WakeAfterCoreLock();
  to_wake_.clear();
}

void Core::ReleaseContendedCoreLock() {
  if (loop_.turn_lock().wanted() || core_lock_->contended()) ReleaseCoreLock();
}

// ---- Replies and time

// Whatever has settled a client's request has also made it dirty.
void Core::PublishWaitingMessages() {
  for (size_t i = 0; i < dirty_.size(); ++i) {  // it may grow
    Client* const client = FindClient(dirty_[i]);
    if (client != nullptr && !client->messages.empty()) client->messages.PublishDue(client);
  }
}

void Core::FlushClients() {
  flushing_.swap(dirty_);
  gathers_sends_ = flushing_.size() > 1 && send_ring_ != nullptr;
  for (size_t i = 0; i < flushing_.size(); ++i) {  // it may grow
    if (Client* client = FindClient(flushing_[i])) {
      client->dirty = false;
      client->NoticeSettled();
      client->Flush();
    }
  }
  flushing_.clear();
  if (std::exchange(gathers_sends_, false)) send_ring_->Send(&loop_);
}

void Core::FlushBehindOthers(Client* client) {
  if (flushing_.empty()) return client->MarkDirty();
  if (!std::exchange(client->dirty, true)) flushing_.push_back(client->id);
}

void Core::FlushEarly(Client* client) {
  // Other cores mustn't come in while the kernel writes: this may be in the middle of a commit,
  // which a replica or subscriber is told of.
  loop_.BeginNoBreaks();
  if (transport_ != nullptr) transport_->Flush();
  FlushOutboxes();
  client->Flush();
  loop_.EndNoBreaks();
}

void Core::ArmTick(int64_t at_ms) {
  if (tick_at_ms_ != 0 && tick_at_ms_ <= at_ms && tick_.active()) return;
  // No time that is asked for may keep the next Tick away: everything on this core that waits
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
  // The first one drops values for all, so that mustn't always be the same.
  const size_t first =
      Rng(static_cast<uint64_t>(now_ms)).Below(std::max<size_t>(1, partitions().size()));
  for (size_t i = 0; i < partitions().size(); ++i) {
    Partition* const partition = partitions()[(first + i) % partitions().size()].get();
    const raft::Membership& members = partition->replica()->group().membership();
    PartitionStanding& standing = *engine_->map().Get(partition->id()).standing;
    standing.NoteVoters(members.voters);
    standing.NoteTerm(partition->replica()->term());
    const int64_t wish = partition->Tick();
    if (wish != 0) next = std::min(next, std::max(wish, now_ms + 1));
  }
  const int64_t forwarding_wish = forwarding_->Tick();
  if (forwarding_wish != 0) next = std::min(next, std::max(forwarding_wish, now_ms + 1));
  tracking_.Tick();
  pubsub_.Tick(now_ms);
  access().Tick();
  changed_keys().Tick(now_ms);
  change_polls_.Tick(now_ms);
  TakeBudget();  // partitions come and go
  if (AllRead(kProtocolWithFormat6)) engine_->store_factory(number_).AllowValueFiles();
  if (evictor().Tick()) next = std::min(next, now_ms + 1);
  // On a full disk the log gives room back as soon as the stores have what is in it.
  persister_->Pump(/*force=*/DiskIsFull());
  persister_->TellCaughtUp();
  const net::EventLoop::TurnTimes times = loop_.TakeTurnTimes();
  stats_.turns += times.turns;
  stats_.turn_ns += static_cast<uint64_t>(times.sum_ns);
  stats_.max_turn_ns = std::max(stats_.max_turn_ns, static_cast<uint64_t>(times.longest_ns));
  rates_.Sample(now_ms, TotalsOf(stats_));
  if (number_ == 0) {
    engine_->SampleMemory();
    watch_.Look(now_ms);
  }
  ArmTick(next);
}

bool Core::MayConfirm(uint32_t partition) {
  return persister_->TakesMore(FindPartition(partition));
}

void Core::Testify(uint32_t partition, const raft::Group& group) {
  const SlotMap::Row* const row = transport_ == nullptr ? nullptr : engine_->map().Find(partition);
  if (row != nullptr) row->standing->NoteTestimony(group.testimony());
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

void Core::Spawn(Task<> task) {
  if (task.has_ended()) return;
  const auto kept = tasks_.insert(tasks_.end(), std::move(task));
  kept->AtEnd([this, kept] { tasks_.erase(kept); });
}

Core& Core::CoreOf(uint32_t partition) { return engine_->CoreOf(partition); }

// ---- Other nodes

void Core::OpenTransport(transport::Credentials credentials, transport::TransportOptions options) {
  options.link.clock = [this] { return engine_->published_revision().latest(); };
  options.seed = engine_->identity().node_id + number_;
  const transport::PeerLinkOptions link_options = options.link;
  transport_ = std::make_unique<transport::Transport>(&loop_, std::move(credentials),
                                                      std::move(options), this);
  links_ = std::make_unique<TransportLinks>(transport_.get(), number_, link_options);
  forwarding_->SetLinks(links_.get());
}

void Core::Send(uint32_t partition, const raft::Message& message) {
  // Without a link the message is lost, which raft takes into account.
  if (transport_ != nullptr) transport_->SendMessage(partition, message);
}

bool Core::Reaches(raft::NodeId node) const {
  return transport_ != nullptr && transport_->Reaches(node);
}

void Core::OnUp(transport::PeerLink& link) {
  forwarding_->OnLinkUp();
  if (peer_events.on_up) peer_events.on_up(link);
}

void Core::OnClock(transport::PeerLink&, uint64_t clock) {
  engine_->published_revision().Observe(clock);
}

void Core::OnDown(transport::PeerLink& link, const Status&) { forwarding_->OnLinkDown(link.id()); }

void Core::OnUnreachable(raft::NodeId node) { replicas_->NoteGone(node); }

// ---- Clients

void Core::AddClient(Client* client) {
  const bool fresh = clients_.emplace(client->id, client).second;
  CHECK(fresh);
  if (clients_.size() == 1) ++engine_->counters().cores_with_clients;
}

void Core::AddInternalClient(Client* client) { internal_clients_.emplace(client->id, client); }

void Core::RemoveClient(Client* client) {
  if (client->awaits_search()) forwarding_->router().TellPresence(client->id, Presence::kGone);
  forwarding_->CancelHolding(client->id);
  client->messages.Bequeath(client);
  if (client->lags_in_reading) forwarding_->EndPause(client->id);
  client->CancelWait();
  LeavePause(client);
  tracking_.Disable(client);
  client->history.reset();
  const bool was_connected = clients_.erase(client->id) > 0;
  if (was_connected && clients_.empty()) --engine_->counters().cores_with_clients;
  internal_clients_.erase(client->id);
}

Client* Core::FindClient(uint64_t id) const {
  if (const auto it = clients_.find(id); it != clients_.end()) return it->second;
  const auto it = internal_clients_.find(id);
  return it == internal_clients_.end() ? nullptr : it->second;
}

void Core::LoseGates(Partition* partition) {
  // Also clients that aren't registered with the partition yet, because their turn has not ended.
  for (const auto* clients : {&clients_, &internal_clients_}) {
    for (const auto& [id, client] : *clients) {
      client->replies.LoseGates(partition);
      client->GateOpened();
    }
  }
}

void Core::AdoptGated() {
  for (const auto* clients : {&clients_, &internal_clients_}) {
    for (const auto& [id, client] : *clients) AdoptKeptRequests(client);
  }
}

bool Core::MayAnswerReadsEarly() const {
  return !engine_->in_cluster() && config_.notify_key_events == 0;
}

bool Core::ParkIfAffected(Client* client, Args args, bool has_held) {
  if (IsCongested(has_held)) {
    waiting_for_calm_.push_back(client->id);
    return true;
  }
  // What writes in another way, as EXEC does, waits at its partition.
  const Request request{FindCommand(args), args, client->db};
  if (request.command == nullptr || !RequestMayWrite(this, *request.command, args)) return false;
  if (TakesLightWrites() && AreLightWrites({&request, 1}, engine_->DatabasesInMemory())) {
    return false;
  }
  waiting_for_store_.push_back(client->id);
  return true;
}

void Core::WaitForRoom(Client* client) { waiting_for_room_.push_back(client->id); }

void Core::ResumeWaiting() {
  // Those that have to wait on come back at once.
  if (!IsCongested(/*has_held=*/false)) ResumeAll(&waiting_for_calm_);
  if (!persister_->saturated()) ResumeAll(&waiting_for_store_);
  // When the cause ends, a message to this loop tells so, except for another core's full queue.
  if (!waiting_for_calm_.empty() || !waiting_for_store_.empty()) ArmTick(clock().MonotonicMs() + 1);
}

void Core::ResumeAll(std::vector<uint64_t>* ids) {
  std::vector<uint64_t> taken;
  taken.swap(*ids);
  for (const uint64_t id : taken) {
    if (Client* client = FindClient(id)) client->Resume();
  }
}

// TurnEnd asks for another turn if it leaves any.
void Core::ResumeLater(Client* client) { to_resume_.push_back(client->id); }

// ---- The rest

void Core::SetConfig(const Config& config) {
  config_ = config;
  engine_->ShareOptions(config);
  TakeBudget();
  evictor().ConfigChanged();
  tracking_.Tick();
  access_.ConfigChanged();
  slowlog().Trim(static_cast<size_t>(config.slowlog_max_len));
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
    if (client->waits_for_keys()) continue;  // waits for a lock: nothing is owed
    count += client->output_bytes() > 0 || !client->replies.empty() ? 1 : 0;
  }
  return count;
}

void Core::CheckDrained() {
  if (pubsub_.owes_messages()) return;
  if (transport_ != nullptr) {
    const bool has_left = forwarding_->farewells().TakeLeave(transport_->LinkIds());
    transport_->Flush();
    if (!has_left) return;
  }
  if (CountUnanswered() > 0 || forwarding_->owes_replies()) return;
  persister_->Flush(std::exchange(drained_, nullptr));
}

}  // namespace holdfast::engine
