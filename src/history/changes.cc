// CHANGES and FEED: a client's place in a history is its cursor, and nothing else is kept for it.
#include <algorithm>
#include <utility>

#include "engine/engine.h"
#include "history/readers.h"
#include "history/requests.h"
#include "request/history_request.h"

namespace holdfast::history {
namespace {

using engine::ChangesRequest;
using engine::SessionContext;

// A page ends with the transaction that brings it to so many bytes. A push has one, and the reply
// to CHANGES as many as bring it to kFullChangesBytes. This size and those below are less with a
// small client-output-buffer-limit.
constexpr uint64_t kPageBytes = uint64_t{256} << 10;
// What it counts that something is sent to a client in this turn; see Readers::NoteWork.
constexpr size_t kSendBytes = 4096;

constexpr int64_t kMaxFeeds = 10'000;
constexpr size_t kMaxFeedArguments = 4096;
// A feed rests while its client has so much unread. One of them looks again after so long.
constexpr size_t kRestBytes = size_t{1} << 20;
constexpr int64_t kRestMs = 5;
// It also rests while the stores are read for so many of the client's feeds: all that will be sent.
constexpr uint64_t kMostPagesUnderWay = 16;

// Revisions from the clock lie between these, and the numbers of a history with a hash tag below.
constexpr uint64_t kLeastOfClock = uint64_t{1} << 47;
constexpr uint64_t kMostOfClock = uint64_t{1} << 53;

// Reads the changes behind a cursor, page by page.
class Follower : public Reader {
 public:
  Follower(Readers* readers, SessionContext& ctx, size_t prefix_at, ChangesRequest request)
      : Reader(readers, ctx, prefix_at),
        request_(std::make_shared<const ChangesRequest>(std::move(request))),
        cursor_(request_->after) {}

  // Its names go before Reader does.
  ~Follower() override { End(); }

  uint64_t cursor() const { return std::max(cursor_, slept_until()); }

 protected:
  // The cursor is still in front of the page.
  virtual void TakeChanges(Page page) = 0;

  // Whether it can go on from its cursor. Else it has failed, or Read is called again.
  bool HasPlace(const View::Known& known) {
    if (!has_cursor_ && !FindStart(known)) return false;
    cursor_ = cursor();
    // It is of a history without a hash tag that had these keys before, and would never come.
    if (known.history.is_numbered && known.history.has_past() && cursor_ >= kLeastOfClock &&
        cursor_ < kMostOfClock && cursor_ > known.newest) {
      FailAsGone(known);
      return false;
    }
    // Readers take turns, so the beginning may pass one that keeps up. Its page tells whether
    // changes are lost.
    if (had_place_ && known.history.has_past() && cursor_ >= known.history.begin) return true;
    return had_place_ = HasPastAt(known, cursor_);
  }

  // Whether there was something behind the cursor. Then TakeChanges is called, at once or later.
  bool ReadOn(const View::Known& known, uint64_t most_changes = UINT64_MAX) {
    if (is_asleep() || known.until() <= cursor_) return false;
    const data::ChangesWanted wanted{
        .after = cursor_,
        .until = known.until(),
        .with_values = request_->with_values,
        .with_previous = request_->with_previous,
        .most_changes = most_changes,
        .most_bytes = std::clamp<uint64_t>(most_output() / 8, 1, kPageBytes),
        .most_seen = kMostSeenChanges,
        .passes_begin = true};
    auto work = [request = request_, wanted,
                 protocol = client_->protocol](std::span<const data::PastSource> sources) {
      return ReadPage(sources, *request, wanted, protocol);
    };
    Page page = work(known.sources);
    readers_->NoteWork(page);
    if (page.count > 0 && !client_->dirty) readers_->NoteWork(kSendBytes);
    needs_stores_ = page.outcome == data::PastOutcome::kNeedsStores;
    needs_stores_ ? ReadStores(known, std::move(work)) : PageRead(std::move(page));
    return true;
  }

  // Sleeps if it has all changes. Returns whether it does.
  bool SleepIfLevel() {
    if (!Sleep(request_->names, cursor_)) return false;
    may_start_over_ = false;
    return true;
  }

  // What may wait for the client before it is disconnected.
  uint64_t most_output() const { return core_->config().MostReplyBytes(); }

  void WriteChanges(resp::Writer& writer, const Page& page) const {
    writer.Integer(static_cast<int64_t>(cursor_));
    writer.Array(page.count);
    writer.Raw(page.bytes);
  }

  const std::shared_ptr<const ChangesRequest> request_;
  uint64_t cursor_;
  bool needs_stores_ = false;  // for the last page

 private:
  using Start = ChangesRequest::Start;

  // False: it has failed, or Read is called again.
  bool FindStart(const View::Known& known) {
    if (!HasPastAt(known, known.begin) || !AwaitClosed(known, leaders_newest())) return false;
    const uint64_t now = std::max(leaders_newest(), known.begin);
    if (request_->start == Start::kTime) {
      if (AwaitTime()) FindTime(known, now);
      return false;
    }
    may_start_over_ = request_->start == Start::kBeginning;
    cursor_ = may_start_over_ ? known.begin : now;
    return has_cursor_ = true;
  }

  // Whether the leaders were asked when the time had come. Until then earlier changes may follow.
  bool AwaitTime() {
    if (asked_ms_ >= request_->since_ms) return true;
    asked_ms_ = core_->clock().WallMs();
    const int64_t left_ms = request_->since_ms - asked_ms_;
    if (left_ms > engine::kMostTimeAheadMs) {
      Fail(engine::kFutureRevision);
    } else {
      left_ms > 0 ? AdvanceIn(left_ms) : AskLeadersAgain();
    }
    return false;
  }

  void FindTime(const View::Known& known, uint64_t until) {
    ReadStores(known, [history = known.history, ms = request_->since_ms,
                       until](std::span<const data::PastSource> sources) {
      const Result<std::optional<uint64_t>> found = data::CursorAt(sources, history, ms, until);
      if (!found.ok()) return UnreadablePage(found.status());
      return found.value() ? Page{.cursor = *found.value()} : Page{data::PastOutcome::kGone};
    });
  }

  void TakePage(Page page) final {
    may_start_over_ = false;
    if (std::exchange(has_cursor_, true)) return TakeChanges(std::move(page));
    cursor_ = page.cursor;
    AdvanceIn(0);
  }

  // The beginning has risen while the first page was read.
  bool StartsOver() final {
    if (may_start_over_) has_cursor_ = false;
    return may_start_over_;
  }

  static Page ReadPage(std::span<const data::PastSource> sources, const ChangesRequest& request,
                       const data::ChangesWanted& wanted, int protocol) {
    Page page;
    resp::Writer writer(&page.bytes, protocol);
    const Result<data::ChangesPage> read =
        data::ReadChanges(sources, request.names, wanted,
                          [&](const data::Change& change, const data::Change* previous) {
                            engine::WriteChange(writer, request, change, previous);
                            ++page.count;
                          });
    return WithOutcome(std::move(page), read);
  }

  bool has_cursor_ = request_->start == Start::kRevision;
  bool had_place_ = false;
  bool may_start_over_ = false;  // it asks for the beginning, and has got nothing yet
  int64_t asked_ms_ = core_->clock().WallMs();  // since 1970: before the last round began
};

class ChangesReader final : public Follower, private engine::ClientWait {
 public:
  ChangesReader(Readers* readers, SessionContext& ctx, ChangesRequest request)
      : Follower(readers, ctx, 1, std::move(request)),
        began_ms_(core_->clock().MonotonicMs()),
        may_block_(request_->block_ms.has_value()) {}

 private:
  // At a shutdown nothing is left to do: no reply is due, so the connection closes.
  void Unblock(engine::WaitEnd why, Found done) override {
    const std::shared_ptr<Reader> self = shared_from_this();
    if (why == engine::WaitEnd::kTimeout) StopBlocking();
    if (why == engine::WaitEnd::kError) Fail(std::string(client_->UnblockError()));
    done(true);
  }
  void Cancel() override { End(); }
  engine::Args args() const override { return request_args(); }

  void Fail(std::string_view error, uint64_t begin = 0) override {
    SetBlocked(false);
    Follower::Fail(error, begin);
  }

  void Read(const View::Known& known) override {
    if (!IsAllowed() || !HasPlace(known)) return;
    // It has all that was acknowledged before it asked.
    if (!AwaitClosed(known, leaders_newest())) return;
    const int64_t waited_ms = core_->clock().MonotonicMs() - began_ms_;
    const int64_t block_ms = request_->block_ms.value_or(0);
    if (may_block_ && block_ms != 0 && waited_ms > block_ms) return StopBlocking();
    view()->WantClosed(known.newest);
    if (ReadOn(known, reads_singly_ ? 1 : request_->limit - all_.count)) return;
    if (!may_block_) return Reply();
    SleepIfLevel();
    SetBlocked(true);
    if (block_ms != 0) AdvanceIn(std::max<int64_t>(block_ms - waited_ms, 1));
  }

  void TakeChanges(Page page) override {
    // Up to half of the limit, unless one transaction alone needs more.
    const uint64_t full_bytes = most_output() / 2;
    if (all_.bytes.size() + page.bytes.size() > full_bytes) {
      if (all_.count > 0) return Reply();
      if (!std::exchange(reads_singly_, true)) return AdvanceIn(0);
      if (page.bytes.size() > most_output()) return Fail(engine::kReplyTooLong);
    }
    cursor_ = page.cursor;
    all_.count += page.count;
    all_.bytes += page.bytes;
    if (all_.count > 0) {
      may_block_ = false;
      SetBlocked(false);
    }
    if (may_block_) SleepIfLevel();
    const bool is_full = all_.count >= request_->limit ||
                         all_.bytes.size() >= engine::kFullChangesBytes ||
                         all_.bytes.size() > full_bytes;
    is_full || (!may_block_ && cursor_ >= leaders_newest()) ? Reply() : AdvanceIn(0);
  }

  // That nothing has changed is for the leaders to say: this node may be cut off.
  void StopBlocking() {
    may_block_ = false;
    SetBlocked(false);
    AskLeadersAgain();
  }

  void SetBlocked(bool blocked) {
    if ((client_->wait() == this) == blocked) return;
    blocked ? client_->EnterWait(this) : client_->LeaveWait();
  }

  void Reply() {
    if (!IsAllowed()) return;
    std::string bytes;
    resp::Writer writer(&bytes, client_->protocol);
    writer.Array(2);
    WriteChanges(writer, all_);
    End();
    Answer(bytes);
  }

  const int64_t began_ms_;
  bool may_block_;
  bool reads_singly_ = false;  // a page has one transaction
  Page all_;                   // its pages so far
};

class Feed final : public Follower {
 public:
  Feed(Readers* readers, SessionContext& ctx, ChangesRequest request)
      : Follower(readers, ctx, 3, std::move(request)),
        id_(ctx.args[2]),
        told_(request_->start == ChangesRequest::Start::kRevision ? cursor_ : kNothingTold) {}
  ~Feed() override {
    SetResting(false);
    SetBehind(false);
    core_->engine().counters().history_feeds.fetch_sub(1);
  }

  bool rests() const { return rests_since_ != 0; }

 private:
  // The client doesn't know where it begins, so that is pushed also without changes.
  static constexpr uint64_t kNothingTold = UINT64_MAX;

  void Read(const View::Known& known) override {
    page_ticket_.reset();
    if (!HasPlace(known)) return;
    if (!std::exchange(has_started_, true)) {
      ClientReaders::Of(client_).feed_by_id[id_] = shared_from_this();
      Answer("+OK\r\n");
    }
    if (!IsAllowed()) return;
    view()->WantClosed(known.newest);
    const bool is_level = SleepIfLevel();
    const bool has_to_rest = (!is_level || told_ != cursor_) && (ClientIsFull() || HasHadItsTurn());
    SetResting(has_to_rest);
    SetBehind(rests() || (needs_stores_ && !is_level && cursor_ < known.closed));
    if (rests()) return IsFirstInLine() ? AdvanceIn(kRestMs) : void();
    page_ticket_ = ClientReaders::Of(client_).page_ticket;
    if (ReadOn(known)) {
      read_at_ = ++turns_->now;
      return;
    }
    page_ticket_.reset();
    if (told_ == cursor_) return;
    // Else a client that comes back would have fallen behind the history's beginning.
    const int64_t left_ms = told_ms_ + kProgressMs - core_->clock().MonotonicMs();
    left_ms > 0 ? AdvanceIn(left_ms) : Push({});
  }

  void TakeChanges(Page page) override {
    page_ticket_.reset();
    if (!IsAllowed()) return;
    cursor_ = page.cursor;
    // One that gets changes is likely to want the next ones, too.
    page.count > 0 ? Push(page) : void(SleepIfLevel());
    // It is called again anyway when there is something new.
    const View::Known* const known = is_over() ? nullptr : view()->known();
    const bool is_done =
        known != nullptr && cursor_ >= known->newest && told_ == cursor_ && !is_behind_;
    if (!is_done) AdvanceIn(0);
  }

  void GiveWay() override {
    page_ticket_.reset();
    SetResting(false);
  }

  bool MayChangeHistory() const override { return !has_started_; }

  void Fail(std::string_view error, uint64_t begin) override {
    if (!has_started_) return Reader::Fail(error, begin);
    Send([begin](resp::Writer& writer) {
      writer.Null();
      begin != 0 ? writer.Integer(static_cast<int64_t>(begin)) : writer.Null();
    });
    Stop();
  }

  void Push(const Page& page) {
    told_ = cursor_;
    told_ms_ = core_->clock().MonotonicMs();
    Send([this, &page](resp::Writer& writer) { WriteChanges(writer, page); });
  }

  void Send(absl::FunctionRef<void(resp::Writer&)> write) {
    // After HELLO 2 it would be taken for a reply.
    if (client_->protocol != 3) return Stop();
    std::string bytes;
    resp::Writer writer(&bytes, 3);
    writer.Push(4);
    writer.Bulk("feed");
    writer.Bulk(id_);
    write(writer);
    core_->pubsub().Push(client_, bytes);
  }

  void Stop() {
    End();
    ClientReaders::Of(client_).feed_by_id.erase(id_);
  }

  bool HasHadItsTurn() const {
    return !turns_->resting.empty() && turns_->resting.begin()->first < read_at_;
  }

  bool ClientIsFull() const {
    const uint64_t share = most_output() / 4;
    // One of the tickets is the client's own.
    const auto tickets = static_cast<uint64_t>(ClientReaders::Of(client_).page_ticket.use_count());
    return client_->output_bytes() >= kRestBytes || client_->output_bytes() > share ||
           tickets > std::clamp<uint64_t>(share / kPageBytes, 1, kMostPagesUnderWay);
  }

  bool IsFirstInLine() const {
    return !turns_->resting.empty() && turns_->resting.begin()->second == this;
  }

  void SetResting(bool resting) {
    if (resting == rests()) return;
    Rest(resting);
    if (resting) {
      rests_since_ = ++turns_->now;
      turns_->resting[rests_since_] = this;
      return;
    }
    uint64_t to_wake = IsFirstInLine() ? kMostPagesUnderWay : 0;
    turns_->resting.erase(std::exchange(rests_since_, 0));
    for (auto it = turns_->resting.begin(); it != turns_->resting.end() && to_wake-- > 0; ++it) {
      readers_->AdvanceIn(it->second, 0);
    }
  }

  void SetBehind(bool behind) {
    if (std::exchange(is_behind_, behind) == behind) return;
    core_->engine().counters().history_feeds_behind.fetch_add(behind ? 1 : -1,
                                                              std::memory_order_relaxed);
  }

  const std::string id_;
  uint64_t told_;  // the last cursor that the client has got
  int64_t told_ms_ = 0;
  std::shared_ptr<char> page_ticket_;  // see ClientReaders
  const std::shared_ptr<ClientReaders::Turns> turns_ = ClientReaders::Of(client_).turns;
  uint64_t read_at_ = 0;      // by Turns::now: its last page
  uint64_t rests_since_ = 0;  // the same; 0: it doesn't
  bool has_started_ = false;
  bool is_behind_ = false;
};

class RevisionReader final : public Reader {
 public:
  RevisionReader(Readers* readers, SessionContext& ctx) : Reader(readers, ctx, 1) {}

 private:
  void Read(const View::Known& known) override {
    if (!AwaitClosed(known, leaders_newest())) return;
    const auto& feeds = ClientReaders::Of(client_).feed_by_id;
    for (auto it = feeds.lower_bound(lagging_); it != feeds.end(); ++it) {
      const auto& feed = static_cast<const Feed&>(*it->second);
      if (feed.view() != view() || feed.cursor() >= leaders_newest()) continue;
      lagging_ = it->first;
      return AdvanceIn(feed.rests() ? kRestMs : 1);
    }
    std::string bytes;
    resp::Writer(&bytes).Integer(static_cast<int64_t>(leaders_newest()));
    End();
    Answer(bytes);
  }
  void TakePage(Page) override {}

  std::string lagging_;  // the feeds with lower ids have all changes
};

}  // namespace

void Changes(Readers* readers, SessionContext& ctx) {
  ChangesRequest request;
  const std::string_view error =
      engine::ParseChanges(ctx.args.subspan(1), /*is_feed=*/false, &request);
  if (!error.empty()) return ctx.Error(error);
  std::make_shared<ChangesReader>(readers, ctx, std::move(request))->Begin();
}

void FeedStart(Readers* readers, SessionContext& ctx) {
  ChangesRequest request;
  const std::string_view error =
      engine::ParseChanges(ctx.args.subspan(3), /*is_feed=*/true, &request);
  if (!error.empty()) return ctx.Error(error);
  if (ctx.client.protocol != 3) {
    return ctx.Error("ERR a feed needs RESP3: send HELLO 3, or use CHANGES with BLOCK");
  }
  if (ClientReaders::Of(&ctx.client).feed_by_id.contains(ctx.args[2])) {
    return ctx.Error(
        "ERR this connection has a feed with that id: FEED STOP it, or take another id");
  }
  size_t bytes = 0;
  for (const std::string_view arg : ctx.args) bytes += arg.size() + 1;
  if (bytes > kMaxFeedArguments)
    return ctx.Error("ERR the arguments of a feed have at most 4 KB together");
  std::atomic<int64_t>& feeds = ctx.core.engine().counters().history_feeds;
  if (feeds.fetch_add(1) >= kMaxFeeds) {
    feeds.fetch_sub(1);
    return ctx.Error(
        "ERR this node has 10000 feeds already: use another node, or fewer feeds with shorter "
        "prefixes");
  }
  std::make_shared<Feed>(readers, ctx, std::move(request))->Begin();
}

void FeedStop(SessionContext& ctx) {
  ctx.reply.Integer(static_cast<int64_t>(
      ClientReaders::Of(&ctx.client).feed_by_id.erase(std::string(ctx.args[2]))));
}

void RevisionBehindFeeds(Readers* readers, SessionContext& ctx) {
  if (ctx.args.size() > 2) return ctx.ErrorArity();
  if (ctx.args.size() == 1) {
    return ctx.Error(
        "ERR on a connection with feeds, name the prefix whose changes are to come first");
  }
  std::make_shared<RevisionReader>(readers, ctx)->Begin();
}

}  // namespace holdfast::history
