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
// to CHANGES as many as bring it to kFullChangesBytes.
constexpr uint64_t kPageBytes = uint64_t{256} << 10;
// Changes that one page looks at, with those of other names.
constexpr uint64_t kMostSeen = 20'000;
// What it counts that something is sent to a client in this turn; see Readers::NoteWork.
constexpr size_t kSendBytes = 4096;

constexpr int64_t kMaxFeeds = 10'000;
constexpr size_t kMaxFeedArguments = 4096;
// A feed rests while its client has so much unread, and looks again after so long.
constexpr size_t kRestBytes = size_t{1} << 20;
constexpr int64_t kRestMs = 5;
// It also rests while the stores are read for so many of the client's feeds: all that will be sent.
constexpr int64_t kMostPagesUnderWay = 16;
// A feed whose cursor has moved by changes of other names tells so after this long.
constexpr int64_t kProgressMs = 1000;

// Reads the changes behind a cursor, page by page.
class Follower : public Reader {
 public:
  Follower(Readers* readers, SessionContext& ctx, size_t prefix_at, ChangesRequest request)
      : Reader(readers, ctx, prefix_at),
        request_(std::make_shared<const ChangesRequest>(std::move(request))),
        cursor_(request_->after) {}

  uint64_t cursor() const { return cursor_; }

 protected:
  // Whether there was something behind the cursor. Then TakePage is called, at once or later.
  bool ReadOn(const View::Known& known, uint64_t most_changes = UINT64_MAX) {
    // A cursor is the revision of a change, however far revisions are closed.
    const uint64_t until = std::min(known.closed, known.newest);
    if (until <= cursor_) return false;
    const data::ChangesWanted wanted{
        cursor_,    until,    request_->with_values, request_->with_previous, most_changes,
        kPageBytes, kMostSeen};
    auto work = [request = request_, wanted,
                 protocol = client_->protocol](std::span<const data::PastSource> sources) {
      return ReadPage(sources, *request, wanted, protocol);
    };
    Page page = work(known.sources);
    readers_->NoteWork(page.bytes.size() + (page.count > 0 && !client_->dirty ? kSendBytes : 0));
    needs_stores_ = page.outcome == data::PastOutcome::kNeedsStores;
    needs_stores_ ? ReadStores(known, std::move(work)) : PageRead(std::move(page));
    return true;
  }

  void WriteChanges(resp::Writer& writer, const Page& page) const {
    writer.Integer(static_cast<int64_t>(cursor_));
    writer.Array(page.count);
    writer.Raw(page.bytes);
  }

  const std::shared_ptr<const ChangesRequest> request_;
  uint64_t cursor_;
  bool needs_stores_ = false;  // for the last page

 private:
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
    if (!read.ok()) return UnreadablePage(read.status());
    page.outcome = read.value().outcome;
    page.cursor = read.value().cursor;
    return page;
  }
};

class ChangesReader final : public Follower {
 public:
  ChangesReader(Readers* readers, SessionContext& ctx, ChangesRequest request)
      : Follower(readers, ctx, 1, std::move(request)),
        began_ms_(core_->clock().MonotonicMs()),
        may_block_(request_->block_ms.has_value()) {}
  ~ChangesReader() override { SetBlocked(false); }

  bool is_blocked() const override { return is_blocked_; }
  void Unblock(bool with_error) override { with_error ? Fail(engine::kUnblocked) : StopBlocking(); }

 private:
  void Read(const View::Known& known) override {
    if (!IsAllowed() || !HasPastAt(known, cursor_)) return;
    // It has all that was acknowledged before it asked.
    if (!AwaitClosed(known, leaders_newest())) return;
    const int64_t waited_ms = core_->clock().MonotonicMs() - began_ms_;
    const int64_t block_ms = request_->block_ms.value_or(0);
    if (may_block_ && block_ms != 0 && waited_ms > block_ms) return StopBlocking();
    view()->WantClosed(known.newest);
    if (ReadOn(known, request_->limit - all_.count)) return;
    if (!may_block_) return Reply();
    SetBlocked(true);
    if (block_ms != 0) AdvanceIn(std::max<int64_t>(block_ms - waited_ms, 1));
  }

  void TakePage(Page page) override {
    cursor_ = page.cursor;
    all_.count += page.count;
    all_.bytes += page.bytes;
    if (all_.count > 0) {
      may_block_ = false;
      SetBlocked(false);
    }
    const bool is_full =
        all_.count >= request_->limit || all_.bytes.size() >= engine::kFullChangesBytes;
    is_full || (!may_block_ && cursor_ >= leaders_newest()) ? Reply() : AdvanceIn(0);
  }

  // That nothing has changed is for the leaders to say: this node may be cut off.
  void StopBlocking() {
    may_block_ = false;
    SetBlocked(false);
    AskLeadersAgain();
  }

  void SetBlocked(bool blocked) {
    if (std::exchange(is_blocked_, blocked) == blocked) return;
    core_->engine().counters().blocked_clients.fetch_add(blocked ? 1 : -1,
                                                         std::memory_order_relaxed);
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
  bool is_blocked_ = false;
  Page all_;  // its pages so far
};

class Feed final : public Follower {
 public:
  Feed(Readers* readers, SessionContext& ctx, ChangesRequest request)
      : Follower(readers, ctx, 3, std::move(request)), id_(ctx.args[2]), told_(cursor_) {}
  ~Feed() override {
    turns_->resting.erase(rests_since_);
    SetBehind(false);
    core_->engine().counters().history_feeds.fetch_sub(1);
  }

 private:
  void Read(const View::Known& known) override {
    page_ticket_.reset();
    if (!HasPastAt(known, cursor_)) return;
    if (!std::exchange(has_started_, true)) {
      ClientReaders::Of(client_).feed_by_id[id_] = shared_from_this();
      Answer("+OK\r\n");
    }
    if (!IsAllowed()) return;
    const std::shared_ptr<char>& ticket = ClientReaders::Of(client_).page_ticket;
    const bool rests = client_->output_bytes() >= kRestBytes ||
                       ticket.use_count() > kMostPagesUnderWay || HasHadItsTurn();
    SetResting(rests);
    SetBehind(rests || (needs_stores_ && cursor_ < known.closed));
    if (rests) return AdvanceIn(kRestMs);
    view()->WantClosed(known.newest);
    page_ticket_ = ticket;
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

  void TakePage(Page page) override {
    page_ticket_.reset();
    if (!IsAllowed()) return;
    cursor_ = page.cursor;
    if (page.count > 0) Push(page);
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
    return !turns_->resting.empty() && *turns_->resting.begin() < read_at_;
  }

  void SetResting(bool rests) {
    if (!rests) {
      turns_->resting.erase(std::exchange(rests_since_, 0));
    } else if (rests_since_ == 0) {
      rests_since_ = ++turns_->now;
      turns_->resting.insert(rests_since_);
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
    for (const auto& [id, feed] : ClientReaders::Of(client_).feed_by_id) {
      const bool lags =
          feed->view() == view() && static_cast<const Feed&>(*feed).cursor() < leaders_newest();
      if (lags) return AdvanceIn(1);
    }
    std::string bytes;
    resp::Writer(&bytes).Integer(static_cast<int64_t>(leaders_newest()));
    End();
    Answer(bytes);
  }
  void TakePage(Page) override {}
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
