#include "rdb/expiring_dump.h"

#include <map>
#include <string>

#include "data/objects/collection.h"
#include "data/objects/hash_object.h"
#include "rdb/dump_read.h"
#include "rdb/dump_types.h"
#include "rdb/listpack.h"
#include "rdb/rdb.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

constexpr uint16_t kRedis74 = 12;
constexpr uint16_t kRedis812 = 17;
constexpr int64_t kFirst = 4'102'444'800'000;

// Each field with its value and, if it expires, the time behind a blank.
std::map<std::string, std::string> TimedFieldsOf(const DumpedValue& dumped) {
  std::map<std::string, std::string> fields;
  const auto note = [&fields](const ElementChange& change) {
    if (change.expire_at_ms.has_value()) {
      fields.at(std::string(change.element)) += " " + std::to_string(*change.expire_at_ms);
    } else {
      CHECK(fields.emplace(change.element, change.value).second);
    }
    return Status::Ok();
  };
  CHECK(ForEachChange(dumped.elements.bytes(), note).ok());
  return fields;
}

using Timed = std::map<std::string, std::string>;
const Timed kThree = {
    {"a", "1 " + std::to_string(kFirst)}, {"b", "2 " + std::to_string(kFirst + 100)}, {"c", "3"}};
const Timed kThreeMembers = {
    {"a", " " + std::to_string(kFirst)}, {"b", " " + std::to_string(kFirst + 100)}, {"c", ""}};

void CheckThree(uint8_t type, uint16_t version, const std::string& bytes,
                ObjectType expected = ObjectType::kHash) {
  CAPTURE(type);
  DumpedValue dumped;
  REQUIRE(ReadValue(type, version, bytes, &dumped).ok());
  CHECK(dumped.type == expected);
  CHECK(dumped.value == EncodeElementsHead({3, 2, kFirst}));
  CHECK(TimedFieldsOf(dumped) == (expected == ObjectType::kHash ? kThree : kThreeMembers));
  for (size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!ReadValue(type, version, bytes.substr(0, size), &dumped).ok());
  }
  CHECK(!ReadValue(type, version, bytes + "x", &dumped).ok());
}

std::string Time(int64_t at_ms) {
  std::string out;
  AppendFixed64(&out, static_cast<uint64_t>(at_ms));
  return out;
}

TEST_CASE("hashes with fields that expire are read in every form") {
  // 100 and 1 more than the first time takes a length of two bytes.
  CheckThree(kDumpExpiringHash, kRedis74,
             Time(kFirst) + std::string("\3\1\1a\1"
                                        "1\x40\x65\1b\1"
                                        "2\0\1c\1"
                                        "3",
                                        17));
  ListpackWriter pack;
  pack.Add("a");
  pack.Add(int64_t{1});
  pack.Add(kFirst);
  pack.Add("b");
  pack.Add(int64_t{2});
  pack.Add(kFirst + 100);
  pack.Add("c");
  pack.Add(int64_t{3});
  pack.Add(int64_t{0});
  std::string packed;
  AppendRdbString(&packed, pack.Finish());
  CheckThree(kDumpExpiringHashListpack, kRedis74, Time(kFirst) + packed);
  CheckThree(kDumpExpiringHashEarly, kValkeyFrom,
             "\3\1a\1"
             "1" +
                 Time(kFirst) +
                 "\1b\1"
                 "2" +
                 Time(kFirst + 100) +
                 "\1c\1"
                 "3" +
                 Time(-1));
}

TEST_CASE("a field of Valkey with the time 0 has expired") {
  const std::string bytes = "\1\1k\1v" + Time(0);
  DumpedValue dumped;
  REQUIRE(ReadValue(kDumpExpiringHashEarly, kValkeyFrom, bytes, &dumped).ok());
  CHECK(dumped.value == EncodeElementsHead({1, 1, 1}));
}

TEST_CASE("sets with members that expire are read in every form") {
  CheckThree(kDumpExpiringSet, kRedis812, Time(kFirst) + std::string("\3\1\1a\x40\x65\1b\0\1c", 11),
             ObjectType::kSet);
  ListpackWriter pack;
  pack.Add("a");
  pack.Add(kFirst);
  pack.Add("b");
  pack.Add(kFirst + 100);
  pack.Add("c");
  pack.Add(int64_t{0});
  std::string packed;
  AppendRdbString(&packed, pack.Finish());
  CheckThree(kDumpExpiringSetListpack, kRedis812, Time(kFirst) + packed, ObjectType::kSet);
  DumpedValue dumped;
  CHECK(!ReadValue(kDumpExpiringSetListpack, kValkeyFrom, Time(kFirst) + packed, &dumped).ok());
}

TEST_CASE("hashes and sets come back with their times, small and large") {
  for (const int size : {2, 2000}) {
    for (const ObjectType type : {ObjectType::kHash, ObjectType::kSet}) {
      CAPTURE(size);
      const bool is_hash = type == ObjectType::kHash;
      std::unique_ptr<Collection> all = NewCollection(type, {});
      Timed expected;
      for (int i = 0; i < size; ++i) {
        const std::string element = std::to_string(i);
        const std::string value = is_hash ? "v" + element : "";
        all->Put(element, value, {});
        expected[element] = value;
        if (i % 3 != 0) continue;
        const int64_t at_ms = kFirst + int64_t{i} * 1'000'000;
        all->SetExpiry(element, at_ms, {});
        expected[element] += " " + std::to_string(at_ms);
      }
      const std::string head = all->Head();
      Meta meta;
      meta.type = type;
      Object* object = Object::CreateCollection("key", meta, std::move(all));
      const std::string payload = EncodeDump(*object);
      Object::Free(object);
      CHECK(payload[0] == (is_hash ? kDumpExpiringHash : kDumpExpiringSet));
      DumpedValue dumped;
      REQUIRE(DecodeDump(payload, &dumped).ok());
      CHECK(dumped.type == type);
      CHECK(dumped.value == head);
      CHECK(TimedFieldsOf(dumped) == expected);
    }
  }
}

TEST_CASE("a hash with a field twice, or with an impossible time, is refused") {
  DumpedValue dumped;
  const auto is_read = [&dumped](const std::string& bytes) {
    return ReadValue(kDumpExpiringHash, kRedis74, bytes, &dumped).ok();
  };
  const std::string one("\1\1\1a\1v", 6);
  CHECK(is_read(Time(kFirst) + one));
  CHECK(!is_read(Time(kFirst) + std::string("\2\1\1a\1v\1\1a\1v", 11)));
  CHECK(!is_read(Time(-2) + one));
  CHECK(!is_read(Time(0) + std::string("\0", 1)));
}

}  // namespace
}  // namespace holdfast::data
