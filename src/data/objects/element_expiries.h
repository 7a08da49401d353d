// When elements expire: fields of a hash, members of a set. A collection without such elements has
// none of this.
//
// A few are one run of bytes, which is searched from the front, as a small hash is; more are a hash
// table and a heap, which grow without a stall. As collection.h: one thread at a time.
//
// The head of such a collection is the number of its elements; when some expire, it is
//     elements(varint) those that expire(varint) time of the next one(varint, ms since 1970)
// so that the partition knows when something is to be done, whether the value is in memory or not.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace holdfast::data {

// Elements, and when they expire; 0: they don't, or are gone.
using ExpiryChanges = absl::flat_hash_map<std::string_view, int64_t>;

class ElementExpiries {
 public:
  explicit ElementExpiries(uint64_t hash_seed);
  ~ElementExpiries();

  uint64_t size() const;
  // Bytes of memory, as the allocator counts them.
  size_t MemoryBytes() const;

  // The first of all times; 0 without elements. Times are milliseconds since 1970 UTC, above 0.
  int64_t next_ms() const { return next_ms_; }
  // 0: the element doesn't expire.
  int64_t Of(std::string_view element) const;
  void Set(std::string_view element, int64_t at_ms);
  // False when the element has no time.
  bool Remove(std::string_view element);

  using Visit = absl::FunctionRef<bool(std::string_view element, int64_t at_ms)>;
  // Visits the elements with a time up to `until_ms`, in no order, until `visit` returns false.
  // Takes as long as there are such elements, unless there are few altogether.
  void VisitUntil(int64_t until_ms, Visit visit) const;
  // Whether none has a later time than `until_ms`. Quick when there are many that have.
  bool AllUntil(int64_t until_ms) const;
  // What next_ms() would be without the elements that `is_left_out` names. Takes as long as there
  // are such elements, unless there are few altogether.
  int64_t NextWithout(absl::FunctionRef<bool(std::string_view element)> is_left_out) const;

 private:
  struct Large;
  struct PackedExpiry {
    size_t begin = 0;
    size_t end = 0;
    int64_t at_ms = 0;
    std::string_view element;
  };
  PackedExpiry At(size_t begin) const;
  bool FindSmall(std::string_view element, PackedExpiry* place) const;
  void BecomeLarge();
  void FindNext();

  const uint64_t hash_seed_;
  int64_t next_ms_ = 0;
  uint64_t count_ = 0;            // in small_
  std::string small_;             // time(u64 LE) length element, again and again
  std::unique_ptr<Large> large_;  // once there were many
};

struct ElementsHead {
  uint64_t elements = 0;
  uint64_t expiring = 0;       // of these
  int64_t next_expiry_ms = 0;  // the first of their times; 0 without any
  bool operator==(const ElementsHead&) const = default;
};
std::string EncodeElementsHead(const ElementsHead& head);
[[nodiscard]] bool DecodeElementsHead(std::string_view bytes, ElementsHead* head);
// The head when there are so many elements, and those in `changed` have these times. `expiries`: as
// they are now; nullptr when none expires.
std::string ElementsHeadAfter(const ElementExpiries* expiries, uint64_t elements,
                              const ExpiryChanges& changed);

}  // namespace holdfast::data
