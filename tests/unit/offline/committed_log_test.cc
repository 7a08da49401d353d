#include "offline/committed_log.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::offline {
namespace {

using storage::WalBatch;
using storage::WalKind;
using storage::WalWriter;

// Segments of some nodes, with a partition and the meta group.
class Logs {
 public:
  Logs() {
    REQUIRE(fs_.CreateDirectory("/logs").ok());
    manifest_.groups.resize(2);
  }

  // The node has these entries, whose payload says which one it is. `reset`: it got a snapshot
  // first.
  void Write(uint64_t node, std::vector<std::pair<uint64_t, uint64_t>> entries,
             uint64_t reset = 0) {
    const std::string directory = "/logs/" + std::to_string(node);
    storage::WalOptions options;
    options.segment_bytes = 300;  // some entries each
    auto writer = WalWriter::Create(&fs_, directory, {node, ++boot_, 0}, options, {});
    REQUIRE(writer.ok());
    WalBatch batch;
    if (reset != 0) batch.AddReset(0, 1, reset);
    for (const auto& [index, term] : entries) {
      batch.AddEntry(WalKind::kData, 0, term, index, Name(index, term));
      REQUIRE(writer.value()->Append(batch).ok());
      batch.Clear();
    }
    if (std::ranges::count(manifest_.nodes, node) == 0) manifest_.nodes.push_back(node);
  }
  // Nobody of the backup's cluster.
  void Expel(uint64_t node) { std::erase(manifest_.nodes, node); }

  // What follows entry `from`, as the log tells it.
  std::string Read(uint64_t from, bool* has_gap = nullptr) {
    const Result<CommittedLog> log = CommittedLog::Open(&fs_, {"/logs"}, manifest_);
    REQUIRE(log.status().message() == "");
    CommittedLog::Places places = {{0, {{from, 1}}}, {1, {}}};
    std::string names;
    const auto take = [&names](const storage::WalRecord& entry, CommittedLog::Progress*) {
      names.append(entry.payload).append(" ");
      return Status::Ok();
    };
    REQUIRE(log.value().Walk(&places, take).ok());
    if (has_gap != nullptr) *has_gap = places[0].has_gap;
    return names;
  }

  static std::string Name(uint64_t index, uint64_t term) {
    return std::to_string(index) + "/" + std::to_string(term);
  }

 private:
  storage::SimFileSystem fs_;
  backup::Manifest manifest_;
  uint64_t boot_ = 0;
};

TEST_CASE("entries that a later leader has replaced don't count") {
  Logs logs;
  logs.Write(1, {{1, 1}, {2, 1}, {3, 1}, {4, 1}, {3, 2}, {4, 2}});
  CHECK(logs.Read(0) == "1/1 2/1 3/2 4/2 ");
  CHECK(logs.Read(3) == "4/2 ");
  // What follows in the next start of the node.
  logs.Write(1, {{5, 3}});
  CHECK(logs.Read(3) == "4/2 5/3 ");
}

TEST_CASE("what one node never had committed shows in the log of another one") {
  Logs logs;
  logs.Write(1, {{1, 1}, {2, 1}, {3, 1}});
  CHECK(logs.Read(0) == "1/1 2/1 3/1 ");
  logs.Write(2, {{1, 1}, {2, 2}});
  CHECK(logs.Read(0) == "1/1 2/2 ");
}

TEST_CASE(
    "P01 entries stay that a leader has committed although an overruled one had replaced them") {
  Logs logs;
  logs.Write(2, {{1, 1}, {2, 2}, {3, 2}});
  SUBCASE("the leader's log shows it") { logs.Write(1, {{1, 1}, {2, 1}, {3, 1}, {4, 3}, {5, 3}}); }
  SUBCASE("the overruled one's own log shows it") {
    logs.Write(2, {{2, 1}, {3, 1}, {4, 3}, {5, 3}});
  }
  SUBCASE("a node that got the rest by a snapshot shows it") {
    logs.Write(1, {{1, 1}, {2, 1}, {3, 1}});
    logs.Write(3, {{4, 3}, {5, 3}}, /*reset=*/3);
  }
  CHECK(logs.Read(0) == "1/1 2/1 3/1 4/3 5/3 ");
}

TEST_CASE("what one node lacks comes from another one, whichever is read first") {
  for (const bool swap : {false, true}) {
    Logs logs;
    const uint64_t away = swap ? 2 : 1;
    logs.Write(away, {{1, 1}, {2, 1}});
    logs.Write(away, {{6, 1}, {7, 1}, {8, 1}}, /*reset=*/5);
    bool has_gap = false;
    CHECK(logs.Read(0, &has_gap) == "1/1 2/1 ");
    CHECK(has_gap);
    logs.Write(3 - away, {{2, 1}, {3, 1}, {4, 1}, {5, 1}, {6, 1}});
    CHECK(logs.Read(0, &has_gap) == "1/1 2/1 3/1 4/1 5/1 6/1 7/1 8/1 ");
    CHECK_FALSE(has_gap);
  }
}

TEST_CASE("the log of another cluster is left out") {
  Logs logs;
  logs.Write(1, {{1, 1}, {2, 1}});
  logs.Write(9, {{1, 5}, {2, 5}, {3, 5}});
  logs.Expel(9);
  CHECK(logs.Read(0) == "1/1 2/1 ");
}

}  // namespace
}  // namespace holdfast::offline
