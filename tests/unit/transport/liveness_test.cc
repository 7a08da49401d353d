#include "transport/liveness.h"

#include <string>
#include <utility>
#include <vector>

#include "doctest/doctest.h"

namespace holdfast::transport {
namespace {

using Roles = std::vector<std::pair<raft::NodeId, GroupLiveness>>;

Roles TakeAll(Liveness* life, uint32_t core) {
  Roles liveness;
  life->Take(core, [&](raft::NodeId from, const GroupLiveness& role) {
    liveness.push_back({from, role});
  });
  return liveness;
}

TEST_CASE("node heartbeats have one form, and nothing else is read") {
  const std::vector<GroupLiveness> liveness = {{0, 7}, {1, 0}, {300, UINT64_MAX}};
  const std::string bytes = EncodeLiveness(liveness);
  std::vector<GroupLiveness> read = {{9, 9}};
  REQUIRE(DecodeLiveness(bytes, &read).ok());
  CHECK(read == liveness);
  REQUIRE(DecodeLiveness(EncodeLiveness({}), &read).ok());
  CHECK(read.empty());
  CHECK(DecodeLiveness("", &read).code() == Code::kCorruption);
  CHECK(DecodeLiveness(bytes.substr(0, bytes.size() - 1), &read).code() == Code::kCorruption);
  CHECK(DecodeLiveness("\x03" + bytes.substr(1), &read).code() == Code::kUnsupported);

  const std::vector<GroupLiveness> building = {{0, 7}, {1, 0, /*lacks_indexes=*/true}};
  std::string longer = EncodeLiveness(building);
  REQUIRE(DecodeLiveness(longer, &read).ok());
  CHECK(read == building);
  CHECK((bytes[0] == 1 && longer[0] == 2));
  longer.back() = 0;
  CHECK(DecodeLiveness(longer, &read).code() == Code::kCorruption);
}

TEST_CASE(
    "P23 a core is reported live while it makes progress, to the nodes that it is linked to") {
  Liveness life(2, 1000);
  CHECK(life.For(5, 0).empty());
  life.Tell(0, 100, {{0, 3}, {2, 0}}, {5, 6});
  life.Tell(1, 500, {{1, 4}}, {5});
  CHECK(life.For(5, 600) == std::vector<GroupLiveness>{{0, 3}, {2, 0}, {1, 4}});
  CHECK(life.For(6, 600) == std::vector<GroupLiveness>{{0, 3}, {2, 0}});
  CHECK(life.For(7, 600).empty());
  // The loop of core 0 stands still.
  CHECK(life.For(5, 1100).size() == 3);
  CHECK(life.For(5, 1101) == std::vector<GroupLiveness>{{1, 4}});
}

TEST_CASE("P23 each core takes each heartbeat once, the newest of each node") {
  Liveness life(2, 1000);
  life.Heard(5, 1, 100, {{0, 3}});
  life.Heard(6, 1, 150, {{0, 0}, {1, 4}});
  CHECK(TakeAll(&life, 0).size() == 3);
  CHECK(TakeAll(&life, 0).empty());
  life.Heard(5, 1, 200, {{0, 4}});
  CHECK(TakeAll(&life, 0) == Roles{{5, {0, 4}}});
  CHECK(TakeAll(&life, 1).size() == 3);
  CHECK(life.Lives(5, 1, 300, 100));
  CHECK_FALSE(life.Lives(5, 1, 301, 100));
  CHECK_FALSE(life.Lives(7, 1, 300, 100));
  CHECK_FALSE(life.Lives(5, 2, 300, 100));  // another process of that node
}

}  // namespace
}  // namespace holdfast::transport
