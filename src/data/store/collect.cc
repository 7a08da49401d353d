#include "data/store/collect.h"

#include <algorithm>
#include <memory>
#include <string_view>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"

namespace holdfast::data {
namespace {

// The kinds that take most of a store's bytes.
constexpr std::string_view kLargeKinds = "emrx";

// A key before all records of this kind, slot and database, and behind all that come before those.
std::string PlaceBegin(char kind, uint32_t slot, uint32_t database) {
  if (slot >= kSlots) return std::string(1, static_cast<char>(kind + 1));
  std::string key(1, kind);
  AppendFixed16BE(&key, static_cast<uint16_t>(slot));
  AppendFixed32BE(&key, database);
  return key;
}

// The same without a database.
std::string SlotBegin(char kind, uint32_t slot) {
  std::string key = PlaceBegin(kind, slot, 0);
  if (key.size() > 1) key.resize(key.size() - sizeof(uint32_t));
  return key;
}

// The first key at which the records from `begin` on exceed `max_bytes`, or `limit`. It is long
// enough to divide the items of one list.
std::string EndOfPiece(storage::Store* store, const std::string& begin, const std::string& limit,
                       uint64_t max_bytes) {
  constexpr size_t kKeyBytes = 24;
  const auto is_enough = [&](const std::string& end) {
    return end >= limit || (end > begin && store->ApproximateBytes(begin, end) > max_bytes);
  };
  std::string end(kKeyBytes, '\xff');
  for (char& byte : end) {
    for (int bit = 0x80; bit > 0; bit >>= 1) {
      byte = static_cast<char>(byte ^ bit);
      if (!is_enough(end)) byte = static_cast<char>(byte ^ bit);
    }
  }
  return std::min(end, limit);
}

// The kinds of records that a garbage record stands for, in their order.
std::string KindsOfGarbage(std::string_view value) {
  std::string kinds(value.contains('n') ? "" : kElementRecords);
  for (const char kind : {kRunRecords, 'x'}) {
    if (value.contains(kind)) kinds.push_back(kind);
  }
  return kinds;
}

// Moves a bound on until it is no record's key, as Store::CompactRange requires.
Status AvoidRecords(storage::Store* store, std::string* bound) {
  std::string value;
  Status status;
  bool has_body = false;
  while ((status = store->GetHead(*bound, &value, &has_body)).ok()) bound->push_back('\0');
  return status.code() == Code::kNotFound ? Status::Ok() : status;
}

}  // namespace

DeadRecordCollector::DeadRecordCollector(uint16_t first_slot, uint16_t last_slot,
                                         const DatabaseMap& live)
    : first_slot_(first_slot),
      last_slot_(last_slot),
      live_(live),
      position_(PlaceBegin(kKindsOfDatabases[0], first_slot, 0)) {
  CHECK(first_slot <= last_slot);
}

bool DeadRecordCollector::IsLive(uint32_t database) const {
  return !live_.WasIssued(database) || live_.IsLive(database);
}

bool DeadRecordCollector::NextKind() {
  if (++kind_ == kKindsOfDatabases.size()) return false;
  position_ = PlaceBegin(kKindsOfDatabases[kind_], first_slot_, 0);
  return true;
}

Result<bool> DeadRecordCollector::Step(storage::Store* store, size_t max_records) {
  CHECK(max_records > 0 && !done_);
  storage::StoreBatch batch;
  const std::unique_ptr<storage::StoreIterator> records = store->NewHeadIterator();
  records->Seek(position_);
  for (size_t looked_at = 0; looked_at < max_records && !done_; ++looked_at) {
    const char kind = kKindsOfDatabases[kind_];
    if (!records->Valid() || records->key()[0] != kind) {
      RETURN_IF_ERROR(records->status());
      done_ = !NextKind();
      if (!done_) records->Seek(position_);
      continue;
    }
    if (records->key().size() < kMetaKeyPrefix) {
      return Status::Corruption("store holds a record with a damaged key");
    }
    const uint32_t slot = LoadFixed16BE(records->key().data() + 1);
    const uint32_t database = LoadFixed32BE(records->key().data() + 3);
    if (slot > last_slot_) {
      done_ = !NextKind();
      if (!done_) records->Seek(position_);
      continue;
    }
    if (!IsLive(database)) {
      batch.Delete(records->key());
      records->Next();
      continue;
    }
    // Skips the whole database, to the next one of the slot or to the next slot.
    records->Seek(database < UINT32_MAX ? PlaceBegin(kind, slot, database + 1)
                                        : PlaceBegin(kind, slot + 1, 0));
  }
  RETURN_IF_ERROR(records->status());
  // Expiries are the last records of a store, so that there may be nothing behind them.
  if (!done_) {
    position_ = records->Valid() ? std::string(records->key())
                                 : PlaceBegin(kKindsOfDatabases[kind_], kSlots, 0);
  }
  if (batch.changes() > 0) RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
  deleted_ += batch.changes();
  return done_;
}

size_t GarbageCollector::DeleteAll(storage::StoreIterator* records, const std::string& prefix,
                                   size_t left, storage::StoreBatch* batch) {
  records->Seek(element_position_.starts_with(prefix) ? element_position_ : prefix);
  for (; left > 0 && records->Valid() && records->key().starts_with(prefix); --left) {
    batch->Delete(records->key());
    deleted_bytes_ += records->key().size() + records->value().size();
    records->Next();
  }
  return left;
}

Result<bool> GarbageCollector::Step(storage::Store* store, size_t max_records) {
  CHECK(max_records > 0);
  storage::StoreBatch batch;
  const std::unique_ptr<storage::StoreIterator> garbage = store->NewHeadIterator();
  const std::unique_ptr<storage::StoreIterator> elements = store->NewHeadIterator();
  size_t left = max_records;
  for (garbage->Seek(garbage_position_); left > 0; garbage->Next(), element_position_.clear()) {
    if (!garbage->Valid() || garbage->key()[0] != 'g') break;
    uint16_t slot;
    uint32_t database;
    uint64_t generation;
    if (!ParseGarbageKey(garbage->key(), &slot, &database, &generation)) {
      return Status::Corruption("store holds a record with a damaged key");
    }
    // A database may have been flushed since the last step, and its garbage collected with it.
    if (garbage->key() != garbage_position_) element_position_.clear();
    garbage_position_ = garbage->key();
    std::string prefix = garbage_position_;
    for (const char kind : KindsOfGarbage(garbage->value())) {
      // The last step has deleted all of the kinds before the one that it came to.
      if (left == 0 || (!element_position_.empty() && kind < element_position_[0])) continue;
      prefix[0] = kind;
      left = DeleteAll(elements.get(), prefix, left, &batch);
    }
    RETURN_IF_ERROR(elements->status());
    if (left == 0) {
      element_position_ = elements->Valid() && elements->key().starts_with(prefix)
                              ? std::string(elements->key())
                              : prefix + '\xff';
      break;
    }
    // All of its elements are deleted in this batch, or were deleted before.
    batch.Delete(garbage->key());
    --left;
  }
  RETURN_IF_ERROR(garbage->status());
  if (batch.changes() > 0) RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
  return left > 0;
}

StoreCompactor::StoreCompactor(uint16_t first_slot, uint16_t last_slot)
    : first_slot_(first_slot),
      end_slot_(uint32_t{last_slot} + 1),
      position_(SlotBegin(kLargeKinds[0], first_slot)) {
  CHECK(first_slot <= last_slot);
}

Result<bool> StoreCompactor::Step(storage::Store* store, uint64_t max_bytes) {
  CHECK(max_bytes > 0 && kind_ < kLargeKinds.size());
  const std::string limit = SlotBegin(kLargeKinds[kind_], end_slot_);
  RETURN_IF_ERROR(AvoidRecords(store, &position_));
  std::string end = EndOfPiece(store, position_, limit, max_bytes);
  RETURN_IF_ERROR(AvoidRecords(store, &end));
  RETURN_IF_ERROR(store->CompactRange(position_, end));
  position_ = end;
  if (end >= limit && ++kind_ < kLargeKinds.size())
    position_ = SlotBegin(kLargeKinds[kind_], first_slot_);
  return kind_ == kLargeKinds.size();
}

}  // namespace holdfast::data
