// A list: items in an order, each at a position.
//
// An item is found in the store by its position, a number that never changes while the item stays:
// pushing and popping touch nothing else. Positions are kGap apart, so that there is room to insert
// between two; where there is none left, as many neighbours as it takes get new ones.
//
// In memory a short list is one run of bytes, as a small hash is. One that has outgrown that has
// ListRuns from then on.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <optional>
#include <string>

#include "data/objects/collection.h"
#include "data/objects/list_middle.h"
#include "data/objects/list_runs.h"
#include "data/objects/packed_entries.h"

namespace holdfast::data {

class ListObject final : public Collection {
 public:
  static constexpr int64_t kGap = ListRuns::kGap;
  using Item = ListRuns::Item;

  uint64_t size() const override { return runs() ? runs()->size() : form_.packed().count(); }
  size_t MemoryBytes() const override;
  std::string_view encoding() const override { return "quicklist"; }
  std::string Head() const override { return EncodeCount(size()); }
  // Put, Delete and Trim leave items of the middle to the store. Their number comes from the head.
  void SetHead(std::string_view head) override;
  void Put(std::string_view element, std::string_view value,
           const CollectionOptions& options) override;
  bool Delete(std::string_view element) override;
  void Trim(std::string_view first, std::string_view last) override;
  bool Contains(std::string_view element) const override { return Find(element).has_value(); }
  void ForEach(const std::function<void(std::string_view element, std::string_view value)>& visit)
      const override;

  // The value of an item that is in memory, or nothing. Valid until the next change.
  std::optional<std::string_view> Find(std::string_view element) const;
  // The positions of its ends, in O(1). REQUIRES: size() > 0, and HasEnds(1).
  int64_t FirstPosition() const { return runs() ? runs()->FirstPosition() : At(0).position; }
  int64_t LastPosition() const { return runs() ? runs()->LastPosition() : At(size() - 1).position; }
  // The item at an index from the front; those at the ends in O(1). REQUIRES: index < size().
  Item At(uint64_t index) const;
  // Visits items from `index` on, in order or backwards, until `visit` returns false.
  // REQUIRES: none of these is in the middle.
  void Walk(uint64_t index, bool backwards, absl::FunctionRef<bool(const Item& item)> visit) const;

  // Adds to `changes` what puts a new item in front of the one at `index`. REQUIRES: 0 < index <
  // size().
  void Insert(uint64_t index, std::string_view value, ElementChanges* changes) const;

  // Null while it is short.
  ListRuns* runs() const { return form_.extended(); }
  // The same, which ends its being short.
  ListRuns& MakeRuns();

  // ---- The middle; ListRuns has the rest.
  // Null: all items are in memory.
  const ListMiddle* middle() const { return runs() ? runs()->middle() : nullptr; }
  // The memory that the whole list would take, roughly.
  uint64_t WholeBytes() const { return MemoryBytes() + (middle() ? middle()->bytes : 0); }
  // Whether so many items at each end are in memory, or all that there are.
  bool HasEnds(uint64_t items) const { return runs() == nullptr || runs()->HasEnds(items); }

  // A position's bytes in a record's key, which sort as positions do. False for other bytes.
  static std::string EncodePosition(int64_t position);
  [[nodiscard]] static bool DecodePosition(std::string_view element, int64_t* position);

 private:
  // An item in the bytes of a short list.
  struct Packed {
    size_t begin = 0;
    size_t end = 0;
    Item item;
  };

  static Packed ReadPacked(std::string_view bytes, size_t begin);
  // The item at the position, or else the empty place where it belongs.
  Packed FindPacked(int64_t position) const;

  // Each entry: position(varint, see PackPosition) length value.
  PackedOr<ListRuns> form_;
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
