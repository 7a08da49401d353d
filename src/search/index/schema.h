// The definition of an index, parsed. Stores keep its words, so words that are accepted once have
// to be accepted by every later version. One thread at a time, as for a json::Path.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/objects/object.h"
#include "json/path/path.h"
#include "search/values/expression.h"
#include "search/values/vectors.h"
#include "search/words.h"

namespace holdfast::search {

inline constexpr size_t kMostFields = 1024;
inline constexpr double kMostWeight = 1e9;

enum class FieldType : uint8_t { kTag, kNumeric, kGeo, kText, kVector };
std::string_view NameOf(FieldType type);

struct Field {
  size_t position = 0;          // in Schema::fields
  std::string_view identifier;  // a hash's field, or a path
  std::string_view name;        // in queries
  json::Path path;              // for documents
  FieldType type = FieldType::kTag;
  std::string_view separator;  // of tags: one character, or none
  double weight = 1;           // of a text's words
  VectorSpace space;
  std::string_view algorithm;  // of vectors; any but FLAT may be approximate

  bool has_no_stems = false;
  bool is_case_sensitive = false;
  bool sorts_unfolded = false;
  bool is_unindexed = false;
  bool indexes_empty = false;
  bool indexes_missing = false;
  // Hints for Redis's structures, which only FT.INFO shows.
  bool is_sortable = false;
  bool has_suffix_trie = false;
  std::vector<std::pair<std::string_view, std::string_view>> vector_hints;

  bool has_strings() const { return type == FieldType::kTag || type == FieldType::kText; }
  bool has_sketches() const;
  // The options among these that are set.
  std::vector<std::string_view> Flags() const;
};

// A value in a key: a field of the schema or, if that is null, any other.
struct Source {
  const Field* field = nullptr;
  std::string hash_field = {};
  std::vector<json::Segment> path = {};
};

class Schema {
 public:
  // See data::IndexDefinition::words. Throws Error.
  explicit Schema(std::vector<std::string> the_words) : Schema(std::move(the_words), SIZE_MAX) {}
  Schema(const Schema&) = delete;
  Schema& operator=(const Schema&) = delete;

  // The same definition without the options that only Valkey has, which a Redis couldn't read.
  // The first `kept` words stay as they are. Throws Error.
  static std::vector<std::string> Portable(std::vector<std::string> words, size_t kept = 0);

  bool is_json() const { return key_type != data::ObjectType::kHash; }
  bool SortsFolded(const Field& field) const {
    return field.has_strings() && !field.sorts_unfolded && !is_json();
  }
  // Null: there is none.
  const Field* Find(std::string_view name) const;
  // Nullopt: it is neither a field nor a path, and the keys are documents. Throws Error.
  std::optional<Source> SourceOf(std::string_view name) const;

  const std::vector<std::string> words;  // the views point into these
  data::ObjectType key_type = data::ObjectType::kHash;
  std::vector<std::string> prefixes;  // at least one, which may be empty
  std::vector<Field> fields;
  double score = 1;
  std::vector<const Field*> texts;  // the TEXT fields without NOINDEX
  Language language;
  absl::flat_hash_set<std::string_view> stop_words;  // folded
  // Its slots are the key's name, and then `filtered`.
  std::optional<Expression> filter;
  std::vector<Source> filtered;

  // Options as they were given, for FT.INFO.
  struct {
    std::vector<std::string_view> hints;  // for Redis's structures
    std::string_view language;
    std::optional<std::string_view> filter;
    std::optional<std::vector<std::string_view>> stop_words;
  } given;

 private:
  // Valkey's options are taken from the position `valkeys_from` on.
  Schema(std::vector<std::string> the_words, size_t valkeys_from);

  // `field`: the one that the option follows; null: it is one of the index.
  bool TakeValkeysOption(Words* in, const Field* field);
  void ParseOption(Words* in);
  void ParseField(Words* in);
  void PrepareTexts();
  size_t SlotInFilter(std::string_view name);

  const size_t valkeys_from_;
  absl::flat_hash_set<size_t> valkeys_positions_;  // in `words`
  absl::flat_hash_map<std::string_view, size_t> by_name_;
  std::vector<std::string> own_stop_words_;
};

// The error of a Schema with these words; empty: there is none.
std::string WhyInvalid(std::vector<std::string> words);

[[noreturn]] inline void ThrowUnknownProperty(std::string_view name) {
  throw Error{"Property `" + Shown(name) + "` not loaded nor in schema"};
}

}  // namespace holdfast::search
