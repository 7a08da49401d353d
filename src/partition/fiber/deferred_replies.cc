#include "partition/fiber/deferred_replies.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <exception>
#include <utility>

#include "base/fiber.h"
#include "base/log.h"
#include "partition/fiber/fiber_run.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// A write takes two or three turns, and meets a slice in each.
constexpr int64_t kDeferredSliceNs = 150'000;
// So many take turns, each with a stack, and the others wait. Only searches have a common limit for
// their memory, so other reads are fewer.
constexpr size_t kMostSearchesAtOnce = 64;
constexpr size_t kMostOtherReadsAtOnce = 4;
constexpr int64_t kLookForAbandonedMs = 1000;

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
  bool WriteSlice(const Clock& clock) {
    const int64_t begin_ns = clock.MonotonicNs();
    slice_end_ns = begin_ns + kDeferredSliceNs;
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
  }

  // Runs on the fiber.
  void Write(const Clock& clock) {
    resp::Writer writer(&bytes, caller.get().protocol);
    try {
      const CheckTrap trap;
      job(writer, [&] {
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
  const std::shared_ptr<std::atomic<bool>> is_abandoned =
      std::make_shared<std::atomic<bool>>(false);

  std::unique_ptr<Fiber> fiber;
  bool is_wanted = true;
  int64_t slice_end_ns = 0;
  int64_t took_ns = 0;
  std::string bytes;
};

DeferredReplies::DeferredReplies(Partition* partition, Account account)
    : partition_(partition), account_(std::move(account)) {}

DeferredReplies::~DeferredReplies() = default;

void DeferredReplies::Add(const ExecContext& context, DeferredJob job) {
  Reply& reply = *replies_.emplace_back(std::make_unique<Reply>(context, std::move(job)));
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
  partition_->host()->RunSoon([this] { Continue(); });
}

void DeferredReplies::LookForAbandoned() {
  PartitionHost& host = *partition_->host();
  const int64_t now_ms = host.clock().MonotonicMs();
  if (now_ms - looked_ms_ < kLookForAbandonedMs) return;
  looked_ms_ = now_ms;
  for (const std::unique_ptr<Reply>& reply : replies_) {
    host.AskWhetherGone(reply->caller.get(),
                        [is_abandoned = reply->is_abandoned] { *is_abandoned = true; });
  }
}

size_t DeferredReplies::TakeTurn() {
  std::array<size_t, kMostSearchesAtOnce + kMostOtherReadsAtOnce> running = {};
  size_t count = 0;
  size_t free_for_searches = kMostSearchesAtOnce;
  size_t free_for_others = kMostOtherReadsAtOnce;
  for (size_t i = 0; i < replies_.size(); ++i) {
    // It would keep its memory for as long as those before it run.
    if (*replies_[i]->is_abandoned) return i;
    size_t& free = replies_[i]->command.searches() ? free_for_searches : free_for_others;
    if (free == 0) continue;
    --free;
    running[count++] = i;
  }
  return running[turn_++ % count];
}

void DeferredReplies::Continue() {
  LookForAbandoned();
  const size_t at = TakeTurn();
  const std::vector<Partition*> partitions = replies_[at]->partitions;
  partition_->host()->WithCoresLocked(partitions, [&] {
    if (!RunSlice(replies_[at].get())) return;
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

bool DeferredReplies::RunSlice(Reply* reply) {
  if (!reply->MayGoOn()) {
    reply->Refuse();
    return true;
  }
  if (*reply->is_abandoned) {
    reply->StopWriting();
    reply->bytes = "-ERR the client of this request has left\r\n";
  } else if (!reply->WriteSlice(partition_->host()->clock())) {
    return false;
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

void ExecContext::Defer(DeferredJob job) {
  CHECK(MayDefer());
  home_->deferred_.Add(*this, std::move(job));
  deferred_ = true;
}

}  // namespace holdfast::engine
