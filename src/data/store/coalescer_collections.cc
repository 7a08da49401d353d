// What a persist job does to the records of collections; see data/store/coalescer.h.
#include <algorithm>
#include <ranges>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/store/coalescer.h"

namespace holdfast::data {
namespace {

// What a batch may have to rewrite, for a collection that the store has and for a deletion out of a
// run. At worst it is some eight times as much.
constexpr size_t kRewrittenBytes = 256;

constexpr ElementForms kNoRecords{.has_singles = false};

std::optional<uint64_t> SizeAfter(const Effect& effect) {
  uint64_t size;
  if (!HasRuns(effect.meta.type) || !ByteReader(effect.value).ReadVarint(&size)) return {};
  return size;
}

std::string PrefixOf(char kind, const auto& collection) {
  std::string prefix;
  AppendElementPrefix(&prefix, collection.slot, collection.database, collection.generation);
  prefix[0] = kind;
  return prefix;
}

}  // namespace

// ---- Effects

Coalescer::Changed& Coalescer::CollectionOf(const Effect& effect) {
  const auto [it, fresh] = collection_places_.try_emplace(
      {effect.slot, effect.database, effect.meta.created}, collections_.size() + 1);
  if (fresh) collections_.push_back({effect.slot, effect.database, effect.meta.created});
  return collections_[it->second - 1];
}

void Coalescer::CountElements(const Changed& collection, int sign) {
  const ChangeCounts& counts = collection.elements.counts();
  size_t bytes = (counts.puts + counts.deletes + counts.expiries) * kRecordBytes;
  if (!collection.is_new && counts.total() > 0) {
    const uint64_t scattered = collection.type == ObjectType::kList ? 0 : counts.deletes;
    bytes += counts.trimmed * kRecordBytes + (1 + scattered) * kRewrittenBytes;
  }
  memory_bytes_ += sign * bytes;
  whole_record_bytes_ += sign * collection.elements.bytes();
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
  collection->type = effect.meta.type;
  collection->size = SizeAfter(effect);
  Add(Change{.record_key = effect.record_key,
             .record = {head.data(), size},
             .database = effect.database,
             .collection = static_cast<uint32_t>(collection - collections_.data()) + 1,
             .is_kept = true});
}

void Coalescer::AddElements(const Effect& effect) {
  Changed& collection = CollectionOf(effect);
  // An effect that keeps the revision, and so the version, is marked as raw.
  const bool creates = collection.head.empty() && effect.meta.version == 1 &&
                       effect.meta.revision == effect.meta.created && !effect.meta.raw;
  const uint64_t before = creates ? 0 : collection.size.value_or(UINT64_MAX);
  AddHead(effect, &collection);
  const uint64_t after = collection.size.value_or(0);
  const ChangeCounts counts = ChangeCounts::Of(effect.changes);
  const bool are_new =
      after > before && counts.puts == after - before && counts.deletes + counts.trimmed == 0;
  if (creates && are_new) {
    collection.is_new = true;
    collection.stored = kNoRecords;
  } else if (!HasRuns(collection.type)) {
    collection.stored = ElementForms();
  }
  collection.has_expiries |= counts.expiries > 0;
  PendingElements::Part part{{nullptr, effect.changes}, are_new};
  if (is_folding() && effect.changes.size() <= kMostCopiedBytes) {
    part = PendingElements::Part::CopyOf(effect.changes, are_new);
  } else if (is_folding()) {
    part.changes = folded_->Part(effect.changes);
  }
  CountElements(collection, -1);
  collection.elements.Add(std::move(part), counts);
  CountElements(collection, 1);
}

void Coalescer::AddRemoved(const Effect& effect) {
  Add(Change{effect.record_key, {}, effect.database, /*deleted=*/true});
  Changed& collection = CollectionOf(effect);
  CountElements(collection, -1);
  stats_.records_skipped += collection.elements.counts().puts;
  collection.elements = {};
  collection.has_expiries |= effect.has_expiries;
  collection.is_removed = true;
}

// The copy gets the source's pending elements, and its records. These go to the store at once,
// since there may be any number of them. They belong to no key until the meta record follows with
// the rest of the job. After a crash before that, the entry is replayed, and they are written
// again.
Status Coalescer::AddCopied(const Effect& effect) {
  Changed source{.generation = effect.generation};
  std::string_view name;
  if (!ParseMetaKey(effect.source, &source.slot, &source.database, &name)) {
    return Status::Corruption("a copy of a key that can't be");
  }
  const auto found = collection_places_.find({source.slot, source.database, source.generation});
  if (found != collection_places_.end()) source = collections_[found->second - 1];
  RETURN_IF_ERROR(ReadForms(effect.source, &source));
  Changed& copy = CollectionOf(effect);
  if (source.stored->has_records()) {
    RETURN_IF_ERROR(CopyRecords(kElementRecords[0], source, copy));
    RETURN_IF_ERROR(CopyRecords(kRunRecords, source, copy));
  }
  if (!source.is_new && SomeExpire(effect.meta.type, effect.value)) {
    RETURN_IF_ERROR(CopyRecords('x', source, copy));
  }
  AddHead(effect, &copy);
  copy.stored = source.stored;
  copy.is_copy = true;
  copy.has_expiries = source.has_expiries;
  copy.elements = std::move(source.elements);
  copy.elements.ForgetNew();  // see WriteCollection
  CountElements(copy, 1);
  return Status::Ok();
}

Status Coalescer::CopyRecords(char kind, const Changed& from, const Changed& to) {
  const std::string from_prefix = PrefixOf(kind, from);
  const std::string to_prefix = PrefixOf(kind, to);
  storage::StoreBatch batch;
  const auto write_above = [&](size_t bytes) {
    if (batch.changes() == 0 || batch.bytes() <= bytes) return Status::Ok();
    const Status status = store_->Write(batch, /*sync=*/false);
    batch.Clear();
    return status;
  };
  const std::unique_ptr<storage::StoreIterator> stored = store_->NewIterator();
  const auto is_in = [&stored](const std::string& prefix) {
    return stored->Valid() && stored->key().starts_with(prefix);
  };
  // Before a crash the source may have been copied as it was at another entry.
  for (stored->Seek(to_prefix); is_in(to_prefix); stored->Next()) {
    batch.Delete(stored->key());
    RETURN_IF_ERROR(write_above(kMaxBatchBytes));
  }
  RETURN_IF_ERROR(stored->status());
  for (stored->Seek(from_prefix); is_in(from_prefix); stored->Next()) {
    batch.Put(auto(to_prefix).append(stored->key().substr(from_prefix.size())), stored->value());
    ++stats_.records_written;
    stats_.bytes_written += stored->key().size() + stored->value().size();
    RETURN_IF_ERROR(write_above(kMaxBatchBytes));
  }
  RETURN_IF_ERROR(stored->status());
  return write_above(0);
}

Status Coalescer::ReadForms(std::string_view record_key, Changed* collection) {
  if (collection->stored.has_value()) return Status::Ok();
  collection->stored = kNoRecords;
  ++stats_.base_reads;
  const Status found = store_->Get(record_key, &scratch_);
  if (found.code() == Code::kNotFound) return Status::Ok();
  RETURN_IF_ERROR(found);
  Meta meta;
  std::string_view head;
  std::optional<ValuePieces> pieces;
  RETURN_IF_ERROR(ParseStoredMeta(scratch_, &meta, &head, &pieces));
  if (meta.created != collection->generation) return Status::Ok();
  collection->stored = FormsOf(scratch_);
  const std::string_view elements = std::exchange(collection->stored->inline_elements, {});
  if (elements.empty()) return Status::Ok();
  RETURN_IF_ERROR(ForEachChange(elements, [](const ElementChange&) { return Status::Ok(); }));
  collection->elements.AddInFront(PendingElements::Part::CopyOf(elements, /*are_new=*/true));
  return Status::Ok();
}

// ---- The batch

void Coalescer::AddFinal(const storage::StoreChange& change) {
  Pending& pending = records_.emplace_back();
  pending.record_key = Keep(change.key);
  pending.record = change.value;
  pending.database = LoadFixed32BE(change.key.data() + 3);
  pending.deleted = change.is_deletion;
  memory_bytes_ += kRecordBytes + change.key.size();
  whole_record_bytes_ += change.value.size();
}

Status Coalescer::WriteCollections(bool packs) {
  ElementWriter writer(store_, packs, [this](storage::StoreChange change) {
    if (change.key[0] == kRunRecords && !change.is_deletion) change.value = Keep(change.value);
    AddFinal(change);
  });
  std::vector<std::pair<std::tuple<uint16_t, uint32_t, uint64_t>, uint32_t>> order(
      std::from_range, collection_places_);
  std::ranges::sort(order);
  for (const uint32_t number : std::views::values(order)) {
    Changed& collection = collections_[number - 1];
    CountElements(collection, -1);
    RETURN_IF_ERROR(collection.is_removed ? WriteGarbage(collection, packs, &writer)
                                          : WriteCollection(&collection, packs, &writer));
  }
  return Status::Ok();
}

Status Coalescer::WriteGarbage(const Changed& collection, bool packs, ElementWriter* writer) {
  if (collection.is_new) return Status::Ok();
  ASSIGN_OR_RETURN(const ElementForms forms,
                   writer->FindForms(PrefixOf(kElementRecords[0], collection)));
  if (!forms.has_records() && !collection.has_expiries) return Status::Ok();
  ++stats_.removed;
  std::string key;
  AppendGarbageKey(&key, collection.slot, collection.database, collection.generation);
  std::string value(collection.has_expiries ? kGarbageWithExpiries : kGarbageValue);
  if (forms.has_runs) value.push_back(kRunRecords);
  if (packs && !forms.has_singles) value.push_back('n');
  AddFinal({key, Keep(value)});
  return Status::Ok();
}

Status Coalescer::WriteCollection(Changed* collection, bool packs, ElementWriter* writer) {
  CHECK_MSG(collection->place < records_.size(), "a collection without its meta record");
  RETURN_IF_ERROR(ReadForms(records_[collection->place].record_key, collection));
  ElementForms forms = *collection->stored;
  const std::string prefix = PrefixOf(kElementRecords[0], *collection);
  if (collection->is_copy && !forms.has_records()) {
    // 0.5.0 may have copied all elements before a crash.
    ASSIGN_OR_RETURN(forms, writer->FindForms(prefix));
  }
  collection->elements.Resolve(&outcome_);
  for (const auto& [name, at_ms] : outcome_.expiries) {
    if (at_ms == 0 && collection->is_new) continue;
    const std::string key = PrefixOf('x', *collection).append(name);
    AddFinal({key, at_ms == 0 ? "" : Keep(EncodeExpiry(at_ms)), /*is_deletion=*/at_ms == 0});
  }
  if (packs && !forms.has_records() && EncodeInline(outcome_, &scratch_)) {
    forms.inline_elements = scratch_;
  } else {
    const uint64_t size = collection->size.value_or(0);
    ASSIGN_OR_RETURN(forms, writer->Write({prefix, collection->type, size, forms}, outcome_));
  }
  SetForms(forms, &records_[collection->place]);
  return Status::Ok();
}

void Coalescer::SetForms(const ElementForms& forms, Pending* pending) {
  CHECK(!pending->deleted);
  if (!forms.has_runs && forms.inline_elements.empty()) return;
  whole_record_bytes_ += forms.inline_elements.size();
  Meta meta;
  std::string_view head;
  CHECK(ParseMeta(pending->record, &meta, &head).ok());
  if (pending->merged != nullptr) meta = pending->merged->meta;
  meta_record_.clear();
  AppendStoredMeta(&meta_record_, meta, head, forms);
  pending->record = Keep(meta_record_);
  pending->merged.reset();
}

}  // namespace holdfast::data
