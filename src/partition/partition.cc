#include "partition/partition.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/protocol.h"
#include "config/audit.h"
#include "data/objects/stream_object.h"
#include "partition/memory/key_use.h"
#include "partition/reply/gate_waiters.h"
#include "partition/txn/local_txn.h"
#include "partition/txn/workspace.h"
#include "request/room_claim.h"

namespace holdfast::engine {
namespace {

// A bit that no revision has; see Partition::Watch.
constexpr uint64_t kWatchedMissing = uint64_t{1} << 63;

bool MayChangeOtherDatabases(const Command& command) {
  return RunsScript(command) || (command.has(kDenyOom) && (command.acl & kAclKeyspace) != 0);
}

// What runs on every partition gets one line, by the first.
bool IsAuditedBy(const Command& command, SlotRange slots) {
  return command.has(kAudited) && (command.route != Route::kEveryPartition || slots.first == 0);
}

// `saw_memory`: its handler has looked into a database in memory.
void AddFactsForNote(const Request& request, const data::Keyspace& keyspace, bool saw_memory,
                     Outcome* outcome) {
  outcome->saw_memory |= saw_memory || keyspace.map().IsInMemory(request.db);
  outcome->may_write |= request.command->may_write();
}

// Where a script's reads are gathered; null: nobody needs them.
ScriptReads* ReadsToGather(const Caller& caller, const PartitionHost& host, Outcome* outcome) {
  const bool is_asked = caller.asks_reads && host.AllRead(kProtocolWithOneOrder);
  if (caller.reader == 0 && !is_asked) return nullptr;
  if (outcome->reads == nullptr) outcome->reads = std::make_shared<ScriptReads>();
  return outcome->reads.get();
}

// The client's node tracks those by itself.
void EraseDeclaredKeys(const Request& request, ScriptReads* reads) {
  std::vector<int> positions;
  if (reads->keys.empty() || !FindKeys(*request.command, request.args, &positions)) return;
  for (const int i : positions) reads->keys.erase(request.args[static_cast<size_t>(i)]);
}

// See Outcome::client. Commands on a numbered partition may act outside its log.
uint64_t ClientToMark(const Request& request, const Caller& caller) {
  return request.command->route == Route::kPartition ? 0 : caller.client;
}

// The monotonic time at which a command begins. `shared` may be null.
int64_t BeginOf(SharedWork* shared, const PartitionHost& host) {
  const int64_t last_end_ns = shared == nullptr ? 0 : std::exchange(shared->clock_ns, 0);
  return last_end_ns != 0 ? last_end_ns : host.clock().MonotonicNs();
}

// Moments::Take. A mark or a refusal needs no proof that this node leads, since the read has that.
bool TakeStep(Partition* partition, const Request& request, const Caller& caller,
              resp::Writer* reply, Outcome* outcome) {
  const bool runs = partition->moments().Take(request, *caller.moment, reply);
  outcome->tells_no_state = !runs;
  return runs;
}

Caller WithErrorCounted(Caller caller) {
  caller.error_counted = true;
  return caller;
}

}  // namespace

Partition::Partition(Options options)
    : id_(options.id),
      number_(options.number == UINT32_MAX ? options.id : options.number),
      slots_(options.slots),
      is_meta_(options.is_meta),
      host_(options.host),
      workspace_(options.workspace),
      revisions_(options.revisions),
      rng_(options.seed),
      new_keyspace_(std::move(options.new_keyspace)),
      keyspace_(std::move(options.keyspace)),
      applied_index_(options.applied_index),
      handed_out_(options.applied_index),
      memory_index_(options.applied_index),
      apply_queue_(this, host_, options.board),
      reads_(this, host_, options.first_round),
      deferred_(this, std::bind_front(&Partition::Account, this)),
      sessions_(this, host_, &expirer_, options.founded),
      values_(this, host_, &expirer_, keyspace_->max_revision(), options.smallest_dropped,
              options.list_end_bytes),
      runs_(this, options.long_elements, options.long_slice_ns) {
  histories_.recent().Reset(*keyspace_);
  revisions_->RunAhead(keyspace_->ahead_ms());
  revisions_->Observe(keyspace_->max_revision());
  revisions_->Publish();
}

Partition::~Partition() { runs_.Abandon(/*answer=*/false); }

void Partition::Attach(replica::Replica* replica) {
  CHECK(replica_ == nullptr);
  replica_ = replica;
  commit_index_ = told_index_ = replica->commit_index();
  apply_queue_.BeginResolving();
  open_index_ = replica->last_index() + 1;
}

std::string Partition::Name() const {
  if (is_meta_) return "group meta";
  if (number_ == id_) return fmt::format("partition {}", id_);
  return fmt::format("partition {} (group {})", number_, id_);
}

// ---- Executing

bool Partition::NeedsDisk(std::span<const Request> requests) const {
  return requests.empty() || std::ranges::any_of(requests, [this](const Request& request) {
           const Command& command = *request.command;
           // FLUSHDB and SWAPDB may put a database on the disk for the commands after them.
           if (command.has(kWrite) && command.route == Route::kEveryPartition) return true;
           if (MayChangeOtherDatabases(command)) return true;
           return command.NeedsRoom(request.args) && !keyspace_->map().IsInMemory(request.db);
         });
}

bool Partition::LacksSpareMemory() {
  if (workspace_ != nullptr) return workspace_->lacks_memory();
  return host_->UsedMemory() > WithSpareRoom(host_->config().maxmemory_bytes) &&
         !eviction_.EnsureMemory();
}

std::string_view Partition::WhyRefused(uint32_t flags, std::span<const Request> requests) {
  if (!ready()) return kTryAgain;
  if (const std::string_view busy = runs_.WhyBusy(flags); !busy.empty()) return busy;
  if (keyspace_->has_source() && (flags & kInternal) == 0) {
    const std::string_view refusal = WhyRefusedByReplica(flags);
    if (!refusal.empty()) return refusal;
  }
  if ((flags & kWrite) == 0) return {};
  // What may take room is refused; what gives it back always works.
  if ((flags & kDenyOom) == 0) return {};
  if (host_->DiskIsFull() && NeedsDisk(requests)) return kDiskFull;
  if (workspace_ != nullptr ? workspace_->lacks_memory() : !eviction_.EnsureMemory())
    return kOutOfMemory;
  return {};
}

std::string_view Partition::WhyRefused(std::span<const Request> requests, const Caller& caller,
                                       const LocalTxn* local_txn) {
  uint32_t flags = 0;
  // A busy script has its partition's open batch, which a local transaction would need.
  uint32_t common = local_txn == nullptr ? uint32_t{kAllowBusy} : 0;
  for (const Request& request : requests) {
    const bool needs_room = request.command->NeedsRoom(request.args);
    flags |= request.command->flags & ~(needs_room ? 0 : uint32_t{kDenyOom});
    common &= request.command->flags;
  }
  if (common == 0) flags &= ~uint32_t{kAllowBusy};
  const RoomClaim claim = requests.size() > 1 ? ClaimOf(requests) : RoomClaim::kUsual;
  if (caller.waits_already() || claim != RoomClaim::kUsual) flags &= ~uint32_t{kDenyOom};
  const std::string_view refusal = WhyRefused(flags, requests);
  if (!refusal.empty()) return refusal;
  if (claim == RoomClaim::kSpare) {
    if (host_->LacksSpareDisk() && NeedsDisk(requests)) return kDiskFull;
    if (LacksSpareMemory()) return kOutOfMemory;
  }
  return IsLatched(requests, local_txn != nullptr) ? kLatchedTooLong : std::string_view();
}

inline void Partition::BoundReplies(const Caller& caller, size_t begin, resp::Writer* writer,
                                    Outcome* outcome) {
  std::string* out = writer->out();
  if (outcome->reply_bytes != 0 &&
      outcome->reply_bytes > host_->config().MostReplyBytes(caller.no_evict)) {
    out->resize(begin);
    out->shrink_to_fit();
    writer->Error(kReplyTooLong);
  }
  outcome->reply_bytes += out->size() - begin;
}

void Partition::Run(const Request& request, const Caller& caller, const ReplyAddress& address,
                    std::string* out, Outcome* outcome) {
  SharedWork* const shared = std::exchange(outcome->shared, nullptr);
  const int64_t begin_ns = BeginOf(shared, *host_);
  const size_t begin = out->size();
  resp::Writer writer(out, caller.reply_protocol());
  if (runs_.inside() && (keyspace_->has_cold() || runs_.local_txn() != nullptr)) {
    const std::string_view end = runs_.AwaitValues(request);
    if (!end.empty()) return writer.Error("ERR " + std::string(end));
  }
  if (caller.moment != nullptr && !TakeStep(this, request, caller, &writer, outcome)) return;
  ExecContext context(this, request, caller, &writer, begin_ns);
  context.may_postpone_ = outcome->may_postpone;
  context.may_leave_value_ = outcome->may_leave_value;
  if (shared != nullptr) context.first_key_ = shared->key;
  context.runs_again_ = std::exchange(outcome->runs_again, false);
  context.local_txn_ = outcome->local_txn;
  const bool is_script = (request.command->acl & kAclScripting) != 0;
  if (is_script) context.reads_ = ReadsToGather(caller, *host_, outcome);
  context.RunHandler();
  if (caller.attempt.is_set() || keyspace_->map().in_memory != 0) {
    AddFactsForNote(request, *keyspace_, context.saw_memory_, outcome);
  }
  if (caller.on_copy && IsLeftToLeader(context, std::string_view(*out).substr(begin))) return;
  outcome->client = ClientToMark(request, caller);
  if (context.postponed_) {
    CHECK(!context.emitted() && out->size() == begin);
    outcome->postponed = true;
    return;
  }
  if (context.lost_ || !context.wanted().empty()) out->resize(begin);
  if (context.lost_) return writer.Error(kTryAgain);
  if (!context.wanted().empty()) {
    CHECK(!context.emitted());
    outcome->may_leave_value = false;
    return RunWithWanted(request, caller, context.wanted(), out, outcome);
  }
  BoundReplies(caller, begin, &writer, outcome);
  outcome->leaves_value = context.leaves_value_;
  if (!context.key_events_.empty()) context.PassOnKeyEvents();
  LocalTxn* const txn = outcome->local_txn;  // a script may have begun one just now
  if (txn != nullptr) txn->NoteSeen(context.partition_, context.gate_index());
  // A script that reads at all may have read whatever it has declared.
  outcome->read_nothing = is_script && !context.read_inside_;
  if (context.reads_ != nullptr || caller.reader != 0) TrackReads(context, *outcome);
  if (txn == nullptr) outcome->index = std::max(outcome->index, context.gate_index());
  outcome->wrote |= context.emitted();
  if (!context.failure().empty()) {
    // Earlier commands of the request count, too. Later ones mustn't run without their lock.
    const bool here = batch_.effects() != begin_.effects.effects || !unlogged_.empty();
    const bool has_changed = txn != nullptr ? txn->changes() : here;
    if (has_changed || context.failure() == kSessionUnknown) outcome->failure = context.failure();
  }
  outcome->saw_keys |= context.saw_keys_;
  outcome->needs_round |= context.needs_round_;
  outcome->too_long |= context.too_long();
  outcome->tells_no_state = context.tells_no_state_;
  for (auto& message : context.committed_) outcome->committed.push_back(std::move(message));
  if (context.blocked()) {
    CHECK(out->size() == begin);
    outcome->blocked = true;
    if (txn != nullptr) {
      txn->Block({std::move(context.blocked_keys_), std::move(context.wait_)});
    } else if (workspace_ != nullptr) {
      workspace_->Block(request.db, std::move(context.blocked_keys_), std::move(context.wait_));
    } else {
      waits_.KeepBlocked(&context, request, caller, address);
    }
    return;
  }
  outcome->deferred = context.deferred_;
  // A session command is counted as a whole, and a deferred reply when it is written.
  if (request.command->route == Route::kSession || outcome->deferred) return;
  const int64_t end_ns = host_->clock().MonotonicNs();
  AccountRun(context, end_ns - begin_ns - context.paused_ns_, std::string_view(*out).substr(begin));
  const bool has_more = batch_.full() || waits_.has_ready_keys() || request.command->has(kAudited);
  if (shared != nullptr && !has_more) shared->clock_ns = end_ns;
}

void Partition::TrackReads(const ExecContext& context, const Outcome& outcome) {
  const Request request{&context.command, context.args, context.db_};
  const uint64_t reader = context.caller.reader;
  if (context.reads_ != nullptr) {
    EraseDeclaredKeys(request, context.reads_);
    if (reader != 0) host_->NoteScriptReads(reader, outcome.reads);
  }
  if (reader == 0 || outcome.read_nothing) return;
  // A position in this log says nothing about keys of other partitions.
  const ChangePosition here{leadership_.period(), open_index_, batch_.effects()};
  host_->NoteRead(reader, request, outcome.local_txn == nullptr ? here : ChangePosition());
}

inline void Partition::AccountRun(const ExecContext& context, int64_t ns, std::string_view reply) {
  const Request request{&context.command, context.args, context.db_};
  const Caller& caller = context.caller;
  if (IsAuditedBy(context.command, slots())) AuditCommand(request, caller, reply);
  if (!context.error_counted_) return Account(request, caller, ns, reply);
  Account(request, WithErrorCounted(caller), ns, reply);
}

void Partition::RunWithWanted(const Request& request, const Caller& caller,
                              const std::vector<ColdValue>& wanted, std::string* out,
                              Outcome* outcome) {
  const bool may_wait = runs_.inside();
  std::string_view end;
  for (const ColdValue& value : wanted) {
    uint16_t slot;
    uint32_t database;
    std::string_view name;
    CHECK(data::ParseMetaKey(value.record_key, &slot, &database, &name));
    Partition* const owner = outcome->local_txn == nullptr ? this : outcome->local_txn->Of(slot);
    if (may_wait && end.empty()) {
      end = runs_.AwaitValues(owner, {value});
    } else {
      owner->values().WantValues({value}, nullptr);
    }
  }
  if (!end.empty()) {
    resp::Writer(out, caller.protocol).Error("ERR " + std::string(end));
  } else if (may_wait) {
    Run(request, caller, {}, out, outcome);
  } else {
    // Only commands that look at keys which their specification doesn't name come here.
    resp::Writer(out, caller.protocol).Error(kTryAgain);
  }
}

ExecResult Partition::Finish(Outcome& outcome, bool unconfirmed) {
  if (!runs_.holds_batch()) histories_.EndTransaction();
  ExecResult result;
  result.partition = this;
  result.is_write = outcome.wrote;
  result.blocked = outcome.blocked;
  result.too_long = outcome.too_long;
  result.read_nothing = outcome.read_nothing;
  result.reads = std::move(outcome.reads);
  result.announces = !outcome.committed.empty();
  result.leaves_value = outcome.leaves_value;
  result.gate.index = outcome.index > commit_index_ ? outcome.index : 0;
  const bool has_entry = !EndUnlogged(outcome) && outcome.wrote;
  if (!has_entry) ++host_->stats()->requests_without_log;
  if (!has_entry &&
      (!unconfirmed || outcome.wrote || outcome.needs_round || !outcome.committed.empty())) {
    // A read waits for a round that begins after now, and proves that this node still leads; also
    // when what it announces has to be out first. So does a write in memory only. Others need none:
    // the commit of their entry proves that.
    result.gate.round = reads_.open_round();
    reads_.UseRoundForRead();
  }
  if (result.announces && has_entry) LogMessages(&outcome);
  if (former_term_.is_possible() && outcome.client != 0) {
    MarkPoint(outcome.client, &result.gate);
    // A long reply is written before it waits, and by then the log may have told. And effects that
    // were proposed already have no known end.
    if (outcome.deferred || (has_entry && batch_.empty())) result.gate.point = {};
  }
  // By itself: with what others get of it, the entry might be longer than the log takes.
  if (batch_.full()) ProposeBatch();
  // Before another request runs: what has come to a key is for those that wait for it.
  waits_.ServeReadyKeys();
  if (outcome.committed.empty()) return result;
  if (workspace_ != nullptr) {
    workspace_->Keep(std::move(outcome.committed));
    return result;
  }
  auto messages = std::make_unique<CommittedMessages>(host_, std::move(outcome.committed));
  if (!IsOpen(result.AnnounceGate())) {
    WaitAt(result.AnnounceGate(), std::move(messages));
  } else {
    // Not in the middle of the reply, but before any reply leaves.
    Announce(std::move(messages));
  }
  return result;
}

ExecResult Partition::ExecuteNow(const Request& request, const Caller& caller,
                                 const ReplyAddress& address, std::string* out,
                                 bool may_leave_value, SharedWork* shared) {
  const std::string_view refusal = WhyRefused({&request, 1}, caller);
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
  outcome.shared = shared;
  // WhyRefused may have evicted keys.
  if (shared != nullptr && request.command->has(kDenyOom) && host_->config().maxmemory_bytes != 0) {
    shared->clock_ns = 0;
  }
  const size_t begin = out->size();
  NoteBegin();
  Run(request, caller, address, out, &outcome);
  if (outcome.postponed) return runs_.RunLong(request, caller, out);
  if (!outcome.failure.empty()) {
    out->resize(begin);
    return runs_.UndoFailed(request, caller, std::move(outcome));
  }
  if (caller.once != nullptr && !outcome.blocked) receipts_.KeepReplies(caller, {out, 1}, &outcome);
  if (caller.attempt.is_set()) NoteReplies(caller.attempt, {out, 1}, &outcome);
  if (outcome.deferred) return deferred_.Suspend(Finish(outcome, caller.unconfirmed));
  return Finish(outcome, caller.unconfirmed || outcome.tells_no_state);
}

bool Partition::Unmodified(const WatchedKey& watch, Outcome* outcome) {
  const data::HashedKey hashed = keyspace_->Hash(watch.key);
  outcome->index = std::max(outcome->index, touched_.Find(hashed.hash, commit_index_));
  if (!watches_.Unmodified(watch.db, watch.key, watch.revision)) return false;
  data::Database* database = keyspace_->Logical(watch.db);
  data::Object* object = database->table.Find(hashed);
  if (Keeps(*database, watch.key)) {
    if (latches_.MayHaveChanged(*database, watch.key)) return false;
    return object == nullptr || !expirer_.IsDue(*database, object, host_->NowMs());
  }
  if (object == nullptr || keyspace_->has_source()) return true;
  // While a command gives way, the keys that it may look at must stay.
  const bool may_expire = expirer_.MayExpire();
  if (!expirer_.IsExpired(*database, object, host_->NowMs())) {
    if (!Expirer::HasExpiredElements(*database, object, host_->NowMs())) return true;
    // Of a value that isn't in memory they go soon.
    if (may_expire && !object->cold()) {
      Key hash{hashed, watch.db, database, object};
      expirer_.ExpireElements(&hash, host_->NowMs(), Expirer::kElementsAtOnce);
      outcome->index = newest_index();
    }
    return false;
  }
  // The client watches a missing key, and SWAPDB has put an expired one there: still missing.
  if ((watch.revision & kWatchedMissing) != 0) return true;
  if (!may_expire) return false;
  // It has expired since WATCH. The reply that shows this waits for the deletion.
  expirer_.EmitExpiry(watch.db, database, object, host_->NowMs());
  outcome->index = newest_index();
  return false;
}

std::string Partition::AskGuards(std::span<const Request> requests, const Caller& caller,
                                 Outcome* outcome) {
  for (const Request& request : requests) {
    if (!request.command->has(kGuard)) continue;
    std::string reply;
    resp::Writer writer(&reply, caller.protocol);
    ExecContext context(this, request, caller, &writer, host_->clock().MonotonicNs());
    context.local_txn_ = outcome->local_txn;
    context.RunHandler();
    context.PassOnKeyEvents();
    if (outcome->local_txn != nullptr)
      outcome->local_txn->NoteSeen(context.partition_, context.gate_index());
    outcome->index = std::max(outcome->index, context.gate_index());
    outcome->wrote |= context.emitted();
    if (!reply.starts_with('-')) continue;
    std::string error = reply.substr(1, reply.size() - 3);
    if (caller.once != nullptr) {
      KeeperOf(*caller.once, outcome->local_txn)
          ->receipts_.KeepGuardError(caller, error, requests, outcome);
    }
    return error;
  }
  return {};
}

Partition* Partition::KeeperOf(const Once& once, const LocalTxn* local_txn) {
  return local_txn == nullptr ? this : local_txn->Of(SlotOf(once));
}

void Partition::RunPart(const Request& request, const Caller& caller, std::string* out,
                        Outcome* outcome) {
  if (outcome->local_txn != nullptr) return outcome->local_txn->Run(request, caller, out, outcome);
  Run(request, caller, {}, out, outcome);
}

ExecResult Partition::EndTransaction(const Caller& caller, std::span<std::string> replies,
                                     Outcome* outcome) {
  LocalTxn* const local_txn = outcome->local_txn;
  if (caller.once != nullptr) {
    KeeperOf(*caller.once, local_txn)->receipts_.KeepReplies(caller, replies, outcome);
  }
  if (caller.attempt.is_set()) NoteReplies(caller.attempt, replies, outcome);
  return local_txn == nullptr ? Finish(*outcome, caller.unconfirmed)
                              : local_txn->Finish(outcome, caller.unconfirmed);
}

ExecResult Partition::ExecuteTransaction(std::span<const Request> requests, const Caller& caller,
                                         const std::vector<WatchedKey>& watched,
                                         std::vector<std::string>* replies,
                                         std::shared_ptr<LocalTxn> local_txn) {
  LocalTxn* const txn = local_txn.get();
  Partition* const self = this;
  const auto all = txn == nullptr ? std::span(&self, 1) : std::span(txn->partitions());
  ExecResult result;
  // What was done before gets its answer, also when there is no room to do it now.
  if (caller.once != nullptr) {
    replies->resize(requests.size());
    Receipts& receipts = KeeperOf(*caller.once, txn)->receipts_;
    if (receipts.AnswerOnce(requests, caller, *replies, &result)) return result;
  }
  for (Partition* const partition : all) {
    result.refusal = partition->WhyRefused(requests, caller, txn);
    result.executed = result.refusal.empty();
    if (!result.executed) return result;
  }
  // Not before: a script that keeps a partition busy has a revision there, which has to stay.
  if (txn != nullptr) Histories::BeginTogether(txn->partitions());
  Outcome outcome;
  outcome.local_txn = txn;
  outcome.client = caller.client;
  Caller inside = caller;
  inside.in_transaction |= txn == nullptr;
  inside.has_spare_room = ClaimOf(requests) == RoomClaim::kSpare;
  inside.now_ms = host_->NowMs();
  const bool is_unmodified = std::ranges::all_of(watched, [&](const WatchedKey& watch) {
    return txn == nullptr ? Unmodified(watch, &outcome) : txn->Unmodified(watch);
  });
  if (caller.is_bundle) return RunBundle(all, requests, inside, replies, std::move(local_txn));
  ++(!is_unmodified   ? load_.transactions_aborted
     : txn == nullptr ? load_.transactions
                      : load_.transactions_spread);
  std::string guard_error;
  if (is_unmodified && inside.in_transaction) {
    guard_error = AskGuards(requests, inside, &outcome);
    inside.guards_asked = true;
  }
  if (!is_unmodified || !guard_error.empty()) {
    result = EndTransaction(caller, {}, &outcome);
    result.executed = false;
    result.guard_error = std::move(guard_error);
    return result;
  }
  return RunTransaction(all,
                        {.requests = requests,
                         .caller = inside,
                         .begin = txn == nullptr ? BeginHere() : txn->BeginIn(this),
                         .outcome = std::move(outcome),
                         .local_txn = std::move(local_txn)},
                        watched, replies);
}

ExecResult Partition::RunTransaction(std::span<Partition* const> all, LongRuns::Task task,
                                     const std::vector<WatchedKey>& watched,
                                     std::vector<std::string>* replies) {
  const std::span<const Request> requests = task.requests;
  const Caller& caller = task.caller;
  Outcome& outcome = task.outcome;
  if (task.local_txn == nullptr) NoteBegin();
  replies->resize(requests.size());
  // What runs beside a long command is never suspended itself.
  const bool may_suspend = std::ranges::none_of(all, [](auto* p) { return p->runs_.suspended(); });
  const auto needs_fiber = [&](Partition* p) { return p->runs_.IsFor(requests, may_suspend); };
  if (std::ranges::none_of(all, needs_fiber)) {
    outcome.may_postpone = may_suspend;
    for (; task.first < requests.size(); ++task.first) {
      const Request& request = requests[task.first];
      RunPart(request, caller, &(*replies)[task.first], &outcome);
      if (!outcome.failure.empty()) {
        return runs_.UndoFailed(request, caller, std::move(outcome), std::move(task.local_txn));
      }
      if (outcome.postponed) break;
    }
  }
  if (outcome.blocked) {
    ExecResult result;
    if (task.local_txn->changes()) result = EndTransaction(caller, {}, &outcome);
    result.blocked = true;
    return result;
  }
  if (outcome.deferred) return deferred_.Suspend(EndTransaction(caller, {}, &outcome));
  if (task.first == requests.size()) return EndTransaction(caller, *replies, &outcome);
  // The rest runs on a stack of its own.
  outcome.runs_again = outcome.postponed;
  outcome.may_postpone = outcome.postponed = false;
  task.replies = std::move(*replies);
  if (task.local_txn == nullptr && task.first == 0) task.watched = runs_.AsFound(watched);
  return runs_.Start(std::move(task), replies);
}

uint64_t Partition::Watch(uint32_t db, std::string_view key) {
  const data::HashedKey hashed = keyspace_->Hash(key);
  data::Database* database = keyspace_->Logical(db);
  data::Object* object = database->table.Find(hashed);
  // While a request is suspended its time stands still: the key is there for it, and must stay.
  const bool may_expire = expirer_.MayExpire() && !Keeps(*database, key);
  if (object != nullptr && may_expire && expirer_.IsExpired(*database, object, host_->NowMs())) {
    expirer_.EmitExpiry(db, database, object, host_->NowMs());
    object = nullptr;
  }
  if (object != nullptr && may_expire && !object->cold() &&
      Expirer::HasExpiredElements(*database, object, host_->NowMs())) {
    Key hash{hashed, db, database, object};
    // If more are due, they count as a modification, and the client tries again.
    expirer_.ExpireElements(&hash, host_->NowMs(), Expirer::kElementsAtOnce);
    object = hash.object;
  }
  // Beside a command that gives way an expired key stays, but is missing for this client.
  const bool is_beside = runs_.suspended() && !runs_.runs_alone() && !keyspace_->has_source() &&
                         !Keeps(*database, key);
  if (object != nullptr && is_beside && expirer_.IsExpired(*database, object, host_->NowMs())) {
    object = nullptr;
  }
  // The next leader may give the number of a history's change to another one, if this one is lost.
  if (object != nullptr) {
    return watches_.Watch(db, key, object->in_history() ? revisions_->last() : object->revision());
  }
  // A missing key gets the partition's last revision, with a bit that no key's revision has. If it
  // comes and goes under another leader and is watched there, EXEC finds another revision.
  return watches_.Watch(db, key, kWatchedMissing | revisions_->last());
}

Gate Partition::GateOfWatch(std::span<const WatchedKey> keys) const {
  const raft::Membership& members = replica_->group().membership();
  if (members.voters.size() + members.learners.size() == 1) return {};
  uint64_t index = all_touched_;
  for (const WatchedKey& one : keys) {
    index = std::max(index, touched_.Find(keyspace_->Hash(one.key).hash, commit_index_));
  }
  return {.index = index > commit_index_ ? index : 0};
}

void Partition::NoteUse(uint32_t db, data::Object* object, bool is_new, int64_t now_ns) {
  const Config& config = host_->config();
  if (is_new) eviction_.NoteNewKey(db, *object);
  if (!IsLfu(config.PolicyOf(config.RankOf(db, keyspace_->map().IsInMemory(db))))) {
    object->accessed = LruClockAt(now_ns);
  } else if (is_new) {
    object->accessed = LfuAccess(kLfuInitial, now_ns);
  } else {
    object->accessed = LfuTouched(object->accessed, now_ns, config, &rng_);
  }
}

std::optional<data::StreamId> Partition::StreamEndHere(uint32_t db, std::string_view key) const {
  if (memory_ != Memory::kWhole || !has_copy() || is_sealed() || keyspace_->map().IsInMemory(db)) {
    return std::nullopt;
  }
  const data::HashedKey hashed = keyspace_->Hash(key);
  const data::Object* object = keyspace_->Logical(db)->table.Find(hashed);
  if (object == nullptr || object->type() != data::ObjectType::kStream) return data::StreamId();
  if (object->cold()) return std::nullopt;
  const auto& stream = static_cast<const data::StreamObject&>(*object->collection());
  if (std::max(touched_.Find(hashed.hash, commit_index_), all_touched_) <= commit_index_) {
    return stream.head().last_id;
  }
  // An effect adds one entry at most, so the one before as many as aren't committed is.
  uint64_t uncommitted = batch_.effects();
  const auto count = [&uncommitted](const data::Effect&) {
    ++uncommitted;
    return Status::Ok();
  };
  for (const auto& [index, payload] : proposed_) CHECK(data::ForEachEffect(*payload, count).ok());
  data::StreamId end;
  stream.entries().Walk({}, data::StreamId::Max(), /*backwards=*/true, [&](const auto& entry) {
    if (uncommitted-- > 0) return true;
    end = entry.id;
    return false;
  });
  return end;
}

}  // namespace holdfast::engine
