#include "base/fields.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast {
namespace {

struct Sample {
  enum class Color : uint8_t { kRed, kBlue, kLast = kBlue };
  uint16_t small = 0;
  int64_t below = 0;
  bool flag = false;
  Color color = Color::kRed;
  std::vector<std::pair<std::string, uint32_t>> list;
  std::optional<std::string> maybe;
  std::variant<uint8_t, std::string> either;
  static auto Fields(auto& self) {
    return std::tie(self.small, self.below, self.flag, self.color, self.list, self.maybe,
                    self.either);
  }
  bool operator==(const Sample&) const = default;
};

std::optional<Sample> ReadSample(std::string_view bytes) {
  ByteReader in(bytes);
  Sample sample;
  return ReadFields(&in, &sample) && in.empty() ? std::optional(sample) : std::nullopt;
}

TEST_CASE("fields have these bytes") {
  std::string bytes;
  AppendFields(&bytes, Sample{300, 1, true, Sample::Color::kBlue, {{"a", 7}}, "bc", "d"});
  CHECK(bytes == std::string("\xac\x02\x01\x01\x01\x01\x01"
                             "a\x07\x01\x02"
                             "bc\x01\x01"
                             "d"));
}

TEST_CASE("fields are read as they were written, and have no other encoding") {
  const Sample sample{65535, -5, true, Sample::Color::kBlue, {{"", 0}, {"key", 9}}, {}, uint8_t{3}};
  std::string bytes;
  AppendFields(&bytes, sample);
  CHECK(ReadSample(bytes) == sample);
  for (size_t at = 0; at < bytes.size(); ++at) {
    CHECK(!ReadSample(bytes.substr(0, at)).has_value());
    for (int byte = 0; byte < 256; ++byte) {
      std::string other = bytes;
      other[at] = static_cast<char>(byte);
      const std::optional<Sample> read = ReadSample(other);
      if (!read.has_value()) continue;
      std::string again;
      AppendFields(&again, *read);
      REQUIRE(again == other);
    }
  }
}

}  // namespace
}  // namespace holdfast
