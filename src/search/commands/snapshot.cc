#include "search/commands/snapshot.h"

#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/partition.h"
#include "search/query/search_request.h"

namespace holdfast::search {

Index* IndexIn(const engine::Partition& partition, uint32_t db, std::string_view name) {
  return static_cast<Index*>(partition.keyspace().Logical(db)->FindIndex(name));
}

void Snapshot::Add(const engine::Partition* partition, Index* index) {
  CHECK_MSG(!index->has_cold_keys(), "a search would miss keys that aren't in memory");
  if (!index->is_pinned()) index->awaited_since_ms = 0;
  pinned_.push_back({partition, index, index->Pin()});
}

Query Snapshot::Visible(Query query) const {
  return Excluding(std::move(query), std::vector<std::string_view>(hidden_.begin(), hidden_.end()));
}

void Snapshot::CheckIntact() const {
  for (const Pinned& one : pinned_) {
    const Index* const now = IndexIn(*one.partition, db_, name_);
    if (now != nullptr && now->IsPinnedBy(one.pin)) continue;
    throw Error{"TRYAGAIN the search took so long that its index had to change meanwhile"};
  }
}

void Snapshot::ForEachSegment(absl::FunctionRef<void(const Index&, const Segment&)> visit) const {
  for (const Pinned& one : pinned_) {
    for (const std::unique_ptr<Segment>& segment : one.index->segments()) {
      if (segment != nullptr) visit(*one.index, *segment);
    }
  }
}

Finder Snapshot::FinderFor(const Selection& selection, Work* work) const {
  Finder finder(selection, *schema_, work);
  ForEachSegment(
      [&finder](const Index& index, const Segment& segment) { finder.AddSegment(index, segment); });
  return finder;
}

}  // namespace holdfast::search
