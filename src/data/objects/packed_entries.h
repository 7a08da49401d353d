// The small form of hashes, sets and sorted sets, of which there may be millions: entries back to
// back in one allocation, behind one pointer. As collection.h: one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>
#include <utility>

namespace holdfast::data {

// For searches among entries. Names often begin alike, and most are told apart without a call.
inline bool IsSameName(std::string_view a, std::string_view b) {
  return a.size() == b.size() && (a.empty() || a.back() == b.back()) && a == b;
}

class PackedEntries {
 public:
  PackedEntries() = default;
  PackedEntries(PackedEntries&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
  ~PackedEntries() { delete[] block_; }

  uint64_t count() const { return Read().count; }
  std::string_view bytes() const { return Read().bytes; }
  // Besides this object itself.
  size_t MemoryBytes() const;
  // Replaces the bytes [begin, end) by `entry`. Each of the two is one entry, or empty.
  void Replace(size_t begin, size_t end, std::string_view entry);

 private:
  struct Contents {
    uint64_t count = 0;
    std::string_view bytes;
  };
  Contents Read() const;

  char* block_ = nullptr;  // count(varint) length(varint) bytes; null without entries
};

// One word that has packed entries, until Extend puts a pointer to an `Extended` in their place.
template <typename Extended>
class PackedOr {
 public:
  PackedOr() : packed_() {}
  ~PackedOr() { extended() != nullptr ? delete extended() : std::destroy_at(&packed_); }

  // REQUIRES: extended() == nullptr.
  const PackedEntries& packed() const { return packed_; }
  PackedEntries& packed() { return packed_; }
  Extended* extended() const {
    uintptr_t word;
    std::memcpy(&word, &tagged_, sizeof word);
    return (word & kTag) != 0 ? reinterpret_cast<Extended*>(word - kTag) : nullptr;
  }
  // Frees the packed entries. REQUIRES: extended() == nullptr.
  void Extend(std::unique_ptr<Extended> extended) {
    std::destroy_at(&packed_);
    tagged_ = reinterpret_cast<uintptr_t>(extended.release()) + kTag;
  }

 private:
  static constexpr uintptr_t kTag = 1;  // no allocation has an odd address
  union {
    PackedEntries packed_;
    uintptr_t tagged_;
  };
};

}  // namespace holdfast::data
