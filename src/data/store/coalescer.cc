#include "data/store/coalescer.h"

#include <algorithm>
#include <functional>
#include <span>
#include <tuple>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "data/objects/collection.h"
#include "data/store/value_pieces.h"

namespace holdfast::data {
namespace {

static_assert(kGarbageValue[0] == kRecordFormat && kGarbageWithExpiries[0] == kRecordFormat);

// The keys that a partition keeps for itself are read as single records.
bool MayBeInPieces(std::string_view record_key) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  return ParseMetaKey(record_key, &slot, &database, &name) && database != kOwnDatabase;
}

std::string EncodeRevision(uint64_t revision) {
  std::string out(1, static_cast<char>(kRecordFormat));
  AppendFixed64(&out, revision);
  return out;
}

// REQUIRES: the value is in pieces.
std::string PieceKey(const Pending& pending, const Merged& merged, uint32_t number) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  CHECK(ParseMetaKey(pending.record_key, &slot, &database, &name));
  std::string key;
  AppendPieceKey(&key, slot, database, merged.pieces->generation, number);
  return key;
}

}  // namespace

size_t PlaceByKey::CellOf(uint32_t hash, std::string_view key,
                          const std::vector<Pending>& records) const {
  const size_t mask = cells_.size() - 1;
  size_t i = hash & mask;
  for (; cells_[i].place_and_1 != 0; i = (i + 1) & mask) {
    const size_t place = cells_[i].place_and_1 - 1;
    if (cells_[i].hash == hash && records[place].record_key == key) break;
  }
  return i;
}

size_t PlaceByKey::Find(std::string_view key, const std::vector<Pending>& records) const {
  // A free cell has 0 here, which gives kNone.
  return size_t{cells_[CellOf(Hash(key), key, records)].place_and_1} - 1;
}

size_t PlaceByKey::Place(uint32_t hash, std::string_view key, const std::vector<Pending>& records) {
  const size_t i = CellOf(hash, key, records);
  if (cells_[i].place_and_1 != 0) return cells_[i].place_and_1 - 1;
  CHECK(records.size() < UINT32_MAX / 2);
  cells_[i] = {hash, static_cast<uint32_t>(records.size() + 1)};
  if ((records.size() + 1) * 2 > cells_.size()) Grow();
  return records.size();
}

void PlaceByKey::Grow() {
  std::vector<Cell> old(cells_.size() * 2);
  old.swap(cells_);
  const size_t mask = cells_.size() - 1;
  for (const Cell& cell : old) {
    if (cell.place_and_1 == 0) continue;
    size_t i = cell.hash & mask;
    while (cells_[i].place_and_1 != 0) i = (i + 1) & mask;
    cells_[i] = cell;
  }
}

Pending* Coalescer::Touch(uint32_t hash, std::string_view record_key, uint32_t database,
                          bool* fresh) {
  const size_t place = places_.Place(hash, record_key, records_);
  *fresh = place == records_.size();
  if (*fresh) {
    records_.emplace_back();
    records_.back().record_key = is_folding() ? Keep(record_key) : record_key;
    records_.back().database = database;
    memory_bytes_ += kRecordBytes + record_key.size();
  }
  return &records_[place];
}

// Carries out the changes that wait, in their order.
void Coalescer::CarryOut() {
  const std::span<const Change> changes(waiting_.data(), waiting_count_);
  std::array<size_t, std::tuple_size_v<decltype(waiting_)>> guesses;
  for (size_t i = 0; i < changes.size(); ++i) {
    guesses[i] = places_.Guess(changes[i].hash);
    if (guesses[i] != PlaceByKey::kNone) __builtin_prefetch(&records_[guesses[i]]);
  }
  for (size_t i = 0; i < changes.size(); ++i) {
    if (guesses[i] != PlaceByKey::kNone) {
      __builtin_prefetch(records_[guesses[i]].record_key.data());
    }
  }
  for (const Change& change : changes) {
    bool fresh;
    Pending* pending = Touch(change.hash, change.record_key, change.database, &fresh);
    // The key that stands beside the value: both are read when the batch is built.
    if (!is_folding()) pending->record_key = change.record_key;
    if (change.collection != 0) {
      collections_[change.collection - 1].place = static_cast<size_t>(pending - records_.data());
    }
    pending->merged.reset();
    SetRecord(change, pending);
    pending->deleted = change.deleted;
  }
  waiting_count_ = 0;
}

void Coalescer::SetRecord(const Change& change, Pending* pending) {
  const size_t size = change.record.size();
  const bool may_vanish = is_folding() && !change.is_kept && size > 0;
  const bool is_copied = may_vanish && size <= kMostCopiedBytes;
  needs_payload_ |= may_vanish && !is_copied;
  // Memory of kept_ counts until the batch is written, also when its record has moved on.
  if (pending->room == 0) whole_record_bytes_ -= pending->record.size();
  if (is_folding() && pending->room > 0 && size <= pending->room) {
    char* const place = const_cast<char*>(pending->record.data());
    pending->record = {place, change.record.copy(place, size)};
  } else if (is_copied) {
    // A record grows by a byte now and then, as its version does.
    constexpr size_t kRoomToGrow = 4;
    pending->room = static_cast<uint32_t>(size + kRoomToGrow);
    char* const place = static_cast<char*>(kept_.allocate(pending->room, /*alignment=*/1));
    pending->record = {place, change.record.copy(place, size)};
    whole_record_bytes_ += pending->room;
  } else {
    pending->room = 0;
    pending->record = change.record;
    whole_record_bytes_ += size;
  }
}

Status Coalescer::Fold(const SharedBytes& payload) {
  CHECK(payload != nullptr && waiting_count_ == 0);
  folded_ = &payload;
  const Status status = ForEachEffect(*payload, [this](const Effect& effect) {
    needs_payload_ |= effect.history.id != 0;  // by past_
    return Add(effect);
  });
  CarryOut();
  folded_ = nullptr;
  if (std::exchange(needs_payload_, false)) held_.push_back(payload);
  return status.ok() ? AddParts(*payload) : status;
}

Status Coalescer::AddParts(std::string_view payload) {
  if (!HasParts(payload)) return Status::Ok();
  return ForEachPart(payload, [this](size_t, const std::vector<Place>& needs) {
    for (const Place& need : needs) {
      if (need.joined) joined_[need.partition] = {need.index, need.term};
    }
    return Status::Ok();
  });
}

Status Coalescer::Add(const Effect& effect) {
  ++stats_.effects;
  revision_ = std::max(revision_, effect.meta.revision);
  stats_.max_revision = std::max(stats_.max_revision, effect.meta.revision);
  if (effect.kind == EffectKind::kDatabases) {
    databases_ = Keep(effect.value);
    return Status::Ok();
  }
  if (effect.database == kReceiptsDatabase) {
    memory_bytes_ += receipts_.Add(effect);
    return Status::Ok();
  }
  if (effect.history.id != 0) memory_bytes_ += past_.Add(effect);
  switch (effect.kind) {
    case EffectKind::kPut:
    case EffectKind::kDelete:
      // `record` is empty for a deletion.
      Add(Change{effect.record_key, effect.record, effect.database,
                 effect.kind == EffectKind::kDelete});
      return Status::Ok();
    case EffectKind::kElements:
      AddElements(effect);
      return Status::Ok();
    case EffectKind::kRemove:
      AddRemoved(effect);
      return Status::Ok();
    case EffectKind::kCopy:
      return AddCopied(effect);
    default:
      break;
  }
  CarryOut();
  bool fresh;
  Pending* pending =
      Touch(places_.Hash(effect.record_key), effect.record_key, effect.database, &fresh);
  return Merge(effect, pending, fresh);
}

void Coalescer::Add(const Change& change) {
  Change& waiting = waiting_[waiting_count_++] = change;
  waiting.hash = places_.Hash(change.record_key);
  places_.Prefetch(waiting.hash);
  if (waiting_count_ == waiting_.size()) CarryOut();
}

std::string_view Coalescer::Keep(std::string_view bytes) {
  char* const place = static_cast<char*>(kept_.allocate(bytes.size(), /*alignment=*/1));
  return {place, bytes.copy(place, bytes.size())};
}

Status Coalescer::ReadBase(const Pending& pending, bool needs_value, Merged* merged) {
  ++stats_.base_reads;
  merged->is_unread = false;
  Status status = needs_value
                      ? store_->Get(pending.record_key, &merged->value)
                      : store_->GetHead(pending.record_key, &merged->value, &merged->is_unread);
  if (status.code() == Code::kNotFound) {
    return Status::Corruption("an effect changes a part of a record that the store lacks");
  }
  RETURN_IF_ERROR(status);
  std::string_view value;
  RETURN_IF_ERROR(ParseStoredMeta(merged->value, &merged->meta, &value, &merged->pieces));
  if (merged->pieces.has_value()) merged->stored_size = merged->pieces->size;
  merged->forms = FormsOf(merged->value);
  std::string_view& inline_elements = merged->forms.inline_elements;
  if (!inline_elements.empty()) inline_elements = Keep(inline_elements);
  merged->value.erase(0, merged->value.size() - value.size());
  merged->owned = true;
  memory_bytes_ += merged->value.size() + inline_elements.size();
  return Status::Ok();
}

Status Coalescer::ReadValue(const Pending& pending, Merged* merged) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  CHECK(ParseMetaKey(pending.record_key, &slot, &database, &name));
  const std::unique_ptr<storage::StoreIterator> records = store_->NewIterator();
  const ValuePieces stored{merged->stored_size, merged->pieces->generation};
  RETURN_IF_ERROR(ReadPieces(records.get(), slot, database, stored, &merged->value));
  merged->value.resize(merged->pieces->size);
  for (const auto& [number, piece] : merged->patched) {
    merged->value.replace(number * merged->piece_bytes, piece.size(), piece);
  }
  merged->patched.clear();
  merged->pieces.reset();
  memory_bytes_ += merged->value.size();
  return Status::Ok();
}

Status Coalescer::ReadPiece(const Pending& pending, const Merged& merged, uint32_t number,
                            std::string* piece) {
  ++stats_.base_reads;
  Status status = store_->Get(PieceKey(pending, merged, number), piece);
  if (status.code() == Code::kNotFound || (status.ok() && piece->empty())) {
    return Status::Corruption("a value lacks a piece");
  }
  return status;
}

Result<bool> Coalescer::PatchPieces(const Effect& effect, const Pending& pending, Merged* merged) {
  const uint64_t old_size = merged->pieces->size;
  if (effect.new_size < old_size) return false;
  if (merged->piece_bytes == 0) {
    RETURN_IF_ERROR(ReadPiece(pending, *merged, 0, &scratch_));
    merged->piece_bytes = scratch_.size();
  }
  const uint64_t piece_bytes = merged->piece_bytes;
  const uint64_t value_end = effect.offset + effect.value.size();
  // What is added belongs to it, zeros in front of the patch as well.
  const uint64_t begin = std::min<uint64_t>(effect.offset, old_size);
  const uint64_t end = effect.new_size > old_size ? effect.new_size : value_end;
  if (end - begin + (merged->patched.size() + 2) * piece_bytes > kMaxBatchBytes) return false;
  for (uint64_t at = begin / piece_bytes * piece_bytes; at < end; at += piece_bytes) {
    const auto number = static_cast<uint32_t>(at / piece_bytes);
    const auto [it, fresh] = merged->patched.try_emplace(number);
    std::string& piece = it->second;
    if (fresh && at < old_size) RETURN_IF_ERROR(ReadPiece(pending, *merged, number, &piece));
    if (fresh) memory_bytes_ += piece_bytes;
    piece.resize(std::min(piece_bytes, effect.new_size - at));
    const uint64_t from = std::max<uint64_t>(effect.offset, at);
    const uint64_t to = std::min(value_end, at + piece.size());
    if (from < to) effect.value.copy(piece.data() + (from - at), to - from, from - effect.offset);
  }
  merged->pieces->size = effect.new_size;
  return true;
}

Status Coalescer::Merge(const Effect& effect, Pending* pending, bool fresh) {
  if (pending->deleted) {
    return Status::Corruption("an effect changes a part of a record deleted before it");
  }
  if (pending->merged == nullptr) {
    pending->merged = std::make_unique<Merged>();
    Merged* merged = pending->merged.get();
    if (fresh) {
      RETURN_IF_ERROR(ReadBase(*pending, effect.kind != EffectKind::kMeta, merged));
    } else {
      RETURN_IF_ERROR(ParseMeta(pending->record, &merged->meta, &merged->kept));
    }
  }
  Merged* merged = pending->merged.get();
  if (merged->meta.type != effect.meta.type) {
    return Status::Corruption("an effect changes the type of a record but keeps its value");
  }
  // As long as its revision stays, other keys may have the same, also when the history is dropped.
  const bool in_history = merged->meta.revision == effect.meta.revision ? merged->meta.in_history
                                                                        : effect.meta.in_history;
  merged->meta = effect.meta;
  merged->meta.in_history = in_history;
  if (effect.kind == EffectKind::kMeta) return Status::Ok();
  if (merged->is_unread) {
    const Meta newer = merged->meta;
    RETURN_IF_ERROR(ReadBase(*pending, /*needs_value=*/true, merged));
    merged->meta = newer;
  }
  if (merged->pieces.has_value()) {
    const Result<bool> patched = PatchPieces(effect, *pending, merged);
    RETURN_IF_ERROR(patched.status());
    if (patched.value()) return Status::Ok();
    RETURN_IF_ERROR(ReadValue(*pending, merged));
  }
  if (!merged->owned) {
    merged->value = merged->kept;
    merged->owned = true;
    memory_bytes_ += merged->value.size();
  }
  if (effect.new_size > merged->value.size()) {
    memory_bytes_ += effect.new_size - merged->value.size();
  }
  merged->value.resize(effect.new_size);
  // An empty view may have a null pointer, which replace() must not see.
  if (!effect.value.empty()) {
    merged->value.replace(effect.offset, effect.value.size(), effect.value);
  }
  return Status::Ok();
}

bool Coalescer::IsTable(const PersistJob& job) const {
  return job.table_bytes != 0 && memory_bytes() >= job.table_bytes;
}

bool Coalescer::IsFull(const PersistJob& job) const {
  if (!IsTable(job)) return memory_bytes() > job.batch_bytes;
  return memory_bytes_ > job.batch_bytes || memory_bytes() > kMaxTableBytes;
}

Status Coalescer::Write(const AppliedState& position, const PersistJob& job, bool sync) {
  CarryOut();
  batch_.Clear();
  piece_bytes_ = job.piece_bytes;
  RETURN_IF_ERROR(WriteCollections(job.may_use_format_6));
  const bool is_table = IsTable(job);
  std::vector<storage::StoreChange> sorted;
  if (job.may_use_format_6) RETURN_IF_ERROR(RaiseFormat());
  RETURN_IF_ERROR(FindPieces());
  RETURN_IF_ERROR(Build(&batch_, is_table ? &sorted : nullptr));
  RETURN_IF_ERROR(receipts_.Write(store_, &batch_));
  RETURN_IF_ERROR(past_.Write(store_, &batch_));
  if (job.membership != nullptr) batch_.Put(kMembershipRecord, *job.membership);
  if (job.terms != nullptr) batch_.Put(kTermsRecord, *job.terms);
  for (const auto& [partition, entry] : std::exchange(joined_, {})) {
    std::string key(kJoinedRecords);
    AppendFixed32BE(&key, partition);
    batch_.Put(key, EncodeApplied(entry));
  }
  if (revision_ > 0) {
    // An effect may keep an older revision, and so may all of a job.
    Result<uint64_t> stored = ReadRevision(store_);
    if (!stored.ok()) return stored.status();
    revision_ = std::max(revision_, stored.value());
    batch_.Put(kRevisionRecord, EncodeRevision(revision_));
  }
  batch_.Put(kAppliedRecord, EncodeApplied(position));
  ++stats_.batches;
  if (!is_table) {
    // Before the store makes its copy: the batch has all.
    StartOver();
    return store_->Write(batch_, sync);
  }
  const Status status = store_->WriteTable(&batch_, sorted);
  StartOver();
  return status;
}

Status Coalescer::RaiseFormat() {
  std::string identity;
  const Status found = store_->Get(kIdentityRecord, &identity);
  if (found.code() == Code::kNotFound) return Status::Ok();
  RETURN_IF_ERROR(found);
  if (!identity.starts_with(static_cast<char>(kRecordFormat))) return Status::Ok();
  identity[0] = static_cast<char>(kStoreFormat);
  batch_.Put(kIdentityRecord, identity);
  return Status::Ok();
}

void Coalescer::StartOver() {
  pieces_.clear();
  records_.clear();
  collections_.clear();
  collection_places_.clear();
  places_.Clear();
  kept_.release();
  databases_ = {};
  held_.clear();
  whole_record_bytes_ = 0;
  memory_bytes_ = 0;
}

// The store inserts into a skip list, and searches it from the front each time. Neighbours in a row
// find their way in the cache, and a key passes none of the others when they are all behind it.
void Coalescer::SortBackwards(std::span<Ordered> order, size_t known) {
  constexpr size_t kMostKnown = 64;
  if (known == kMostKnown) {
    const auto key_of = [](const Ordered& one) { return one.pending->record_key; };
    std::ranges::sort(order, std::greater(), key_of);
    return;
  }
  for (size_t i = 0; i < order.size(); ++i) {
    if (i + 8 < order.size()) __builtin_prefetch(order[i + 8].pending->record_key.data() + known);
    const std::string_view key = order[i].pending->record_key;
    char part[16] = {};
    key.copy(part, sizeof part, std::min(known, key.size()));
    order[i].head = LoadFixed64BE(part);
    order[i].next = LoadFixed64BE(part + 8);
  }
  const auto is_behind = [](const Ordered& a, const Ordered& b) {
    return a.head != b.head ? a.head > b.head : a.next > b.next;
  };
  // The elements of one collection are all alike at first, and a queue's come in either order.
  if (!order.empty() && is_behind(order.back(), order.front())) std::ranges::reverse(order);
  if (!std::ranges::is_sorted(order, is_behind)) std::ranges::sort(order, is_behind);
  for (auto first = order.begin(); first != order.end();) {
    const auto end = std::find_if(first + 1, order.end(),
                                  [&](const Ordered& one) { return is_behind(*first, one); });
    if (end - first > 1) SortBackwards({first, end}, known + 16);
    first = end;
  }
}

// A walk over all large values, of which there can't be many, instead of a look at what each record
// replaces.
Status Coalescer::FindPieces() {
  if (records_.empty()) return Status::Ok();
  const std::unique_ptr<storage::StoreIterator> large = store_->NewHeadIterator();
  std::string record_key;
  for (large->Seek("l"); large->Valid() && large->key().starts_with('l'); large->Next()) {
    record_key = large->key();
    record_key[0] = 'm';
    const size_t place = places_.Find(record_key, records_);
    if (place == PlaceByKey::kNone) continue;
    if (!DecodeLarge(large->value(), &pieces_[&records_[place]])) {
      return Status::Corruption("store holds a damaged record of a large value");
    }
  }
  return large->status();
}

// The value that the store has of this key goes. `replaced`: by one that is in pieces, too.
void Coalescer::DropPieces(const Pending& pending, bool replaced, storage::StoreBatch* batch) {
  const auto found = pieces_.find(&pending);
  if (found == pieces_.end()) return;
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  CHECK(ParseMetaKey(pending.record_key, &slot, &database, &name));
  std::string key;
  AppendGarbageKey(&key, slot, database, found->second);
  batch->Put(key, kGarbageValue);
  ++stats_.removed;
  if (replaced) return;
  key.clear();
  AppendLargeKey(&key, pending.record_key);
  batch->Delete(key);
}

Status Coalescer::PutInPieces(std::string_view record_key, const Meta& meta, std::string_view value,
                              storage::StoreBatch* batch) {
  const Result<size_t> record_bytes =
      data::PutInPieces(store_, record_key, meta, value, piece_bytes_, batch);
  RETURN_IF_ERROR(record_bytes.status());
  stats_.bytes_written += value.size() + record_bytes.value();
  return Status::Ok();
}

Status Coalescer::PutRecord(const Pending& pending, storage::StoreBatch* batch) {
  ++stats_.records_written;
  stats_.bytes_written += pending.record_key.size();
  const Merged* const merged = pending.merged.get();
  if (merged != nullptr && merged->is_unread) {
    scratch_.clear();
    AppendMeta(&scratch_, merged->meta);
    stats_.bytes_written += scratch_.size();
    return store_->PutHead(pending.record_key, scratch_, batch);
  }
  if (merged != nullptr && merged->pieces.has_value()) {
    for (const auto& [number, piece] : merged->patched) {
      batch->Put(PieceKey(pending, *merged, number), piece);
      stats_.bytes_written += piece.size();
    }
    scratch_.clear();
    AppendMetaInPieces(&scratch_, merged->meta, *merged->pieces);
    batch->Put(pending.record_key, scratch_);
    stats_.bytes_written += scratch_.size();
    return Status::Ok();
  }
  const size_t size = merged != nullptr ? merged->bytes().size() : pending.record.size();
  if (piece_bytes_ > 0 && size > kMaxWholePieces * piece_bytes_ &&
      MayBeInPieces(pending.record_key)) {
    Meta meta;
    std::string_view value;
    if (merged != nullptr) {
      meta = merged->meta;
      value = merged->bytes();
    } else {
      std::optional<ValuePieces> none;
      RETURN_IF_ERROR(ParseStoredMeta(pending.record, &meta, &value, &none));
    }
    // `size` may count the meta, too. An empty value has no piece that would tell their size.
    if (meta.type == ObjectType::kString && !value.empty() && !meta.in_history) {
      DropPieces(pending, /*replaced=*/true, batch);
      return PutInPieces(pending.record_key, meta, value, batch);
    }
  }
  DropPieces(pending, /*replaced=*/false, batch);
  std::string_view record = pending.record;
  if (merged != nullptr) {
    scratch_.clear();
    AppendStoredMeta(&scratch_, merged->meta, merged->bytes(), merged->forms);
    record = scratch_;
  }
  batch->Put(pending.record_key, record);
  stats_.bytes_written += record.size();
  return Status::Ok();
}

bool Coalescer::IsStoredAsItIs(const Pending& pending) const {
  const bool may_get_pieces =
      piece_bytes_ > 0 && pending.record.size() > kMaxWholePieces * piece_bytes_;
  const bool has_pieces = !pieces_.empty() && pieces_.contains(&pending);
  return pending.merged == nullptr && !may_get_pieces && !has_pieces;
}

Status Coalescer::Build(storage::StoreBatch* batch, std::vector<storage::StoreChange>* sorted) {
  // Physical numbers are never used again, so a database that is dead at the end of the job was
  // dead ever since its last record in it: what the job did to it doesn't matter.
  DatabaseMap live;
  const bool remapped = !databases_.empty();
  if (remapped) {
    CHECK(ParseDatabaseMap(databases_, &live).ok());  // ForEachEffect has parsed it
    batch->Put(kDatabasesRecord, databases_);
    ++stats_.records_written;
    stats_.bytes_written += kDatabasesRecord.size() + databases_.size();
  }
  std::vector<Ordered> order;
  order.reserve(records_.size());
  for (const Pending& pending : records_) {
    if (remapped && !live.IsLive(pending.database)) {
      ++stats_.records_skipped;
    } else {
      order.push_back({0, 0, &pending});
    }
  }
  SortBackwards(order, 0);
  if (sorted != nullptr) sorted->reserve(order.size());
  for (size_t i = 0; i < order.size(); ++i) {
    // The payloads of a job are larger than any cache.
    if (i + 16 < order.size()) __builtin_prefetch(order[i + 16].pending);
    if (sorted == nullptr && i + 8 < order.size()) {
      __builtin_prefetch(order[i + 8].pending->record_key.data());
      __builtin_prefetch(order[i + 8].pending->record_key.data() + 64);
    }
    const Pending& pending = *order[i].pending;
    if (sorted != nullptr && IsStoredAsItIs(pending)) {
      sorted->push_back({pending.record_key, pending.record, pending.deleted});
      ++(pending.deleted ? stats_.records_deleted : stats_.records_written);
      stats_.bytes_written += pending.record_key.size() + pending.record.size();
      continue;
    }
    if (pending.deleted) {
      DropPieces(pending, /*replaced=*/false, batch);
      batch->Delete(pending.record_key);
      ++stats_.records_deleted;
      stats_.bytes_written += pending.record_key.size();
      continue;
    }
    RETURN_IF_ERROR(PutRecord(pending, batch));
  }
  if (sorted != nullptr) std::ranges::reverse(*sorted);
  return Status::Ok();
}

}  // namespace holdfast::data
