#include "storage/store/level_checksum.h"

#if defined(__x86_64__)
#include <nmmintrin.h>
#include <wmmintrin.h>
#endif

#include "base/bytes.h"

namespace holdfast::storage {

#if defined(__x86_64__)
namespace {

// The instruction takes three cycles, but one can begin in each. So three runs of this many bytes
// are summed side by side.
constexpr size_t kLaneBytes = 256;

// x to this power, modulo the polynomial of CRC-32C, with the bits reversed as in a sum.
constexpr uint32_t PowerOfX(size_t power) {
  constexpr uint32_t kPolynomial = 0x82f63b78;
  uint32_t result = uint32_t{1} << 31;
  for (; power > 0; --power) result = (result >> 1) ^ ((result & 1) != 0 ? kPolynomial : 0);
  return result;
}

// What a sum becomes by a lane of zeros. Multiplying and reducing add a factor of x^33 themselves.
[[gnu::target("sse4.2,pclmul")]] uint64_t SkipLane(uint64_t sum) {
  constexpr uint32_t kFactor = PowerOfX(8 * kLaneBytes - 33);
  const __m128i product = _mm_clmulepi64_si128(_mm_cvtsi64_si128(static_cast<int64_t>(sum)),
                                               _mm_cvtsi64_si128(kFactor), 0);
  return _mm_crc32_u64(0, static_cast<uint64_t>(_mm_cvtsi128_si64(product)));
}

[[gnu::target("sse4.2,pclmul")]] uint32_t ExtendByInstruction(uint32_t crc, const char* bytes,
                                                              size_t size) {
  uint64_t wide = ~crc;
  for (; size >= 3 * kLaneBytes; bytes += 3 * kLaneBytes, size -= 3 * kLaneBytes) {
    uint64_t second = 0;
    uint64_t third = 0;
    for (size_t at = 0; at < kLaneBytes; at += 8) {
      wide = _mm_crc32_u64(wide, LoadFixed64(bytes + at));
      second = _mm_crc32_u64(second, LoadFixed64(bytes + kLaneBytes + at));
      third = _mm_crc32_u64(third, LoadFixed64(bytes + 2 * kLaneBytes + at));
    }
    wide = SkipLane(SkipLane(wide) ^ second) ^ third;
  }
  for (; size >= 8; bytes += 8, size -= 8) wide = _mm_crc32_u64(wide, LoadFixed64(bytes));
  crc = static_cast<uint32_t>(wide);
  for (; size > 0; --size) crc = _mm_crc32_u8(crc, static_cast<uint8_t>(*bytes++));
  return ~crc;
}

}  // namespace
#endif

uint32_t ExtendCrc(uint32_t crc, const char* bytes, size_t size) {
#if defined(__x86_64__)
  const bool has_instructions =
      __builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("pclmul");
  if (has_instructions) return ExtendByInstruction(crc, bytes, size);
#endif
  return ExtendCrcByTables(crc, bytes, size);
}

}  // namespace holdfast::storage
