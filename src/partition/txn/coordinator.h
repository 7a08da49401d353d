// A request whose partitions are led by several nodes, at the node that runs it
// (docs/design.md#a-distributed-transaction-latches-its-slots). It leads the transaction through
// its steps (request/txn_message.h). Nothing depends on it: when its node dies, the partitions end
// what it has begun (partition/txn/participant.h).
//
// Slots are first asked for everywhere at once, and nobody waits. Where some are taken, it gives
// back what it has in partitions with higher ids, and waits. So no two wait for each other.
//
// One thread: that of the core.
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

#include "partition/fiber/fiber_run.h"
#include "partition/txn/workspace.h"
#include "request/peer_request.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Coordinator : public std::enable_shared_from_this<Coordinator> {
 public:
  struct Task {
    uint64_t name = 0;  // that no other run of the cluster has
    std::vector<PeerCommand> commands;
    std::vector<WatchedKey> watched = {};
    bool in_transaction = false;
    // Set: a leader that vanished may have served it, under this mark.
    std::optional<data::Author> mark = {};
    // The reply waits until all partitions have carried it out, since the client hears of that.
    bool awaits_outcome = false;
    // Not empty: its user has lost a right while it waited for its slots. May be null.
    std::function<std::string(const std::vector<PeerCommand>&)> why_revoked = nullptr;
  };
  struct Result {
    // PeerReply::NotColocated: nothing was done, unless `may_be_done` says so. It may run again.
    PeerReply reply;
    bool needs_one_node = false;  // but not far
    Task task;  // as it is to run again: a command that waits may have other arguments
    std::vector<uint32_t> changed = {};  // partitions
    int64_t commit_ms = 0;               // monotonic: when it last asked for a decision
  };
  using Done = absl::AnyInvocable<void(Result)>;

  // REQUIRES: MayRunDistributed for each command.
  Coordinator(TxnSetting setting, Task task, const Caller& caller, Done done);
  ~Coordinator();

  // `done` is called once, and not inside of this.
  void Start();
  // A request that waits for keys, or is going to, is answered as CLIENT UNBLOCK has it.
  void Unblock(bool with_error);

 private:
  // One of its partitions.
  struct Site {
    std::vector<TxnKey> keys;
    std::vector<WatchedKey> watched;
    enum class State : uint8_t {
      kFree,
      kShort,     // it may be held, but not with all keys, or not as it has to be
      kHeld,      // `lent` is what it has
      kPrepared,  // perhaps
    };
    State state = State::kFree;
    TxnAnswer lent;
    TxnAnswer answer;  // to the last step
    bool is_in_line = false;
  };
  using Steps = std::vector<std::pair<uint32_t, TxnMessage::Step>>;
  using Then = void (Coordinator::*)();

  void AddKey(const TxnKey& key);
  void AddKeysOf(const Request& request);
  int64_t NowMs() const { return setting_.node->clock().MonotonicMs(); }
  int64_t WaitedMs() const { return NowMs() - began_ms_; }
  // Sends the steps, and goes on when all are answered. Ends the run when one has failed.
  void Ask(Steps steps, Then then);
  void Tell(uint32_t partition, TxnMessage::Step step);
  void TakeAnswer(uint32_t partition, const PeerReply& reply);

  // ---- In their order.
  void Attempt();
  TxnLatch LatchOf(uint32_t partition, bool may_wait) const;
  void Latch();
  void Held();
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
  // Whether its wait is over, for all that it can't run now. Then it has ended.
  bool EndsWithoutRun();
  void AttemptAfter(uint64_t ms);

  // Gives back what it holds, and drops what is prepared.
  void Release();
  void End(PeerReply reply, bool needs_one_node = false);
  void EndUndone(bool needs_one_node);

  const TxnSetting setting_;
  Task task_;
  const OwnedCaller caller_;
  Done done_;  // null: it is over
  const int64_t began_ms_;
  std::map<uint32_t, Site> sites_;
  absl::flat_hash_map<std::pair<uint32_t, std::string>, size_t> places_;  // in Site::keys
  bool writes_ = caller_.get().once != nullptr;
  bool needs_room_ = false;
  std::optional<TxnWhole> whole_;
  std::set<std::pair<uint64_t, TxnTicket>> asked_sessions_;  // and the holds under which

  // Of the attempt.
  TxnId id_;
  size_t runs_ = 0;
  std::vector<Request> requests_;
  Caller inside_;       // as the commands see it
  size_t missing_ = 0;  // answers
  std::optional<PeerReply> error_;
  TxnAnswer::Verdict verdict_ = TxnAnswer::Verdict::kYes;  // the worst so far, but for kTaken
  Workspace::Changes changes_;
  PeerReply reply_;
  uint32_t primary_ = 0;
  int64_t commit_ms_ = 0;  // see Result
  bool is_committing_ = false;

  // Of a request that waits for keys.
  std::optional<Workspace::Blocked> first_blocked_;
  std::optional<Workspace::Blocked> blocked_;  // as of this attempt
  bool waits_ = false;                         // nothing is under way but TxnWait
  bool has_timer_ = false;
  std::optional<bool> unblocked_;  // whether with an error
};

}  // namespace holdfast::engine
