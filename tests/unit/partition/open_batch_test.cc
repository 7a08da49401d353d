#include "partition/open_batch.h"

#include <memory>
#include <string>
#include <vector>

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

data::Effect PutOf(std::string_view key) {
  data::Effect effect;
  effect.kind = data::EffectKind::kPut;
  effect.slot = KeySlot(key);
  effect.key = key;
  effect.value = "v";
  effect.meta.type = data::ObjectType::kString;
  effect.meta.revision = effect.meta.created = effect.meta.version = 1;
  return effect;
}

std::shared_ptr<const data::Needs> MakeNeeds(std::vector<data::Place> places) {
  return std::make_shared<const data::Needs>(std::move(places));
}

// "a b@7" for effects on a and b of author 7: each author is named once for those that follow.
std::string Contents(const OpenBatch& batch) {
  std::string contents;
  if (batch.empty()) return contents;
  REQUIRE(data::ForEachEffect(batch.payload(), [&](const data::Effect& effect) {
            contents += std::string(contents.empty() ? "" : " ") + std::string(effect.key);
            if (effect.author.client != 0) contents += "@" + std::to_string(effect.author.client);
            return Status::Ok();
          }).ok());
  return contents;
}

TEST_CASE("a part of a batch stands by itself and keeps its author") {
  const data::Author author{3, 7};
  OpenBatch batch;
  CHECK_FALSE(batch.Add(PutOf("a"), {}));
  CHECK(batch.Add(PutOf("b"), author));
  CHECK_FALSE(batch.Add(PutOf("c"), author));
  const OpenBatch::Extent begin = batch.BeginPart();
  CHECK(batch.Add(PutOf("d"), author));
  CHECK(batch.effects() == 4);

  OpenBatch part = batch.SplitOff(begin);
  CHECK(Contents(batch) == "a b@7 c@7");
  CHECK(batch.effects() == 3);
  CHECK(Contents(part) == "d@7");
  CHECK(part.effects() == 1);
  CHECK_FALSE(part.Add(PutOf("e"), author));
  CHECK(Contents(part) == "d@7 e@7");
}

TEST_CASE("a part may be empty, or the whole batch") {
  OpenBatch batch;
  const OpenBatch::Extent begin = batch.BeginPart();
  CHECK(batch.SplitOff(begin).empty());
  batch.Add(PutOf("a"), {});
  CHECK(batch.SplitOff(batch.BeginPart()).empty());
  CHECK(Contents(batch) == "a");
  CHECK(Contents(batch.SplitOff(begin)) == "a");
  CHECK(batch.empty());
  CHECK(batch.effects() == 0);
}

TEST_CASE("a batch begins anew once it was taken") {
  OpenBatch batch;
  batch.Add(PutOf("a"), {3, 7});
  const std::string payload(*batch.Take());
  CHECK(batch.empty());
  CHECK(batch.effects() == 0);
  CHECK(batch.Add(PutOf("a"), {3, 7}));
  CHECK(batch.payload() == payload);
}

TEST_CASE("bytes that somebody holds stay as they are") {
  const std::string value(data::kSharedFrom, 'x');
  OpenBatch batch;
  data::Effect large = PutOf("large");
  large.value = value;
  batch.Add(large, {});
  CHECK_FALSE(batch.full());
  SharedBytes held = batch.Hold();
  CHECK(batch.full());
  const char* const place = held->data();
  const std::string before(*held);

  // There is room for a little more, in the same payload.
  const OpenBatch::Extent begin = batch.BeginPart();
  batch.Add(PutOf("a"), {});
  CHECK(batch.payload().data() == place);
  CHECK(held->substr(0, before.size()) == before);
  CHECK(Contents(batch) == "large a");

  SUBCASE("when it is used up") {
    data::Effect more = PutOf("more");
    more.value = std::string_view(value).substr(0, value.size() / 2);
    batch.Add(more, {});
    CHECK(batch.payload().data() != place);
    CHECK(Contents(batch) == "large a more");
  }
  SUBCASE("when a part is taken out") {
    held = nullptr;
    held = batch.Hold();
    CHECK(Contents(batch.SplitOff(begin)) == "a");
    batch.Add(PutOf("b"), {});
    CHECK(Contents(batch) == "large b");
    CHECK(held->size() > before.size());
  }
  SUBCASE("when the batch is taken") { CHECK(batch.Take()->data() == place); }
  CHECK(held->data() == place);
  CHECK(held->substr(0, before.size()) == before);
}

// A buffer with `room` bytes in front of a large value, as a client sends it.
std::shared_ptr<std::string> BufferWith(const std::string& value, size_t room) {
  return std::make_shared<std::string>(std::string(room, '*') + value + "\r\n");
}

TEST_CASE("a payload is made around a value that lies in a buffer") {
  const data::Author author{3, 7};
  const std::string value(data::kSharedFrom, 'x');
  data::Effect large = PutOf("large");
  large.value = value;
  OpenBatch copy;
  copy.Add(large, author);

  const auto buffer = BufferWith(value, 200);
  large.value = std::string_view(*buffer).substr(200, value.size());
  OpenBatch batch;
  CHECK(batch.Add(large, author, &buffer));
  CHECK(batch.payload() == copy.payload());
  CHECK(batch.payload().end() == large.value.end());
  CHECK(batch.effects() == 1);

  SUBCASE("others follow") {
    CHECK_FALSE(batch.Add(PutOf("a"), author));
    CHECK(Contents(batch) == "large@7 a@7");
    const OpenBatch::Extent begin = batch.BeginPart();
    batch.Add(PutOf("b"), author);
    CHECK(Contents(batch.SplitOff(begin)) == "b@7");
    CHECK(Contents(batch) == "large@7 a@7");
  }
  SUBCASE("it is taken") {
    CHECK(*batch.Take() == copy.payload());
    CHECK(batch.empty());
    batch.Add(PutOf("a"), {});
    CHECK(Contents(batch) == "a");
  }
  SUBCASE("it is a part") {
    const OpenBatch part = batch.SplitOff({});
    CHECK(part.payload() == copy.payload());
    CHECK(batch.empty());
  }
  const size_t head = copy.payload().size() - value.size();
  CHECK(buffer->substr(0, 200 - head) == std::string(200 - head, '*'));
  CHECK(buffer->substr(200 - head, copy.payload().size()) == copy.payload());
}

TEST_CASE("a value is copied out of a buffer that has no room, or when there are other effects") {
  const std::string value(data::kSharedFrom, 'x');
  data::Effect large = PutOf("large");
  OpenBatch batch;
  std::string expected = "large";
  size_t room = 10;
  SUBCASE("no room") {}
  SUBCASE("others") {
    batch.Add(PutOf("a"), {});
    expected = "a large";
    room = 200;
  }
  const auto buffer = BufferWith(value, room);
  const std::string before = *buffer;
  large.value = std::string_view(*buffer).substr(room, value.size());
  batch.Add(large, {}, &buffer);
  CHECK(Contents(batch) == expected);
  CHECK(*buffer == before);
}

// As Contents, with the places that a transaction needs in front of its effects: "a [0:2:7] b".
std::string WithNeeds(const OpenBatch& batch) {
  std::string contents;
  const std::string_view payload = batch.payload();
  size_t begin = 0;
  const auto add = [&](size_t end) {
    size_t seen = 0;
    // What is in front of a part is a payload by itself.
    std::string keys;
    REQUIRE(data::ForEachEffect(payload.substr(0, end), [&](const data::Effect& effect) {
              if (seen++ >= begin) keys += " " + std::string(effect.key);
              return Status::Ok();
            }).ok());
    begin = seen;
    contents += keys;
  };
  REQUIRE(data::ForEachPart(payload, [&](size_t offset, const std::vector<data::Place>& needs) {
            add(offset);
            for (const data::Place& place : needs) {
              contents += " [" + std::to_string(place.partition) + ":" +
                          std::to_string(place.term) + ":" + std::to_string(place.index) + "]";
            }
            return Status::Ok();
          }).ok());
  add(payload.size());
  return contents;
}

TEST_CASE("a transaction names what it needs in front of its effects") {
  OpenBatch batch;
  const OpenBatch::Extent first = batch.BeginPart();
  batch.NameNeeds(first, MakeNeeds({{0, 2, 7}}));  // it has only read here
  CHECK(WithNeeds(batch) == " [0:2:7]");
  batch.Add(PutOf("a"), {});
  const OpenBatch::Extent second = batch.BeginPart();
  batch.Add(PutOf("b"), {});
  batch.Add(PutOf("c"), {});
  batch.NameNeeds(second, MakeNeeds({{0, 2, 7}, {1, 3, 900}}));
  batch.Add(PutOf("d"), {});
  CHECK(WithNeeds(batch) == " [0:2:7] a [0:2:7] [1:3:900] b c d");
  CHECK(Contents(batch) == "a b c d");
}

TEST_CASE("bytes that somebody holds stay as they are when a transaction names its needs") {
  OpenBatch batch;
  batch.Add(PutOf("a"), {});
  const OpenBatch::Extent begin = batch.BeginPart();
  batch.Add(PutOf("b"), {});
  const SharedBytes held = batch.Hold();
  const std::string before(held->substr(1));  // the first byte is the format
  batch.NameNeeds(begin, MakeNeeds({{0, 2, 7}}));
  CHECK(held->substr(1) == before);
  CHECK(WithNeeds(batch) == " a [0:2:7] b");
}

}  // namespace
}  // namespace holdfast::engine
