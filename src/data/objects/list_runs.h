// The items of a list that isn't short (list_object.h), by their positions.
//
// They lie packed in runs, in order, of at most kRunItems items and kRunBytes bytes (an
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
#include <string_view>

#include "data/objects/list_middle.h"

namespace holdfast::data {

class ListRuns {
 public:
  // The distance of neighbours that were pushed one after the other.
  static constexpr int64_t kGap = 1 << 16;

  struct Item {
    int64_t position = 0;
    std::string_view value;  // valid until the next change
  };

  // Most of these are as ListObject has them.
  uint64_t size() const { return size_ + (gap_ == nullptr ? 0 : gap_->middle.count); }
  size_t MemoryBytes() const;
  void Put(const Item& item);
  bool Delete(int64_t position);
  void Trim(int64_t first, int64_t last);
  std::optional<std::string_view> Find(int64_t position) const;
  int64_t FirstPosition() const { return (*runs_.begin())->first; }
  int64_t LastPosition() const { return (*runs_.rbegin())->last; }
  void Walk(uint64_t index, bool backwards, absl::FunctionRef<bool(const Item& item)> visit) const;

  // ---- The middle (list_runs_middle.cc).
  // Null: all items are in memory.
  const ListMiddle* middle() const { return gap_ == nullptr ? nullptr : &gap_->middle; }
  // Put, Delete and Trim leave items of the middle to the store, so this has to follow them.
  void SetSize(uint64_t count);
  // Whether so many items at each end are in memory, or all that there are.
  bool HasEnds(uint64_t items) const {
    return gap_ == nullptr || std::min(gap_->before, size_ - gap_->before) >= items;
  }
  // What it lacks for that. REQUIRES: !HasEnds(items).
  ListRead MissingEnds(uint64_t items) const;
  // The next changes belong to this revision.
  void set_revision(uint64_t revision) { revision_ = revision; }
  // So do all items.
  void SetRevisionOfAll(uint64_t revision);
  // Adds items to the middle that the store has, given its effects up to `stored_revision`. Each
  // end keeps so many items and bytes. Bounded work; returns the number of runs that it has freed.
  size_t DropMiddle(uint64_t stored_revision, uint64_t end_items, size_t end_bytes);
  // When loading: adds the next item to the middle. REQUIRES: memory has none after the middle.
  void PutCold(int64_t position, size_t value_bytes);
  // REQUIRES: there is none, and `front` items are before it.
  void SetMiddle(const ListMiddle& middle, uint64_t front);
  // Replaces the middle by a list of its items, which may have a middle itself.
  void FillMiddle(ListRuns&& items);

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
  // The items from `first` to `last` are deleted.
  void NarrowMiddle(int64_t first, int64_t last);
  // The run at `next` and the one before it have lost items between them.
  void NoteGone(Runs::const_iterator next);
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

}  // namespace holdfast::data
