#include "tools/recover_text.h"

#include <string>

#include <doctest/doctest.h>

#include "tests/unit/server/has.h"

namespace holdfast::server {
namespace {

using offline::NodeSummary;

NodeSummary NodeAt(const std::string& directory, raft::LogPosition data, raft::LogPosition meta) {
  NodeSummary node;
  node.directory = directory;
  node.identity = {.node_id = 1, .cluster_id = 7, .hash_seed = 0, .boot = 1, .partitions = 1};
  node.groups.resize(2);
  node.groups[0].last = data;
  node.groups[1].last = meta;
  node.groups[1].partition = 1;
  node.groups[1].is_meta = true;
  return node;
}

TEST_CASE("several nodes: which one to recover") {
  const NodeSummary a = NodeAt("a", {9, 2}, {5, 1});
  const NodeSummary b = NodeAt("b", {12, 1}, {5, 1});
  const NodeSummary c = NodeAt("c", {8, 2}, {6, 1});
  CHECK_FALSE(Has(CompareNodes({a}), "every group"));
  CHECK(Has(CompareNodes({b, a}), "The newest in every group: a\n"));
  const std::string divided = CompareNodes({a, b, c});
  CHECK(
      Has(divided, "None is the newest in every group:\n  partition 0: a\n  the group meta: c\n"));
  NodeSummary stranger = b;
  stranger.identity.cluster_id = 8;
  CHECK(Has(CompareNodes({a, stranger}), "aren't of one cluster"));
}

TEST_CASE("a node's table names its groups, members and what isn't there") {
  NodeSummary node = NodeAt("data", {9, 2}, {0, 0});
  node.groups[0].members = {{1, 2}, {1}, {3}};
  const std::string text = DescribeNode(node);
  CHECK(Has(text, "data: node 0000000000000001 of cluster 0000000000000007\n"));
  CHECK(Has(
      text,
      "0000000000000001,0000000000000002 before: 0000000000000001 learners: 0000000000000003\n"));
  CHECK(Has(text, "\nmeta   0          0           0        -  "));
  node.identity.cluster_id = 0;
  CHECK(Has(DescribeNode(node), "in no cluster"));
}

}  // namespace
}  // namespace holdfast::server
