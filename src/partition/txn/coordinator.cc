#include "partition/txn/coordinator.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>

#include "base/check.h"
#include "config/audit.h"
#include "partition/txn/participant.h"
#include "request/errors.h"
#include "request/merge_replies.h"
#include "request/room_claim.h"

namespace holdfast::engine {
namespace {

// A script that comes to keys which it hasn't declared runs again with them, so often at most.
constexpr size_t kMostRuns = 32;
constexpr size_t kMostSharedRuns = 8;
// After so many runs a script gets the whole of a collection in which it has missed an element.
constexpr size_t kMostPartialRuns = 4;
// With fewer keys, an attempt that outlasts its latches was held up by something else.
constexpr size_t kManyKeys = 10'000;
// A longer run would lose its latches, and nobody could kill it.
constexpr int64_t kLongestRunMs = Participant::kLatchMs / 4;
// The pause between two attempts of a blocked request, while a script is busy, and while no latches
// are granted.
constexpr uint64_t kBusyRetryMs = 100;
constexpr uint64_t kClosedRetryMs = 5;

bool MayBeOneOfSeveral(const PeerRequest& request) {
  const bool blocks = request.IsCommand() && request.commands[0].command->has(kBlocking);
  return !blocks && MayShareTxn(request);
}

}  // namespace

Coordinator::Coordinator(TxnSetting setting, Task task)
    : setting_(std::move(setting)),
      task_(std::move(task)),
      began_ms_(NowMs() - caller_.waited_ms),
      id_(task_.name, 0) {
  size_t keys = 0;
  for (const Member& member : task_.members) {
    CHECK(task_.members.size() == 1 || MayBeOneOfSeveral(*member.request));
    keys += member.slots.size();
  }
  places_.reserve(keys);
  jobs_.reserve(task_.members.size());
  for (const Member& member : task_.members) AddMember(member);
  if (request_.IsCommand() && request_.commands[0].command->runs_in_each) {
    const Args args = request_.commands[0].args.args();
    whole_ = {request_.commands[0].db,
              {args.begin(), args.end()},
              static_cast<uint8_t>(caller_.protocol),
              setting_.revisions->NextAt(setting_.node->NowMs())};
    for (const uint32_t id : setting_.map->partition_ids()) sites_[id];
  }
}

Coordinator::~Coordinator() = default;

void Coordinator::AddMember(const Member& member) {
  const PeerRequest& request = *member.request;
  const SlotMap& map = *setting_.map;
  absl::InlinedVector<Request, 8> commands;
  for (const PeerCommand& one : request.commands) {
    AddKeysOf(commands.emplace_back(Request{one.command, one.args.args(), one.db}));
  }
  needs_room_ |=
      std::ranges::any_of(commands, MayTakeRoom) && ClaimOf(commands) == RoomClaim::kUsual;
  for (const WatchedKey& watch : request.watched) {
    AddKey({watch.db, watch.key, /*needs_value=*/false});
    Site& site = sites_[map.OfKey(watch.key).id];
    site.watched.push_back(watch);
    site.watchers.push_back(jobs_.size());
    writes_ = true;  // one that has expired is deleted
  }
  if (const std::optional<Once>& once = request.once) {
    sites_[map.OfSlot(SlotOf(*once)).id].receipts.emplace_back(once->Name(), once->digest);
    writes_ = true;
  }
  for (const uint16_t slot : member.slots) {
    Site& site = sites_[map.OfSlot(slot).id];
    if (site.members == jobs_.size()) ++site.members;
  }
  jobs_.push_back({&request, request.MakeCaller()});
  if (request.origin == 0) return;
  CHECK(home_.value_or(request.partition) == request.partition);
  home_ = request.partition;
  sites_[request.partition];
}

void Coordinator::AddKey(TxnKey key, const std::optional<KeyPart>& part) {
  Site& site = sites_[setting_.map->OfKey(key.name).id];
  const auto [place, is_new] = places_.try_emplace({key.db, key.name}, site.keys.size());
  const bool needs_value = key.needs_value;
  if (is_new) {
    site.keys.push_back(std::move(key));
    site.parts.emplace_back(KeyPart());
  }
  if (needs_value) {
    site.keys[place->second].needs_value = true;
    AddToPart(part, &site.parts[place->second]);
  }
  if (site.state == Site::State::kLatched) site.state = Site::State::kShort;
}

void Coordinator::AddKeysOf(const Request& request) {
  const Command& command = *request.command;
  writes_ |= command.may_write();
  std::vector<int> positions;
  // What makes no sense is for the handler to refuse.
  if (!FindKeys(command, request.args, &positions)) return;
  // Of a script this is a guess.
  const std::optional<KeyPart> part =
      RunsScript(command) ? KeyPart{.ends = 1} : PartUsedBy(command, request.args);
  for (size_t i = 0; i < positions.size(); ++i) {
    const bool needs_value =
        command.NeedsValues(request.args) && (i == 0 || command.values != ValueUse::kOfFirstKey);
    AddKey({request.db, std::string(request.args[static_cast<size_t>(positions[i])]), needs_value},
           part);
  }
}

void Coordinator::Start() {
  if (!sites_.empty()) return Attempt();
  setting_.run_after(0, [self = shared_from_this()] { self->Attempt(); });
}

void Coordinator::Unblock(bool with_error) {
  if (!unblocked_.has_value() || with_error) unblocked_ = with_error;
  setting_.run_after(0, [self = shared_from_this()] { self->Called(self->id_.second, {}); });
}

// ---- Steps

void Coordinator::Tell(uint32_t partition, TxnMessage::Step step) {
  setting_.node->SendTxnMessage(partition, {id_, std::move(step)}, [](const PeerReply&) {});
}

void Coordinator::Ask(Steps steps, Then then) {
  CHECK(!is_over_ && missing_ == 0);
  if (steps.empty()) return (this->*then)();
  missing_ = steps.size();
  asked_ms_ = NowMs();
  for (auto& [partition, step] : steps) {
    sites_.at(partition).is_asked = true;
    auto take = [self = shared_from_this(), partition, then](const PeerReply& reply) {
      if (self->is_over_) return;
      self->TakeAnswer(partition, reply);
      if (--self->missing_ > 0) return;
      if (const std::optional<PeerReply> error = std::exchange(self->error_, {})) {
        if (self->is_shared()) return self->EndShared(*error);
        const bool waits_on = self->first_blocked_.has_value() && error->error.starts_with("BUSY ");
        return waits_on ? self->AttemptAfter(kBusyRetryMs) : self->End(*error);
      }
      if (self->verdict_ == TxnAnswer::Verdict::kYes) return (self.get()->*then)();
      if (self->verdict_ == TxnAnswer::Verdict::kClosed && self->first_blocked_.has_value()) {
        return self->AttemptAfter(kClosedRetryMs);
      }
      const bool needs_one_node =
          self->verdict_ == TxnAnswer::Verdict::kNeedsOneNode || self->OutlastsLatches();
      self->EndUndone(needs_one_node ? Ending::kNeedsOneNode : Ending::kAborted);
    };
    setting_.node->SendTxnMessage(partition, {id_, std::move(step)}, std::move(take));
  }
}

void Coordinator::TakeAnswer(uint32_t partition, const PeerReply& reply) {
  sites_.at(partition).is_asked = false;
  std::optional<TxnAnswer> answer = TxnAnswerIn(reply);
  if (answer.has_value() || SaysUndone(reply.error)) commit_ms_ = 0;
  if (answer.has_value()) {
    if (answer->verdict != TxnAnswer::Verdict::kTaken) {
      verdict_ = std::max(verdict_, answer->verdict);
    }
    sites_.at(partition).answer = std::move(*answer);
    return;
  }
  if (commit_ms_ != 0) {
    // The other participants check the status at the primary.
    for (auto& [id, site] : sites_) site.state = Site::State::kFree;
  }
  if (error_.has_value()) return;
  failed_ = partition;
  error_ = PeerReply::Error(reply.error.empty() ? kTryAgain : reply.error);
}

void Coordinator::Attempt() {
  if (unblocked_ == true && EndsWithoutRun()) return;
  ++id_.second;
  attempt_ms_ = NowMs();
  runs_ = 0;
  Latch();
}

bool Coordinator::OutlastsLatches() const {
  return places_.size() >= kManyKeys && NowMs() - attempt_ms_ >= Participant::kLatchMs;
}

TxnLatch Coordinator::LatchOf(uint32_t partition, bool may_wait) {
  Site& site = sites_.at(partition);
  TxnLatch latch;
  latch.keys = site.keys;
  latch.watched = site.watched;
  latch.writes = writes_;
  latch.may_wait = may_wait;
  latch.needs_room = needs_room_ && !first_blocked_.has_value();
  latch.no_touch = caller_.no_touch;
  if (asks_marks_) latch.mark = {request_.author.node, request_.author.client};
  latch.waited_ms = WaitedMs();
  latch.whole = whole_;
  TxnLatch::More& more = latch.more.emplace(TxnLatch::More{{}, site.receipts});
  if (whole_.has_value() && !caller_.acl_allowed_all) {
    more.user.emplace(caller_.acl_user, caller_.acl_revision);
  }
  for (size_t i = 0; i < site.keys.size(); ++i) {
    std::optional<KeyPart>& part = site.parts[i];
    if (!site.keys[i].needs_value || !part.has_value()) continue;
    std::vector<std::string>& elements = part->elements;
    std::ranges::sort(elements);
    elements.erase(std::unique(elements.begin(), elements.end()), elements.end());
    more.parts.emplace_back(i, *part);
  }
  return latch;
}

void Coordinator::Latch() {
  Steps steps;
  for (auto& [partition, site] : sites_) {
    if (site.state == Site::State::kLatched) continue;
    site.state = Site::State::kShort;
    steps.emplace_back(partition, LatchOf(partition, /*may_wait=*/false));
  }
  if (!steps.empty()) return Ask(std::move(steps), &Coordinator::Latched);
  for (const Member& member : task_.members) {
    // When a member goes back, its operation finds the reason too.
    if (member.is_withdrawn()) return EndUndone(Ending::kAborted);
    const std::string why = member.why_revoked();
    if (why.empty()) continue;
    return is_shared() ? EndUndone(Ending::kAborted) : End(PeerReply::Error(why));
  }
  if (is_shared() && SplitsForGrants()) return;
  whole_.has_value() ? ConcludeWhole() : FindKeysOfSessions();
}

void Coordinator::Latched() {
  std::optional<uint32_t> taken;  // the first
  for (auto& [partition, site] : sites_) {
    if (site.state == Site::State::kShort) {
      const bool is_given = site.answer.verdict == TxnAnswer::Verdict::kYes;
      site.state = is_given ? Site::State::kLatched : Site::State::kFree;
      site.granted = std::move(site.answer);
      if (!is_given && !taken.has_value()) taken = partition;
    }
    if (taken.has_value() &&
        std::exchange(site.state, Site::State::kFree) == Site::State::kLatched) {
      Tell(partition, TxnRelease());
    }
  }
  if (!taken.has_value()) return Latch();
  has_met_others_ = true;
  sites_.at(*taken).state = Site::State::kShort;
  Steps steps;
  steps.emplace_back(*taken, LatchOf(*taken, /*may_wait=*/true));
  Ask(std::move(steps), &Coordinator::Latched);
}

void Coordinator::ConcludeWhole() {
  std::vector<std::string> replies;
  bool changes = false;
  for (auto& [partition, site] : sites_) {
    setting_.revisions->Observe(site.granted.ticket.second);
    changes |= site.granted.changes;
    replies.push_back(std::move(site.granted.reply));
  }
  const std::string reply =
      MergeReplies(*request_.commands[0].command, whole_->protocol, 0, replies);
  jobs_[0].reply = PeerReply::Bytes(reply);
  // The participants don't know the client.
  const PeerCommand& whole = request_.commands[0];
  if (whole.command->has(kAudited))
    AuditCommand({whole.command, whole.args.args(), whole.db}, caller_, reply);
  if (!changes || reply[0] == '-') return Confirm();
  jobs_[0].has_changes = true;
  for (const auto& [partition, site] : sites_) changes_.write_sets[partition];
  // Each partition is asked for its histories by itself.
  changes_.has_histories = true;
  Prepare();
}

// ---- The keys of sessions

void Coordinator::FindKeysOfSessions() {
  for (const PeerCommand& one : request_.commands) {
    if (!one.command->needs_every_partition) continue;
    const std::string name(one.args.args()[2]);
    const Site& site = sites_.at(setting_.map->OfKey(name).id);
    const size_t at = places_.at({one.db, name});
    data::Meta meta;
    std::string_view value;
    if (at >= site.granted.values.size() ||
        !data::ParseMeta(site.granted.values[at].record, &meta, &value).ok() ||
        meta.type != data::ObjectType::kSession) {
      continue;
    }
    const data::SessionId id =
        data::SessionId::Of(name, value, meta.created, setting_.map->founded());
    // While the latch was released, the session may have got more keys.
    if (!asked_sessions_.emplace(id.number, site.granted.ticket).second) continue;
    return AskForKeys({id.number, id.slot, site.granted.ticket.second});
  }
  Run();
}

void Coordinator::AskForKeys(const TxnSessionKeys& session) {
  missing_ = setting_.map->partition_ids().size();
  for (const uint32_t partition : setting_.map->partition_ids()) {
    auto take = [self = shared_from_this()](const PeerReply& reply) {
      if (const std::optional<TxnAnswer> answer = TxnAnswerIn(reply)) {
        // The partition is sealed, and its children may have keys of the session.
        if (answer->verdict == TxnAnswer::Verdict::kNo) self->verdict_ = answer->verdict;
        for (const TxnKey& key : answer->keys) {
          if (!self->places_.contains({key.db, key.name})) self->AddKey(key);
        }
      } else {
        self->error_ = PeerReply::Error(reply.error.empty() ? kTryAgain : reply.error);
      }
      if (--self->missing_ > 0) return;
      if (self->verdict_ == TxnAnswer::Verdict::kNo) return self->GiveBack(Ending::kAborted);
      const std::optional<PeerReply> error = std::exchange(self->error_, {});
      error.has_value() ? self->End(*error) : self->Latch();
    };
    setting_.node->SendTxnMessage(partition, {id_, session}, std::move(take));
  }
}

// ---- The workspace

void Coordinator::Run() {
  CHECK(!is_over_);
  if (++runs_ > (is_shared() ? kMostSharedRuns : kMostRuns))
    return EndUndone(Ending::kNeedsOneNode);
  asks_marks_ = false;
  if (unblocked_ == true && EndsWithoutRun()) return;
  std::vector<Workspace::Grant> grants;
  for (const auto& [partition, site] : sites_) {
    CHECK(site.state == Site::State::kLatched);
    grants.push_back({&site.keys, &site.parts, &site.granted});
    if (!site.granted.more.has_value()) {
      jobs_[0].is_modified |= site.granted.is_modified;
      continue;
    }
    for (const uint64_t at : site.granted.more->modified) {
      if (at < site.watchers.size()) jobs_[site.watchers[at]].is_modified = true;
    }
  }
  jobs_[0].caller.retry = first_blocked_.has_value();
  auto workspace = std::make_unique<Workspace>(setting_, grants, jobs_);
  Drive(std::move(workspace), NowMs() + kLongestRunMs);
}

void Coordinator::Drive(std::unique_ptr<Workspace> workspace, int64_t until_ms) {
  workspace->Continue();
  const bool is_stopped = workspace->is_stopped() || (!workspace->is_over() && NowMs() >= until_ms);
  if (!workspace->misses().empty() && (is_stopped || workspace->is_over())) {
    const std::deque<Workspace::Miss> misses = workspace->misses();
    workspace = nullptr;
    for (const auto& [key, part] : misses) {
      const bool gets_all = runs_ >= kMostPartialRuns && places_.contains({key.db, key.name});
      AddKey(key, gets_all ? std::nullopt : part);
    }
    return Latch();
  }
  if (is_stopped) {
    needs_all_ = workspace->needs_one_node();
    const size_t cause = workspace->current();
    workspace = nullptr;
    if (!is_shared()) return EndUndone(Ending::kNeedsOneNode);
    return Split([cause](size_t member) { return member == cause; });
  }
  if (workspace->is_over()) return Conclude(workspace.get());
  // The workspace is destroyed before the coordinator, whose keys it points to.
  struct Later {
    std::shared_ptr<Coordinator> run;
    std::unique_ptr<Workspace> workspace;
  };
  setting_.run_after(0,
                     [later = Later{shared_from_this(), std::move(workspace)}, until_ms]() mutable {
                       later.run->Drive(std::move(later.workspace), until_ms);
                     });
}

void Coordinator::Conclude(Workspace* workspace) {
  if (const std::optional<Workspace::Blocked>& blocked = workspace->blocked()) {
    if (!first_blocked_.has_value()) first_blocked_ = blocked;
    if (IsTimeUp()) workspace->AnswerTimedOut();
  }
  blocked_ = workspace->blocked();
  // What a request has changed before it failed is dropped with the workspace.
  if (!is_shared() && jobs_[0].reply.refused) return End(std::move(jobs_[0].reply));
  changes_ = workspace->TakeChanges();
  bool writes = !changes_.receipt.empty();
  for (const auto& [partition, write_set] : changes_.write_sets) {
    if (write_set.effects.size() > kMostTxnChangeBytes) return EndUndone(Ending::kNeedsOneNode);
    writes |= write_set.changes();
  }
  // A note keeps an attempt from publishing twice.
  writes |= home_.has_value() && !changes_.messages.empty();
  if (writes && !std::exchange(writes_, true)) {
    // It has published, or has found a key expired.
    for (auto& [partition, site] : sites_) site.state = Site::State::kShort;
    return Latch();
  }
  if (blocked_.has_value() && !blocked_->wait.args.empty()) {
    const std::vector<std::string>& args = blocked_->wait.args;
    request_.commands[0].args = OwnedArgs(std::vector<std::string_view>(args.begin(), args.end()));
  }
  if (writes) return Prepare();
  blocked_.has_value() ? Wait() : Confirm();
}

// Each participant confirms that the values it sent were current, and have stayed so.
void Coordinator::Confirm() {
  Steps steps;
  for (auto& [partition, site] : sites_) {
    steps.emplace_back(
        partition,
        TxnCommit{site.granted.ticket, 0, std::move(changes_.write_sets[partition]), {}, {}});
  }
  changes_.write_sets.clear();
  Ask(std::move(steps), &Coordinator::Succeed);
}

// ---- The commit

// Notes and a TxnReceipt have to be in the commit record's entry. Otherwise the best primary is one
// that all members need, since its loss holds them all up. One that is led here saves an exchange.
uint32_t Coordinator::Primary() const {
  const SlotMap& map = *setting_.map;
  if (home_.has_value()) return *home_;
  if (!changes_.receipt.empty()) return map.OfSlot(SlotOf(*caller_.once)).id;
  const auto merit = [&](const auto& one) {
    const bool is_here = map.Get(one.first).standing->leads();
    return std::tuple(is_shared() && one.second.members == jobs_.size(), is_here,
                      !is_here && changes_.write_sets.contains(one.first));
  };
  return std::ranges::max_element(sites_, {}, merit)->first;
}

void Coordinator::Prepare() {
  primary_ = Primary();
  Steps steps;
  for (auto& [partition, site] : sites_) {
    CHECK(site.state == Site::State::kLatched);
    if (partition == primary_) continue;
    site.state = Site::State::kPrepared;
    steps.emplace_back(partition, TxnPrepare{site.granted.ticket, setting_.revisions->last(),
                                             std::move(changes_.write_sets[partition]), primary_});
  }
  Ask(std::move(steps), &Coordinator::Commit);
}

void Coordinator::Commit() {
  CHECK_MSG(commit_ms_ == 0, "a commit is sent once");
  CHECK(sites_.at(primary_).state == Site::State::kLatched);
  TxnCommit commit{sites_.at(primary_).granted.ticket,
                   setting_.revisions->last(),
                   std::move(changes_.write_sets[primary_]),
                   {},
                   {}};
  if (!changes_.receipt.empty()) {
    const Once& once = *caller_.once;
    commit.receipt = {std::string(once.Name()), once.keep_ms, std::move(changes_.receipt)};
  }
  for (const auto& [partition, site] : sites_) {
    if (partition == primary_) continue;
    CHECK(site.state == Site::State::kPrepared && !site.is_asked);
    commit.prepared.emplace_back(partition, site.answer.index);
  }
  if (home_.has_value()) commit.notes = NotesOfMembers();
  // In the primary's log they outlive this node.
  if (commit.writes() && setting_.node->AllRead(kProtocolWithOneOrder)) {
    for (transport::Envelope& one : std::exchange(changes_.messages, {})) {
      commit.write_set.events.push_back({one.sharded ? 1u : 0u, std::string(kMessageEvent),
                                         std::move(one.channel), std::move(one.message)});
    }
  }
  commit_ms_ = NowMs();
  may_have_committed_ = true;
  Steps steps;
  steps.emplace_back(primary_, std::move(commit));
  Ask(std::move(steps), &Coordinator::Committed);
}

void Coordinator::Committed() {
  CHECK(may_have_committed_ && commit_ms_ == 0);
  const TxnResolve resolve{{id_}, data::Dependency(primary_, sites_.at(primary_).answer.index)};
  // Readers of a history ask no leader for intents.
  const bool awaits = task_.awaits_resolve || changes_.has_histories;
  missing_ = 1;
  asked_ms_ = NowMs();
  for (auto& [partition, site] : sites_) {
    if (std::exchange(site.state, Site::State::kFree) != Site::State::kPrepared) continue;
    if (!awaits) {
      Tell(partition, resolve);
      continue;
    }
    ++missing_;
    site.is_asked = true;
    // It is done, whatever the answer is.
    setting_.node->SendTxnMessage(partition, {id_, resolve},
                                  [self = shared_from_this(), asked = &site](const PeerReply&) {
                                    asked->is_asked = false;
                                    if (--self->missing_ == 0) self->Succeed();
                                  });
  }
  if (--missing_ == 0) Succeed();
}

void Coordinator::Succeed() {
  for (auto& [partition, site] : sites_) site.state = Site::State::kFree;
  for (transport::Envelope& one : std::exchange(changes_.messages, {})) {
    setting_.node->Publish(std::move(one), /*age_ms=*/0);
  }
  // It has changed something as it began to wait.
  if (blocked_.has_value()) return Attempt();
  CoreStats& stats = *setting_.node->stats();
  stats.far_transactions += jobs_.size();
  if (is_shared()) stats.far_transactions_shared += jobs_.size();
  std::vector<uint32_t> changed;
  for (const auto& [partition, write_set] : changes_.write_sets) changed.push_back(partition);
  EndEach([&](size_t member) {
    return Result{.ending = Ending::kAnswered,
                  .has_blocked = first_blocked_.has_value(),
                  .reply = std::move(jobs_[member].reply),
                  .changed = changed};
  });
}

// ---- Waiting for keys

void Coordinator::Wait() {
  CHECK(!is_shared() && first_blocked_.has_value());
  if (unblocked_ == true) return End(PeerReply::Error(kUnblocked));
  const SlotMap& map = *setting_.map;
  waits_ = true;
  for (auto& [partition, site] : sites_) {
    TxnWait wait{.ticket = site.granted.ticket,
                 .db = first_blocked_->db,
                 .keys = {},
                 .due = {},
                 .in_line = static_cast<uint8_t>(first_blocked_->wait.in_line),
                 .goes_on = static_cast<uint8_t>(blocked_->wait.in_line),
                 .needs_keys = first_blocked_->wait.needs_keys,
                 .waited_ms = WaitedMs()};
    for (const std::string& key : first_blocked_->keys) {
      if (map.OfKey(key).id == partition) wait.keys.push_back(key);
    }
    for (const auto& due : blocked_->due) {
      if (map.OfKey(due.first).id == partition) wait.due.push_back(due);
    }
    site.state = Site::State::kFree;
    if (wait.keys.empty()) {
      Tell(partition, TxnRelease());
      continue;
    }
    site.is_in_line = true;
    setting_.node->SendTxnMessage(
        partition, {id_, std::move(wait)},
        [self = shared_from_this(), attempt = id_.second](PeerReply reply) {
          self->Called(attempt, std::move(reply));
        });
  }
  // Else a partition calls it before that.
  const int64_t left_ms = first_blocked_->wait.timeout_ms - WaitedMs();
  if (first_blocked_->wait.timeout_ms == 0 || left_ms > 2 * Participant::kLongestWaitMs) return;
  if (std::exchange(has_timer_, true)) return;
  setting_.run_after(static_cast<uint64_t>(std::max<int64_t>(0, left_ms) + 1),
                     [weak = weak_from_this()] {
                       const std::shared_ptr<Coordinator> self = weak.lock();
                       if (self == nullptr) return;
                       self->has_timer_ = false;
                       self->Called(self->id_.second, {});
                     });
}

void Coordinator::Called(uint64_t attempt, PeerReply reply) {
  if (attempt != id_.second || !std::exchange(waits_, false)) return;
  const std::optional<TxnAnswer> answer = TxnAnswerIn(reply);
  if (answer.has_value() && answer->verdict == TxnAnswer::Verdict::kNeedsOneNode) {
    return EndUndone(Ending::kNeedsOneNode);
  }
  if (reply.error == kClusterDown) return End(std::move(reply));
  Attempt();
}

bool Coordinator::IsTimeUp() const {
  const int64_t timeout_ms = first_blocked_->wait.timeout_ms;
  return unblocked_ == false || (timeout_ms > 0 && WaitedMs() >= timeout_ms);
}

bool Coordinator::EndsWithoutRun() {
  if (unblocked_ == true) {
    End(PeerReply::Error(kUnblocked));
    return true;
  }
  // It takes a run to keep the reply in a receipt.
  if (!first_blocked_.has_value() || !IsTimeUp() || caller_.once != nullptr) return false;
  std::string bytes;
  resp::Writer writer(&bytes, caller_.reply_protocol());
  WriteInVain(first_blocked_->wait.in_vain, &writer);
  End(PeerReply::Bytes(std::move(bytes)));
  return true;
}

// The request keeps its places in the queues.
void Coordinator::AttemptAfter(uint64_t ms) {
  if (EndsWithoutRun()) return;
  Release();
  verdict_ = TxnAnswer::Verdict::kYes;
  setting_.run_after(ms, [self = shared_from_this()] { self->Attempt(); });
}

// ---- The end

void Coordinator::Release() {
  for (auto& [partition, site] : sites_) {
    const Site::State state = std::exchange(site.state, Site::State::kFree);
    if (state == Site::State::kPrepared) {
      CHECK_MSG(commit_ms_ == 0, "an intent would be aborted although its commit was sent");
      Tell(partition, TxnResolve{{id_}, {}});
    } else if (state != Site::State::kFree) {
      Tell(partition, TxnRelease());
    }
  }
}

void Coordinator::EndUndone(Ending ending) {
  // A named attempt that is closed would abort one transaction after the other.
  if (may_have_committed_ && verdict_ == TxnAnswer::Verdict::kClosed) {
    if (!is_shared()) return GiveBack(Ending::kClosed);
    return Split([this](size_t member) { return jobs_[member].request->origin != 0; });
  }
  // Smaller transactions find out which member it is that needs one node.
  if (ending == Ending::kNeedsOneNode && is_shared()) return Split([](size_t) { return false; });
  setting_.node->stats()->far_transactions_undone += jobs_.size();
  // The next run wouldn't know of it.
  if (unblocked_.has_value() && EndsWithoutRun()) return;
  GiveBack(ending);
}

void Coordinator::GiveBack(Ending ending) {
  CHECK_MSG(commit_ms_ == 0, "a transaction that may have committed would run again");
  Result result{.ending = ending, .has_blocked = first_blocked_.has_value()};
  if (ending == Ending::kNeedsOneNode && !needs_all_) {
    for (const auto& [partition, site] : sites_) result.needed.push_back(partition);
  }
  EndEach([&result](size_t) { return result; });
}

void Coordinator::End(PeerReply reply) {
  CHECK(!is_shared());
  const bool has_blocked = first_blocked_.has_value();
  EndEach([&](size_t) -> Result {
    if (commit_ms_ == 0) return {Ending::kAnswered, has_blocked, std::move(reply)};
    return {.ending = Ending::kCommitLost, .has_blocked = has_blocked, .commit_ms = commit_ms_};
  });
}

void Coordinator::EndEach(absl::FunctionRef<Result(size_t member)> result_of) {
  CHECK(!is_over_);
  is_over_ = true;
  Release();
  for (const auto& [partition, site] : sites_) {
    if (site.is_in_line) Tell(partition, TxnLeave());
  }
  if (task_.ended != nullptr) task_.ended();
  for (size_t i = 0; i < jobs_.size(); ++i) task_.members[i].Tell(result_of(i));
}

}  // namespace holdfast::engine
