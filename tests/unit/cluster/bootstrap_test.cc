#include "cluster/members/bootstrap.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::cluster {
namespace {

TEST_CASE("what a node without a cluster says comes back as it was, and nothing else does") {
  for (const Claim claim : {Claim::kJoin, Claim::kFound, Claim::kHasData}) {
    const std::string bytes = EncodeEmptyNode({1, claim, 77});
    EmptyNode node;
    REQUIRE(DecodeEmptyNode(bytes, &node).ok());
    CHECK(node.claim == claim);
    CHECK(node.choice == 77);
    CHECK_FALSE(DecodeEmptyNode(bytes + "x", &node).ok());
    CHECK_FALSE(DecodeEmptyNode(bytes.substr(1), &node).ok());
  }
  EmptyNode node;
  CHECK_FALSE(DecodeEmptyNode(std::string("\3", 1) + std::string(8, '\0'), &node).ok());
}

TEST_CASE("one founder, whatever the order") {
  const EmptyNode joins{1, Claim::kJoin, 0};
  const EmptyNode small{2, Claim::kFound, 0};
  const EmptyNode large{3, Claim::kFound, 0};
  const EmptyNode full{4, Claim::kHasData, 0};
  const EmptyNode also_full{5, Claim::kHasData, 0};
  CHECK(ChooseFounder({joins, small, large}) == 2);
  CHECK(ChooseFounder({large, joins, small}) == 2);
  CHECK(ChooseFounder({small, full, large}) == 4);
  CHECK(ChooseFounder({full, small, full}) == 4);  // by two addresses
  CHECK(ChooseFounder({joins}) == raft::kNoNode);
  CHECK(ChooseFounder({small, full, also_full}) == raft::kNoNode);
}

}  // namespace
}  // namespace holdfast::cluster
