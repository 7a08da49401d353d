// What a persist job does to the records of collections; see data/store/coalescer.h.
#include <map>

#include "base/bytes.h"
#include "data/store/coalescer.h"

namespace holdfast::data {
namespace {

// The heads of these types begin with the number of element records.
std::optional<uint64_t> SizeAfter(const Effect& effect) {
  const ObjectType type = effect.meta.type;
  const bool is_counted =
      type == ObjectType::kList || type == ObjectType::kSortedSet || ElementsMayExpire(type);
  uint64_t size;
  if (!is_counted || !ByteReader(effect.value).ReadVarint(&size)) return std::nullopt;
  return size;
}

// Whether each element that the effect puts is a new one, given that it has added so many.
bool PutsOnlyNew(const Effect& effect, uint64_t added) {
  uint64_t puts = 0;
  bool deletes = false;
  const auto count = [&](const ElementChange& change) {
    deletes |= change.is_delete;
    if (!change.expire_at_ms.has_value()) ++puts;
    return Status::Ok();
  };
  return ForEachChange(effect.changes, count).ok() && !deletes && puts == added;
}

}  // namespace

uint32_t Coalescer::CollectionOf(const Effect& effect) {
  const auto [it, fresh] = collection_places_.try_emplace(
      {effect.slot, effect.database, effect.meta.created}, collections_.size() + 1);
  if (fresh) collections_.emplace_back();
  return it->second;
}

void Coalescer::AddHead(const Effect& effect, Changed* collection) {
  constexpr size_t kRoomToGrow = 8;
  char meta[kMostMetaBytes];
  char* const meta_end = PutMeta(meta, effect.meta);
  const size_t size = static_cast<size_t>(meta_end - meta) + effect.value.size();
  std::span<char>& head = collection->head;
  if (size > head.size()) {
    head = {static_cast<char*>(kept_.allocate(size + kRoomToGrow, /*alignment=*/1)),
            size + kRoomToGrow};
  }
  effect.value.copy(std::copy(meta, meta_end, head.data()), effect.value.size());
  collection->size = SizeAfter(effect);
  Add(Change{.record_key = effect.record_key,
             .record = {head.data(), size},
             .database = effect.database,
             .is_kept = true});
}

Status Coalescer::AddElements(const Effect& effect) {
  const uint32_t number = CollectionOf(effect);
  Changed& collection = collections_[number - 1];
  // An effect that keeps the revision, and so the version, is marked as raw.
  const bool creates = collection.head.empty() && effect.meta.version == 1 &&
                       effect.meta.revision == effect.meta.created && !effect.meta.raw;
  const uint64_t before = creates ? 0 : collection.size.value_or(UINT64_MAX);
  AddHead(effect, &collection);
  const uint64_t after = collection.size.value_or(0);
  const bool are_new = after > before && PutsOnlyNew(effect, after - before);
  collection.is_new |= creates && are_new;
  return ForEachChange(effect.changes, [&](const ElementChange& one) {
    Change change{
        {}, one.value, effect.database, one.is_delete, number, are_new || collection.is_new};
    std::string& key = waiting_keys_[waiting_count_];
    key.clear();
    if (one.expire_at_ms.has_value()) {
      AppendExpiryPrefix(&key, effect.slot, effect.database, effect.meta.created);
      collection.has_expiries = true;
      change.deleted = *one.expire_at_ms == 0;
      change.is_new = collection.is_new;
      change.is_kept = true;
      if (!change.deleted) change.record = Keep(EncodeExpiry(*one.expire_at_ms));
    } else {
      AppendElementPrefix(&key, effect.slot, effect.database, effect.meta.created);
    }
    change.record_key = key.append(one.element);
    Add(change);
    return Status::Ok();
  });
}

// None of the batch's changes of its elements is written: what the store has of them is garbage.
void Coalescer::AddRemoved(const Effect& effect) {
  Add(Change{effect.record_key, {}, effect.database, /*deleted=*/true});
  Changed& collection = collections_[CollectionOf(effect) - 1];
  collection.is_removed = true;
  if (collection.is_new) return;
  ++stats_.removed;
  std::string key;
  AppendGarbageKey(&key, effect.slot, effect.database, effect.meta.created);
  const bool has_expiries = effect.has_expiries || collection.has_expiries;
  Add(Change{Keep(key), has_expiries ? kGarbageWithExpiries : kGarbageValue, effect.database});
}

const std::vector<uint32_t>& Coalescer::ElementsOf(const std::string& prefix) {
  for (; listed_ < records_.size(); ++listed_) {
    const std::string_view key = records_[listed_].record_key;
    if (!key.starts_with('e') && !key.starts_with('x')) continue;
    elements_[std::string(key.substr(0, prefix.size()))].push_back(static_cast<uint32_t>(listed_));
  }
  return elements_[prefix];
}

// The elements of the copy go to the store at once, since there may be any number of them. They
// belong to no key until the meta record follows with the rest of the job. After a crash before
// that, the entry is replayed, and they are written again.
Status Coalescer::AddCopied(const Effect& effect) {
  CarryOut();
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  if (!ParseMetaKey(effect.source, &slot, &database, &name)) {
    return Status::Corruption("a copy of a key that can't be");
  }
  std::string from;
  AppendElementPrefix(&from, slot, database, effect.generation);
  std::string to;
  AppendElementPrefix(&to, effect.slot, effect.database, effect.meta.created);
  storage::StoreBatch batch;
  RETURN_IF_ERROR(CopyRecords(from, to, &batch));
  if (SomeExpire(effect.meta.type, effect.value)) {
    from.clear();
    to.clear();
    AppendExpiryPrefix(&from, slot, database, effect.generation);
    AppendExpiryPrefix(&to, effect.slot, effect.database, effect.meta.created);
    RETURN_IF_ERROR(CopyRecords(from, to, &batch));
  }
  RETURN_IF_ERROR(store_->Write(batch, /*sync=*/false));
  AddHead(effect, &collections_[CollectionOf(effect) - 1]);
  return Status::Ok();
}

Status Coalescer::CopyRecords(const std::string& from, const std::string& to,
                              storage::StoreBatch* batch) {
  // What this job has done to the source.
  std::map<std::string_view, const Pending*> changed;
  for (const uint32_t i : ElementsOf(from)) changed[records_[i].record_key] = &records_[i];
  Status status;
  const auto copy = [&](std::string_view record_key, std::string_view value) {
    batch->Put(to + std::string(record_key.substr(from.size())), value);
    ++stats_.records_written;
    stats_.bytes_written += record_key.size() + value.size();
    if (batch->bytes() < kMaxBatchBytes || !status.ok()) return;
    status = store_->Write(*batch, /*sync=*/false);
    batch->Clear();
  };
  auto next_changed = changed.begin();
  const auto copy_changed = [&] {
    const auto& [record_key, pending] = *next_changed++;
    if (!pending->deleted) copy(record_key, pending->record);
  };
  const std::unique_ptr<storage::StoreIterator> stored = store_->NewIterator();
  for (stored->Seek(from); stored->Valid() && stored->key().starts_with(from); stored->Next()) {
    while (next_changed != changed.end() && next_changed->first < stored->key()) copy_changed();
    if (next_changed != changed.end() && next_changed->first == stored->key()) {
      copy_changed();
    } else {
      copy(stored->key(), stored->value());
    }
  }
  RETURN_IF_ERROR(stored->status());
  while (next_changed != changed.end()) copy_changed();
  return status;
}

}  // namespace holdfast::data
