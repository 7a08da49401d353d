// The arguments of FT.AGGREGATE, parsed. The schema has to outlive the result.
//
// Each match becomes a *record* of values, which passes through *stages*. A stage computes and
// filters record by record, and then collects: groups, or the first so many records in some order.
// Collections can be merged, so with several leaders each runs the first stage, and the client's
// node the others.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>
#include "search/aggregate/reducers.h"
#include "search/query/search_request.h"
#include "search/values/expression.h"

namespace holdfast::search {

// A value that a record gets from its key.
struct Load {
  enum class Kind : uint8_t {
    kScore,
    kDistance,
    kRemoteness,
    kName,
    kValue,
    kFoldedValue,
    // These are only shown, so they are loaded last, for the records that are left.
    kText,
    kWholeHash,  // a list of names and values
  };

  Kind kind;
  size_t slot = 0;
  Source source = {};
  const Probe* probe = nullptr;
};

struct Stage {
  struct Computation {
    Expression expression;
    std::optional<size_t> slot;  // none: it is a filter
  };
  struct Key {
    size_t slot;
    bool descends = false;
  };

  size_t width = 0;  // slots of its records
  std::vector<Computation> computations;
  std::vector<Key> keys;
  // A group becomes a record of its keys and its reducers' results.
  bool groups = false;
  std::vector<Reducer> reducers;
  uint64_t offset = 0;
  std::optional<uint64_t> count;
  // The last such stage's records, before its limit, are the reply's total.
  bool sets_total = false;
};

struct Aggregation {
  struct Output {
    std::string name;
    size_t slot;
    bool shows_null;
  };
  struct Cursor {
    uint64_t count = 1000;
    uint64_t most_idle_ms = 300'000;
  };

  Selection selection;
  std::vector<Load> loads;
  std::vector<Stage> stages;  // the last doesn't group
  std::vector<Output> outputs;
  std::optional<size_t> whole_hash;  // its slot
  std::optional<Cursor> cursor;
};

// Takes the query and what follows it. Throws Error.
Aggregation ParseAggregation(Words::Span args, const Schema& schema, int default_dialect);

}  // namespace holdfast::search
