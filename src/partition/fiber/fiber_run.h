// One request on a stack of its own, and how far it is. See partition/fiber/long_runs.h.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/fiber.h"
#include "partition/exec_result.h"
#include "partition/fiber/long_runs.h"
#include "partition/outcome.h"
#include "partition/txn/local_txn.h"
#include "request/caller.h"
#include "request/command.h"
#include "request/moment_step.h"
#include "request/once.h"
#include "request/owned_args.h"

namespace holdfast::engine {

// Lua allows 200 calls from C inside each other, which take up to 9 KB each (callbacks of gsub);
// commands run on top of that.
inline constexpr size_t kStackBytes = size_t{4} << 20;

// A caller whose texts outlive the request. Stays where it is, since it points into itself.
class OwnedCaller {
 public:
  explicit OwnedCaller(const Caller& caller)
      : caller_(caller),
        address_(caller.address),
        name_(caller.name),
        acl_user_(caller.acl_user),
        once_(caller.once == nullptr ? Once() : *caller.once),
        moment_(caller.moment == nullptr ? MomentStep() : *caller.moment),
        sender_(caller.sender == nullptr ? nullptr : *caller.sender) {
    caller_.address = address_;
    caller_.name = name_;
    caller_.acl_user = acl_user_;
    if (caller.once != nullptr) caller_.once = &once_;
    if (caller.moment != nullptr) caller_.moment = &moment_;
    if (caller.sender != nullptr) caller_.sender = &sender_;
  }
  OwnedCaller(const OwnedCaller&) = delete;
  OwnedCaller& operator=(const OwnedCaller&) = delete;

  const Caller& get() const { return caller_; }

 private:
  Caller caller_;
  const std::string address_;
  const std::string name_;
  const std::string acl_user_;
  const Once once_;
  const MomentStep moment_;
  const std::shared_ptr<const Sender> sender_;
};

// How far a run is. It may end in each of these phases, and goes on only as drawn:
//
//     kBegins ──▶ kGoesOn ──▶ kFailed ──▶ kAnew ──▶ kGoesOn
//        │ └─────────────────────▲ ▲────────┘
//        └─▶ kReserved ──▶ kReturns
class RunPhase {
 public:
  enum Name : uint8_t {
    kBegins,    // its first slice runs
    kGoesOn,    // it is suspended between two slices
    kFailed,    // nothing that it still does matters, and what it has changed is taken back
    kAnew,      // that is done, and it runs again when it has all partitions
    kReserved,  // the partition has no run of its own, but belongs to one of another partition
    kReturns,   // which has failed: what it has changed here is taken back
  };
  static bool MayFollow(Name now, Name next);

  Name now() const { return now_; }
  // REQUIRES: MayFollow.
  void Become(Name next);

 private:
  Name now_ = kBegins;
};

struct FiberRun {
  // Copies the requests: what they came from doesn't outlive a suspension.
  FiberRun(std::unique_ptr<Fiber> stack, LongRuns::Task task);
  // For a partition that is reserved for `run`, whose local transaction has it.
  FiberRun(const FiberRun& run, const Partition* partition);

  // It stands for a run of another partition, which may be over by now.
  bool is_reserved() const { return fiber == nullptr; }
  bool failed() const { return phase.now() == RunPhase::kFailed; }
  // Whether the partition's run runs at this moment, and not something beside it.
  bool is_inside() const {
    const Fiber* const stack = reserved_for == nullptr ? fiber.get() : reserved_for->fiber.get();
    return stack != nullptr && stack->inside();
  }
  const Request& request() const { return requests[current]; }

  RunPhase phase;
  std::unique_ptr<Fiber> fiber;
  const FiberRun* reserved_for = nullptr;  // in kReserved

  std::vector<OwnedArgs> args;
  std::vector<Request> requests;
  const OwnedCaller caller;
  size_t first = 0;    // the requests before it have run already
  size_t current = 0;  // index of the request that runs
  std::vector<std::string> replies;
  Outcome outcome;
  std::string_view end_reason;  // not empty: it has to end with this error
  LongRuns::OnOver done;

  int64_t began_ns = 0;
  int64_t slice_began_ns = 0;
  int64_t slice_end_ns = 0;
  int64_t awake_ns = 0;        // from began_ns to slice_began_ns, without stalls of the process
  bool busy = false;           // a script that has taken longer than busy-reply-threshold
  bool script_writes = false;  // see LongRuns::NoteScriptWrites

  RequestBegin begin;
  // The open batch has only its effects, and isn't proposed before it is over.
  bool holds_batch = false;
  // Of a command that gives way: others run meanwhile, but for what would change these keys, by
  // their hashes (none: any key), or overtake a request that is held.
  bool shares = false;
  std::vector<uint64_t> pinned;
  std::string origin;   // whose later requests wait for it; see Origin::Name
  bool closed = false;  // something has waited since before: nothing runs beside it

  // Of a request over several partitions.
  std::shared_ptr<LocalTxn> local_txn;
  const bool began_on_one = local_txn == nullptr;  // it takes the others when it comes to them
  // Not 0: it has come to a key of another partition, and waits until then for all of them.
  int64_t wants_all_until_ns = 0;
  // Once it is undone it runs on all partitions. If it began on several, its operation repeats it
  // (Repeat::kOnAllPartitions). If it began on one, LongRuns::RestartOnAll does.
  bool repeats_on_all = false;
  bool restarts_on_all = false;
  // Of a transaction that has given way: others have run since its conditions were looked at. What
  // it has WATCHed, as LongRuns::AsFound said when it began.
  std::vector<WatchedKey> watched;
  // Set: they don't hold any more. It is the error of the guard, or empty for a watched key.
  std::optional<std::string> not_begun;
};

// A command that takes long, and waits until the one before it is over. It has done nothing yet.
struct LongRuns::Postponed {
  Postponed(const Request& request, const Caller& the_caller)
      : command(request.command), args(request.args), db(request.db), caller(the_caller) {}

  const Command* const command;
  const OwnedArgs args;
  const uint32_t db;
  const OwnedCaller caller;
  std::string origin;  // whose later requests wait for it; see Origin::Name
  OnOver done;
};

}  // namespace holdfast::engine
