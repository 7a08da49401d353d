#include "partition/txn/participant.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/check.h"
#include "partition/partition.h"
#include "partition/reply/gate_waiters.h"
#include "partition/txn/txn_waiter.h"

namespace holdfast::engine {
namespace {

// Each of them takes a few hundred bytes, and stays for a second after its node has gone.
constexpr size_t kMostTxnWaiters = 100'000;

}  // namespace

std::optional<TxnAnswer> TxnAnswerIn(const PeerReply& reply) {
  TxnAnswer answer;
  if (!reply.error.empty() || reply.replies.size() != 1) return std::nullopt;
  if (!DecodeTxnAnswer(reply.replies[0], &answer)) return std::nullopt;
  return answer;
}

Participant::Participant(Partition* partition, PartitionHost* host)
    : partition_(partition), host_(host) {}

Participant::~Participant() = default;

data::WriteSet Participant::IntentWriteSet(const TxnId& id) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  const std::string name = data::IntentName(partition_->slots().first, id);
  const data::Object* const record = keyspace.own()->table.Find(keyspace.HashReceipt(name));
  data::Intent intent;
  data::WriteSet write_set;
  CHECK(record != nullptr && data::DecodeIntent(record->value(), &intent, &write_set));
  if (const auto it = unlogged_.find(id); it != unlogged_.end()) {
    write_set.unlogged = it->second.effects;
    write_set.events.insert(write_set.events.end(), it->second.events.begin(),
                            it->second.events.end());
  }
  return write_set;
}

Admission Participant::Admit(const Origin& origin, const TxnMessage& message) const {
  Origin of_step = origin;
  of_step.is_step = true;
  Admission admission = partition_->AdmitInOrder(of_step, {}, Partition::Company::kNone);
  if (!admission.runs()) return admission;
  using Verdict = Admission::Verdict;
  const auto after = [&origin](const Obstacle& obstacle) {
    return Admission{.verdict = Verdict::kLatch, .connection = origin.Name(), .obstacle = obstacle};
  };
  const data::Keyspace& keyspace = partition_->keyspace();
  if (const auto* latch = std::get_if<TxnLatch>(&message.step)) {
    // No pause waits for a latch, so this wait needs no order.
    if (latch->writes && partition_->moments().PausesLatches()) {
      return {Verdict::kPause, origin.Name()};
    }
    const Latches& latches = partition_->latches();
    if (const std::optional<Obstacle> obstacle = latches.ObstacleOf(message.id, LatchFor(*latch))) {
      return latch->may_wait && !latches.IsStuck(obstacle->id) ? after(*obstacle) : Admission();
    }
    if (latch->writes && host_->StoreIsBehind()) return {Verdict::kStore, origin.Name()};
    const auto waits_for_index = [this](const TxnKey& key) {
      return partition_->indexes().MustWaitToWrite(key.db, key.name);
    };
    if (latch->writes && keyspace.has_indexes() &&
        std::ranges::any_of(latch->keys, waits_for_index)) {
      return {Verdict::kIndex, origin.Name()};
    }
    if (keyspace.has_cold()) AddMissing(*latch, &admission.missing);
  } else if (std::holds_alternative<TxnSessionKeys>(message.step)) {
    // An intent may give the session a key, and may be acknowledged. The step waits for no latch.
    const auto& intents = keyspace.txn_records().intents();
    const auto first = std::ranges::find_if(intents, [this, &message](const auto& one) {
      return one.second.floor < std::get<TxnSessionKeys>(message.step).since &&
             !partition_->latches().IsStuck(one.first);
    });
    if (first != intents.end()) return after({first->first});
  } else if (!keyspace.has_cold()) {
    return admission;
  } else if (const auto* commit = std::get_if<TxnCommit>(&message.step)) {
    AddMissing(commit->write_set, /*is_translated=*/false, &admission.missing);
  } else if (const auto* resolve = std::get_if<TxnResolve>(&message.step)) {
    for (const TxnId& id : resolve->ids) {
      if (!resolve->committed.has_value() || !keyspace.txn_records().intents().contains(id)) {
        continue;
      }
      AddMissing(IntentWriteSet(id), /*is_translated=*/true, &admission.missing);
    }
  }
  if (!admission.missing.empty()) {
    admission.verdict = Verdict::kValues;
    admission.connection = origin.Name();
  }
  return admission;
}

void Participant::Take(const PeerRequest& request, Done done) {
  const TxnMessage& message = *request.txn;
  const NamedAttempt attempt = request.attempt();
  const std::string_view refusal = partition_->WhyRefused(0);
  if (!refusal.empty()) return done(PeerReply::Error(refusal));
  partition_->NoteBegin();
  Result result;
  std::visit([&](const auto& step) { Do(message.id, step, &result); }, message.step);
  const auto* const commit = std::get_if<TxnCommit>(&message.step);
  const bool commits = commit != nullptr && commit->writes();
  const bool has_committed = commits && result.outcome.wrote;
  PeerReply answer = result.error.empty() ? PeerReply::Bytes(EncodeTxnAnswer(result.answer))
                                          : PeerReply::Error(result.error);
  if (has_committed && attempt.is_set()) {
    partition_->notes().AddReplies(attempt, answer.replies, result.outcome);
  }
  // A coordinator on this node is no client, but waits for the log in the same way.
  constexpr uint64_t kOwnCoordinator = UINT64_MAX;
  if (has_committed && request.sender == nullptr) result.outcome.client = kOwnCoordinator;
  auto reply = std::make_unique<ReplyWaiter>(std::move(answer), /*is_write=*/has_committed,
                                             RetryState::Kind{.writes = commits}, std::move(done));
  const auto waiter = std::holds_alternative<TxnWait>(message.step)
                          ? waiters_.find(message.id.first)
                          : waiters_.end();
  if (waiter != waiters_.end() && !waiter->second->is_called &&
      result.answer.verdict == TxnAnswer::Verdict::kYes) {
    waiter->second->reply = std::move(reply);
  }
  const Gate gate = partition_->Finish(result.outcome, !result.is_confirmed).gate;
  if (reply != nullptr) partition_->WaitAt(gate, std::move(reply));
  for (const TxnId& id : result.ended) partition_->latches().Wake(id);
}

const Latches::Latch* Participant::LatchOf(const TxnId& id, const TxnTicket& ticket,
                                           Result* result) const {
  const Latches::Latch* const latch = partition_->latches().Find(id);
  if (latch != nullptr && latch->ticket == ticket) return latch;
  result->answer.verdict = TxnAnswer::Verdict::kNo;
  return nullptr;
}

// The record never falls: a recovery finds by it that transactions without a trace may be torn.
void Participant::AddDependency(const data::Dependency& dependency) {
  const std::string name = data::DependencyName(partition_->slots().first, dependency.first);
  const data::Keyspace& keyspace = partition_->keyspace();
  uint64_t index = dependency.second;
  if (const data::Object* const record = keyspace.own()->table.Find(keyspace.HashReceipt(name))) {
    index = std::max(index, data::DependencyOf(name, record->value()).value().second);
  }
  partition_->PutOwn(name, data::EncodeDependency(index), host_->NowMs());
}

void Participant::NoteApplied(const TxnId& id, const data::WriteSet& write_set,
                              const data::Dependency& other) {
  AddDependency(other);
  const auto name_at = [&](uint8_t place) {
    return data::TraceName(partition_->slots().first, other.first, place);
  };
  const auto revision_at = [&](uint8_t place) {
    const data::Keyspace& keyspace = partition_->keyspace();
    const data::Object* const trace =
        keyspace.own()->table.Find(keyspace.HashReceipt(name_at(place)));
    return trace == nullptr ? 0 : trace->revision();
  };
  const auto [at, is_unknown] = oldest_traces_.try_emplace(static_cast<uint8_t>(other.first));
  uint8_t& oldest = at->second;
  for (uint8_t place = 1; is_unknown && place < data::kTraces; ++place) {
    if (revision_at(place) < revision_at(oldest)) oldest = place;
  }
  const int64_t now_ms = host_->NowMs();
  partition_->PutOwn(name_at(oldest), data::EncodeTrace(id, other, now_ms, write_set), now_ms);
  oldest = static_cast<uint8_t>((oldest + 1) % data::kTraces);
}

// The answer tells of all that is in memory.
void Participant::NoteWritten(Result* result) const {
  result->outcome.wrote = partition_->batch_.effects() != partition_->begin_.effects.effects;
  result->answer.index = result->outcome.index = partition_->newest_index();
  result->is_confirmed = true;
}

uint64_t Participant::WaitersOf(const std::vector<TxnKey>& keys) const {
  uint64_t waiters = 0;
  for (const TxnKey& key : keys) waiters += partition_->waits().blocked().Waiting(key.db, key.name);
  return waiters;
}

// The answer waits for nothing: TxnPrepare or TxnCommit confirm what it says.
void Participant::Do(const TxnId& id, const TxnLatch& latch, Result* result) {
  Latches& latches = partition_->latches();
  data::Keyspace& keyspace = partition_->keyspace();
  TxnAnswer& answer = result->answer;
  // The coordinator is alive, however many attempts it takes.
  if (const auto it = waiters_.find(id.first); it != waiters_.end()) {
    it->second->since_ms = host_->clock().MonotonicMs();
  }
  const bool had_one = latches.Find(id) != nullptr;
  latches.Remove(id);
  result->ended.push_back(id);
  if (latch.more.has_value()) answer.more = {{}, {}, keyspace.map().in_memory, {}};
  const auto is_here = [&](const TxnKey& key) {
    return partition_->Owns(KeySlot(key.name)) &&
           (latch.more.has_value() || !keyspace.map().IsInMemory(key.db));
  };
  if (keyspace.has_source() || partition_->is_meta() || !std::ranges::all_of(latch.keys, is_here)) {
    answer.verdict = TxnAnswer::Verdict::kNeedsOneNode;
    return;
  }
  Latches::Latch given = LatchFor(latch);
  if (const std::optional<Obstacle> obstacle = latches.ObstacleOf(id, given)) {
    if (latches.IsStuck(obstacle->id)) result->error = kLatchedTooLong;
    if (answer.more.has_value()) answer.more->taken = latches.TakenSlots(id, given);
    answer.verdict = TxnAnswer::Verdict::kTaken;
    return;
  }
  if (!had_one && latches.IsClosed()) {
    answer.verdict = TxnAnswer::Verdict::kClosed;
    return;
  }
  WaitingRequests& waits = partition_->waits();
  if (latch.mark) {
    result->error = waits.TakeMarked({latch.mark->first, latch.mark->second}, latch.waited_ms);
    if (!result->error.empty()) return;
  }
  if (latch.needs_room) {
    answer.lacks_disk = host_->DiskIsFull();
    answer.lacks_memory = !partition_->eviction().EnsureMemory();
  } else if (latch.writes) {
    answer.lacks_disk = host_->LacksSpareDisk();
    answer.lacks_memory = partition_->LacksSpareMemory();
  }
  const uint64_t seen = AddConditions(latch, result);
  if (!result->error.empty()) return;
  if (latch.whole.has_value() ? !RunOnTrial(latch, &answer, &given.write_set)
                              : !AddValues(latch, &answer)) {
    answer = {.verdict = TxnAnswer::Verdict::kNeedsOneNode};
    return;
  }
  given.seen =
      given.is_whole() ? partition_->newest_index() : std::max(seen, partition_->all_touched_);
  for (const TxnKey& key : latch.keys) {
    const uint64_t hash = keyspace.Hash(key.name).hash;
    given.seen = std::max(given.seen, partition_->touched_.Find(hash, partition_->commit_index()));
  }
  if (given.seen > partition_->commit_index()) partition_->replica()->Link(given.seen);
  answer.ticket = {partition_->leadership().term(), partition_->revisions_->NextAt(host_->NowMs())};
  given.ticket = answer.ticket;
  given.since_ms = host_->clock().MonotonicMs();
  given.waiters = WaitersOf(latch.keys);
  if (given.waiters > 0) given.keys = latch.keys;
  if (const auto it = waiters_.find(id.first); it != waiters_.end()) it->second->is_called = false;
  latches.Add(id, std::move(given));
  result->ended.clear();  // requests that waited for its earlier latch go on waiting
}

void Participant::Do(const TxnId& id, const TxnRelease&, Result* result) {
  partition_->latches().Remove(id);
  result->ended.push_back(id);
}

void Participant::Do(const TxnId& id, const TxnPrepare& prepare, Result* result) {
  if (partition_->keyspace().txn_records().intents().contains(id)) return NoteWritten(result);
  const Latches::Latch* const latch = LatchOf(id, prepare.ticket, result);
  if (latch == nullptr) return;
  std::optional<data::WriteSet> write_set = Translate(prepare.write_set, *latch);
  if (!write_set.has_value() || partition_->latches().IsCalm()) {
    result->answer.verdict =
        write_set.has_value() ? TxnAnswer::Verdict::kClosed : TxnAnswer::Verdict::kNeedsOneNode;
    return;
  }
  partition_->revisions_->Observe(prepare.revision);
  if (!write_set->unlogged.empty()) unlogged_[id].effects = std::move(write_set->unlogged);
  for (data::WriteSet::Event& event : std::exchange(write_set->events, {})) {
    const bool in_memory = partition_->keyspace().map().IsInMemory(event.db);
    (in_memory ? unlogged_[id] : *write_set).events.push_back(std::move(event));
  }
  // The commit may change keys at the primary alone, and readers wait only here.
  partition_->moments().NoteChangeOfAll();
  const data::Intent intent{prepare.primary, latch->ticket.second, latch->slots};
  partition_->PutOwn(data::IntentName(partition_->slots().first, id),
                     data::EncodeIntent(intent, *write_set), host_->NowMs());
  partition_->latches().Remove(id);
  NoteWritten(result);
}

void Participant::Do(const TxnId& id, const TxnCommit& commit, Result* result) {
  const Latches::Latch* const latch = LatchOf(id, commit.ticket, result);
  if (latch == nullptr) return;
  Notes& notes = partition_->notes();
  // A leader doesn't read its own entries, so this node would miss a note for itself.
  const auto may_run = [this, &notes](const TxnNote& one) {
    return notes.MayRun(one.attempt) &&
           ProcessOfOrigin(one.attempt.origin) != host_->process_name();
  };
  if (!std::ranges::all_of(commit.notes, may_run)) {
    result->answer.verdict = TxnAnswer::Verdict::kClosed;
    return;
  }
  std::optional<data::WriteSet> write_set = Translate(commit.write_set, *latch);
  // Another partition may have refused the command.
  if (latch->is_whole() && !commit.writes()) write_set.emplace();
  result->outcome.index = latch->seen;
  result->is_confirmed = true;
  result->ended.push_back(id);
  partition_->latches().Remove(id);
  if (!write_set.has_value()) {
    result->answer.verdict = TxnAnswer::Verdict::kNeedsOneNode;
    return;
  }
  partition_->revisions_->Observe(commit.revision);
  ApplyWriteSet(*write_set);
  if (!commit.writes()) return;
  if (const auto& receipt = commit.receipt) {
    partition_->receipts().Put(receipt->name, receipt->keep_ms, receipt->value, {});
  }
  data::CommitRecord record{commit.ticket.second, {}};
  for (const data::Dependency& dependency : commit.prepared) {
    record.partitions.push_back(dependency.first);
    NoteApplied(id, *write_set, dependency);
  }
  partition_->PutOwn(data::CommitRecordName(partition_->slots().first, id),
                     data::EncodeCommitRecord(record), host_->NowMs());
  for (const TxnNote& member : commit.notes) notes.AddMember(member);
  for (const data::WriteSet::Event& event : commit.write_set.events) {
    if (event.name != kMessageEvent) continue;
    result->outcome.committed.push_back(
        transport::Envelope::Of({event.db != 0, event.key, event.elements}));
  }
  // Only the coordinator knows which databases they have seen.
  result->outcome.saw_memory = partition_->keyspace().map().in_memory != 0;
  NoteWritten(result);
}

void Participant::Do(const TxnId&, const TxnResolve& resolve, Result* result) {
  for (const TxnId& id : resolve.ids) {
    const bool has_intent = partition_->keyspace().txn_records().intents().contains(id);
    if (!has_intent && partition_->latches().Find(id) == nullptr) continue;
    partition_->latches().Remove(id);
    result->ended.push_back(id);
    if (!has_intent) continue;
    const data::WriteSet write_set =
        resolve.committed.has_value() ? IntentWriteSet(id) : data::WriteSet();
    partition_->PutOwn(data::IntentName(partition_->slots().first, id), {}, host_->NowMs());
    partition_->latches().NoteEnded(id);
    open_.erase(id);
    unlogged_.erase(id);
    ApplyWriteSet(write_set);
    if (resolve.committed.has_value()) NoteApplied(id, write_set, *resolve.committed);
  }
  NoteWritten(result);
}

// Without the latch the transaction can't commit, under this leader or a later one. The commit
// records of earlier leaders are in memory.
void Participant::Do(const TxnId& id, const TxnCheck&, Result* result) {
  if (partition_->latches().Find(id) != nullptr) {
    result->answer.verdict = TxnAnswer::Verdict::kTaken;
    return;
  }
  if (!partition_->keyspace().txn_records().commit_records().contains(id)) {
    result->answer.verdict = TxnAnswer::Verdict::kNo;
  }
  NoteWritten(result);
}

void Participant::Do(const TxnId& id, const TxnWait& wait, Result* result) {
  const Latches::Latch* const latch = LatchOf(id, wait.ticket, result);
  if (latch == nullptr) return;
  // A request that has left a queue meanwhile may be all that this one would have waited for.
  const bool others_have_left = WaitersOf(latch->keys) < latch->waiters;
  partition_->latches().Remove(id);
  result->ended.push_back(id);
  WaitingRequests& waits = partition_->waits();
  std::vector<Wait::Due> due;
  for (const auto& [key, at_ms] : wait.due) due.push_back({key, at_ms});
  const auto as_line = [](uint8_t number) {
    return static_cast<InLine>(std::min(number, static_cast<uint8_t>(InLine::kWhenDue)));
  };
  const ReplyAddress place = Waiter::PlaceOf(id.first);
  if (waits.IsWaiting(place)) {
    waits.NoteDue(wait.db, due);
    host_->NeedsTurnEnd(partition_);
    waits.ServeBehind(place, as_line(wait.goes_on));
  } else if (wait.keys.empty() || waiters_.size() >= kMostTxnWaiters) {
    result->answer.verdict = TxnAnswer::Verdict::kNeedsOneNode;
    return;
  } else {
    BlockedRequest request;
    request.address = place;
    request.db = wait.db;
    request.keys = wait.keys;
    request.in_line = as_line(wait.in_line);
    request.needs_keys = wait.needs_keys;
    request.has_due = !due.empty();
    request.began_ms = host_->clock().MonotonicMs();
    request.caller.waited_ms = wait.waited_ms;
    request.key_waiter = waiters_[id.first] = std::make_shared<Waiter>(partition_);
    waits.WaitHere(std::move(request), due);
  }
  Waiter& waiter = *waiters_.at(id.first);
  waiter.Answer();  // to an earlier TxnWait
  waiter.is_called |= others_have_left;
  waiter.since_ms = host_->clock().MonotonicMs();
}

void Participant::Do(const TxnId& id, const TxnLeave&, Result*) { EndWaiter(id.first); }

void Participant::Do(const TxnId&, const TxnSessionKeys& session, Result* result) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *partition_->keyspace().Logical(db);
    for (const data::Object* object : database.sessions.KeysOf({session.number, session.slot})) {
      result->answer.keys.push_back({db, std::string(object->key()), /*needs_value=*/false});
    }
  }
  NoteWritten(result);
}

void Participant::EndWaiter(uint64_t request) {
  const auto waiter = waiters_.extract(request);
  if (waiter.empty()) return;
  waiter.mapped()->Answer();
  partition_->waits().EndWait(Waiter::PlaceOf(request));
}

void Participant::Forget() {
  partition_->latches().Clear();
  while (!waiters_.empty()) EndWaiter(waiters_.begin()->first);
  open_.clear();
  oldest_traces_.clear();
  unlogged_.clear();
  telling_ = nullptr;
}

}  // namespace holdfast::engine
