#include "data/txn_records.h"

#include <algorithm>
#include <memory>

#include "base/bytes.h"
#include "base/check.h"
#include "base/fields.h"
#include "data/store/persist.h"
#include "data/store/value_pieces.h"
#include "storage/store/store.h"

namespace holdfast::data {
namespace {

constexpr uint8_t kTxnFormat = 1;
constexpr std::string_view kIntentWord = "prepared";
constexpr std::string_view kCommitRecordWord = "decided";
constexpr std::string_view kDependencyWord = "stands on";
constexpr std::string_view kTraceWord = "trace";
constexpr size_t kTraceKeyBytes = 256;
// Late effects that are told apart. More are counted with the last ones.
constexpr size_t kMostLate = 64;

std::string BeginTxnName(uint16_t first_slot, std::string_view word) {
  std::string name;
  AppendFixed16BE(&name, first_slot);
  return name.append(word);
}

std::string TxnNameOf(uint16_t first_slot, std::string_view word, const TxnId& id) {
  std::string name = BeginTxnName(first_slot, word);
  AppendFixed64BE(&name, id.first);
  AppendFixed64BE(&name, id.second);
  return name;
}

// The bytes after the word; null unless the name has that word, and so many bytes.
const char* AfterWord(std::string_view name, std::string_view word, size_t bytes) {
  const size_t front = sizeof(uint16_t) + word.size();
  if (name.size() != front + bytes || name.substr(sizeof(uint16_t), word.size()) != word) {
    return nullptr;
  }
  return name.data() + front;
}

std::optional<TxnId> TxnIdIn(std::string_view name, std::string_view word) {
  const char* const id = AfterWord(name, word, 2 * sizeof(uint64_t));
  if (id == nullptr) return std::nullopt;
  return TxnId(LoadFixed64BE(id), LoadFixed64BE(id + sizeof(uint64_t)));
}

std::string EncodeTxnRecord(const auto&... values) {
  std::string bytes(1, static_cast<char>(kTxnFormat));
  (AppendFields(&bytes, values), ...);
  return bytes;
}

// Bytes may be left.
bool DecodeTxnRecord(std::string_view bytes, auto*... values) {
  ByteReader in(bytes);
  uint8_t format;
  return in.ReadByte(&format) && format == kTxnFormat && (ReadFields(&in, values) && ...);
}

Trace WithKeys(Trace trace, const WriteSet& write_set) {
  size_t room = kTraceKeyBytes;
  const auto add_key = [&](const Effect& effect) {
    if (effect.database >= kOwnDatabase || trace.has_more_keys) return Status::Ok();
    if (effect.kind == EffectKind::kDatabases) {
      trace.has_more_keys = true;
    } else if (std::ranges::count(trace.keys, effect.key) == 0) {
      trace.has_more_keys = effect.key.size() > room;
      if (trace.has_more_keys && !trace.keys.empty()) return Status::Ok();
      room -= trace.keys.emplace_back(effect.key.substr(0, room)).size();
    }
    return Status::Ok();
  };
  CHECK(write_set.effects.empty() || ForEachEffect(write_set.effects, add_key).ok());
  return trace;
}

}  // namespace

std::string IntentName(uint16_t first_slot, const TxnId& id) {
  return TxnNameOf(first_slot, kIntentWord, id);
}

std::string CommitRecordName(uint16_t first_slot, const TxnId& id) {
  return TxnNameOf(first_slot, kCommitRecordWord, id);
}

std::string DependencyName(uint16_t first_slot, uint32_t partition) {
  std::string name = BeginTxnName(first_slot, kDependencyWord);
  AppendFixed32BE(&name, partition);
  return name;
}

std::string TraceName(uint16_t first_slot, uint32_t partition, uint8_t place) {
  return BeginTxnName(first_slot, kTraceWord) + static_cast<char>(partition) +
         static_cast<char>(place);
}

std::string EncodeTrace(const TxnId& id, const Dependency& other, int64_t at_ms,
                        const WriteSet& write_set) {
  return EncodeTxnRecord(WithKeys({id, other, at_ms, {}}, write_set));
}

std::string EncodeIntent(const Intent& intent, const WriteSet& write_set) {
  return EncodeTxnRecord(intent, write_set);
}

std::string EncodeCommitRecord(const CommitRecord& record) { return EncodeTxnRecord(record); }

std::string EncodeDependency(uint64_t index) { return EncodeTxnRecord(index); }

bool DecodeIntent(std::string_view value, Intent* intent, WriteSet* write_set) {
  return write_set == nullptr ? DecodeTxnRecord(value, intent)
                              : DecodeTxnRecord(value, intent, write_set);
}

std::optional<Dependency> DependencyOf(std::string_view name, std::string_view value) {
  const char* const partition = AfterWord(name, kDependencyWord, sizeof(uint32_t));
  uint64_t index;
  if (partition == nullptr || !DecodeTxnRecord(value, &index)) return std::nullopt;
  return Dependency(LoadFixed32BE(partition), index);
}

bool IsSoundTxnRecord(std::string_view name, std::string_view value) {
  if (TxnIdIn(name, kIntentWord).has_value()) {
    Intent intent;
    WriteSet write_set;
    return DecodeIntent(value, &intent, &write_set);
  }
  CommitRecord record;
  return !TxnIdIn(name, kCommitRecordWord).has_value() || DecodeTxnRecord(value, &record);
}

// ---- In memory

void TxnRecords::Note(const Effect& effect) {
  const bool is_put = effect.kind == EffectKind::kPut;
  if (const std::optional<TxnId> id = TxnIdIn(effect.key, kCommitRecordWord)) {
    commit_records_.erase(*id);
    if (!is_put) return;
    CommitRecord& record = commit_records_[*id];
    CHECK(DecodeTxnRecord(effect.value, &record));
    return NoteLate(record.floor, effect.meta.revision);
  }
  const std::optional<TxnId> id = TxnIdIn(effect.key, kIntentWord);
  if (!id.has_value()) return;
  if (const auto old = intents_.extract(*id)) {
    // A leader that steps down reads its records again in any order.
    for (const uint16_t slot : old.mapped().slots) {
      const auto it = by_slot_.find(slot);
      if (it != by_slot_.end() && it->second == *id) by_slot_.erase(it);
    }
    NoteLate(old.mapped().floor, effect.meta.revision);
  }
  if (!is_put) return;
  Intent& intent = intents_[*id];
  CHECK(DecodeIntent(effect.value, &intent, nullptr));
  for (const uint16_t slot : intent.slots) by_slot_[slot] = *id;
}

void TxnRecords::NoteLate(uint64_t floor, uint64_t revision) {
  if (late_.size() < kMostLate) return late_.push_back({floor, revision});
  late_.back() = {std::min(late_.back().floor, floor), std::max(late_.back().revision, revision)};
}

uint64_t TxnRecords::StoredUpTo(uint64_t largest) const {
  uint64_t all = largest;
  for (const Late& late : late_) {
    if (late.revision > largest) all = std::min(all, late.floor);
  }
  return all;
}

void TxnRecords::ForgetStored(uint64_t largest) {
  std::erase_if(late_, [largest](const Late& late) { return late.revision <= largest; });
}

// ---- In stores

namespace {

// Names and values of a store's keys of kOwnDatabase.
using OwnRecords = std::map<std::string, std::string>;

Result<OwnRecords> ReadOwnRecords(storage::Store* store) {
  OwnRecords records;
  const std::unique_ptr<storage::StoreIterator> walk = store->NewIterator();
  // They are in the partition's first slot. No key is in an earlier one.
  walk->Seek("m");
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  if (walk->Valid() && ParseMetaKey(walk->key(), &slot, &database, &name)) {
    std::string prefix;
    AppendMetaKey(&prefix, slot, kOwnDatabase, {});
    for (walk->Seek(prefix); walk->Valid() && walk->key().starts_with(prefix); walk->Next()) {
      Meta meta;
      std::string_view value;
      RETURN_IF_ERROR(ParseMeta(walk->value(), &meta, &value));
      records.emplace(walk->key().substr(prefix.size()), value);
    }
  }
  RETURN_IF_ERROR(walk->status());
  return records;
}

bool IsTraceName(std::string_view name) { return AfterWord(name, kTraceWord, 2) != nullptr; }

Status DamagedTxnRecord() {
  return Status::Corruption("the record of a far transaction is damaged");
}

void AppendOwnDeletion(std::string* payload, std::string_view name) {
  Effect effect;
  effect.kind = EffectKind::kDelete;
  effect.slot = LoadFixed16BE(name.data());
  effect.database = kOwnDatabase;
  effect.key = name;
  AppendEffect(payload, effect);
}

}  // namespace

Result<StoredTxns> ReadTxns(storage::Store* store) {
  const Result<OwnRecords> records = ReadOwnRecords(store);
  RETURN_IF_ERROR(records.status());
  StoredTxns txns;
  for (const auto& [name, value] : records.value()) {
    if (const auto id = TxnIdIn(name, kIntentWord)) {
      Intent intent;
      WriteSet write_set;
      if (!DecodeIntent(value, &intent, &write_set)) return DamagedTxnRecord();
      txns.prepared[*id] = WithKeys({*id, {intent.primary, 0}, 0, {}}, write_set);
    }
    if (const auto id = TxnIdIn(name, kCommitRecordWord)) txns.committed.insert(*id);
    if (const auto one = DependencyOf(name, value)) txns.dependencies.push_back(*one);
    if (!IsTraceName(name)) continue;
    if (!DecodeTxnRecord(value, &txns.traces.emplace_back())) return DamagedTxnRecord();
    txns.committed.insert(txns.traces.back().id);
  }
  return txns;
}

Status ResolveIntents(storage::Store* store, const std::set<TxnId>& committed) {
  const Result<OwnRecords> records = ReadOwnRecords(store);
  RETURN_IF_ERROR(records.status());
  PersistJob job;
  for (const auto& [name, value] : records.value()) {
    std::string payload;
    if (const std::optional<TxnId> id = TxnIdIn(name, kIntentWord)) {
      Intent intent;
      WriteSet write_set;
      if (!DecodeIntent(value, &intent, &write_set)) return DamagedTxnRecord();
      if (committed.contains(*id)) payload = std::move(write_set.effects);
    } else if (!DependencyOf(name, value) && !TxnIdIn(name, kCommitRecordWord) &&
               !IsTraceName(name)) {
      continue;
    }
    if (payload.empty()) AppendPayloadHeader(&payload);
    AppendOwnDeletion(&payload, name);
    job.payloads.push_back(std::make_shared<const std::string>(std::move(payload)));
  }
  if (job.payloads.empty()) return Status::Ok();
  const Result<AppliedState> applied = ReadApplied(store);
  RETURN_IF_ERROR(applied.status());
  job.applied_index = applied.value().index;
  job.applied_term = applied.value().term;
  job.piece_bytes = kPieceBytes;
  return PersistEntries(store, job, /*sync=*/true, nullptr);
}

}  // namespace holdfast::data
