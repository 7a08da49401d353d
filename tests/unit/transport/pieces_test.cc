#include "transport/pieces.h"

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "doctest/doctest.h"

namespace holdfast::transport {
namespace {

constexpr size_t kPiece = PieceSender::kPieceBytes;
using Arrived = std::vector<std::pair<ItemKind, std::string>>;

Part PartOf(std::string bytes) { return std::make_shared<const std::string>(std::move(bytes)); }

// Moves one piece; its size.
size_t Move(PieceSender* sender, PieceReceiver* receiver, Arrived* arrived) {
  FrameWriter writer;
  sender->Next(&writer);
  size_t size = 0;
  ForEachItem(writer.Finish(0), [&](ItemKind kind, std::string_view bytes) {
    REQUIRE(kind == ItemKind::kPiece);
    size = bytes.size();
    const Status status = receiver->Take(bytes, 1 << 30, [&](ItemKind whole, std::string item) {
      arrived->push_back({whole, std::move(item)});
    });
    REQUIRE(status.message() == "");
    return true;
  });
  return size;
}

TEST_CASE("an item arrives whole from pieces of shared parts") {
  const auto large = std::make_shared<const std::string>(3 * kPiece, 'b');
  const Part shared = large;
  PieceSender sender;
  sender.Add(7, ItemKind::kRaft, {PartOf("head"), shared, PartOf(""), PartOf("tail")});
  CHECK(large.use_count() == 3);
  CHECK(sender.bytes() == 3 * kPiece + 8);
  CHECK(sender.Waits(7));
  PieceReceiver receiver;
  Arrived arrived;
  int pieces = 0;
  for (; !sender.empty(); ++pieces) CHECK(Move(&sender, &receiver, &arrived) <= kPiece + 20);
  CHECK(pieces == 4);
  CHECK(sender.bytes() == 0);
  CHECK_FALSE(sender.Waits(7));
  REQUIRE(arrived.size() == 1);
  CHECK(arrived[0].first == ItemKind::kRaft);
  CHECK(arrived[0].second == "head" + *large + "tail");
}

TEST_CASE("lanes take turns, and each keeps its order") {
  Rng rng(1);
  PieceSender sender;
  PieceReceiver receiver;
  std::map<uint64_t, std::vector<std::string>> expected;
  for (int i = 0; i < 200; ++i) {
    const uint64_t lane = rng.Below(5);
    std::string item = std::to_string(lane) + std::string(1 + rng.Below(3 * kPiece), 'x');
    expected[lane].push_back(item);
    sender.Add(lane, ItemKind::kRequest, {PartOf(std::move(item))});
  }
  Arrived arrived;
  while (!sender.empty()) Move(&sender, &receiver, &arrived);
  std::map<uint64_t, std::vector<std::string>> found;
  for (const auto& [kind, item] : arrived) {
    found[static_cast<uint64_t>(item[0] - '0')].push_back(item);
  }
  CHECK(found == expected);
  // A short item behind long ones of another lane doesn't wait for them.
  sender.Add(1, ItemKind::kRequest, {PartOf(std::string(100 * kPiece, 'x'))});
  sender.Add(2, ItemKind::kReply, {PartOf("short")});
  arrived.clear();
  Move(&sender, &receiver, &arrived);
  Move(&sender, &receiver, &arrived);
  REQUIRE(arrived.size() == 1);
  CHECK(arrived[0].second == "short");
}

TEST_CASE("what no sender makes is refused") {
  const auto take = [](PieceReceiver* receiver, std::string bytes) {
    return receiver->Take(bytes, 100, [](ItemKind, std::string) {}).code();
  };
  PieceReceiver receiver;
  CHECK(take(&receiver, "") == Code::kCorruption);
  CHECK(take(&receiver, std::string("\x07\x00x", 3)) == Code::kCorruption);  // never begun
  CHECK(take(&receiver, std::string("\x07\x02\x00x", 4)) == Code::kCorruption);
  CHECK(take(&receiver, "\x07\x02\x65x") == Code::kNoSpace);  // 101 bytes
  CHECK(take(&receiver, "\x07\x02\x02xyz") == Code::kCorruption);
  PieceReceiver begun;
  CHECK(take(&begun, "\x07\x02\x03x") == Code::kOk);
  CHECK(take(&begun, "\x07\x02\x03x") == Code::kCorruption);  // begun twice
  CHECK(take(&begun, std::string("\x07\x00xy", 4)) == Code::kOk);
  CHECK(take(&begun, std::string("\x07\x00x", 3)) == Code::kCorruption);  // it was complete
}

}  // namespace
}  // namespace holdfast::transport
