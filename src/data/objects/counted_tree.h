// Entries in their order, in a B+-tree whose inner nodes count what is below them, so that a rank
// is found as quickly as an entry. It orders large sorted sets (score_tree.h), the names of a
// history (data/history/name_index.h) and the rows of an index (data/index/number_tree.h). No
// operation touches more than one node and a neighbour on each level, so none is slow, however many
// entries there are.
//
// An entry is small, and points to something that stays where it is while it is in the tree. It has
// IsBefore, and IsSame for whether two point to the same. One thread at a time.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>

namespace holdfast::data {

template <typename EntryType>
class CountedTree {
 public:
  using Entry = EntryType;

  CountedTree();
  ~CountedTree();
  CountedTree(const CountedTree&) = delete;
  CountedTree& operator=(const CountedTree&) = delete;

  uint64_t size() const { return size_; }
  // Bytes of the nodes.
  size_t MemoryBytes() const { return memory_bytes_; }

  // REQUIRES: the entry isn't there.
  void Insert(const Entry& entry);
  // REQUIRES: the entry is there.
  void Erase(const Entry& entry);

  // How many entries at the beginning `is_before` is true for. REQUIRES: once it is false for an
  // entry, it is false for all behind that.
  uint64_t CountBefore(absl::FunctionRef<bool(const Entry& entry)> is_before) const;
  // The entry of a rank. REQUIRES: rank < size().
  const Entry& At(uint64_t rank) const;
  // Visits entries from `rank` on, in order or backwards, until `visit` returns false.
  void Walk(uint64_t rank, bool backwards, absl::FunctionRef<bool(const Entry& entry)> visit) const;

  static bool Less(const Entry& a, const Entry& b) { return a.IsBefore(b); }

  // The capacities of nodes, for tests.
  static constexpr size_t kLeafEntries = 62;
  static constexpr size_t kChildren = 31;

 private:
  struct Node;
  struct Leaf;
  struct Inner;
  struct InLeaf {
    const Leaf* leaf = nullptr;
    size_t at = 0;
  };

  static const Entry& FirstOf(const Node* node);
  static uint64_t SizeOf(const Node* node);
  Node* InsertBelow(Node* node, const Entry& entry);
  Node* InsertIntoLeaf(Leaf* leaf, const Entry& entry);
  Node* AddChild(Inner* inner, size_t at, Node* child);
  void EraseBelow(Node* node, const Entry& entry);
  void RemoveChild(Inner* inner, size_t at);
  bool TryJoin(Inner* inner, size_t left);
  Leaf* NewLeaf();
  Inner* NewInner();
  void FreeNode(Node* node);
  void FreeBelow(Node* node);
  InLeaf PlaceOf(uint64_t rank) const;

  Node* root_;
  uint64_t size_ = 0;
  size_t memory_bytes_ = 0;
};

}  // namespace holdfast::data
