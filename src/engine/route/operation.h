// An operation owns a request from the moment it can't run at once until its reply. It chooses the
// way of each attempt by the present map and leaders. Router, partition and coordinator report how
// the attempt ended, and the operation's RetryState says what follows. dispatch/README.md has the
// diagram of states.
//
// An *attempt* is one try to run the request. If it takes several partitions of another node, or is
// part of a series, its receiver makes an operation for it as well. That one *is an attempt*: it
// never sends the request on, but gives it back to the operation that owns it.
//
// These rules hold, and are checked:
// - The state changes only in Enter, by the table in operation_state.h. kAnswered is final, so a
//   request gets one reply.
// - An attempt starts only if the previous operation lets this one follow, or takes it along.
// - A blocking operation is the last one of its pipeline, and makes its attempts alone.
// - No arguments stay borrowed after Start.
//
// The checks rely on two things outside this class. The node's map is replaced only under the locks
// of all cores (Repartitions::Publish), so within a task it changes only in LockCores. And the
// result of a series, a coordinator or a gate always comes in a later task, never from inside the
// call that asks for it.
//
// Loop thread of the client's core, which is its home. Other cores only pass it on, read its
// request during an attempt, and may drop the last reference.
#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "engine/route/open_partitions.h"
#include "engine/route/operation_state.h"
#include "engine/route/routed.h"
#include "engine/route/verdicts.h"
#include "partition/exec_result.h"
#include "partition/txn/coordinator.h"
#include "partition/txn/local_txn.h"
#include "partition/wait/admission.h"
#include "partition/wait/wait_queue.h"

namespace holdfast::engine {

class Forwarding;
class Operation;
class RouteHost;

// The operations of one connection that may still run, in the order of their requests. Each makes
// an attempt when the one before it is answered, behind it in one lane, or together with it
// (docs/design.md#requests-keep-their-order). A blocking operation is the last one.
struct Pipeline {
  // With more bytes of replies for another node, the rest of a series goes back. Its sender tries
  // again when it has received them.
  static constexpr size_t kMostReplyBytes = size_t{4} << 20;

  std::list<std::shared_ptr<Operation>> operations;
  std::map<uint32_t, LaneOrder> lanes;  // by partition; see RouterHost::OrderOf

  // ---- At the receiver of a series, whose attempts are the operations.
  // The place of the first reply. Its client is the link as PeerServer names it; 0: another core.
  ReplyAddress sender;
  size_t reply_bytes = 0;  // of the replies so far, if they go to another node
  // Whether the remaining attempts have to go back, as when the sender may repeat an earlier one.
  bool is_broken = false;
  // Whether a reply has left that may have no note. A distributed transaction wouldn't take it
  // along.
  bool has_unlogged_reply = false;

  bool is_of_peer() const { return sender.client != 0; }
  // Walks all operations; for the simulation. REQUIRES: no function of an operation is running.
  void CheckInvariants() const;
};

class Operation final : public Routed, public std::enable_shared_from_this<Operation> {
 public:
  using Found = absl::AnyInvocable<void(bool found)>;

  // Both get the operation, which has been answered.
  using Answer = absl::AnyInvocable<void(const Operation&, PeerReply)>;
  using GatedAnswer = absl::AnyInvocable<void(const Operation&, Partition* first, const ExecResult&,
                                              std::vector<std::string> replies)>;
  using Prepare = absl::AnyInvocable<void(std::shared_ptr<Operation>)>;

  // All that an operation is told. The code that makes it changes none of this afterwards, except
  // the request in `prepare`.
  struct Description {
    PeerRequest request;  // each attempt fills in what its leader has to know
    // The connection, and its place for the reply. Client 0: the node itself asks. Slot 0: there is
    // no place, or none yet (AnswerAt).
    uint64_t client = 0;
    uint64_t slot = 0;
    // The ids that a multi-partition request needs, in rising order. Empty: they are to be found.
    std::vector<uint32_t> partitions = {};
    // Those in which earlier requests of the connection have run at this node, and aren't final.
    // The request runs as a local transaction that covers them, or waits for these requests.
    std::vector<uint32_t> after = {};
    // It takes its turn in the connection's Pipeline. REQUIRES: there is a client.
    bool is_ordered = true;
    // The connection's next requests may be dispatched before its reply, and go along with it.
    bool is_pipelined = false;
    // It needs no order with such requests in other partitions.
    bool is_loose = false;
    // Another operation owns the request, and has sent it here as one attempt. That one also ends
    // the request's watches.
    bool is_attempt = false;
    bool has_unwatched = false;      // an earlier run has ended its watches
    bool tracks_reads = false;       // see RouteHost::TrackReads
    bool reads_unconfirmed = false;  // see Caller

    // ---- Each of these is called once at most, and may be null.
    // Takes the reply, which is final. Null: a command's reply goes to RouteHost::Reply.
    Answer answer = nullptr;
    // Takes the result of a local transaction instead of `answer`, under the core locks and before
    // the gates open, so that the client goes on meanwhile. `first` ran the commands.
    GatedAnswer answer_gated = nullptr;
    // Completes the request's arguments before it first goes to the router. OnPrepared or OnServed
    // has to follow.
    Prepare prepare = nullptr;
  };

  Operation(Forwarding* home, Description&& description);
  ~Operation();

  // ---- The start: one of these. The reply may come before they return.
  // `borrowed`: the arguments of a multi-partition command, which are copied only if it has to
  // wait.
  void Start(Args borrowed = {});
  // The same for consecutive requests of a connection, which have come together.
  using Series = std::vector<std::shared_ptr<Operation>>;
  static void StartAll(const Series& series);
  // The request ran at once, and waits for keys in its partition. That has kept `args`, and returns
  // them by OnGivenBack.
  void AdoptBlocked(Args args);
  // The request ran at once, and was suspended. Under the partition's core lock.
  void AdoptSuspended(Partition* partition);
  // These requests of one connection ran at once, and their replies wait for gates. They take
  // their places in the pipeline, by those of their replies. OnDelivered or OnUndone follows for
  // each.
  static void AdoptGated(const Series& series);

  // ---- After the start, while there is no reply: the client waits for it, or goes on.
  // Has RouteHost::Release called after the reply.
  void HoldClient();
  // Notes the place that the client has reserved for the reply, before it has gone on. The reply
  // can't be appended to the client's others any more, so `answer_gated` is dropped.
  void AnswerAt(uint64_t slot);

  bool is_attempt() const { return is_attempt_; }
  bool is_pipelined() const { return is_pipelined_; }
  bool holds_client() const { return holds_client_; }
  // The place of the reply, by the description or by AnswerAt; 0: there is none.
  uint64_t reply_slot() const { return reply_slot_; }
  bool is_running() const { return state_ == State::kRunning; }
  bool is_answered() const { return state_ == State::kAnswered; }
  // Whether it may use any partition, so that the connection's other requests can't run beside it.
  bool IsExclusive() const;
  // Whether later requests of the connection have to wait for it, or to go along with it.
  bool StopsOthers() const;
  // Whether it is in a lane, where the next request for its partition may follow it.
  bool LetsFollow() const;
  // Whether the next request should be dispatched now. REQUIRES: started, and not answered.
  bool LetsClientGoOn();
  bool waits_for_leaders() const { return has_timer_ && state_ == State::kWaiting; }
  Pipeline* pipeline() const { return pipeline_; }
  // The command's arguments if they are borrowed; else empty.
  Args borrowed() const { return borrowed_; }

  // Goes on if it has waited for the end of a pause (RouteHost::IsPaused).
  void EndPause();
  // Goes on after `prepare`. May lock cores.
  void OnPrepared();

  // ---- Results. They may come from code that is using a partition, so none of these locks a core.
  // The request has left the router's lane with this reply.
  void OnReply(PeerReply&& result);
  // The request has left the lane unexecuted, since the partition's group is sealed, or it is set
  // back.
  void OnPassedOn();
  // After AdoptGated: the client gets the reply by the way that it had before.
  void OnDelivered();
  // The request has run at this node, and changed nothing.
  void OnUndone();
  // A partition of this node has answered the blocked request, or gives it back.
  void OnServed(std::string served);
  void OnGivenBack(OwnedArgs args);

  // ---- Requests to end.
  // CLIENT UNBLOCK; see ClientWait::Unblock. REQUIRES: blocks().
  void Unblock(bool with_error, Found found);
  // The client is gone. The request gets no further attempt, and waits for no key.
  void Cancel();
  // Returns an attempt to its sender, unless it is running. REQUIRES: is_attempt().
  void GiveBack();

 private:
  friend struct Pipeline;
  using State = OperationState;
  class Waker;
  // What has run under the core locks in one task.
  struct LocalRuns {
    size_t reply_bytes = 0;
    OpenPartitions open;
    bool is_for_memory = true;  // all of it
  };

  void Enter(State next) {
    CHECK(MayFollow(state_, next));
    state_ = next;
  }
  bool IsBetweenAttempts() const { return state_ == State::kQueued || state_ == State::kWaiting; }
  // The arguments of one of the request's commands, borrowed or its own.
  Args ArgsOf(const PeerCommand& one) const {
    return borrowed_.empty() ? one.args.args() : borrowed_;
  }

  // ---- operation.cc: order, the router, and the reply.
  void Init(Args borrowed);
  void JoinPipeline();
  void LeavePipeline();
  // Its neighbours in the pipeline; null: there is none.
  const Operation* Previous() const;
  Operation* Next() const;
  // Whether the two may be in lanes at the same time, as far as their partitions go.
  bool MayOverlap(const Operation& later) const;
  // Whether it may make an attempt of its own, as far as the order of its connection goes.
  bool HasTurn() const;
  // Whether the previous operation has begun an attempt in this state, and takes this one along.
  bool IsTakenAlong(State state) const;
  void WakeNext();
  // Whether a pause has begun while it was queued behind a series.
  bool IsPaused();
  // Has Proceed called in a later task. `from`: the core whose lock this thread holds.
  void Wake(Forwarding& from);
  // Attempt, also for the operations behind this one that may follow then.
  void Proceed();
  // Takes the next step, if there is one. It may be called in any state after the start, so a
  // wake-up too many does no harm. It locks cores only for a multi-partition request.
  void Attempt();
  // Waits while an earlier write of the connection is in doubt, and may yet take effect. Returns
  // whether it does.
  bool WaitsForDoubt();
  // Has Attempt called in a moment.
  void LookAgainSoon();
  void TrackReads();
  // The client has got the reply of a request that has run. `reads`: see PeerReply.
  void TrackScriptReads(const ScriptReads* reads);
  // Whether the operation takes its request to the children of a sealed partition. Otherwise the
  // request gets kReshaped, and the code that has made it sends it anew.
  bool FollowsKeys() const;
  // Does so if its partition is sealed. Returns whether it has.
  bool FollowKeys();
  // Copies borrowed arguments into the request.
  void KeepArgs();
  // Hands the request to the router, after `prepare`.
  void Submit();
  // Takes the end of an attempt without an answer; see RetryState::End.
  void Retry(Attempted how, int64_t since_ms);
  // Ends the wait for keys at that partition, in a task of its core.
  void UnblockAt(uint32_t id, bool with_error, Found found);
  // The partition that ends the request's wait for keys, when its time is up or the client asks.
  uint32_t PartitionOfWait() const { return is_in_key_queues_ ? timed_at_ : request.partition; }
  // Answers when caching clients have been told of the changes in the partitions `changed`. Until
  // then the operation keeps the state of its attempt.
  void FinishAfterCaches(PeerReply result, std::vector<uint32_t> changed);
  // Answers with an error that says that nothing was applied, if that is true of all attempts.
  void Refuse(std::string_view why);
  // Answers. A result that comes after the reply, as after Cancel, is dropped.
  void Finish(PeerReply&& result);
  // The operations behind this one have waited for leaders just as long.
  void EndPatienceOfLater();
  // Notes the reply in the series that this attempt is a member of.
  void NoteInSeries(const PeerReply& result);
  // Enters kAnswered. REQUIRES: the caller holds a reference, since the pipeline's goes.
  void End();

  // ---- operation_multi_partition.cc: the choice among local, forwarded and distributed.
  void AttemptMultiPartition();
  // Whether this attempt must not run any more, since its sender may have given it up.
  bool MayBeSuperseded();
  // Makes it a multi-partition request, which can cover further partitions.
  void Widen();
  // Fills `partitions_` and `cores_`, and `partition_ids_` if that is empty.
  void FindPartitions();
  void ForgetPartitions();
  // Adds a partition of this core, if the request has none and one fits.
  void AddOwnPartition();
  // A distributed attempt has found that one node has to lead. `needed`: see Coordinator::Result.
  void NeedOneNode(std::vector<uint32_t> needed);
  // That of the first partition; see PartitionStanding::family.
  uint64_t Family() const;
  // Whether the request can't run as a distributed transaction.
  bool NeedsOneNode() const;
  // A search outside a transaction moves no leaders. If several nodes lead, it is refused
  // (PeerReply::leaders_are_apart), and its client's node asks each of them.
  bool IsLoneSearch() const {
    return request.IsCommand() && request.commands[0].command->searches();
  }
  // Whether a node that leads all partitions runs the request as a local transaction.
  bool MayRunLocal() const;
  bool AllHaveLeaders() const;
  bool NamesKeyWithoutLeader() const;
  // Has the connection's requests that ran at once become operations, since this one can't cover
  // them. Returns whether it has to wait for them.
  bool WaitsForGated();
  // Chooses the way of a request that can't run as a local transaction of this node.
  void GoElsewhere();
  // Whether this node leads the home of this named attempt, in the term that it names.
  bool IsAtItsHome() const;
  // Whether this is a named attempt that its home doesn't let run now. REQUIRES: LockCores.
  bool IsRefusedAtHome() const;
  // Looks again in a moment, or refuses the request when its time is up.
  void WaitForLeaders();

  // ---- operation_series.cc: attempts together with the next operations.
  // The slot of each key that the request names.
  const std::vector<uint16_t>& Slots();
  // Whether the request is fit for a series or a shared transaction.
  bool MayShare();
  // Whether the previous operation may take this one along now.
  bool MayGoAlong();
  // This operation and those behind it that fit. REQUIRES: MayShare.
  Series SeriesOf(absl::FunctionRef<bool(Operation&)> fits);
  // Whether that node can run the request without a distributed transaction.
  bool RunsAt(raft::NodeId node);
  // Whether all its commands are for databases in memory.
  bool IsForMemory() const;
  // Whether a plain command is better off in a distributed transaction than waiting for it.
  bool IsWorthSharing() const;
  // Whether it has all these partitions anyway, or can cover them in a local transaction at that
  // node. REQUIRES: RunsAt.
  bool MayCover(std::span<const uint32_t> ids, raft::NodeId node);
  // The same operations, as far as that node can run them under one home.
  Series SeriesAt(raft::NodeId node);
  // Begins an attempt together with the requests behind it, if these have other partitions. Returns
  // whether it has. REQUIRES: it is the first operation, and has one partition.
  bool TakesOthersAlong();
  // Puts the attempt off once, so that the requests that have come with this one are dispatched.
  // Returns whether it did.
  bool YieldsToPipeline();
  // These two return false if the operation has to take another way.
  bool DelegateToLeader();
  // `runs_there`: the receiver leads all their partitions. Otherwise it coordinates them.
  bool Delegate(uint32_t partition, const Series& series, bool runs_there);
  void OnDelegated(Verdict ending);
  // The request may have run, so the earlier ones of its series can't run again. That matters only
  // where the log can't tell what became of them.
  void OvertakeEarlier();
  // The partition whose leader coordinates the request while coordinators contend for slots.
  uint32_t MeetingPartition();
  // Makes the attempt as a distributed transaction, which it shares if it can.
  void Coordinate();
  void CoordinateAlone();
  // This operation and those behind it that can share a distributed transaction.
  Series SeriesToShare();
  // Returns whether it has sent the series to the core that others contend with.
  bool DelegateToCommonCoordinator(const Series& series);
  // Enters kCoordinated, and returns what the coordinator needs of the operation.
  Coordinator::Member AsMember();
  void OnCoordinated(Coordinator::Result result);

  // ---- operation_local_txn.cc: an attempt under the core locks.
  // Locks the cores of its partitions. Other threads may use this core while it waits for them, so
  // the map and the partitions may have changed afterwards.
  void LockCores();
  // Runs this operation, and those behind it that can run at once, too.
  void RunLocalTxns();
  // Returns whether the request has run, and won't again, so that the next one may. Without
  // `may_wait` it stays queued if it can't start.
  bool RunLocalTxn(bool may_wait, LocalRuns* runs);
  // Prepares a request that is to run behind these. False: it can't cover them.
  bool Follows(const LocalRuns& runs);
  // Returns whether all partitions take the request now. Otherwise it waits, or is refused.
  bool Admit(std::span<const Request> requests, bool may_wait);
  // The error for a blocking request that an earlier attempt may have served; else empty.
  std::string_view TakeMarks();
  // Waits in the partition's queue for what `admission` names.
  void HoldAt(Partition* partition, Admission admission);
  // Closes all its partitions to new latches until it has run, and gives that wait a deadline.
  void AwaitLatches();
  void WatchLatchDeadline();
  // Lets go of what it has kept for its run: values, and closed partitions.
  void Unpin();
  // Begins anew with its own partitions, when those that it was to cover have committed.
  void StopCovering();
  // Waits for the keys, in the queues of all their partitions.
  void Block(const LocalTxn::Blocked& blocked);
  // Whether a partition has ended the wait for keys, so that OnServed follows. Locks the cores.
  bool NoticeEndOfWait();
  void LeaveKeyQueues();
  // Has OnRun called when the suspended request is over. `first`: the partition that runs it.
  void AwaitRun(Partition* first);
  // Takes the result, on the thread that holds the core locks. `is_home`: that is the client's.
  void OnRun(Partition* first, bool is_home, const ExecResult& result,
             std::vector<std::string> replies);

  // Small fields stand together. With its reference counts an operation just fits into a block of
  // 896 bytes, and jemalloc's next size costs a forwarded SET 4 % more instructions.
  Forwarding& home_;
  RouteHost& host_;

  // ---- See Description.
  Answer answer_;
  GatedAnswer answer_gated_;
  Prepare prepare_;
  const bool is_ordered_;
  const bool is_pipelined_;
  const bool is_loose_;
  const bool is_attempt_;
  const bool tracks_reads_;
  const bool reads_unconfirmed_;

  State state_ = State::kNew;
  bool holds_client_ = false;
  bool has_tracked_reads_ = false;
  int64_t tracked_ns_ = 0;  // when that was; monotonic
  bool has_scripts_ = false;
  bool was_prepared_ = false;  // `prepare` was called, which counts as the start of its wait
  bool has_timer_ = false;     // see LookAgainSoon
  uint32_t map_epoch_ = 0;     // of the map by which it was submitted to the router
  // Apart from `reply`, which another core may be reading by the time of AnswerAt.
  uint64_t reply_slot_;
  Pipeline* pipeline_ = nullptr;  // null: it is in none
  std::list<std::shared_ptr<Operation>>::iterator place_;

  // ---- Of a request in a series or shared transaction.
  std::vector<uint16_t> slots_;         // see Slots
  uint32_t most_members_ = UINT32_MAX;  // see Coordinator::Result
  bool was_queued_ = false;             // it has waited for an earlier operation
  bool is_paused_ = false;              // it waits for EndPause
  bool is_overtaken_ = false;           // see OvertakeEarlier
  bool has_yielded_ = false;            // see YieldsToPipeline
  bool has_delegated_ = false;          // it was the first of a series, which it is only once

  // ---- Of a multi-partition request, and of an operation that is an attempt.
  Args borrowed_;  // the command's arguments during Start; empty: the request has them
  std::vector<uint32_t> partition_ids_;  // see Description; they change with splits and merges
  // The object of each of `partition_ids_`, valid while the map has it. Empty: they are to be
  // found.
  std::vector<Partition*> partitions_;
  std::vector<uint32_t> cores_;       // of `partitions_`, in rising order, each once
  std::vector<uint32_t> after_;       // see Description
  bool needs_one_node_ : 1 = false;   // a distributed attempt has found that
  bool has_lost_lead_ : 1 = false;    // see MayBeSuperseded
  bool awaits_latches_ : 1 = false;   // see AwaitLatches
  bool has_latch_timer_ : 1 = false;  // see WatchLatchDeadline
  bool has_unwatched_;                // a local transaction has ended its watches
  bool is_in_key_queues_ = false;  // a local transaction has blocked, and it waits in `partitions_`
  bool is_end_undone_ = false;     // then: it was timed out by a leader that has stepped down since
  uint32_t timed_at_ = 0;          // then: the one that ends the wait
  std::weak_ptr<char> held_;       // lives while a partition's queue is going to wake it
  // Values that were loaded for it in one partition stay while it waits for those of the next. See
  // also Latches::Close.
  std::vector<ValuePin> pins_;
  std::weak_ptr<Coordinator> coordinator_;  // of a transaction that it has for itself
};

}  // namespace holdfast::engine
