#include "storage/store/level_checksum.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast::storage {
namespace {

TEST_CASE("the stores' checksum is LevelDB's, at any length and address") {
  CHECK(ExtendCrc(0, "123456789", 9) == 0xe3069283);
  std::string bytes;
  for (int i = 0; i < 1700; ++i) bytes += static_cast<char>(i * 167 + i / 256 + 13);
  uint32_t crc = 0;
  for (size_t begin = 0; begin < 9; ++begin) {
    for (size_t size = 0; begin + size <= bytes.size(); ++size) {
      const uint32_t expected = ExtendCrcByTables(crc, bytes.data() + begin, size);
      REQUIRE(ExtendCrc(crc, bytes.data() + begin, size) == expected);
      crc = expected;
    }
  }
}

}  // namespace
}  // namespace holdfast::storage
