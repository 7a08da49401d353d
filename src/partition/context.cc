#include "partition/context.h"

#include <algorithm>
#include <array>
#include <string>

#include "base/check.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "config/redact.h"
#include "data/objects/lock_holders.h"
#include "partition/latency_timer.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "partition/txn/workspace.h"
#include "request/key_part.h"

namespace holdfast::engine {
namespace {

// Whether such a command, or key, promises something that has to outlast a failover.
bool NeedsLog(const Command& command) {
  // EXTEND is for any key, and questions of other partitions come in database 0.
  return (command.acl & (kAclLock | kAclSequence)) != 0 && (command.acl & kAclKeyspace) == 0 &&
         !command.has(kInternal);
}

bool NeedsLog(const data::Meta& meta) {
  return data::HasLease(meta.type) || meta.type == data::ObjectType::kSequence || meta.fence != 0 ||
         meta.expire_at_ms < 0;
}

bool IsFarAboveMaxmemory(const PartitionHost& host, const data::UndoLog& undo) {
  const uint64_t limit = host.config().maxmemory_bytes;
  return limit != 0 && (host.UsedMemory() + undo.held_bytes()) / 2 > limit;
}

}  // namespace

void WriteInVain(InVain in_vain, resp::Writer* writer) {
  if (in_vain == InVain::kAskAgain) return writer->Error(kTryAgain);
  in_vain == InVain::kNullArray ? writer->NullArray() : writer->Null();
}

ExecContext::ExecContext(Partition* partition, const Request& request, const Caller& the_caller,
                         resp::Writer* writer, int64_t begin_ns)
    : command(*request.command),
      args(request.args),
      caller(the_caller),
      reply(*writer),
      home_(partition),
      partition_(partition),
      db_(request.db),
      now_ms_(the_caller.now_ms != 0 ? the_caller.now_ms : partition->host_->NowMs()),
      begin_ns_(begin_ns),
      reply_begin_(writer->out()->size()) {}

void ExecContext::RunHandler() {
  if ((command.acl & kAclScripting) != 0) {
    // Lua's frames are between the script and the commands that it calls, and no exception may
    // cross them: a failed CHECK ends the process there. Those commands are handlers of their own.
    // What FUNCTION writes by itself may meet a limit, outside of Lua.
    try {
      command.data(*this);
    } catch (const Failure& failure) {
      failure_ = failure.error;
    }
  } else if (!NeedsLog(command) || IsOnDisk(db_)) {
    RunTrapped();
  }
  for (const auto& [owner, session] : ended_sessions_) {
    if (owner->leadership().leads()) owner->sessions().EndSession(session, now_ms_);
  }
  ended_sessions_.clear();
  if (caller.in_script && emitted_) home_->indexes().NoteScriptWrite(*this);
  if (failure_.empty() && !too_long_ && !lost_) return;
  blocked_ = false;
  reply.out()->resize(reply_begin_);
  reply.out()->shrink_to_fit();
  if (!refusal_.empty() && !emitted_ && !lost_) {
    failure_ = {};
    return Error(refusal_);
  }
  Error(lost_ ? kTryAgain : failure_.empty() ? kReplyTooLong : failure_);
}

void ExecContext::RunTrapped() {
  try {
    const CheckTrap trap;
    command.data(*this);
    return;
  } catch (const Lost&) {
    lost_ = true;
  } catch (const Failure& failure) {
    failure_ = failure.error;
  } catch (const CheckFailure& failure) {
    NoteInternalError(failure.what(), failure.stack());
  } catch (const std::exception& exception) {
    NoteInternalError(exception.what(), {});
  }
  // Whatever it was about to do doesn't happen.
  blocked_ = postponed_ = leaves_value_ = too_long_ = false;
  key_events_.clear();
  committed_.clear();
}

void ExecContext::NoteInternalError(std::string_view what, std::string_view stack) {
  // It runs again, with all values.
  if (ends_in_vain()) return;
  failure_ = kInternalError;
  ++partition_->load_.internal_errors;
  std::string request;
  for (const std::string& arg : ArgsToShow(command, args)) {
    AppendQuoted(arg, &request);
    request += ' ';
  }
  LogWarning(
      "a command has met a fault of this server, and has changed nothing: {}; request: {}; called "
      "from: {}",
      what, request, stack);
}

bool ExecContext::ReplyTooLong(uint64_t most) {
  const uint64_t limit = std::min(most, config().MostReplyBytes(caller.no_evict));
  too_long_ = reply.out()->size() - reply_begin_ > limit;
  if (too_long_ && emitted_) throw Failure{kReplyTooLong};
  return too_long_;
}

void ExecContext::GoTo(uint16_t slot) { GoTo(local_txn_->Of(slot)); }

void ExecContext::GoTo(Partition* partition) {
  if (partition == partition_ && has_moved_) return;
  has_moved_ = true;
  local_txn_->Use(partition);
  if (partition == partition_) return;
  local_txn_->NoteSeen(partition_, gate_index_);
  partition_ = partition;
  gate_index_ = local_txn_->SeenIn(partition);
}

Partition* ExecContext::OwnerOf(const Key& key) const {
  return local_txn_ == nullptr ? partition_ : local_txn_->Of(key.hashed.slot);
}

const Config& ExecContext::config() const { return partition_->host_->config(); }

std::vector<Partition*> ExecContext::partitions() const {
  return local_txn_ == nullptr ? std::vector<Partition*>{home_} : local_txn_->partitions();
}

bool ExecContext::HasAllKeys() const {
  if (local_txn_ != nullptr) return local_txn_->HasAll();
  return partition_->slots().size() == kSlots || partition_->participant_.trial() != nullptr;
}

bool ExecContext::HasSlot(uint16_t slot) const {
  return (local_txn_ == nullptr ? partition_ : local_txn_->Of(slot))->Owns(slot);
}

bool ExecContext::IsLatched(const Request& inner) const {
  return local_txn_ == nullptr && home_->has_latches() &&
         home_->latches().ObstacleOf({&inner, 1}).has_value();
}

std::string_view ExecContext::ReachAllKeys() {
  if (!home_->host_->MayRunLocalTxn()) {
    return "Script attempted to access a non local key in a cluster node";
  }
  const std::string_view end = home_->runs().ReachAll();
  if (!end.empty()) return end;
  local_txn_ = home_->runs().local_txn();
  local_txn_->NoteSeen(home_, gate_index_);
  return {};
}

bool ExecContext::OwnsNamesLike(std::string_view pattern) const {
  if (HasAllKeys()) return true;
  const Partition& owner = *partition_;
  const std::string_view front = pattern.substr(0, pattern.find('*'));
  const uint16_t slot = KeySlot(front);
  const bool has_tag = HashTag(front).size() != front.size();
  return has_tag && owner.Owns(slot);
}

Key ExecContext::Find(std::string_view name, uint32_t db, bool count, bool touch,
                      bool may_be_cold) {
  // Made in its place: a copy would have to wait for the stores of its parts.
  Key key{Hash(name)};
  saw_keys_ = true;
  if (local_txn_ != nullptr) GoTo(key.hashed.slot);
  if (Workspace* const workspace = partition_->workspace_) {
    workspace->NoteLookup({&command, args, db}, name, may_be_cold);
  }
  key.db = db;
  key.database = partition_->keyspace_->Logical(db);
  key.object = key.database->table.Find(key.hashed);
  if (key.object != nullptr && !StillThere(key)) key.object = nullptr;
  if ((partition_->keyspace_->has_cold() || partition_->values_.keeps_any()) &&
      key.object != nullptr && !may_be_cold && command.NeedsValues(args)) {
    UseValue(&key);
  }
  const uint64_t touched = partition_->touched_.Find(key.hashed.hash, partition_->commit_index_);
  if (touched > gate_index_) gate_index_ = touched;
  if (partition_->all_touched_ > gate_index_) gate_index_ = partition_->all_touched_;
  if (count) {
    CoreStats* stats = partition_->host_->stats();
    if (!runs_again_) {
      ++(key.object != nullptr ? stats->keyspace_hits : stats->keyspace_misses);
    }
    if (key.object == nullptr && partition_->leadership().leads())
      Notify(key, kKeyMissEvents, "keymiss");
  }
  if (touch && key.object != nullptr && (!caller.no_touch || command.has(kAlwaysTouches))) {
    partition_->NoteUse(key.db, key.object, /*is_new=*/false, begin_ns_);
  }
  return key;
}

void ExecContext::Notify(const Key& key, uint32_t event_class, std::string_view event,
                         std::string_view elements) {
  if (!WantsKeyEvents(config().notify_key_events, event_class) || ends_in_vain()) return;
  key_events_.push_back({0, key.db, event, std::string(key.hashed.key), std::string(elements)});
}

bool ExecContext::WantsElements(uint32_t event_class) const {
  return engine::WantsElements(config().notify_key_events, event_class);
}

void ExecContext::PassOnKeyEvents() {
  for (KeyEvent& event : key_events_) {
    local_txn_ != nullptr ? local_txn_->AddEvent(std::move(event))
                          : partition_->AddKeyEvent(std::move(event));
  }
  key_events_.clear();
}

bool ExecContext::StillThere(const Key& key) {
  if (!partition_->leadership().leads()) {
    // Only the leader ends keys, and only it knows what is left of a lease.
    needs_leader_ |= data::HasLease(key.object->type()) ||
                     key.object->heap_position == data::kInSession ||
                     partition_->expirer().IsExpired(*key.database, key.object, now_ms_) ||
                     Expirer::HasExpiredElements(*key.database, key.object, now_ms_);
    return !needs_leader_;
  }
  if (partition_->keyspace_->has_source()) {
    // The Redis that is followed decides when keys end, and may have changed this one in time.
    return caller.from_source ||
           !partition_->expirer().IsExpired(*key.database, key.object, now_ms_);
  }
  // A suspended command may hold what a request beside it finds. It was there when the request was
  // admitted (LongRuns::MayRunBeside).
  // The same goes for a distributed transaction (Latches::ObstacleOf).
  if (partition_->runs_.suspended() || partition_->Keeps(*key.database, key.hashed.key))
    return true;
  if (LeasesLast(key)) return true;
  if (!partition_->expirer().IsExpired(*key.database, key.object, now_ms_)) {
    if (const data::LockHolders* holders = data::HoldersOf(key.object)) {
      if (holders->first_end_ms() < partition_->expirer().LeaseClockMs()) {
        return partition_->expirer().EndHolders(key.db, key.database, key.object, now_ms_);
      }
    }
    if (!Expirer::HasExpiredElements(*key.database, key.object, now_ms_)) return true;
    // One that isn't in memory was there when the request was admitted (ColdValues::AddMissing).
    if (key.object->cold()) return true;
    Key left = key;
    partition_->expirer().ExpireElements(&left, now_ms_);
    return static_cast<bool>(left);
  }
  // The reply that shows it as gone waits for the deletion's commit (docs/pitfalls.md P34).
  const LatencyTimer timer(partition_->host_, "expire-del");
  // The handler may have found keys already that end with a session.
  data::SessionId ended_session;
  partition_->expirer().EmitExpiry(key.db, key.database, key.object, now_ms_, &ended_session);
  if (ended_session) ended_sessions_.emplace_back(partition_, ended_session);
  return false;
}

void ExecContext::UseValue(Key* key) {
  ColdValues& values = partition_->values_;
  const uint64_t ends = EndsUsedBy(command, args);
  if (!ColdValues::Lacks(*key->object, ends))
    return values.NoteUse(key->hashed.hash, *key->object, ends);
  wanted_.push_back(values.Lacking(*key->database, *key->object, ends));
  key->object = nullptr;
}

data::HashedKey ExecContext::Hash(std::string_view name) {
  const auto is_same = [name](const data::HashedKey& known) {
    return known.key.data() == name.data() && known.key.size() == name.size();
  };
  if (first_key_ != nullptr && is_same(*first_key_)) return *first_key_;
  // They are looked up in the same order, and some requests do it twice.
  if (!ahead_.empty()) {
    if (next_ahead_ == ahead_.size()) next_ahead_ = 0;
    const data::HashedKey& next = ahead_[next_ahead_];
    if (is_same(next)) {
      ++next_ahead_;
      return next;
    }
  }
  return partition_->keyspace_->Hash(name);
}

void ExecContext::Prefetch(size_t i, size_t step) {
  ahead_.clear();
  next_ahead_ = 0;
  for (; i < args.size() && ahead_.size() < kLookAhead; i += step) {
    ahead_.push_back(partition_->keyspace_->Hash(args[i]));
  }
  std::array<data::HashedKey, kLookAhead> keys;
  const auto end = std::copy(ahead_.begin(), ahead_.end(), keys.begin());
  // Those of one partition at a time.
  for (auto begin = keys.begin(); begin != end;) {
    const Partition* const owner = local_txn_ == nullptr ? partition_ : local_txn_->Of(begin->slot);
    const auto next =
        local_txn_ == nullptr ? end : std::partition(begin, end, [owner](const auto& key) {
          return owner->Owns(key.slot);
        });
    for (auto key = begin; key != next; ++key) owner->touched_.Prefetch(key->hash);
    owner->keyspace_->Logical(db_)->table.Prefetch({begin, next});
    begin = next;
  }
}

void ExecContext::DependsOnAll() {
  gate_index_ = std::max(gate_index_, partition_->newest_index());
}

int64_t ExecContext::ExpireAt(const Key& key) const {
  CHECK(key.object != nullptr);
  return data::Keyspace::ExpireAt(*key.database, key.object);
}

Expiry ExecContext::ExpiryOf(const Key& key) const {
  const int64_t at_ms = ExpireAt(key);
  if (at_ms < 0) return Expiry::WithSession(key.database->sessions.SessionOf(key.object));
  return at_ms == 0 ? Expiry::Clear() : Expiry::At(at_ms);
}

uint64_t ExecContext::most_changes() const {
  return caller.from_source ? kMostRequestChanges : config().request_changes_limit_bytes;
}

uint64_t ExecContext::most_reply_bytes() const {
  if (script() != nullptr || caller.from_source) return kMaxRepeatedBytes;
  return std::min(kMaxRepeatedBytes, config().MostReplyBytes(caller.no_evict) + kFreeOutputBytes);
}

void ExecContext::CheckChanges(const data::ElementChanges& changes) const {
  if (changes.bytes().size() > most_changes()) throw Failure{kTooManyChanges};
}

void ExecContext::Emit(data::Effect* effect, Key* key) {
  const bool is_new = key->object == nullptr;
  if (is_new) effect->meta.blessed = key->blessed;
  if (local_txn_ != nullptr) GoTo(key->hashed.slot);
  CHECK(!partition_->Keeps(*key->database, key->hashed.key));  // here it ends only the command
  if (!partition_->HasRoom(*effect, most_changes())) throw Failure{kTooManyChanges};
  const bool logs = !key->database->in_memory;
  // MOVE and COPY may bring what no command makes there.
  if (!logs && NeedsLog(effect->meta)) throw Failure{kNotInMemory};
  // No key is evicted while a request runs. Small ones pass, whatever has filled the memory.
  constexpr size_t kSmallGrowthBytes = size_t{1} << 20;
  if (!logs && partition_->unlogged_.added_bytes() > kSmallGrowthBytes && !caller.from_source &&
      IsFarAboveMaxmemory(*partition_->host(), partition_->unlogged_)) {
    throw Failure{kFarAboveMaxmemory};
  }
  if (!key->database->histories.empty()) CheckHistory(*effect, *key);
  if (local_txn_ != nullptr) local_txn_->Change(logs);
  // What happens as a request begins to wait serves nobody (partition/wait/served_requests.h).
  partition_->Emit(effect, key, now_ms_, blocked_ ? data::Author() : caller.author);
  if (effect->history.id != 0) partition_->histories_.transaction.has_written = true;
  if (effect->meta.expire_at_ms < 0) NoteSession(data::SessionId::Of(effect->meta));
  // A lookup notes the use of a key that exists. For a new key it is noted here.
  if (is_new && key->object != nullptr)
    partition_->NoteUse(key->db, key->object, is_new, begin_ns_);
  emitted_ = true;
  if (logs) gate_index_ = partition_->open_index_;
}

data::Effect ExecContext::EffectOn(data::EffectKind kind, const Key& key) {
  data::Effect effect;
  effect.kind = kind;
  effect.slot = key.hashed.slot;
  effect.database = key.database->physical;
  effect.key = key.hashed.key;
  effect.hash = key.hashed.hash;
  return effect;
}

uint64_t ExecContext::Put(Key* key, data::ObjectType type, std::string_view value, Expiry expiry,
                          bool raw, uint64_t fence, bool keep_revision) {
  if (ends_in_vain()) return 0;
  const bool is_new = key->object == nullptr && !key->replaced;
  if (key->object != nullptr && data::HasElements(key->object->type())) {
    // Its elements are deleted with it. The fence, and perhaps the expiry time, belong to the key
    // and stay.
    if (expiry.kind == Expiry::Kind::kKeep) expiry = ExpiryOf(*key);
    fence = std::max(fence, key->object->fence());
    Delete(key);
  }
  data::Effect effect = EffectOn(data::EffectKind::kPut, *key);
  // A new type is a new object: its created revision is the lock's token, the collection's
  // generation.
  const bool continues = key->object != nullptr && key->object->type() == type;
  effect.keep_revision = keep_revision && continues;
  if (continues) effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  // So that a renewed lease can be told from a grant (engine/notify/tracking.cc).
  if (effect.keep_revision && type == data::ObjectType::kLock && effect.meta.version < UINT32_MAX) {
    ++effect.meta.version;
  }
  effect.meta.type = type;
  effect.meta.raw = raw;
  CHECK(expiry.kind != Expiry::Kind::kAt || expiry.at_ms != 0);
  if (expiry.kind != Expiry::Kind::kKeep) expiry.WriteTo(&effect.meta);
  if (fence > effect.meta.fence) effect.meta.fence = fence;
  effect.value = value;
  Emit(&effect, key);
  if (is_new) Notify(*key, kNewKeyEvents, "new");
  return effect.meta.revision;
}

uint64_t ExecContext::Change(Key* key, data::ObjectType type, const data::ElementChanges& changes,
                             std::string_view head, std::unique_ptr<data::Collection> made,
                             bool keep_revision) {
  if (ends_in_vain()) return 0;
  const bool is_missing = key->object == nullptr;
  CHECK((is_missing || key->Is(type)) && (!changes.empty() || data::MayBeEmpty(type)));
  data::Effect effect = EffectOn(data::EffectKind::kElements, *key);
  if (!is_missing) effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  effect.meta.type = type;
  effect.value = head;
  effect.changes = changes.bytes();
  CHECK(made == nullptr || is_missing);
  effect.made = &made;
  effect.meta.raw = effect.keep_revision = keep_revision && !is_missing;
  Emit(&effect, key);
  if (is_missing && !key->replaced) Notify(*key, kNewKeyEvents, "new");
  return effect.meta.revision;
}

bool ExecContext::MayTrim() const { return partition_->host()->AllRead(kProtocolWithFormat6); }

bool ExecContext::MayCopy(const Key& source, const Key& target, bool moves) const {
  if (OwnerOf(source) != OwnerOf(target) || partition_->workspace_ != nullptr) return false;
  // No store has their elements.
  if (source.database->in_memory || target.database->in_memory) {
    return moves && source.database->in_memory && target.database->in_memory;
  }
  return partition_->values().copies().MayAdd(source.object->collection()->MemoryBytes());
}

uint64_t ExecContext::Copy(Key* source, Key* target, bool moves) {
  if (ends_in_vain()) return 0;
  CHECK(source->object->collection() != nullptr && target->object == nullptr);
  CHECK(moves || !caller.in_transaction);
  data::Effect effect = EffectOn(data::EffectKind::kCopy, *target);
  effect.meta.type = source->object->type();
  ExpiryOf(*source).WriteTo(&effect.meta);
  const std::string head = source->object->collection()->Head();
  const uint64_t bytes = source->object->collection()->MemoryBytes();
  effect.value = head;
  std::string record_key;
  data::AppendMetaKey(&record_key, source->hashed.slot, source->database->physical,
                      source->hashed.key);
  effect.source = record_key;
  effect.generation = source->object->created();
  effect.moves = moves;
  Emit(&effect, target);
  if (!target->replaced) Notify(*target, kNewKeyEvents, "new");
  if (moves) source->object = source->database->table.Find(source->hashed);
  if (!target->database->in_memory) {
    partition_->values().NoteCopy(*target, partition_->open_index_, moves, bytes);
  }
  return effect.meta.revision;
}

uint64_t ExecContext::Patch(Key* key, size_t offset, std::string_view bytes, size_t new_size) {
  if (ends_in_vain()) return 0;
  CHECK(key->Is(data::ObjectType::kString));
  data::Effect effect = EffectOn(data::EffectKind::kPatch, *key);
  effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  effect.meta.raw = true;
  effect.value = bytes;
  effect.offset = offset;
  effect.new_size = new_size;
  Emit(&effect, key);
  return effect.meta.revision;
}

uint64_t ExecContext::SetExpiry(Key* key, Expiry expiry, bool keep_revision) {
  if (ends_in_vain()) return 0;
  CHECK(key->object != nullptr && !data::HasLease(key->object->type()));
  data::Effect effect = EffectOn(data::EffectKind::kMeta, *key);
  effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  expiry.WriteTo(&effect.meta);
  effect.keep_revision = keep_revision;
  Emit(&effect, key);
  return effect.meta.revision;
}

void ExecContext::Bless(Key* key, bool blessed) {
  if (ends_in_vain()) return;
  CHECK(key->object != nullptr && !data::HasLease(key->object->type()));
  data::Effect effect = EffectOn(data::EffectKind::kMeta, *key);
  effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  effect.meta.blessed = blessed;
  Emit(&effect, key);
}

uint64_t ExecContext::Delete(Key* key) {
  if (ends_in_vain()) {
    // The handler goes on as if the key were gone.
    key->object = nullptr;
    return 0;
  }
  CHECK(key->object != nullptr);
  key->replaced = true;
  key->blessed = key->object->blessed();
  const bool is_session = key->Is(data::ObjectType::kSession);
  const data::SessionId session = is_session ? SessionIdOf(*key) : data::SessionId();
  if (session && caller.in_transaction) {
    // Its keys go as expired ones do, but by this transaction's will.
    for (Partition* const partition : partitions()) {
      partition->histories_.transaction.has_written |= partition->sessions().IsInHistories(session);
    }
  }
  data::Effect effect = EffectOn(data::EffectKind::kDelete, *key);
  Emit(&effect, key);
  if (session && local_txn_ != nullptr) EndKeysElsewhere(partition_, session);
  return effect.meta.revision;
}

void ExecContext::SetDatabases(const data::DatabaseMap& map, uint32_t affected) {
  if (const Participant::Trial* const trial = partition_->participant_.trial()) {
    return trial->SetDatabases(map, affected, partition_->revisions_->NextAt(now_ms_));
  }
  if (local_txn_ != nullptr) local_txn_->Change();
  partition_->EmitDatabases(map, affected, now_ms_);
  partition_->histories_.transaction.has_written = true;
  emitted_ = true;
  gate_index_ = partition_->open_index_;
}

void ExecContext::Block(std::span<const std::string_view> keys, Wait wait) {
  CHECK(!caller.in_transaction && !emitted_ && !blocked_ && !keys.empty());
  blocked_ = true;
  wait_ = std::move(wait);
  // A request that is tried again is still in the lines of its keys.
  if (caller.retry) return;
  blocked_keys_.assign(keys.begin(), keys.end());
  std::sort(blocked_keys_.begin(), blocked_keys_.end());
  blocked_keys_.erase(std::unique(blocked_keys_.begin(), blocked_keys_.end()), blocked_keys_.end());
}

void ExecContext::RunInside(const Command& inner, Args inner_args, uint32_t db, int protocol,
                            std::string* out, bool from_source) {
  Caller inside = caller;
  inside.from_source |= from_source;
  inside.in_transaction = inside.in_script = true;
  inside.guards_asked = false;
  inside.protocol = protocol;
  inside.once = nullptr;
  inside.now_ms = now_ms_;
  Outcome outcome;
  outcome.local_txn = local_txn_;
  partition_->RunPart({&inner, inner_args, db}, inside, out, &outcome);
  CHECK(!outcome.blocked);
  gate_index_ = std::max(gate_index_, outcome.index);
  emitted_ |= outcome.wrote;
  saw_keys_ |= outcome.saw_keys;
  saw_memory_ |= outcome.saw_memory;
  needs_round_ |= outcome.needs_round;
  if (!outcome.failure.empty()) {
    if ((command.acl & kAclScripting) == 0) throw Failure{outcome.failure};
    failure_ = outcome.failure;
    home_->runs().EndScript(outcome.failure);
  }
  if (!inner.has(kReadonly)) return;
  read_inside_ = true;
  if (reads_ == nullptr) return;
  if (inner.names_prefix()) return reads_->GiveUp();
  std::vector<int> positions;
  if (!FindKeys(inner, inner_args, &positions)) return;
  for (const int i : positions) reads_->Add(inner_args[static_cast<size_t>(i)]);
}

std::string_view ExecContext::WhyRefused(uint32_t flags) { return partition_->WhyRefused(flags); }

bool ExecContext::IsDueToOthers(const Key& key) const {
  if (home_->workspace_ != nullptr) return home_->workspace_->Facts(key.db, key.hashed.key).is_due;
  const int64_t at_ms = OwnerOf(key)->waits().blocked().DueOf(key.db, key.hashed.key);
  return at_ms != 0 && at_ms <= now_ms_;
}

uint64_t ExecContext::AbsentElements() const {
  return home_->workspace_ == nullptr ? 0 : home_->workspace_->AbsentElements(db_, args[1]);
}

void ExecContext::ErrorArity() {
  reply.Error("ERR wrong number of arguments for '" + FullName(command) + "' command");
}

void ExecContext::ReplyString(const data::Object& object) {
  if (!may_leave_value_ || !object.shares_value()) return reply.Bulk(object.value());
  reply.BulkBegin(object.value_size());
  partition_->left_value_ = object.shared_value();
  leaves_value_ = true;
}

bool ExecContext::IsOnDisk(uint32_t db) {
  if (!partition_->keyspace_->map().IsInMemory(db)) return true;
  Error(kNotInMemory);
  return false;
}

bool ExecContext::IsOrMissing(const Key& key, data::ObjectType type) {
  if (key.object == nullptr || key.object->type() == type) return true;
  Error(kWrongType);
  return false;
}

bool ExecContext::ParseInt(size_t i, int64_t* value, std::string_view error) {
  if (i < args.size() && ParseInt64(args[i], value)) return true;
  Error(error);
  return false;
}

}  // namespace holdfast::engine
