#include "data/store/persist.h"

#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/history/past_record.h"
#include "data/receipt_blocks.h"
#include "data/store/coalescer.h"
#include "data/store/element_walk.h"
#include "data/store/list_items.h"
#include "data/store/value_pieces.h"

namespace holdfast::data {
namespace {

// Every meta record's key is in [kMetaBegin, kMetaEnd).
constexpr std::string_view kMetaBegin = "m";
constexpr std::string_view kMetaEnd = "n";
// The same for garbage records.
constexpr std::string_view kGarbageBegin = "g";
constexpr std::string_view kGarbageEnd = "h";

// Reads a system record into `*value`; false when there is none.
Result<bool> GetSystem(storage::Store* store, std::string_view name, std::string* value) {
  Status status = store->Get(name, value);
  if (status.ok()) return true;
  if (status.code() == Code::kNotFound) return false;
  return status;
}

}  // namespace

Result<uint64_t> ReadRevision(storage::Store* store) {
  std::string value;
  Result<bool> found = GetSystem(store, kRevisionRecord, &value);
  if (!found.ok()) return found.status();
  uint64_t revision = 0;
  if (found.value()) RETURN_IF_ERROR(DecodeRevision(value, &revision));
  return revision;
}

Status DecodeRevision(std::string_view bytes, uint64_t* revision) {
  ByteReader in(bytes);
  uint8_t format;
  if (!in.ReadByte(&format)) return Status::Corruption("empty revision record");
  if (format != kRecordFormat) return Status::Unsupported("revision record of a newer format");
  if (!in.ReadFixed64(revision) || !in.empty()) {
    return Status::Corruption("revision record is damaged");
  }
  return Status::Ok();
}

Result<int64_t> ReadAhead(storage::Store* store) {
  std::string value;
  const Result<bool> found = GetSystem(store, kAheadRecord, &value);
  RETURN_IF_ERROR(found.status());
  int64_t ms = 0;
  if (found.value()) RETURN_IF_ERROR(DecodeAhead(value, &ms));
  return ms;
}

Status WriteAhead(storage::Store* store, int64_t ms) {
  std::string value(1, static_cast<char>(kRecordFormat));
  AppendFixed64(&value, static_cast<uint64_t>(ms));
  storage::StoreBatch batch;
  batch.Put(kAheadRecord, value);
  return store->Write(batch, /*sync=*/true);
}

Status DecodeAhead(std::string_view bytes, int64_t* ms) {
  ByteReader in(bytes);
  uint8_t format;
  uint64_t value;
  if (!in.ReadByte(&format)) return Status::Corruption("empty record of a store's clock");
  if (format != kRecordFormat) return Status::Unsupported("a store's clock of a newer format");
  if (!in.ReadFixed64(&value) || !in.empty()) {
    return Status::Corruption("the record of a store's clock is damaged");
  }
  *ms = static_cast<int64_t>(value);
  return Status::Ok();
}

void AppendJob(PersistJob* job, PersistJob next) {
  CHECK(next.folded.changes == nullptr);
  job->bytes += next.bytes;
  job->load += next.load;
  job->applied_index = next.applied_index;
  job->applied_term = next.applied_term;
  if (next.membership != nullptr) job->membership = std::move(next.membership);
  if (next.terms != nullptr) job->terms = std::move(next.terms);
  for (auto& payload : next.payloads) job->payloads.push_back(std::move(payload));
  job->positions.insert(job->positions.end(), next.positions.begin(), next.positions.end());
}

PersistJob TakeUpTo(PersistJob* job, const AppliedState& at) {
  CHECK(at.index <= job->applied_index && job->positions.size() == job->payloads.size());
  CHECK_MSG(at.index >= job->folded.last_index, "folded entries can't be told apart");
  PersistJob taken;
  taken.folded = std::exchange(job->folded, {});
  taken.bytes = taken.folded.payload_bytes;
  size_t count = 0;
  while (count < job->positions.size() && job->positions[count].index <= at.index) {
    taken.bytes += job->payloads[count++]->size();
  }
  const auto end = static_cast<ptrdiff_t>(count);
  taken.payloads.assign(job->payloads.begin(), job->payloads.begin() + end);
  taken.positions.assign(job->positions.begin(), job->positions.begin() + end);
  taken.applied_index = at.index;
  taken.applied_term = at.term;
  taken.membership = job->membership;
  taken.terms = job->terms;
  // What each entry counts isn't kept.
  taken.load = std::min(taken.bytes, job->load);
  job->payloads.erase(job->payloads.begin(), job->payloads.begin() + end);
  job->positions.erase(job->positions.begin(), job->positions.begin() + end);
  job->bytes -= taken.bytes;
  job->load -= taken.load;
  return taken;
}

Status FoldEntries(storage::Store* store, PersistJob* job) {
  CHECK(job->positions.size() == job->payloads.size());
  FoldedEntries& folded = job->folded;
  if (folded.changes == nullptr) folded.changes = std::make_shared<Coalescer>(store);
  CHECK_MSG(folded.changes->store() == store, "entries are folded for another store");
  size_t count = 0;
  for (; count < job->payloads.size() && folded.batch_bytes < job->batch_bytes; ++count) {
    RETURN_IF_ERROR(folded.changes->Fold(job->payloads[count]));
    folded.last_index = job->positions[count].index;
    folded.payload_bytes += job->payloads[count]->size();
    folded.batch_bytes = folded.changes->memory_bytes();
  }
  const auto end = static_cast<ptrdiff_t>(count);
  job->payloads.erase(job->payloads.begin(), job->payloads.begin() + end);
  job->positions.erase(job->positions.begin(), job->positions.begin() + end);
  return Status::Ok();
}

Status PersistEntries(storage::Store* store, const PersistJob& job, bool sync,
                      PersistStats* stats) {
  CHECK(job.positions.empty() || job.positions.size() == job.payloads.size());
  std::optional<Coalescer> fresh;
  Coalescer& coalescer = job.folded.changes != nullptr ? *job.folded.changes : fresh.emplace(store);
  CHECK_MSG(coalescer.store() == store && coalescer.stats().batches == 0,
            "folded entries are written to another store, or twice");
  for (size_t i = 0; i < job.payloads.size(); ++i) {
    CHECK(job.payloads[i] != nullptr);
    RETURN_IF_ERROR(ForEachEffect(
        *job.payloads[i], [&coalescer](const Effect& effect) { return coalescer.Add(effect); }));
    RETURN_IF_ERROR(coalescer.AddParts(*job.payloads[i]));
    // The last batch carries the job's own position, and the sync that covers the earlier ones.
    if (!job.positions.empty() && i + 1 < job.payloads.size() && coalescer.IsFull(job)) {
      RETURN_IF_ERROR(coalescer.Write(job.positions[i], job, /*sync=*/false));
    }
  }
  RETURN_IF_ERROR(coalescer.Write({job.applied_index, job.applied_term}, job, sync));
  if (stats != nullptr) {
    const PersistStats& added = coalescer.stats();
    ++stats->jobs;
    stats->batches += added.batches;
    stats->effects += added.effects;
    stats->records_written += added.records_written;
    stats->records_deleted += added.records_deleted;
    stats->records_skipped += added.records_skipped;
    stats->removed += added.removed;
    stats->base_reads += added.base_reads;
    stats->bytes_written += added.bytes_written;
    stats->max_revision = std::max(stats->max_revision, added.max_revision);
  }
  return Status::Ok();
}

std::string EncodeApplied(const AppliedState& applied) {
  std::string out(1, static_cast<char>(kRecordFormat));
  AppendFixed64(&out, applied.index);
  AppendFixed64(&out, applied.term);
  return out;
}

Status DecodeApplied(std::string_view bytes, AppliedState* applied) {
  ByteReader in(bytes);
  uint8_t format;
  if (!in.ReadByte(&format)) return Status::Corruption("empty applied record");
  if (format != kRecordFormat) return Status::Unsupported("applied record of a newer format");
  if (!in.ReadFixed64(&applied->index) || !in.ReadFixed64(&applied->term) || !in.empty()) {
    return Status::Corruption("applied record is damaged");
  }
  return Status::Ok();
}

Result<AppliedState> ReadApplied(storage::Store* store) {
  std::string value;
  Result<bool> found = GetSystem(store, kAppliedRecord, &value);
  if (!found.ok()) return found.status();
  AppliedState applied;
  if (!found.value()) return applied;
  Status status = DecodeApplied(value, &applied);
  if (!status.ok()) return status;
  return applied;
}

Result<std::string> ReadMembership(storage::Store* store) {
  std::string value;
  Result<bool> found = GetSystem(store, kMembershipRecord, &value);
  if (!found.ok()) return found.status();
  return found.value() ? value : std::string();
}

Result<std::string> ReadTerms(storage::Store* store) {
  std::string value;
  Result<bool> found = GetSystem(store, kTermsRecord, &value);
  if (!found.ok()) return found.status();
  return found.value() ? value : std::string();
}

Result<std::vector<Place>> ReadJoined(storage::Store* store) {
  std::vector<Place> places;
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  records->Seek(kJoinedRecords);
  for (; records->Valid() && records->key().starts_with(kJoinedRecords); records->Next()) {
    const std::string_view partition = records->key().substr(kJoinedRecords.size());
    if (partition.size() != sizeof(uint32_t)) {
      return Status::Corruption("the record of a transaction's part is damaged");
    }
    AppliedState entry;
    RETURN_IF_ERROR(DecodeApplied(records->value(), &entry));
    places.push_back({LoadFixed32BE(partition.data()), entry.term, entry.index, /*joined=*/true});
  }
  RETURN_IF_ERROR(records->status());
  return places;
}

Status ForgetJoined(storage::Store* store) {
  storage::StoreBatch batch;
  RETURN_IF_ERROR(store->Scan(kJoinedRecords, "", [&batch](std::string_view key, std::string_view) {
    if (!key.starts_with(kJoinedRecords)) return false;
    batch.Delete(key);
    return true;
  }));
  return batch.changes() == 0 ? Status::Ok() : store->Write(batch, /*sync=*/true);
}

Status WriteLeft(storage::Store* store, const AppliedState& applied, std::string_view membership,
                 uint64_t removed_at) {
  std::string left(1, '\1');
  AppendFixed64(&left, removed_at);
  storage::StoreBatch batch;
  batch.Put(kAppliedRecord, EncodeApplied(applied));
  batch.Put(kMembershipRecord, membership);
  batch.Put(kLeftRecord, left);
  return store->Write(batch, /*sync=*/true);
}

Result<uint64_t> ReadLeft(storage::Store* store) {
  std::string value;
  const Result<bool> found = GetSystem(store, kLeftRecord, &value);
  RETURN_IF_ERROR(found.status());
  if (!found.value()) return uint64_t{0};
  if (value.size() != 1 + sizeof(uint64_t) || value[0] != 1) {
    return Status::Corruption("the record of a group that was left is damaged");
  }
  return LoadFixed64(value.data() + 1);
}

namespace {

// Adds when elements of the collection expire. `prefix`: what their expiry records begin with.
Status ReadExpiries(storage::StoreIterator* records, const std::string& prefix,
                    const CollectionOptions& options, Collection* collection) {
  for (records->Seek(prefix); records->Valid() && records->key().starts_with(prefix);
       records->Next()) {
    const std::string_view element = records->key().substr(prefix.size());
    int64_t at_ms;
    if (!DecodeExpiry(records->value(), &at_ms) || !collection->Contains(element)) {
      return Status::Corruption("store holds a damaged expiry of an element");
    }
    collection->SetExpiry(element, at_ms, options);
  }
  return records->status();
}

Status ReadList(ElementWalk* items, const ListRead& read, StoredRecord* record) {
  auto list = std::make_unique<ListObject>();
  RETURN_IF_ERROR(ReadListEnds(items, read, list.get()));
  record->collection = std::move(list);
  return Status::Ok();
}

Status ReadMiddle(storage::Store* store, const ListRead& read, StoredRecord* record) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  CHECK(ParseMetaKey(record->key, &slot, &database, &name));
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  // Even a list with a middle may have been small when the store last got it.
  ElementForms forms{.has_runs = true};
  records->Seek(record->key);
  if (records->Valid() && records->key() == record->key) {
    Meta meta;
    std::string_view head;
    std::optional<ValuePieces> pieces;
    RETURN_IF_ERROR(ParseStoredMeta(records->value(), &meta, &head, &pieces));
    if (meta.created == read.generation) forms = FormsOf(records->value());
  }
  std::string prefix;
  AppendElementPrefix(&prefix, slot, database, read.generation);
  ElementWalk items(records.get(), prefix, forms);
  return ReadList(&items, read, record);
}

// The elements of the collection whose meta record this is, or the whole record of a value in
// pieces; nothing when it is another value. The meta record is read again, with the elements, from
// one state of the store: the persister may write to the store meanwhile.
Status ReadElements(storage::Store* store, const CollectionOptions& options, const ListRead& list,
                    StoredRecord* record) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  Meta meta;
  std::string_view head;
  if (!ParseMetaKey(record->key, &slot, &database, &name)) {
    return Status::Corruption("a record with a damaged key");
  }
  std::optional<ValuePieces> pieces;
  RETURN_IF_ERROR(ParseStoredMeta(*record->value, &meta, &head, &pieces));
  if (!HasElements(meta.type) && !pieces.has_value()) return Status::Ok();
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  records->Seek(record->key);
  if (!records->Valid() || records->key() != record->key) {
    record->value.reset();
    return records->status();
  }
  record->value = records->value();
  RETURN_IF_ERROR(ParseStoredMeta(*record->value, &meta, &head, &pieces));
  if (pieces.has_value()) {
    std::string whole;
    whole.reserve(record->value->size() + pieces->size);
    AppendMeta(&whole, meta);
    RETURN_IF_ERROR(ReadPieces(records.get(), slot, database, *pieces, &whole));
    record->value = std::move(whole);
    return Status::Ok();
  }
  if (!HasElements(meta.type)) return Status::Ok();
  RETURN_IF_ERROR(CheckHead(meta.type, head));
  std::unique_ptr<Collection> collection = NewCollection(meta.type, options);
  collection->SetHead(head);
  std::string prefix;
  AppendElementPrefix(&prefix, slot, database, meta.created);
  ElementWalk elements(records.get(), prefix, FormsOf(*record->value));
  std::string without_elements;
  AppendStoredMeta(&without_elements, meta, head, {});
  const size_t head_bytes = head.size();
  record->value = std::move(without_elements);
  head = std::string_view(*record->value).substr(record->value->size() - head_bytes);
  if (meta.type == ObjectType::kList && list.front < kAllItems) {
    ListRead ends = list;
    CHECK(DecodeCount(head, &ends.middle.count));
    return ReadList(&elements, ends, record);
  }
  for (elements.Seek(); elements.Valid(); elements.Next()) {
    RETURN_IF_ERROR(CheckElement(meta.type, elements.name(), elements.value()));
    collection->Put(elements.name(), elements.value(), options);
  }
  RETURN_IF_ERROR(elements.status());
  if (SomeExpire(meta.type, head)) {
    prefix.clear();
    AppendExpiryPrefix(&prefix, slot, database, meta.created);
    RETURN_IF_ERROR(ReadExpiries(records.get(), prefix, options, collection.get()));
  }
  if (collection->Head() != head) {
    return Status::Corruption("a collection's elements are not those that it had");
  }
  record->collection = std::move(collection);
  return Status::Ok();
}

}  // namespace

Status ReadRecords(storage::Store* store, const std::vector<std::string>& keys,
                   const CollectionOptions& options, std::vector<StoredRecord>* records,
                   const ListRead& lists) {
  for (const std::string& key : keys) {
    if (lists.middle.count > 0) {
      StoredRecord& middle = records->emplace_back(key);
      middle.status = ReadMiddle(store, lists, &middle);
      continue;
    }
    StoredRecord record{key, std::string(), nullptr, {}};
    const Status status = store->Get(key, &*record.value);
    if (status.code() == Code::kNotFound) {
      record.value.reset();
    } else if (!status.ok()) {
      return status;
    } else {
      record.status = ReadElements(store, options, lists, &record);
    }
    records->push_back(std::move(record));
  }
  return Status::Ok();
}

std::string EncodeStoreIdentity(uint64_t node_id, uint32_t partition) {
  std::string out(1, static_cast<char>(kRecordFormat));
  AppendFixed64(&out, node_id);
  AppendFixed32(&out, partition);
  return out;
}

Status DecodeStoreIdentity(std::string_view bytes, uint64_t* node_id, uint32_t* partition) {
  ByteReader in(bytes);
  uint8_t format;
  if (!in.ReadByte(&format)) return Status::Corruption("store has an empty identity record");
  if (format != kRecordFormat && format != kStoreFormat) {
    return Status::Unsupported("store is of format " + std::to_string(format) +
                               "; this holdfast reads up to format " +
                               std::to_string(kStoreFormat));
  }
  if (!in.ReadFixed64(node_id) || !in.ReadFixed32(partition) || !in.empty()) {
    return Status::Corruption("store has a damaged identity record");
  }
  return Status::Ok();
}

Status CheckOrWriteIdentity(storage::Store* store, uint64_t node_id, uint32_t partition) {
  std::string value;
  Result<bool> found = GetSystem(store, kIdentityRecord, &value);
  if (!found.ok()) return found.status();
  if (!found.value()) {
    bool empty = true;
    RETURN_IF_ERROR(store->Scan("", "", [&empty](std::string_view, std::string_view) {
      empty = false;
      return false;
    }));
    if (!empty) return Status::Corruption("store holds records but no identity record");
    storage::StoreBatch batch;
    batch.Put(kIdentityRecord, EncodeStoreIdentity(node_id, partition));
    return store->Write(batch, /*sync=*/true);
  }
  uint64_t stored_node;
  uint32_t stored_partition;
  RETURN_IF_ERROR(DecodeStoreIdentity(value, &stored_node, &stored_partition));
  if (stored_node != node_id) {
    return Status::Unsupported("store belongs to node " + std::to_string(stored_node) +
                               ", not to this node " + std::to_string(node_id));
  }
  if (stored_partition != partition) {
    return Status::Unsupported("store is partition " + std::to_string(stored_partition) +
                               ", not partition " + std::to_string(partition));
  }
  return Status::Ok();
}

Result<DatabaseMap> ReadDatabases(storage::Store* store) {
  std::string databases;
  Result<bool> found = GetSystem(store, kDatabasesRecord, &databases);
  if (!found.ok()) return found.status();
  DatabaseMap map = DatabaseMap::Initial();
  if (found.value()) RETURN_IF_ERROR(ParseDatabaseMap(databases, &map));
  return map;
}

namespace {

// Slot by slot, so that the keyspace knows how full it is before it takes the next keys, and needs
// to find only few of them by their generations.
Status LoadKeys(storage::Store* store, Keyspace* keyspace, LoadStats* loaded) {
  using Records = std::unique_ptr<storage::StoreIterator>;
  const Records element_records = store->NewIterator();
  ElementWalk elements(element_records.get());
  const Records expiries = store->NewIterator();
  elements.Seek();
  expiries->Seek("x");
  const auto count = [loaded](std::string_view key, std::string_view value) {
    ++loaded->records;
    loaded->bytes += key.size() + value.size();
  };
  const auto load = [&](auto* records, const std::string& end, auto take) {
    for (; records->Valid() && records->key() < end; records->Next()) {
      count(records->key(), records->value());
      RETURN_IF_ERROR((keyspace->*take)(records->key(), records->value()));
    }
    return records->status();
  };
  const auto finish = [&](const std::string& elements_end, const std::string& expiries_end) {
    RETURN_IF_ERROR(load(&elements, elements_end, &Keyspace::LoadElement));
    RETURN_IF_ERROR(load(expiries.get(), expiries_end, &Keyspace::LoadExpiry));
    return keyspace->FinishLoad();
  };
  std::string slot;  // as the keys of records have it
  Status status;
  RETURN_IF_ERROR(
      store->Scan(kMetaBegin, kMetaEnd, [&](std::string_view key, std::string_view value) {
        if (const std::string_view next = key.substr(1, sizeof(uint16_t)); next != slot) {
          slot = next;
          status = finish('e' + slot, 'x' + slot);
        }
        count(key, value);
        bool dead = false;
        if (status.ok()) status = keyspace->Load(key, value, &dead);
        if (dead) ++loaded->dead_records;
        return status.ok();
      }));
  RETURN_IF_ERROR(status);
  RETURN_IF_ERROR(finish("f", "y"));
  return store->Scan(kGarbageBegin, kGarbageEnd, [keyspace](std::string_view, std::string_view) {
    keyspace->LoadGarbage();
    return false;
  });
}

}  // namespace

Status LoadKeyspace(storage::Store* store, Keyspace* keyspace, LoadStats* stats) {
  std::string databases;
  Result<bool> found = GetSystem(store, kDatabasesRecord, &databases);
  if (!found.ok()) return found.status();
  if (found.value()) RETURN_IF_ERROR(keyspace->LoadDatabases(databases));
  Result<uint64_t> revision = ReadRevision(store);
  if (!revision.ok()) return revision.status();
  keyspace->LoadRevision(revision.value());
  const Result<int64_t> ahead_ms = ReadAhead(store);
  RETURN_IF_ERROR(ahead_ms.status());
  keyspace->set_ahead_ms(ahead_ms.value());
  LoadStats loaded;
  RETURN_IF_ERROR(LoadKeys(store, keyspace, &loaded));
  RETURN_IF_ERROR(LoadReceipts(store, keyspace));
  for (const History& history : keyspace->map().histories.all) {
    const Result<Stamp> end = ReadEnd(store->NewIterator().get(), history.id);
    RETURN_IF_ERROR(end.status());
    keyspace->loaded_ends[history.id] = end.value();
  }
  if (stats != nullptr) {
    stats->records += loaded.records;
    stats->dead_records += loaded.dead_records;
    stats->bytes += loaded.bytes;
  }
  return Status::Ok();
}

}  // namespace holdfast::data
