// One key in memory: its meta, its key bytes and, for small values, its value bytes in a single
// allocation. The elements of a collection are apart (collection.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>

#include "base/shared_bytes.h"

namespace holdfast::data {

// Stored on disk; never renumber. From 16 on, the numbers are those of modules (value_type.h).
enum class ObjectType : uint8_t {
  kString = 0,
  kLock = 1,
  kSequence = 2,
  kHash = 3,
  kSet = 4,
  kList = 5,
  kSortedSet = 6,
  kStream = 7,
  kSharedLock = 8,  // a lock that several may hold (lock_holders.h)
  kSession = 9      // what locks and other keys may end with
};

// The name that TYPE answers.
std::string_view TypeName(ObjectType type);
// Whether the number is that of a module's type, whose values are journals (journal.h).
constexpr bool IsJournal(ObjectType type) { return static_cast<uint8_t>(type) >= 16; }
// Whether values of this type are collections.
constexpr bool HasElements(ObjectType type) {
  return type >= ObjectType::kHash && type != ObjectType::kSession;
}
// Whether elements of such a collection may expire.
constexpr bool ElementsMayExpire(ObjectType type) {
  return type == ObjectType::kHash || type == ObjectType::kSet;
}
constexpr bool IsLock(ObjectType type) {
  return type == ObjectType::kLock || type == ObjectType::kSharedLock;
}
// Whether it has a lease, which the leader counts on its monotonic clock, in the place of an expiry
// time.
constexpr bool HasLease(ObjectType type) { return IsLock(type) || type == ObjectType::kSession; }
// Whether maxmemory-policy may take a key of this type. Without its key, a lock would be given to a
// second owner, and a sequence would give out its numbers again.
constexpr bool MayBeEvicted(ObjectType type) {
  return !HasLease(type) && type != ObjectType::kSequence;
}
// Whether a value of this type may leave memory. Locks and sequences are small, and their leases
// and blocks are looked at by the clock.
constexpr bool MayBeCold(ObjectType type) {
  return type == ObjectType::kString || (HasElements(type) && type != ObjectType::kSharedLock);
}
// Whether a collection of this type stays when it has lost its last element.
constexpr bool MayBeEmpty(ObjectType type) { return type == ObjectType::kStream; }

class Collection;

inline constexpr uint16_t kUnknownSlot = UINT16_MAX;

// What is known of a key besides its value.
struct Meta {
  ObjectType type = ObjectType::kString;
  // The string was built by a partial write (APPEND, SETRANGE, SETBIT): OBJECT ENCODING says "raw"
  // for it even when it is short, as Redis does.
  bool raw = false;
  bool blessed = false;  // BLESS: it is never evicted. Belongs to the key, and stays with it
  // It was written as a key of a history (data/history/history.h). So other keys may have the same
  // revision, and the store never has the value in pieces, which that would have to name.
  bool in_history = false;
  uint32_t version = 0;   // modifications since the key was created; 1 for a new key
  uint64_t revision = 0;  // of the last modification
  uint64_t created = 0;   // revision that created the key: its generation
  // Milliseconds since 1970 UTC; 0 = never. Negative: the key ends with a session, whose
  // SessionId::number this is, but for the sign.
  int64_t expire_at_ms = 0;
  uint64_t fence = 0;                    // highest fencing token that has written the key; 0 = none
  uint16_t session_slot = kUnknownSlot;  // counts only with a session: SessionId::slot

  // SessionId::number; 0: it ends with none.
  uint64_t session() const { return expire_at_ms < 0 ? static_cast<uint64_t>(-expire_at_ms) : 0; }
};

inline constexpr uint32_t kNotInHeap = UINT32_MAX;
// It ends with a session (data/session_keys.h), and is in no heap.
inline constexpr uint32_t kInSession = UINT32_MAX - 1;

// Layout: this header, [Sizes], [fence u64], key bytes, then the value bytes or, for a large value,
// a pointer and a capacity, or, for a collection, a pointer. A value of many megabytes isn't copied
// out of the payload that brought it: the object holds the payload, which is immutable. A cold
// object's value is in the store only, and nothing follows its key. Objects are made, changed and
// freed only by data::Keyspace, which keeps the table, the expiry heap and the memory account in
// step. Loop thread of the owning core only.
class Object {
 public:
  // Values above this live in their own buffer, which can grow in place.
  static constexpr size_t kInlineLimit = 1024;

  // Allocates. `value_capacity` > value.size() leaves room to grow (large values only).
  static Object* Create(std::string_view key, const Meta& meta, std::string_view value,
                        size_t value_capacity = 0);
  // Holds the value itself instead of a copy. REQUIRES: value->size() > kInlineLimit.
  static Object* CreateShared(std::string_view key, const Meta& meta, const SharedBytes& value);
  // The same for a collection. REQUIRES: HasElements(meta.type).
  static Object* CreateCollection(std::string_view key, const Meta& meta,
                                  std::unique_ptr<Collection> collection);
  // A key whose value is not in memory. REQUIRES: MayBeCold(meta.type).
  static Object* CreateCold(std::string_view key, const Meta& meta);
  static void Free(Object* object);

  // Its value is in the store only: value() and collection() have nothing.
  bool cold() const { return (flags_ & kCold) != 0; }
  // nullptr when the value is no collection, or is not in memory.
  Collection* collection() const {
    if (!HasElements(type_) || cold()) return nullptr;
    Collection* collection;
    std::memcpy(&collection, inline_value(), sizeof collection);
    return collection;
  }
  // Leaves the object without it; only Free may follow. REQUIRES: collection() != nullptr.
  std::unique_ptr<Collection> TakeCollection();

  ObjectType type() const { return type_; }
  uint64_t revision() const { return revision_; }
  uint64_t created() const { return created_; }
  uint32_t version() const { return version_; }
  bool raw() const { return (flags_ & kRaw) != 0; }
  bool blessed() const { return (flags_ & kBlessed) != 0; }
  // It is in the index of a history, and so neither evicted nor cold.
  bool in_history() const { return (flags_ & kInHistory) != 0; }
  void LeaveHistory() { flags_ = static_cast<uint8_t>(flags_ & ~kInHistory); }
  // Without its fence, a key would accept old tokens again.
  bool may_be_evicted() const {
    return MayBeEvicted(type_) && !blessed() && !in_history() &&
           !(may_have_fence() && fence() != 0);
  }
  bool may_have_fence() const { return (flags_ & kHasFence) != 0; }
  // Of its database's boundary, 0 or 1: see Database::boundary.
  size_t side() const { return (flags_ & kUpperSide) != 0 ? 1 : 0; }
  // Tallies and heaps have to follow.
  void set_side(size_t side) {
    flags_ = static_cast<uint8_t>((flags_ & ~kUpperSide) | (side != 0 ? kUpperSide : 0));
  }
  uint64_t fence() const;
  std::string_view key() const { return {key_data(), key_size()}; }
  // REQUIRES: it is no collection; the same for value_size().
  std::string_view value() const { return {value_data(), value_size()}; }
  size_t value_size() const { return is_wide() ? sizes()->value : short_value_size_; }
  // Its position in the heap of collections with elements that expire (Database::element_expiries),
  // kNotInHeap when it has none. It lies where other values have their size, which no collection
  // has.
  uint32_t elements_position() const {
    return ElementsMayExpire(type_) ? sizes()->value - 1 : kNotInHeap;
  }
  // REQUIRES: ElementsMayExpire(type()).
  void set_elements_position(uint32_t position) { sizes()->value = position + 1; }
  // Whether others may hold the value as well.
  bool shares_value() const { return (flags_ & kShared) != 0; }
  // For them. REQUIRES: shares_value().
  const SharedBytes& shared_value() const { return *large().shared; }

  // Bytes of memory this object holds, as the allocator counts them.
  size_t MemoryBytes() const;

  // When the object was last read or written, or how often it is: see partition/memory/key_use.h.
  uint32_t accessed = 0;
  // Position in the expiry heap (or, for locks, the lease heap); kNotInHeap without one.
  uint32_t heap_position = kNotInHeap;

  // Overwrites the meta, keeping key, value and in_history(). REQUIRES: CanHoldMeta(meta).
  void SetMeta(const Meta& meta);
  // Whether the fence field needed by `meta` has room here.
  bool CanHoldMeta(const Meta& meta) const;
  // Whether a value of `size` bytes can replace or extend this one without a new object. Never in
  // the place of one that is shared.
  bool CanHoldValue(size_t size) const;
  // Replaces the value. REQUIRES: CanHoldValue(value.size()).
  void SetValue(std::string_view value);
  // Makes the value `new_size` long (zero bytes where it grows) and writes `bytes` at `offset`.
  // REQUIRES: CanHoldValue(new_size), offset + bytes.size() <= new_size.
  void Patch(size_t offset, std::string_view bytes, size_t new_size);

 private:
  enum Flags : uint8_t {
    kRaw = 1,
    kLarge = 2,
    kHasFence = 4,
    kCold = 8,
    kShared = 16,
    kBlessed = 32,
    kInHistory = 64,
    kUpperSide = 128
  };
  struct Large {
    char* data;
    size_t capacity;
    const SharedBytes* shared;  // with kShared: the value. Without it this field has no room
  };
  static constexpr size_t kOwnLarge = offsetof(Large, shared);
  // Follows the header of a wide object: one that needs more than a byte for either number.
  struct Sizes {
    uint32_t key;
    uint32_t value;
  };
  static constexpr uint8_t kWide = UINT8_MAX;  // as short_key_size_

  Object() = default;
  bool is_wide() const { return short_key_size_ == kWide; }
  const Sizes* sizes() const { return reinterpret_cast<const Sizes*>(this + 1); }
  Sizes* sizes() { return reinterpret_cast<Sizes*>(this + 1); }
  size_t key_size() const { return is_wide() ? sizes()->key : short_key_size_; }
  void set_value_size(size_t size);
  size_t fence_offset() const { return sizeof(Object) + (is_wide() ? sizeof(Sizes) : 0); }
  size_t key_offset() const { return fence_offset() + ((flags_ & kHasFence) != 0 ? 8 : 0); }
  const char* base() const { return reinterpret_cast<const char*>(this); }
  char* base() { return reinterpret_cast<char*>(this); }
  const char* key_data() const { return base() + key_offset(); }
  char* inline_value() { return base() + key_offset() + key_size(); }
  const char* inline_value() const { return base() + key_offset() + key_size(); }
  static Object* Allocate(std::string_view key, const Meta& meta, size_t tail, uint8_t flags);
  size_t large_bytes() const { return (flags_ & kShared) != 0 ? sizeof(Large) : kOwnLarge; }
  Large large() const;
  void set_large(Large large);
  void set_collection(Collection* collection);
  const char* value_data() const { return (flags_ & kLarge) != 0 ? large().data : inline_value(); }
  size_t value_capacity() const;

  uint64_t revision_;
  uint64_t created_;
  uint32_t version_;
  uint8_t short_key_size_;
  uint8_t short_value_size_;
  ObjectType type_;
  uint8_t flags_;
};

}  // namespace holdfast::data
