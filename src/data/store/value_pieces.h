// Large strings in the store, a piece in each record (record.h): they are read, written and sent to
// other nodes without ever being in memory as a whole beside the value itself.
//
// Everything here blocks on the disk.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

// The size of a piece. A reader takes any other.
inline constexpr size_t kPieceBytes = size_t{256} << 10;
// A value of more than so many pieces is stored in pieces: below that, what becomes of the old ones
// costs more than a larger record does.
inline constexpr size_t kMaxWholePieces = 4;

// Appends the record key of a piece.
void AppendPieceKey(std::string* out, uint16_t slot, uint32_t database, uint64_t generation,
                    uint32_t number);

// Writes the pieces of a value, in several batches and without a sync. A garbage record goes before
// them: until whoever writes the meta record deletes it, they belong to no key, and after a crash
// they are collected.
Status WritePieces(storage::Store* store, uint16_t slot, uint32_t database, uint64_t generation,
                   std::string_view value, size_t piece_bytes);

// WritePieces for the string with this meta record. Adds to `batch` what makes them its value, and
// returns the size of that record.
Result<size_t> PutInPieces(storage::Store* store, std::string_view record_key, const Meta& meta,
                           std::string_view value, size_t piece_bytes, storage::StoreBatch* batch);

// Appends the value to `*out`. Corruption: pieces are missing, or there are more.
Status ReadPieces(storage::StoreIterator* records, uint16_t slot, uint32_t database,
                  const ValuePieces& pieces, std::string* out);

}  // namespace holdfast::data
