// GETREV and RANGE with REV or ASOF: keys as they were.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/hlc.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "history/readers.h"
#include "history/requests.h"
#include "request/history_request.h"

namespace holdfast::history {
namespace {

using engine::RangeRequest;

// The keys of a past are counted by the changes since, if the range has so many keys now, and no
// more than so many revisions have passed for each. Otherwise counting them one by one costs less.
constexpr uint64_t kManyKeys = 2048;
constexpr uint64_t kMostRevisionsPerKey = 4;
// The past needs no leader, so the present count is waited for no longer than this.
constexpr int64_t kPresentWaitMs = 500;

// How many keys a range had at the leader.
struct PresentCount {
  uint64_t revision = 0;
  uint64_t keys = 0;
};

// What the thread that reads the stores needs.
struct KeysWanted {
  RangeRequest request;
  bool is_getrev = false;
  int protocol = 2;
  uint64_t most_bytes = 0;
  data::History history;
  uint64_t newest = 0;
  uint64_t revision = 0;                     // unless the time tells it, in a numbered history
  std::optional<PresentCount> present = {};  // for COUNT; its revision is closed

  bool goes_by_time() const { return request.moment->is_time && history.is_numbered; }
};

void WriteGetrev(resp::Writer& writer, const data::Change& key) {
  writer.Array(3);
  writer.Bulk(key.value);
  writer.Integer(static_cast<int64_t>(key.revision));
  writer.Integer(key.version);
}

// The present count with the changes since `revision` taken back. None: the keys have to be counted
// one by one, which also finds out when the past can't be read.
std::optional<uint64_t> CountByChanges(std::span<const data::PastSource> sources,
                                       const KeysWanted& wanted, uint64_t revision) {
  if (!wanted.present.has_value()) return std::nullopt;
  const PresentCount& present = *wanted.present;
  if (present.keys < kManyKeys || present.revision < revision ||
      present.revision - revision > kMostRevisionsPerKey * present.keys) {
    return std::nullopt;
  }
  data::ChangesWanted changes;
  changes.after = revision;
  changes.until = present.revision;
  changes.with_values = false;
  uint64_t count = present.keys;
  uint64_t taken_back = 0;
  const auto take_back = [&](const data::Change& change, const data::Change*) {
    ++taken_back;
    if (change.previous != 0) ++count;
    if (change.is_set()) --count;
  };
  while (changes.after < changes.until) {
    if (taken_back >= present.keys) return std::nullopt;
    changes.most_changes = present.keys - taken_back;
    const Result<data::ChangesPage> page =
        data::ReadChanges(sources, wanted.request.names, changes, take_back);
    if (!page.ok() || page.value().outcome != data::PastOutcome::kRead) return std::nullopt;
    changes.after = page.value().cursor;
  }
  return count;
}

Page ReadPastKeys(std::span<const data::PastSource> sources, const KeysWanted& wanted) {
  const RangeRequest& request = wanted.request;
  uint64_t revision = wanted.revision;
  if (wanted.goes_by_time()) {
    const Result<std::optional<uint64_t>> number =
        data::NumberAt(sources[0], wanted.history, static_cast<int64_t>(request.moment->number));
    if (!number.ok()) return UnreadablePage(number.status());
    if (!number.value().has_value()) return {data::PastOutcome::kGone};
    revision = *number.value();
  }
  Page page;
  resp::Writer writer(&page.bytes, wanted.protocol);
  bool has_more = false;
  const auto take = [&](const data::Change& key) {
    has_more = !request.only_count && page.count == request.limit;
    if (has_more) return false;
    ++page.count;
    if (request.only_count) return true;
    wanted.is_getrev ? WriteGetrev(writer, key) : engine::WriteKey(writer, request, key);
    return !wanted.is_getrev && page.bytes.size() <= wanted.most_bytes;
  };
  Result<data::PastOutcome> outcome = data::PastOutcome::kRead;
  if (const std::optional<uint64_t> count = CountByChanges(sources, wanted, revision)) {
    page.count = *count;
  } else {
    outcome = data::ReadKeys(sources, request.names, revision, request.reverse, take);
  }
  if (!outcome.ok()) return UnreadablePage(outcome.status());
  if (page.bytes.size() > wanted.most_bytes) return {.error = std::string(engine::kReplyTooLong)};
  page.outcome = outcome.value();
  if (wanted.is_getrev) {
    if (page.count == 0) writer.NullArray();
    return page;
  }
  std::string head;
  resp::Writer front(&head, wanted.protocol);
  front.Array(request.only_count ? 2 : 3);
  front.Integer(static_cast<int64_t>(wanted.newest));
  front.Integer(request.only_count ? static_cast<int64_t>(page.count) : has_more ? -1 : 0);
  if (!request.only_count) front.Array(page.count);
  page.bytes.insert(0, head);
  return page;
}

class KeysReader final : public Reader {
 public:
  KeysReader(Readers* readers, engine::SessionContext& ctx, RangeRequest request, bool is_getrev)
      : Reader(readers, ctx, 1), request_(std::move(request)), is_getrev_(is_getrev) {}

 private:
  bool NeedsNoLeaders(const View::Known& known) const override {
    return !request_.moment->is_time && request_.moment->number <= known.closed;
  }

  // The last revision of this millisecond, in a history that isn't numbered.
  static uint64_t LastAt(const View::Known& known, int64_t ms) {
    const uint64_t next = HybridLogicalClock::FirstAt(ms + 1 + known.sources[0].recent->ahead_ms());
    return std::max<uint64_t>(next, 1) - 1;
  }

  // When the moment is over, in milliseconds since 1970. 0: it is; INT64_MAX: that can't be told.
  int64_t EndOfMoment(const View::Known& known) const {
    const uint64_t number = request_.moment->number;
    if (request_.moment->is_time) return static_cast<int64_t>(number);
    if (number <= std::max(known.closed, leaders_newest())) return 0;
    if (known.history.is_numbered) return INT64_MAX;
    if (number <= core_->engine().published_revision().latest()) return 0;
    return HybridLogicalClock::WallMsOf(number) - known.sources[0].recent->ahead_ms();
  }

  // False: it has failed, or asks the leaders again when the moment is over. Until then that may
  // get more changes, and to close it would date all writes ahead.
  bool AwaitMoment(const View::Known& known) {
    const int64_t end_ms = EndOfMoment(known);
    if (asked_ms_ > end_ms) return true;
    asked_ms_ = core_->clock().WallMs();
    if (end_ms > asked_ms_ + engine::kMostTimeAheadMs) {
      Fail(engine::kFutureRevision);
    } else {
      asked_ms_ > end_ms ? AskLeadersAgain() : AdvanceIn(end_ms + 1 - asked_ms_);
    }
    return false;
  }

  // False: it waits until the leader has counted the keys of now, and this node has got that far.
  bool AwaitPresent(const View::Known& known) {
    const int64_t now_ms = core_->clock().MonotonicMs();
    if (counter_ == nullptr) {
      const uint32_t partition = view()->partitions()[0];
      if (core_->engine().LeaderOf(partition) == raft::kNoNode) return true;
      present_due_ms_ = now_ms + kPresentWaitMs;
      AskForPresent(known.history);
    }
    const bool is_there = present_.has_value() && present_->revision <= known.closed;
    if (is_there || now_ms >= present_due_ms_) return true;
    AdvanceIn(present_due_ms_ - now_ms);
    return false;
  }

  void AskForPresent(const data::History& history) {
    counter_ = std::make_unique<engine::InternalClient>(core_);
    counter_->db = history.db;
    const data::NameRange& names = request_.names;
    std::vector<std::string> command = {"RANGE", history.prefix, "COUNT", "FROM", names.from};
    if (names.to.has_value()) command.insert(command.end(), {"TO", *names.to});
    counter_->Call(std::move(command), [this](const resp::Reply& reply) {
      if (reply.is_error()) {
        present_due_ms_ = 0;
      } else {
        present_ = PresentCount{static_cast<uint64_t>(reply.elements[0].integer),
                                static_cast<uint64_t>(reply.elements[1].integer)};
      }
      AdvanceIn(0);
    });
  }

  void Read(const View::Known& known) override {
    if (!AwaitMoment(known)) return;
    const engine::PastMoment& moment = *request_.moment;
    KeysWanted wanted{request_,          is_getrev_,
                      client_->protocol, core_->config().MostReplyBytes(),
                      known.history,     known.newest};
    wanted.revision = wanted.goes_by_time() ? known.begin
                      : moment.is_time      ? LastAt(known, static_cast<int64_t>(moment.number))
                                            : moment.number;
    if (!HasPastAt(known, wanted.revision) || !AwaitClosed(known, wanted.revision)) return;
    // In other histories the present count would need all partitions, and close a revision in each.
    if (request_.only_count && known.history.is_numbered) {
      if (!AwaitPresent(known)) return;
      if (present_.has_value() && present_->revision <= known.closed) wanted.present = present_;
    }
    ReadStores(known, [wanted = std::move(wanted)](std::span<const data::PastSource> sources) {
      return ReadPastKeys(sources, wanted);
    });
  }

  void TakePage(Page page) override {
    if (!IsAllowed()) return;
    End();
    Answer(page.bytes);
  }

  const RangeRequest request_;
  const bool is_getrev_;
  int64_t asked_ms_ = core_->clock().WallMs();       // since 1970: before the last round began
  std::unique_ptr<engine::InternalClient> counter_;  // asks for present_; null: not yet
  std::optional<PresentCount> present_;
  int64_t present_due_ms_ = 0;  // monotonic
};

}  // namespace

void PastGetrev(Readers* readers, engine::SessionContext& ctx) {
  RangeRequest request;
  const std::string_view error = engine::ParseGetrev(ctx.args, &request.moment);
  if (!error.empty()) return ctx.Error(error);
  request.names = data::NameRange::OfName(ctx.args[1]);
  std::make_shared<KeysReader>(readers, ctx, std::move(request), /*is_getrev=*/true)->Begin();
}

void PastRange(Readers* readers, engine::SessionContext& ctx) {
  RangeRequest request;
  CHECK(engine::ParseRange(ctx.args, &request).empty() && request.moment.has_value());
  std::make_shared<KeysReader>(readers, ctx, std::move(request), /*is_getrev=*/false)->Begin();
}

}  // namespace holdfast::history
