#include <algorithm>

#include "base/protocol.h"
#include "cluster/members/reconcile.h"
#include "cluster/meta/settings.h"
#include "cluster/placement/planner.h"
#include "cluster/standby/roles.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::cluster {
namespace {

// Nodes from 1 on, with a letter for each one's zone. The first three vote, and "w" stands by.
struct TwoRegions {
  using Nodes = std::vector<raft::NodeId>;
  const engine::SlotMap map = engine::SlotMap::Founded(6);
  View view;
  Plans& plans = view.plans;
  Circumstances now{.factor = 5};

  explicit TwoRegions(std::string_view zones = "eeewww") {
    for (raft::NodeId id = 1; id <= zones.size(); ++id) {
      view.nodes[id] = {NodeState::kMember, "a" + std::to_string(id) + ":1", ""};
      plans.reports[id].zone = zones.substr(id - 1, 1);
    }
    for (const uint32_t id : map.group_ids()) view.partitions[id] = {5, {1, 2, 3}, {}, {}};
    Set("standby-zones", "w");
  }
  void Set(std::string_view option, std::string_view value) {
    TakeRole(SettingKey(option), EncodeSetting(value), &plans.roles);
  }
  bool PlanOnce() {
    const PlaceRecords records = NextPlans(view, map, now);
    for (const auto& [name, value] : records) REQUIRE(plans.Take(name, value).ok());
    return !records.empty();
  }
  void Settle() {
    for (int round = 0; PlanOnce() || round == 0; ++round) {
      REQUIRE(round < 100);
      for (const auto& [id, plan] : plans.of_partitions) {
        if (!plan.voters.empty())
          view.partitions[id] = {5, plan.voters, plan.standbys, plan.standbys};
      }
    }
  }
  // In partition 0, whose members have all caught up.
  PeerStatusOf StatusAt(raft::NodeId leader) const {
    return [this, leader](raft::NodeId id) -> std::optional<raft::PeerStatus> {
      if (id == leader || !view.RecordOf(0).Has(id)) return std::nullopt;
      return raft::PeerStatus{.match = id, .active = true, .promotable = true};
    };
  }
  raft::Membership Members() const {
    return {view.RecordOf(0).voters, {}, view.RecordOf(0).learners};
  }
  ReconcileStep Step(raft::NodeId leader) const {
    return NextPlannedStep(leader, 0, map, Members(), view, StatusAt(leader));
  }
};

TEST_CASE("a plan without standbys has the bytes of release 0.3.0") {
  CHECK(PlaceValue(Plan{{1, 2}, 2}) == "\1\2\1\2\2");
  Plans plans;
  const Plan plan{{1, 2}, 2, {3, 4}};
  CHECK((plans.Take(PlanKey(0), PlaceValue(plan)).ok() && plans.Of(0) == plan));
  CHECK(!plans.Take(PlanKey(0), PlaceValue(Plan{{1}, 1, {4, 3}})).ok());
  CHECK(!plans.Take(PlanKey(0), "\2\2\1\2\2").ok());
}

TEST_CASE_FIXTURE(TwoRegions, "no standby gets a vote, even in place of a lost voter") {
  SUBCASE("all are up") {}
  SUBCASE("without rebalance") { now.rebalance = false; }
  SUBCASE("with a factor of all") { now.factor = SIZE_MAX; }
  SUBCASE("a voter is gone") { now.absent[1] = PlacementNode::State::kGone; }
  SUBCASE("a standby gathers") { plans.gathering = {4, {0, 1}}; }
  CHECK(HasMovesLeft(view, map, now));
  Settle();
  for (const uint32_t id : map.group_ids()) CHECK(plans.Of(id).voters == Nodes{1, 2, 3});
  CHECK((plans.Of(0).standbys == Nodes{4, 5, 6} && Step(2).nothing()));
  CHECK(!HasMovesLeft(view, map, now));
}

TEST_CASE_FIXTURE(TwoRegions, "the steps of a switch keep all copies, and three votes") {
  Settle();
  Set("standby-zones", "e");
  PlanOnce();
  for (const uint32_t id : map.partition_ids()) CHECK(plans.Of(id).leader == plans.Of(0).leader);
  raft::NodeId leader = 1;
  for (int count = 0; !Step(leader).nothing(); ++count) {
    REQUIRE(count < 10);
    const ReconcileStep step = Step(leader);
    if (!step.change.has_value()) {
      leader = step.transfer_to;
      continue;
    }
    const auto& [voters, learners] = *step.change;
    CHECK((voters.size() >= 3 && voters.size() + learners.size() == 6));
    view.partitions[0] = {5, voters, learners, learners};
  }
  CHECK((Members() == raft::Membership{{4, 5, 6}, {}, {1, 2, 3}} && leader > 3));
  CHECK(plans.Of(map.meta().id).voters == Nodes{4, 5, 6});
}

TEST_CASE("standbys share the partitions, and a switch copies none") {
  TwoRegions regions("eeeeeewwwwww");
  regions.now = {.factor = 3};
  regions.Settle();
  const Plans before = regions.plans;
  regions.Set("standby-zones", "e");
  regions.Settle();
  std::map<raft::NodeId, int> copies;
  for (const uint32_t id : regions.map.partition_ids()) {
    CHECK(regions.plans.Of(id).voters == before.Of(id).standbys);
    CHECK(regions.plans.Of(id).standbys == before.Of(id).voters);
    for (const raft::NodeId node : before.Of(id).standbys) ++copies[node];
  }
  for (raft::NodeId id = 7; id <= 12; ++id) CHECK(copies[id] == 3);
}

TEST_CASE_FIXTURE(TwoRegions, "a standby's copy stays until the one that replaces it is complete") {
  Set("standby-copies", "1");
  Settle();
  const raft::NodeId old = plans.Of(0).standbys.at(0);
  view.nodes[old].state = NodeState::kLeaving;
  PlanOnce();
  const Nodes next = plans.Of(0).standbys;
  view.partitions[0].learners = Step(1).change.value_or(raft::ChangeMembership()).learners;
  CHECK((view.RecordOf(0).learners.size() == 2 && Step(1).nothing()));
  view.partitions[0].ready = view.RecordOf(0).learners;
  CHECK(Step(1).change.value_or(raft::ChangeMembership()).learners == next);
}

TEST_CASE_FIXTURE(TwoRegions, "standbys that vote, as after a recovery, are demoted") {
  for (const uint32_t id : map.group_ids()) view.partitions[id].voters = {1, 4, 5, 6};
  Settle();
  for (const uint32_t id : map.group_ids()) CHECK(plans.Of(id).voters == Nodes{1, 2, 3});
}

TEST_CASE("a voter that becomes a standby has both roles until another node can take its vote") {
  TwoRegions regions("eewe");
  regions.now.absent[4] = PlacementNode::State::kAway;
  regions.Settle();
  CHECK(regions.plans.Of(0).voters == TwoRegions::Nodes{1, 2, 3});
  CHECK(regions.plans.Of(0).standbys == TwoRegions::Nodes{3});
  regions.now.absent.clear();
  regions.Settle();
  CHECK(regions.plans.Of(0).voters == TwoRegions::Nodes{1, 2, 4});
  CHECK(regions.plans.Of(0).standbys == TwoRegions::Nodes{3});
}

TEST_CASE("nodes keep their votes while all of them are in standby zones") {
  TwoRegions regions("www");
  regions.Settle();
  CHECK((regions.plans.Of(0).voters.size() == 3 && regions.plans.Of(0).standbys.empty()));
}

TEST_CASE_FIXTURE(TwoRegions, "a switch waits for standbys that lag, or lack a copy") {
  const auto why = [this] {
    return WhyNotRoles(view, map, {{"e"}}, [](raft::NodeId) { return true; });
  };
  PlanOnce();
  CHECK(why().find("is still getting its copies") != std::string::npos);
  Settle();
  CHECK(why().empty());
  plans.lagging[5] = 1;
  CHECK(why().find("a5:1 would vote, and lags") != std::string::npos);
}

TEST_CASE("a node of no-leader-zones leads only when no other one is up") {
  TwoRegions regions("abcw");
  regions.Set("no-leader-zones", "a c");
  CHECK(Successor(regions.Members(), regions.view, regions.StatusAt(1)) == 2);
  CHECK(Successor(regions.Members(), regions.view, regions.StatusAt(2)) == 3);
  CHECK(PlannedLeader(3, 0, regions.Members(), regions.view, regions.StatusAt(3)) == 2);
  regions.Settle();
  for (const uint32_t id : regions.map.partition_ids()) CHECK(regions.plans.Of(id).leader == 2);
  regions.now.absent[2] = PlacementNode::State::kAway;
  regions.Settle();
  CHECK(Contains({1, 3}, regions.plans.Of(0).leader));
}

}  // namespace
}  // namespace holdfast::cluster
