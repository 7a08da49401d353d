#include "transport/publication.h"

#include <string>
#include <vector>

#include "base/rng.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::transport {
namespace {

std::string Encoded(const NumberedEnvelope& item) {
  const std::string head = item.number == 0
                               ? EncodePublicationHead(item.envelope.publication())
                               : EncodeEnvelopeHead(item.number, item.age_ms, item.envelope);
  return head + item.envelope.message;
}

Code CodeOf(std::string_view bytes) {
  NumberedEnvelope item;
  return DecodeEnvelope(bytes, &item).code();
}

TEST_CASE("publications come back as they were") {
  Rng rng(1);
  for (int i = 0; i < 2000; ++i) {
    const std::string channel(rng.Below(300), static_cast<char>(rng.Below(256)));
    const std::string message(rng.Below(3000), static_cast<char>(rng.Below(256)));
    NumberedEnvelope sent{rng.Below(3), 0, Envelope::Of({rng.Chance(1, 2), channel, message})};
    if (sent.number != 0) {
      sent.age_ms = rng.Below(100'000);
      sent.envelope.place = {.partition = 3, .term = rng.Below(5), .last = rng.Below(1000)};
      sent.envelope.AddTo(&sent.envelope.loss);
    }
    NumberedEnvelope got;
    REQUIRE(DecodeEnvelope(Encoded(sent), &got).ok());
    CHECK(got.number == sent.number);
    CHECK(got.age_ms == sent.age_ms);
    CHECK(got.envelope.sharded == sent.envelope.sharded);
    CHECK(got.envelope.channel == channel);
    CHECK(got.envelope.message == message);
    CHECK(Encoded(got) == Encoded(sent));
  }
}

TEST_CASE("what no version writes is refused") {
  for (const uint64_t number : {0u, 7u}) {
    const std::string head = Encoded({number, 0, Envelope::Of({true, "channel", ""})});
    // The message has no length of its own; everything before it has.
    for (size_t size = 0; size < head.size(); ++size) {
      CHECK(CodeOf(head.substr(0, size)) == Code::kCorruption);
    }
    CHECK(CodeOf(head) == Code::kOk);
  }
  const std::string item = Encoded({0, 0, Envelope::Of({true, "channel", "message"})});
  std::string other = item;
  other[0] = 3;
  CHECK(CodeOf(other) == Code::kUnsupported);
  other = item;
  other[1] = 2;
  CHECK(CodeOf(other) == Code::kCorruption);
  // A length beyond the end, and one that is written longer than needed.
  other = item;
  other[2] = 100;
  CHECK(CodeOf(other) == Code::kCorruption);
  CHECK(CodeOf(std::string("\x01\x00\x80\x00", 4)) == Code::kCorruption);
}

TEST_CASE("a loss stays small, and never forgets a channel") {
  Loss loss;
  loss.Add(false, "news");
  loss.Add(true, "shard");
  CHECK(loss.MayMatch("n*"));
  CHECK_FALSE(loss.MayMatch("s*"));
  CHECK_FALSE(loss.HasChannel(true, "news"));
  CHECK_FALSE(loss.MayMatch("__key*"));
  for (int i = 0; i < 5000; ++i) loss.Add(false, "__keyspace@0__:" + std::to_string(i));
  CHECK(loss.channels.size() == 2);
  CHECK(loss.HasChannel(false, "__keyspace@0__:1"));
  CHECK(loss.MayMatch("_*:1"));
  CHECK_FALSE(loss.HasChannel(false, "other"));
  for (int i = 0; i < 5000; ++i) loss.Add(false, std::to_string(i));
  CHECK(loss.channels.size() <= 1024);
  CHECK(loss.HasChannel(false, "4999"));
}

}  // namespace
}  // namespace holdfast::transport
