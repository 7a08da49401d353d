#include "partition/fiber/deferred_replies.h"

#include <algorithm>
#include <atomic>
#include <exception>
#include <optional>
#include <span>
#include <utility>

#include "base/fiber.h"
#include "base/log.h"
#include "partition/fiber/fiber_run.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// So many take turns, each with a stack. Only searches have a common limit for their memory, so
// other reads are fewer. The rest wait, but a search has its first slices all the same: it may be a
// short one.
constexpr size_t kMostSearchesAtOnce = 64;
constexpr size_t kMostOtherReadsAtOnce = 4;
// The searches of clients that may have left get one slice in so many, and run one at a time.
constexpr uint64_t kTurnsPerDoubtful = 5;
constexpr int64_t kAskPresencesMs = 100;

struct Unwanted {};

}  // namespace

struct DeferredReplies::Reply {
  // What has become of a gate while its reply was being written. Under its partition's core lock.
  struct WatchedGate {
    enum class State : uint8_t { kClosed, kOpen, kLost };

    PartitionGate where;
    State state = State::kClosed;
  };

  class GateWatcher final : public GateWaiter {
   public:
    explicit GateWatcher(std::shared_ptr<WatchedGate> gate) : gate_(std::move(gate)) {}

    void OnGateOpen() override { gate_->state = WatchedGate::State::kOpen; }
    void OnGateLost(bool /*proposed*/) override { gate_->state = WatchedGate::State::kLost; }

   private:
    const std::shared_ptr<WatchedGate> gate_;
  };

  Reply(const ExecContext& context, DeferredJob the_job)
      : command(context.command),
        args(context.args),
        db(context.db()),
        caller(context.caller),
        partitions(context.partitions()),
        job(std::move(the_job)) {}
  ~Reply() { StopWriting(); }

  // A search reads the indexes of its partitions, so it ends with their leadership. Its client's
  // later requests wait, so the next leader may run it. Any other read may have been followed by
  // writes, which a repetition would see. So it goes on after a split or a change of leader.
  bool MayGoOn() const {
    if (command.searches()) {
      return std::ranges::equal(partitions, periods, {}, &Partition::ready_period);
    }
    const auto is_lost = [](const auto& gate) { return gate->state == WatchedGate::State::kLost; };
    return std::ranges::none_of(gates, is_lost);
  }

  bool is_doubtful_search() const { return *presence == Presence::kDoubtful && command.searches(); }

  void Refuse() {
    result = {};
    result.executed = false;
    result.refusal = kTryAgain;
    const bool has_lost_lead = !std::ranges::all_of(partitions, &Partition::ready);
    if (command.searches() && has_lost_lead) result.repeat = Repeat::kAtNextLeader;
  }

  // Takes the gates out of the result, and has them watched.
  void WatchGates() {
    for (const PartitionGate& closed : result.ClosedGates()) {
      gates.push_back(std::make_shared<WatchedGate>(WatchedGate{closed}));
      closed.partition->WaitAt(closed.gate, std::make_unique<GateWatcher>(gates.back()));
    }
    result.gate = {};
    result.others.clear();
  }

  // Puts back those that the reply still has to wait for.
  void ReturnClosedGates() {
    for (const auto& gate : gates) {
      if (gate->state != WatchedGate::State::kClosed) continue;
      if (gate->where.partition == result.partition) {
        result.gate = gate->where.gate;
      } else {
        result.others.push_back(gate->where);
      }
    }
  }

  // Runs the job for one slice, and returns whether it is over.
  bool WriteSlice(const Clock& clock, int64_t end_ns) {
    const int64_t begin_ns = clock.MonotonicNs();
    slice_end_ns = end_ns;
    is_wanted = true;
    if (fiber == nullptr) fiber = std::make_unique<Fiber>(kStackBytes);
    const bool is_over =
        fiber->idle() ? fiber->Run([this, &clock] { Write(clock); }) : fiber->Resume();
    took_ns += clock.MonotonicNs() - begin_ns;
    return is_over;
  }

  // Unwinds the job, if it has begun.
  void StopWriting() {
    is_wanted = false;
    if (fiber != nullptr && !fiber->idle()) CHECK(fiber->Resume());
    fiber = nullptr;
    std::string().swap(bytes);
  }

  // Runs on the fiber.
  void Write(const Clock& clock) {
    resp::Writer writer(&bytes, caller.get().protocol);
    try {
      const CheckTrap trap;
      job(writer, took_ns, [&] {
        if (clock.MonotonicNs() < slice_end_ns) return false;
        fiber->Pause();
        if (!is_wanted) throw Unwanted();
        return true;
      });
    } catch (const Unwanted&) {
      bytes.clear();
    } catch (const std::exception& fault) {
      LogWarning("{} has met a fault of this server: {}", command.name, fault.what());
      bytes.clear();
      writer.Error(kInternalError);
    }
  }

  const Command& command;
  const OwnedArgs args;
  const uint32_t db;
  const OwnedCaller caller;
  const std::vector<Partition*> partitions;
  // For each partition: the Partition::ready_period that its gate is of, and LongRuns::KeepOpen.
  std::vector<uint64_t> periods;
  std::vector<std::shared_ptr<char>> kept;
  DeferredJob job;
  ExecResult result;
  std::vector<std::shared_ptr<WatchedGate>> gates;  // none for a search
  LongRuns::OnOver done;
  // Set by the thread of the caller's core.
  const std::shared_ptr<std::atomic<Presence>> presence =
      std::make_shared<std::atomic<Presence>>(Presence::kThere);
  int64_t deadline_ms = INT64_MAX;  // see ExecContext::Defer

  std::unique_ptr<Fiber> fiber;
  bool is_wanted = true;
  int64_t slice_end_ns = 0;
  int64_t took_ns = 0;
  std::string bytes;
};

DeferredReplies::DeferredReplies(Partition* partition, Account account)
    : partition_(partition), account_(std::move(account)) {}

DeferredReplies::~DeferredReplies() = default;

void DeferredReplies::Add(const ExecContext& context, DeferredJob job, int64_t deadline_ms) {
  Reply& reply = *replies_.emplace_back(std::make_unique<Reply>(context, std::move(job)));
  reply.deadline_ms = deadline_ms;
  for (Partition* const partition : reply.partitions) {
    reply.periods.push_back(partition->ready_period());
    reply.kept.push_back(partition->runs().KeepOpen());
  }
}

ExecResult DeferredReplies::Suspend(ExecResult result) {
  Reply& reply = *replies_.back();
  reply.result = std::exchange(result, {});
  if (!reply.command.searches()) reply.WatchGates();
  result.suspended = true;
  return result;
}

bool DeferredReplies::WhenOver(LongRuns::OnOver& done) {
  if (replies_.empty() || replies_.back()->done != nullptr) return false;
  replies_.back()->done = std::move(done);
  Schedule();
  return true;
}

void DeferredReplies::Schedule() {
  if (replies_.empty() || std::exchange(is_scheduled_, true)) return;
  scheduled_ns_ = partition_->host()->clock().MonotonicNs();
  partition_->host()->RunSoon([this] { Continue(); });
}

void DeferredReplies::AskPresences() {
  PartitionHost& host = *partition_->host();
  const int64_t now_ms = host.clock().MonotonicMs();
  if (now_ms - asked_ms_ < kAskPresencesMs) return;
  asked_ms_ = now_ms;
  for (const std::unique_ptr<Reply>& reply : replies_) {
    host.AskPresence(reply->caller.get(),
                     [known = reply->presence](Presence now) { *known = now; });
  }
}

size_t DeferredReplies::TakeTurn() {
  const int64_t now_ms = partition_->host()->clock().MonotonicMs();
  std::vector<size_t> wanted;
  std::vector<int64_t> took_ns;
  std::optional<size_t> doubtful;  // the oldest
  size_t searches = 0;
  size_t others = 0;
  bool has_extra = false;  // a new search beyond the limit
  for (size_t i = 0; i < replies_.size(); ++i) {
    const Reply& reply = *replies_[i];
    // It ends in its next slice, and would keep its memory until then.
    if (*reply.presence == Presence::kGone || now_ms > reply.deadline_ms) return i;
    if (reply.is_doubtful_search()) {
      if (doubtful.has_value() && reply.fiber != nullptr) return i;  // see MustStartOver
      doubtful = doubtful.value_or(i);
      continue;
    }
    if (!reply.command.searches()) {
      if (++others > kMostOtherReadsAtOnce) continue;
    } else if (++searches > kMostSearchesAtOnce) {
      if (has_extra || reply.took_ns >= kFirstSlicesNs) continue;
      has_extra = true;
    }
    wanted.push_back(i);
    took_ns.push_back(reply.took_ns);
  }
  const bool is_for_doubtful = ++turns_ % kTurnsPerDoubtful == 0 || wanted.empty();
  if (is_for_doubtful && doubtful.has_value()) return *doubtful;
  return wanted[order_.Next(took_ns)];
}

bool DeferredReplies::MustStartOver(size_t at) const {
  const Reply& reply = *replies_[at];
  const auto older = std::span(replies_).first(at);
  if (reply.is_doubtful_search()) return std::ranges::any_of(older, &Reply::is_doubtful_search);
  if (!reply.command.searches() || reply.took_ns < kFirstSlicesNs) return false;
  const auto counts = [](const std::unique_ptr<Reply>& one) {
    return one->command.searches() && !one->is_doubtful_search();
  };
  return std::cmp_greater_equal(std::ranges::count_if(older, counts), kMostSearchesAtOnce);
}

void DeferredReplies::Continue() {
  AskPresences();
  const size_t at = TakeTurn();
  const std::vector<Partition*> partitions = replies_[at]->partitions;
  partition_->host()->WithCoresLocked(partitions, [&] {
    if (!RunSlice(at)) return;
    std::unique_ptr<Reply> ended = std::move(replies_[at]);
    replies_.erase(replies_.begin() + static_cast<std::ptrdiff_t>(at));
    std::vector<std::string> bytes;
    if (ended->result.executed) bytes.push_back(std::move(ended->bytes));
    const ExecResult result = std::move(ended->result);
    LongRuns::OnOver done = std::move(ended->done);
    ended.reset();
    for (Partition* const partition : partitions) partition->indexes().Tick();
    done(result, std::move(bytes));
  });
  is_scheduled_ = false;
  Schedule();
}

bool DeferredReplies::RunSlice(size_t at) {
  Reply* const reply = replies_[at].get();
  if (!reply->MayGoOn()) {
    reply->Refuse();
    return true;
  }
  if (*reply->presence == Presence::kGone) {
    reply->StopWriting();
    reply->bytes = "-ERR the client of this request has left\r\n";
  } else {
    const Clock& clock = partition_->host()->clock();
    SliceLengths& lengths = partition_->host()->slice_lengths;
    const bool is_over =
        reply->WriteSlice(clock, lengths.EndOfNext(scheduled_ns_, clock.MonotonicNs()));
    lengths.NoteEnd(clock.MonotonicNs());
    if (!is_over && MustStartOver(at)) reply->StopWriting();
    if (!is_over) return false;
  }
  reply->ReturnClosedGates();
  account_({&reply->command, reply->args.args(), reply->db}, reply->caller.get(), reply->took_ns,
           reply->bytes);
  return true;
}

// ---- For the handler

bool ExecContext::MayDefer() const {
  if (!may_postpone_ || command.may_write()) return false;
  // A transaction and a receipt need the reply at once.
  if (caller.in_transaction || caller.once != nullptr) return false;
  // A follower forwards a long read, and a workspace doesn't outlive its requests.
  return home_->ready() && home_->workspace() == nullptr && home_->host_->core() != nullptr;
}

void ExecContext::Defer(DeferredJob job, int64_t deadline_ms) {
  CHECK(MayDefer());
  home_->deferred_.Add(*this, std::move(job), deadline_ms);
  deferred_ = true;
}

}  // namespace holdfast::engine
