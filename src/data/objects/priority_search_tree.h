// A set that has two orders: entries are sorted by one, and each subtree knows its best entry by
// the other. So the entries of a span that are good enough are found in logarithmic time each,
// however many others there are. A treap. One thread.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/rng.h"

namespace holdfast::data {

// `Entry` has IsBefore(other), by which no two entries are equal, and IsBetter(other).
template <typename Entry>
class PrioritySearchTree {
 public:
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  size_t MemoryBytes() const { return size_ * sizeof(Node); }

  // REQUIRES: it has no equal entry.
  void Insert(const Entry& entry) {
    InsertAt(root_, std::make_unique<Node>(Node{entry, rng_.Next()}));
    ++size_;
  }
  // REQUIRES: it has an equal entry.
  void Erase(const Entry& entry) {
    EraseAt(root_, entry);
    --size_;
  }

  // Visits, in their order, the entries of a span for which `is_good` is true. `place` says whether
  // an entry lies before the span (less), in it, or after it (greater). REQUIRES: an entry that is
  // at least as good as a good one is good; `visit` doesn't change the tree.
  template <typename Place, typename IsGood, typename Visitor>
  void Visit(const Place& place, const IsGood& is_good, const Visitor& visit) const {
    VisitAt(root_.get(), place, is_good, visit);
  }
  template <typename Visitor>
  void VisitAll(const Visitor& visit) const {
    Visit([](const Entry&) { return std::strong_ordering::equal; },
          [](const Entry&) { return true; }, visit);
  }

 private:
  struct Node {
    Entry entry;
    uint64_t weight = 0;          // random; no child has a higher one
    const Entry* best = nullptr;  // of this subtree
    std::unique_ptr<Node> left = nullptr;
    std::unique_ptr<Node> right = nullptr;

    void FindBest() {
      best = &entry;
      if (left != nullptr && left->best->IsBetter(*best)) best = left->best;
      if (right != nullptr && right->best->IsBetter(*best)) best = right->best;
    }
  };
  using Link = std::unique_ptr<Node>;

  // Divides a subtree into the entries before `entry` and the others. REQUIRES: both are null.
  static void Split(Link node, const Entry& entry, Link& before, Link& others) {
    if (node == nullptr) return;
    if (node->entry.IsBefore(entry)) {
      before = std::move(node);
      Split(std::move(before->right), entry, before->right, others);
      before->FindBest();
    } else {
      others = std::move(node);
      Split(std::move(others->left), entry, before, others->left);
      others->FindBest();
    }
  }

  static Link Join(Link lower, Link upper) {
    if (lower == nullptr) return upper;
    if (upper == nullptr) return lower;
    if (lower->weight > upper->weight) {
      lower->right = Join(std::move(lower->right), std::move(upper));
      lower->FindBest();
      return lower;
    }
    upper->left = Join(std::move(lower), std::move(upper->left));
    upper->FindBest();
    return upper;
  }

  static void InsertAt(Link& at, Link fresh) {
    if (at == nullptr || at->weight < fresh->weight) {
      Split(std::move(at), fresh->entry, fresh->left, fresh->right);
      at = std::move(fresh);
    } else {
      Link& child = fresh->entry.IsBefore(at->entry) ? at->left : at->right;
      InsertAt(child, std::move(fresh));
    }
    at->FindBest();
  }

  static void EraseAt(Link& at, const Entry& entry) {
    CHECK(at != nullptr);
    if (entry.IsBefore(at->entry)) {
      EraseAt(at->left, entry);
    } else if (at->entry.IsBefore(entry)) {
      EraseAt(at->right, entry);
    } else {
      at = Join(std::move(at->left), std::move(at->right));
      return;
    }
    at->FindBest();
  }

  template <typename Place, typename IsGood, typename Visitor>
  static void VisitAt(const Node* node, const Place& place, const IsGood& is_good,
                      const Visitor& visit) {
    if (node == nullptr || !is_good(*node->best)) return;
    const std::strong_ordering where = place(node->entry);
    if (std::is_gteq(where)) VisitAt(node->left.get(), place, is_good, visit);
    if (std::is_eq(where) && is_good(node->entry)) visit(node->entry);
    if (std::is_lteq(where)) VisitAt(node->right.get(), place, is_good, visit);
  }

  Link root_;
  size_t size_ = 0;
  Rng rng_{1};
};

}  // namespace holdfast::data
