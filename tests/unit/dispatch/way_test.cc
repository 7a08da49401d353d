#include "dispatch/way.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

bool SendsNothing(Client*, const Command&, Args) { return false; }

// Rows like those of these commands.
const Command kGet{.flags = kReadonly, .route = Route::kKeys};
const Command kSet{.flags = kWrite, .route = Route::kKeys};
const Command kRename = kSet;
const Command kMget{.flags = kReadonly, .route = Route::kMultiPartition};
const Command kMset{.flags = kWrite, .route = Route::kMultiPartition};
const Command kXread{.flags = kReadonly | kBlocking, .route = Route::kKeys};
const Command kLockinfo{.flags = kReadonly, .route = Route::kKeys, .acl = kAclLock};
const Command kInternalRead{.flags = kReadonly | kInternal, .route = Route::kKeys};
const Command kEval{.flags = kMayReplicate, .route = Route::kKeys, .acl = kAclScripting};
const Command kScriptKill{.route = Route::kEveryPartition, .acl = kAclScripting};
const Command kDbsize{.flags = kReadonly, .route = Route::kEveryPartition};
const Command kKeys{.flags = kReadonly, .traits = kRunsApart, .route = Route::kEveryPartition};
const Command kFlushall{.flags = kWrite, .route = Route::kEveryPartition};
const Command kScan{.flags = kReadonly, .route = Route::kByCursor};
const Command kSearch{.flags = kReadonly, .route = Route::kKeys, .send = SendsNothing};
const Command kPing{};
constexpr const Command* kExec = nullptr;

// What differs from a request with one key, of an idle connection.
enum RequestCase : unsigned {
  kPlain = 0,
  kNoPartition = 1u << 0,
  kPinned = 1u << 1,
  kTwoKeys = 1u << 2,
  kAnyKey = 1u << 3,
  kOnce = 1u << 4,
  kStreamEnds = 1u << 5,
  kOwnThread = 1u << 6,
  kPermit = 1u << 7,
  kBehindSeries = 1u << 8,
  kBehindRequest = 1u << 9,  // which may not have run
  kBehindReply = 1u << 10,   // whose request has run
  kSimple = 1u << 11,
};

RequestFacts MakeRequest(const Command* command, unsigned with) {
  const auto has = [with](unsigned some) { return (with & some) != 0; };
  return {.command = command,
          .needs_no_partition = has(kNoPartition),
          .is_pinned = has(kPinned),
          .key_partitions = has(kTwoKeys) ? 2u : 1u,
          .any_key = has(kAnyKey),
          .has_once = has(kOnce),
          .is_simple = has(kSimple),
          .needs_stream_ends = has(kStreamEnds),
          .needs_own_thread = has(kOwnThread),
          .has_permit = has(kPermit),
          .turn = has(kBehindSeries) ? Turn::kQueues : Turn::kNow,
          .open_replies = has(kBehindRequest | kBehindReply),
          .pending_requests = has(kBehindRequest)};
}

// What differs from a node of an upgraded cluster that leads everything, on the client's core.
enum NodeCase : unsigned {
  kLeader = 0,
  kAlone = 1u << 0,
  kOtherCore = 1u << 1,
  kFollower = 1u << 2,
  kNoCopy = 1u << 3,
  kLocalReads = 1u << 4,
  kBusyLane = 1u << 5,
  kOfMeta = 1u << 6,
  kReplaced = 1u << 7,
};

NodeFacts MakeNode(unsigned with) {
  const auto has = [with](unsigned some) { return (with & some) != 0; };
  const bool leads = !has(kFollower | kNoCopy | kReplaced);
  return {.in_cluster = !has(kAlone),
          .reads_locally = has(kLocalReads),
          .is_meta = has(kOfMeta),
          .is_replaced = has(kReplaced),
          .is_on_this_core = !has(kOtherCore),
          .leads = leads,
          .has_copy = !has(kNoCopy),
          .has_busy_lane = has(kBusyLane),
          .leads_all_alike = leads,
          .follows_all = has(kFollower)};
}

struct WayRow {
  const Command* command;
  unsigned request;
  unsigned node;
  Way way;
  std::optional<Way> after_failure = {};  // for the ways that may fail
};

const WayRow kWayRows[] = {
    // Without a partition, and by steps of its own.
    {&kPing, kNoPartition, kLeader, Way::kSession},
    {&kGet, kNoPartition, kFollower, Way::kSession},
    {kExec, kNoPartition, kFollower, Way::kSession},
    {&kSearch, kPlain, kLeader, Way::kOwnSteps, Way::kHere},
    {&kSearch, kAnyKey, kFollower, Way::kOwnSteps, Way::kMultiPartition},
    {&kSearch, kPinned, kLeader, Way::kHere, Way::kRouted},

    // One partition, led by this node.
    {&kSet, kPlain, kAlone, Way::kHere, Way::kRouted},
    {&kSet, kBehindRequest | kOwnThread, kLeader, Way::kHere, Way::kRouted},
    {&kSet, kBehindSeries, kLeader, Way::kRouted},
    {&kSet, kPlain, kBusyLane, Way::kRouted},
    {&kSet, kPlain, kOtherCore, Way::kLockedCore, Way::kRouted},
    {&kSet, kBehindReply, kOtherCore | kBusyLane, Way::kLockedCore, Way::kRouted},
    {&kSet, kBehindRequest, kOtherCore, Way::kRouted},
    {&kEval, kOwnThread, kOtherCore, Way::kRouted},
    {&kXread, kPlain, kLeader, Way::kHere, Way::kRouted},
    {&kXread, kStreamEnds, kLeader, Way::kRouted},
    {&kXread, kStreamEnds, kOtherCore, Way::kRouted},
    {&kGet, kPermit, kBusyLane, Way::kRouted},

    // Simple requests.
    {&kSet, kSimple, kLeader, Way::kTogether, Way::kRouted},
    {&kSet, kSimple | kBehindReply, kOtherCore, Way::kTogether, Way::kRouted},
    {&kSet, kSimple | kBehindRequest, kOtherCore, Way::kRouted},
    {&kSet, kSimple, kBusyLane, Way::kRouted},
    {&kGet, kSimple | kPermit, kFollower, Way::kFollowerRead},
    {&kSearch, kSimple, kLeader, Way::kOwnSteps},

    // One partition, led by another node.
    {&kGet, kPlain, kFollower, Way::kRouted},
    {&kGet, kPermit, kFollower, Way::kFollowerRead, Way::kRouted},
    {&kEval, kPermit, kFollower | kOtherCore, Way::kFollowerRead, Way::kRouted},
    {&kGet, kPermit, kNoCopy, Way::kRouted},
    {&kGet, kPlain, kFollower | kLocalReads | kOtherCore, Way::kFollowerRead, Way::kRouted},
    {&kGet, kBehindReply, kFollower | kLocalReads, Way::kRouted},
    {&kGet, kPinned, kFollower | kLocalReads | kOfMeta, Way::kRouted},
    {&kSet, kPlain, kFollower | kLocalReads, Way::kRouted},
    {&kXread, kPlain, kFollower | kLocalReads, Way::kRouted},
    {&kLockinfo, kPlain, kFollower | kLocalReads, Way::kRouted},
    {&kInternalRead, kPlain, kFollower | kLocalReads, Way::kRouted},
    {&kSet, kPlain, kReplaced, Way::kRouted},

    // Keys in several partitions.
    {&kMget, kTwoKeys, kLeader, Way::kMultiPartition},
    {&kMget, kTwoKeys | kPermit, kFollower, Way::kMultiPartition},
    {&kMget, kTwoKeys, kFollower | kLocalReads, Way::kCopies, Way::kMultiPartition},
    {&kMget, kTwoKeys, kNoCopy | kLocalReads, Way::kMultiPartition},
    {&kMget, kTwoKeys | kBehindReply, kFollower | kLocalReads, Way::kMultiPartition},
    {&kMget, kTwoKeys | kOnce, kFollower | kLocalReads, Way::kMultiPartition},
    {&kGet, kTwoKeys, kFollower | kLocalReads, Way::kMultiPartition},
    {&kMset, kTwoKeys, kFollower | kLocalReads, Way::kMultiPartition},
    {&kEval, kAnyKey, kLeader, Way::kMultiPartition},

    // The whole keyspace.
    {&kDbsize, kAnyKey, kAlone, Way::kMultiPartition},
    {&kDbsize, kAnyKey, kLeader, Way::kMultiPartition},
    {&kDbsize, kAnyKey, kFollower, Way::kEachPartition},
    {&kDbsize, kPlain, kLeader, Way::kHere, Way::kRouted},
    {&kFlushall, kAnyKey, kFollower, Way::kMultiPartition},
    {&kKeys, kAnyKey, kAlone, Way::kEachPartition},
    {&kScan, kAnyKey, kAlone, Way::kEachPartition},
    {&kScriptKill, kAnyKey, kAlone, Way::kEachPartition},

    // EXEC and WATCH.
    {kExec, kPlain, kLeader, Way::kHere, Way::kRouted},
    {kExec, kPlain, kOtherCore, Way::kLockedCore, Way::kRouted},
    {kExec, kPlain, kFollower | kLocalReads, Way::kRouted},
    {kExec, kPermit, kFollower, Way::kFollowerRead, Way::kRouted},
    {kExec, kTwoKeys, kFollower | kLocalReads, Way::kMultiPartition},
    {kExec, kAnyKey, kLeader, Way::kMultiPartition},
    {kExec, kPlain, kReplaced, Way::kMultiPartition},
    {kExec, kPinned | kOwnThread, kLeader, Way::kHere, Way::kRouted},
    {kExec, kPinned | kOwnThread, kOtherCore, Way::kRouted},
    {kExec, kPinned | kOwnThread, kReplaced, Way::kRouted},

    // The node's own calls.
    {&kPing, kPinned, kFollower | kOfMeta, Way::kRouted},
    {&kSet, kPinned | kAnyKey, kFollower, Way::kMultiPartition},
};

TEST_CASE("the way of each kind of request, and the next one when that fails") {
  for (const WayRow& row : kWayRows) {
    INFO("row ", &row - kWayRows);
    const RequestFacts request = MakeRequest(row.command, row.request);
    const NodeFacts node = MakeNode(row.node);
    CHECK(ChooseWay(request, node) == row.way);
    if (row.after_failure.has_value()) {
      CHECK(ChooseWay(request, node, row.way) == *row.after_failure);
    }
  }
}

TEST_CASE("a way that has failed is followed by a later one, whatever the facts are by then") {
  constexpr Way kMayFail[] = {Way::kOwnSteps, Way::kCopies, Way::kTogether, Way::kHere,
                              Way::kLockedCore};
  size_t earlier_ways = 0;
  for (const WayRow& row : kWayRows) {
    if ((row.request & kNoPartition) != 0) continue;
    const RequestFacts request = MakeRequest(row.command, row.request);
    for (unsigned with = 0; with < 2 * kReplaced; ++with) {
      for (const Way failed : kMayFail) {
        if (ChooseWay(request, MakeNode(with), failed) <= failed) ++earlier_ways;
      }
    }
  }
  CHECK(earlier_ways == 0);
}

}  // namespace
}  // namespace holdfast::engine
