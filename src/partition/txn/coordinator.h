// The coordinator of a distributed transaction: requests whose partitions are led by several nodes
// (docs/design.md#a-distributed-transaction-latches-its-slots). It takes the transaction through
// two-phase commit (request/txn_message.h), and keeps nothing durable. When its node dies, the
// participants finish or abort the transaction (partition/txn/participant.h).
//
// The coordinator first asks all participants for their latches at once, without waiting. If a slot
// is taken, it releases its latches in the partitions with higher ids, and then waits. That order
// prevents deadlocks.
//
// Several requests may share the transaction as its *members*. They run in their order, and commit
// together. If one needs anything unusual, all are sent back to try again in smaller company.
//
// These rules hold, and are checked:
// - Of several members none blocks.
// - The commit is sent only when all other participants are prepared.
// - While the commit has no answer, no intent is aborted, and no member is told that it hasn't run
//   unless it has changed nothing.
// - Each member is told once.
// - The members that are named attempts have one home. It is the primary, and gets their notes.
//
// The thread of the coordinator's core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <bitset>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "partition/txn/workspace.h"
#include "request/peer_request.h"
#include "request/txn_message.h"

namespace holdfast::engine {

using SlotSet = std::bitset<kSlots>;

// Whether the request can be one of several members, unless it blocks.
bool MayShareTxn(const PeerRequest& request);

class Coordinator : public std::enable_shared_from_this<Coordinator> {
 public:
  // How the transaction has ended for a member. With those between the first and the last, nothing
  // of the member was applied, and it may run again.
  enum class Ending : uint8_t {
    kAnswered,
    kAborted,         // as when a latch has ended, or a partition has got another leader
    kStalled,         // some slots of its batch get no answer (engine/route/txn_queue.h)
    kTooManyMembers,  // it has to run alone, or with fewer others
    kNeedsOneNode,    // it can't run distributed
    kClosed,          // it is a named attempt, whose home has refused the commit
    kCommitLost,      // the commit got no answer, so it may have been applied
  };
  struct Result {
    Ending ending;
    bool has_blocked = false;  // the request has found that it has to wait for keys
    // With kAnswered: its reply, and the ids of the changed partitions.
    PeerReply reply = {};
    std::vector<uint32_t> changed = {};
    // With kTooManyMembers: the most members of its next transaction.
    size_t most_members = 0;
    // With kNeedsOneNode: the ids of the partitions whose keys it has used so far. Empty: it has
    // tried more than to name keys.
    std::vector<uint32_t> needed = {};
    // With kCommitLost: when the commit was sent; monotonic.
    int64_t commit_ms = 0;
  };
  struct Member {
    // The operation's request. A blocking command may change its arguments.
    std::shared_ptr<PeerRequest> request;
    std::span<const uint16_t> slots;  // of the keys that it names; valid as long as `request`
    // These two are asked when the transaction has its latches. Whether the request's client or
    // sender has given it up; and the error if its user has lost a right, else an empty string.
    std::function<bool()> is_withdrawn;
    std::function<std::string()> why_revoked;
    absl::AnyInvocable<void(Result)> done;

    bool Needs(const SlotSet& some) const;
    // Calls `done`. REQUIRES: the member hasn't been told before.
    void Tell(Result result);
  };
  struct Task {
    uint64_t name = 0;  // unique in the cluster
    std::vector<Member> members;
    // Whether replies wait until all participants have applied their write sets, since clients are
    // notified of the changes.
    bool awaits_resolve = false;
    absl::AnyInvocable<void()> ended;  // called before the members' `done`; may be null
  };

  // REQUIRES: MayRunDistributed for each command. With several members, MayShareTxn for each.
  Coordinator(TxnSetting setting, Task task);
  ~Coordinator();

  // Starts the transaction. Each `done` is called once, and never from inside Start.
  void Start();
  // CLIENT UNBLOCK, for a request that waits for keys or is about to.
  void Unblock(bool with_error);

  // Whether it has had to wait for another transaction.
  bool has_met_others() const { return has_met_others_; }
  // The slots for which it has been waiting for `ms` or longer.
  SlotSet AwaitedFor(int64_t ms) const;
  // Aborts the transaction if a member doesn't need these slots, unless it may have committed.
  void SpareOthersThan(const SlotSet& slots);

 private:
  // The coordinator's state for one participant.
  struct Site {
    std::vector<TxnKey> keys;
    std::vector<std::optional<KeyPart>> parts;  // one for each key; nullopt: all
    std::vector<WatchedKey> watched;
    std::vector<size_t> watchers;                            // the member of each
    std::vector<std::pair<std::string, uint64_t>> receipts;  // see TxnLatch::More
    size_t members = 0;  // the first so many all name a key of it
    enum class State : uint8_t {
      kFree,
      kShort,     // perhaps latched, but not for all keys, or not for writing
      kLatched,   // `granted` has the participant's answer
      kPrepared,  // TxnPrepare was sent, so there may be an intent
    };
    State state = State::kFree;
    TxnAnswer granted;
    TxnAnswer answer;       // the answer to the last step
    bool is_asked = false;  // that answer is outstanding
    bool is_in_line = false;
  };
  using Steps = std::vector<std::pair<uint32_t, TxnMessage::Step>>;
  using Then = void (Coordinator::*)();

  bool is_shared() const { return jobs_.size() > 1; }
  void AddMember(const Member& member);
  void AddKey(TxnKey key, const std::optional<KeyPart>& part = {});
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
  TxnLatch LatchOf(uint32_t partition, bool may_wait);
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
  // Ends with this reply of the only member, unless a commit has got no answer.
  void End(PeerReply reply);
  // Ends without a reply, and has the members run again.
  void EndUndone(Ending ending);
  // The same, but it isn't counted, nor is CLIENT UNBLOCK looked at.
  void GiveBack(Ending ending);
  // Gives each member the result for its position.
  void EndEach(absl::FunctionRef<Result(size_t member)> result_of);

  // ---- coordinator_shared.cc
  SlotSet SlotsOf(uint32_t partition) const;
  // Sends the members back if what was granted can't be shared. Returns whether it did.
  bool SplitsForGrants();
  // Sends the members back, to run alone or in halves.
  void Split(absl::FunctionRef<bool(size_t member)> runs_alone);
  // Ends the transaction after a step has failed.
  void EndShared(const PeerReply& error);
  std::vector<TxnNote> NotesOfMembers() const;

  const TxnSetting setting_;
  Task task_;
  std::vector<Workspace::Job> jobs_;  // one for each member
  // The first member. It is the only one if it blocks, or concerns sessions or whole partitions.
  PeerRequest& request_ = *task_.members[0].request;
  const Caller caller_ = request_.MakeCaller();
  bool asks_marks_ = request_.in_doubt;  // until all participants have looked for the mark
  bool is_over_ = false;
  bool has_met_others_ = false;
  const int64_t began_ms_;
  std::map<uint32_t, Site> sites_;
  absl::flat_hash_map<std::pair<uint32_t, std::string>, size_t> places_;  // positions in Site::keys
  bool writes_ = false;
  bool needs_room_ = false;
  bool needs_all_ = false;  // see Result::needed
  std::optional<TxnWhole> whole_;
  std::optional<uint32_t> home_;  // of the members that are named attempts
  // The sessions whose keys were asked for, each with the ticket of its latch at that time.
  std::set<std::pair<uint64_t, TxnTicket>> asked_sessions_;

  // The state of the present attempt.
  TxnId id_;
  int64_t attempt_ms_ = 0;  // when it began
  size_t runs_ = 0;
  size_t missing_ = 0;              // the number of outstanding answers
  int64_t asked_ms_ = 0;            // since when
  std::optional<PeerReply> error_;  // the first one among them
  uint32_t failed_ = 0;             // the partition whose error that is
  // The worst verdict so far, ignoring kTaken.
  TxnAnswer::Verdict verdict_ = TxnAnswer::Verdict::kYes;
  Workspace::Changes changes_;
  uint32_t primary_ = 0;
  int64_t commit_ms_ = 0;  // when the unanswered TxnCommit was sent; 0: there is none
  bool may_have_committed_ = false;

  // The state of a request that waits for keys.
  std::optional<Workspace::Blocked> first_blocked_;
  std::optional<Workspace::Blocked> blocked_;  // as of this attempt
  bool waits_ = false;                         // only TxnWait is outstanding
  bool has_timer_ = false;
  std::optional<bool> unblocked_;  // set by Unblock: whether with an error
};

}  // namespace holdfast::engine
