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
constexpr size_t kMostFarWaiters = 100'000;

}  // namespace

std::optional<FarAnswer> FarAnswerIn(const PeerReply& reply) {
  FarAnswer answer;
  if (!reply.error.empty() || reply.replies.size() != 1) return std::nullopt;
  if (!DecodeFarAnswer(reply.replies[0], &answer)) return std::nullopt;
  return answer;
}

FarSteps::FarSteps(Partition* partition, PartitionHost* host)
    : partition_(partition), host_(host) {}

FarSteps::~FarSteps() = default;

data::FarPart FarSteps::PreparedPart(const FarId& id) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  const std::string name = data::PreparedName(partition_->slots().first, id);
  const data::Object* const record = keyspace.own()->table.Find(keyspace.HashReceipt(name));
  data::Prepared prepared;
  data::FarPart part;
  CHECK(record != nullptr && data::DecodePrepared(record->value(), &prepared, &part));
  return part;
}

Admission FarSteps::Admit(const Origin& origin, const FarMessage& message) const {
  Admission admission = partition_->AdmitInOrder(origin, {}, Partition::Company::kNone);
  if (!admission.runs()) return admission;
  const data::Keyspace& keyspace = partition_->keyspace();
  if (const auto* hold = std::get_if<FarHold>(&message.step)) {
    const Holds& holds = partition_->holds();
    admission.behind = holds.ObstacleOf(message.id, HoldFor(*hold));
    if (admission.behind.has_value() && (!hold->may_wait || holds.IsStuck(admission.behind->id))) {
      return {};
    }
    admission.for_store = !admission.behind.has_value() && hold->writes && host_->StoreIsBehind();
    for (const FarKey& key : hold->keys) {
      if (!keyspace.has_cold() || admission.behind.has_value()) break;
      const data::HashedKey hashed = keyspace.Hash(key.name);
      if (!partition_->Owns(hashed.slot)) continue;
      const data::Database& database = *keyspace.Logical(key.db);
      const data::Object* const object = database.table.Find(hashed);
      if (object == nullptr || !object->cold() || !SendsValue(key, *object)) continue;
      admission.missing.push_back(ColdValues::ColdValueOf(database, *object));
    }
  } else if (std::holds_alternative<FarSessionKeys>(message.step)) {
    // What is prepared may give the session a key, and may be acknowledged. It waits for no hold.
    const auto& prepared = keyspace.far().prepared();
    const auto first = std::ranges::find_if(prepared, [this, &message](const auto& one) {
      return one.second.floor < std::get<FarSessionKeys>(message.step).since &&
             !partition_->holds().IsStuck(one.first);
    });
    if (first != prepared.end()) admission.behind = Obstacle{first->first};
  } else if (!keyspace.has_cold()) {
    return admission;
  } else if (const auto* decide = std::get_if<FarDecide>(&message.step)) {
    AddMissing(decide->part, /*is_translated=*/false, &admission.missing);
  } else if (const auto* outcome = std::get_if<FarOutcome>(&message.step)) {
    for (const FarId& id : outcome->ids) {
      if (!outcome->decided.has_value() || !keyspace.far().prepared().contains(id)) continue;
      AddMissing(PreparedPart(id), /*is_translated=*/true, &admission.missing);
    }
  }
  if (admission.behind.has_value() || admission.for_store || !admission.missing.empty()) {
    admission.verdict = Admission::Verdict::kWithValues;
    admission.origin = origin.Name();
  }
  return admission;
}

void FarSteps::Take(const FarMessage& message, Done done) {
  const std::string_view refusal = partition_->WhyRefused(0);
  if (!refusal.empty()) return done(PeerReply::Error(refusal));
  partition_->NoteBegin();
  Result result;
  std::visit([&](const auto& step) { Do(message.id, step, &result); }, message.step);
  const auto* const decide = std::get_if<FarDecide>(&message.step);
  const bool decides = decide != nullptr && decide->writes();
  auto reply = std::make_unique<ReplyWaiter>(
      result.error.empty() ? PeerReply::Bytes(EncodeFarAnswer(result.answer))
                           : PeerReply::Error(result.error),
      /*is_write=*/decides && result.outcome.wrote, /*may_write=*/decides, /*repeatable=*/false,
      std::move(done));
  const auto waiter = std::holds_alternative<FarWait>(message.step)
                          ? waiters_.find(message.id.first)
                          : waiters_.end();
  if (waiter != waiters_.end() && !waiter->second->is_called &&
      result.answer.verdict == FarAnswer::Verdict::kYes) {
    waiter->second->reply = std::move(reply);
  }
  const Gate gate = partition_->Finish(result.outcome, !result.is_confirmed).gate;
  if (reply != nullptr) partition_->WaitAt(gate, std::move(reply));
  for (const FarId& id : result.ended) partition_->holds().Wake(id);
}

const Holds::Hold* FarSteps::HoldOf(const FarId& id, const FarTicket& ticket,
                                    Result* result) const {
  const Holds::Hold* const hold = partition_->holds().Find(id);
  if (hold != nullptr && hold->ticket == ticket) return hold;
  result->answer.verdict = FarAnswer::Verdict::kNo;
  return nullptr;
}

void FarSteps::StandOn(const data::Footing& footing) {
  partition_->PutOwn(data::FootingName(partition_->slots().first, footing.first),
                     data::EncodeFooting(footing.second), host_->NowMs());
}

// The answer tells of all that is in memory.
void FarSteps::NoteWritten(Result* result) const {
  result->outcome.wrote = partition_->batch_.effects() != partition_->begin_.effects.effects;
  result->answer.index = result->outcome.index = partition_->newest_index();
  result->is_confirmed = true;
}

uint64_t FarSteps::WaitersOf(const std::vector<FarKey>& keys) const {
  uint64_t waiters = 0;
  for (const FarKey& key : keys) waiters += partition_->waits().blocked().Waiting(key.db, key.name);
  return waiters;
}

// The answer waits for nothing: FarPrepare or FarDecide confirm what it says.
void FarSteps::Do(const FarId& id, const FarHold& hold, Result* result) {
  Holds& holds = partition_->holds();
  data::Keyspace& keyspace = partition_->keyspace();
  FarAnswer& answer = result->answer;
  // Its node lives, however many attempts it takes.
  if (const auto it = waiters_.find(id.first); it != waiters_.end()) {
    it->second->since_ms = host_->clock().MonotonicMs();
  }
  const bool had_one = holds.Find(id) != nullptr;
  holds.Remove(id);
  result->ended.push_back(id);
  const auto is_here = [&](const FarKey& key) {
    return partition_->Owns(KeySlot(key.name)) && !keyspace.map().IsInMemory(key.db);
  };
  if (keyspace.has_source() || partition_->is_meta() || !std::ranges::all_of(hold.keys, is_here)) {
    answer.verdict = FarAnswer::Verdict::kNeedsOneNode;
    return;
  }
  Holds::Hold given = HoldFor(hold);
  if (const std::optional<Obstacle> obstacle = holds.ObstacleOf(id, given)) {
    if (holds.IsStuck(obstacle->id)) result->error = kHeldTooLong;
    answer.verdict = FarAnswer::Verdict::kTaken;
    return;
  }
  if (!had_one && holds.IsClosed()) {
    answer.verdict = FarAnswer::Verdict::kNotNow;
    return;
  }
  WaitingRequests& waits = partition_->waits();
  if (hold.mark && !waits.MayServeAgain({hold.mark->first, hold.mark->second}, hold.waited_ms)) {
    result->error = kInDoubt;
    return;
  }
  answer.lacks_disk = host_->DiskIsFull();
  answer.lacks_memory = hold.needs_room && !partition_->eviction().EnsureMemory();
  Outcome seen;
  for (const WatchedKey& watch : hold.watched) {
    answer.is_modified |= !partition_->Unmodified(watch, &seen);
  }
  if (!hold.once.empty()) {
    if (!partition_->receipts().Lend(hold.once, hold.digest, &answer.receipt)) {
      result->error = kOnceMismatch;
      return;
    }
    answer.lacks_receipts = host_->ReceiptBytes() >= host_->config().once_max_memory_bytes;
    if (!answer.receipt.empty()) seen.index = partition_->newest_index();
  }
  if (hold.whole.has_value() ? !RunOnTrial(*hold.whole, &answer, &given.part)
                             : !AddValues(hold, &answer)) {
    answer = {.verdict = FarAnswer::Verdict::kNeedsOneNode};
    return;
  }
  given.seen = given.is_whole() ? partition_->newest_index()
                                : std::max(seen.index, partition_->all_touched_);
  for (const FarKey& key : hold.keys) {
    const uint64_t hash = keyspace.Hash(key.name).hash;
    given.seen = std::max(given.seen, partition_->touched_.Find(hash, partition_->commit_index()));
  }
  if (given.seen > partition_->commit_index()) partition_->replica()->Link(given.seen);
  answer.ticket = {partition_->leadership().term(), partition_->revisions_->NextAt(host_->NowMs())};
  given.ticket = answer.ticket;
  given.since_ms = host_->clock().MonotonicMs();
  given.waiters = WaitersOf(hold.keys);
  if (given.waiters > 0) given.keys = hold.keys;
  if (const auto it = waiters_.find(id.first); it != waiters_.end()) it->second->is_called = false;
  holds.Add(id, std::move(given));
  result->ended.clear();  // who waited for its earlier hold goes on waiting
}

void FarSteps::Do(const FarId& id, const FarRelease&, Result* result) {
  partition_->holds().Remove(id);
  result->ended.push_back(id);
}

void FarSteps::Do(const FarId& id, const FarPrepare& prepare, Result* result) {
  if (partition_->keyspace().far().prepared().contains(id)) return NoteWritten(result);
  const Holds::Hold* const hold = HoldOf(id, prepare.ticket, result);
  if (hold == nullptr) return;
  const std::optional<data::FarPart> part = Translate(prepare.part, *hold);
  if (!part.has_value() || partition_->holds().IsCalm()) {
    result->answer.verdict =
        part.has_value() ? FarAnswer::Verdict::kNotNow : FarAnswer::Verdict::kNeedsOneNode;
    return;
  }
  partition_->revisions_->Observe(prepare.revision);
  const data::Prepared prepared{prepare.decider, hold->ticket.second, hold->slots};
  partition_->PutOwn(data::PreparedName(partition_->slots().first, id),
                     data::EncodePrepared(prepared, *part), host_->NowMs());
  partition_->holds().Remove(id);
  NoteWritten(result);
}

void FarSteps::Do(const FarId& id, const FarDecide& decide, Result* result) {
  const Holds::Hold* const hold = HoldOf(id, decide.ticket, result);
  if (hold == nullptr) return;
  std::optional<data::FarPart> part = Translate(decide.part, *hold);
  // Another partition may have refused the command.
  if (hold->is_whole() && !decide.writes()) part.emplace();
  result->outcome.index = hold->seen;
  result->is_confirmed = true;
  result->ended.push_back(id);
  partition_->holds().Remove(id);
  if (!part.has_value()) {
    result->answer.verdict = FarAnswer::Verdict::kNeedsOneNode;
    return;
  }
  partition_->revisions_->Observe(decide.revision);
  CarryOut(*part);
  if (!decide.writes()) return;
  if (const auto& receipt = decide.receipt) {
    partition_->receipts().Put(receipt->name, receipt->keep_ms, receipt->value, {});
  }
  data::Decided decided{decide.ticket.second, {}};
  for (const data::Footing& footing : decide.prepared) {
    decided.partitions.push_back(footing.first);
    StandOn(footing);
  }
  partition_->PutOwn(data::DecidedName(partition_->slots().first, id), data::EncodeDecided(decided),
                     host_->NowMs());
  NoteWritten(result);
}

void FarSteps::Do(const FarId&, const FarOutcome& outcome, Result* result) {
  for (const FarId& id : outcome.ids) {
    const bool is_prepared = partition_->keyspace().far().prepared().contains(id);
    if (!is_prepared && partition_->holds().Find(id) == nullptr) continue;
    partition_->holds().Remove(id);
    result->ended.push_back(id);
    if (!is_prepared) continue;
    const data::FarPart part = outcome.decided.has_value() ? PreparedPart(id) : data::FarPart();
    partition_->PutOwn(data::PreparedName(partition_->slots().first, id), {}, host_->NowMs());
    partition_->holds().NoteEnded(id);
    open_.erase(id);
    CarryOut(part);
    if (outcome.decided.has_value()) StandOn(*outcome.decided);
  }
  NoteWritten(result);
}

// Without the hold nothing will be decided, by this leader or a later one. What an earlier one has
// decided is in memory.
void FarSteps::Do(const FarId& id, const FarAsk&, Result* result) {
  if (partition_->holds().Find(id) != nullptr) {
    result->answer.verdict = FarAnswer::Verdict::kTaken;
    return;
  }
  if (!partition_->keyspace().far().decided().contains(id))
    result->answer.verdict = FarAnswer::Verdict::kNo;
  NoteWritten(result);
}

void FarSteps::Do(const FarId& id, const FarWait& wait, Result* result) {
  const Holds::Hold* const hold = HoldOf(id, wait.ticket, result);
  if (hold == nullptr) return;
  // One that has left a line meanwhile may be all that this one would have waited for.
  const bool others_have_left = WaitersOf(hold->keys) < hold->waiters;
  partition_->holds().Remove(id);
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
  } else if (wait.keys.empty() || waiters_.size() >= kMostFarWaiters) {
    result->answer.verdict = FarAnswer::Verdict::kNeedsOneNode;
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
    request.spread = waiters_[id.first] = std::make_shared<Waiter>(partition_);
    waits.WaitHere(std::move(request), due);
  }
  Waiter& waiter = *waiters_.at(id.first);
  waiter.Answer();  // to an earlier FarWait
  waiter.is_called |= others_have_left;
  waiter.since_ms = host_->clock().MonotonicMs();
}

void FarSteps::Do(const FarId& id, const FarLeave&, Result*) { EndWaiter(id.first); }

void FarSteps::Do(const FarId&, const FarSessionKeys& session, Result* result) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *partition_->keyspace().Logical(db);
    for (const data::Object* object : database.sessions.KeysOf({session.number, session.slot})) {
      result->answer.keys.push_back({db, std::string(object->key()), /*needs_value=*/false});
    }
  }
  NoteWritten(result);
}

void FarSteps::EndWaiter(uint64_t request) {
  const auto waiter = waiters_.extract(request);
  if (waiter.empty()) return;
  waiter.mapped()->Answer();
  partition_->waits().EndWait(Waiter::PlaceOf(request));
}

void FarSteps::Forget() {
  partition_->holds().Clear();
  while (!waiters_.empty()) EndWaiter(waiters_.begin()->first);
  open_.clear();
  telling_ = nullptr;
}

}  // namespace holdfast::engine
