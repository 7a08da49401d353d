#include "partition/partition.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "partition/gate_waiters.h"
#include "partition/span.h"

namespace holdfast::engine {

Partition::Partition(Options options)
    : number_(options.number),
      first_slot_(options.first_slot),
      last_slot_(options.last_slot),
      evictable_(options.evictable),
      smallest_dropped_(options.smallest_dropped),
      host_(options.host),
      new_keyspace_(std::move(options.new_keyspace)),
      keyspace_(std::move(options.keyspace)),
      revisions_(options.revisions),
      rng_(options.seed),
      memory_index_(options.applied_index),
      applied_index_(options.applied_index),
      handed_out_(options.applied_index),
      board_(options.board),
      open_round_(options.first_round),
      served_(host_->clock().MonotonicMs()),
      stored_revision_(keyspace_->max_revision()),
      runs_(this, options.long_elements, options.long_slice_ns) {
  revisions_->RunAhead(keyspace_->ahead_ms());
  revisions_->Observe(keyspace_->max_revision());
  revisions_->Publish();
}

Partition::~Partition() { runs_.Abandon(/*answer=*/false); }

void Partition::Attach(replica::Replica* replica) {
  CHECK(replica_ == nullptr);
  replica_ = replica;
  commit_index_ = told_index_ = replica->commit_index();
  BeginSettling();
  open_index_ = replica->last_index() + 1;
}

void Partition::Observe(CommitObserver* observer) {
  observers_.push_back(observer);
  observer->OnReplaced(*keyspace_);
}

std::string Partition::Name() const {
  return evictable_ ? "partition " + std::to_string(number_) : "group meta";
}

// ---- Executing

std::string_view Partition::WhyRefused(uint32_t flags) {
  if (!ready()) return kTryAgain;
  if (const std::string_view busy = runs_.WhyBusy(flags); !busy.empty()) return busy;
  if (keyspace_->has_source() && (flags & kInternal) == 0) {
    const std::string_view refusal = WhyRefusedByReplica(flags);
    if (!refusal.empty()) return refusal;
  }
  if ((flags & kWrite) == 0) return {};
  // What may take room is refused; what gives it back always works.
  if ((flags & kDenyOom) == 0) return {};
  if (host_->DiskIsFull()) return kDiskFull;
  if (!EnsureMemory()) return kOutOfMemory;
  return {};
}

void Partition::BoundReplies(size_t begin, resp::Writer* writer, Outcome* outcome) {
  std::string* out = writer->out();
  if (outcome->reply_bytes > host_->config().MostReplyBytes()) {
    out->resize(begin);
    out->shrink_to_fit();
    writer->Error(kReplyTooLong);
  }
  outcome->reply_bytes += out->size() - begin;
}

void Partition::KeepBlocked(ExecContext* context, const Request& request, const Caller& caller,
                            const ReplyAddress& address) {
  BlockedRequest blocked;
  blocked.address = address;
  blocked.command = request.command;
  blocked.db = request.db;
  const std::vector<std::string>& args = context->wait_.args;
  blocked.args = args.empty() ? OwnedArgs(request.args)
                              : OwnedArgs(std::vector<std::string_view>(args.begin(), args.end()));
  blocked.caller = caller;
  blocked.caller.acl_user = {};                       // its rights were checked
  blocked.caller.address = blocked.caller.name = {};  // they don't outlive this call
  if (caller.once != nullptr) blocked.once = *std::exchange(blocked.caller.once, nullptr);
  blocked.needs_keys = context->wait_.needs_keys;
  blocked.has_due = !context->wait_.due.empty();
  blocked.began_ms = host_->clock().MonotonicMs();
  if (context->wait_.timeout_ms > 0) {
    const int64_t left_ms = context->wait_.timeout_ms - caller.waited_ms;
    blocked.deadline_ms = blocked.began_ms + std::max<int64_t>(1, left_ms);
  }
  if (context->blocked_copies_ > 0) {
    copy_waits_.push_back({std::move(blocked), context->blocked_index_, context->blocked_copies_});
  } else {
    blocked.keys = std::move(context->blocked_keys_);
    blocked.in_line = context->wait_.in_line;
    blocked.in_vain = context->wait_.in_vain;
    blocked_.Add(std::move(blocked));
    NoteDue(request.db, context->wait_.due);
  }
  // The core looks at the new deadline at the end of the turn.
  host_->NeedsTurnEnd(this);
}

void Partition::Run(const Request& request, const Caller& caller, const ReplyAddress& address,
                    std::string* out, Outcome* outcome) {
  const int64_t begin_ns = host_->clock().MonotonicNs();
  const size_t begin = out->size();
  resp::Writer writer(out, caller.reply_protocol());
  if (runs_.inside() && (keyspace_->has_cold() || runs_.span() != nullptr)) {
    const std::string_view end = runs_.AwaitValues(request);
    if (!end.empty()) {
      writer.Error("ERR " + std::string(end));
      return;
    }
  }
  ExecContext context(this, request, caller, &writer, begin_ns);
  context.may_postpone_ = outcome->may_postpone;
  context.may_leave_value_ = outcome->may_leave_value;
  context.runs_again_ = std::exchange(outcome->runs_again, false);
  context.span_ = outcome->span;
  context.RunHandler();
  if (context.postponed_) {
    CHECK(!context.emitted() && out->size() == begin);
    outcome->postponed = true;
    return;
  }
  if (context.lost_) {
    out->resize(begin);
    writer.Error(kTryAgain);
    return;
  }
  if (!context.wanted().empty()) {
    CHECK(!context.emitted());
    out->resize(begin);
    outcome->may_leave_value = false;
    RunWithWanted(request, caller, context.wanted(), out, outcome);
    return;
  }
  BoundReplies(begin, &writer, outcome);
  outcome->leaves_value = context.leaves_value_;
  context.PassOnKeyEvents();
  if (outcome->span != nullptr) outcome->span->NoteSeen(context.partition_, context.gate_index());
  // A script that reads at all may have read whatever it has declared.
  outcome->read_nothing = (request.command->acl & kAclScripting) != 0 && !context.read_inside_;
  if (caller.reader != 0 && !outcome->read_nothing) {
    host_->NoteRead(caller.reader, request, {ready_period(), open_index_, batch_.effects()});
  }
  if (outcome->span == nullptr) outcome->index = std::max(outcome->index, context.gate_index());
  outcome->wrote |= context.emitted();
  if (!context.failure().empty()) {
    // What came before it in the same transaction or script counts, too.
    const bool has_changed = outcome->span != nullptr ? outcome->span->changes()
                                                      : batch_.effects() != begin_.effects.effects;
    if (has_changed) outcome->failure = context.failure();
  }
  outcome->saw_keys |= context.saw_keys_;
  outcome->too_long |= context.too_long();
  outcome->tells_no_state = context.tells_no_state_;
  for (auto& task : context.committed_) outcome->committed.push_back(std::move(task));
  if (context.blocked()) {
    CHECK(out->size() == begin);
    outcome->blocked = true;
    if (outcome->span != nullptr) {
      outcome->span->Block({std::move(context.blocked_keys_), std::move(context.wait_)});
    } else {
      KeepBlocked(&context, request, caller, address);
    }
    return;
  }
  // A session command's part that runs here is counted with the whole of it.
  if (request.command->route == Route::kSession) return;
  const int64_t ns = host_->clock().MonotonicNs() - begin_ns - context.paused_ns_;
  const std::string_view reply = std::string_view(*out).substr(begin);
  if (context.error_counted_) {
    Caller counted = caller;
    counted.error_counted = true;
    Account(request, counted, ns, reply);
  } else {
    Account(request, caller, ns, reply);
  }
}

void Partition::UseRound() {
  if (round_used_) return;
  round_used_ = true;
  host_->NeedsTurnEnd(this);
}

ExecResult Partition::Finish(Outcome& outcome, bool unconfirmed) {
  ExecResult result;
  result.is_write = outcome.wrote;
  result.blocked = outcome.blocked;
  result.too_long = outcome.too_long;
  result.read_nothing = outcome.read_nothing;
  result.leaves_value = outcome.leaves_value;
  result.gate.index = outcome.index > commit_index_ ? outcome.index : 0;
  if (!outcome.wrote && (!unconfirmed || !outcome.committed.empty())) {
    // A read waits for a round that begins after now, and proves that this node still leads; also
    // when what it announces has to be out first. A write needs none: the commit of its entry
    // proves that.
    result.gate.round = open_round_;
    UseRound();
  }
  // By itself: with what others get of it, the entry might be longer than the log takes.
  if (batch_.full()) ProposeBatch();
  // Before another request runs: what has come to a key is for those that wait for it.
  ServeReadyKeys();
  if (!outcome.committed.empty()) {
    // Its index alone: what a read announces needs no proof that this node still leads.
    result.announces = true;
    auto tasks = std::make_unique<CommittedTasks>(std::move(outcome.committed));
    if (result.AnnounceGate().index > commit_index_) {
      WaitAt(result.AnnounceGate(), std::move(tasks));
    } else {
      // Not in the middle of the reply, but before any reply leaves.
      announcements_.push_back(std::move(tasks));
      host_->NeedsTurnEnd(this);
    }
  }
  return result;
}

ExecResult Partition::Execute(const Request& request, const Caller& caller,
                              const ReplyAddress& address, std::string* out, bool may_leave_value) {
  if (caller.once != nullptr) return ExecuteOnce(request, caller, address, out);
  return ExecuteNow(request, caller, address, out, may_leave_value);
}

ExecResult Partition::ExecuteNow(const Request& request, const Caller& caller,
                                 const ReplyAddress& address, std::string* out,
                                 bool may_leave_value) {
  const std::string_view refusal = WhyRefused(request.command->flags);
  if (!refusal.empty()) {
    resp::Writer(out, caller.protocol).Error(refusal);
    if (request.command->route != Route::kSession) {
      host_->CommandRejected(*request.command, refusal);
    }
    return {};
  }
  if (runs_.IsFor(*request.command)) {
    std::vector<std::string> replies;
    const ExecResult result =
        runs_.Start({.requests = {&request, 1}, .caller = caller, .begin = BeginHere()}, &replies);
    if (!result.suspended) out->append(replies[0]);
    return result;
  }
  Outcome outcome;
  outcome.may_postpone = true;
  outcome.may_leave_value = may_leave_value;
  const size_t begin = out->size();
  NoteBegin();
  Run(request, caller, address, out, &outcome);
  if (outcome.postponed) return runs_.RunLong(request, caller, out);
  if (!outcome.failure.empty()) {
    out->resize(begin);
    return runs_.UndoFailed(request, caller, std::move(outcome));
  }
  if (caller.once != nullptr && !outcome.blocked) KeepReplies(caller, {out, 1}, &outcome);
  return Finish(outcome, caller.unconfirmed || outcome.tells_no_state);
}

bool Partition::Unmodified(const WatchedKey& watch, Outcome* outcome) {
  const data::HashedKey hashed = keyspace_->Hash(watch.key);
  outcome->index = std::max(outcome->index, touched_.Find(hashed.hash, commit_index_));
  if (!watches_.Unmodified(watch.db, watch.key, watch.revision)) return false;
  data::Database* database = keyspace_->Logical(watch.db);
  data::Object* object = database->table.Find(hashed);
  // While a command gives way, the keys that it may look at must stay.
  if (object == nullptr || !MayExpire()) return true;
  if (!IsExpired(*database, object, host_->NowMs())) {
    if (!HasExpiredElements(*database, object, host_->NowMs())) return true;
    // Of a value that isn't in memory they go soon.
    if (!object->cold()) {
      Key hash{hashed, watch.db, database, object};
      ExpireElements(&hash, host_->NowMs());
      outcome->index = open_index_;
    }
    return false;
  }
  // The client watches a missing key, and SWAPDB has put an expired one there: still missing.
  if (object->revision() != watch.revision) return true;
  // It has expired since WATCH. The reply that shows this waits for the deletion.
  EmitExpiry(watch.db, database, object, host_->NowMs());
  outcome->index = open_index_;
  return false;
}

ExecResult Partition::ExecuteTransaction(const std::vector<Request>& requests, const Caller& caller,
                                         const std::vector<WatchedKey>& watched,
                                         std::vector<std::string>* replies) {
  if (caller.once != nullptr) {
    replies->resize(requests.size());
    if (ExecResult known; AnswerOnce(requests, caller, *replies, &known)) return known;
  }
  uint32_t flags = 0;
  bool allow_busy = !requests.empty();
  for (const Request& request : requests) {
    flags |= request.command->flags;
    allow_busy &= request.command->has(kAllowBusy);
  }
  if (!allow_busy) flags &= ~uint32_t{kAllowBusy};
  const std::string_view refusal = WhyRefused(flags);
  if (!refusal.empty()) {
    ExecResult refused;
    refused.executed = false;
    refused.refusal = refusal;
    return refused;
  }
  Outcome outcome;
  for (const WatchedKey& watch : watched) {
    if (Unmodified(watch, &outcome)) continue;
    ++load_.transactions_aborted;
    ExecResult aborted = Finish(outcome, caller.unconfirmed);
    aborted.executed = false;
    return aborted;
  }
  ++load_.transactions;
  Caller inside = caller;
  inside.in_transaction = true;
  inside.now_ms = host_->NowMs();
  if ((flags & kGuard) != 0) {
    std::string error = AskGuards(requests, inside, &outcome);
    if (!error.empty()) {
      ExecResult refused = Finish(outcome, caller.unconfirmed);
      refused.executed = false;
      refused.guard_error = std::move(error);
      return refused;
    }
    inside.locks_held = true;
  }
  // Values were loaded before, but a SWAPDB in the transaction may put other keys under the names.
  const auto is_long = [this](const Request& one) { return runs_.IsFor(*one.command); };
  const bool may_miss = keyspace_->has_cold() && !runs_.suspended();
  LongRuns::Task task{.requests = requests, .caller = inside, .begin = BeginHere()};
  NoteBegin();
  if (may_miss || std::any_of(requests.begin(), requests.end(), is_long)) {
    task.outcome = std::move(outcome);
    task.watched = runs_.AsFound(watched);
    return runs_.Start(std::move(task), replies);
  }
  replies->resize(requests.size());
  outcome.may_postpone = !runs_.suspended();
  for (size_t i = 0; i < requests.size(); ++i) {
    Run(requests[i], inside, {}, &(*replies)[i], &outcome);
    if (!outcome.failure.empty()) return runs_.UndoFailed(requests[i], inside, std::move(outcome));
    if (!outcome.postponed) continue;
    // The rest runs on a stack of its own.
    outcome.may_postpone = outcome.postponed = false;
    outcome.runs_again = true;
    task.first = i;
    task.outcome = std::move(outcome);
    task.replies = std::move(*replies);
    return runs_.Start(std::move(task), replies);
  }
  if (caller.once != nullptr) KeepReplies(caller, *replies, &outcome);
  return Finish(outcome, caller.unconfirmed);
}

void Partition::DeliverWhenOver(const ReplyAddress& address) {
  runs_.WhenOver([this, address](const ExecResult& result, std::vector<std::string> replies) {
    if (result.refusal.empty()) {
      DeliverAt(result.gate, result.is_write, address, std::move(replies[0]));
    } else {
      host_->Deliver(address, "-" + std::string(result.refusal) + "\r\n");
    }
  });
}

void Partition::DeliverAt(const Gate& gate, bool is_write, const ReplyAddress& address,
                          std::string bytes) {
  WaitAt(gate, std::make_unique<RemoteReply>(host_, address, std::move(bytes), is_write));
}

void Partition::WaitAt(const Gate& gate, std::unique_ptr<GateWaiter> waiter) {
  if (IsOpen(gate)) {
    waiter->OnGateOpen();
    return;
  }
  GateQueue::Item item;
  item.gate = gate;
  item.waiter = std::move(waiter);
  gates_.Add(std::move(item), told_index_, confirmed_round_);
}

void Partition::WakeAt(const Gate& gate, uint64_t client) {
  CHECK(!IsOpen(gate));
  GateQueue::Item item;
  item.gate = gate;
  item.client = client;
  gates_.Add(std::move(item), told_index_, confirmed_round_);
}

uint64_t Partition::Watch(uint32_t db, std::string_view key) {
  const data::HashedKey hashed = keyspace_->Hash(key);
  data::Database* database = keyspace_->Logical(db);
  data::Object* object = database->table.Find(hashed);
  // While a request is suspended its time stands still: the key is there for it, and must stay.
  if (object != nullptr && MayExpire() && IsExpired(*database, object, host_->NowMs())) {
    EmitExpiry(db, database, object, host_->NowMs());
    object = nullptr;
  }
  if (object != nullptr && MayExpire() && !object->cold() &&
      HasExpiredElements(*database, object, host_->NowMs())) {
    Key hash{hashed, db, database, object};
    ExpireElements(&hash, host_->NowMs());
    object = hash.object;
  }
  if (object != nullptr) return watches_.Watch(db, key, object->revision());
  // A missing key gets the partition's last revision, with a bit that no key's revision has. If it
  // comes and goes under another leader and is watched there, EXEC finds another revision.
  constexpr uint64_t kMissing = uint64_t{1} << 63;
  return watches_.Watch(db, key, kMissing | revisions_->last());
}

bool Partition::Unblock(const ReplyAddress& address, bool with_error) {
  std::optional<BlockedRequest> request = blocked_.Remove(address);
  if (!request.has_value()) {
    std::optional<CopyWait> wait = TakeCopyWait(address);
    if (wait.has_value()) {
      AnswerCopyWait(&*wait);
      return true;
    }
    // It may not have begun to wait, since something else keeps the partition busy.
    if (!with_error ||
        !(loads_.Cancel(address) || runs_.line().Cancel(address.client, &address.slot))) {
      return false;
    }
    host_->Deliver(address, "-" + std::string(kUnblocked) + "\r\n");
    return true;
  }
  if (!with_error && request->once.has_value() && ready() && runs_.runs_alone()) {
    // The answer has to be kept, and the log is the script's. It is as if the time were up.
    request->deadline_ms = host_->clock().MonotonicMs();
    blocked_.Add(std::move(*request));
    return true;
  }
  if (with_error) {
    std::string reply;
    resp::Writer(&reply, request->caller.protocol).Error(kUnblocked);
    Account(request->request(), request->caller, 0, reply);
    host_->Deliver(request->address, std::move(reply));
    LeftLine(*request);
    ServeReadyKeys();
  } else {
    AnswerInVain(*request);
  }
  return true;
}

// That it waited in vain tells the client that the keys held nothing for it. So the reply waits for
// a gate, like that of a read.
void Partition::AnswerInVain(const BlockedRequest& request) {
  std::string reply;
  Caller caller = request.caller;
  // A script that is suspended has the batch for itself.
  if (request.once.has_value() && ready() && !runs_.runs_alone()) caller.once = &*request.once;
  resp::Writer writer(&reply, caller.reply_protocol());
  if (request.in_vain == InVain::kAskAgain) {
    writer.Error(kTryAgain);
  } else {
    request.in_vain == InVain::kNullArray ? writer.NullArray() : writer.Null();
  }
  Outcome outcome;
  outcome.index = all_touched_;
  for (const std::string& key : request.keys) {
    outcome.index =
        std::max(outcome.index, touched_.Find(keyspace_->Hash(key).hash, commit_index_));
  }
  Account(request.request(), request.caller, 0, reply);
  outcome.saw_keys = true;
  if (caller.once != nullptr) KeepReplies(caller, {&reply, 1}, &outcome);
  LeftLine(request);
  const ExecResult result = Finish(outcome);
  DeliverAt(result.gate, result.is_write, request.address, std::move(reply));
}

}  // namespace holdfast::engine
