// What a partition's leader does for far transactions: it takes their steps
// (request/txn_message.h), and sees to those whose node isn't heard of any more.
//
//     held for a second            the hold ends, and the transaction can't be prepared or decided
//     prepared, and no outcome     it asks the deciding partition
//     decided                      it tells those that are prepared, and forgets it when all know
//
// A part of its partition, on that one's thread; no visitor's.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "partition/outcome.h"
#include "partition/reply/gate.h"
#include "partition/txn/latches.h"
#include "partition/wait/admission.h"
#include "request/peer_request.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

// What a reply to a step says; nothing when it is an error.
std::optional<FarAnswer> FarAnswerIn(const PeerReply& reply);

class FarSteps {
 public:
  using Done = absl::AnyInvocable<void(PeerReply)>;

  // A hold that isn't prepared or decided by then ends.
  static constexpr int64_t kHoldMs = 1000;
  // A FarWait is answered after so long at the latest.
  static constexpr int64_t kLongestWaitMs = 5000;

  FarSteps(Partition* partition, PartitionHost* host);
  ~FarSteps();

  // As Partition::Admit.
  Admission Admit(const Origin& origin, const FarMessage& message) const;
  // `done` gets the reply when it may leave. REQUIRES: the step is admitted.
  void Take(const FarMessage& message, Done done);
  // REQUIRES: the partition is ready, and nothing is suspended.
  void Tick();
  // The partition leads no more.
  void Forget();

  // REQUIRES: it is prepared.
  data::FarPart PreparedPart(const FarId& id) const;

  // The command of a FarWhole runs, and changes nothing yet.
  struct Trial {
    uint64_t token = 0;
    data::FarPart* part = nullptr;
    void SetDatabases(const data::DatabaseMap& map, uint32_t affected, uint64_t revision) const;
  };
  // Null: none does.
  const Trial* trial() const { return trial_; }

 private:
  // Of one step.
  struct Result {
    FarAnswer answer = {};
    std::string_view error = {};
    Outcome outcome = {};
    bool is_confirmed = false;  // the answer waits for proof that this node leads
    std::vector<FarId> ended = {};
  };
  // A request that stands in the lines of keys.
  class Waiter;
  // Decisions on their way to the partitions that are prepared.
  struct Telling;
  // A transaction that is prepared.
  struct Open {
    int64_t since_ms = 0;
    int64_t ask_ms = 0;  // 0: the question is under way
  };

  // ---- participant.cc
  void Do(const FarId& id, const FarHold& hold, Result* result);
  void Do(const FarId& id, const FarRelease& release, Result* result);
  void Do(const FarId& id, const FarPrepare& prepare, Result* result);
  void Do(const FarId& id, const FarDecide& decide, Result* result);
  void Do(const FarId& id, const FarOutcome& outcome, Result* result);
  void Do(const FarId& id, const FarAsk& ask, Result* result);
  void Do(const FarId& id, const FarWait& wait, Result* result);
  void Do(const FarId& id, const FarLeave& leave, Result* result);
  void Do(const FarId& id, const FarSessionKeys& session, Result* result);
  // Null, with the verdict kNo: it has ended.
  const Holds::Hold* HoldOf(const FarId& id, const FarTicket& ticket, Result* result) const;
  void StandOn(const data::Footing& footing);
  void NoteWritten(Result* result) const;
  uint64_t WaitersOf(const std::vector<FarKey>& keys) const;
  void EndWaiter(uint64_t request);

  // ---- participant_ticks.cc
  void AskForOutcomes(int64_t now_ms);
  void TellOutcomes(int64_t now_ms);
  void ForgetTold();
  void MindWaiters(int64_t now_ms);

  // ---- participant_keys.cc
  Holds::Hold HoldFor(const FarHold& hold) const;
  // Whether the transaction gets the key's value, or only its meta.
  bool SendsValue(const FarKey& key, const data::Object& object) const;
  // False: they are too large. REQUIRES: they are in memory.
  bool AddValues(const FarHold& hold, FarAnswer* answer);
  // False: it can't run far.
  bool RunOnTrial(const FarWhole& whole, FarAnswer* answer, data::FarPart* part);
  void AddHistory(const FarKey& key, FarAnswer* answer) const;
  void AddLeases(const data::Database& database, const data::Object* object, FarValue* value) const;
  // The part as this partition's log is to have it. Nothing: it isn't one for this hold.
  std::optional<data::FarPart> Translate(const data::FarPart& part, const Holds::Hold& hold) const;
  void AddMissing(const data::FarPart& part, bool is_translated,
                  std::vector<ColdValue>* missing) const;
  // REQUIRES: it is translated, and its slots are neither held nor prepared any more.
  void CarryOut(const data::FarPart& part);
  void Renew(const data::FarPart::Renewal& renewal);

  Partition* const partition_;
  PartitionHost* const host_;
  const Trial* trial_ = nullptr;
  std::map<uint64_t, std::shared_ptr<Waiter>> waiters_;  // by FarId::first
  std::map<FarId, Open> open_;
  std::shared_ptr<Telling> telling_;  // null: none is under way
  // When decisions are told next, and waiters looked at; monotonic.
  int64_t tell_ms_ = 0;
  int64_t mind_ms_ = 0;
};

}  // namespace holdfast::engine
