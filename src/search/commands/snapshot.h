// An index in some partitions, as of one moment. It pins them (index/index.h) for as long as it
// lives. Only under the core locks of those partitions.
#pragma once

#include <absl/container/inlined_vector.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "search/index/index.h"
#include "search/query/finder.h"

namespace holdfast::engine {
class Partition;
}

namespace holdfast::search {

// By its name or an alias; null: there is none.
Index* IndexIn(const engine::Partition& partition, uint32_t db, std::string_view name);

class Snapshot {
 public:
  Snapshot(uint32_t db, const Index& any)
      : db_(db), name_(any.definition.name), schema_(any.schema()) {}

  // REQUIRES: the index has no backlog and no cold keys.
  void Add(const engine::Partition* partition, Index* index);
  // The key has expired, but is still in the index.
  void Hide(std::string name) { hidden_.insert(std::move(name)); }

  // The query without the hidden keys.
  Query Visible(Query query) const;
  // Has to be called whenever other requests have run. Throws Error if the index is gone or has
  // changed. Then nothing of it may be used any more.
  void CheckIntact() const;
  void ForEachSegment(absl::FunctionRef<void(const Index&, const Segment&)> visit) const;
  Finder FinderFor(const Selection& selection, Work* work) const;

 private:
  struct Pinned {
    const engine::Partition* partition;
    const Index* index;
    std::shared_ptr<char> pin;
  };

  uint32_t db_;
  std::string name_;
  std::shared_ptr<const Schema> schema_;  // queries point into it
  absl::InlinedVector<Pinned, 8> pinned_;
  std::set<std::string> hidden_;
};

}  // namespace holdfast::search
