#include "data/history/past_record.h"

#include <algorithm>
#include <memory>

#include "base/bytes.h"
#include "data/store/record.h"

namespace holdfast::data {
namespace {

constexpr size_t kTimeBlockBytes = 4000;
// What a change takes in the store besides its name, which is there twice, and its record.
constexpr size_t kChangeOverhead = 32;
constexpr size_t kPastPrefixBytes = 1 + sizeof(uint32_t);
constexpr std::string_view kEndOfName("\0\1", 2);
constexpr std::string_view kDeletedRecord = "d";
constexpr std::string_view kExpiredRecord = "x";

uint64_t BytesOf(std::string_view name, std::string_view record) {
  return kChangeOverhead + 2 * name.size() + record.size();
}

void AppendPastName(std::string* out, uint32_t id, std::string_view name) {
  out->push_back(kPastKind);
  AppendFixed32BE(out, id);
  for (size_t zero; (zero = name.find('\0')) != std::string_view::npos;
       name.remove_prefix(zero + 1)) {
    out->append(name.substr(0, zero + 1)).push_back('\xff');
  }
  out->append(name);
}

void AppendPastKey(std::string* out, uint32_t id, std::string_view name, uint64_t revision) {
  AppendPastName(out, id, name);
  out->append(kEndOfName);
  AppendFixed64BE(out, ~revision);
}

void PutTimeBlocks(uint32_t id, const std::vector<Change>& changes, Stamp end,
                   storage::StoreBatch* batch) {
  TimeBlockWriter blocks(id, batch);
  for (const Change& change : changes) {
    end = {change.revision, std::max(end.ms, change.ms),
           end.bytes + BytesOf(change.name, change.record)};
    blocks.Add({end, change.previous, change.is_set(), change.name});
  }
  blocks.EndBlock();
}

// In the order of their keys, which is what the store takes fastest.
void PutPastRecords(uint32_t id, const std::vector<Change>& changes, storage::StoreBatch* batch) {
  // Names begin alike. The bytes behind that settle most comparisons without touching the names.
  std::string_view common = changes.front().name;
  for (const Change& change : changes) {
    common = common.substr(
        0, static_cast<size_t>(std::ranges::mismatch(common, change.name).in1 - common.begin()));
  }
  std::vector<std::pair<uint64_t, const Change*>> order;
  order.reserve(changes.size());
  for (const Change& change : changes) {
    char head[sizeof(uint64_t)] = {};
    change.name.copy(head, sizeof head, common.size());
    order.emplace_back(LoadFixed64BE(head), &change);
  }
  std::ranges::sort(order, [](const auto& a, const auto& b) {
    if (a.first != b.first) return a.first < b.first;
    const int names = a.second->name.compare(b.second->name);
    return names != 0 ? names < 0 : a.second > b.second;
  });
  std::string key;
  for (const auto& [head, change] : order) {
    key.clear();
    AppendPastKey(&key, id, change->name, change->revision);
    batch->Put(key, change->is_set()                         ? change->record
                    : change->kind == Change::Kind::kExpired ? kExpiredRecord
                                                             : kDeletedRecord);
  }
}

}  // namespace

std::string HistoryPrefix(char kind, uint32_t id) {
  std::string prefix(1, kind);
  AppendFixed32BE(&prefix, id);
  return prefix;
}

std::string BeforeName(uint32_t id, std::string_view name) {
  std::string key;
  AppendPastName(&key, id, name);
  return key;
}

std::string BehindName(uint32_t id, std::string_view name) {
  return BeforeName(id, name).append("\0\2", 2);
}

std::string PastKey(uint32_t id, std::string_view name, uint64_t revision) {
  std::string key;
  AppendPastKey(&key, id, name, revision);
  return key;
}

bool ParsePastKey(std::string_view key, std::string* name, uint64_t* revision) {
  if (key.size() < kPastPrefixBytes + kEndOfName.size() + sizeof *revision) return false;
  *revision = ~LoadFixed64BE(key.data() + key.size() - sizeof *revision);
  key.remove_prefix(kPastPrefixBytes);
  key.remove_suffix(sizeof *revision);
  if (!key.ends_with(kEndOfName)) return false;
  key.remove_suffix(kEndOfName.size());
  name->clear();
  for (size_t zero; (zero = key.find('\0')) != std::string_view::npos;
       key.remove_prefix(zero + 2)) {
    if (!key.substr(zero + 1).starts_with('\xff')) return false;
    name->append(key.substr(0, zero + 1));
  }
  name->append(key);
  return true;
}

Status ParsePast(std::string_view record, Change* change) {
  Meta meta;
  change->value = {};
  if (record == kDeletedRecord || record == kExpiredRecord) {
    change->kind = record == kDeletedRecord ? Change::Kind::kDeleted : Change::Kind::kExpired;
  } else {
    change->kind = Change::Kind::kSet;
    RETURN_IF_ERROR(ParseMeta(record, &meta, &change->value));
  }
  change->created = meta.created;
  change->version = meta.version;
  change->session = meta.session();
  return Status::Ok();
}

std::string TimeKey(uint32_t id, uint64_t revision, uint32_t number) {
  std::string key = HistoryPrefix(kTimeKind, id);
  AppendFixed64BE(&key, revision);
  AppendFixed32BE(&key, number);
  return key;
}

void AppendListed(std::string* block, const Listed& listed, Stamp* before) {
  if (block->empty()) {
    block->push_back(static_cast<char>(kRecordFormat));
    *before = {};
  }
  const Stamp& stamp = listed.stamp;
  block->push_back(listed.is_set ? 1 : 0);
  AppendVarint(block, stamp.revision - before->revision);
  AppendVarint(block, static_cast<uint64_t>(stamp.ms - before->ms));
  AppendVarint(block, stamp.bytes - before->bytes);
  AppendVarint(block, listed.previous == 0 ? 0 : stamp.revision - listed.previous);
  AppendLengthPrefixed(block, listed.name);
  *before = stamp;
}

Status ParseTimeBlock(std::string_view block, std::vector<Listed>* changes) {
  changes->clear();
  ByteReader in(block);
  uint8_t format;
  if (!in.ReadByte(&format) || in.empty()) return Status::Corruption("an empty time block");
  if (format != kRecordFormat) return Status::Unsupported("a time block of a newer format");
  Listed listed;
  while (!in.empty()) {
    uint8_t is_set;
    uint64_t revision;
    uint64_t ms;
    uint64_t bytes;
    uint64_t back;
    if (!in.ReadByte(&is_set) || !in.ReadVarint(&revision) || !in.ReadVarint(&ms) ||
        ms > static_cast<uint64_t>(INT64_MAX - listed.stamp.ms) || !in.ReadVarint(&bytes) ||
        !in.ReadVarint(&back) || !in.ReadLengthPrefixed(&listed.name)) {
      return Status::Corruption("a time block is damaged");
    }
    listed.stamp.revision += revision;
    listed.stamp.ms += static_cast<int64_t>(ms);
    listed.stamp.bytes += bytes;
    listed.previous = back == 0 ? 0 : listed.stamp.revision - back;
    listed.is_set = is_set != 0;
    changes->push_back(listed);
  }
  return Status::Ok();
}

Status ReadTimeBlockAt(storage::StoreIterator* records, uint32_t id, std::vector<Listed>* changes) {
  changes->clear();
  if (!records->Valid()) return records->status();
  if (!records->key().starts_with(HistoryPrefix(kTimeKind, id))) return Status::Ok();
  return ParseTimeBlock(records->value(), changes);
}

void TimeBlockWriter::Add(const Listed& change) {
  AppendListed(&block_, change, &last_);
  if (block_.size() >= kTimeBlockBytes) EndBlock();
}

void TimeBlockWriter::EndBlock() {
  if (block_.empty()) return;
  number_ = last_.revision == last_named_ ? number_ + 1 : 0;
  last_named_ = last_.revision;
  batch_->Put(TimeKey(id_, last_.revision, number_), block_);
  block_.clear();
}

void PutHead(storage::StoreBatch* batch, uint32_t id, const Stamp& stamp) {
  std::string block;
  Stamp before;
  AppendListed(&block, {stamp, 0, false, {}}, &before);
  batch->Put(TimeKey(id, 0), block);
}

Result<Stamp> ReadEnd(storage::StoreIterator* records, uint32_t id) {
  records->SeekBefore(HistoryPrefix(kTimeKind, id + 1));
  std::vector<Listed> changes;
  RETURN_IF_ERROR(ReadTimeBlockAt(records, id, &changes));
  return changes.empty() ? Stamp() : changes.back().stamp;
}

Result<Stamp> ReadHead(storage::StoreIterator* records, uint32_t id) {
  const std::string key = TimeKey(id, 0);
  records->Seek(key);
  std::vector<Listed> changes;
  RETURN_IF_ERROR(ReadTimeBlockAt(records, id, &changes));
  return changes.empty() || records->key() != key ? Stamp() : changes.back().stamp;
}

Result<std::optional<Stamp>> FindLastEarly(storage::StoreIterator* records, uint32_t id,
                                           absl::FunctionRef<bool(const Stamp&)> is_early) {
  const Result<Stamp> end = ReadEnd(records, id);
  RETURN_IF_ERROR(end.status());
  std::optional<Stamp> found;
  std::vector<Listed> changes;
  // Blocks whose keys have a revision from `low` to `high` are still in question. The first one is
  // looked at first: often nothing is early.
  uint64_t low = 0;
  for (uint64_t high = end.value().revision, at = 0; low <= high; at = low + (high - low) / 2) {
    records->Seek(TimeKey(id, at));
    RETURN_IF_ERROR(ReadTimeBlockAt(records, id, &changes));
    const auto late = std::ranges::partition_point(changes, is_early, &Listed::stamp);
    if (late == changes.begin()) {
      if (at == low) break;
      high = at - 1;
      continue;
    }
    found = std::prev(late)->stamp;
    if (late != changes.end()) break;
    low = std::max(at, found->revision) + 1;
  }
  return found;
}

size_t PastWriter::Add(const Effect& effect) {
  Gathered& gathered = histories_[effect.history.id];
  if (!effect.history.has_past) {
    gathered.last = {effect.meta.revision, effect.history.ms, 0};
    return 0;
  }
  gathered.list.Add(effect);
  return sizeof(Change) + BytesOf(effect.key, effect.record);
}

Status PastWriter::Write(storage::Store* store, storage::StoreBatch* batch) {
  for (auto& [id, gathered] : histories_) {
    const std::vector<Change>& changes = gathered.list.changes();
    if (changes.empty()) {
      PutHead(batch, id, gathered.last);
      continue;
    }
    const Result<Stamp> end = ReadEnd(store->NewIterator().get(), id);
    RETURN_IF_ERROR(end.status());
    PutPastRecords(id, changes, batch);
    PutTimeBlocks(id, changes, end.value(), batch);
  }
  histories_.clear();
  return Status::Ok();
}

}  // namespace holdfast::data
