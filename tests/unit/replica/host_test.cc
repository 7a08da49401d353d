#include "replica/replica.h"

#include <string>
#include <utility>

#include "storage/fs/sim_file_system.h"

#include <doctest/doctest.h>

namespace holdfast::replica {
namespace {

// Notes what it is told.
class Machine : public StateMachine {
 public:
  void OnCommit(uint64_t commit_index, uint64_t first, uint64_t last) override {
    commit = commit_index;
    for (uint64_t i = first; i <= last; ++i) applied.push_back(i);
  }
  void OnReads(const raft::ReadAnswer& answer) override {
    if (answer.confirmed()) confirmed = answer.round;
  }
  void OnStanding(const raft::Standing& standing) override { ready = standing.ready; }
  void BeforeOwnEntry() override {}
  void OnSnapshotWanted(raft::NodeId peer) override { wanted.push_back(peer); }

  uint64_t commit = 0;
  std::vector<uint64_t> applied;
  std::vector<raft::NodeId> wanted;
  uint64_t confirmed = 0;
  bool ready = false;
};

class Fixture {
 public:
  Fixture() : clock(1'800'000'000'000) {
    auto recovered = storage::RecoverWal(&files, "wal", 9, 1,
                                         [](const storage::WalRecord&) { return Status::Ok(); });
    REQUIRE(recovered.ok());
    storage::WalOptions options;
    options.segment_bytes = 4096;
    auto writer = storage::WalWriter::Create(&files, "wal", {9, 1, 0}, options, {});
    REQUIRE(writer.ok());
    log = std::make_unique<storage::ManualLog>(&files, "wal", std::move(writer).value(),
                                               storage::LogOptions());
    host = std::make_unique<Host>(log.get(), &clock);
  }

  Replica* Add(uint32_t partition, Machine* machine) {
    raft::GroupConfig config;
    config.self = 9;
    raft::Restored restored;
    restored.membership.voters = {9};
    Result<Replica*> replica = host->Add(partition, config, std::move(restored), machine);
    REQUIRE(replica.ok());
    return replica.value();
  }

  void Elect() {
    host->Tick();
    for (int i = 0; i < 5; ++i) Turn();
  }

  void Turn() {
    host->EndTurn();
    REQUIRE(log->Step().ok());
    host->OnDurable();
  }

  storage::SimFileSystem files;
  ManualClock clock;
  std::unique_ptr<storage::ManualLog> log;
  std::unique_ptr<Host> host;
};

raft::Payload Bytes(const char* text) { return std::make_shared<const std::string>(text); }

TEST_CASE("P05 nothing is committed before the log says that it is durable") {
  Fixture fixture;
  Machine machine;
  Replica* replica = fixture.Add(0, &machine);
  fixture.Elect();
  REQUIRE(machine.ready);
  const raft::Proposal proposal = replica->Propose(Bytes("x"));
  REQUIRE(proposal.accepted());
  fixture.host->EndTurn();
  fixture.host->OnDurable();
  CHECK(machine.commit < proposal.index);
  REQUIRE(fixture.log->Step().ok());
  CHECK(machine.commit < proposal.index);  // durable, but the loop has not heard of it
  fixture.host->OnDurable();
  CHECK(machine.commit == proposal.index);
  CHECK(machine.applied.back() == proposal.index);
}

TEST_CASE("a turn of several groups is one batch, and each hears of its own entries") {
  Fixture fixture;
  Machine first;
  Machine second;
  Replica* a = fixture.Add(0, &first);
  Replica* b = fixture.Add(1, &second);
  fixture.Elect();
  REQUIRE((first.ready && second.ready));
  const uint64_t before = fixture.log->durable_ticket();
  a->Propose(Bytes("a1"));
  b->Propose(Bytes("b1"));
  const raft::Proposal last = a->Propose(Bytes("a2"));
  fixture.Turn();
  CHECK(fixture.log->durable_ticket() == before + 1);
  CHECK(first.commit == last.index);
  CHECK(*b->EntryAt(second.commit).payload == "b1");
  CHECK_FALSE(fixture.host->EndTurn());  // nothing is left
}

TEST_CASE("a read round of a lone leader is confirmed at once, after its first commit") {
  Fixture fixture;
  Machine machine;
  Replica* replica = fixture.Add(0, &machine);
  fixture.Elect();
  replica->ReadRound(1);
  CHECK(machine.confirmed == 1);
  replica->ReadRound(5);
  CHECK(machine.confirmed == 5);
}

TEST_CASE("a node that has left a group frees the segments of its uncommitted entries") {
  for (const bool has_crashed : {false, true}) {
    CAPTURE(has_crashed);
    Fixture fixture;
    raft::Restored restored;
    restored.membership.voters = {1, 2, 9};
    restored.hard_state.term = 1;
    restored.applied = {.index = 1, .term = 1};
    restored.left_at = has_crashed ? 5 : 0;
    storage::WalBatch batch;
    batch.AddEntry(storage::WalKind::kData, 0, 1, 2, std::string(5000, 'x'));
    fixture.log->Submit(std::move(batch));
    fixture.Turn();
    const std::string segment = fixture.files.AllFiles().front();
    raft::GroupConfig config;
    config.self = 9;
    Machine machine;
    Replica* const replica = fixture.host->Add(0, config, std::move(restored), &machine).value();
    if (!has_crashed) {
      replica->Freeze();
      replica->Leave(5);
    }
    fixture.host->Tick();
    // The log gets to work before the turn has handed it the reset.
    REQUIRE(fixture.log->Step().ok());
    fixture.Turn();
    REQUIRE_FALSE(fixture.files.Contents(segment).empty());
    fixture.host->Tick();
    fixture.Turn();
    CHECK(fixture.files.Contents(segment).empty());
  }
}

TEST_CASE("what is compacted leaves memory") {
  Fixture fixture;
  Machine machine;
  Replica* replica = fixture.Add(0, &machine);
  fixture.Elect();
  for (int i = 0; i < 10; ++i) {
    replica->Propose(Bytes("x"));
    fixture.Turn();
  }
  replica->Compact(machine.commit - 2);
  CHECK(replica->group().first_index() == machine.commit - 1);
  CHECK(fixture.host->uncommitted_bytes() == 0);
}

// What a follower tells its leader.
class Leader : public MessageSink {
 public:
  void Send(uint32_t, const raft::Message& message) override { messages.push_back(message); }
  bool MayConfirm(uint32_t) override { return may_confirm; }

  // The last entry that was confirmed since the last call; 0: none was.
  uint64_t TakeConfirmed() {
    uint64_t index = 0;
    for (const raft::Message& message : std::exchange(messages, {})) {
      if (message.kind == raft::MessageKind::kAppendReply) index = message.position.index;
    }
    return index;
  }

  std::vector<raft::Message> messages;
  bool may_confirm = true;
};

TEST_CASE("a follower with much to store shows that it lives, and confirms later") {
  Fixture fixture;
  Leader leader;
  fixture.host = std::make_unique<Host>(fixture.log.get(), &fixture.clock, &leader);
  Machine machine;
  raft::GroupConfig config;
  config.self = 9;
  raft::Restored restored;
  restored.membership.voters = {1, 9};
  Result<Replica*> replica = fixture.host->Add(0, config, std::move(restored), &machine);
  REQUIRE(replica.ok());
  const auto append = [&](uint64_t index) {
    raft::Message message;
    message.kind = raft::MessageKind::kAppend;
    message.from = 1;
    message.to = 9;
    message.term = 1;
    message.position = {index - 1, index == 1 ? uint64_t{0} : uint64_t{1}};
    message.entries.push_back({1, index, raft::EntryKind::kData, Bytes("x")});
    fixture.host->Deliver(0, std::move(message));
    fixture.Turn();
  };
  append(1);
  CHECK(leader.TakeConfirmed() == 1);
  leader.may_confirm = false;
  for (uint64_t index = 2; index < 9; ++index) append(index);
  append(3);  // once more, since nothing was heard of it
  CHECK(leader.TakeConfirmed() == 0);
  raft::Message heartbeat;
  heartbeat.kind = raft::MessageKind::kHeartbeat;
  heartbeat.from = 1;
  heartbeat.to = 9;
  heartbeat.term = 1;
  fixture.host->Deliver(0, heartbeat);
  REQUIRE(leader.messages.size() == 1);
  CHECK(leader.messages[0].kind == raft::MessageKind::kHeartbeatReply);
  leader.messages.clear();
  leader.may_confirm = true;
  fixture.host->EndTurn();
  CHECK(leader.messages.size() == 1);
  CHECK(leader.TakeConfirmed() == 8);
}

}  // namespace
}  // namespace holdfast::replica
