#include "json/text/cbor.h"

#include <bit>
#include <cmath>
#include <cstdint>
#include <utility>

#include "base/bytes.h"
#include "json/text/number.h"
#include "json/text/text.h"

namespace holdfast::json {
namespace {

class CborReader {
 public:
  CborReader(std::string_view bytes, Work* work) : in_(bytes), work_(work) {}

  std::string Read() && {
    AddItem(0);
    Require(in_.empty());
    return std::move(out_);
  }

 private:
  enum Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };
  struct Head {
    Major major;
    uint64_t argument = 0;
    size_t width = 0;  // of the argument, if it follows the first byte
    bool is_indefinite = false;
  };

  static void Require(bool holds) {
    if (!holds) throw Error{"its CBOR is damaged, or has a value that JSON lacks"};
  }

  static uint64_t Load(std::string_view bytes, bool is_little_endian) {
    uint64_t bits = 0;
    for (size_t i = 0; i < bytes.size(); ++i) {
      bits = bits << 8 | static_cast<uint8_t>(bytes[is_little_endian ? bytes.size() - 1 - i : i]);
    }
    return bits;
  }

  // An IEEE 754 number of 2 or 4 bytes.
  static float NarrowFloat(uint64_t bits, size_t width) {
    if (width == 4) return std::bit_cast<float>(static_cast<uint32_t>(bits));
    const auto exponent = static_cast<int>(bits >> 10 & 31);
    const auto fraction = static_cast<float>(bits & 1023);
    Require(exponent != 31);
    const float magnitude =
        exponent == 0 ? std::ldexp(fraction, -24) : std::ldexp(fraction + 1024, exponent - 25);
    return bits >> 15 != 0 ? -magnitude : magnitude;
  }

  std::string_view Take(uint64_t size) {
    std::string_view bytes;
    Require(in_.ReadBytes(size, &bytes));
    work_->Step(size);
    return bytes;
  }

  Head TakeHead() {
    const auto first = static_cast<uint8_t>(Take(1)[0]);
    Head head{static_cast<Major>(first >> 5), first & 31u};
    head.is_indefinite = head.argument == 31 && head.major >= kBytes && head.major <= kMap;
    if (head.argument < 24 || head.is_indefinite) return head;
    Require(head.argument < 28);
    head.width = size_t{1} << (head.argument - 24);
    head.argument = Load(Take(head.width), /*is_little_endian=*/false);
    return head;
  }

  bool TakeBreak() { return in_.rest().starts_with('\xff') && !Take(1).empty(); }

  std::string TakeString(const Head& head, Major major) {
    Require(head.major == major);
    std::string bytes(head.is_indefinite ? "" : Take(head.argument));
    while (head.is_indefinite && !TakeBreak()) {
      const Head chunk = TakeHead();
      Require(chunk.major == major && !chunk.is_indefinite);
      bytes.append(Take(chunk.argument));
    }
    CheckDocumentBytes(major == kText ? bytes.size() : 0);
    return bytes;
  }

  void Add(std::string_view text) { CheckDocumentBytes(out_.append(text).size()); }

  void AddItem(size_t levels) {
    const Head head = TakeHead();
    switch (head.major) {
      case kUnsigned:
        return Add(std::to_string(head.argument));
      case kNegative:
        Require(head.argument <= INT64_MAX);
        return Add("-" + std::to_string(head.argument + 1));
      case kBytes:
      case kText:
        return Add(Quote(TakeString(head, kText)));
      case kArray:
      case kMap:
        return AddContainer(head, levels + 1);
      case kTag:
        return AddTypedArray(head.argument);
      case kSimple:
        return AddSimple(head);
    }
  }

  void AddSimple(const Head& head) {
    constexpr uint64_t kFalse = 20;
    constexpr std::string_view kWords[] = {"false", "true", "null"};
    if (head.width == 8) return Add(FloatText(std::bit_cast<double>(head.argument)));
    // Writers shorten a double that loses nothing by it.
    if (head.width >= 2) return Add(FloatText(double{NarrowFloat(head.argument, head.width)}));
    Require(head.argument - kFalse < std::size(kWords));
    Add(kWords[head.argument - kFalse]);
  }

  void AddContainer(const Head& head, size_t levels) {
    CheckLevels(levels);
    Add(head.major == kMap ? "{" : "[");
    for (uint64_t i = 0; head.is_indefinite ? !TakeBreak() : i < head.argument; ++i) {
      if (i > 0) Add(",");
      if (head.major == kMap) Add(Quote(TakeString(TakeHead(), kText)) + ":");
      AddItem(levels);
    }
    Add(head.major == kMap ? "}" : "]");
  }

  // The bits of RFC 8746's tags are 010, float, signed, little-endian, and two for the width.
  void AddTypedArray(uint64_t tag) {
    const bool is_bfloat = tag == 65536;
    const bool is_float = is_bfloat || (tag & 16) != 0;
    const size_t width = size_t{is_float ? 2u : 1u} << (tag & 3);
    const std::string bytes = TakeString(TakeHead(), kBytes);
    Require((is_bfloat || (tag >= 64 && tag < 88)) && width <= 8 && bytes.size() % width == 0);
    Add("[");
    for (size_t at = 0; at < bytes.size(); at += width) {
      work_->Step();
      if (at > 0) Add(",");
      const uint64_t bits = Load({&bytes[at], width}, is_bfloat || (tag & 4) != 0);
      const size_t unused = 64 - 8 * width;
      if (!is_float) {
        Add((tag & 8) != 0 ? std::to_string(static_cast<int64_t>(bits << unused) >> unused)
                           : std::to_string(bits));
      } else if (width == 8) {
        Add(FloatText(std::bit_cast<double>(bits)));
      } else {
        Add(FloatText(is_bfloat ? NarrowFloat(bits << 16, 4) : NarrowFloat(bits, width)));
      }
    }
    Add("]");
  }

  ByteReader in_;
  Work* const work_;
  std::string out_;
};

}  // namespace

std::string CborToJson(std::string_view bytes, Work* work) {
  work->Allow(bytes.size());
  return CborReader(bytes, work).Read();
}

}  // namespace holdfast::json
