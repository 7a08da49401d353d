// Whether a request may have run, and whether it may run again. All rules that answer INDOUBT to a
// request on keys are in this file; dispatch/README.md gives their reasons.
//
// A write may have run when an attempt ends without an answer, unless the log shows that it hasn't
// (engine/route/verdicts.h). It then runs again only while one of two
// things keeps it from taking effect twice:
//
//     it is repeatable   it has a receipt (ONCE), or names its owner (SafeToRepeatMs)
//     it has a mark      it blocks, so the log tells whether it was served (MarkOf)
//
// Both end after a time, which counts from the first attempt that is still in doubt.
//
// Values and pure functions. Times are monotonic.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "request/peer_request.h"

namespace holdfast::engine {

// How an attempt ended, if not with an answer.
enum class Attempted : uint8_t {
  kNotRun,       // the node doesn't lead the request's partitions, or they were split
  kWaited,       // the request waited for keys, and was given back unserved
  kUnconfirmed,  // it ran, and the leader stepped down before the gate opened
  kLost,         // the leader, or the link to it, vanished
  kCommitLost,   // the commit of its distributed transaction got no answer
  kUndone,       // it ran at this node, which has stepped down, and the log lacks it
  // ---- A named attempt was lost, and the log has closed it.
  kOutlived,  // its term or group has ended without a note of it, and its node may have, too
  kRecalled,  // its recall is final without a note of it; or that end, at a node that lives
  kApplied,   // its note has no reply
};

// REQUIRES: the reply's outcome isn't kDone, or it is PeerReply::GivenBack.
Attempted AttemptedOf(const PeerReply& reply);
// The same for a request of a series (engine/route/delegations.h). Nullopt: the reply is an answer.
std::optional<Attempted> AttemptedInSeries(const PeerReply& reply);
// Whether the reply to a request says that its leader stepped down after running it.
bool SaysGateIsLost(const PeerReply& reply, bool blocks);

class RetryState {
 public:
  // A blocking request that a leader has had for longer only waits there.
  static constexpr int64_t kOnlyWaitsMs = 250;
  // A leader that has had a blocking request for longer has found no trace of earlier attempts:
  // otherwise it would have answered, or its link would be down.
  static constexpr int64_t kSettlesMs = 5000;
  // For how long after a loss leaders may be asked for a mark (partition/wait/served_requests.h).
  static constexpr int64_t kAskAgainMs = 15'000;
  // A request may be what breaks its links, as one that is too large for them. Any loss that hasn't
  // ended a further leader's process counts here.
  static constexpr uint8_t kMostLostLinks = 10;

  struct Kind {
    bool writes = false;
    bool blocks = false;
    bool has_receipt = false;
    bool is_named = false;      // only at its leader: see request/named_attempt.h
    int64_t repeat_for_ms = 0;  // for how long after an attempt a write is repeatable

    // `borrowed`: the command's arguments, if the request doesn't hold them.
    static Kind Of(const PeerRequest& request, Args borrowed = {});
  };

  RetryState() = default;
  // `began_ms`: when the client asked.
  RetryState(const Kind& kind, int64_t began_ms)
      : kind_(kind), began_ms_(began_ms), attempt_ms_(began_ms) {}

  const Kind& kind() const { return kind_; }
  int64_t began_ms() const { return began_ms_; }
  int64_t attempt_ms() const { return attempt_ms_; }  // when the last attempt began
  bool has_waited() const { return has_waited_; }     // for keys
  bool may_have_run() const { return may_have_run_; }
  // Whether the last attempt may have run, but has changed nothing according to the log.
  bool was_void() const { return was_void_; }
  // The same at this node, where the connection's later requests in the partition went with it.
  bool was_undone() const { return was_undone_; }

  // ---- Attempts.
  bool MayBegin(int64_t now_ms) const {
    return !may_have_run_ || now_ms < repeat_until_ms_ || now_ms < marks_until_ms_;
  }
  // Notes an attempt, and puts into the request what its leader has to know of earlier ones.
  void Begin(int64_t now_ms, PeerRequest* request);
  // Notes how the attempt ended. Returns the request's error; empty: it may run again. `since_ms`:
  // when a lost commit was sent, or else the earliest time at which the attempt may have ended.
  // `term`: that of the leader which the attempt went to; 0: unknown.
  [[nodiscard]] std::string_view End(Attempted how, int64_t now_ms, int64_t since_ms,
                                     uint64_t term = 0);
  // Notes that the request waits for keys, which proves that no earlier attempt has served it.
  void NoteBlocked();

  // ---- The time for which a multi-partition request waits for leaders. It begins at the first
  // call, and anew after a run, a wait for keys or a lost leader.
  bool MayWaitForLeaders(int64_t now_ms, int64_t timeout_ms);
  void RenewDeadline() { deadline_ms_ = 0; }
  // An earlier request of the connection has waited in vain, and this one behind it. False: its
  // time had begun already.
  bool EndPatience(int64_t now_ms) {
    if (deadline_ms_ != 0) return false;
    deadline_ms_ = now_ms;
    return true;
  }
  // The end of that time for a request that enters a lane.
  int64_t DeadlineOr(int64_t deadline_ms) const {
    return deadline_ms_ == 0 ? deadline_ms : deadline_ms_;
  }

  // ---- The reply.
  // The error of a request that gets no further attempt. `why` says that nothing was applied.
  std::string_view Refusal(std::string_view why) const;
  // Replaces an answer that is true of the last attempt, but not of one that may have run before.
  void Correct(const PeerRequest& request, PeerReply* reply) const;

 private:
  // Notes an attempt whose reply is lost. Returns whether it had only waited for keys.
  bool NoteLoss(bool is_unconfirmed, int64_t ended_ms);
  // These two count a loss, and return whether the request has had too many.
  bool CountLostLeader(uint64_t term);
  bool CountLostLink() { return ++lost_links_ >= kMostLostLinks; }
  std::string_view Doubt() const;
  void Settle();
  void AddDoubt(int64_t repeat_until_ms, int64_t marks_until_ms);

  Kind kind_;
  int64_t began_ms_ = 0;
  int64_t attempt_ms_ = 0;
  int64_t deadline_ms_ = 0;  // see MayWaitForLeaders; 0: not set
  // While may_have_run_: the ends of the two times. 0: an attempt in doubt has no such proof.
  int64_t repeat_until_ms_ = 0;
  int64_t marks_until_ms_ = 0;
  bool may_have_run_ = false;
  bool is_applied_ = false;  // it has run for sure, and only its reply is unknown
  bool was_void_ = false;
  bool was_undone_ = false;
  uint8_t lost_leader_ = 0;  // stands for the term of the last one; 0: none
  uint8_t lost_links_ = 0;
  bool has_waited_ = false;
  bool is_settled_ = false;  // the request still carries a doubt that is over, maybe its sender's
};

// ---- Rules for the leader, which has no RetryState of the request.

// The error that replaces a reply whose gate can't open any more. `proposed`: the entry that it
// waited for was given to Raft. Otherwise a write never took effect.
std::string_view LostReply(bool is_write, bool proposed);
// The same for a request from a router, which gets back what may run again, or asks the log.
PeerReply LostAnswer(const RetryState::Kind& kind, bool is_write, bool proposed);
// Whether the request has ONCE, and its reply is an error, which may have left no receipt. If that
// reply is lost, the sender repeats the request, and it runs.
bool MayLackReceipt(const RetryState::Kind& kind, const PeerReply& reply);
// Whether the rest of a series has to go back after this reply, since the sender may repeat the
// request.
bool EndsSeries(const RetryState::Kind& kind, const PeerReply& reply);
// The error for a request that has found no receipt, if that proves nothing by now; else empty.
std::string_view WhyNotWithoutReceipt(const Once& once, int64_t now_ms);
// The error for a request that asks for its mark, unless the log rules that out; else empty.
std::string_view WhyNotServeAgain(bool may_have_mark);

}  // namespace holdfast::engine
