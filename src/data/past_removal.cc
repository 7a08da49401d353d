#include "data/past_removal.h"

#include <algorithm>
#include <memory>

#include "base/bytes.h"
#include "data/past_record.h"
#include "data/persist.h"

namespace holdfast::data {
namespace {

// Nothing is written any more where a dropped history was, so LevelDB wouldn't compact it by
// itself.
constexpr uint64_t kCompactedAtOnce = uint64_t{16} << 20;

// Takes the changes up to `begin` out of the time blocks. Each takes the record before it along,
// and a deletion its own. Adds to the batch until that has `max_records`.
Status RemoveUpTo(storage::StoreIterator* records, uint32_t id, uint64_t begin, size_t max_records,
                  storage::StoreBatch* batch) {
  const Result<Stamp> head = ReadHead(records, id);
  RETURN_IF_ERROR(head.status());
  const std::string prefix = HistoryPrefix(kTimeKind, id);
  std::optional<Stamp> last;
  std::vector<Listed> changes;
  // Not from the beginning, where LevelDB would have to pass all that was deleted before.
  for (records->Seek(TimeKey(id, std::max<uint64_t>(head.value().revision, 1)));
       records->Valid() && records->key().starts_with(prefix) && batch->changes() < max_records;
       records->Next()) {
    RETURN_IF_ERROR(ParseTimeBlock(records->value(), &changes));
    if (changes.front().stamp.revision > begin) break;
    std::string rest;
    Stamp before;
    for (const Listed& change : changes) {
      if (change.stamp.revision > begin) {
        AppendListed(&rest, change, &before);
        continue;
      }
      if (change.previous != 0) batch->Delete(PastKey(id, change.name, change.previous));
      if (!change.is_set) batch->Delete(PastKey(id, change.name, change.stamp.revision));
      last = change.stamp;
    }
    rest.empty() ? batch->Delete(records->key()) : batch->Put(records->key(), rest);
  }
  if (last.has_value()) PutHead(batch, id, *last);
  return records->status();
}

}  // namespace

Result<HistoryMarks> PastRemover::ReadMarks(storage::Store* store) const {
  std::string key;
  AppendMetaKey(&key, slots_.first, kOwnDatabase, MarksName(slots_.first));
  std::string record;
  HistoryMarks marks;
  const Status status = store->Get(key, &record);
  if (status.code() == Code::kNotFound) return marks;
  RETURN_IF_ERROR(status);
  Meta meta;
  std::string_view value;
  RETURN_IF_ERROR(ParseMeta(record, &meta, &value));
  if (!marks.Decode(value)) return Status::Corruption("the marks of histories are damaged");
  return marks;
}

Status PastRemover::RemoveDropped(storage::Store* store, const HistoryTable& table,
                                  size_t max_records) {
  storage::StoreBatch batch;
  std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  std::string last;
  for (records->Seek(position_); records->Valid() && batch.changes() < max_records &&
                                 uncompacted_bytes_ < kCompactedAtOnce;) {
    const std::string_view key = records->key();
    if (key[0] != position_[0]) break;
    if (key.size() <= sizeof(uint32_t))
      return Status::Corruption("store holds a record with a damaged key");
    const uint32_t id = LoadFixed32BE(key.data() + 1);
    const bool is_kept = std::ranges::find(table.all, id, &History::id) != table.all.end();
    // What is compacted must not have another history in the middle.
    if (uncompacted_.empty() || !uncompacted_.starts_with(key.substr(0, 1 + sizeof id))) {
      uncompacted_ = HistoryPrefix(key[0], id);
      uncompacted_bytes_ = 0;
    }
    if (is_kept) {
      records->Seek(HistoryPrefix(key[0], id + 1));
      continue;
    }
    batch.Delete(key);
    uncompacted_bytes_ += key.size() + records->value().size();
    last = key;
    records->Next();
  }
  RETURN_IF_ERROR(records->status());
  if (records->Valid() && records->key()[0] == position_[0]) {
    position_ = records->key();
  } else {
    position_ = position_[0] == kPastKind ? std::string(1, kTimeKind) : std::string();
  }
  records.reset();
  if (batch.changes() > 0) RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
  if (uncompacted_bytes_ >= kCompactedAtOnce) {
    last.push_back('\0');  // no record has this key
    RETURN_IF_ERROR(store->CompactRange(std::exchange(uncompacted_, last), last));
    uncompacted_bytes_ = 0;
  }
  return Status::Ok();
}

Result<bool> PastRemover::Step(storage::Store* store, size_t max_records) {
  const Result<DatabaseMap> map = ReadDatabases(store);
  RETURN_IF_ERROR(map.status());
  const HistoryTable& table = map.value().histories;
  std::vector<uint32_t> ids{map.value().next};
  for (const History& history : table.all) ids.push_back(history.id);
  if (position_.empty() && swept_ != ids) {
    swept_ = std::move(ids);
    position_ = kPastKind;
  }
  if (!position_.empty()) {
    RETURN_IF_ERROR(RemoveDropped(store, table, max_records));
    return false;
  }
  const Result<HistoryMarks> marks = ReadMarks(store);
  RETURN_IF_ERROR(marks.status());
  storage::StoreBatch batch;
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  for (const History& history : table.all) {
    RETURN_IF_ERROR(
        RemoveUpTo(records.get(), history.id, marks.value().BeginOf(history), max_records, &batch));
  }
  if (batch.changes() > 0) RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
  return batch.changes() < max_records;
}

Result<std::vector<PastFigures>> PastRemover::Measure(storage::Store* store, int64_t now_ms) const {
  const Result<DatabaseMap> map = ReadDatabases(store);
  RETURN_IF_ERROR(map.status());
  std::vector<PastFigures> figures;
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  for (const History& history : map.value().histories.all) {
    if (!history.has_past()) continue;
    const Result<Stamp> head = ReadHead(records.get(), history.id);
    RETURN_IF_ERROR(head.status());
    const Result<Stamp> end = ReadEnd(records.get(), history.id);
    RETURN_IF_ERROR(end.status());
    const uint64_t all = end.value().bytes;
    // Each partition has its share, unless one has all keys.
    const uint64_t most = history.keep_bytes == 0 ? UINT64_MAX
                          : history.is_numbered
                              ? history.keep_bytes
                              : history.keep_bytes / kSlots * slots_.size() +
                                    history.keep_bytes % kSlots * slots_.size() / kSlots;
    const int64_t oldest_ms = now_ms - static_cast<int64_t>(history.keep_ms);
    const Result<std::optional<Stamp>> due = FindLastEarly(
        records.get(), history.id,
        [&](const Stamp& stamp) { return stamp.ms <= oldest_ms || all - stamp.bytes >= most; });
    RETURN_IF_ERROR(due.status());
    figures.push_back(
        {history.id, all - head.value().bytes, due.value().value_or(Stamp()).revision});
  }
  return figures;
}

}  // namespace holdfast::data
