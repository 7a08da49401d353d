#include "data/objects/list_object.h"

#include <iterator>
#include <map>
#include <string>
#include <vector>

#include "base/processors.h"
#include "base/rng.h"

#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

using ListModel = std::map<int64_t, std::string>;

void Compare(const ListObject& list, const ListModel& model, Rng* rng) {
  REQUIRE(list.size() == model.size());
  auto expected = model.begin();
  list.ForEach([&](std::string_view element, std::string_view value) {
    REQUIRE(element == ListObject::EncodePosition(expected->first));
    REQUIRE(value == expected->second);
    ++expected;
  });
  REQUIRE(expected == model.end());
  if (model.empty()) return;
  REQUIRE(list.FirstPosition() == model.begin()->first);
  REQUIRE(list.LastPosition() == model.rbegin()->first);
  REQUIRE(list.At(model.size() - 1).value == model.rbegin()->second);
  for (int i = 0; i < 5; ++i) {
    const uint64_t index = rng->Below(model.size());
    const auto at = std::next(model.begin(), static_cast<ptrdiff_t>(index));
    REQUIRE(list.At(index).position == at->first);
    REQUIRE(list.At(index).value == at->second);
    // From there to both ends.
    auto forward = at;
    list.Walk(index, false, [&](const ListObject::Item& item) {
      REQUIRE(item.position == forward->first);
      return ++forward != model.end();
    });
    REQUIRE(forward == model.end());
    auto backward = std::make_reverse_iterator(std::next(at));
    list.Walk(index, true, [&](const ListObject::Item& item) {
      REQUIRE(item.position == backward->first);
      return ++backward != model.rend();
    });
    REQUIRE(backward == model.rend());
  }
}

TEST_CASE("a list behaves like a map of positions, however items come and go") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    ListObject list;
    ListModel model;
    for (int step = 0; step < 4000; ++step) {
      int64_t position = static_cast<int64_t>(rng.Below(1 << 20)) - (1 << 19);
      const uint64_t kind = rng.Below(10);
      if (!model.empty() && kind < 3) {
        const int64_t by = rng.Chance(1, 2) ? 7 : ListObject::kGap;
        position = kind == 0 ? model.begin()->first - by : model.rbegin()->first + by;
      } else if (!model.empty() && kind < 8) {
        position = model.lower_bound(position) == model.end() ? model.begin()->first
                                                              : model.lower_bound(position)->first;
      }
      const std::string element = ListObject::EncodePosition(position);
      if (kind >= 4 && kind < 4 + seed % 4) {
        REQUIRE(list.Delete(element) == (model.erase(position) == 1));
      } else {
        // In some lists most have one size. Now and then one is larger than a run.
        const uint64_t usual = seed % 3 == 0 && !rng.Chance(1, 10) ? seed - 3 : rng.Below(40);
        const std::string value(rng.Below(100) == 0 ? 9000 : usual,
                                static_cast<char>('a' + step % 26));
        list.Put(element, value, {});
        model[position] = value;
      }
      REQUIRE(list.Contains(element) == model.contains(position));
      if (step % 500 == 0) Compare(list, model, &rng);
    }
    Compare(list, model, &rng);
    while (!model.empty()) {
      const bool front = rng.Chance(1, 2);
      const int64_t position = front ? model.begin()->first : model.rbegin()->first;
      REQUIRE(list.At(front ? 0 : model.size() - 1).value == model[position]);
      REQUIRE(list.Delete(ListObject::EncodePosition(position)));
      model.erase(position);
    }
    Compare(list, model, &rng);
  }
}

TEST_CASE("a short list takes one allocation, at any positions") {
  constexpr int64_t kGap = ListObject::kGap;
  constexpr int64_t kPositions[] = {INT64_MIN, INT64_MIN + kGap, -kGap - 1, -kGap,    -1, 0,
                                    1,         kGap / 2,         kGap,      INT64_MAX};
  Rng rng(1);
  ListObject list;
  ListModel model;
  for (int step = 0; step < 1000; ++step) {
    const int64_t position = kPositions[rng.Below(std::size(kPositions))];
    const std::string element = ListObject::EncodePosition(position);
    if (rng.Chance(1, 3)) {
      REQUIRE(list.Delete(element) == (model.erase(position) == 1));
    } else {
      list.Put(element, model[position] = std::string(rng.Below(50), 'v'), {});
    }
    Compare(list, model, &rng);
  }
  CHECK(list.runs() == nullptr);
  ListObject one;
  one.Put(ListObject::EncodePosition(0), std::string(24, 'v'), {});
  CHECK(one.MemoryBytes() == 48);
}

// Applies the changes; how many items they write.
size_t Apply(const ElementChanges& changes, ListObject* list) {
  size_t written = 0;
  REQUIRE(ForEachChange(changes.bytes(), [&](const ElementChange& change) {
            if (change.is_delete) {
              REQUIRE(list->Delete(change.element));
            } else {
              REQUIRE_FALSE(list->Contains(change.element));
              list->Put(change.element, change.value, {});
              ++written;
            }
            return Status::Ok();
          }).ok());
  return written;
}

TEST_CASE("items that are inserted at one place move few others") {
  constexpr size_t kInserts = 5000;
  for (const size_t step : {0, 1}) {  // where the next one goes: before the last one, or behind it
    CAPTURE(step);
    ListObject list;
    std::vector<std::string> expected;
    for (int i = 0; i < 1000; ++i) {
      expected.push_back("old " + std::to_string(i));
      list.Put(ListObject::EncodePosition(i * ListObject::kGap), expected.back(), {});
    }
    size_t written = 0;
    for (size_t i = 0; i < kInserts; ++i) {
      const size_t at = 500 + i * step;
      const std::string value = "new " + std::to_string(i);
      ElementChanges changes;
      list.Insert(at, value, &changes);
      written += Apply(changes, &list);
      expected.insert(expected.begin() + static_cast<ptrdiff_t>(at), value);
    }
    CHECK(written < kInserts * 15);
    std::vector<std::string> items;
    list.Walk(0, false, [&](const ListObject::Item& item) {
      items.emplace_back(item.value);
      return true;
    });
    CHECK(items == expected);
  }
}

TEST_CASE("a long list of large items loses them in front as quickly as a short one") {
  const auto seconds = [](int items) {
    ListObject list;
    const std::string value(4200, 'v');
    for (int i = 0; i < items; ++i) list.Put(ListObject::EncodePosition(i), value, {});
    const int64_t began_ns = ThreadCpuNs();
    for (int i = 0; i < 2000; ++i) REQUIRE(list.Delete(ListObject::EncodePosition(i)));
    return static_cast<double>(ThreadCpuNs() - began_ns) / 1e9;
  };
  // Thirty times as long when each takes time in proportion to the list.
  CHECK(seconds(40'000) < 10 * seconds(2000) + 0.005);
}

TEST_CASE("positions sort as numbers do, and nothing else is one") {
  const std::vector<int64_t> positions = {INT64_MIN, -65536, -1, 0, 1, 65536, INT64_MAX};
  for (size_t i = 0; i < positions.size(); ++i) {
    int64_t back;
    REQUIRE(ListObject::DecodePosition(ListObject::EncodePosition(positions[i]), &back));
    CHECK(back == positions[i]);
    if (i > 0) {
      CHECK(ListObject::EncodePosition(positions[i - 1]) <
            ListObject::EncodePosition(positions[i]));
    }
  }
  int64_t position;
  CHECK(!ListObject::DecodePosition("", &position));
  CHECK(!ListObject::DecodePosition("nine byte", &position));
}

TEST_CASE("what a list takes returns when items go, from whichever end or between") {
  Rng rng(5);
  for (int order = 0; order < 3; ++order) {
    CAPTURE(order);
    ListObject list;
    const size_t empty = list.MemoryBytes();
    std::vector<int64_t> left;
    for (int64_t i = 0; i < 20'000; ++i) {
      left.push_back(i * ListObject::kGap);
      list.Put(ListObject::EncodePosition(left.back()), std::string(100, 'v'), {});
    }
    const size_t full = list.MemoryBytes();
    CHECK(full > 20'000 * 100);
    CHECK(full < 20'000 * 120);
    while (left.size() > 500) {
      const size_t at = order == 0 ? 0 : order == 1 ? left.size() - 1 : rng.Below(left.size());
      REQUIRE(list.Delete(ListObject::EncodePosition(left[at])));
      left.erase(left.begin() + static_cast<ptrdiff_t>(at));
    }
    CHECK(list.MemoryBytes() < empty + full / 8);
  }
}

}  // namespace
}  // namespace holdfast::data
