#include "data/objects/element_expiries.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "base/rng.h"
#include "data/objects/hash_object.h"
#include "data/objects/set_object.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

using TimeModel = std::map<std::string, int64_t>;

TimeModel UpTo(const ElementExpiries& expiries, int64_t until_ms) {
  TimeModel seen;
  expiries.VisitUntil(until_ms, [&seen](std::string_view field, int64_t at_ms) {
    REQUIRE(seen.emplace(field, at_ms).second);
    return true;
  });
  return seen;
}

int64_t FirstTime(const TimeModel& model) {
  int64_t first = 0;
  for (const auto& [field, at_ms] : model) first = first == 0 ? at_ms : std::min(first, at_ms);
  return first;
}

TEST_CASE("times of fields behave like a map, few and many") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    ElementExpiries expiries(seed);
    TimeModel model;
    const uint64_t fields = seed % 3 == 0 ? 1000 : 60;
    const uint64_t range = seed % 2 == 0 ? 8 : 1'000'000;  // with and without ties
    for (int step = 0; step < 3000; ++step) {
      const std::string field =
          rng.Chance(1, 50) ? std::string() : "f" + std::to_string(rng.Below(fields));
      if (rng.Chance(1, 3)) {
        REQUIRE(expiries.Remove(field) == (model.erase(field) == 1));
      } else {
        const auto at_ms = static_cast<int64_t>(1 + rng.Below(range));
        expiries.Set(field, at_ms);
        model[field] = at_ms;
      }
      REQUIRE(expiries.size() == model.size());
      REQUIRE(expiries.next_ms() == FirstTime(model));
      REQUIRE(expiries.Of(field) == (model.contains(field) ? model[field] : 0));
      if (step % 50 != 0) continue;
      REQUIRE(UpTo(expiries, INT64_MAX) == model);
      const auto until_ms = static_cast<int64_t>(rng.Below(range));
      TimeModel over = model;
      std::erase_if(over, [until_ms](const auto& item) { return item.second > until_ms; });
      REQUIRE(UpTo(expiries, until_ms) == over);
      REQUIRE(expiries.AllUntil(until_ms) == (over.size() == model.size()));
      std::set<std::string, std::less<>> left_out;
      TimeModel rest = model;
      for (const auto& [name, at_ms] : model) {
        if (at_ms <= until_ms || rng.Chance(1, 2)) left_out.insert(name);
      }
      for (const std::string& name : left_out) rest.erase(name);
      REQUIRE(expiries.NextWithout([&left_out](std::string_view name) {
        return left_out.contains(name);
      }) == FirstTime(rest));
    }
    while (!model.empty()) {
      REQUIRE(expiries.Remove(model.begin()->first));
      model.erase(model.begin());
    }
    REQUIRE(expiries.size() == 0);
    REQUIRE(expiries.next_ms() == 0);
  }
}

TEST_CASE("a visit of times ends when it is told to") {
  for (const int fields : {10, 1000}) {
    ElementExpiries expiries(1);
    for (int i = 0; i < fields; ++i) expiries.Set(std::to_string(i), 5);
    int visited = 0;
    expiries.VisitUntil(5, [&visited](std::string_view, int64_t) { return ++visited < 4; });
    CHECK(visited == 4);
  }
}

TEST_CASE("what times of fields take is what the allocator gave, and comes back") {
  const CollectionOptions options{1, nullptr};
  HashObject hash;
  for (int i = 0; i < 5000; ++i) hash.Put("field:" + std::to_string(i), "v", options);
  const size_t before = hash.MemoryBytes();
  for (int i = 0; i < 5000; ++i) hash.SetExpiry("field:" + std::to_string(i), 1000 + i, options);
  const size_t with_times = hash.MemoryBytes() - before;
  CHECK(with_times > 5000 * 40);
  CHECK(with_times < 5000 * 90);
  for (int i = 0; i < 5000; ++i) hash.SetExpiry("field:" + std::to_string(i), 0, options);
  CHECK(hash.MemoryBytes() == before);
  CHECK(hash.expiries() == nullptr);
}

TEST_CASE("a hash knows the head that changes will give it") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    const CollectionOptions options{seed, nullptr};
    HashObject hash;
    for (int step = 0; step < 300; ++step) {
      std::map<std::string, int64_t> changed;
      for (uint64_t n = rng.Below(5); n > 0; --n) {
        changed["f" + std::to_string(rng.Below(seed * 20))] =
            static_cast<int64_t>(rng.Below(3) * (1 + rng.Below(1000)));
      }
      ExpiryChanges views;
      uint64_t size = hash.size();
      for (const auto& [field, at_ms] : changed) {
        views[field] = at_ms;
        if (!hash.Contains(field)) ++size;
      }
      const std::string head = ElementsHeadAfter(hash.expiries(), size, views);
      for (const auto& [field, at_ms] : changed) {
        hash.Put(field, "v", options);
        hash.SetExpiry(field, at_ms, options);
      }
      REQUIRE(hash.Head() == head);
      ElementsHead decoded;
      REQUIRE(DecodeElementsHead(head, &decoded));
      REQUIRE(decoded.elements == size);
      REQUIRE((decoded.expiring > 0) == (hash.expiries() != nullptr));
      REQUIRE(decoded.next_expiry_ms == (hash.expiries() ? hash.expiries()->next_ms() : 0));
    }
  }
}

TEST_CASE("a field has its time until that is changed") {
  const CollectionOptions options{1, nullptr};
  HashObject hash;
  hash.Put("a", "1", options);
  CHECK(hash.encoding() == "listpack");
  hash.SetExpiry("a", 5, options);
  hash.Put("a", "2", options);
  CHECK(hash.ExpiryOf("a") == 5);
  CHECK(hash.encoding() == "listpackex");
  hash.SetExpiry("a", 0, options);
  CHECK(hash.ExpiryOf("a") == 0);
  CHECK(hash.expiries() == nullptr);
}

TEST_CASE("a set of integers becomes a table when one of them expires") {
  const CollectionOptions options{1, nullptr};
  SetObject set;
  for (const char* member : {"1", "2", "3"}) set.Put(member, {}, options);
  set.SetExpiry("2", 0, options);
  CHECK(set.encoding() == "intset");
  set.SetExpiry("2", 5, options);
  CHECK(set.encoding() == "listpackex");
  CHECK(set.size() == 3);
  CHECK(set.Contains("3"));
  CHECK(set.ExpiryOf("2") == 5);
  CHECK(set.Head() == EncodeElementsHead({3, 1, 5}));
  set.Put("2", {}, options);
  CHECK(set.ExpiryOf("2") == 5);
  set.SetExpiry("2", 0, options);
  CHECK(set.expiries() == nullptr);
  CHECK(set.Head() == EncodeCount(3));
}

TEST_CASE("the head of a hash without times is a number, as it always was") {
  CHECK(EncodeElementsHead({300, 0, 0}) == EncodeCount(300));
  ElementsHead head;
  REQUIRE(DecodeElementsHead(EncodeCount(300), &head));
  CHECK(head == ElementsHead{300, 0, 0});
  const ElementsHead with_times{300, 2, 1'800'000'000'000};
  REQUIRE(DecodeElementsHead(EncodeElementsHead(with_times), &head));
  CHECK(head == with_times);
  const std::string good = EncodeElementsHead(with_times);
  CHECK(!DecodeElementsHead("", &head));
  CHECK(!DecodeElementsHead(good + "x", &head));
  CHECK(!DecodeElementsHead(good.substr(0, good.size() - 1), &head));
  CHECK(!DecodeElementsHead(std::string("\x02\x03\x05", 3), &head));  // more expire than there are
  CHECK(!DecodeElementsHead(std::string("\x02\x01\x00", 3), &head));
  CHECK(!DecodeElementsHead(std::string("\x02\x00\x05", 3), &head));
}

}  // namespace
}  // namespace holdfast::data
