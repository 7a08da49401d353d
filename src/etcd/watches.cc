// The service Watch. Each watch is a feed (history/changes.cc), so the server keeps a cursor for it
// and no queue: one whose client is slow rests, and reads on from the history.
#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/numbers.h"
#include "engine/engine.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kNoWatch = -1;
constexpr size_t kFragmentBytes = size_t{1536} << 10;
// A watch with progress_notify that has heard nothing for so many seconds is told the revision.
constexpr int kQuietTicks = 5;

// A watch keeps its request, so that has nothing but what is needed.
pb::WatchCreate Trimmed(pb::WatchCreate request) {
  const auto has = [all = std::move(*request.mutable_filters())](int filter) {
    return std::ranges::count(all, filter) > 0;
  };
  request.clear_filters();
  for (const auto filter : {pb::WatchCreate::NOPUT, pb::WatchCreate::NODELETE}) {
    if (has(filter)) request.add_filters(filter);
  }
  request.DiscardUnknownFields();
  return pb::WatchCreate(request);  // without the room of what is gone
}

class Watches final : public Ongoing {
 public:
  explicit Watches(Call* call) : call_(*call), feeds_(&call->core()) {
    feeds_.on_push = [this](const resp::Reply& push) { TakePush(push.elements); };
    feeds_.unread_bytes = [call] { return call->unsent_bytes(); };
    feeds_.protocol = 3;
  }

  void Create(pb::WatchCreate request) {
    // The revision is asked for by another client: on this one it would wait for all feeds.
    FindRevision(call_, [this, request = std::move(request)](int64_t now) mutable {
      revision_ = std::max(revision_, now);
      const std::string_view refusal = WhyRefused(request);
      if (refusal.empty()) return Start(std::move(request), now);
      pb::WatchResponse response;
      response.set_watch_id(kNoWatch);
      response.set_created(true);
      response.set_canceled(true);
      response.set_cancel_reason(std::string(refusal));
      call_.Send(now, response);
      call_.RequestDone();
    });
  }

  void Cancel(int64_t id) {
    if (const auto it = feed_by_id_.find(id); it != feed_by_id_.end()) End(it->second, {});
    call_.RequestDone();
  }

  void AskProgress() {
    TellProgress(/*to_all=*/true);
    call_.RequestDone();
  }

  void Tick() override {
    bool is_due = false;
    for (auto& [feed, watch] : watches_) {
      is_due |= watch.request.progress_notify() && ++watch.quiet_ticks >= kQuietTicks;
    }
    if (is_due) TellProgress(/*to_all=*/false);
  }

 private:
  struct Watch {
    pb::WatchCreate request;
    int64_t after = 0;  // it has nothing up to this revision
    int64_t told = 0;   // the highest one in its responses
    bool has_feed = false;
    int quiet_ticks = 0;
  };

  bool IsAllowed(const pb::WatchCreate& request) const {
    if (call_.user()->unrestricted()) return true;
    const data::NameRange names = NamesOf(call_.prefix(), request);
    return Allows(call_, "feed|start", &names, engine::kMayRead);
  }

  std::string_view WhyRefused(const pb::WatchCreate& request) const {
    if (request.start_revision() < 0) return kCompacted.text;
    const data::NameRange names = NamesOf(call_.prefix(), request);
    // Clients know it with what gRPC puts in front.
    if (!IsAllowed(request))
      return "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    if (names.from == names.to) return "mvcc: watcher range is empty";
    if (request.watch_id() != 0 && feed_by_id_.contains(request.watch_id())) {
      return "mvcc: duplicate watch ID provided on the WatchStream";
    }
    return {};
  }

  void Start(pb::WatchCreate request, int64_t now) {
    if (request.watch_id() == 0) {
      while (feed_by_id_.contains(next_id_)) ++next_id_;
      request.set_watch_id(next_id_++);
    }
    const int64_t start = request.start_revision();
    const uint64_t feed = feed_by_id_[request.watch_id()] = ++last_feed_;
    // No key changes at revision 1.
    const int64_t after = start == 0 ? now : std::max<int64_t>(start - 1, 1);
    data::NameRange names = NamesOf(call_.prefix(), request);
    std::vector<std::string> command = {"FEED",
                                        "START",
                                        std::to_string(feed),
                                        call_.prefix(),
                                        "AFTER",
                                        std::to_string(after),
                                        "FROM",
                                        std::move(names.from),
                                        "TO",
                                        std::move(*names.to),
                                        "WITHSESSION"};
    if (request.prev_kv()) command.emplace_back("PREV");
    pb::WatchResponse response;
    response.set_watch_id(request.watch_id());
    response.set_created(true);
    call_.Send(now, response);
    watches_[feed] = {.request = std::move(request), .after = after};
    feeds_.Call(std::move(command), [this, feed](const resp::Reply& reply) {
      reply.is_error() ? Refuse(feed, reply.string) : void(watches_.at(feed).has_feed = true);
      call_.RequestDone();
    });
  }

  void Refuse(uint64_t feed, std::string_view reply) {
    const Error error = ErrorOf(reply);
    // The client goes on at another node.
    if (error.code == Code::kUnavailable) return call_.Finish(error);
    uint64_t begin = 0;
    const bool is_gone =
        error == kCompacted && ParseUint64(reply.substr(reply.rfind(' ') + 1), &begin);
    is_gone ? End(feed, {}, begin) : End(feed, error.text);
  }

  // `begin`: of the history, if that is why.
  void End(uint64_t feed, std::string_view reason, uint64_t begin = 0) {
    const Watch watch = std::move(watches_.extract(feed).mapped());
    feed_by_id_.erase(watch.request.watch_id());
    if (watch.has_feed)
      feeds_.Call({"FEED", "STOP", std::to_string(feed)}, [](const resp::Reply&) {});
    pb::WatchResponse response;
    response.set_watch_id(watch.request.watch_id());
    response.set_canceled(true);
    response.set_compact_revision(CompactedBy(begin));
    response.set_cancel_reason(std::string(reason));
    call_.Send(begin != 0 ? 0 : revision_, response);
  }

  // feed, id, cursor, changes; or feed, id, null, beginning.
  void TakePush(const std::vector<resp::Reply>& push) {
    uint64_t feed = 0;
    const auto it = ParseUint64(push[1].string, &feed) ? watches_.find(feed) : watches_.end();
    if (it == watches_.end() || call_.is_finished() || !call_.StillLoggedIn()) return;
    Watch& watch = it->second;
    if (!IsAllowed(watch.request)) return End(feed, kDenied.text);
    if (push[2].is_null() && push[3].is_null()) return call_.Finish(kLeaderChanged);
    if (push[2].is_null()) return End(feed, {}, static_cast<uint64_t>(push[3].integer));
    revision_ = std::max(revision_, push[2].integer);
    SendEvents(&watch, push[2].integer, push[3].elements);
  }

  void SendEvents(Watch* watch, int64_t cursor, const std::vector<resp::Reply>& changes) {
    const pb::WatchCreate& request = watch->request;
    pb::WatchResponse response;
    response.set_watch_id(request.watch_id());
    size_t bytes = 0;
    for (const resp::Reply& change : changes) {
      const std::vector<resp::Reply>& fields = change.elements;
      const bool is_put = fields[0].string == "set";
      const int filter = is_put ? pb::WatchCreate::NOPUT : pb::WatchCreate::NODELETE;
      if (std::ranges::count(request.filters(), filter) > 0) continue;
      pb::Event event;
      event.set_type(is_put ? pb::Event::PUT : pb::Event::DELETE);
      WriteKey(call_.prefix(), ReadKey(fields[1], std::span(fields).subspan(2)), is_put,
               event.mutable_kv());
      if (request.prev_kv() && !fields.back().is_null()) {
        WriteKey(call_.prefix(), ReadKey(fields[1], fields.back().elements), /*with_value=*/true,
                 event.mutable_prev_kv());
      }
      const size_t more = request.fragment() ? event.ByteSizeLong() : 0;
      if (bytes > 0 && bytes + more > kFragmentBytes) {
        response.set_fragment(true);
        call_.Send(cursor, response);
        response.clear_events();
        bytes = 0;
      }
      bytes += more;
      *response.add_events() = std::move(event);
    }
    if (response.events().empty()) return;
    response.set_fragment(false);
    call_.Send(cursor, response);
    watch->told = cursor;
    watch->quiet_ticks = 0;
  }

  // The reply to REVISION comes behind all changes up to it. One question is under way at a time.
  void TellProgress(bool to_all) {
    to_all_ |= to_all;
    if (watches_.empty()) to_all_ = false;
    if (watches_.empty() || std::exchange(asks_revision_, true)) return;
    feeds_.Call({"REVISION", call_.prefix()}, [this, to_all = std::exchange(to_all_, false),
                                               last = last_feed_](const resp::Reply& reply) {
      asks_revision_ = false;
      if (!reply.is_error()) SendProgress(reply.integer, to_all, last);
      if (to_all_) TellProgress(/*to_all=*/true);
    });
  }

  // `last_feed`: later ones weren't waited for.
  void SendProgress(int64_t revision, bool to_all, uint64_t last_feed) {
    revision_ = std::max(revision_, revision);
    // A client would go on from there, though it has asked for less, or has got more.
    const auto is_ahead = [&](const auto& one) {
      return one.first > last_feed || one.second.after > revision;
    };
    const auto is_level = [&](const auto& one) {
      return !is_ahead(one) && one.second.told <= revision;
    };
    pb::WatchResponse response;
    response.set_watch_id(kNoWatch);
    if (to_all && std::ranges::all_of(watches_, is_level)) return call_.Send(revision, response);
    for (auto& one : watches_) {
      Watch& watch = one.second;
      if (is_ahead(one) || (!to_all && watch.quiet_ticks < kQuietTicks)) continue;
      watch.told = std::max(watch.told, revision);
      watch.quiet_ticks = 0;
      response.set_watch_id(watch.request.watch_id());
      call_.Send(watch.told, response);
    }
  }

  Call& call_;
  // By the ids of their feeds, which aren't used again: pushes may come behind a watch's end.
  std::map<uint64_t, Watch> watches_;
  absl::flat_hash_map<int64_t, uint64_t> feed_by_id_;
  uint64_t last_feed_ = 0;
  int64_t next_id_ = 0;
  int64_t revision_ = 0;  // the highest that it has heard of
  bool asks_revision_ = false;
  bool to_all_ = false;  // the next answer to that
  engine::InternalClient feeds_;
};

}  // namespace

void Watch(Call& call, pb::WatchRequest& request) {
  if (call.ongoing == nullptr) call.ongoing = std::make_unique<Watches>(&call);
  auto& watches = static_cast<Watches&>(*call.ongoing);
  if (request.has_create_request())
    return watches.Create(Trimmed(std::move(*request.mutable_create_request())));
  if (request.has_cancel_request()) return watches.Cancel(request.cancel_request().watch_id());
  request.has_progress_request() ? watches.AskProgress() : call.RequestDone();
}

}  // namespace holdfast::etcd
