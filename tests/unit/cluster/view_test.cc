#include "cluster/meta/view.h"

#include <string>

#include <doctest/doctest.h>

namespace holdfast::cluster {
namespace {

TEST_CASE("ids are 16 hexadecimal digits and nothing else") {
  raft::NodeId id = 0;
  CHECK(ParseId(FormatId(0x1234abcd), &id));
  CHECK(id == 0x1234abcd);
  CHECK(FormatId(id) == "000000001234abcd");
  for (const char* bad : {"", "0000000000000000", "000000001234abc", "000000001234abcde",
                          "000000001234ABCD", "000000001234abcx"}) {
    CAPTURE(bad);
    CHECK_FALSE(ParseId(bad, &id));
  }
  std::vector<raft::NodeId> ids;
  CHECK(ParseIds("-", &ids));
  CHECK(ids.empty());
  CHECK(ParseIds(FormatIds({7, 8}), &ids));
  CHECK(ids == std::vector<raft::NodeId>{7, 8});
  CHECK_FALSE(ParseIds("", &ids));
  CHECK_FALSE(ParseIds(FormatId(7) + ",", &ids));
  CHECK(ParseNodeKey(NodeKey(9), &id));
  CHECK(id == 9);
  CHECK_FALSE(ParseNodeKey(PartitionKey(9), &id));
  CHECK(IsPartitionKey(PartitionKey(9)));
  CHECK_FALSE(IsPartitionKey(NodeKey(9)));
}

TEST_CASE("records come back as they were, and nothing else is taken for one") {
  const NodeRecord node{NodeState::kLeaving, "10.0.0.1:16379", "10.0.0.1:6379"};
  NodeRecord node_back;
  REQUIRE(DecodeNode(EncodeNode(node), &node_back).ok());
  CHECK(node_back == node);
  CHECK(EncodeNode(node).starts_with("1 "));  // as the first release reads it
  const NodeRecord silent{NodeState::kJoining, "[::1]:16379", ""};
  REQUIRE(DecodeNode(EncodeNode(silent), &node_back).ok());
  CHECK(node_back == silent);
  const NodeRecord encrypted{NodeState::kMember, "a:16379", "a:6379", 6380};
  REQUIRE(DecodeNode(EncodeNode(encrypted), &node_back).ok());
  CHECK(node_back == encrypted);
  const NodeRecord with_etcd{NodeState::kMember, "a:16379", "a:6379", 0, "http://:2379"};
  REQUIRE(DecodeNode(EncodeNode(with_etcd), &node_back).ok());
  CHECK(node_back == with_etcd);
  PartitionRecord partition{12, {1, 2, 3}, {4}, {}};
  PartitionRecord partition_back;
  CHECK(EncodePartition(partition).starts_with("1 "));  // as the first release reads it
  REQUIRE(DecodePartition(EncodePartition(partition), &partition_back).ok());
  CHECK(partition_back == partition);
  for (const PartitionRecord& other :
       {PartitionRecord{12, {1, 2, 3}, {4}, {4}, 7}, PartitionRecord{12, {1, 2, 3}, {4}, {}, 7},
        PartitionRecord{12, {1, 2, 3}, {4}, {4}}}) {
    REQUIRE(DecodePartition(EncodePartition(other), &partition_back).ok());
    CHECK(partition_back == other);
  }

  for (const char* bad : {"", "1", "1 member", "1 member a:1", "1 nobody a:1 -", "1 member a:1 - x",
                          "1  member a:1 -", "2 member a:1 b:2", "2 member a:1 b:2 0",
                          "2 member a:1 b:2 65536", "2 member a:1 b:2 3 4", "3 member a:1 b:2 0"}) {
    CAPTURE(bad);
    CHECK(DecodeNode(bad, &node_back).code() == Code::kCorruption);
  }
  CHECK(DecodeNode("4 member a:1 -", &node_back).code() == Code::kUnsupported);
  for (const char* bad :
       {"", "1 x - -", "1 5 zz -", "1 5 -", "2 5 - -", "2 5 - - zz", "3 5 - - -", "3 5 - - - 0"}) {
    CAPTURE(bad);
    CHECK(DecodePartition(bad, &partition_back).code() == Code::kCorruption);
  }
}

TEST_CASE("a version below that of the previous release counts as that one") {
  View view;
  for (view.stored_version = 0; view.stored_version <= kProtocolMin; ++view.stored_version) {
    CHECK(view.version() == kProtocolMin);
  }
  CHECK(view.version() == kProtocolMin + 1);
  uint16_t version = 0;
  CHECK(DecodeVersion(EncodeVersion(7), &version).ok());
  CHECK(version == 7);
  for (const char* bad : {"", "1", "1 x", "1 0", "1 65536", "1 7 8", "2 7"}) {
    CAPTURE(bad);
    CHECK(DecodeVersion(bad, &version).code() == Code::kCorruption);
  }
}

std::string PayloadOf(const std::string& key, const std::string& value) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  data::Effect effect;
  effect.kind = data::EffectKind::kPut;
  effect.slot = KeySlot(key);
  effect.key = key;
  effect.value = value;
  effect.meta.revision = effect.meta.created = 9;
  effect.meta.version = 1;
  data::AppendEffect(&payload, effect);
  return payload;
}

TEST_CASE("the view follows committed entries, and refuses records that can't be read") {
  ViewBuilder builder;
  const NodeRecord record{NodeState::kMember, "a:1", "a:2"};
  REQUIRE(builder.Apply(PayloadOf(NodeKey(5), EncodeNode(record))).ok());
  REQUIRE(builder.Apply(PayloadOf(PartitionKey(3), EncodePartition({4, {5}, {}, {}}))).ok());
  REQUIRE(builder.Apply(PayloadOf("of/a/later/version", "?")).ok());
  REQUIRE(builder.view().Find(5) != nullptr);
  CHECK(*builder.view().Find(5) == record);
  CHECK(builder.view().Find(6) == nullptr);
  CHECK(builder.view().partitions.at(3).voters == std::vector<raft::NodeId>{5});
  CHECK(builder.Apply(PayloadOf(NodeKey(5), "nonsense")).code() == Code::kCorruption);
}

}  // namespace
}  // namespace holdfast::cluster
