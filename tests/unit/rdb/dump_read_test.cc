#include "rdb/dump_read.h"

#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "data/objects/list_object.h"
#include "data/objects/sorted_set_object.h"
#include "packs.h"
#include "rdb/dump_types.h"
#include "rdb/listpack.h"
#include "rdb/rdb.h"
#include "rdb/redis_packs.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

using Texts = std::vector<std::string>;

// The ziplist that has these entries: their bytes without the length of the one before.
std::string Ziplist(const Texts& entries) {
  std::string body;
  size_t previous = 0;
  for (const std::string& entry : entries) {
    const size_t begin = body.size();
    if (previous < 254) {
      body.push_back(static_cast<char>(previous));
    } else {
      body.push_back(static_cast<char>(254));
      AppendFixed32(&body, static_cast<uint32_t>(previous));
    }
    body.append(entry);
    previous = body.size() - begin;
  }
  std::string out;
  AppendFixed32(&out, static_cast<uint32_t>(10 + body.size() + 1));
  AppendFixed32(&out, static_cast<uint32_t>(10 + body.size() - previous));
  out.push_back(static_cast<char>(entries.size()));
  out.push_back(static_cast<char>(entries.size() >> 8));
  return out + body + '\xff';
}

// An entry that is a string of up to 63 bytes.
std::string ShortEntry(const std::string& text) { return static_cast<char>(text.size()) + text; }

std::string Packed(std::string_view pack) {
  std::string out;
  AppendRdbString(&out, pack);
  return out;
}

// The elements in their order, values behind names; what isn't a list's position.
Texts Read(uint8_t type, std::string_view bytes, ObjectType expected) {
  DumpedValue dumped;
  const Status status = ReadValue(type, 9, bytes, &dumped);
  CHECK_MESSAGE(status.ok(), status.message());
  CHECK(dumped.type == expected);
  Texts texts;
  const auto note = [&texts, expected](const ElementChange& change) {
    if (expected != ObjectType::kList) texts.emplace_back(change.element);
    if (expected != ObjectType::kSet) texts.emplace_back(change.value);
    return Status::Ok();
  };
  CHECK(ForEachChange(dumped.elements.bytes(), note).ok());
  return texts;
}

std::string Why(uint8_t type, uint16_t version, std::string_view bytes) {
  DumpedValue dumped;
  return ReadValue(type, version, bytes, &dumped).message();
}

TEST_CASE("ziplists with every form of an entry") {
  const std::string medium(300, 'm');
  const std::string large(20000, 'l');
  std::string large_entry = "\x80";
  AppendFixed32BE(&large_entry, static_cast<uint32_t>(large.size()));
  const std::string ziplist = Ziplist({
      ShortEntry(""),
      ShortEntry("short"),
      "\x41\x2c" + medium,
      large_entry + large,
      "\xf1",
      "\xfd",
      "\xfe\xff",
      std::string("\xc0\x00\x80", 3),
      std::string("\xf0\x01\x00\x80", 4),
      std::string("\xd0\xff\xff\xff\x7f", 5),
      std::string("\xe0\x00\x00\x00\x00\x00\x00\x00\x80", 9),
  });
  const Texts expected = {"",
                          "short",
                          medium,
                          large,
                          "0",
                          "12",
                          "-1",
                          "-32768",
                          "-8388607",
                          "2147483647",
                          "-9223372036854775808"};
  Texts elements;
  REQUIRE(ReadZiplist(ziplist, Into(&elements)));
  CHECK(elements == expected);
  CHECK(Read(kDumpListZiplist, Packed(ziplist), ObjectType::kList) == expected);
  for (size_t size = 0; size < ziplist.size(); size += size < 400 ? 1 : 997) {
    CHECK_FALSE(ReadZiplist(std::string_view(ziplist).substr(0, size), Into(&elements)));
  }
  for (const char wrong : {'\x90', '\xc1', '\xff'}) {
    CHECK_FALSE(ReadZiplist(Ziplist({std::string(1, wrong) + "12345678"}), Into(&elements)));
  }
  std::string miscounted = Ziplist({ShortEntry("a"), ShortEntry("b")});
  miscounted[8] = 3;
  CHECK_FALSE(ReadZiplist(miscounted, Into(&elements)));
}

TEST_CASE("zipmaps, also with bytes that nothing uses") {
  const std::string large(300, 'v');
  std::string zipmap(
      "\x02\x01"
      "a\x02\x03"
      "12---",
      10);
  zipmap +=
      "\x01"
      "b\xfe";
  AppendFixed32(&zipmap, static_cast<uint32_t>(large.size()));
  zipmap += std::string(1, '\0') + large + '\xff';
  CHECK(Read(kDumpZipmap, Packed(zipmap), ObjectType::kHash) == Texts{"a", "12", "b", large});
  Texts elements;
  for (size_t size = 0; size < zipmap.size(); ++size) {
    CHECK_FALSE(ReadZipmap(std::string_view(zipmap).substr(0, size), Into(&elements)));
  }
}

TEST_CASE("small collections of Redis before 7.0") {
  const std::string pairs = Ziplist({ShortEntry("b"), "\xf3", ShortEntry("a"), ShortEntry("2.5")});
  CHECK(Read(kDumpHashZiplist, Packed(pairs), ObjectType::kHash) == Texts{"b", "2", "a", "2.5"});
  CHECK(Read(kDumpSortedSetZiplist, Packed(pairs), ObjectType::kSortedSet) ==
        Texts{"b", SortedSetObject::EncodeScore(2), "a", SortedSetObject::EncodeScore(2.5)});
  const std::string quicklist = "\2" + Packed(Ziplist({ShortEntry("1st"), "\xf3"})) + Packed(pairs);
  CHECK(Read(kDumpListOfZiplists, quicklist, ObjectType::kList) ==
        Texts{"1st", "2", "b", "2", "a", "2.5"});
  const double infinity = std::numeric_limits<double>::infinity();
  CHECK(Read(kDumpSortedSetOfText, "\3\1x\4-0.5\1y\xfe\1z\xff", ObjectType::kSortedSet) ==
        Texts{"x", SortedSetObject::EncodeScore(-0.5), "y", SortedSetObject::EncodeScore(infinity),
              "z", SortedSetObject::EncodeScore(-infinity)});
  CHECK(Why(kDumpSortedSetOfText, 6, "\1\1x\xfd") == "Bad data format");  // nan
  CHECK(Why(kDumpSortedSetOfText, 6, "\1\1x\1-") == "Bad data format");
}

TEST_CASE("a small set of Redis 7.2") {
  ListpackWriter pack;
  pack.Add("x");
  pack.Add(int64_t{-7});
  CHECK(Read(kDumpSetListpack, Packed(pack.Finish()), ObjectType::kSet) == Texts{"x", "-7"});
}

TEST_CASE("what a value is that can't be read") {
  // The id of the module whose values are of the type TSDB-TYPE, version 3.
  uint64_t id = 0;
  for (const char c : std::string_view("TSDB-TYPE")) {
    constexpr std::string_view kCharacters =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    id = id << 6 | kCharacters.find(c);
  }
  std::string module;
  AppendRdbLength(&module, id << 10 | 3);
  CHECK(Why(kDumpModule, 9, module + '\0') ==
        "Bad data format: it is a value of the module TSDB-TYPE, which Holdfast doesn't have");
  CHECK(Why(kDumpModuleBeforeRelease, 8, "") == "Bad data format: it is a module's value");
  CHECK(Why(28, 15, "") ==
        "Bad data format: it is a value of type 28, which only newer servers know");
  CHECK(Why(kDumpStream86, kValkeyFrom, "").find("type 26") != std::string::npos);
  CHECK(Why(kDumpString, 10, "\2x") == "Bad data format");
}

TEST_CASE("reading ends with an element that comes again, or is one too many") {
  std::string zeros;
  for (int i = 0; i < 10'000; ++i) zeros.append(std::string("\0\1", 2));
  std::string pack;
  AppendFixed32(&pack, static_cast<uint32_t>(6 + zeros.size() + 1));
  pack += "\xff\xff" + zeros + '\xff';
  const auto read = [&pack](uint8_t type, uint64_t most_bytes) {
    DumpedValue dumped;
    int steps = 0;
    dumped.most_bytes = most_bytes;
    dumped.step = [&steps] { ++steps; };
    const std::string value = (type == kDumpListOfListpacks ? "\1\2" : "") + Packed(pack);
    const bool is_read = ReadValue(type, 11, value, &dumped).ok();
    CHECK(is_read == (steps == 10'000));
    CHECK(dumped.elements.bytes().size() / 16 <= most_bytes);
    return steps;
  };
  CHECK(read(kDumpListOfListpacks, UINT64_MAX) == 10'000);
  CHECK(read(kDumpListOfListpacks, 1000) < 100);
  for (const uint8_t type : {kDumpSetListpack, kDumpHashListpack, kDumpSortedSetListpack}) {
    CHECK(read(type, UINT64_MAX) == 1);
  }
}

}  // namespace
}  // namespace holdfast::data
