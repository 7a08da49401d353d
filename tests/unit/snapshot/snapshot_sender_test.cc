#include "snapshot/snapshot_sender.h"

#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "data/store/persist.h"
#include "raft/membership.h"
#include "storage/store/mem_store.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

// A core in a test's hands: I/O happens when it says so.
class FakeHost final : public SnapshotSender::Host {
 public:
  explicit FakeHost(std::shared_ptr<storage::Store> store) : store_(std::move(store)) {}

  int64_t NowMs() const override { return now_ms; }
  void RunIo(SnapshotSender::Work work, SnapshotSender::Work done) override {
    io.emplace_back(std::move(work), std::move(done));
  }
  bool SendItem(raft::NodeId, std::string_view item) override {
    sent.emplace_back(item);
    return true;
  }
  std::shared_ptr<storage::Store> StoreOf(uint32_t) override { return store_; }
  bool IsNeeded(uint32_t, raft::NodeId, uint64_t term) const override { return term == leads_term; }
  void Ended(uint32_t, const raft::SnapshotStatus& status) override { ended.push_back(status); }
  uint64_t BytesPerSecond() const override { return uint64_t{1} << 30; }
  uint64_t StandbyBytesPerSecond(raft::NodeId peer) const override { return peer > 3 ? 1 : 0; }
  size_t PieceBytes() const override { return 0; }

  void DoIo() {
    while (!io.empty()) {
      auto [work, done] = std::move(io.front());
      io.pop_front();
      work();
      if (done != nullptr) done();
    }
  }

  int64_t now_ms = 1000;
  uint64_t leads_term = 1;
  std::deque<std::pair<SnapshotSender::Work, SnapshotSender::Work>> io;
  std::vector<std::string> sent;
  std::vector<raft::SnapshotStatus> ended;

 private:
  const std::shared_ptr<storage::Store> store_;
};

void Write(storage::Store* store, const data::AppliedState& applied,
           const raft::Membership& members = {{1, 2}, {}, {}}) {
  storage::StoreBatch batch;
  batch.Put(data::kMembershipRecord, raft::EncodeMembership(members));
  batch.Put(data::kAppliedRecord, data::EncodeApplied(applied));
  REQUIRE(store->Write(batch, true).ok());
}

TEST_CASE("a voter's snapshot doesn't wait for those of standbys") {
  storage::MemStoreDisk disk;
  const std::shared_ptr<storage::Store> store = disk.Open("0").value();
  Write(store.get(), {10, 1});
  FakeHost host(store);
  SnapshotSender sender(&host, 1);
  for (const raft::NodeId standby : {4, 5, 6, 7}) sender.Start(0, standby, 1);
  sender.Start(1, 2, 1);
  sender.Tick();
  host.DoIo();
  REQUIRE(host.sent.size() == SnapshotSender::kMaxActive + 1);
  replica::SnapshotItem begin;
  CHECK((replica::DecodeSnapshotItem(host.sent.back(), &begin).ok() && begin.partition == 1));
}

TEST_CASE("P15 a snapshot is announced in the term in which it is sent, or not at all") {
  storage::MemStoreDisk disk;
  const std::shared_ptr<storage::Store> store = disk.Open("0").value();
  Write(store.get(), {10, 1});
  FakeHost host(store);
  SnapshotSender sender(&host, 1);

  sender.Start(0, 2, 1);
  sender.Tick();
  host.DoIo();
  REQUIRE(host.sent.size() == 1);
  replica::SnapshotItem begin;
  REQUIRE(replica::DecodeSnapshotItem(host.sent[0], &begin).ok());
  CHECK(begin.term == 1);
  CHECK(begin.position == raft::LogPosition{10, 1});

  // Another node leads before the I/O thread comes to it; what the store has then is of its term,
  // and would be no snapshot that a receiver takes for sensible.
  sender.Start(0, 2, 1);
  sender.Tick();
  host.leads_term = 0;
  Write(store.get(), {12, 2});
  host.DoIo();
  CHECK(host.sent.size() == 1);
  CHECK(host.ended.empty());
  CHECK(sender.idle());
}

TEST_CASE("P15 no snapshot makes its receiver the only member") {
  storage::MemStoreDisk disk;
  const std::shared_ptr<storage::Store> store = disk.Open("0").value();
  Write(store.get(), {5, 1}, {{2}, {}, {}});
  FakeHost host(store);
  SnapshotSender sender(&host, 1);
  sender.Start(0, 2, 1);
  sender.Tick();
  host.DoIo();
  CHECK(host.sent.empty());
  CHECK(host.ended.size() == 1);

  Write(store.get(), {10, 1});
  host.now_ms += 60'000;
  sender.Start(0, 2, 1);
  sender.Tick();
  host.DoIo();
  CHECK(host.sent.size() == 1);
}

}  // namespace
}  // namespace holdfast::engine
