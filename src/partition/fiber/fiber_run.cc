#include "partition/fiber/fiber_run.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"

namespace holdfast::engine {

bool RunPhase::MayFollow(Name now, Name next) {
  constexpr auto kBit = [](Name name) { return 1u << name; };
  constexpr std::array<uint32_t, 6> kNext = {
      kBit(kGoesOn) | kBit(kFailed) | kBit(kReserved),  // kBegins
      kBit(kFailed),                                    // kGoesOn
      kBit(kAnew),                                      // kFailed
      kBit(kGoesOn) | kBit(kFailed),                    // kAnew
      kBit(kReturns),                                   // kReserved
      0,                                                // kReturns
  };
  return (kNext[now] & kBit(next)) != 0;
}

void RunPhase::Become(Name next) {
  CHECK(MayFollow(now_, next));
  now_ = next;
}

FiberRun::FiberRun(std::unique_ptr<Fiber> stack, LongRuns::Task task)
    : fiber(std::move(stack)),
      caller(task.caller),
      first(task.first),
      current(std::min(task.first, task.requests.size() - 1)),
      replies(std::move(task.replies)),
      outcome(std::move(task.outcome)),
      begin(task.begin),
      shares(outcome.runs_again && !task.caller.in_transaction),
      local_txn(std::move(task.local_txn)),
      watched(std::move(task.watched)) {
  replies.resize(task.requests.size());
  args.reserve(task.requests.size());
  for (const Request& one : task.requests) {
    args.emplace_back(one.args);
    requests.push_back({one.command, args.back().args(), one.db});
  }
}

FiberRun::FiberRun(const FiberRun& run, const Partition* partition)
    : reserved_for(&run),
      requests({run.request()}),  // its arguments are that run's: only for kReserved
      caller(Caller()),
      begin(run.local_txn->BeginIn(partition)),
      shares(run.shares) {}

}  // namespace holdfast::engine
