#include "data/history/past_renewal.h"

#include <algorithm>
#include <utility>

#include "data/history/past_record.h"
#include "data/store/persist.h"

namespace holdfast::data {
namespace {

// More transactions than a history can have had that are lost.
constexpr uint64_t kNumbersLeftOut = 1'000'000'000;

// The one with the same keys; null without one.
const History* NamesakeIn(const std::vector<History>& all, const History& history) {
  for (const History& one : all) {
    if (one.db == history.db && one.prefix == history.prefix) return &one;
  }
  return nullptr;
}

}  // namespace

std::vector<History> KeepCommonHistories(const std::vector<HistoryTable*>& tables) {
  std::vector<History> common = tables.front()->all;
  for (const HistoryTable* const table : tables) {
    std::erase_if(common, [table](const History& one) {
      const History* const same = NamesakeIn(table->all, one);
      return same == nullptr || same->has_past() != one.has_past() || same->opened != one.opened;
    });
  }
  std::vector<History> dropped;
  for (HistoryTable* const table : tables) {
    const std::vector<History> before = std::exchange(table->all, {});
    for (const History& one : common) {
      History& kept = table->all.emplace_back(*NamesakeIn(before, one));
      kept.keep_ms = one.keep_ms;
      kept.keep_bytes = one.keep_bytes;
    }
    for (const History& one : before) {
      if (NamesakeIn(common, one) == nullptr && NamesakeIn(dropped, one) == nullptr) {
        dropped.push_back(one);
      }
    }
  }
  return dropped;
}

void BeginAbove(HistoryTable* table, uint64_t revision, int64_t now_ms) {
  for (History& history : table->all) {
    const uint64_t number = std::max(history.begin + kNumbersLeftOut, NumberAbove(revision));
    history.begin = history.is_numbered ? number : revision;
    history.begin_ms = now_ms;
  }
  for (auto& [slot, number] : table->used_numbers) number += kNumbersLeftOut;
}

Status NoteLastNumbers(storage::Store* store, HistoryTable* table) {
  for (History& history : table->all) {
    const Result<Stamp> end = ReadEnd(store->NewIterator().get(), history.id);
    RETURN_IF_ERROR(end.status());
    history.begin = std::max(history.begin, end.value().revision);
  }
  return Status::Ok();
}

Status WriteFirstPast(storage::Store* store, const HistoryTable& table) {
  if (table.all.empty()) return Status::Ok();
  storage::StoreBatch batch;
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  for (records->Seek("m"); records->Valid() && records->key().starts_with('m'); records->Next()) {
    uint16_t slot;
    uint32_t database;
    std::string_view name;
    if (!ParseMetaKey(records->key(), &slot, &database, &name)) {
      return Status::Corruption("store holds a record with a damaged key");
    }
    const History* const history = table.Of(database, name);
    if (history == nullptr || !history->has_past()) continue;
    Meta meta;
    std::string_view value;
    std::optional<ValuePieces> pieces;
    RETURN_IF_ERROR(ParseStoredMeta(records->value(), &meta, &value, &pieces));
    if (meta.in_history) batch.Put(PastKey(history->id, name, meta.revision), records->value());
    if (batch.bytes() < kMaxBatchBytes) continue;
    RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
    batch.Clear();
  }
  RETURN_IF_ERROR(records->status());
  return store->Write(batch, /*sync=*/false);
}

}  // namespace holdfast::data
