// The arguments of FT.SEARCH and IFNONE, and those that FT.AGGREGATE shares with them. The schema
// has to outlive the results; the arguments needn't. `args` is the query and what follows it. All
// functions throw Error.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "search/query/query.h"
#include "search/query/ranking.h"
#include "search/query/scores.h"
#include "search/words.h"

namespace holdfast::search {

// Only nodes send it (commands/parts.h).
inline constexpr std::string_view kFrequenciesOption = "_FREQUENCIES";

// Which keys a command finds, and how they score.
struct Selection {
  ParsedQuery query;
  int dialect = 1;
  Formula formula = Formula::kBm25;
  std::optional<int64_t> timeout_ms;
  // Of all leaders together, and the fingerprint of the definition that they were counted for.
  Frequencies frequencies;
  std::optional<uint64_t> frequencies_of;

  // Whether keys differ in their scores.
  bool scores() const { return query.root.scores && formula != Formula::kConstant; }
};

Words OptionsOf(Words::Span args);
// Skips one of Valkey's words that allow or forbid a partial answer. Here an answer is whole.
bool TakeShardOption(Words* in);

class QueryOptions {
 public:
  QueryOptions(const Schema& schema, int default_dialect) : schema_(schema) {
    settings_.dialect = default_dialect;
  }

  // False: the next word is none of them.
  bool Take(Words* in);
  // Once, after all options.
  Selection Select(std::string_view query);
  const Parameters& parameters() const { return settings_.parameters; }

 private:
  const Schema& schema_;
  QuerySettings settings_;
  Selection selection_;
};

// A value that a result shows.
struct Returned {
  std::string name;
  Source source;
  const Probe* distance = nullptr;  // instead of the source
};

struct SearchRequest {
  Selection selection;
  Order order;
  uint64_t offset = 0;
  uint64_t count = 10;
  bool has_content = true;
  bool has_scores = false;
  bool has_sort_keys = false;
  std::vector<Returned> returned;
  bool returns_whole_hash = false;  // after those
};

SearchRequest ParseSearch(Words::Span args, const Schema& schema, int default_dialect);
ParsedQuery ParseIfNone(Words::Span args, const Schema& schema);

// The query without the keys of these names.
Query Excluding(Query query, Words::Span names);

}  // namespace holdfast::search
