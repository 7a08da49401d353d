// One run of an aggregation (plan.h). All functions may throw Error.
#pragma once

#include <absl/functional/function_ref.h>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include "search/aggregate/plan.h"

namespace holdfast::search {

class Pipeline {
 public:
  Pipeline(const Aggregation& plan, Work* work);
  ~Pipeline();

  // It takes either matches, whose segments have to stay as they are, or the parts of other
  // pipelines.
  void Add(const Hit& hit);
  void Merge(ByteReader* part);

  // ---- One of these ends it.
  void AppendPart(std::string* part);
  // Visits each row as its names and values in turn. Returns the reply's total.
  uint64_t Finish(absl::FunctionRef<void(std::span<const Value> row)> visit);

 private:
  class Collector;
  // A record, and its key while something of that is left to load.
  struct Item {
    Record record;
    const Index* index = nullptr;
    const Segment* segment = nullptr;
    RowId row = 0;
  };

  void LoadContent(Item* item, bool shown_only);
  std::vector<Value> RowOf(Record* record) const;

  const Aggregation& plan_;
  Work& work_;
  std::unique_ptr<Collector> collector_;
  Item item_;  // to reuse its memory
};

}  // namespace holdfast::search
