// A request whose partitions are led by several nodes, at the node that runs it
// (docs/design.md#a-far-transaction-holds-its-slots). It leads the transaction through its steps
// (request/txn_message.h). Nothing depends on it: when its node dies, the partitions end what it
// has begun (partition/txn/participant.h).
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

class FarRun : public std::enable_shared_from_this<FarRun> {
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
    // PeerReply::NotTogether: nothing was done, unless `may_be_done` says so. It may run again.
    PeerReply reply;
    bool needs_one_node = false;  // but not far
    Task task;  // as it is to run again: a command that waits may have other arguments
    std::vector<uint32_t> changed = {};  // partitions
    int64_t decided_ms = 0;              // monotonic: when it last asked for a decision
  };
  using Done = absl::AnyInvocable<void(Result)>;

  // REQUIRES: MayRunFar for each command.
  FarRun(FarSetting setting, Task task, const Caller& caller, Done done);
  ~FarRun();

  // `done` is called once, and not inside of this.
  void Start();
  // A request that waits for keys, or is going to, is answered as CLIENT UNBLOCK has it.
  void Unblock(bool with_error);

 private:
  // One of its partitions.
  struct Site {
    std::vector<FarKey> keys;
    std::vector<WatchedKey> watched;
    enum class State : uint8_t {
      kFree,
      kShort,     // it may be held, but not with all keys, or not as it has to be
      kHeld,      // `lent` is what it has
      kPrepared,  // perhaps
    };
    State state = State::kFree;
    FarAnswer lent;
    FarAnswer answer;  // to the last step
    bool is_in_line = false;
  };
  using Steps = std::vector<std::pair<uint32_t, FarMessage::Step>>;
  using Then = void (FarRun::*)();

  void AddKey(const FarKey& key);
  void AddKeysOf(const Request& request);
  int64_t NowMs() const { return setting_.node->clock().MonotonicMs(); }
  int64_t WaitedMs() const { return NowMs() - began_ms_; }
  // Sends the steps, and goes on when all are answered. Ends the run when one has failed.
  void Ask(Steps steps, Then then);
  void Tell(uint32_t partition, FarMessage::Step step);
  void TakeAnswer(uint32_t partition, const PeerReply& reply);

  // ---- In their order.
  void Attempt();
  FarHold HoldOf(uint32_t partition, bool may_wait) const;
  void Hold();
  void Held();
  void ConcludeWhole();
  void FindKeysOfSessions();
  void AskForKeys(const FarSessionKeys& session);
  void Run();
  void Drive(std::unique_ptr<Guest> guest, int64_t until_ms);
  void Conclude(Guest* guest);
  void Confirm();
  uint32_t Decider() const;
  void Prepare();
  void Decide();
  void Decided();
  void Succeed();
  void Wait();
  void Called(uint64_t attempt, PeerReply reply);
  bool IsTimeUp() const;
  // Whether its wait is over, for all that it can't run now. Then it has ended.
  bool EndsWithoutRun();
  void AttemptAfter(uint64_t ms);

  // Gives back what it holds, and drops what is prepared.
  void GiveBack();
  void End(PeerReply reply, bool needs_one_node = false);
  void EndUndone(bool needs_one_node);

  const FarSetting setting_;
  Task task_;
  const OwnedCaller caller_;
  Done done_;  // null: it is over
  const int64_t began_ms_;
  std::map<uint32_t, Site> sites_;
  absl::flat_hash_map<std::pair<uint32_t, std::string>, size_t> places_;  // in Site::keys
  bool writes_ = caller_.get().once != nullptr;
  bool needs_room_ = false;
  std::optional<FarWhole> whole_;
  std::set<std::pair<uint64_t, FarTicket>> asked_sessions_;  // and the holds under which

  // Of the attempt.
  FarId id_;
  size_t runs_ = 0;
  std::vector<Request> requests_;
  Caller inside_;       // as the commands see it
  size_t missing_ = 0;  // answers
  std::optional<PeerReply> error_;
  FarAnswer::Verdict verdict_ = FarAnswer::Verdict::kYes;  // the worst so far, but for kTaken
  Guest::Changes changes_;
  PeerReply reply_;
  uint32_t decider_ = 0;
  int64_t decided_ms_ = 0;  // see Result
  bool is_deciding_ = false;

  // Of a request that waits for keys.
  std::optional<Guest::Blocked> first_blocked_;
  std::optional<Guest::Blocked> blocked_;  // as of this attempt
  bool waits_ = false;                     // nothing is under way but FarWait
  bool has_timer_ = false;
  std::optional<bool> unblocked_;  // whether with an error
};

}  // namespace holdfast::engine
