#include "data/store/value_pieces.h"

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::data {
namespace {

// What is written at once, and so what the store has to copy at once.
constexpr size_t kBatchBytes = size_t{1} << 20;

}  // namespace

void AppendPieceKey(std::string* out, uint16_t slot, uint32_t database, uint64_t generation,
                    uint32_t number) {
  AppendElementPrefix(out, slot, database, generation);
  AppendFixed32BE(out, number);
}

Status WritePieces(storage::Store* store, uint16_t slot, uint32_t database, uint64_t generation,
                   std::string_view value, size_t piece_bytes) {
  CHECK(piece_bytes > 0);
  storage::StoreBatch batch;
  std::string key;
  AppendGarbageKey(&key, slot, database, generation);
  batch.Put(key, kGarbageValue);
  for (uint32_t number = 0; !value.empty(); ++number) {
    const std::string_view piece = value.substr(0, piece_bytes);
    value.remove_prefix(piece.size());
    key.clear();
    AppendPieceKey(&key, slot, database, generation, number);
    batch.Put(key, piece);
    if (batch.bytes() + piece_bytes <= kBatchBytes && !value.empty()) continue;
    RETURN_IF_ERROR(store->Write(batch, /*sync=*/false));
    batch.Clear();
  }
  return Status::Ok();
}

Result<size_t> PutInPieces(storage::Store* store, std::string_view record_key, const Meta& meta,
                           std::string_view value, size_t piece_bytes, storage::StoreBatch* batch) {
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  CHECK(ParseMetaKey(record_key, &slot, &database, &name));
  const ValuePieces pieces{value.size(), meta.revision};
  RETURN_IF_ERROR(WritePieces(store, slot, database, pieces.generation, value, piece_bytes));
  std::string key;
  AppendGarbageKey(&key, slot, database, pieces.generation);
  batch->Delete(key);
  key.clear();
  AppendLargeKey(&key, record_key);
  batch->Put(key, EncodeLarge(pieces.generation));
  std::string record;
  AppendMetaInPieces(&record, meta, pieces);
  batch->Put(record_key, record);
  return record.size();
}

Status ReadPieces(storage::StoreIterator* records, uint16_t slot, uint32_t database,
                  const ValuePieces& pieces, std::string* out) {
  const size_t begin = out->size();
  out->reserve(begin + pieces.size);
  std::string prefix;
  AppendElementPrefix(&prefix, slot, database, pieces.generation);
  std::string key;
  uint32_t number = 0;
  for (records->Seek(prefix); records->Valid() && records->key().starts_with(prefix);
       records->Next()) {
    key.clear();
    AppendPieceKey(&key, slot, database, pieces.generation, number++);
    if (records->key() != key) return Status::Corruption("a value lacks a piece");
    out->append(records->value());
    if (out->size() - begin > pieces.size) break;
  }
  RETURN_IF_ERROR(records->status());
  if (out->size() - begin != pieces.size) {
    return Status::Corruption("a value's pieces are not those that it had");
  }
  return Status::Ok();
}

}  // namespace holdfast::data
