// What goes between a participant and the workspace of a distributed transaction
// (partition/txn/workspace.h): keys there, and the write set back.
#include <absl/container/node_hash_set.h>

#include <algorithm>
#include <mutex>
#include <utility>

#include "base/check.h"
#include "data/objects/list_object.h"
#include "data/objects/lock_holders.h"
#include "data/receipt_blocks.h"
#include "partition/memory/key_use.h"
#include "partition/partition.h"
#include "partition/txn/copies.h"
#include "partition/txn/participant.h"
#include "request/room_claim.h"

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

// As it counts for kMostTxnValueBytes. REQUIRES: it isn't cold.
size_t BytesToSend(const data::Object& object) {
  if (const data::ListObject* const list = data::ListOf(object)) return list->WholeBytes();
  const data::Collection* const collection = object.collection();
  return collection != nullptr ? collection->MemoryBytes() : object.value_size();
}

const KeyPart* PartAt(const TxnLatch& latch, uint64_t position) {
  if (!latch.more.has_value()) return nullptr;
  const auto& parts = latch.more->parts;
  const auto it =
      std::ranges::lower_bound(parts, position, {}, &std::pair<uint64_t, KeyPart>::first);
  return it != parts.end() && it->first == position ? &it->second : nullptr;
}

// A list that is too large to be sent needn't be loaded to find that out.
uint64_t EndsToSend(const data::Object& object, const KeyPart* part) {
  if (part != nullptr) return std::min(part->ends, data::kAllItems);
  const bool is_too_large =
      data::MiddleOf(object) != nullptr && BytesToSend(object) > kMostTxnValueBytes;
  return is_too_large ? 0 : data::kAllItems;
}

// How many items at each end a list needs in memory, so that the changes leave its middle alone.
uint64_t EndsChangedBy(const data::Effect& effect, const data::Object& object) {
  const data::ListMiddle* const middle = data::MiddleOf(object);
  uint64_t changes = 0;
  (void)data::ForEachChange(effect.changes, [&](const data::ElementChange& change) {
    const std::string_view last_element = change.trimmed > 0 ? change.value : change.element;
    int64_t first;
    int64_t last;
    if (middle != nullptr && data::ListObject::DecodePosition(change.element, &first) &&
        data::ListObject::DecodePosition(last_element, &last) && first <= middle->last &&
        last >= middle->first) {
      changes += std::max<uint64_t>(change.trimmed, 1);
    }
    return Status::Ok();
  });
  // Enough if they are pops. Otherwise it is asked again, and doubles what memory has each time.
  return changes == 0 ? 0 : object.collection()->size() - middle->count + changes;
}

int64_t KeepMsOf(const data::Effect& receipt) {
  return receipt.meta.expire_at_ms - data::ReceiptMadeMs(receipt.meta, 0);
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

void Participant::AddMissing(const TxnLatch& latch, std::vector<ColdValue>* missing) const {
  for (size_t i = 0; i < latch.keys.size(); ++i) {
    const TxnKey& key = latch.keys[i];
    const data::HashedKey hashed = partition_->keyspace().Hash(key.name);
    if (!partition_->Owns(hashed.slot)) continue;
    const data::Database& database = *partition_->keyspace().Logical(key.db);
    const data::Object* const object = database.table.Find(hashed);
    if (object == nullptr || !SendsValue(key, *object)) continue;
    const uint64_t ends = EndsToSend(*object, PartAt(latch, i));
    if (!ColdValues::Lacks(*object, ends)) continue;
    missing->push_back(partition_->values().Lacking(database, *object, ends));
  }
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
    const data::HashedKey hashed = partition_->keyspace().Hash(key.name);
    data::Object* const object = database.table.Find(hashed);
    if (object == nullptr) continue;
    if (!latch.no_touch) partition_->NoteUse(key.db, object, /*is_new=*/false, now_ns);
    data::AppendMeta(&value.record, data::Keyspace::MetaOf(database, object));
    AddLeases(database, object, &value);
    const KeyPart* const part = PartAt(latch, answer->values.size() - 1);
    const uint64_t ends = EndsToSend(*object, part);
    // Its elements may have expired since it was admitted.
    value.is_cold = ColdValues::Lacks(*object, ends) || !SendsValue(key, *object);
    if (value.is_cold) continue;
    partition_->values().NoteUse(hashed.hash, *object, ends);
    const data::Collection* const collection = object->collection();
    if (part != nullptr && HasPartialCopies(*object)) {
      std::optional<std::string> elements = CopyPart(*object, *part, kMostTxnValueBytes - bytes);
      if (!elements.has_value()) return false;
      value.elements = std::move(*elements);
      bytes = std::min(bytes + value.elements.size(), kMostTxnValueBytes);
    } else {
      bytes += BytesToSend(*object);
      if (bytes > kMostTxnValueBytes) return false;
      if (collection != nullptr) value.elements = CopyElements(*collection);
    }
    collection == nullptr ? value.record.append(object->value())
                          : value.record.append(collection->Head());
  }
  return true;
}

uint64_t Participant::AddConditions(const TxnLatch& latch, Result* result) {
  TxnAnswer& answer = result->answer;
  Outcome seen;
  for (size_t i = 0; i < latch.watched.size(); ++i) {
    if (partition_->Unmodified(latch.watched[i], &seen)) continue;
    answer.is_modified = true;
    if (answer.more.has_value()) answer.more->modified.push_back(i);
  }
  const auto find_receipt = [&](const std::string& name, uint64_t digest) {
    std::string value;
    if (!partition_->receipts().CopyReceipt(name, digest, &value)) result->error = kOnceMismatch;
    const uint64_t limit_bytes = host_->config().once_max_memory_bytes;
    answer.lacks_receipts =
        host_->ReceiptBytes() >= (latch.needs_room ? limit_bytes : WithSpareRoom(limit_bytes));
    if (!value.empty()) seen.index = partition_->newest_index();
    return value;
  };
  if (!latch.once.empty()) answer.receipt = find_receipt(latch.once, latch.digest);
  if (!latch.more.has_value() || !answer.more.has_value()) return seen.index;
  for (const auto& [name, digest] : latch.more->receipts) {
    std::string value = find_receipt(name, digest);
    if (!value.empty()) answer.more->receipts.emplace_back(name, std::move(value));
  }
  return seen.index;
}

bool Participant::IsTooLarge(const Request& request) const {
  const std::optional<KeyPart> part = PartUsedBy(*request.command, request.args);
  std::vector<int> positions;
  if (!FindKeys(*request.command, request.args, &positions)) return false;
  const data::Keyspace& keyspace = partition_->keyspace();
  size_t bytes = 0;
  for (const int i : positions) {
    const data::HashedKey key = keyspace.Hash(request.args[static_cast<size_t>(i)]);
    if (!partition_->Owns(key.slot)) continue;
    const data::Object* const object = keyspace.Logical(request.db)->table.Find(key);
    if (object == nullptr || ColdValues::Lacks(*object, part.has_value() ? part->ends : 0))
      continue;
    std::optional<std::string> copy;
    if (part.has_value() && HasPartialCopies(*object)) {
      copy = CopyPart(*object, *part, kMostTxnValueBytes);
    }
    bytes += copy.has_value() ? copy->size() : BytesToSend(*object);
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

bool Participant::RunOnTrial(const TxnLatch& latch, TxnAnswer* answer, data::WriteSet* write_set) {
  const TxnWhole& whole = *latch.whole;
  const std::vector<std::string_view> args(whole.args.begin(), whole.args.end());
  const Command* const command = host_->FindCommand(args);
  if (command == nullptr || !command->runs_in_each) return false;
  Trial trial{whole.token, write_set};
  Caller caller;
  caller.protocol = whole.protocol == 3 ? 3 : 2;
  if (latch.more.has_value() && latch.more->user.has_value()) {
    std::tie(caller.acl_user, caller.acl_revision) = *latch.more->user;
  }
  Outcome outcome;
  trial_ = &trial;
  partition_->histories().TryOut(
      [&] { partition_->Run({command, args, whole.db}, caller, {}, &answer->reply, &outcome); });
  trial_ = nullptr;
  answer->changes = write_set->changes();
  // That is how a command says that it has to change more than the map.
  if (answer->reply.starts_with("-TRYAGAIN ")) return false;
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
  data::Author author;
  data::Author unlogged_author;
  const Status status = data::ForEachEffect(write_set.effects, [&](data::Effect effect) {
    const bool is_latched = std::ranges::binary_search(latch.slots, effect.slot);
    if (is_latched && effect.database == data::kReceiptsDatabase &&
        effect.kind == data::EffectKind::kPut) {
      // For data::ResolveIntents. ApplyWriteSet dates it anew.
      data::DateReceipt(&effect.meta, keyspace.ReceiptsMs(host_->NowMs()), KeepMsOf(effect));
      data::AppendWithAuthor(&own.effects, effect, &author);
      return Status::Ok();
    }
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
    database.in_memory ? data::AppendWithAuthor(&own.unlogged, effect, &unlogged_author)
                       : data::AppendWithAuthor(&own.effects, effect, &author);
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
    if (object == nullptr || object->created() != effect.meta.created) return Status::Ok();
    if (const uint64_t ends = EndsChangedBy(effect, *object); ColdValues::Lacks(*object, ends)) {
      missing->push_back(partition_->values().Lacking(*database, *object, ends));
    }
    return Status::Ok();
  });
}

void Participant::ApplyWriteSet(const data::WriteSet& write_set) {
  const int64_t now_ms = host_->NowMs();
  std::vector<data::SessionId> ended;
  std::vector<data::SessionId> joined;
  if (!write_set.effects.empty() || !write_set.unlogged.empty()) {
    partition_->moments().NoteChangeOfAll();
  }
  partition_->histories().EndTransaction();
  const auto adopt = [&](const data::Effect& effect) {
    if (effect.kind == data::EffectKind::kDatabases) {
      data::DatabaseMap map;
      RETURN_IF_ERROR(data::ParseDatabaseMap(effect.value, &map));
      partition_->EmitDatabases(map, write_set.databases, now_ms);
      return Status::Ok();
    }
    if (effect.database == data::kReceiptsDatabase) {
      partition_->receipts().Put(effect.key, KeepMsOf(effect), effect.value, {});
      return Status::Ok();
    }
    const data::SessionId session = partition_->Adopt(effect, now_ms);
    if (session) ended.push_back(session);
    if (effect.meta.expire_at_ms < 0) joined.push_back(data::SessionId::Of(effect.meta));
    return Status::Ok();
  };
  if (!write_set.effects.empty()) CHECK(data::ForEachEffect(write_set.effects, adopt).ok());
  if (!write_set.unlogged.empty()) CHECK(data::ForEachEffect(write_set.unlogged, adopt).ok());
  partition_->histories().EndTransaction();
  for (const data::WriteSet::Renewal& renewal : write_set.renewals) Renew(renewal);
  for (const data::WriteSet::Event& event : write_set.events) {
    if (event.name == kMessageEvent) continue;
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
