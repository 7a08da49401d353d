// A value that consists of elements: a hash, a set, a sorted set, a list, a stream, a journal.
//
// In the store all types have the same forms (data/store/record.h), in which changing one field of
// a hash of a million writes one small record. In memory each type has a form of its own.
// Collections change only through Put, Delete and Trim, with what an effect carries
// (docs/design.md#only-effects-change-state). Loop thread of the owning core only, or the thread
// that builds the collection before it is shared.
#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "data/objects/object.h"

namespace holdfast::data {

class ElementExpiries;

// Up to which size a collection is kept in the small form, by Redis's names. Set by CONFIG on any
// thread; a collection that has left the small form doesn't come back to it.
struct EncodingLimits {
  std::atomic<uint64_t> hash_entries{512};        // hash-max-listpack-entries
  std::atomic<uint64_t> hash_bytes{64};           // hash-max-listpack-value: of a field or value
  std::atomic<uint64_t> set_integers{512};        // set-max-intset-entries
  std::atomic<uint64_t> set_entries{128};         // set-max-listpack-entries
  std::atomic<uint64_t> set_bytes{64};            // set-max-listpack-value: of a member
  std::atomic<uint64_t> sorted_set_entries{128};  // zset-max-listpack-entries
  std::atomic<uint64_t> sorted_set_bytes{64};     // zset-max-listpack-value: of a member
  // How many bytes and entries one node of a stream holds; 0: no limit.
  std::atomic<uint64_t> stream_bytes{4096};   // stream-node-max-bytes
  std::atomic<uint64_t> stream_entries{100};  // stream-node-max-entries
};

// Passed to each change, since a copy in a small collection would double its header.
struct CollectionOptions {
  uint64_t hash_seed = 0;
  const EncodingLimits* limits = nullptr;  // nullptr: the defaults

  const EncodingLimits& Limits() const;
};

class ElementTable;

class Collection {
 public:
  virtual ~Collection() = default;

  virtual uint64_t size() const = 0;
  // The work of visiting all of it, in records: elements that a client counts, and others.
  virtual uint64_t records() const { return size(); }
  // Bytes of memory, as the allocator counts them.
  virtual size_t MemoryBytes() const = 0;
  // What OBJECT ENCODING says.
  virtual std::string_view encoding() const = 0;
  // A summary of the elements for the meta record, so that a collection that isn't in memory can be
  // described.
  virtual std::string Head() const = 0;
  // Takes over what the head says and the elements don't. To verify the rest, compare Head() with
  // it afterwards. REQUIRES: CheckHead is OK.
  virtual void SetHead(std::string_view head) { static_cast<void>(head); }

  // Adds the element or replaces its value. REQUIRES: CheckElement is OK.
  virtual void Put(std::string_view element, std::string_view value,
                   const CollectionOptions& options) = 0;
  // When the element expires, in milliseconds since 1970 UTC; 0: it doesn't. Who deletes one takes
  // its time first. REQUIRES: ElementsMayExpire, and the element is there.
  virtual void SetExpiry(std::string_view element, int64_t at_ms, const CollectionOptions& options);
  // Those of the elements that expire; nullptr when none does.
  virtual const ElementExpiries* expiries() const { return nullptr; }
  // 0: it doesn't expire, or there is no such element.
  int64_t ExpiryOf(std::string_view element) const;
  // False when there is no such element.
  virtual bool Delete(std::string_view element) = 0;
  // Deletes the elements from `first` to `last`. REQUIRES: CheckTrim is OK.
  virtual void Trim(std::string_view first, std::string_view last);
  virtual bool Contains(std::string_view element) const = 0;
  // The hash table in which it looks its elements up; null if it has none.
  virtual const ElementTable* element_table() const { return nullptr; }
  // Visits the elements in an order that stays the same while nothing changes.
  virtual void ForEach(
      const std::function<void(std::string_view element, std::string_view value)>& visit) const = 0;

 protected:
  // SetExpiry for one that keeps them in `*expiries`, which is null while none expires.
  static void SetExpiryIn(std::unique_ptr<ElementExpiries>* expiries, uint64_t hash_seed,
                          std::string_view element, int64_t at_ms);
};

// The head of a collection that consists only of the number of elements. DecodeCount: false when
// `head` is something else.
std::string EncodeCount(uint64_t count);
[[nodiscard]] bool DecodeCount(std::string_view head, uint64_t* count);

// An empty collection. REQUIRES: HasElements(type).
std::unique_ptr<Collection> NewCollection(ObjectType type, const CollectionOptions& options);

// Whether elements of the collection with this head expire.
bool SomeExpire(ObjectType type, std::string_view head);

// Whether a record may be an element of such a collection. Corruption when not.
Status CheckElement(ObjectType type, std::string_view element, std::string_view value);
// Whether such a collection may be trimmed from `first` to `last`. Corruption when not.
Status CheckTrim(ObjectType type, std::string_view first, std::string_view last);
// Whether the bytes may be the head of such a collection. Corruption when not, or when it says that
// a collection is empty that can't be.
Status CheckHead(ObjectType type, std::string_view head);

// The changes of an effect on elements, in order. A list is made by the command that changes a
// collection:
//   '+' length element length value     put
//   '-' length element                  delete
//   't' length element time(varint)     when it expires, in ms since 1970 UTC; 0: it doesn't
//   '<' length first length last count(varint)
//                                       trim: deletes these elements, which are the first ones of a
//                                       list or the first entries of a stream. Not known to 0.5.0
//   '>' the same                        of the last ones of a list
// A put leaves the time as it is, and what is deleted has none any more: a 't' goes before the '-'
// when it had one. Releases up to 0.1.0 don't know 't'.
class ElementChanges {
 public:
  void Put(std::string_view element, std::string_view value);
  // REQUIRES: the element is there, or was put before.
  void SetExpiry(std::string_view element, int64_t at_ms);
  void Delete(std::string_view element);
  void Trim(bool is_back, std::string_view first, std::string_view last, uint64_t count);
  // Makes room for so many elements, whose names and values are so long together.
  void Reserve(size_t elements, size_t bytes);
  bool empty() const { return bytes_.empty(); }
  std::string_view bytes() const { return bytes_; }

 private:
  std::string bytes_;
};

struct ElementChange {
  bool is_delete = false;
  std::string_view element;
  std::string_view value;
  std::optional<int64_t> expire_at_ms = {};  // set: this is all that changes
  // Of a trim, which is a deletion from `element` to `value`: how many go, and at which end.
  uint64_t trimmed = 0;
  bool is_back = false;
};
// Appends the change as ElementChanges has it.
void AppendChange(std::string* changes, const ElementChange& change);
inline void ApplyChange(Collection* collection, const ElementChange& change,
                        const CollectionOptions& options) {
  if (change.expire_at_ms.has_value()) {
    collection->SetExpiry(change.element, *change.expire_at_ms, options);
  } else if (change.trimmed > 0) {
    collection->Trim(change.element, change.value);
  } else if (change.is_delete) {
    collection->Delete(change.element);
  } else {
    collection->Put(change.element, change.value, options);
  }
}
// Calls `visit` for each change, in order, until it fails. Corruption when they can't be read.
Status ForEachChange(std::string_view changes,
                     absl::FunctionRef<Status(const ElementChange&)> visit);

}  // namespace holdfast::data
