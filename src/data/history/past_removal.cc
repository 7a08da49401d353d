#include "data/history/past_removal.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "data/history/past_record.h"
#include "data/store/persist.h"

namespace holdfast::data {
namespace {

// Nothing is written any more where a dropped history was, so LevelDB wouldn't compact it by
// itself.
constexpr uint64_t kCompactedAtOnce = uint64_t{16} << 20;

// One of so many removed records is a sample. A prime, so that it follows no pattern of writes.
constexpr uint64_t kRecordsPerSample = 61;
constexpr size_t kMostSamples = 256;
// To pass fewer records takes a seek no longer than the rest of a read.
constexpr uint64_t kLeastRun = 256;
// To compact even a short range writes the store's buffer and rewrites files of each level: about
// as much as the store has, within these bounds. Each pass and each removed record pays for a part.
constexpr uint64_t kLeastRewrittenBytes = uint64_t{16} << 20;
constexpr uint64_t kMostRewrittenBytes = uint64_t{256} << 20;
constexpr uint64_t kBytesPerPass = uint64_t{4} << 20;
constexpr uint64_t kBytesPerRecord = uint64_t{1} << 10;

// Takes the changes up to `begin` out of the time blocks. Each takes the record before it along,
// and a deletion its own. Adds to the batch until that has `max_records`.
Status RemoveUpTo(storage::StoreIterator* records, uint32_t id, uint64_t begin, size_t max_records,
                  storage::StoreBatch* batch, RemovedRuns* runs) {
  const auto remove = [&](std::string_view name, uint64_t revision) {
    batch->Delete(PastKey(id, name, revision));
    runs->Note(id, name);
  };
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
      if (change.previous != 0) remove(change.name, change.previous);
      if (!change.is_set) remove(change.name, change.stamp.revision);
      last = change.stamp;
    }
    rest.empty() ? batch->Delete(records->key()) : batch->Put(records->key(), rest);
  }
  if (last.has_value()) PutHead(batch, id, *last);
  return records->status();
}

}  // namespace

void RemovedRuns::Note(uint32_t id, std::string_view name) {
  if (++noted_ % kRecordsPerSample != 0) return;
  samples_[BeforeName(id, name)] += kRecordsPerSample;
  has_news_ = true;
  if (samples_.size() < 2 * kMostSamples) return;
  // Every other one goes, so a long run keeps many. The first and the last one stay.
  auto it = std::next(samples_.begin());
  while (it != samples_.end() && std::next(it) != samples_.end())
    it = std::next(samples_.erase(it));
}

Result<RemovedRuns::Run> RemovedRuns::FindLongest(storage::Store* store) {
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  Run longest;
  for (auto it = samples_.begin(); it != samples_.end();) {
    records->Seek(it->first);
    RETURN_IF_ERROR(records->status());
    // The name has a record, at which a seek ends: its removed ones come after that.
    if (records->Valid() && records->key().starts_with(it->first + '\0')) {
      it = samples_.erase(it);
      continue;
    }
    const auto is_in_run = [&records](const std::string& sample) {
      return !records->Valid() ||
             (sample < records->key() && !records->key().starts_with(sample + '\0'));
    };
    Run run{it->first, {}, 0};
    for (; it != samples_.end() && is_in_run(it->first); ++it) {
      run.last = it->first;
      run.records += it->second;
    }
    if (run.records > longest.records) longest = std::move(run);
  }
  return longest;
}

Status RemovedRuns::Compact(storage::Store* store) {
  ++passes_;
  if (!has_news_) return Status::Ok();
  const uint64_t cost =
      std::clamp(store->ApproximateBytes({}, {}), kLeastRewrittenBytes, kMostRewrittenBytes);
  if (passes_ * kBytesPerPass + (noted_ - noted_before_) * kBytesPerRecord < cost)
    return Status::Ok();
  passes_ = 0;
  noted_before_ = noted_;
  const Result<Run> found = FindLongest(store);
  RETURN_IF_ERROR(found.status());
  const Run& run = found.value();
  has_news_ = run.records >= kLeastRun;
  if (!has_news_) return Status::Ok();
  samples_.erase(samples_.find(run.first), samples_.upper_bound(run.last));
  return store->CompactRange(run.first, run.last + std::string("\0\2", 2));  // see BehindName
}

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

Result<bool> PastRemover::Step(storage::Store* store, size_t max_records, bool has_room) {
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
  std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  for (const History& history : table.all) {
    RETURN_IF_ERROR(RemoveUpTo(records.get(), history.id, marks.value().BeginOf(history),
                               max_records, &batch, &runs_));
  }
  records.reset();
  if (batch.changes() > 0) RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
  if (batch.changes() >= max_records) return false;
  if (has_room) RETURN_IF_ERROR(runs_.Compact(store));
  return true;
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
