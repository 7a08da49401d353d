// What takes long in a partition runs on a stack of its own: it is suspended now and then, so that
// the loop serves others, and goes on in slices.
//
//     Start ──▶ over within the first slice: like any other request
//       └──▶ suspended ──slices──▶ over: the callers of WhenOver get what it answers
//                │
//                └─ leadership is lost: it ends with an error, and nothing of it was proposed
//
// A script or transaction has the partition for itself meanwhile (runs_alone): its effects are in
// memory and in the open batch, which is not proposed, and no client sees them. Other requests are
// queued, or answered BUSY when a script has taken longer than busy-reply-threshold; no key expires
// or is evicted between its slices. Beside a command that gives way others run: see
// partition/fiber/long_runs_commands.cc.
//
// A local transaction runs at its home partition, and reserves its other partitions until it is
// over (partition/fiber/long_runs_local_txn.cc). A request that fails is taken back
// (partition/fiber/long_runs_undo.cc).
//
// Only the thread that holds the partition's core lock (engine/core_lock.h).
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "partition/exec_result.h"
#include "partition/outcome.h"
#include "partition/wait/turns.h"
#include "request/caller.h"
#include "request/command.h"

namespace holdfast {
class Fiber;
}

namespace holdfast::engine {

struct ColdValue;
struct FiberRun;
class Partition;
class PartitionHost;

class LongRuns {
 public:
  // `long_elements`, `long_slice_ns`: see PartitionOptions.
  LongRuns(Partition* partition, uint64_t long_elements, int64_t long_slice_ns);
  ~LongRuns();

  // ---- What others may do meanwhile.
  // Keeps the partition from being closed while it lives: for a script that has started over on all
  // partitions, or a deferred reply.
  std::shared_ptr<char> KeepOpen() const { return kept_open_; }
  bool awaits_answers() const { return kept_open_.use_count() > 1; }
  // A request is suspended, and doesn't run at this moment.
  bool suspended() const { return run_ != nullptr && IsSuspended(); }
  // The same, and it has the partition for itself.
  bool runs_alone() const { return run_ != nullptr && IsAlone(); }
  // The open batch belongs to it, and must not be proposed.
  bool holds_batch() const { return run_ != nullptr && HoldsBatch(); }
  // Something runs on this partition's other stack at this moment.
  bool inside() const { return run_ != nullptr && IsInside(); }
  // The error for a command with these flags while a script takes long; empty: there is none.
  std::string_view WhyBusy(uint32_t flags) const {
    return run_ == nullptr ? std::string_view() : WhyBusyWith(flags);
  }
  // Whether there is no run, and nobody's turn.
  bool idle() const { return run_ == nullptr && turns_.kept_until_ns() == 0; }
  // Whether a request of this client has to wait for the fiber, whatever it does.
  bool MustWait(const Origin& origin) const;
  // Whether these requests may run beside a command that gives way, if there is one.
  bool MayRunBeside(const Origin& origin, std::span<const Request> requests) const;
  // Partition::Hold, for a request that waits for the fiber.
  void Hold(std::string connection, HeldRequest request);
  Turns& turns() { return turns_; }
  // A tick comes. It has to come again when what is suspended now is over.
  void NoteTick() { misses_tick_ = suspended(); }
  // A suspended command has been set aside for another request, and goes on behind it.
  bool has_aside() const { return aside_ != nullptr; }

  // ---- What runs.
  struct Task {
    std::span<const Request> requests;
    const Caller& caller;
    RequestBegin begin;                     // of all of them
    size_t first = 0;                       // those before it have run already
    Outcome outcome = {};                   // of these, or of checking the watched keys
    std::vector<std::string> replies = {};  // of these, or none
    std::vector<WatchedKey> watched = {};   // see AsFound
    std::shared_ptr<LocalTxn> local_txn =
        {};  // whose home is this partition; null: it has no other
  };
  // Whether the command may have to be suspended: it runs a script, or reads keys that its
  // arguments don't name, whose values may have to be loaded.
  bool IsFor(const Command& command) const;
  // The same for a transaction. `may_suspend`: nothing is suspended in any of its partitions.
  bool IsFor(std::span<const Request> requests, bool may_suspend) const;
  ExecResult Start(Task task, std::vector<std::string>* replies);
  // Runs a script that only reads while another node leads. False, with nothing appended: it needs
  // the leader, or more than one slice.
  bool TryOnCopy(const Request& request, Caller caller, std::string* out);
  // A command that has asked for more time (ExecContext::NeedsTime).
  ExecResult RunLong(const Request& request, const Caller& caller, std::string* out);
  // The request that has just run has a failure: it is taken back, which takes a moment, as if it
  // had been suspended.
  ExecResult UndoFailed(const Request& request, const Caller& caller, Outcome outcome,
                        std::shared_ptr<LocalTxn> local_txn = nullptr);
  // Memory and batch are without its effects.
  void Undone();
  // The keys with the revisions that they have in this partition; 0: there is no such key.
  std::vector<WatchedKey> AsFound(std::vector<WatchedKey> watched) const;

  // The replies of the request, one for each of its commands; or its refusal says why nothing of it
  // happened.
  using OnOver =
      absl::AnyInvocable<void(const ExecResult& result, std::vector<std::string> replies)>;
  // REQUIRES: the request that was executed last is suspended, and this is the first call for it.
  // `origin`: whose later requests wait for it; null when they do so anyway. A result with gates
  // comes under the core locks of their partitions.
  void WhenOver(OnOver done, const Origin* origin = nullptr);
  // Called once after PartitionHost::ContinueLater.
  void Continue();
  // Ends a suspended request and forgets its effects. With `answer` it and what waits behind it are
  // told. REQUIRES: the partition doesn't lead any more, has nothing of it, or the core ends.
  void Abandon(bool answer);
  // Whether the run is a local transaction's. Such a run can end only under the core locks of all
  // its partitions, and needs this partition's memory until then.
  bool EndsOnLocalTxn() const;

  // ---- For what runs on the other stack. Where they return an error, it has to end with that.
  // Called by a script every now and then.
  std::string_view ScriptPoint();
  // The same, but always lets other requests run: for a script that waits for something.
  std::string_view Await();
  // Returns when the request's values are in memory.
  std::string_view AwaitValues(const Request& request);
  std::string_view AwaitValues(Partition* owner, const std::vector<ColdValue>& values);
  // For a script that comes to a key of another partition: returns when the script has all
  // partitions.
  std::string_view ReachAll();
  LocalTxn* local_txn() const;
  const Request& request() const;  // the one that runs
  // For a command that gives way: lets others in when it has run for long enough, and adds to
  // `paused_ns` for how long. False: nobody wants its outcome any more.
  bool LetOthersIn(bool has_changed, int64_t* paused_ns);
  uint64_t long_elements() const { return long_elements_; }
  void EndScript(std::string_view error);
  // No further command runs, and all is taken back and refused with `error`, which is static.
  void FailTransaction(std::string_view error);
  // Not empty: the script has to end with this error.
  std::string_view end_reason() const;
  // It calls a command that writes: when that changes something, it can't be killed any more.
  void NoteScriptWrites();

  // ---- Scripts, for administrators.
  enum class Killed : uint8_t { kNoScript, kHasWritten, kOtherKind, kKilled };
  // `function`: ends only FCALL; else only EVAL.
  Killed KillScript(bool function);
  // What was called, and for how long it has run.
  struct Script {
    bool function = false;
    std::vector<std::string> request;
    int64_t duration_ms = 0;
  };
  std::optional<Script> FindScript() const;

 private:
  // A command that takes long, and waits until the one before it is over.
  struct Postponed;

  bool IsSuspended() const;
  bool IsAlone() const;
  bool HoldsBatch() const;
  bool IsInside() const;
  std::string_view WhyBusyWith(uint32_t flags) const;
  bool RunsScript() const;
  bool RunsFunction() const;
  void SetBusy(bool busy);
  bool HasWritten() const;
  // Notes that a new slice begins. True: since this one the script takes too long for others.
  bool BeginSlice();

  FiberRun& Make(Task task);
  ExecResult StartLong(const Request& request, const Caller& caller,
                       std::vector<std::string>* replies);
  void Postpone(std::unique_ptr<Postponed> postponed);
  void RunPostponed(std::unique_ptr<Postponed> postponed);
  void PinKeys();
  bool RunFirstSlice();  // whether it is over
  bool MayBeginAgain();
  void Answer();
  // Takes the run out after its last slice, and lets its effects be proposed.
  std::unique_ptr<FiberRun> Release();
  // Takes the run out. What was set aside for it is back.
  std::unique_ptr<FiberRun> End();
  bool IsAwaited() const;  // by a queued request
  void ServeHeld();
  // Makes room for another run beside a command that lets others in.
  void SetAside();
  // The run gets the open batch for itself, and gives it back.
  void HoldEffects();
  void ReleaseEffects();

  // See partition/fiber/long_runs_local_txn.cc.
  void ReserveFor(const FiberRun& run);
  bool IsReservedFor(const FiberRun& run) const;
  void ContinueLocalTxn();
  void FailOn(const LocalTxn& local_txn);
  void TakeAll();
  enum class Reach : uint8_t { kWaits, kGivesWay, kRestartsOnAll, kAll };
  Reach LookAt(const std::vector<Partition*>& all);
  void Take(const std::vector<Partition*>& all);
  bool GoesBefore(const LongRuns& other) const;
  void AbortLocalTxn();

  // See partition/fiber/long_runs_undo.cc.
  void EndFiber();
  void Undo();
  void EndUndo();
  void RunAgain();
  void RestartOnAll();

  Partition* const partition_;
  PartitionHost* const host_;
  const uint64_t long_elements_;
  const int64_t long_slice_ns_;
  Turns turns_;
  std::unique_ptr<FiberRun> run_;  // null: nothing runs on another stack, or is suspended
  const std::shared_ptr<char> kept_open_ = std::make_shared<char>();
  std::unique_ptr<FiberRun> aside_;        // lets others in, and run_ is one of them
  std::unique_ptr<Fiber> spare_;           // a stack for the next run
  std::unique_ptr<Postponed> unanswered_;  // was postponed, and WhenOver comes next
  bool misses_tick_ = false;
};

}  // namespace holdfast::engine
