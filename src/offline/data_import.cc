#include "offline/data_import.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "data/store/record.h"
#include "data/store/value_pieces.h"

namespace holdfast::offline {
namespace {

// The chunks of all partitions together, and the least of one. Each becomes a batch whose records
// are in order, which is what LevelDB takes fastest.
constexpr size_t kAllChunksBytes = size_t{8} << 20;
constexpr size_t kLeastChunkBytes = size_t{1} << 20;
// Longer strings are effects, since the store may keep them in pieces.
constexpr size_t kLongestPlain = size_t{64} << 10;
constexpr uint64_t kImportTerm = 1;

}  // namespace

Result<std::unique_ptr<DataImport>> DataImport::Begin(storage::FileSystem* fs,
                                                      const std::string& directory,
                                                      uint32_t partitions, const Clock* clock) {
  Result<std::unique_ptr<NewNode>> node = NewNode::Begin(fs, directory, partitions);
  RETURN_IF_ERROR(node.status());
  return std::unique_ptr<DataImport>(new DataImport(std::move(node).value(), clock));
}

DataImport::DataImport(std::unique_ptr<NewNode> node, const Clock* clock)
    : node_(std::move(node)),
      chunk_bytes_(std::max(kAllChunksBytes / node_->map().partitions().size(), kLeastChunkBytes)),
      revisions_(clock) {
  // The meta group's stays as it is.
  for (size_t i = 0; i < node_->map().partitions().size(); ++i) {
    Part& part = parts_.emplace_back(Part{node_->stores()[i].get(), Chunk(chunk_bytes_)});
    part.thread = std::make_unique<storage::IoThread>("hf-import");
  }
}

Status DataImport::Put(uint32_t database, std::string_view key, const data::DumpedValue& value,
                       int64_t expire_at_ms) {
  CHECK(database < data::kLogicalDatabases);
  data::Effect effect;
  const bool has_elements = data::HasElements(value.type);
  effect.kind = has_elements ? data::EffectKind::kElements : data::EffectKind::kPut;
  effect.slot = KeySlot(key);
  effect.database = data::InitialPhysical(database);
  effect.key = key;
  effect.meta.type = value.type;
  effect.meta.version = 1;
  effect.meta.created = effect.meta.revision = revisions_.Next();
  effect.meta.expire_at_ms = expire_at_ms;
  effect.value = value.value;
  if (has_elements) {
    collection_key_ = key;
    collection_head_ = value.value;
    collection_ = effect;
    collection_.key = collection_key_;
    collection_.value = collection_head_;
    effect.changes = value.elements.bytes();
  }
  Part& part = parts_[node_->StoreOf(effect.slot)];
  const bool is_string = value.type == data::ObjectType::kString;
  if (is_string && effect.value.size() > kAllChunksBytes) return WriteLargeString(effect, &part);
  if (is_string && effect.value.size() + key.size() < kLongestPlain) {
    PutString(effect, &part.chunk);
  } else {
    data::AppendEffect(&part.chunk.effects, effect);
  }
  return part.chunk.bytes() < chunk_bytes_ ? Status::Ok() : HandOver(&part, /*last=*/false);
}

Status DataImport::PutElements(const data::ElementChanges& elements) {
  CHECK(collection_.kind == data::EffectKind::kElements);
  data::Effect effect = collection_;
  effect.changes = elements.bytes();
  // As any effect that keeps the revision, or the store would take it for the collection's first.
  effect.meta.raw = true;
  Part& part = parts_[node_->StoreOf(effect.slot)];
  data::AppendEffect(&part.chunk.effects, effect);
  return HandOver(&part, /*last=*/false);
}

// On the caller's thread, since a chunk would be one more copy of it.
Status DataImport::WriteLargeString(const data::Effect& effect, Part* part) {
  if (part->writing.valid()) RETURN_IF_ERROR(part->writing.get());
  std::string record_key;
  data::AppendMetaKey(&record_key, effect.slot, effect.database, effect.key);
  storage::StoreBatch batch;
  const Result<size_t> put = data::PutInPieces(part->store, record_key, effect.meta, effect.value,
                                               data::kPieceBytes, &batch);
  RETURN_IF_ERROR(put.status());
  return part->store->Write(batch, /*sync=*/false);
}

DataImport::Chunk::Chunk(size_t most_bytes) {
  records.reserve(most_bytes + 2 * kLongestPlain);
  data::AppendPayloadHeader(&effects);
}

// What becomes of a put in the end. Keys come once, so there is nothing to merge.
void DataImport::PutString(const data::Effect& effect, Chunk* chunk) {
  const size_t begin = chunk->records.size();
  data::AppendMetaKey(&chunk->records, effect.slot, effect.database, effect.key);
  const size_t key_bytes = chunk->records.size() - begin;
  data::AppendMeta(&chunk->records, effect.meta);
  chunk->records.append(effect.value);
  // Slot, database and the name's first two bytes, or what stands in their place.
  const uint64_t head = LoadFixed64BE(chunk->records.data() + begin + 1);
  chunk->order.push_back({head, static_cast<uint32_t>(begin), static_cast<uint32_t>(key_bytes),
                          static_cast<uint32_t>(chunk->records.size() - begin)});
}

// In the order of their keys, which is what LevelDB takes fastest.
Status DataImport::WriteStrings(storage::Store* store, Chunk* chunk) {
  const std::string_view records = chunk->records;
  const auto key = [records](const Placed& at) { return records.substr(at.begin, at.key_bytes); };
  std::sort(chunk->order.begin(), chunk->order.end(), [&key](const Placed& a, const Placed& b) {
    return a.head != b.head ? a.head < b.head : key(a) < key(b);
  });
  storage::StoreBatch batch;
  for (const Placed& at : chunk->order) {
    batch.Put(key(at), records.substr(at.begin + at.key_bytes, at.bytes - at.key_bytes));
  }
  return store->Write(batch, /*sync=*/false);
}

Status DataImport::HandOver(Part* part, bool last) {
  if (part->writing.valid()) RETURN_IF_ERROR(part->writing.get());
  auto chunk = std::make_shared<Chunk>(std::exchange(part->chunk, Chunk(chunk_bytes_)));
  std::promise<Status> written;
  part->writing = written.get_future();
  const data::AppliedState position{++part->index, kImportTerm};
  CHECK(part->thread->TryPost(
      [store = part->store, chunk, position, last, written = std::move(written)]() mutable {
        Status status = WriteStrings(store, chunk.get());
        data::PersistJob job;
        job.applied_index = position.index;
        job.applied_term = position.term;
        job.piece_bytes = data::kPieceBytes;
        job.may_use_format_6 = true;
        job.payloads.push_back(std::make_shared<const std::string>(std::move(chunk->effects)));
        if (status.ok()) status = data::PersistEntries(store, job, /*sync=*/last, nullptr);
        written.set_value(std::move(status));
      }));
  return Status::Ok();
}

Status DataImport::Finish() {
  // It also sets the largest revision of the store, which strings haven't told.
  std::string databases;
  data::AppendDatabaseMap(&databases, databases_);
  data::Effect effect;
  effect.kind = data::EffectKind::kDatabases;
  effect.value = databases;
  effect.meta.revision = revisions_.Next();
  for (Part& part : parts_) {
    data::AppendEffect(&part.chunk.effects, effect);
    RETURN_IF_ERROR(HandOver(&part, /*last=*/true));
  }
  for (Part& part : parts_) RETURN_IF_ERROR(part.writing.get());
  parts_.clear();
  return node_->Finish();
}

}  // namespace holdfast::offline
