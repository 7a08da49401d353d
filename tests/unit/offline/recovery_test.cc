#include "offline/recovery.h"

#include <absl/functional/function_ref.h>

#include <string>
#include <vector>

#include "base/hlc.h"
#include "base/rng.h"
#include "cluster/meta/view.h"
#include "data/effect.h"
#include "data/store/persist.h"
#include "raft/membership.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::offline {
namespace {

using data::SequenceValue;

constexpr uint64_t kOldCluster = 77;
constexpr raft::NodeId kLost = 7;
constexpr int64_t kNowMs = kRevisionEpochMs + 1'000'000'000;
constexpr uint64_t kLastRevision = uint64_t{2'000'000'000} << kRevisionLogicalBits;  // ahead of it

std::string PutPayload(const std::string& key, data::ObjectType type, const std::string& value,
                       uint32_t database = 0) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  data::Effect effect;
  effect.key = key;
  effect.database = database;
  effect.value = value;
  effect.meta.type = type;
  effect.meta.version = 1;
  effect.meta.revision = effect.meta.created = kLastRevision;
  data::AppendEffect(&payload, effect);
  return payload;
}

// A node of a cluster of two, whose log has what `fill` adds. The partition `partitions` is the
// meta group.
raft::NodeId MakeNode(storage::FileSystem* fs, uint32_t partitions,
                      absl::FunctionRef<void(storage::WalBatch*)> fill) {
  auto directory = storage::OpenDataDirectory(fs, "/data", partitions);
  REQUIRE(directory.ok());
  const storage::Identity& identity = directory.value().identity();
  const auto factory = storage::NewLevelStoreFactory(fs, storage::LevelStoreOptions());
  auto stored =
      engine::OpenStoredGroups(fs, directory.value(), engine::SlotMap::Founded(partitions),
                               [&factory](const engine::SlotMap::Row&) { return factory.get(); });
  REQUIRE(stored.ok());
  for (const auto& store : stored.value().stores) {
    storage::StoreBatch batch;
    batch.Put(data::kMembershipRecord, raft::EncodeMembership({{identity.node_id, kLost}, {}, {}}));
    REQUIRE(store->Write(batch, /*sync=*/true).ok());
  }
  REQUIRE(directory.value().JoinCluster(kOldCluster, partitions, 5).ok());
  auto log = storage::WalWriter::Create(fs, directory.value().wal_path(),
                                        {identity.node_id, identity.boot, 0}, {}, {});
  REQUIRE(log.ok());
  storage::WalBatch batch;
  for (uint32_t p = 0; p <= partitions; ++p) {
    batch.AddHardState(p, 4, kLost);
    batch.AddEntry(storage::WalKind::kNoop, p, 3, 1, std::string_view());
  }
  fill(&batch);
  REQUIRE(log.value()->Append(batch).ok());
  return identity.node_id;
}

// With a sequence and the record of the lost node.
raft::NodeId MakeNode(storage::FileSystem* fs) {
  return MakeNode(fs, 1, [](storage::WalBatch* log) {
    log->AddEntry(
        storage::WalKind::kData, 0, 3, 2,
        PutPayload("n", data::ObjectType::kSequence, data::EncodeSequence({21, 1, 5000})));
    log->AddEntry(storage::WalKind::kData, 1, 3, 2,
                  PutPayload(cluster::NodeKey(kLost), data::ObjectType::kString,
                             cluster::EncodeNode({cluster::NodeState::kMember, "10.0.0.1:1", ""})));
  });
}

// What a partition has of the key; "-": nothing.
std::string ValueOf(storage::FileSystem* fs, uint32_t partition, const std::string& key) {
  storage::OverlayFileSystem overlay(fs);
  auto node = StoppedNode::Open(&overlay, "/data");
  REQUIRE(node.status().message() == "");
  std::string record_key;
  data::AppendMetaKey(&record_key, 0, 0, key);
  std::vector<data::StoredRecord> records;
  REQUIRE(
      data::ReadRecords(node.value().stored().stores[partition].get(), {record_key}, {}, &records)
          .ok());
  if (!records[0].value.has_value()) return "-";
  data::Meta meta;
  std::string_view value;
  REQUIRE(data::ParseMeta(*records[0].value, &meta, &value).ok());
  return std::string(value);
}

// Two partitions, with a transaction that deletes k in the first one and sets it in the second:
//
//   partition 0   1 | k=one | T{0@3,1@3} k deleted | x=seen | …
//   partition 1   1 | k=one | T{0@3,1@3} k=two     | …
class Halves {
 public:
  explicit Halves(storage::WalBatch* log) : log_(log) {
    Put(0, 2, 3, "one");
    Put(1, 2, 3, "one");
  }
  void DeletePart() {
    std::string payload;
    data::AppendPayloadHeader(&payload);
    data::Effect gone;
    gone.kind = data::EffectKind::kDelete;
    gone.key = "k";
    gone.meta.revision = kLastRevision;
    const size_t place = payload.size();
    data::AppendEffect(&payload, gone);
    AddPart(0, place, std::move(payload));
    Put(0, 4, 3, "seen", "x");
  }
  void PutPart() { AddPart(1, 1, PutPayload("k", data::ObjectType::kString, "two")); }
  void Put(uint32_t partition, uint64_t index, uint64_t term, const std::string& value,
           const std::string& key = "k") {
    log_->AddEntry(storage::WalKind::kData, partition, term, index,
                   PutPayload(key, data::ObjectType::kString, value));
  }
  // A change that needs the key.
  void Append(uint32_t partition, uint64_t index, uint64_t term, const std::string& more) {
    std::string payload;
    data::AppendPayloadHeader(&payload);
    data::Effect patch;
    patch.kind = data::EffectKind::kPatch;
    patch.key = "k";
    patch.meta.version = 2;
    patch.meta.revision = kLastRevision;
    patch.value = more;
    patch.offset = 3;
    patch.new_size = 3 + more.size();
    data::AppendEffect(&payload, patch);
    log_->AddEntry(storage::WalKind::kData, partition, term, index, payload);
  }
  void Noop(uint32_t partition, uint64_t index, uint64_t term) {
    log_->AddEntry(storage::WalKind::kNoop, partition, term, index, std::string_view());
  }

 private:
  void AddPart(uint32_t partition, size_t place, std::string payload) {
    data::InsertPart(&payload, 0, place, data::Needs({{0, 3, 3, true}, {1, 3, 3, true}}));
    log_->AddEntry(storage::WalKind::kData, partition, 3, 3, payload);
  }

  storage::WalBatch* const log_;
};

NodeSummary Look(storage::FileSystem* fs) {
  storage::OverlayFileSystem overlay(fs);
  auto node = StoppedNode::Open(&overlay, "/data");
  REQUIRE(node.status().message() == "");
  return node.value().Summarize().value();
}

// As the tool does it. The result has no groups if an interrupted recovery was only finished.
Result<Recovery> RecoverAlone(storage::FileSystem* fs,
                              RecoveryOptions::Kind kind = RecoveryOptions::Kind::kIntoFirst) {
  const auto opened = OpenDraft(fs, "/data", {.may_write = true});
  RETURN_IF_ERROR(opened.status());
  Draft* const drafts[] = {opened.value().get()};
  if (drafts[0]->facts.was_finished) return Recovery();
  Result<Recovery> recovery = Recover(drafts, {kind, 100}, ManualClock(kNowMs));
  RETURN_IF_ERROR(recovery.status());
  RETURN_IF_ERROR(Commit(drafts, recovery.value().cluster_id));
  return recovery;
}

// Runs a recovery whose nth call fails, crashes, and runs it again. False: it has fewer calls.
bool RecoverWithFault(storage::SimFileSystem* fs, uint64_t nth, size_t* unfinished) {
  const raft::LogPosition last = Look(fs).groups[0].last;
  fs->FailNth(nth, storage::Fault::kIoError);
  (void)RecoverAlone(fs);
  const bool has_failed = fs->fault_happened();
  fs->ClearFaults();
  Rng rng(nth);
  nth % 2 == 0 ? fs->Crash(&rng) : fs->CrashLosingAll();
  // A node that may start has all of the recovery, or nothing.
  const Status start = storage::OpenDataDirectory(fs, "/data", 0).status();
  if (!start.ok()) {
    CHECK(start.message() == storage::InterruptedRecovery("/data").message());
    ++*unfinished;
  } else if (const NodeSummary left = Look(fs); left.identity.cluster_id == kOldCluster) {
    CHECK(left.groups[0].last == last);
    for (const GroupState& group : left.groups) CHECK(group.members.voters.size() == 2);
  } else {
    return has_failed;
  }
  const Status again = RecoverAlone(fs).status();
  CHECK_MESSAGE((again.ok() || again.message().starts_with("there is nothing to recover")),
                again.message());
  return has_failed;
}

void CheckIsAlone(const NodeSummary& node) {
  CHECK(node.identity.cluster_id != kOldCluster);
  for (const GroupState& group : node.groups) {
    CHECK(group.members == raft::Membership{{node.identity.node_id}, {}, {}});
    CHECK(group.last.index >= 3);
    CHECK(group.last.term >= 5);
    CHECK(group.revision > kLastRevision + (uint64_t{kRevisionLeadMs} << kRevisionLogicalBits));
  }
}

TEST_CASE("a sequence leaves numbers out, and ends rather than begins again") {
  CHECK(Leap({5, 2, INT64_MAX}, 10) == SequenceValue{25, 2, INT64_MAX});
  CHECK(Leap({-5, 1, 100}, 0) == SequenceValue{-5, 1, 100});
  CHECK_FALSE(IsExhausted(Leap({1, 1, 100}, 99)));
  CHECK(IsExhausted(Leap({1, 1, 100}, 100)));
  for (const SequenceValue& sequence :
       {SequenceValue{INT64_MAX - 5, 1, INT64_MAX}, SequenceValue{1, INT64_MAX / 2, INT64_MAX}}) {
    const SequenceValue after = Leap(sequence, 1'000'000);
    CHECK(after.next == INT64_MAX);
    CHECK(IsExhausted(after));
  }
}

TEST_CASE("the newest node is found for each group: by term, then by index") {
  const auto node = [](raft::LogPosition data, raft::LogPosition meta) {
    NodeSummary summary;
    summary.groups.resize(2);
    summary.groups[0].last = data;
    summary.groups[1].last = meta;
    return summary;
  };
  const auto newest =
      NewestByGroup({node({90, 1}, {5, 2}), node({80, 2}, {6, 2}), node({80, 2}, {4, 2})});
  CHECK(newest == std::vector<std::vector<size_t>>{{1, 2}, {1}});
}

TEST_CASE("a recovery keeps the log and goes on above all numbers") {
  storage::SimFileSystem fs;
  const raft::NodeId self = MakeNode(&fs);
  const auto recovery = RecoverAlone(&fs);
  REQUIRE(recovery.status().message() == "");
  CHECK(recovery.value().groups[0].kept == raft::LogPosition{2, 3});
  CHECK(recovery.value().removed == std::map<raft::NodeId, std::string>{{kLost, "10.0.0.1:1"}});
  REQUIRE(recovery.value().sequences.size() == 1);
  CHECK(recovery.value().sequences[0].name == "n");
  CHECK(recovery.value().sequences[0].after.next == 121);
  const NodeSummary after = Look(&fs);
  CHECK(after.identity.node_id == self);
  CHECK(after.identity.cluster_id == recovery.value().cluster_id);
  CheckIsAlone(after);
  CHECK(RecoverAlone(&fs).status().code() == Code::kInvalidArgument);
}

TEST_CASE("in a complete partition a sequence leaps only if an intent in doubt has used its slot") {
  // The empty name has slot 0, as all keys of these tests have.
  for (const std::string key : {"", "other"}) {
    storage::SimFileSystem fs;
    const raft::NodeId self =
        storage::OpenDataDirectory(&fs, "/data", 2).value().identity().node_id;
    MakeNode(&fs, 2, [&](storage::WalBatch* log) {
      data::WriteSet write_set;
      write_set.effects = PutPayload(key, data::ObjectType::kSequence, data::EncodeSequence({22}));
      log->AddEntry(storage::WalKind::kConfiguration, 0, 3, 2,
                    raft::EncodeMembership({{self}, {}, {}}));
      log->AddEntry(storage::WalKind::kData, 0, 3, 3,
                    PutPayload("", data::ObjectType::kSequence, data::EncodeSequence({21})));
      log->AddEntry(storage::WalKind::kData, 0, 3, 4,
                    PutPayload(data::IntentName(0, {1, 1}), data::ObjectType::kString,
                               data::EncodeIntent({1, 1, {}}, write_set), data::kOwnDatabase));
    });
    const auto recovery = RecoverAlone(&fs, RecoveryOptions::Kind::kInPlace);
    REQUIRE(recovery.status().message() == "");
    CHECK(recovery.value().groups[0].source == RecoveredGroup::Source::kComplete);
    CHECK(recovery.value().groups[0].in_doubt.size() == 1);
    CHECK(ValueOf(&fs, 0, "") == data::EncodeSequence({key.empty() ? 121 : 21}));
  }
}

TEST_CASE("whatever call of a recovery fails, and whatever a crash leaves, it can run again") {
  bool failed = true;
  size_t unfinished = 0;
  for (uint64_t nth = 1; failed; ++nth) {
    storage::SimFileSystem fs;
    MakeNode(&fs);
    failed = RecoverWithFault(&fs, nth, &unfinished);
    CHECK(ValueOf(&fs, 0, "n") == data::EncodeSequence({121, 1, 5000}));
    CheckIsAlone(Look(&fs));
  }
  CHECK(unfinished > 10);
}

TEST_CASE("of a transaction that never was, a recovery takes nothing") {
  storage::SimFileSystem fs;
  MakeNode(&fs, 2, [](storage::WalBatch* log) {
    Halves halves(log);
    halves.DeletePart();
    halves.Noop(0, 5, 4);  // the next leader, of both
    halves.Append(0, 6, 4, "-two");
    halves.Noop(1, 3, 4);
  });
  REQUIRE(RecoverAlone(&fs).status().message() == "");
  CHECK(ValueOf(&fs, 0, "k") == "one-two");
  CHECK(ValueOf(&fs, 0, "x") == "-");
  CHECK(ValueOf(&fs, 1, "k") == "one");
}

TEST_CASE("nor of one that the shape knows to be lost in a parent") {
  storage::SimFileSystem fs;
  MakeNode(&fs, 2, [](storage::WalBatch* log) {
    Halves halves(log);
    halves.DeletePart();
    halves.PutPart();
  });
  txn::TermHistory terms;
  terms.Add(1, 3);
  terms.Add(3, 4);
  engine::Shape shape = engine::Shape::Founded(2);
  shape.version = 1;
  shape.Finish(shape.PlanSplit(0, 100).value());
  shape.changes[0].commit_statuses.emplace_back(4, terms.Encode());
  REQUIRE(storage::OpenDataDirectory(&fs, "/data", 0).value().SetShape(shape.Encode()).ok());
  REQUIRE(RecoverAlone(&fs).status().message() == "");
  CHECK(ValueOf(&fs, 0, "k") == "one");
  CHECK(ValueOf(&fs, 1, "k") == "one");
}

// A transaction that partition 0 has applied, and that partition 1 has prepared in this entry.
void AddTrace(storage::WalBatch* log, uint64_t index, uint64_t number, uint64_t prepared_at) {
  const auto place = static_cast<uint8_t>(number % data::kTraces);
  log->AddEntry(
      storage::WalKind::kData, 0, 3, index,
      PutPayload(data::TraceName(0, 1, place), data::ObjectType::kString,
                 data::EncodeTrace({number, 0}, {1, prepared_at}, 1, {}), data::kOwnDatabase));
}

// Recovers a node that is the majority of partition 0, whose log `fill` continues from entry 4 on.
// Its entry 3 depends on this one of partition 1.
std::vector<TornPair> TornPairsOf(uint64_t dependency,
                                  absl::FunctionRef<void(storage::WalBatch*)> fill) {
  storage::SimFileSystem fs;
  const raft::NodeId self = storage::OpenDataDirectory(&fs, "/data", 2).value().identity().node_id;
  MakeNode(&fs, 2, [&](storage::WalBatch* log) {
    log->AddEntry(storage::WalKind::kConfiguration, 0, 3, 2,
                  raft::EncodeMembership({{self}, {}, {}}));
    log->AddEntry(storage::WalKind::kData, 0, 3, 3,
                  PutPayload(data::DependencyName(0, 1), data::ObjectType::kString,
                             data::EncodeDependency(dependency), data::kOwnDatabase));
    // Partition 1 knows of no later leader.
    log->AddEntry(storage::WalKind::kNoop, 1, 4, 2, std::string_view());
    fill(log);
  });
  const auto recovery = RecoverAlone(&fs, RecoveryOptions::Kind::kInPlace);
  REQUIRE(recovery.status().message() == "");
  std::vector<TornPair> pairs;
  for (const auto& [pair, other] : recovery.value().torn_pairs) pairs.push_back(pair);
  return pairs;
}

TEST_CASE("a whole transaction doesn't hide the torn ones that have lost their traces") {
  const std::vector<TornPair> pairs = TornPairsOf(200, [](storage::WalBatch* log) {
    for (uint64_t number = 0; number < 100; ++number)
      AddTrace(log, 4 + number, number, 100 + number);
    AddTrace(log, 104, 100, 1);  // it was prepared long ago
  });
  REQUIRE(pairs.size() == 1);
  CHECK(pairs[0].may_have_earlier);
}

TEST_CASE("a transaction is torn if a deposed leader has another entry in its place") {
  const std::vector<TornPair> pairs =
      TornPairsOf(2, [](storage::WalBatch* log) { AddTrace(log, 4, 7, 2); });
  REQUIRE(pairs.size() == 1);
  CHECK(pairs[0].txns.size() == 1);
  CHECK(!pairs[0].may_have_earlier);
}

TEST_CASE("of a whole transaction a recovery takes everything") {
  storage::SimFileSystem fs;
  MakeNode(&fs, 2, [](storage::WalBatch* log) {
    Halves halves(log);
    halves.DeletePart();
    halves.PutPart();
  });
  REQUIRE(RecoverAlone(&fs).status().message() == "");
  CHECK(ValueOf(&fs, 0, "k") == "-");
  CHECK(ValueOf(&fs, 0, "x") == "seen");
  CHECK(ValueOf(&fs, 1, "k") == "two");
}

// The other part may have been there on the lost nodes, and a later leader has gone on from that.
TEST_CASE("a log ends before a part of unknown status, also when a recovery is interrupted") {
  const auto fill = [](storage::WalBatch* log) {
    Halves halves(log);
    halves.PutPart();
    halves.Noop(1, 4, 4);
    halves.Append(1, 5, 4, "-three");
  };
  bool failed = true;
  for (uint64_t nth = 1; failed; ++nth) {
    storage::SimFileSystem fs;
    MakeNode(&fs, 2, fill);
    size_t unfinished = 0;
    failed = RecoverWithFault(&fs, nth, &unfinished);
    CheckIsAlone(Look(&fs));
    CHECK(ValueOf(&fs, 0, "k") == "one");
    CHECK(ValueOf(&fs, 1, "k") == "one");
  }
}

}  // namespace
}  // namespace holdfast::offline
