#include "etcd/keys.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "etcd/framing.h"

namespace holdfast::etcd {
namespace {

// All texts of up to three of the bytes at which ranges go wrong.
std::vector<std::string> ShortKeys() {
  std::vector<std::string> keys = {""};
  for (size_t i = 0; keys[i].size() < 3; ++i) {
    for (const char c : {'\0', 'a', 'b', '\xff'}) keys.push_back(keys[i] + c);
  }
  return keys;
}

TEST_CASE("each name of a range begins with its common prefix, which is all of a prefix's") {
  const std::vector<std::string> keys = ShortKeys();
  size_t outside = 0;
  for (const std::string& key : keys) {
    for (const std::string& end : keys) {
      const data::NameRange names = NamesOf("{e}:", key, end);
      const std::string_view common = CommonPrefix(names);
      outside += common.starts_with("{e}:") && !names.Has("{e}:") ? 0 : 1;
      for (const std::string& other : keys) {
        outside += names.Has("{e}:" + other) && !("{e}:" + other).starts_with(common) ? 1 : 0;
      }
    }
    if (!key.empty() && key[0] != '\0')
      CHECK(CommonPrefix(NamesOf("{e}:", key, EndOfPrefix(key))) == "{e}:" + key);
  }
  CHECK(outside == 0);
}

std::vector<std::string> MessagesOf(bool is_grpc, const std::string& body, size_t piece) {
  Unframer unframer(is_grpc);
  std::vector<std::string> messages;
  for (size_t at = 0; at < body.size(); at += piece) {
    REQUIRE(!unframer.Take(body.substr(at, piece),
                           [&](std::string one) { messages.push_back(std::move(one)); }));
  }
  CHECK(unframer.bytes() == 0);
  return messages;
}

TEST_CASE("messages are found in whatever pieces they come") {
  const std::vector<std::string> objects = {R"({"a":{"b":"}\"{"}})", R"({"c":"\\"})", "{}"};
  const std::vector<std::string> frames = {"", std::string(300, 'x'), ""};
  std::string json;
  std::string grpc;
  for (const std::string& one : objects) json += one + "\r\n";
  for (const std::string& one : frames) grpc += GrpcFrameOf(one.size()) + one;
  for (const size_t piece : {1, 2, 5, 7, 1000}) {
    CHECK(MessagesOf(/*is_grpc=*/false, json, piece) == objects);
    CHECK(MessagesOf(/*is_grpc=*/true, grpc, piece) == frames);
  }
}

TEST_CASE("a frame that is too large is refused before it has come") {
  CHECK(Unframer(/*is_grpc=*/true).Take(GrpcFrameOf(kMostRequestBytes + 1), [](std::string) {}) ==
        kTooLarge);
}

}  // namespace
}  // namespace holdfast::etcd
