// The query language (docs/search.md), parsed against a schema, which has to outlive the result.
#pragma once

#include <cmath>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "search/index/schema.h"
#include "search/index/sketches.h"
#include "search/query/tag_pattern.h"
#include "types/zset/geohash.h"

namespace holdfast::search {

// NumberKeys or geohashes, with both ends. Empty if first > last.
struct Range {
  uint64_t first = 0;
  uint64_t last = 0;
};

// Some of Schema::texts, in their order.
using FieldList = std::shared_ptr<const std::vector<const Field*>>;

// A word of a query. All words of texts that it finds count as this one.
struct Term {
  uint32_t number = 0;  // in ParsedQuery::terms
  FieldList fields = nullptr;
  std::string word = {};
  // It has one of these at most.
  std::string stem = {};
  size_t edits = 0;
  std::optional<TagPattern> pattern = {};
};

// How the words of an AND have to stand.
struct Proximity {
  static constexpr uint32_t kAnySlop = INT32_MAX;

  uint32_t slop = kAnySlop;
  bool in_order = false;

  bool matters() const { return slop != kAnySlop || in_order; }
};

// The vector of KNN or VECTOR_RANGE.
struct Probe {
  const Field* field = nullptr;
  std::string vector;
  bool uses_sketches = false;                 // false: each distance is computed
  mutable std::optional<QuerySketch> sketch;  // for the centre that was met last
  uint64_t count = 0;                         // of KNN
  float radius = INFINITY;
  std::string name;  // of its distance in the reply; empty: it isn't shown
};

struct Query {
  enum class Op : uint8_t {
    kAll,
    kAnd,
    kOr,
    kNot,
    kOptional,  // finds all; its operand adds to the score
    kTerm,
    kKey,  // of this name
    // These have a field.
    kMissing,
    kTag,
    kPattern,
    kRange,
    kCircle,
    kAnyText,
    kAnyVector,
    kVectorRange,
  };

  Op op = Op::kAll;
  const Field* field = nullptr;
  std::variant<std::monostate, std::string, TagPattern, Range, commands::GeoArea, const Term*,
               Proximity, Probe*>
      value = {};
  std::vector<Query> operands = {};
  double weight = 1;
  bool scores = false;  // it has a term or a weight that isn't negated
};

struct ParsedQuery {
  Query root;
  std::vector<std::unique_ptr<Term>> terms;
  std::vector<std::unique_ptr<Probe>> probes;
  const Probe* nearest = nullptr;  // KNN, among the keys that the root finds

  // Null: none has this name.
  const Probe* FindDistance(std::string_view name) const;
};

Query Not(Query operand);
// kAnd or kOr; a single operand stands for itself.
Query Join(Query::Op op, std::vector<Query> operands);

// The options of a command that concern its query.
struct QuerySettings {
  int dialect = 1;
  Parameters parameters = {};
  FieldList fields = nullptr;  // null: all of TEXT
  std::optional<Language> language = {};
  bool is_verbatim = false;
  bool keeps_stop_words = false;
  Proximity proximity = {};
  // Of IFNONE, which passes if nothing is found. So a condition that no key can meet is an error,
  // and a tag is split as a key's value would be.
  bool is_guard = false;
};

// ---- These throw Error.
ParsedQuery ParseQuery(std::string_view text, const Schema& schema, const QuerySettings& settings);
uint32_t TakeSlop(Words* in);
// What stands between square brackets: one or two bounds, or a center, a radius and its unit.
Query RangeOrCircle(const Field& field, Words::Span words);

}  // namespace holdfast::search
