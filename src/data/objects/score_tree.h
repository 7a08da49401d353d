// The order of a large sorted set: entries by score, then by member.
//
// A tree rather than Redis's skip list: an entry takes 16 bytes in a leaf and about 24 with the
// unused room and the inner nodes (a skip list's node takes 48 on average, in an allocation of its
// own), a search reads three or four cache lines a level instead of one for each comparison, and a
// range is read from consecutive memory.
//
// The members' bytes belong to the elements of the set's hash table. As collection.h: one thread at
// a time.
#pragma once

#include <string_view>

#include "data/objects/counted_tree.h"
#include "data/objects/element.h"

namespace holdfast::data {

struct ScoreEntry {
  double score = 0;  // no NaN
  const Element* element = nullptr;

  std::string_view member() const { return element->key(); }
  // Zero and minus zero are one score.
  bool IsBefore(const ScoreEntry& other) const {
    return score != other.score ? score < other.score : member() < other.member();
  }
  bool IsSame(const ScoreEntry& other) const { return element == other.element; }
};

using ScoreTree = CountedTree<ScoreEntry>;

}  // namespace holdfast::data
