// The coordinator of a distributed transaction: a request whose partitions are led by several nodes
// (docs/design.md#a-distributed-transaction-latches-its-slots). It takes the transaction through
// two-phase commit (request/txn_message.h), and keeps nothing durable. When its node dies, the
// participants finish or abort the transaction (partition/txn/participant.h).
//
// The coordinator first asks all participants for their latches at once, without waiting. If a slot
// is taken, it releases its latches in the partitions with higher ids, and then waits. That order
// prevents deadlocks.
//
// The thread of the coordinator's core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "partition/txn/workspace.h"
#include "request/peer_request.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Coordinator : public std::enable_shared_from_this<Coordinator> {
 public:
  struct Task {
    uint64_t name = 0;  // unique in the cluster
    // The operation's request. A blocking command may change its arguments.
    std::shared_ptr<PeerRequest> request;
    // Whether the reply waits until all participants have applied their write sets, since the
    // client is notified of the changes.
    bool awaits_resolve = false;
    // Returns the error if the request may not run any more when it has its latches, as when its
    // user has lost a right; else an empty string.
    std::function<std::string()> why_refused;
  };
  struct Result {
    PeerReply reply;              // PeerReply::NotColocated: the transaction was aborted
    bool needs_one_node = false;  // the request can't run distributed
    bool has_blocked = false;     // it has found that it has to wait for keys
    // When a TxnCommit was sent that got no answer, so that `reply` says nothing; monotonic. 0: the
    // outcome is known.
    int64_t lost_commit_ms = 0;
    std::vector<uint32_t> changed = {};  // the ids of the changed partitions
    // With `needs_one_node`: the ids of the partitions whose keys the request has used so far.
    // Empty: it has tried more than to name keys.
    std::vector<uint32_t> needed = {};
  };
  using Done = absl::AnyInvocable<void(Result)>;

  // REQUIRES: MayRunDistributed for each command.
  Coordinator(TxnSetting setting, Task task, Done done);
  ~Coordinator();

  // Starts the transaction. `done` is called once, and never from inside Start.
  void Start();
  // CLIENT UNBLOCK, for a request that waits for keys or is about to.
  void Unblock(bool with_error);

 private:
  // The coordinator's state for one participant.
  struct Site {
    std::vector<TxnKey> keys;
    std::vector<WatchedKey> watched;
    enum class State : uint8_t {
      kFree,
      kShort,     // perhaps latched, but not for all keys, or not for writing
      kLatched,   // `granted` has the participant's answer
      kPrepared,  // TxnPrepare was sent, so there may be an intent
    };
    State state = State::kFree;
    TxnAnswer granted;
    TxnAnswer answer;  // the answer to the last step
    bool is_in_line = false;
  };
  using Steps = std::vector<std::pair<uint32_t, TxnMessage::Step>>;
  using Then = void (Coordinator::*)();

  void AddKey(const TxnKey& key);
  void AddKeysOf(const Request& request);
  int64_t NowMs() const { return setting_.node->clock().MonotonicMs(); }
  int64_t WaitedMs() const { return NowMs() - began_ms_; }
  // Sends the steps, and calls `then` when all are answered. A failed step ends the attempt
  // instead.
  void Ask(Steps steps, Then then);
  void Tell(uint32_t partition, TxnMessage::Step step);
  void TakeAnswer(uint32_t partition, const PeerReply& reply);

  // ---- The steps of an attempt, in order.
  void Attempt();
  // Whether the request has so many keys that its latches end before it has used them.
  bool OutlastsLatches() const;
  TxnLatch LatchOf(uint32_t partition, bool may_wait) const;
  void Latch();
  void Latched();
  void ConcludeWhole();
  void FindKeysOfSessions();
  void AskForKeys(const TxnSessionKeys& session);
  void Run();
  void Drive(std::unique_ptr<Workspace> workspace, int64_t until_ms);
  void Conclude(Workspace* workspace);
  void Confirm();
  uint32_t Primary() const;
  void Prepare();
  void Commit();
  void Committed();
  void Succeed();
  void Wait();
  void Called(uint64_t attempt, PeerReply reply);
  bool IsTimeUp() const;
  // Ends a request that is unblocked or timed out, without another run. Returns whether it did.
  bool EndsWithoutRun();
  void AttemptAfter(uint64_t ms);

  // Releases all latches, and aborts all intents.
  void Release();
  void End(PeerReply reply, bool needs_one_node = false);
  void EndUndone(bool needs_one_node);

  const TxnSetting setting_;
  const Task task_;
  PeerRequest& request_ = *task_.request;
  const Caller caller_ = request_.MakeCaller();
  bool asks_marks_ = request_.in_doubt;  // until all participants have looked for the mark
  Done done_;                            // null: the transaction is over
  const int64_t began_ms_;
  std::map<uint32_t, Site> sites_;
  absl::flat_hash_map<std::pair<uint32_t, std::string>, size_t> places_;  // positions in Site::keys
  bool writes_ = caller_.once != nullptr;
  bool needs_room_ = false;
  bool needs_all_ = false;  // see Result::needed
  std::optional<TxnWhole> whole_;
  // The sessions whose keys were asked for, each with the ticket of its latch at that time.
  std::set<std::pair<uint64_t, TxnTicket>> asked_sessions_;

  // The state of the present attempt.
  TxnId id_;
  int64_t attempt_ms_ = 0;  // when it began
  size_t runs_ = 0;
  std::vector<Request> requests_;
  Caller inside_;       // the caller as the commands see it
  size_t missing_ = 0;  // the number of outstanding answers
  std::optional<PeerReply> error_;
  // The worst verdict so far, ignoring kTaken.
  TxnAnswer::Verdict verdict_ = TxnAnswer::Verdict::kYes;
  Workspace::Changes changes_;
  PeerReply reply_;
  uint32_t primary_ = 0;
  int64_t commit_ms_ = 0;  // when the unanswered TxnCommit was sent; 0: there is none

  // The state of a request that waits for keys.
  std::optional<Workspace::Blocked> first_blocked_;
  std::optional<Workspace::Blocked> blocked_;  // as of this attempt
  bool waits_ = false;                         // only TxnWait is outstanding
  bool has_timer_ = false;
  std::optional<bool> unblocked_;  // set by Unblock: whether with an error
};

}  // namespace holdfast::engine
