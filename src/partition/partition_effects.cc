// How the effects of requests come into memory and, gathered in the open batch, into the log.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/partition.h"
#include "partition/txn/workspace.h"

namespace holdfast::engine {
namespace {

// Whether the key's value outlasts the effect, which has only a part of it.
bool KeepsValue(const data::Effect& effect, const data::Object* existing) {
  using enum data::EffectKind;
  return existing != nullptr &&
         (effect.kind == kPatch || effect.kind == kElements || effect.kind == kMeta);
}

}  // namespace

void Partition::Append(const data::Effect& effect, const data::Author& author,
                       const std::shared_ptr<std::string>* buffer) {
  CHECK_MSG(leadership_.leads(), "an effect of a follower");
  if (batch_.empty()) host_->NeedsTurnEnd(this);
  if (batch_.Add(effect, author, buffer)) waits_.NoteAuthor(author);
  ++host_->stats()->effects;
}

void Partition::Emit(data::Effect* effect, Key* key, int64_t now_ms, const data::Author& author,
                     data::SessionId* session) noexcept {
  // Its effects, which may be in the log already, wouldn't fit any more.
  CHECK_MSG(!Keeps(*key->database, effect->key), "a change of a key that a far transaction holds");
  if (!moments_.empty()) moments_.NoteEffect(*effect, *key);
  const data::History* const history =
      key->database->histories.empty() ? nullptr : histories_.Describe(effect, *key, now_ms);
  const uint64_t fresh = revisions_->NextAt(now_ms);
  const uint64_t revision = history == nullptr ? fresh : histories_.RevisionIn(*history, now_ms);
  // A workspace's batch goes to the participants, not to a log.
  const bool in_memory = key->database->in_memory && workspace_ == nullptr;
  data::SessionId ended_session;
  if (effect->kind == data::EffectKind::kDelete) {
    if (key->object->type() == data::ObjectType::kSession) {
      ended_session = sessions_.IdOf(*key->object);
    }
    effect->meta.revision = revision;
    if (data::HasElements(key->object->type())) {
      effect->kind = data::EffectKind::kRemove;
      effect->meta.created = key->object->created();
      effect->has_expiries = key->object->elements_position() != data::kNotInHeap;
    }
  } else if (!effect->keep_revision) {
    // A key that was there before its numbered history had a revision of the clock.
    if (effect->meta.created == 0 || effect->meta.created > revision)
      effect->meta.created = revision;
    effect->meta.revision = revision;
    if (effect->meta.version < UINT32_MAX) ++effect->meta.version;
  } else if (!in_memory) {
    is_undated_ = true;
  }
  if (history != nullptr) is_undated_ |= history->is_numbered;
  if (KeepsValue(*effect, key->object)) {
    values_.NoteChange(*key->database, *key->object, effect->hash);
  }
  if (in_memory) {
    key->object = EmitUnlogged(*effect, key->object, author);
  } else if (history != nullptr && effect->kind != data::EffectKind::kPut &&
             effect->kind != data::EffectKind::kDelete) {
    key->object = EmitWhole(effect, key->object, author);
  } else if (effect->kind == data::EffectKind::kPut && effect->value.size() >= data::kSharedFrom) {
    key->object = EmitLarge(effect, key->object, author);
  } else {
    Append(*effect, author);
    key->object = keyspace_->Apply(*effect, key->object);
  }
  if (!in_memory) touched_.Touch(effect->hash, open_index_, commit_index_);
  // A longer time to live is no change for a client that watches the key.
  if (!effect->keep_revision) {
    watches_.Touch(key->db, effect->key, fresh);
    waits_.Wake(key->db, effect->key);
  }
  if (session != nullptr) {
    *session = ended_session;
  } else if (ended_session) {
    sessions_.EndSession(ended_session, now_ms);
  }
}

data::SessionId Partition::Adopt(data::Effect effect, int64_t now_ms) noexcept {
  const data::HashedKey key = keyspace_->Hash(effect.key);
  const uint32_t db = keyspace_->LogicalOf(effect.database);
  data::Object* const existing = keyspace_->Logical(db)->table.Find(key);
  const bool deletes =
      effect.kind == data::EffectKind::kDelete || effect.kind == data::EffectKind::kRemove;
  CHECK(existing != nullptr || !deletes);
  const bool ends_session = deletes && existing->type() == data::ObjectType::kSession;
  const data::SessionId ended = ends_session ? sessions_.IdOf(*existing) : data::SessionId();
  const bool keeps_revision =
      !deletes && existing != nullptr && existing->revision() == effect.meta.revision;
  if (effect.history.id != 0) histories_.NoteChange(effect.history.id, effect.meta.revision);
  effect.hash = key.hash;
  const bool in_memory = keyspace_->map().IsInMemory(db);
  if (KeepsValue(effect, existing))
    values_.NoteChange(*keyspace_->Logical(db), *existing, key.hash);
  if (!in_memory) Append(effect, effect.author);
  data::Object* const object = in_memory ? EmitUnlogged(effect, existing, effect.author)
                                         : keyspace_->Apply(effect, existing);
  if (existing == nullptr) NoteUse(db, object, /*is_new=*/true, host_->clock().MonotonicNs());
  touched_.Touch(key.hash, open_index_, commit_index_);
  if (!keeps_revision) {
    watches_.Touch(db, key.key, revisions_->NextAt(now_ms));
    waits_.Wake(db, key.key);
  }
  return ended;
}

// A large value isn't copied: its payload is made where the client's bytes are, if possible, and
// the key holds that.
data::Object* Partition::EmitLarge(data::Effect* effect, data::Object* existing,
                                   const data::Author& author) {
  const std::shared_ptr<std::string> buffer = host_->BufferOf(effect->value);
  Append(*effect, author, buffer == nullptr ? nullptr : &buffer);
  const SharedBytes payload = batch_.Hold();
  effect->value = payload->substr(payload->size() - effect->value.size());
  effect->holder = &payload;
  data::Object* const object = keyspace_->Apply(*effect, existing);
  effect->holder = nullptr;
  return object;
}

// A history needs all of each value: the log gets a put of what the effect leaves.
data::Object* Partition::EmitWhole(data::Effect* effect, data::Object* existing,
                                   const data::Author& author) {
  data::Object* const object = keyspace_->Apply(*effect, existing);
  effect->kind = data::EffectKind::kPut;
  effect->value = object->value();
  Append(*effect, author);
  return object;
}

void Partition::EmitDelete(uint32_t logical, data::Database* database, data::Object* object,
                           int64_t now_ms, bool has_expired, data::SessionId* session) {
  // The object goes away with the effect; its name is needed after that.
  const std::string name(object->key());
  Key key;
  key.hashed = keyspace_->Hash(name);
  key.db = logical;
  key.database = database;
  key.object = object;
  data::Effect effect;
  effect.kind = data::EffectKind::kDelete;
  effect.slot = key.hashed.slot;
  effect.database = database->physical;
  effect.key = name;
  effect.hash = key.hashed.hash;
  effect.history.has_expired = has_expired;
  Emit(&effect, &key, now_ms, {}, session);
}

void Partition::PutOwn(const std::string& name, std::string_view value, int64_t now_ms) {
  const data::HashedKey hashed = keyspace_->HashReceipt(name);
  data::Object* const existing = keyspace_->own()->table.Find(hashed);
  if (value.empty() && existing == nullptr) return;
  data::Effect effect;
  effect.kind = value.empty() ? data::EffectKind::kDelete : data::EffectKind::kPut;
  effect.slot = hashed.slot;
  effect.database = data::kOwnDatabase;
  effect.key = name;
  effect.hash = hashed.hash;
  effect.meta.version = 1;
  effect.meta.created = effect.meta.revision = revisions_->NextAt(now_ms);
  effect.value = value;
  Append(effect, {});
  keyspace_->Apply(effect, existing);
}

void Partition::EmitDatabases(const data::DatabaseMap& map, uint32_t affected,
                              int64_t now_ms) noexcept {
  std::string encoded;
  data::AppendDatabaseMap(&encoded, map);
  data::Effect effect;
  effect.kind = data::EffectKind::kDatabases;
  effect.value = encoded;
  effect.meta.revision = revisions_->NextAt(now_ms);
  // A watched key is modified when it was there before or is there afterwards.
  TouchWatched(affected, effect.meta.revision, now_ms);
  Append(effect, {});
  if (keyspace_->map().in_memory != 0) {
    unlogged_.Apply(keyspace_.get(), effect, nullptr);
  } else {
    keyspace_->Apply(effect, nullptr);
  }
  histories_.ForgetDropped();
  moments_.NoteChangeOfAll();
  all_touched_ = open_index_;
  TouchWatched(affected, effect.meta.revision, now_ms);
  waits_.WakeDatabases(affected);
  Partition* const self = this;
  sessions_.EndOrphans({&self, 1}, now_ms);
}

void Partition::TouchWatched(uint32_t databases, uint64_t revision, int64_t now_ms) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((databases & (1u << db)) == 0) continue;
    const data::Database* database = keyspace_->Logical(db);
    // An expired key counts as missing.
    watches_.TouchAll(db, revision, [this, database, now_ms](std::string_view key) {
      const data::Object* object = database->table.Find(keyspace_->Hash(key));
      return object != nullptr && !expirer_.IsExpired(*database, object, now_ms);
    });
  }
}

// ---- The log

uint64_t Partition::memory_end() const {
  if (!leadership_.leads()) return std::max(memory_index_, handed_out_);
  return batch_.empty() ? open_index_ - 1 : replica_->last_index() + 1;
}

void Partition::NoteBegin() {
  // What runs beside a suspended script changes nothing (SCRIPT KILL), and isn't a part of it.
  if (runs_.holds_batch()) return;
  begin_ = {batch_.end(), key_events_.open(), revisions_->last()};
  KeepUnlogged();
  histories_.EndTransaction();
}

RequestBegin Partition::BeginHere() {
  if (!runs_.holds_batch()) {
    KeepUnlogged();
    histories_.EndTransaction();
  }
  return {batch_.BeginPart(), key_events_.open(), revisions_->last()};
}

// Replies to what is in front of the request wait for the index that the batch would have had.
void Partition::SeparateBatch(const RequestBegin& begin) {
  std::vector<KeyEvent> own_events = key_events_.TakeFrom(begin.events);
  OpenBatch own = batch_.SplitOff(begin.effects);
  const bool is_undated = is_undated_;  // either half may be
  // Below the request's revisions, or its values would count as stored when this half is.
  if (!batch_.empty()) DateBatch(begin.revision);
  const Histories::Transaction transaction = histories_.transaction;
  ProposeBatch();
  histories_.transaction = transaction;
  batch_ = std::move(own);
  is_undated_ = is_undated;
  begin_ = {};
  // Events that are left came before the request, and without effects.
  key_events_.Close(open_index_ - 1);
  key_events_.PutBack(std::move(own_events));
}

uint64_t Partition::PlaceBatch() {
  if (workspace_ != nullptr) return open_index_;
  open_index_ = replica_->last_index() + 1;
  const auto touch = [this](const data::Effect& effect) {
    if (effect.kind == data::EffectKind::kDatabases) {
      all_touched_ = open_index_;
    } else {
      touched_.Touch(keyspace_->Hash(effect.key).hash, open_index_, commit_index_);
    }
    return Status::Ok();
  };
  CHECK(data::ForEachEffect(batch_.payload(), touch).ok());
  host_->NeedsTurnEnd(this);
  return open_index_;
}

// A restore to a moment tells an entry's time by its revisions. Also without an archive here:
// another node may have one, and a backup --since takes the log as it is.
void Partition::DateBatch(uint64_t revision) {
  if (!std::exchange(is_undated_, false) || workspace_ != nullptr) return;
  AddTimeMark(revision);
}

void Partition::ProposeBatch() {
  // After StepDown the batch may stay until a local transaction has let go of the partition.
  if (batch_.empty() || runs_.holds_batch() || memory_ == Memory::kKept) return;
  if (workspace_ != nullptr) return workspace_->Keep(batch_.Take());
  ProposeNow();
}

void Partition::ProposeNow() {
  histories_.EndTransaction();  // no revision is in two entries
  if (is_undated_) DateBatch(revisions_->NextAt(host_->NowMs()));
  revisions_->Publish();
  std::shared_ptr<const data::Needs> needs = batch_.TakeNeeds();
  raft::Payload payload = batch_.Take();
  load_.written_bytes += payload->size();
  const uint64_t index = open_index_;
  proposed_.emplace_back(index, payload);
  const raft::Proposal proposal = replica_->Propose(std::move(payload));
  // Commands run only while the partition is ready, and the limits on uncommitted bytes are kept by
  // not reading from clients: a refusal here would lose effects that are in memory.
  CHECK_MSG(proposal.accepted(), "raft refused an entry whose effects are applied");
  CHECK(proposal.index == index);
  if (needs != nullptr) apply_queue_.NoteProposed(index, std::move(needs));
  key_events_.Close(index);
  memory_index_ = proposal.index;
  open_index_ = proposal.index + 1;
}

}  // namespace holdfast::engine
