// What an index keeps of a key: a *cell* for each field, with its length in front.
//
//     TAG, TEXT      the strings as the key has them, each with its length in front
//     NUMERIC, GEO   eight bytes for each value: its NumberKey, or its geohash
//     VECTOR         the vectors, as floats
//
// An empty cell is a missing field. Cells exist only in memory. A row keeps a shorter form of a
// text (TextCell).
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "data/objects/collection.h"
#include "json/work.h"
#include "search/index/schema.h"

namespace holdfast::search {

// Why a key is left out of an index.
struct Misfit {
  size_t field;
  std::string why;
};
// Fills `cells`, unless a value is of the wrong kind or size. REQUIRES: it is of the schema's type.
std::optional<Misfit> ReadCells(const Schema& schema, const data::Collection& value,
                                std::string* cells);
// Checks the limits of a key's texts, which ReadCells leaves out since it takes long.
std::optional<Misfit> CountWords(const Schema& schema, std::string_view cells);

// Whether the key passes the index's FILTER. Throws Error.
bool PassesFilter(const Schema& schema, const data::Object& object);

// For the paths into one document, which are followed without giving way.
json::Work WorkOnDocument();

// Takes the first cell, or the first string of a cell. Empty if none is left.
inline std::string_view TakeItem(std::string_view* items) {
  ByteReader in(*items);
  std::string_view item;
  if (in.ReadLengthPrefixed(&item)) *items = in.rest();
  return item;
}

// ---- Numbers
inline size_t CountOfNumbers(std::string_view cell) { return cell.size() / sizeof(uint64_t); }
inline uint64_t NumberAt(std::string_view cell, size_t i) {
  return LoadFixed64(cell.data() + i * sizeof(uint64_t));
}

// ---- Tags
// The form in which the field has a tag.
std::string TagOf(const Field& field, std::string_view text);
// A tag may come several times.
void ForEachTag(const Field& field, std::string_view cell,
                absl::FunctionRef<void(std::string&& tag)> visit);

}  // namespace holdfast::search
