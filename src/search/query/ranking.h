// The first so many matches of all segments, in an order that depends only on the keys: by the
// first value of a field, missing ones last; then by the revision that created the key; then by its
// name.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "search/index/index.h"
#include "search/query/matches.h"
#include "search/work.h"

namespace holdfast::search {

struct Order {
  const Field* field = nullptr;  // null: by creation
  bool descends = false;
};

// What orders a key, apart from its name.
struct SortKey {
  bool is_missing = false;
  uint64_t number = 0;  // without a field: `created`
  std::string text;
  uint64_t created = 0;

  static auto Fields(auto& self) {
    return std::tie(self.is_missing, self.number, self.text, self.created);
  }
};

// For hits with a `key` and a `name()`.
template <typename AnyHit>
bool IsBefore(const AnyHit& a, const AnyHit& b, bool descends) {
  if (a.key.is_missing != b.key.is_missing) return b.key.is_missing;
  auto order = SortKey::Fields(a.key) <=> SortKey::Fields(b.key);
  if (order == 0) order = a.name() <=> b.name();
  return descends ? order > 0 : order < 0;
}

struct Hit {
  const Index* index;
  const Segment* segment;
  RowId row;
  SortKey key = {};

  std::string_view name() const { return segment->NameOf(row); }
};

class Ranking {
 public:
  Ranking(Order order, uint64_t most, Work* work) : order_(order), most_(most), work_(*work) {}

  void Add(const Index& index, const Segment& segment, const Matches& matches);
  // In order. Nothing may follow.
  std::vector<Hit> Take();

 private:
  // Fills `rows` with those that may be among the first, by walking a tree that has them in order.
  // False: there is none, or it is quicker to look at all matches.
  bool FindLeading(const Segment& segment, const Matches& matches, std::vector<RowId>* rows);
  void Offer(Hit hit);
  auto Less() const {
    return [this](const Hit& a, const Hit& b) { return IsBefore(a, b, order_.descends); };
  }

  const Order order_;
  const uint64_t most_;
  Work& work_;
  std::vector<Hit> heap_;  // the last in order is on top
};

}  // namespace holdfast::search
