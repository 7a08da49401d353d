// The arguments of FT.SEARCH and IFNONE, parsed. The schema has to outlive the results; the
// arguments needn't. Both functions take the query and what follows it, and throw Error.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "json/path/path.h"
#include "search/query/query.h"
#include "search/query/ranking.h"
#include "search/words.h"

namespace holdfast::search {

inline constexpr uint64_t kMostResults = 1'000'000;  // offset and count together

// A value that a result shows.
struct Returned {
  std::string name;
  std::string hash_field;
  std::vector<json::Segment> path;
};

struct SearchRequest {
  Query query;
  int dialect = 1;
  Order order;
  uint64_t offset = 0;
  uint64_t count = 10;
  bool has_content = true;
  bool has_scores = false;
  bool has_sort_keys = false;
  std::vector<Returned> returned;
  bool returns_whole_hash = false;  // after those
  std::optional<int64_t> timeout_ms;
};

SearchRequest ParseSearch(Words::Span args, const Schema& schema);
Query ParseIfNone(Words::Span args, const Schema& schema);

// The query without the keys of these names.
Query Excluding(Query query, Words::Span names);

}  // namespace holdfast::search
