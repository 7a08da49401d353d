// A list: items in an order, each at a position.
//
// An item's record is found by its position, a number that never changes while the item stays:
// pushing and popping touch one record. Positions are kGap apart, so that there is room to insert
// between two; where there is none left, as many neighbours as it takes get new ones.
//
// In memory items lie packed in runs, in order, of at most kRunItems items and kRunBytes bytes (an
// item may be larger and is a run of its own then): an end is found at once, an index by walking
// over runs, as in Redis's quicklist. The bytes of a run:
//
//   for each item: varint how far its position is behind that of the one before it (0 for the
//   first, and for one that is just kGap behind) | varint length | value
//
// The middle of a large list may be in the store only. No run has items on both sides of it.
#pragma once

#include <absl/container/btree_set.h>
#include <absl/functional/function_ref.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "data/objects/collection.h"
#include "data/objects/list_middle.h"

namespace holdfast::data {

class ListObject final : public Collection {
 public:
  // The distance of neighbours that were pushed one after the other.
  static constexpr int64_t kGap = 1 << 16;

  struct Item {
    int64_t position = 0;
    std::string_view value;  // valid until the next change
  };

  uint64_t size() const override { return size_ + (gap_ == nullptr ? 0 : gap_->middle.count); }
  size_t MemoryBytes() const override;
  std::string_view encoding() const override { return "quicklist"; }
  std::string Head() const override { return EncodeCount(size()); }
  // Put and Delete leave items of the middle to the store. Their number comes from the head.
  void SetHead(std::string_view head) override;
  void Put(std::string_view element, std::string_view value,
           const CollectionOptions& options) override;
  bool Delete(std::string_view element) override;
  bool Contains(std::string_view element) const override { return Find(element).has_value(); }
  void ForEach(const std::function<void(std::string_view element, std::string_view value)>& visit)
      const override;

  // The value of an item that is in memory, or nothing. Valid until the next change.
  std::optional<std::string_view> Find(std::string_view element) const;
  // The positions of its ends, in O(1). REQUIRES: size() > 0, and HasEnds(1).
  int64_t FirstPosition() const { return (*runs_.begin())->first; }
  int64_t LastPosition() const { return (*runs_.rbegin())->last; }
  // The item at an index from the front; those at the ends in O(1). REQUIRES: index < size().
  Item At(uint64_t index) const;
  // Visits items from `index` on, in order or backwards, until `visit` returns false.
  // REQUIRES: none of these is in the middle.
  void Walk(uint64_t index, bool backwards, absl::FunctionRef<bool(const Item& item)> visit) const;

  // Adds to `changes` what puts a new item in front of the one at `index`. REQUIRES: 0 < index <
  // size().
  void Insert(uint64_t index, std::string_view value, ElementChanges* changes) const;

  // ---- The middle (list_object_middle.cc).
  // Null: all items are in memory.
  const ListMiddle* middle() const { return gap_ == nullptr ? nullptr : &gap_->middle; }
  // The memory that the whole list would take, roughly.
  uint64_t WholeBytes() const { return MemoryBytes() + (gap_ == nullptr ? 0 : gap_->middle.bytes); }
  // Whether so many items at each end are in memory, or all that there are.
  bool HasEnds(uint64_t items) const {
    return gap_ == nullptr || std::min(gap_->before, size_ - gap_->before) >= items;
  }
  // What it lacks for that. REQUIRES: !HasEnds(items).
  ListRead MissingEnds(uint64_t items) const;
  // The next changes belong to this revision.
  void set_revision(uint64_t revision) { revision_ = revision; }
  // Adds items to the middle that the store has, given its effects up to `stored_revision`. Each
  // end keeps so many items and bytes. Bounded work; returns the number of runs that it has freed.
  size_t DropMiddle(uint64_t stored_revision, uint64_t end_items, size_t end_bytes);
  // When loading: adds the next item to the middle. REQUIRES: memory has none after the middle.
  void PutCold(std::string_view element, size_t value_bytes);
  // REQUIRES: there is none, and `front` items are before it.
  void SetMiddle(const ListMiddle& middle, uint64_t front);
  // Replaces the middle by a list of its items, which may have a middle itself.
  void FillMiddle(ListObject&& items);

  // A position's bytes in a record's key, which sort as positions do. False for other bytes.
  static std::string EncodePosition(int64_t position);
  [[nodiscard]] static bool DecodePosition(std::string_view element, int64_t* position);

 private:
  static constexpr size_t kRunItems = 128;
  static constexpr size_t kRunBytes = 8192;

  struct Run {
    int64_t first = 0;  // positions of its ends
    int64_t last = 0;
    uint32_t count = 0;
    uint32_t last_begin = 0;  // where the last item begins
    uint64_t revision = 0;    // of the last change in it, or between it and a neighbour
    std::string bytes;

    size_t MemoryBytes() const { return sizeof *this + bytes.capacity(); }
  };
  // In order. A run's first position may change, but never passes that of another run.
  struct Before {
    using is_transparent = void;
    static int64_t At(int64_t position) { return position; }
    static int64_t At(const std::unique_ptr<Run>& run) { return run->first; }
    template <typename A, typename B>
    bool operator()(const A& a, const B& b) const {
      return At(a) < At(b);
    }
  };
  using Runs = absl::btree_set<std::unique_ptr<Run>, Before>;
  struct Gap {
    ListMiddle middle;
    uint64_t before = 0;  // items in front of it
  };
  // An item in a run's bytes, or the end of them.
  struct Packed {
    size_t begin = 0;
    size_t end = 0;
    size_t length_at = 0;  // where the varint of its length begins
    int64_t before = 0;    // position of the item before it; the run's first for the first one
    Item item;
  };

  // The item that begins at `begin`. REQUIRES: there is one.
  static Packed Read(const Run& run, size_t begin, int64_t before);
  // REQUIRES: the run isn't empty.
  static Packed ReadLast(const Run& run);
  // Where the item begins that ends at `end`. REQUIRES: there is one.
  static size_t BeginBefore(const Run& run, size_t end);
  // The first item at or behind the position; begin == bytes.size() when there is none.
  static Packed Seek(const Run& run, int64_t position);
  // Puts an item in front of `next`, which may be the end.
  static void Splice(Run* run, const Packed& next, const Item& item);
  static void Overwrite(Run* run, const Packed& old, std::string_view value);
  static void Erase(Run* run, const Packed& old);
  static bool HasRoom(const Run& run, size_t value_bytes);
  static void Append(Run* run, const Item& item);  // REQUIRES: it belongs behind the others

  // The run that the position belongs to: the last one that begins at or before it, else the first.
  // REQUIRES: there is one.
  Runs::const_iterator RunOf(int64_t position) const;
  // Whether the middle lies between the run and the position.
  bool IsAcross(const Run& run, int64_t position) const {
    return gap_ != nullptr && (run.first < gap_->middle.first) != (position < gap_->middle.first);
  }
  // Counts items at this position that come into memory, or with a negative number leave it.
  void Count(int64_t position, int by);
  void NarrowMiddle(int64_t deleted);
  static bool IsRegular(const Run& run);
  void InsertRun(const Item& item);
  // Makes two runs of one that is too large. REQUIRES: more than one item.
  void Split(Run* run);
  // Joins the run and the one behind it when both are small.
  bool TryJoin(Runs::const_iterator at);

  Runs runs_;             // none is empty
  uint64_t size_ = 0;     // of the items in runs
  size_t run_bytes_ = 0;  // MemoryBytes of all runs
  uint64_t revision_ = 0;
  std::unique_ptr<Gap> gap_;  // null without a middle
};

// Null unless the object is a list that isn't cold.
inline ListObject* ListOf(const Object& object) {
  return object.type() == ObjectType::kList ? static_cast<ListObject*>(object.collection())
                                            : nullptr;
}
// Null unless it has one.
inline const ListMiddle* MiddleOf(const Object& object) {
  const ListObject* const list = ListOf(object);
  return list == nullptr ? nullptr : list->middle();
}

}  // namespace holdfast::data
