#include "cluster/cut_positions.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/fields.h"
#include "cluster/meta/view.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::cluster {
namespace {

// For so long a leader hides commits at most, besides two round trips. It takes a few milliseconds,
// unless a node is gone or a script keeps a partition busy.
constexpr int64_t kHoldMs = 300;
// How often leaders are asked whether distributed transactions are still prepared.
constexpr int kCalmRounds = 50;
constexpr uint64_t kCalmPauseMs = 2;
// For so long after that no other one is prepared, besides two round trips.
constexpr int64_t kCalmMs = 100;
// Slower answers are taken for those of a busy leader, not of a distant one.
constexpr int64_t kLongestTripMs = 1000;
// For so long a deputy works on a query. Its answer is awaited for two of the longest trips more.
constexpr int64_t kDeputyMs = 3000;
// A deputy refuses queries while it has so many unanswered calls for each group.
constexpr size_t kMostCallsPerGroup = 4;

using engine::Task;
using MomentAnswers = std::vector<resp::Reply>;

// Sends CLUSTER MOMENT with these words to the leaders of all groups at once.
Task<MomentAnswers> AskForMoment(engine::InternalClient& asker, const PositionQuery& query,
                                 const std::vector<std::string>& words) {
  const engine::CommandTable& table = asker.core->engine().commands();
  const engine::Command& command = *table.FindSubcommand(*table.Find("cluster"), "moment");
  std::vector<Task<resp::Reply>> questions;
  for (const PositionQuery::Group& group : query.groups) {
    std::vector<std::string> request = {"CLUSTER", "MOMENT", std::to_string(group.id)};
    request.append_range(words);
    if (words[0] == "HOLD" && group.keeps_view) request.emplace_back("KEEP");
    questions.push_back(asker.AskOn(group.id, command, std::move(request)));
  }
  return engine::All(std::move(questions));
}

// Waits until no distributed transaction is prepared. Returns the shortest round trip to the
// leaders, in milliseconds. Nullopt: they haven't become calm.
Task<std::optional<int64_t>> AwaitCalm(engine::InternalClient& asker, const PositionQuery& query) {
  engine::Core& core = *asker.core;
  // A single node has no distance, however slowly its cores answer.
  const int64_t longest_ms = core.engine().in_cluster() ? kLongestTripMs : 0;
  int64_t trip_ms = 0;
  for (int round = 0; round < kCalmRounds && !core.draining(); ++round) {
    const int64_t calm_ms = kCalmMs + 2 * trip_ms;
    const int64_t asked_ms = core.clock().MonotonicMs();
    const MomentAnswers answers =
        co_await AskForMoment(asker, query, {"CALM", std::to_string(calm_ms)});
    trip_ms = std::min(core.clock().MonotonicMs() - asked_ms, round == 0 ? longest_ms : trip_ms);
    const bool is_calm = std::ranges::all_of(
        answers, [](const resp::Reply& one) { return !one.is_error() && one.integer == 0; });
    const bool lasts_until_hold = 2 * trip_ms <= calm_ms;
    if (is_calm && lasts_until_hold) co_return trip_ms;
    co_await engine::Sleep(core, kCalmPauseMs);
  }
  co_return std::nullopt;
}

CutPositions ReadPositions(const MomentAnswers& answers) {
  CutPositions positions;
  for (const resp::Reply& answer : answers) {
    if (answer.is_error()) return {};
    CutPosition& position = positions.emplace_back();
    position.index = static_cast<uint64_t>(answer.elements[0].integer);
    position.term = static_cast<uint64_t>(answer.elements[1].integer);
    if (answer.elements.size() > 2) (void)ParseId(answer.elements[2].string, &position.keeper);
  }
  return positions;
}

Task<CutPositions> HoldAndRelease(engine::InternalClient& asker, const PositionQuery& query,
                                  int64_t hold_ms) {
  const std::string holder = std::to_string(query.holder);
  const CutPositions positions =
      ReadPositions(co_await AskForMoment(asker, query, {"HOLD", holder, std::to_string(hold_ms)}));
  if (!query.holds_commits) co_return positions;
  // Also after a failure, so that no write waits for the end of kHoldMs.
  const MomentAnswers releases = co_await AskForMoment(asker, query, {"RELEASE", holder});
  // Otherwise a client may have heard of a commit before all positions were known.
  const bool have_held = std::ranges::all_of(
      releases, [](const resp::Reply& one) { return !one.is_error() && one.integer != 0; });
  co_return have_held ? positions : CutPositions();
}

template <typename Fields>
Status ReadWholeItem(std::string_view bytes, Fields* fields) {
  ByteReader in(bytes);
  if (ReadFields(&in, fields) && in.empty()) return Status::Ok();
  return Status::Corruption("a message about the positions of a cut is damaged");
}

}  // namespace

Task<CutPositions> FindPositions(engine::InternalClient& asker, PositionQuery query) {
  CHECK(!query.groups.empty());
  if (!query.holds_commits) co_return co_await HoldAndRelease(asker, query, /*hold_ms=*/0);
  const std::optional<int64_t> trip_ms = co_await AwaitCalm(asker, query);
  if (!trip_ms.has_value()) co_return CutPositions();
  const int64_t hold_ms = kHoldMs + 2 * *trip_ms;
  // The leaders that have answered let go by then. While one is busy, stores have to go on.
  const auto limit_ms = static_cast<uint64_t>(hold_ms + *trip_ms);
  const std::optional<CutPositions> positions =
      co_await engine::Within(*asker.core, limit_ms, HoldAndRelease(asker, query, hold_ms));
  co_return positions.value_or(CutPositions());
}

void CutDeputy::Ask(raft::NodeId node, const PositionQuery& query,
                    std::function<void(CutPositions)> done) {
  std::string bytes;
  AppendFields(&bytes, query);
  questions_[query.holder] = {query.groups.size(), std::move(done)};
  const bool is_sent = core_->transport()->Send(node, transport::ItemKind::kAskPositions, bytes);
  core_->RunAfter(is_sent ? kDeputyMs + 2 * kLongestTripMs : 0,
                  [this, holder = query.holder] { Finish(holder, {}); });
}

Status CutDeputy::OnItem(const transport::PeerLink& link, transport::ItemKind kind,
                         std::string_view bytes) {
  if (kind == transport::ItemKind::kAskPositions) {
    PositionQuery query;
    RETURN_IF_ERROR(ReadWholeItem(bytes, &query));
    core_->Spawn(Answer(link.node(), std::move(query)));
    return Status::Ok();
  }
  std::pair<uint64_t, CutPositions> answer;
  RETURN_IF_ERROR(ReadWholeItem(bytes, &answer));
  Finish(answer.first, std::move(answer.second));
  return Status::Ok();
}

Task<> CutDeputy::Answer(raft::NodeId node, PositionQuery query) {
  // One of the two nodes may not have heard of a split yet.
  const bool has_same_groups =
      std::ranges::equal(query.groups, core_->engine().map().groups(), {},
                         &PositionQuery::Group::id, &engine::SlotMap::Row::id);
  const bool has_room = asker_.pending() < kMostCallsPerGroup * query.groups.size();
  std::optional<CutPositions> positions;
  if (has_same_groups && has_room) {
    positions = co_await engine::Within(*core_, kDeputyMs, FindPositions(asker_, query));
  }
  std::string bytes;
  AppendFields(&bytes, std::pair(query.holder, positions.value_or(CutPositions())));
  core_->transport()->Send(node, transport::ItemKind::kPositions, bytes);
}

void CutDeputy::Finish(uint64_t holder, CutPositions positions) {
  const auto question = questions_.extract(holder);
  if (question.empty()) return;
  if (positions.size() != question.mapped().groups) positions.clear();
  question.mapped().done(std::move(positions));
}

}  // namespace holdfast::cluster
