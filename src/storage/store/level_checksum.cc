#include "storage/store/level_checksum.h"

#if defined(__x86_64__)
#include <nmmintrin.h>
#endif

#include "base/bytes.h"

namespace holdfast::storage {

#if defined(__x86_64__)
namespace {

[[gnu::target("sse4.2")]] uint32_t ExtendByInstruction(uint32_t crc, const char* bytes,
                                                       size_t size) {
  uint64_t wide = ~crc;
  for (; size >= 8; bytes += 8, size -= 8) wide = _mm_crc32_u64(wide, LoadFixed64(bytes));
  crc = static_cast<uint32_t>(wide);
  for (; size > 0; --size) crc = _mm_crc32_u8(crc, static_cast<uint8_t>(*bytes++));
  return ~crc;
}

}  // namespace
#endif

uint32_t ExtendCrc(uint32_t crc, const char* bytes, size_t size) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("sse4.2")) return ExtendByInstruction(crc, bytes, size);
#endif
  return ExtendCrcByTables(crc, bytes, size);
}

}  // namespace holdfast::storage
