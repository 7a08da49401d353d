// A 4-ary min-heap of objects by deadline, with each object's position kept in the object, so that
// any of them can be moved or removed in O(log n). Storage is in chunks: growing never copies more
// than a chunk's pointer, so no push takes long. Loop thread of the owning core only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "base/check.h"
#include "data/objects/object.h"

namespace holdfast::data {

// `Position` says where a node keeps its position: Get(node) and Set(node, position), kNotInHeap
// when it is in no heap of this kind.
template <typename Node, typename Position>
class BasicDeadlineHeap {
 public:
  struct Item {
    int64_t deadline_ms;
    Node* object;
  };

  size_t size() const { return items_.size(); }
  bool empty() const { return items_.empty(); }
  // REQUIRES: !empty()
  const Item& top() const { return items_.front(); }
  const Item& at(size_t position) const { return items_[position]; }
  // REQUIRES: the object is in the heap.
  int64_t DeadlineOf(const Node* object) const {
    const Item& item = items_[Position::Get(object)];
    CHECK(item.object == object);
    return item.deadline_ms;
  }
  // Visits those whose deadline is at most `until_ms`, in no order, until `visit` returns false.
  // Looks at hardly more than these. False if it was stopped.
  template <typename Visit>
  bool VisitUntil(int64_t until_ms, Visit visit) const {
    std::vector<size_t> places{0};
    while (!places.empty()) {
      const size_t at = places.back();
      places.pop_back();
      if (at >= items_.size() || items_[at].deadline_ms > until_ms) continue;
      if (!visit(items_[at])) return false;
      for (size_t child = at * kArity + kArity; child > at * kArity; --child) {
        places.push_back(child);
      }
    }
    return true;
  }
  // The first deadline of those that `counts` accepts; `otherwise` without one. Looks at hardly
  // more than those that it doesn't accept.
  template <typename Counts>
  int64_t FirstOf(int64_t otherwise, Counts counts) const {
    int64_t first = otherwise;
    std::vector<size_t> places{0};
    while (!places.empty()) {
      const size_t at = places.back();
      places.pop_back();
      if (at >= items_.size() || items_[at].deadline_ms >= first) continue;
      if (counts(items_[at])) {
        first = items_[at].deadline_ms;
        continue;
      }
      for (size_t child = at * kArity + 1; child <= at * kArity + kArity; ++child) {
        places.push_back(child);
      }
    }
    return first;
  }
  // Bytes of memory besides this object itself, roughly: that of the chunks.
  size_t MemoryBytes() const { return items_.size() * sizeof(Item); }

  // Adds the object, or moves it when it is in the heap already.
  void Set(Node* object, int64_t deadline_ms) {
    const uint32_t at = Position::Get(object);
    if (at == kNotInHeap) {
      CHECK(items_.size() < kInSession);
      items_.push_back({deadline_ms, object});
      Position::Set(object, static_cast<uint32_t>(items_.size() - 1));
      SiftUp(items_.size() - 1);
      return;
    }
    CHECK(items_[at].object == object);
    const bool earlier = deadline_ms < items_[at].deadline_ms;
    items_[at].deadline_ms = deadline_ms;
    if (earlier) {
      SiftUp(at);
    } else {
      SiftDown(at);
    }
  }

  // Takes the object out. REQUIRES: it is in the heap.
  void Remove(Node* object) {
    const uint32_t at = Position::Get(object);
    CHECK(at < items_.size() && items_[at].object == object);
    Position::Set(object, kNotInHeap);
    const Item last = items_.back();
    items_.pop_back();
    if (at == items_.size()) return;
    Place(at, last);
    SiftUp(at);
    SiftDown(Position::Get(last.object));
  }

  // Of all objects.
  void PutOff(int64_t ms) {
    if (ms == 0) return;
    for (Item& item : items_) item.deadline_ms += ms;
  }

  // `fresh` takes the place of `old`, with the same deadline.
  void Replace(Node* old, Node* fresh) {
    const uint32_t at = Position::Get(old);
    CHECK(at < items_.size() && items_[at].object == old);
    items_[at].object = fresh;
    Position::Set(fresh, at);
    Position::Set(old, kNotInHeap);
  }

 private:
  static constexpr size_t kArity = 4;

  void Place(size_t at, const Item& item) {
    items_[at] = item;
    Position::Set(item.object, static_cast<uint32_t>(at));
  }

  void SiftUp(size_t at) {
    const Item item = items_[at];
    while (at > 0) {
      const size_t parent = (at - 1) / kArity;
      if (items_[parent].deadline_ms <= item.deadline_ms) break;
      Place(at, items_[parent]);
      at = parent;
    }
    Place(at, item);
  }

  void SiftDown(size_t at) {
    const Item item = items_[at];
    while (true) {
      const size_t first = at * kArity + 1;
      if (first >= items_.size()) break;
      size_t least = first;
      for (size_t child = first + 1; child < first + kArity && child < items_.size(); ++child) {
        if (items_[child].deadline_ms < items_[least].deadline_ms) least = child;
      }
      if (items_[least].deadline_ms >= item.deadline_ms) break;
      Place(at, items_[least]);
      at = least;
    }
    Place(at, item);
  }

  std::deque<Item> items_;
};

// The same for keys, with a heap for each Object::side(), so that a side changes hands at once.
template <typename Position>
class TwoSidedHeap {
 public:
  using Side = BasicDeadlineHeap<Object, Position>;
  using Item = typename Side::Item;

  Side& side(size_t side) { return sides_[side]; }
  size_t size() const { return sides_[0].size() + sides_[1].size(); }
  bool empty() const { return sides_[0].empty() && sides_[1].empty(); }
  const Item& top() const {
    const auto& [lower, upper] = sides_;
    const bool is_lower =
        upper.empty() || (!lower.empty() && lower.top().deadline_ms <= upper.top().deadline_ms);
    return is_lower ? lower.top() : upper.top();
  }
  const Item& at(size_t position) const {
    const size_t lower = sides_[0].size();
    return position < lower ? sides_[0].at(position) : sides_[1].at(position - lower);
  }
  int64_t DeadlineOf(const Object* object) const {
    return sides_[object->side()].DeadlineOf(object);
  }
  template <typename Visit>
  void VisitUntil(int64_t until_ms, const Visit& visit) const {
    if (sides_[0].VisitUntil(until_ms, visit)) sides_[1].VisitUntil(until_ms, visit);
  }
  template <typename Counts>
  int64_t FirstOf(int64_t otherwise, const Counts& counts) const {
    return sides_[1].FirstOf(sides_[0].FirstOf(otherwise, counts), counts);
  }

  void Set(Object* object, int64_t deadline_ms) { sides_[object->side()].Set(object, deadline_ms); }
  void Remove(Object* object) { sides_[object->side()].Remove(object); }
  void PutOff(int64_t ms) {
    for (Side& side : sides_) side.PutOff(ms);
  }
  // REQUIRES: both are on one side.
  void Replace(Object* old, Object* fresh) { sides_[old->side()].Replace(old, fresh); }
  // Into the other side's heap, for an object that is about to change sides.
  void Cross(Object* object) {
    const int64_t deadline_ms = DeadlineOf(object);
    Remove(object);
    sides_[1 - object->side()].Set(object, deadline_ms);
  }

 private:
  std::array<Side, 2> sides_;
};

// The deadline of a key as a whole: its expiry, or its lease.
struct KeyPosition {
  static uint32_t Get(const Object* object) { return object->heap_position; }
  static void Set(Object* object, uint32_t position) { object->heap_position = position; }
};
using DeadlineHeap = TwoSidedHeap<KeyPosition>;

// When the next element of a collection expires.
struct ElementsPosition {
  static uint32_t Get(const Object* object) { return object->elements_position(); }
  static void Set(Object* object, uint32_t position) { object->set_elements_position(position); }
};
using ElementDeadlineHeap = TwoSidedHeap<ElementsPosition>;

}  // namespace holdfast::data
