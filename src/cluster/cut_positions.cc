#include "cluster/cut_positions.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/fields.h"
#include "base/protocol.h"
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

class PositionSearch : public std::enable_shared_from_this<PositionSearch> {
 public:
  PositionSearch(engine::InternalClient* asker, PositionQuery query,
                 std::function<bool()> is_wanted, std::function<void(CutPositions)> done)
      : asker_(asker),
        core_(asker->core),
        query_(std::move(query)),
        is_wanted_(std::move(is_wanted)),
        done_(std::move(done)) {}

  void Begin() {
    const bool calms = query_.holds_commits && core_->AllRead(kProtocolWithDistributedTxns);
    calms ? Calm() : Hold();
  }

 private:
  using Answers = std::vector<resp::Reply>;
  using Step = void (PositionSearch::*)(const Answers&);

  // Asks the leaders of all groups at once. `next` runs when all have answered.
  void AskAll(const std::vector<std::string>& words, Step next) {
    if (!is_wanted_()) return Finish({});
    const engine::CommandTable& table = core_->engine().commands();
    const engine::Command& command = *table.FindSubcommand(*table.Find("cluster"), "moment");
    const auto answers = std::make_shared<Answers>();
    asked_ms_ = core_->clock().MonotonicMs();
    for (const PositionQuery::Group& group : query_.groups) {
      std::vector<std::string> request = {"CLUSTER", "MOMENT", std::to_string(group.id)};
      request.insert(request.end(), words.begin(), words.end());
      if (words[0] == "HOLD" && group.keeps_view) request.emplace_back("KEEP");
      asker_->CallOn(group.id, command, std::move(request),
                     [self = shared_from_this(), answers, next](const resp::Reply& reply) {
                       answers->push_back(reply);
                       const bool has_all = answers->size() == self->query_.groups.size();
                       if (has_all && self->done_ != nullptr) ((*self).*next)(*answers);
                     });
    }
  }

  void Calm() {
    calm_ms_ = kCalmMs + 2 * trip_ms_;
    AskAll({"CALM", std::to_string(calm_ms_)}, &PositionSearch::TakeCalm);
  }

  void TakeCalm(const Answers& answers) {
    const int64_t took_ms = core_->clock().MonotonicMs() - asked_ms_;
    // A single node has no distance, however slowly its cores answer.
    const int64_t longest_ms = core_->engine().in_cluster() ? kLongestTripMs : 0;
    trip_ms_ = std::min(took_ms, calm_rounds_ == 0 ? longest_ms : trip_ms_);
    ++calm_rounds_;
    const bool is_calm = std::ranges::all_of(
        answers, [](const resp::Reply& one) { return !one.is_error() && one.integer == 0; });
    const bool lasts_until_hold = 2 * trip_ms_ <= calm_ms_;
    if (is_calm && lasts_until_hold) return Hold();
    if (calm_rounds_ == kCalmRounds) return Finish({});
    core_->RunAfter(kCalmPauseMs, [self = shared_from_this()] { self->Calm(); });
  }

  void Hold() {
    const int64_t hold_ms = query_.holds_commits ? kHoldMs + 2 * trip_ms_ : 0;
    if (hold_ms > 0) {
      // The leaders that have answered let go by then. While one is busy, stores have to go on.
      core_->RunAfter(static_cast<uint64_t>(hold_ms + trip_ms_), [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->Finish({});
      });
    }
    AskAll({"HOLD", std::to_string(query_.holder), std::to_string(hold_ms)},
           &PositionSearch::TakePositions);
  }

  void TakePositions(const Answers& answers) {
    for (const resp::Reply& answer : answers) {
      if (answer.is_error()) {
        positions_.clear();
        break;
      }
      CutPosition& position = positions_.emplace_back();
      position.index = static_cast<uint64_t>(answer.elements[0].integer);
      position.term = static_cast<uint64_t>(answer.elements[1].integer);
      if (answer.elements.size() > 2) (void)ParseId(answer.elements[2].string, &position.keeper);
    }
    if (!query_.holds_commits) return Finish(std::move(positions_));
    // Also after a failure, so that no write waits for the end of kHoldMs.
    AskAll({"RELEASE", std::to_string(query_.holder)}, &PositionSearch::TakeReleases);
  }

  void TakeReleases(const Answers& answers) {
    // Otherwise a client may have heard of a commit before all positions were known.
    const bool have_held = std::ranges::all_of(
        answers, [](const resp::Reply& one) { return !one.is_error() && one.integer != 0; });
    Finish(have_held ? std::move(positions_) : CutPositions());
  }

  void Finish(CutPositions positions) {
    CHECK(positions.empty() || positions.size() == query_.groups.size());
    if (done_ != nullptr) std::exchange(done_, nullptr)(std::move(positions));
  }

  engine::InternalClient* const asker_;
  engine::Core* const core_;
  const PositionQuery query_;
  const std::function<bool()> is_wanted_;
  std::function<void(CutPositions)> done_;  // null when it was called
  int64_t asked_ms_ = 0;                    // when the last round began; monotonic
  int calm_rounds_ = 0;                     // that were answered
  int64_t trip_ms_ = 0;                     // the shortest of these
  int64_t calm_ms_ = 0;                     // what the last one has asked for
  CutPositions positions_;
};

template <typename Fields>
Status ReadWholeItem(std::string_view bytes, Fields* fields) {
  ByteReader in(bytes);
  if (ReadFields(&in, fields) && in.empty()) return Status::Ok();
  return Status::Corruption("a message about the positions of a cut is damaged");
}

}  // namespace

void FindPositions(engine::InternalClient* asker, PositionQuery query,
                   std::function<bool()> is_wanted, std::function<void(CutPositions)> done) {
  CHECK(!query.groups.empty());
  std::make_shared<PositionSearch>(asker, std::move(query), std::move(is_wanted), std::move(done))
      ->Begin();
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
    Answer(link.node(), std::move(query));
    return Status::Ok();
  }
  std::pair<uint64_t, CutPositions> answer;
  RETURN_IF_ERROR(ReadWholeItem(bytes, &answer));
  Finish(answer.first, std::move(answer.second));
  return Status::Ok();
}

void CutDeputy::Answer(raft::NodeId node, PositionQuery query) {
  const auto send = [this, node, holder = query.holder](CutPositions positions) {
    std::string bytes;
    AppendFields(&bytes, std::pair(holder, std::move(positions)));
    core_->transport()->Send(node, transport::ItemKind::kPositions, bytes);
  };
  // One of the two nodes may not have heard of a split yet.
  const bool has_same_groups =
      std::ranges::equal(query.groups, core_->engine().map().groups(), {},
                         &PositionQuery::Group::id, &engine::SlotMap::Row::id);
  if (!has_same_groups || asker_.pending() >= kMostCallsPerGroup * query.groups.size()) {
    return send({});
  }
  const int64_t until_ms = core_->clock().MonotonicMs() + kDeputyMs;
  const auto is_wanted = [this, until_ms] {
    return !core_->draining() && core_->clock().MonotonicMs() < until_ms;
  };
  FindPositions(&asker_, std::move(query), is_wanted, send);
}

void CutDeputy::Finish(uint64_t holder, CutPositions positions) {
  const auto question = questions_.extract(holder);
  if (question.empty()) return;
  if (positions.size() != question.mapped().groups) positions.clear();
  question.mapped().done(std::move(positions));
}

}  // namespace holdfast::cluster
