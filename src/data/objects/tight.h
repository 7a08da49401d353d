// Strings of small collections, of which there may be millions: they grow to the allocator's next
// size class, where std::string would double its capacity.
#pragma once

#include <bit>
#include <cstddef>
#include <string>
#include <string_view>

namespace holdfast::data {

// What jemalloc takes for `bytes` > 0: multiples of 16 up to 128, then four classes up to each
// power of two. With another allocator it is still a capacity that isn't far off.
inline size_t SizeClass(size_t bytes) {
  if (bytes <= 128) return (bytes + 15) / 16 * 16;
  const size_t step = std::bit_floor(bytes - 1) / 4;
  return (bytes + step - 1) / step * step;
}

// Replaces `removed` bytes at `at` by `added` others, which the caller writes to the place
// returned. Memory that is not needed any more is given back.
inline char* SpliceTight(std::string* bytes, size_t at, size_t removed, size_t added) {
  constexpr size_t kNotWorthIt = 64;
  const size_t size = bytes->size() - removed + added;
  if (size <= bytes->capacity() &&
      (added >= removed || size >= bytes->capacity() / 2 || bytes->capacity() <= kNotWorthIt)) {
    return bytes->replace(at, removed, added, '\0').data() + at;
  }
  std::string fresh;
  fresh.reserve(SizeClass(size + 1) - 1);
  fresh.append(*bytes, 0, at).append(added, '\0').append(*bytes, at + removed);
  bytes->swap(fresh);
  return bytes->data() + at;
}

// `added` is not a part of `*bytes`.
inline void ReplaceTight(std::string* bytes, size_t at, size_t removed, std::string_view added) {
  added.copy(SpliceTight(bytes, at, removed, added.size()), added.size());
}

}  // namespace holdfast::data
