#include "cluster/placement/planner.h"

#include <doctest/doctest.h>

#include "base/protocol.h"
#include "base/rng.h"
#include "cluster/members/reconcile.h"
#include "cluster/placement/spread_trial.h"

namespace holdfast::cluster {
namespace {

// Some partitions and the meta group, which nodes 1, 2 and 3 have.
struct Planned {
  using Nodes = std::vector<raft::NodeId>;
  const engine::SlotMap map;
  View view;
  Circumstances now{.factor = 3};

  explicit Planned(uint32_t partitions = 2) : map(engine::SlotMap::Founded(partitions)) {
    for (const raft::NodeId id : {1, 2, 3}) Add(id);
    for (const uint32_t id : map.group_ids()) view.partitions[id] = {5, {1, 2, 3}, {}, {}};
  }
  void Add(raft::NodeId id) {
    view.nodes[id] = {NodeState::kMember, "a" + std::to_string(id) + ":1", ""};
    view.plans.reports[id] = {};
  }
  // Until nothing is left to plan. Whether there was something.
  bool Settle() {
    const PlaceRecords records = NextPlans(view, map, now);
    for (const auto& [name, value] : records) REQUIRE(view.plans.Take(name, value).ok());
    for (const auto& [id, plan] : view.plans.of_partitions) {
      if (!plan.voters.empty()) view.partitions[id].voters = plan.voters;
    }
    if (!records.empty()) Settle();
    return !records.empty();
  }
  // That of leader 1, to whom all have caught up but `behind`.
  ReconcileStep Step(const raft::Membership& members, raft::NodeId behind = raft::kNoNode) const {
    return NextPlannedStep(1, 0, map, members, view, [behind](raft::NodeId id) {
      return id == 1 ? std::nullopt
                     : std::optional(raft::PeerStatus{.active = true, .promotable = id != behind});
    });
  }
};

TEST_CASE("an older cluster keeps everything everywhere until its factor is set") {
  View view;
  CHECK((FactorOf(view, 0) == SIZE_MAX && FactorOf(view, 3) == 3));
  view.plans.is_new = true;
  CHECK(FactorOf(view, 0) == 5);
}

TEST_CASE(
    "nothing is planned until there are more nodes than copies, nor when there are fewer again") {
  Planned planned;
  CHECK(!planned.Settle());
  planned.Add(4);
  planned.view.nodes[4].cluster_address = "a3:1";
  CHECK(!planned.Settle());
  planned.Add(4);
  CHECK((planned.Settle() && planned.view.plans.has_places()));
  CHECK(planned.view.RecordOf(2).voters.size() == 4);
  planned.view.nodes[1].state = NodeState::kLeaving;
  CHECK((planned.Settle() && planned.view.plans.Of(0).voters == Planned::Nodes{2, 3, 4}));
  planned.view.nodes[1].state = NodeState::kRemoved;
  CHECK((planned.Settle() && planned.view.plans.of_partitions.empty()));
  CHECK(!planned.view.plans.reports.contains(1));
}

TEST_CASE("the plan of a parent doesn't say whether partitions have places") {
  Planned planned;
  planned.view.plans.of_partitions[7] = {{1, 2, 3}};
  REQUIRE(NextPlans(planned.view, planned.map, planned.now).size() == 1);
  CHECK((planned.Settle() && !planned.view.plans.has_places()));
  planned.Add(4);
  planned.view.plans.of_partitions[7] = {{}, 1};
  CHECK((planned.Settle() && !planned.view.plans.of_partitions.contains(7)));
}

TEST_CASE("a node whose disk is full leads only where no majority has room") {
  Planned planned;
  planned.Add(4);
  planned.Settle();
  Plans& plans = planned.view.plans;
  const raft::NodeId full = plans.Of(0).leader;
  plans.reports.at(full).room = 0;
  planned.Settle();
  CHECK((plans.Of(0).leader != full && plans.Of(0).leader != raft::kNoNode));
  CHECK(Contains(plans.Of(0).voters, full));
  for (auto& [id, report] : plans.reports) report.room = 0;
  planned.Settle();
  CHECK(plans.Of(0).leader != raft::kNoNode);
}

TEST_CASE("a node whose disk is full or hangs gets a copy only when no other one can") {
  Planned planned;
  Plans& plans = planned.view.plans;
  const auto has_some = [&plans] {
    return Contains(plans.Of(0).voters, 4) || Contains(plans.Of(1).voters, 4);
  };
  planned.now.factor = 2;
  planned.Add(4);
  SUBCASE("full") { plans.reports.at(4).room = 0; }
  SUBCASE("hangs") { plans.hanging[4] = 1; }
  planned.Settle();
  CHECK_FALSE(has_some());
  planned.now.absent[1] = PlacementNode::State::kGone;
  planned.Settle();
  CHECK_FALSE(has_some());
  planned.now.absent[2] = PlacementNode::State::kGone;
  planned.Settle();
  CHECK(has_some());
}

TEST_CASE("seven nodes vote in the meta group") {
  Planned planned;
  for (raft::NodeId id = 4; id <= 9; ++id) planned.Add(id);
  planned.Settle();
  CHECK(planned.view.RecordOf(2).voters.size() == kMostMetaVoters);
}

TEST_CASE("no zone has half of the meta group's voters") {
  for (const std::string_view zones : {"aabc", "aaabc", "aaaaabc", "aaaabbbbcccc"}) {
    Planned planned;
    planned.now.rebalance = false;
    for (raft::NodeId id = 1; id <= zones.size(); ++id) {
      planned.Add(id);
      planned.view.plans.reports[id].zone = zones.substr(id - 1, 1);
      planned.Settle();
    }
    const Planned::Nodes& voters = planned.view.RecordOf(2).voters;
    std::map<char, size_t> in_zone;
    for (const raft::NodeId id : voters) ++in_zone[zones[id - 1]];
    for (const auto& zone : in_zone) CHECK(2 * zone.second < voters.size());
  }
}

TEST_CASE("a node that hasn't told its zone costs the meta group no voters") {
  Planned planned;
  for (raft::NodeId id = 1; id <= 6; ++id) {
    planned.Add(id);
    planned.view.plans.reports[id].zone = id == 6 ? "b" : "a";
  }
  planned.Settle();
  planned.Add(7);
  planned.view.plans.reports.erase(7);
  planned.Settle();
  CHECK(planned.view.RecordOf(2).voters.size() == 6);
}

TEST_CASE("a busy node gives leaders away, unless its requests would be distributed") {
  Planned planned;
  NodeReport& report = planned.view.plans.reports[1];
  report = {.weight = 1, .zone = {}, .busy = 90, .multi_partition = 30};
  CHECK(!planned.Settle());
  report.multi_partition = 1;
  CHECK(!planned.Settle());
  report.multi_partition = 0;
  CHECK((planned.Settle() && planned.view.plans.Of(0).leader != planned.view.plans.Of(1).leader));
  report.busy = 55;
  CHECK(!planned.Settle());
  report.busy = 40;
  CHECK((planned.Settle() && planned.view.plans.of_partitions.empty()));
}

TEST_CASE("leaders go back to where they were if the cluster has become slower") {
  Planned planned;
  SpreadTrial trial;
  const auto note = [&](int64_t now_ms, uint64_t rate, raft::NodeId leader) {
    trial.Note({planned.view.plans.apart, rate, {{0, leader}, {1, leader}}}, now_ms, 100);
    planned.now.taken_back = trial.taken_back();
    planned.Settle();
    return planned.view.plans.apart;
  };
  planned.view.plans.reports[3].busy = 90;
  CHECK(note(0, 1000, 3));
  CHECK(note(10, 100, 1));  // a dip while they move
  SUBCASE("as fast") {
    CHECK(note(110, 990, 1));
    CHECK(note(500, 600, 1));
  }
  SUBCASE("slower") {
    CHECK(!note(110, 900, 1));
    CHECK((planned.view.plans.Of(0).leader == 3 && planned.view.plans.Of(1).leader == 3));
    CHECK(!note(6100, 1000, 3));
    CHECK(note(6110, 1000, 3));
  }
  SUBCASE("the load has ended") {
    CHECK(!note(110, 0, 1));
    trial.Note({.is_calm = true}, 200, 100);
    CHECK(note(300, 1000, 3));
  }
}

TEST_CASE("partitions that are used together get the same voters and leader, if shares allow it") {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    Planned planned(24);
    Plans& plans = planned.view.plans;
    const auto first = static_cast<uint32_t>(rng.Below(10));
    const uint32_t last = first + (seed % 4 == 0 ? 13 : 1 + static_cast<uint32_t>(rng.Below(3)));
    const uint64_t used_from = 4 + rng.Below(4);
    plans.reports[1].busy = 90;
    for (raft::NodeId id = 4; id <= 7; ++id) {
      for (uint32_t p = first; p < last && id == used_from; ++p) plans.pairs[PairOf(p, p + 1)] = 1;
      if (id < 7) planned.Add(id);
      planned.Settle();
    }
    std::map<raft::NodeId, int> copies;
    bool is_together = true;
    for (const uint32_t p : planned.map.partition_ids()) {
      for (const raft::NodeId id : plans.Of(p).voters) ++copies[id];
      if (p > first && p <= last) is_together &= plans.Of(p) == plans.Of(first);
    }
    CHECK(is_together == (seed % 4 != 0));
    for (raft::NodeId id = 1; id <= 6; ++id) CHECK(copies[id] == 12);
  }
}

TEST_CASE("moves are left until the last one is done, also between two of them") {
  Planned planned(8);
  const auto has_moves = [&] { return HasMovesLeft(planned.view, planned.map, planned.now); };
  CHECK(!has_moves());
  planned.Add(4);
  for (int moves = 0; moves < 6; ++moves) {
    CHECK(has_moves());
    for (const auto& [name, value] : NextPlans(planned.view, planned.map, planned.now)) {
      REQUIRE(planned.view.plans.Take(name, value).ok());
    }
    CHECK(has_moves());
    for (auto& [id, record] : planned.view.partitions)
      record.voters = planned.view.plans.Of(id).voters;
  }
  CHECK(!has_moves());
  planned.view.nodes[1].state = NodeState::kLeaving;
  planned.Settle();
  CHECK(has_moves());
}

TEST_CASE("a move is a learner, then one joint change; a leader hands over first") {
  using Nodes = Planned::Nodes;
  Planned planned;
  planned.Add(4);
  planned.view.plans.of_partitions[0].voters = {1, 2, 4};
  CHECK(planned.Step({{1, 2, 3}, {}, {}}).change->learners == Nodes{4});
  CHECK(planned.Step({{1, 2, 3}, {}, {4}}, /*behind=*/4).nothing());
  CHECK(planned.Step({{1, 2, 3}, {}, {4}}).change->voters == Nodes{1, 2, 4});
  planned.view.plans.borrowed[3] = {0};
  CHECK(planned.Step({{1, 2, 3}, {}, {4}}).change->learners == Nodes{3});
  planned.view.plans.of_partitions[0].voters = {2, 3, 4};
  CHECK(planned.Step({{1, 2, 3}, {}, {4}}).change->voters == Nodes{1, 2, 3, 4});
  CHECK(planned.Step({{1, 2, 3, 4}, {}, {}}, /*behind=*/2).transfer_to == 3);
}

TEST_CASE("a copy goes when its node is neither a member nor to become one") {
  Planned planned;
  planned.Add(4);
  Plans& plans = planned.view.plans;
  CHECK(RemovedAt(4, 0, planned.view) == 0);
  plans.of_partitions[0].voters = {1, 2, 3};
  CHECK((RemovedAt(4, 0, planned.view) == 5 && RemovedAt(3, 0, planned.view) == 0));
  plans.gathering = {4, {0}};
  CHECK((RemovedAt(4, 0, planned.view) == 0 && plans.Of(0) == Plan{{1, 2, 3, 4}, 4}));
}

TEST_CASE("records of plans that make no sense are refused") {
  Plans plans;
  CHECK(!plans.Take(PlanKey(0), PlaceValue(Plan{{2, 1}, 0})).ok());
  CHECK(!plans.Take(ReportKey(1), PlaceValue(NodeReport{0, "", 0, 0})).ok());
  CHECK(!plans.Take("place/plan/x", PlaceValue(Plan())).ok());
  CHECK(!plans.Take(BytesKey(0), PlaceValue(uint64_t{1}) + "x").ok());
  CHECK(plans.Take("place/of a later version", "x").ok());
}

}  // namespace
}  // namespace holdfast::cluster
