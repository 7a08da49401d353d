#include "engine/route/forwarding.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/protocol.h"
#include "engine/route/txn_queue.h"
#include "partition/partition.h"
#include "request/errors.h"

namespace holdfast::engine {

Forwarding::Forwarding(std::unique_ptr<RouteHost> host, PartitionHost* core, uint32_t number)
    : host_(std::move(host)),
      core_(core),
      clock_(core->clock()),
      number_(number),
      origin_(OriginOf(core->process_name(), number)),
      router_(this),
      txn_queue_(std::make_unique<TxnQueue>(this)),
      server_(this) {
  CHECK(CoreOfOrigin(origin_) == number);
}

Forwarding::~Forwarding() = default;

void Forwarding::SetLinks(PeerLinks* links) {
  links_ = links;
  server_.SetLinks(links);
}

// ---- From the core

void Forwarding::OnItem(uint64_t link, transport::ItemKind kind, std::string_view bytes) {
  Status status;
  switch (kind) {
    case transport::ItemKind::kRequest:
      status = server_.OnRequest(link, bytes);
      break;
    case transport::ItemKind::kReply:
      status = OnReplyItem(link, bytes);
      break;
    case transport::ItemKind::kNotice:
      status = OnNoticeItem(link, bytes);
      break;
    case transport::ItemKind::kCancel:
      status = server_.OnCancel(link, bytes);
      break;
    default:
      return;
  }
  if (status.ok()) return;
  LogWarning("link to another node: {}", status.message());
  links_->Close(link, status);
}

Status Forwarding::OnReplyItem(uint64_t link, std::string_view bytes) {
  PeerReply reply;
  RETURN_IF_ERROR(DecodePeerReply(bytes, &reply));
  if (reply.asks_ack && reply.outcome != PeerOutcome::kHeld) {
    // The leader goes on with the connection's later writes, so this reply must not be dropped.
    reply.is_idle = false;
    Acknowledge(link, reply.id);
  }
  if (Delegations::Owns(reply.id)) {
    delegations_.OnReply(link, std::move(reply));
  } else {
    router_.OnReply(link, std::move(reply));
  }
  return Status::Ok();
}

Status Forwarding::OnNoticeItem(uint64_t link, std::string_view bytes) {
  PeerNotice notice;
  RETURN_IF_ERROR(DecodePeerNotice(bytes, &notice));
  switch (notice.type) {
    case PeerNotice::Type::kReceived:
      server_.OnAck(link, notice);
      break;
    case PeerNotice::Type::kEnding:
      farewells_.OnEnding(link);
      break;
    case PeerNotice::Type::kQuiet:
      farewells_.OnQuiet(link);
      break;
    case PeerNotice::Type::kRecall:
      OnRecall(link, notice.recall);
      break;
    case PeerNotice::Type::kNotes:
      return OnNotes(notice.notes);
  }
  return Status::Ok();
}

Status Forwarding::OnNotes(const NotesAnswer& answer) {
  RETURN_IF_ERROR(router_.verdicts().OnAnswer(answer, router_.next_id()));
  OnVerdicts(answer.home);
  return Status::Ok();
}

void Forwarding::OnRecall(uint64_t link, const Recall& recall) {
  if (host_->map().Find(recall.home) == nullptr) return;
  AtPartition(recall.home, [recall, link, core = number_](Forwarding& there) {
    Partition* const home = there.host().FindPartition(recall.home);
    std::optional<NotesAnswer> answer =
        home == nullptr ? std::nullopt : home->notes().TakeRecall(recall);
    if (!answer.has_value()) return;
    if (link == 0) {
      return there.host().Post(core, [&origin = there.host().ForwardingOf(core), answer] {
        CHECK(origin.OnNotes(*answer).ok());
      });
    }
    const PeerNotice notice{.type = PeerNotice::Type::kNotes, .notes = std::move(*answer)};
    there.AtCore(core, [link, bytes = EncodePeerNotice(notice)](Forwarding& at_link) {
      // The origin asks again.
      (void)at_link.Send(link, transport::ItemKind::kNotice, bytes, 0);
    });
  });
}

void Forwarding::OnLogNews(const LogNews& news) {
  const auto is_open = [this, &news](uint64_t number) {
    return router_.IsOpen(news.partition, number) || delegations_.IsOpen(number);
  };
  router_.verdicts().OnLogNews(news, router_.next_id(), is_open);
  OnVerdicts(news.partition);
}

void Forwarding::OnVerdicts(uint32_t partition) {
  router_.OnVerdicts(partition);
  delegations_.JudgeLost();
}

void Forwarding::TellOrigins(LogNews news) {
  const auto shared = std::make_shared<const LogNews>(std::move(news));
  for (uint32_t core = 0; core < host_->cores(); ++core) {
    const auto is_for_core = [core](const data::Note& note) {
      return CoreOfOrigin(note.origin) == core;
    };
    if (!shared->concerns_all_cores() && std::ranges::none_of(shared->notes, is_for_core)) continue;
    host_->Post(core, [&there = host_->ForwardingOf(core), shared] { there.OnLogNews(*shared); });
  }
}

void Forwarding::Tell(uint64_t link, transport::ItemKind kind, std::string bytes, uint64_t client) {
  if (!links_->Send(link, kind, bytes, client))
    untold_.push_back({link, kind, std::move(bytes), client});
}

void Forwarding::TurnEnd() {
  farewells_.TurnEnd();
  if (!untold_.empty()) {
    for (Untold& one : std::exchange(untold_, {})) {
      if (links_->IsUp(one.link)) Tell(one.link, one.kind, std::move(one.bytes), one.client);
    }
  }
  replies_wait_ = server_.SendWaiting() || !untold_.empty();
}

void Forwarding::OnLinkDown(uint64_t link) {
  farewells_.LinkDown(link);
  server_.LinkDown(link);
  router_.LinkDown(link);
  delegations_.LinkDown(link);
}

void Forwarding::LeaderChanged(uint32_t partition, bool leads) {
  // Attempts have to go back, since the other requests in their senders' lanes wait for that.
  std::map<uint64_t, std::shared_ptr<Operation>> attempts;  // in the order of their arrival
  for (const auto& [client, pipeline] : pipelines_) {
    const std::shared_ptr<Operation>& one = pipeline.operations.front();
    if (!leads && one->is_attempt() && one->request.partition == partition) attempts[client] = one;
  }
  for (const auto& [client, one] : attempts) one->GiveBack();
  router_.LeaderChanged(partition);
  if (delegations_.WatchFormerLeaders()) WakeAt(NowMs() + Router::kRetryMs);
}

void Forwarding::OnStepDown(Partition* partition) {
  const auto missing = std::make_shared<uint32_t>(host_->cores());
  const uint64_t term = partition->former_term().term();
  // The partition isn't closed while it waits for this (Partition::waiting).
  const auto count = [this, partition, missing] {
    if (--*missing > 0) return;
    partition->former_term().NoteHeard();
    core_->StandingChanged(partition);
  };
  for (uint32_t core = 0; core < host_->cores(); ++core) {
    AtCore(core, [home = number_, id = partition->id(), term, count](Forwarding& there) {
      there.router_.verdicts().NoteStepDown(id, term);
      there.host().AdoptGated();
      there.router_.OnStepDown(id);
      there.host().Post(home, count);
    });
  }
}

int64_t Forwarding::Tick() {
  const int64_t wish = router_.Tick();
  server_.WatchSilentPeers();
  delegations_.JudgeLost();
  if (!in_doubt_.empty() && !router_.verdicts().HasDoubts()) in_doubt_.clear();
  if (!delegations_.WatchFormerLeaders() && !replies_wait_) return wish;
  const int64_t soon_ms = NowMs() + Router::kRetryMs;
  return wish == 0 ? soon_ms : std::min(wish, soon_ms);
}

void Forwarding::CheckInvariants() const {
  for (const auto& [client, pipeline] : pipelines_) pipeline.CheckInvariants();
  router_.CheckInvariants();
  txn_queue_->CheckInvariants();
}

bool Forwarding::Deliver(const ReplyAddress& place, std::string* bytes) {
  if (const std::shared_ptr<Operation> operation = TakeGated(place)) {
    if (bytes->starts_with('-') && SaysInDoubt(bytes->substr(1))) NoteDoubt(place.client);
    operation->OnDelivered();
    return false;
  }
  if (const std::shared_ptr<Operation> operation = FindBlocking(place)) {
    operation->OnServed(std::move(*bytes));
    return true;
  }
  if (!server_.HasCaller(place.client)) return false;
  ReplyToPeer(place, PeerReply::Bytes(std::move(*bytes)));
  return true;
}

bool Forwarding::RunAgain(const ReplyAddress& place) {
  const std::shared_ptr<Operation> operation = TakeGated(place);
  if (operation == nullptr) return false;
  if (operation->blocks() && !operation->is_answered()) host_->WaitForKeys(*operation);
  operation->OnUndone();
  return true;
}

bool Forwarding::Requeue(BlockedRequest* request) {
  if (RunAgain(request->address)) return true;
  if (const std::shared_ptr<Operation> operation = FindBlocking(request->address)) {
    operation->OnGivenBack(std::move(request->args));
    return true;
  }
  if (!server_.HasCaller(request->address.client)) return false;
  PeerReply reply = PeerReply::Back(PeerOutcome::kLostRead);
  reply.executed = false;
  ReplyToPeer(request->address, std::move(reply));
  return true;
}

// ---- The operations of a client

Pipeline* Forwarding::FindPipeline(uint64_t client) {
  if (pipelines_.empty()) return nullptr;
  const auto it = pipelines_.find(client);
  return it == pipelines_.end() ? nullptr : &it->second;
}

std::shared_ptr<Operation> Forwarding::FindBlocking(const ReplyAddress& place) {
  const Pipeline* const pipeline = FindPipeline(place.client);
  if (pipeline == nullptr) return nullptr;
  const std::shared_ptr<Operation>& last = pipeline->operations.back();
  return last->blocks() && last->reply == place ? last : nullptr;
}

void Forwarding::NoteGated(const std::shared_ptr<Operation>& operation) {
  CHECK(gated_.try_emplace({operation->reply.client, operation->reply.slot}, operation).second);
}

std::shared_ptr<Operation> Forwarding::TakeGated(const ReplyAddress& place) {
  if (gated_.empty()) return nullptr;
  auto taken = gated_.extract({place.client, place.slot});
  return taken.empty() ? nullptr : std::move(taken.mapped());
}

void Forwarding::CancelHolding(uint64_t client) {
  if (FindPipeline(client) == nullptr) in_doubt_.erase(client);
  // What has run already doesn't run again for a client that is gone.
  const auto end = gated_.lower_bound({client + 1, 0});
  for (auto it = gated_.lower_bound({client, 0}); it != end; ++it) it->second->Cancel();
  const Pipeline* const pipeline = FindPipeline(client);
  if (pipeline == nullptr) return;
  const std::shared_ptr<Operation> last = pipeline->operations.back();
  if (last->is_pipelined() && !last->LetsFollow()) {
    // Much later they might overwrite what the client has written by its next connection.
    constexpr uint64_t kOrphanMs = 250;
    if (pipeline->operations.front()->waits_for_leaders()) return CancelAll(client);
    host_->RunAfter(kOrphanMs, [this, client] { CancelAll(client); });
  }
  if (last->holds_client() && last->request.IsMultiPartition()) last->Cancel();
}

void Forwarding::CancelAll(uint64_t client) {
  const Pipeline* const pipeline = FindPipeline(client);
  if (pipeline == nullptr) return;
  delegations_.Cancel(client);
  for (const auto& one : std::list(pipeline->operations)) one->Cancel();
}

void Forwarding::EndPause() {
  for (const auto& [client, pipeline] : pipelines_) {
    for (const auto& one : pipeline.operations) one->EndPause();
  }
}

void Forwarding::EndPause(uint64_t client) {
  const Pipeline* const pipeline = FindPipeline(client);
  if (pipeline == nullptr) return;
  for (const auto& one : pipeline->operations) one->EndPause();
}

bool Forwarding::owes_replies() const {
  return std::ranges::any_of(pipelines_, [](const auto& one) { return one.second.is_of_peer(); });
}

bool Forwarding::NoteDoubt(uint64_t client) {
  if (!router_.verdicts().HasDoubts()) return false;
  in_doubt_.insert(client);
  return true;
}

bool Forwarding::IsStillInDoubt(uint64_t client) {
  if (!in_doubt_.contains(client)) return false;
  if (!router_.verdicts().HasDoubts()) in_doubt_.clear();
  return !in_doubt_.empty();
}

void Forwarding::NoteRun(uint64_t client, uint32_t partition, bool writes) {
  if (Pipeline* const pipeline = FindPipeline(client)) {
    pipeline->lanes[partition].last_run.Note(router_.next_id(), writes);
  }
}

// ---- The node's own operations

std::shared_ptr<Operation> Forwarding::NewOwn(PeerRequest request, Operation::Answer answer) {
  return std::make_shared<Operation>(
      this, Operation::Description{
                .request = std::move(request), .is_ordered = false, .answer = std::move(answer)});
}

void Forwarding::Ask(uint32_t partition, Args args, Done done) {
  PeerRequest request;
  request.partition = partition;
  request.commands.push_back({core_->FindCommand(args), 0, OwnedArgs(args)});
  auto answer = [done = std::move(done)](const Operation&, PeerReply reply) mutable {
    done(std::move(reply));
  };
  NewOwn(std::move(request), std::move(answer))->Start();
}

Operation::Answer Forwarding::InLaterTask(Done done) {
  return [this, done = std::move(done)](const Operation&, PeerReply reply) mutable {
    host_->Post(number_, [done = std::move(done), reply = std::move(reply)]() mutable {
      done(std::move(reply));
    });
  };
}

void Forwarding::SendTxnMessage(uint32_t partition, TxnMessage message, Done done) {
  PeerRequest request;
  request.partition = partition;
  request.type = PeerRequestType::kDistributed;
  AppendFixed64(&request.address, message.id.first);
  request.txn = std::make_shared<const TxnMessage>(std::move(message));
  auto operation = NewOwn(std::move(request), InLaterTask(std::move(done)));
  // The sender may be in the middle of something in a partition of this core.
  if (host_->FindPartition(partition) == nullptr) return operation->Start();
  host_->Post(number_, [operation = std::move(operation)] { operation->Start(); });
}

void Forwarding::RunMultiPartition(PeerRequest request, Done done) {
  auto end = [this, id = request.partition, watched = request.watched,
              done = std::move(done)](PeerReply reply) mutable {
    const bool is_inherited = !watched.empty() && host_->FindPartition(id)->is_sealed();
    done(std::move(reply));
    if (is_inherited) SendUnwatch(id, std::move(watched));
  };
  auto operation = NewAttempt(std::move(request), InLaterTask(std::move(end)));
  host_->Post(number_, [operation = std::move(operation)] { operation->Start(); });
}

void Forwarding::HandOver(uint32_t partition, raft::NodeId to, std::string_view bytes,
                          absl::AnyInvocable<void(Arrival)> done) {
  PeerRequest request;
  request.partition = partition;
  request.type = PeerRequestType::kHandover;
  request.commands.push_back({nullptr, 0, OwnedArgs({&bytes, 1})});
  auto end = [done = std::move(done)](const Verdict& ending) mutable {
    if (!ending.reply.has_value() || ending.reply->error == kTryAgain) return;
    const std::string_view error = ending.reply->error;
    if (error == kParcelMissing) return done(Arrival::kAfterGap);
    done(error == kOutOfMemory ? Arrival::kNoRoom : Arrival::kTaken);
  };
  const Config& config = host_->FindPartition(partition)->host()->config();
  delegations_.SendTo(to, {.request = &request, .done = std::move(end)},
                      Handover::PatienceMs(config), /*keeps_order=*/!bytes.empty());
}

std::shared_ptr<Coordinator> Forwarding::NewCoordinator(std::vector<Coordinator::Member> members,
                                                        absl::AnyInvocable<void()> ended) {
  return std::make_shared<Coordinator>(host_->MakeTxnSetting(),
                                       Coordinator::Task{host_->NextTxnName(), std::move(members),
                                                         TellsChanges(), std::move(ended)});
}

std::shared_ptr<Operation> Forwarding::NewAttempt(PeerRequest request, Operation::Answer answer) {
  return std::make_shared<Operation>(
      this, Operation::Description{.request = std::move(request),
                                   .client = host_->NextClientId(),
                                   .slot = 1,  // 0 is its place in the queues of partitions
                                   .is_attempt = true,
                                   .answer = std::move(answer)});
}

void Forwarding::Unwatch(std::vector<WatchedKey> watched) {
  std::map<uint32_t, std::vector<WatchedKey>> elsewhere;
  for (WatchedKey& key : watched) {
    key.partition = host_->map().OfKey(key.key).id;
    Partition* const partition = host_->FindPartition(key.partition);
    if (partition != nullptr && router_.Direct(key.partition)) {
      partition->Unwatch(key.db, key.key);
    } else {
      elsewhere[key.partition].push_back(std::move(key));
    }
  }
  for (auto& [partition, keys] : elsewhere) SendUnwatch(partition, std::move(keys));
}

void Forwarding::SendUnwatch(uint32_t partition, std::vector<WatchedKey> watched) {
  PeerRequest request;
  request.partition = partition;
  request.type = PeerRequestType::kUnwatch;
  request.watched = std::move(watched);
  NewOwn(std::move(request), [](const Operation&, const PeerReply&) {})->Start();
}

// ---- Cores and leaders

bool Forwarding::LeadsAll(const std::vector<uint32_t>& partitions) const {
  const SlotMap& map = host_->map();
  const auto leads = [&map](uint32_t id) { return map.Get(id).standing->leads(); };
  return std::ranges::all_of(partitions, leads);
}

bool Forwarding::TellsChanges() const {
  return host_->has_caching_clients() || core_->config().notify_key_events != 0;
}

// ---- RouterHost

int64_t Forwarding::NowMs() const { return clock_.MonotonicMs(); }

int64_t Forwarding::WallMs() const { return clock_.WallMs(); }

int64_t Forwarding::RetryTimeoutMs() const { return core_->config().cluster_retry_timeout_ms; }

bool Forwarding::Leads(uint32_t partition) const {
  return host_->map().Get(partition).standing->leads();
}

raft::NodeId Forwarding::LeaderOf(uint32_t partition) const {
  const raft::NodeId leader = host_->map().Get(partition).standing->leader();
  // This node was elected, but isn't ready yet: for the moment there is no leader.
  return leader == host_->node_id() ? raft::kNoNode : leader;
}

uint64_t Forwarding::TermOf(uint32_t partition) const {
  return host_->map().Get(partition).standing->term();
}

bool Forwarding::IsSealed(uint32_t partition) const { return host_->map().IsSealed(partition); }

void Forwarding::PassOn(RoutedRequests requests) {
  for (const auto& routed : requests) static_cast<Operation&>(*routed).OnPassedOn();
}

uint64_t Forwarding::LinkTo(raft::NodeId node) const {
  return links_ == nullptr ? 0 : links_->LinkTo(node);
}

bool Forwarding::Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
                      uint64_t client) {
  if (kind == transport::ItemKind::kRequest && farewells_.IsEnding(link)) return false;
  return links_ != nullptr && links_->Send(link, kind, bytes, client);
}

bool Forwarding::PeerLives(uint64_t link) const {
  const int64_t ms = std::max(Router::kAbandonMs, 2 * core_->config().heartbeat_interval_ms);
  return links_ != nullptr && links_->PeerLives(link, ms);
}

uint64_t Forwarding::AuthorNode() const { return host_->author_node(); }

NotesSource Forwarding::NotesOf(uint32_t partition) const {
  const SlotMap& map = host_->map();
  // What changes the meta group's records also acts outside its log.
  if (partition == map.meta().id || !core_->UsesNotes()) return NotesSource::kNone;
  const PartitionStanding& standing = *map.Get(partition).standing;
  // An attempt has to name its leader's term, and no lower one than earlier attempts have.
  const uint64_t term = standing.leader_term();
  if (standing.has_copy())
    return term == standing.term() ? NotesSource::kOwnLog : NotesSource::kNotKnown;
  return term >= standing.highest_led_term() ? NotesSource::kLeader : NotesSource::kNotKnown;
}

uint64_t Forwarding::LeaderTermOf(uint32_t partition) const {
  const PartitionStanding& standing = *host_->map().Get(partition).standing;
  return std::max(standing.leader_term(), standing.highest_led_term());
}

bool Forwarding::AnybodyJudges() const { return core_->AllRead(kProtocolWithOneOrder); }

void Forwarding::Acknowledge(uint64_t link, uint64_t id) {
  const uint64_t losses = router_.LossesAt(links_->PeerOf(link).node);
  Tell(link, transport::ItemKind::kNotice,
       EncodePeerNotice({PeerNotice::Type::kReceived, id, losses}));
}

size_t Forwarding::MaxItemBytes() const { return links_ == nullptr ? 0 : links_->max_item_bytes(); }

void Forwarding::RunHere(std::shared_ptr<Routed> routed) {
  const uint32_t partition = routed->request.partition;
  AtPartition(partition, [routed = std::move(routed)](Forwarding& there) mutable {
    there.RunFor(std::move(routed));
  });
}

void Forwarding::Answer(std::shared_ptr<Routed> routed, PeerReply&& reply) {
  static_cast<Operation&>(*routed).OnReply(std::move(reply));
}

LaneOrder* Forwarding::OrderOf(const Routed& routed) {
  Pipeline* const pipeline = static_cast<const Operation&>(routed).pipeline();
  return pipeline == nullptr ? nullptr : &pipeline->lanes[routed.request.partition];
}

void Forwarding::WakeAt(int64_t at_ms) { host_->WakeAt(at_ms); }

CoreStats* Forwarding::stats() { return core_->stats(); }

}  // namespace holdfast::engine
