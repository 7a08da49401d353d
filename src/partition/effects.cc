// How the effects of requests come into memory and, gathered in the open batch, into the log.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/partition.h"

namespace holdfast::engine {

bool Partition::IsExpired(const data::Database& database, const data::Object* object,
                          int64_t now_ms) const {
  if (object->heap_position == data::kNotInHeap) return false;
  if (object->heap_position == data::kInSession) return false;
  if (data::HasLease(object->type())) return LeaseIsOver(object);
  return database.expiries.DeadlineOf(object) <= now_ms;
}

void Partition::Append(const data::Effect& effect, const data::Author& author,
                       const std::shared_ptr<std::string>* buffer) {
  CHECK_MSG(ready_, "an effect of a follower");
  if (batch_.empty()) host_->NeedsTurnEnd(this);
  if (batch_.Add(effect, author, buffer)) NoteAuthor(author);
  ++host_->stats()->effects;
}

void Partition::NoteAuthor(const data::Author& author) {
  if (IsMark(author)) served_.Add(author, host_->clock().MonotonicMs());
}

bool Partition::MayServeAgain(const data::Author& mark, int64_t waited_ms) {
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (served_.MayHave(mark, now_ms - waited_ms, now_ms)) return false;
  // The vanished leader may have been this node, where the request still waits: the link's end
  // wasn't noticed here yet.
  if (const std::optional<BlockedRequest> earlier = blocked_.RemoveMarked(mark)) LeftLine(*earlier);
  return true;
}

void Partition::Emit(data::Effect* effect, Key* key, int64_t now_ms, const data::Author& author,
                     uint64_t* session) noexcept {
  const uint64_t fresh = revisions_->NextAt(now_ms);
  uint64_t ended_session = 0;
  if (effect->kind == data::EffectKind::kDelete) {
    if (key->object->type() == data::ObjectType::kSession) {
      ended_session = data::SessionId(number_, key->object->created());
    }
    effect->meta.revision = fresh;
    if (data::HasElements(key->object->type())) {
      effect->kind = data::EffectKind::kRemove;
      effect->meta.created = key->object->created();
      effect->has_expiries = key->object->elements_position() != data::kNotInHeap;
    }
  } else if (!effect->keep_revision) {
    if (effect->meta.created == 0) effect->meta.created = fresh;
    effect->meta.revision = fresh;
    if (effect->meta.version < UINT32_MAX) ++effect->meta.version;
  }
  if (effect->kind == data::EffectKind::kPut && effect->value.size() >= data::kSharedFrom) {
    key->object = EmitLarge(effect, key->object, author);
  } else {
    Append(*effect, author);
    key->object = keyspace_->Apply(*effect, key->object);
  }
  touched_.Touch(effect->hash, open_index_, commit_index_);
  // A longer time to live is no change for who watches the key.
  if (!effect->keep_revision) KeyChanged(key->db, effect->key, fresh);
  if (session != nullptr) {
    *session = ended_session;
  } else if (ended_session != 0) {
    EndSession(ended_session, now_ms);
  }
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

void Partition::KeyChanged(uint32_t logical, std::string_view key, uint64_t revision) {
  watches_.Touch(logical, key, revision);
  if (!blocked_.empty() && blocked_.Waiting(logical, key) > 0) {
    ready_keys_.emplace_back(logical, std::string(key));
  }
}

void Partition::EmitDelete(uint32_t logical, data::Database* database, data::Object* object,
                           int64_t now_ms, uint64_t* session) {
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
  Emit(&effect, &key, now_ms, {}, session);
}

void Partition::EmitExpiry(uint32_t logical, data::Database* database, data::Object* object,
                           int64_t now_ms, uint64_t* session) {
  Notify(kExpiredEvents, "expired", logical, object->key());
  EmitDelete(logical, database, object, now_ms, session);
  ++host_->stats()->expired_keys;
}

void Partition::EmitDatabases(const data::DatabaseMap& map, uint32_t affected,
                              int64_t now_ms) noexcept {
  std::string encoded;
  data::AppendDatabaseMap(&encoded, map);
  data::Effect effect;
  effect.kind = data::EffectKind::kDatabases;
  effect.value = encoded;
  effect.meta.revision = revisions_->NextAt(now_ms);
  // An expired key counts as missing.
  const auto exists = [this, now_ms](uint32_t db) {
    return [this, db, now_ms](std::string_view key) {
      const data::Database* database = keyspace_->Logical(db);
      const data::Object* object = database->table.Find(keyspace_->Hash(key));
      return object != nullptr && !IsExpired(*database, object, now_ms);
    };
  };
  // A watched key is modified when it was there before or is there afterwards.
  for (int pass = 0; pass < 2; ++pass) {
    for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
      if ((affected & (1u << db)) == 0) continue;
      watches_.TouchAll(db, effect.meta.revision, exists(db));
    }
    if (pass == 1) break;
    Append(effect, {});
    keyspace_->Apply(effect, nullptr);
    all_touched_ = open_index_;
  }
  const auto first = static_cast<std::ptrdiff_t>(ready_keys_.size());
  blocked_.ForEachKey([this, affected](uint32_t db, std::string_view key, bool) {
    if ((affected & (1u << db)) != 0) ready_keys_.emplace_back(db, std::string(key));
  });
  // Not in the order of a hash table: what is served first makes an effect first.
  std::sort(ready_keys_.begin() + first, ready_keys_.end());
  Partition* const self = this;
  EndOrphans({&self, 1}, now_ms);
}

// ---- The log

uint64_t Partition::memory_end() const {
  if (!ready_) return std::max(memory_index_, handed_out_);
  return batch_.empty() ? open_index_ - 1 : replica_->last_index() + 1;
}

void Partition::NoteBegin() {
  // What runs beside a suspended script changes nothing (SCRIPT KILL), and isn't a part of it.
  if (!runs_.holds_batch()) begin_ = {batch_.end(), key_events_.open()};
}

// Replies to what is in front of the request wait for the index that the batch would have had.
void Partition::SeparateBatch(const RequestBegin& begin) {
  std::vector<KeyEvent> own_events = key_events_.TakeFrom(begin.events);
  OpenBatch own = batch_.SplitOff(begin.effects);
  ProposeBatch();
  batch_ = std::move(own);
  begin_ = {};
  // Events that are left came before the request, and without effects.
  key_events_.Close(open_index_ - 1);
  key_events_.PutBack(std::move(own_events));
}

uint64_t Partition::PlaceBatch() {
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

void Partition::ProposeBatch() {
  if (batch_.empty() || runs_.holds_batch()) return;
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
  if (needs != nullptr) settling_->Know(index, replica_->term(), std::move(needs));
  key_events_.Close(index);
  memory_index_ = proposal.index;
  open_index_ = proposal.index + 1;
}

bool Partition::ProposeEarly() {
  ProposeBatch();
  return batch_.empty() && !runs_.holds_batch() && key_events_.empty() && announcements_.empty() &&
         !round_used_ && !gives_up_ && !transferring_;
}

void Partition::TurnEnd() {
  if (gives_up_ || transferring_) HandOver();
  for (const auto& waiter : std::exchange(announcements_, {})) waiter->OnGateOpen();
  ProposeBatch();
  // Without effects the events only tell what was seen, perhaps in an entry that isn't committed.
  if (batch_.empty() && !runs_.holds_batch()) key_events_.Close(open_index_ - 1);
  PublishKeyEvents();
  if (round_used_) {
    // Only now: a round has to begin after the reads that wait for it have arrived.
    round_used_ = false;
    if (replica_->frozen()) {
      GiveReadsBack();
    } else {
      replica_->ReadRound(open_round_++);
    }
  }
}

void Partition::OnCommit(uint64_t commit_index, uint64_t first, uint64_t last) {
  CHECK(commit_index >= commit_index_);
  if (!held_commits_.has_value()) return Advance(commit_index, first <= last ? last : 0);
  held_commits_->commit_index = commit_index;
  if (first <= last) held_commits_->last = last;
  if (ready_ && batch_.empty()) open_index_ = replica_->last_index() + 1;
}

}  // namespace holdfast::engine
