// The definition of an index, parsed. Stores keep its words, so words that are accepted once have
// to be accepted by every later version. One thread at a time, as for a json::Path.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "data/objects/object.h"
#include "json/path/path.h"
#include "search/words.h"

namespace holdfast::search {

inline constexpr size_t kMostFields = 1024;

enum class FieldType : uint8_t { kTag, kNumeric, kGeo };
std::string_view NameOf(FieldType type);

struct Field {
  size_t position = 0;          // in Schema::fields
  std::string_view identifier;  // a hash's field, or a path
  std::string_view name;        // in queries
  json::Path path;              // for documents
  FieldType type = FieldType::kTag;
  std::string_view separator;  // of tags: one character, or none

  bool is_case_sensitive = false;
  bool sorts_unfolded = false;
  bool is_unindexed = false;
  bool indexes_empty = false;
  bool indexes_missing = false;
  // Hints for Redis's structures, which only FT.INFO shows.
  bool is_sortable = false;
  bool has_suffix_trie = false;

  // The options among these that are set.
  std::vector<std::string_view> Flags() const;
};

class Schema {
 public:
  // See data::IndexDefinition::words. Throws Error.
  explicit Schema(std::vector<std::string> the_words);
  Schema(const Schema&) = delete;
  Schema& operator=(const Schema&) = delete;

  bool is_json() const { return key_type != data::ObjectType::kHash; }
  // Null: there is none.
  const Field* Find(std::string_view name) const;

  const std::vector<std::string> words;  // the views point into these
  data::ObjectType key_type = data::ObjectType::kHash;
  std::vector<std::string> prefixes;  // at least one, which may be empty
  std::vector<Field> fields;
  double score = 1;
  // These concern text or Redis's structures, and only FT.INFO shows them.
  std::vector<std::string_view> hints;
  std::string_view language;
  std::optional<std::vector<std::string_view>> stop_words;

 private:
  void ParseOption(Words* in);
  void ParseField(Words* in);

  absl::flat_hash_map<std::string_view, size_t> by_name_;
};

// The error of a Schema with these words; empty: there is none.
std::string WhyInvalid(std::vector<std::string> words);

// json::ParsePath, but throws this folder's Error.
json::Path ParseJsonPath(std::string_view text);

}  // namespace holdfast::search
