// The query language (docs/search.md), parsed against a schema, which has to outlive the result.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "search/index/schema.h"
#include "search/query/tag_pattern.h"
#include "types/zset/geohash.h"

namespace holdfast::search {

// NumberKeys or geohashes, with both ends. Empty if first > last.
struct Range {
  uint64_t first = 0;
  uint64_t last = 0;
};

struct Query {
  enum class Op : uint8_t {
    kAll,
    kAnd,
    kOr,
    kNot,
    kKey,  // of this name
    // These have a field.
    kMissing,
    kTag,
    kPattern,
    kRange,
    kCircle,
  };

  Op op = Op::kAll;
  const Field* field = nullptr;
  std::variant<std::monostate, std::string, TagPattern, Range, commands::GeoArea> value = {};
  std::vector<Query> operands = {};
};

Query Not(Query operand);
// kAnd or kOr; a single operand stands for itself.
Query Join(Query::Op op, std::vector<Query> operands);

using Parameters = absl::flat_hash_map<std::string_view, std::string_view>;

// ---- These throw Error.
Query ParseQuery(std::string_view text, const Schema& schema, const Parameters& parameters,
                 int dialect);
// What stands between square brackets: one or two bounds, or a center, a radius and its unit.
Query RangeOrCircle(const Field& field, Words::Span words);

}  // namespace holdfast::search
