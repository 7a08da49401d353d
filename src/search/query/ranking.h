// The first so many matches of all segments, in an order that depends only on the keys: by the
// first value of a field or a distance, missing ones last, or by the score; then by the revision
// that created the key; then by its name.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "search/index/index.h"
#include "search/query/matches.h"
#include "search/top.h"

namespace holdfast::search {

// With none of the first three, by creation.
struct Order {
  const Field* field = nullptr;
  const Probe* distance = nullptr;
  bool is_by_score = false;
  bool descends = false;
};

// What orders a key, apart from its name.
struct SortKey {
  bool is_missing = false;
  uint64_t number = 0;
  std::string text = {};
  uint64_t created = 0;

  static auto Fields(auto& self) {
    return std::tie(self.is_missing, self.number, self.text, self.created);
  }
};

// ---- For hits with a `key`, a `remoteness` and a `name()`.
struct IsBefore {
  bool descends;

  bool operator()(const auto& a, const auto& b) const {
    if (a.key.is_missing != b.key.is_missing) return b.key.is_missing;
    auto order = SortKey::Fields(a.key) <=> SortKey::Fields(b.key);
    if (order == 0) order = a.name() <=> b.name();
    return descends ? order > 0 : order < 0;
  }
};

struct IsNearer {
  bool operator()(const auto& a, const auto& b) const {
    const auto order =
        std::tie(a.remoteness, a.key.created) <=> std::tie(b.remoteness, b.key.created);
    return order != 0 ? order < 0 : a.name() < b.name();
  }
};

struct Hit {
  const Index* index;
  const Segment* segment;
  RowId row;
  double score = 0;
  uint64_t remoteness = 0;  // for KNN (neighbours.h), as a NumberKey
  SortKey key = {};

  std::string_view name() const { return segment->NameOf(row); }
};

class Ranking {
 public:
  Ranking(Order order, uint64_t most, Work* work)
      : order_(order), most_(most), work_(*work), first_(most, {order.descends}, work) {}

  void Offer(Hit&& hit);
  // Offers those that have a chance. REQUIRES: all have the same score.
  void Add(const Index& index, const Segment& segment, const Matches& matches);
  // In order. Nothing may follow.
  std::vector<Hit> Take() { return first_.Take(); }

 private:
  // Fills `rows` with those that may be among the first, by walking a tree that has them in order.
  // False: there is none, or it is quicker to look at all matches.
  bool FindLeading(const Segment& segment, const Matches& matches, std::vector<RowId>* rows);
  std::string TextOf(const Hit& hit, std::string_view cell);

  const Order order_;
  const uint64_t most_;
  Work& work_;
  Top<Hit, IsBefore> first_;
};

}  // namespace holdfast::search
