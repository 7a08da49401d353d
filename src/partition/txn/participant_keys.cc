// What goes between a participant and the workspace of a distributed transaction
// (partition/txn/workspace.h): keys there, and the write set back.
#include <absl/container/node_hash_set.h>

#include <algorithm>
#include <mutex>
#include <utility>

#include "base/check.h"
#include "data/objects/element_expiries.h"
#include "data/objects/lock_holders.h"
#include "partition/memory/key_use.h"
#include "partition/partition.h"
#include "partition/txn/participant.h"

namespace holdfast::engine {
namespace {

// An event's name has to be static. There are about a hundred.
std::string_view LastingName(const std::string& name) {
  constexpr size_t kMostNames = 1000;
  static std::mutex mutex;
  static auto* const names = new absl::node_hash_set<std::string>();
  const std::lock_guard lock(mutex);
  if (names->size() >= kMostNames && !names->contains(name)) return "unknown";
  return *names->insert(name).first;
}

// As it counts for kMostTxnValueBytes. REQUIRES: the value is in memory.
size_t BytesToSend(const data::Object& object) {
  const data::Collection* const collection = object.collection();
  return collection != nullptr ? collection->MemoryBytes() : object.value_size();
}

std::string ElementsOf(const data::Collection& collection) {
  data::ElementChanges changes;
  collection.ForEach([&changes](std::string_view element, std::string_view value) {
    changes.Put(element, value);
  });
  if (const data::ElementExpiries* const expiries = collection.expiries()) {
    expiries->VisitUntil(INT64_MAX, [&changes](std::string_view element, int64_t at_ms) {
      changes.SetExpiry(element, at_ms);
      return true;
    });
  }
  return std::string(changes.bytes());
}

}  // namespace

// ---- Keys

Latches::Latch Participant::LatchFor(const TxnLatch& latch) const {
  Latches::Latch wanted{.slots = {}, .writes = latch.writes};
  if (latch.whole.has_value()) wanted.slots.push_back(data::kEverySlot);
  for (const TxnKey& key : latch.keys) {
    Latches::AddSlots(*partition_->keyspace().Logical(key.db), key.name, &wanted);
  }
  std::ranges::sort(wanted.slots);
  wanted.slots.erase(std::unique(wanted.slots.begin(), wanted.slots.end()), wanted.slots.end());
  return wanted;
}

bool Participant::SendsValue(const TxnKey& key, const data::Object& object) const {
  const data::Database& database = *partition_->keyspace().Logical(key.db);
  return key.needs_value || !data::MayBeCold(object.type()) || object.in_history() ||
         Expirer::HasExpiredElements(database, &object, host_->NowMs());
}

bool Participant::AddValues(const TxnLatch& latch, TxnAnswer* answer) {
  const BlockedRequests& blocked = partition_->waits().blocked();
  const int64_t now_ns = host_->clock().MonotonicNs();
  size_t bytes = 0;
  for (const TxnKey& key : latch.keys) {
    TxnValue& value = answer->values.emplace_back();
    value.waiters = blocked.Waiting(key.db, key.name);
    value.in_turn = blocked.WaitingInTurn(key.db, key.name);
    const int64_t due_ms = blocked.DueOf(key.db, key.name);
    value.is_due = due_ms != 0 && due_ms <= host_->NowMs();
    AddHistory(key, answer);
    const data::Database& database = *partition_->keyspace().Logical(key.db);
    data::Object* const object = database.table.Find(partition_->keyspace().Hash(key.name));
    if (object == nullptr) continue;
    if (!latch.no_touch) partition_->NoteUse(key.db, object, /*is_new=*/false, now_ns);
    data::AppendMeta(&value.record, data::Keyspace::MetaOf(database, object));
    AddLeases(database, object, &value);
    // Its elements may have expired since it was admitted.
    value.is_cold = object->cold() || !SendsValue(key, *object);
    if (value.is_cold) continue;
    const data::Collection* const collection = object->collection();
    bytes += BytesToSend(*object);
    if (bytes > kMostTxnValueBytes) return false;
    if (collection == nullptr) {
      value.record.append(object->value());
    } else {
      value.record.append(collection->Head());
      value.elements = ElementsOf(*collection);
    }
  }
  return true;
}

bool Participant::IsTooLarge(const Request& request) const {
  std::vector<int> positions;
  if (!FindKeys(*request.command, request.args, &positions)) return false;
  const data::Keyspace& keyspace = partition_->keyspace();
  size_t bytes = 0;
  for (const int i : positions) {
    const data::HashedKey key = keyspace.Hash(request.args[static_cast<size_t>(i)]);
    if (!partition_->Owns(key.slot)) continue;
    const data::Object* const object = keyspace.Logical(request.db)->table.Find(key);
    if (object != nullptr && !object->cold()) bytes += BytesToSend(*object);
  }
  return bytes > kMostTxnValueBytes;
}

void Participant::AddHistory(const TxnKey& key, TxnAnswer* answer) const {
  const data::NameIndex* const index = partition_->keyspace().Logical(key.db)->HistoryOf(key.name);
  if (index == nullptr) return;
  const data::History& history = index->history;
  const auto is_it = [&history](const TxnHistory& known) {
    return known.db == history.db && known.prefix == history.prefix;
  };
  if (std::ranges::any_of(answer->histories, is_it)) return;
  answer->histories.push_back(
      {history.db, history.prefix, history.keep_ms, partition_->histories().NewestOf(history)});
}

void Participant::AddLeases(const data::Database& database, const data::Object* object,
                            TxnValue* value) const {
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (object->heap_position == data::kInSession) {
    const int64_t end_ms = partition_->sessions().SessionEndMs(database.sessions.SessionOf(object));
    value->left_ms.emplace_back(0, std::max<int64_t>(0, end_ms - now_ms));
  } else if (const data::LockHolders* const holders = data::HoldersOf(object)) {
    for (const data::LockHolder& holder : holders->All()) {
      value->left_ms.emplace_back(holder.token, holders->EndOf(holder.token) - now_ms);
    }
  } else if (data::HasLease(object->type())) {
    value->left_ms.emplace_back(0, partition_->keyspace().leases()->DeadlineOf(object) - now_ms);
  }
}

// ---- The whole partition

bool Participant::RunOnTrial(const TxnWhole& whole, TxnAnswer* answer, data::WriteSet* write_set) {
  const std::vector<std::string_view> args(whole.args.begin(), whole.args.end());
  const Command* const command = host_->FindCommand(args);
  if (command == nullptr || !command->runs_in_each) return false;
  Trial trial{whole.token, write_set};
  Caller caller;
  caller.protocol = whole.protocol == 3 ? 3 : 2;
  Outcome outcome;
  trial_ = &trial;
  partition_->histories().TryOut([&] {
    partition_->Run({command, args, whole.db}, caller, {}, &answer->reply, &outcome);
  });
  trial_ = nullptr;
  answer->changes = write_set->changes();
  return outcome.failure.empty() && !answer->reply.empty();
}

void Participant::Trial::SetDatabases(const data::DatabaseMap& map, uint32_t affected,
                                      uint64_t revision) const {
  std::string encoded;
  data::AppendDatabaseMap(&encoded, map);
  data::Effect effect;
  effect.kind = data::EffectKind::kDatabases;
  effect.value = encoded;
  effect.meta.revision = revision;
  if (write_set->effects.empty()) data::AppendPayloadHeader(&write_set->effects);
  data::AppendEffect(&write_set->effects, effect);
  write_set->databases |= affected;
}

// ---- Write sets

// No database is flushed or swapped, and no history comes or goes, while a slot is latched.
std::optional<data::WriteSet> Participant::Translate(const data::WriteSet& write_set,
                                                     const Latches::Latch& latch) const {
  if (latch.is_whole()) return latch.write_set;
  data::WriteSet own{{}, write_set.renewals, write_set.events};
  if (write_set.changes() && !latch.writes) return std::nullopt;
  if (write_set.effects.empty()) return own;
  const data::Keyspace& keyspace = partition_->keyspace();
  data::AppendPayloadHeader(&own.effects);
  data::Author author;
  const Status status = data::ForEachEffect(write_set.effects, [&](data::Effect effect) {
    const bool is_latched = std::ranges::binary_search(latch.slots, effect.slot);
    if (!is_latched || effect.database >= data::kLogicalDatabases ||
        effect.kind == data::EffectKind::kDatabases || effect.kind == data::EffectKind::kCopy) {
      return Status::InvalidArgument("not of this hold");
    }
    const data::Database& database = *keyspace.Logical(effect.database);
    effect.database = database.physical;
    if (effect.history.id != 0) {
      const data::NameIndex* const index = database.HistoryOf(effect.key);
      if (index == nullptr) return Status::InvalidArgument("in no history");
      effect.history.id = index->history.id;
    }
    // The workspace may have had only its meta, and it has only some of a session's keys.
    const data::Object* const object = database.table.Find(keyspace.Hash(effect.key));
    if (effect.kind == data::EffectKind::kRemove && object != nullptr &&
        object->created() == effect.meta.created) {
      effect.has_expiries |= object->elements_position() != data::kNotInHeap;
    }
    const int64_t ends_with = object == nullptr ? 0 : data::Keyspace::ExpireAt(database, object);
    const bool joins = effect.meta.expire_at_ms < 0 && effect.meta.expire_at_ms != ends_with;
    if (joins && partition_->sessions().CountOfSession(data::SessionId::Of(effect.meta)) >=
                     kMaxSessionKeys) {
      return Status::InvalidArgument("too many keys of a session");
    }
    if (effect.author != std::exchange(author, effect.author)) {
      data::AppendAuthor(&own.effects, author);
    }
    data::AppendEffect(&own.effects, effect);
    return Status::Ok();
  });
  return status.ok() ? std::optional(std::move(own)) : std::nullopt;
}

// A leader changes no part of a value that isn't in memory: it might be read before the store has
// the change.
void Participant::AddMissing(const data::WriteSet& write_set, bool is_translated,
                             std::vector<ColdValue>* missing) const {
  if (write_set.effects.empty()) return;
  const data::Keyspace& keyspace = partition_->keyspace();
  // What can't be read is refused later.
  (void)data::ForEachEffect(write_set.effects, [&](const data::Effect& effect) {
    const bool is_partial =
        effect.kind == data::EffectKind::kPatch || effect.kind == data::EffectKind::kElements;
    if (!is_partial || !partition_->Owns(KeySlot(effect.key))) return Status::Ok();
    const data::Database* const database =
        is_translated ? keyspace.Physical(effect.database)
                      : keyspace.Logical(effect.database % data::kLogicalDatabases);
    const data::Object* const object = database->table.Find(keyspace.Hash(effect.key));
    if (object != nullptr && object->cold() && object->created() == effect.meta.created) {
      missing->push_back(ColdValues::ColdValueOf(*database, *object));
    }
    return Status::Ok();
  });
}

void Participant::ApplyWriteSet(const data::WriteSet& write_set) {
  const int64_t now_ms = host_->NowMs();
  std::vector<data::SessionId> ended;
  std::vector<data::SessionId> joined;
  partition_->histories().EndTransaction();
  const auto adopt = [&](const data::Effect& effect) {
    if (effect.kind == data::EffectKind::kDatabases) {
      data::DatabaseMap map;
      RETURN_IF_ERROR(data::ParseDatabaseMap(effect.value, &map));
      partition_->EmitDatabases(map, write_set.databases, now_ms);
      return Status::Ok();
    }
    const data::SessionId session = partition_->Adopt(effect, now_ms);
    if (session) ended.push_back(session);
    if (effect.meta.expire_at_ms < 0) joined.push_back(data::SessionId::Of(effect.meta));
    return Status::Ok();
  };
  if (!write_set.effects.empty()) CHECK(data::ForEachEffect(write_set.effects, adopt).ok());
  partition_->histories().EndTransaction();
  for (const data::WriteSet::Renewal& renewal : write_set.renewals) Renew(renewal);
  for (const data::WriteSet::Event& event : write_set.events) {
    partition_->AddKeyEvent({0, event.db, LastingName(event.name), event.key, event.elements});
  }
  for (const data::SessionId& session : ended) partition_->sessions().EndSession(session, now_ms);
  for (const data::SessionId& session : joined) partition_->sessions().NoteKeyOf(session);
}

void Participant::Renew(const data::WriteSet::Renewal& renewal) {
  data::Keyspace& keyspace = partition_->keyspace();
  const data::HashedKey key = keyspace.Hash(renewal.key);
  if (!partition_->Owns(key.slot)) return;
  data::Object* const object = keyspace.Logical(renewal.db)->table.Find(key);
  keyspace.SetLeaseEnd(object, renewal.token, host_->clock().MonotonicMs() + renewal.left_ms);
}

}  // namespace holdfast::engine
