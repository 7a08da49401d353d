// Fixed-width and variable-length integers in byte strings.
//
// Big-endian where the bytes must order like the numbers (LevelDB keys), little-endian elsewhere.
// A varint is LEB128: seven bits a byte, low bits first, at most ten bytes.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace holdfast {

inline void AppendFixed16BE(std::string* out, uint16_t v) {
  const char b[2] = {static_cast<char>(v >> 8), static_cast<char>(v)};
  out->append(b, sizeof b);
}

inline void AppendFixed32BE(std::string* out, uint32_t v) {
  v = std::byteswap(v);
  out->append(reinterpret_cast<const char*>(&v), sizeof v);
}

inline void AppendFixed64BE(std::string* out, uint64_t v) {
  v = std::byteswap(v);
  out->append(reinterpret_cast<const char*>(&v), sizeof v);
}

inline void AppendFixed32(std::string* out, uint32_t v) {
  out->append(reinterpret_cast<const char*>(&v), sizeof v);
}

inline void AppendFixed64(std::string* out, uint64_t v) {
  out->append(reinterpret_cast<const char*>(&v), sizeof v);
}

inline uint16_t LoadFixed16BE(const char* p) {
  const auto* u = reinterpret_cast<const unsigned char*>(p);
  return static_cast<uint16_t>((u[0] << 8) | u[1]);
}

inline uint32_t LoadFixed32BE(const char* p) {
  uint32_t v;
  std::memcpy(&v, p, sizeof v);
  return std::byteswap(v);
}

inline uint64_t LoadFixed64BE(const char* p) {
  uint64_t v;
  std::memcpy(&v, p, sizeof v);
  return std::byteswap(v);
}

inline uint32_t LoadFixed32(const char* p) {
  uint32_t v;
  std::memcpy(&v, p, sizeof v);
  return v;
}

inline uint64_t LoadFixed64(const char* p) {
  uint64_t v;
  std::memcpy(&v, p, sizeof v);
  return v;
}

inline constexpr size_t kMostVarintBytes = 10;

// Returns its end. For the fields of each effect: to append them one by one costs more than to
// encode them.
inline char* PutVarint(char* at, uint64_t v) {
  for (; v >= 0x80; v >>= 7) *at++ = static_cast<char>(v | 0x80);
  *at++ = static_cast<char>(v);
  return at;
}

inline void AppendUpTo(std::string* out, const char* begin, const char* end) {
  out->append(begin, static_cast<size_t>(end - begin));
}

inline void AppendVarint(std::string* out, uint64_t v) {
  // Most are a single byte, which takes no call of the library.
  if (v < 0x80) return out->push_back(static_cast<char>(v));
  char b[kMostVarintBytes];
  AppendUpTo(out, b, PutVarint(b, v));
}

// A varint length, then the bytes.
inline void AppendLengthPrefixed(std::string* out, std::string_view bytes) {
  AppendVarint(out, bytes.size());
  out->append(bytes);
}

// Reads the same encodings front to back. Every call says whether the bytes sufficed; after a
// failed call nothing more may be read from the reader.
class ByteReader {
 public:
  explicit ByteReader(std::string_view bytes) : rest_(bytes) {}

  std::string_view rest() const { return rest_; }
  bool empty() const { return rest_.empty(); }

  [[nodiscard]] bool ReadByte(uint8_t* v) {
    if (rest_.empty()) return false;
    *v = static_cast<uint8_t>(rest_[0]);
    rest_.remove_prefix(1);
    return true;
  }
  [[nodiscard]] bool ReadFixed32(uint32_t* v) {
    if (rest_.size() < sizeof *v) return false;
    *v = LoadFixed32(rest_.data());
    rest_.remove_prefix(sizeof *v);
    return true;
  }
  [[nodiscard]] bool ReadFixed64(uint64_t* v) {
    if (rest_.size() < sizeof *v) return false;
    *v = LoadFixed64(rest_.data());
    rest_.remove_prefix(sizeof *v);
    return true;
  }
  // Refuses an encoding longer than needed or above 2^64 - 1: every number has one encoding.
  [[nodiscard, gnu::always_inline]] bool ReadVarint(uint64_t* v) {
    // Most are lengths of a single byte.
    const bool is_short = !rest_.empty() && (rest_[0] & 0x80) == 0;
    const Varint read = is_short ? Varint{static_cast<uint8_t>(rest_[0]), 1} : LongVarint(rest_);
    if (read.bytes == 0) return false;
    *v = read.value;
    rest_.remove_prefix(read.bytes);
    return true;
  }
  // Doesn't look at the numbers.
  [[nodiscard]] bool SkipVarints(uint64_t count) {
    size_t end = 0;
    for (; count > 0; --count) {
      while (end < rest_.size() && (rest_[end] & 0x80) != 0) ++end;
      if (end++ >= rest_.size()) return false;
    }
    rest_.remove_prefix(end);
    return true;
  }
  [[nodiscard]] bool ReadBytes(size_t n, std::string_view* out) {
    if (rest_.size() < n) return false;
    *out = rest_.substr(0, n);
    rest_.remove_prefix(n);
    return true;
  }
  [[nodiscard, gnu::always_inline]] bool ReadLengthPrefixed(std::string_view* out) {
    uint64_t n;
    return ReadVarint(&n) && n <= rest_.size() && ReadBytes(n, out);
  }

 private:
  struct Varint {
    uint64_t value = 0;
    size_t bytes = 0;  // 0: there is none
  };

  // It gets no address, so that a reader can stay in registers.
  [[gnu::noinline]] static Varint LongVarint(std::string_view bytes) {
    uint64_t value = 0;
    for (unsigned i = 0; i < kMostVarintBytes && i < bytes.size(); ++i) {
      const auto b = static_cast<uint8_t>(bytes[i]);
      value |= static_cast<uint64_t>(b & 0x7f) << (7 * i);
      if ((b & 0x80) != 0) continue;
      if ((i == 9 && b > 1) || (i > 0 && b == 0)) break;
      return {value, i + 1};
    }
    return {};
  }

  std::string_view rest_;
};

}  // namespace holdfast
