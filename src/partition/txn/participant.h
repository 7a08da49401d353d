// What a partition's leader does for distributed transactions: it takes their steps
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
std::optional<TxnAnswer> TxnAnswerIn(const PeerReply& reply);

class Participant {
 public:
  using Done = absl::AnyInvocable<void(PeerReply)>;

  // A hold that isn't prepared or decided by then ends.
  static constexpr int64_t kLatchMs = 1000;
  // A TxnWait is answered after so long at the latest.
  static constexpr int64_t kLongestWaitMs = 5000;

  Participant(Partition* partition, PartitionHost* host);
  ~Participant();

  // As Partition::Admit.
  Admission Admit(const Origin& origin, const TxnMessage& message) const;
  // `done` gets the reply when it may leave. REQUIRES: the step is admitted.
  void Take(const TxnMessage& message, Done done);
  // REQUIRES: the partition is ready, and nothing is suspended.
  void Tick();
  // The partition leads no more.
  void Forget();

  // REQUIRES: it is prepared.
  data::WriteSet IntentWriteSet(const TxnId& id) const;

  // The command of a TxnWhole runs, and changes nothing yet.
  struct Trial {
    uint64_t token = 0;
    data::WriteSet* part = nullptr;
    void SetDatabases(const data::DatabaseMap& map, uint32_t affected, uint64_t revision) const;
  };
  // Null: none does.
  const Trial* trial() const { return trial_; }

 private:
  // Of one step.
  struct Result {
    TxnAnswer answer = {};
    std::string_view error = {};
    Outcome outcome = {};
    bool is_confirmed = false;  // the answer waits for proof that this node leads
    std::vector<TxnId> ended = {};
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
  void Do(const TxnId& id, const TxnLatch& latch, Result* result);
  void Do(const TxnId& id, const TxnRelease& release, Result* result);
  void Do(const TxnId& id, const TxnPrepare& prepare, Result* result);
  void Do(const TxnId& id, const TxnCommit& commit, Result* result);
  void Do(const TxnId& id, const TxnResolve& outcome, Result* result);
  void Do(const TxnId& id, const TxnCheck& ask, Result* result);
  void Do(const TxnId& id, const TxnWait& wait, Result* result);
  void Do(const TxnId& id, const TxnLeave& leave, Result* result);
  void Do(const TxnId& id, const TxnSessionKeys& session, Result* result);
  // Null, with the verdict kNo: it has ended.
  const Latches::Latch* LatchOf(const TxnId& id, const TxnTicket& ticket, Result* result) const;
  void StandOn(const data::Dependency& dependency);
  void NoteWritten(Result* result) const;
  uint64_t WaitersOf(const std::vector<TxnKey>& keys) const;
  void EndWaiter(uint64_t request);

  // ---- participant_ticks.cc
  void AskForOutcomes(int64_t now_ms);
  void TellOutcomes(int64_t now_ms);
  void ForgetTold();
  void MindWaiters(int64_t now_ms);

  // ---- participant_keys.cc
  Latches::Latch LatchFor(const TxnLatch& latch) const;
  // Whether the transaction gets the key's value, or only its meta.
  bool SendsValue(const TxnKey& key, const data::Object& object) const;
  // False: they are too large. REQUIRES: they are in memory.
  bool AddValues(const TxnLatch& latch, TxnAnswer* answer);
  // False: it can't run distributed.
  bool RunOnTrial(const TxnWhole& whole, TxnAnswer* answer, data::WriteSet* part);
  void AddHistory(const TxnKey& key, TxnAnswer* answer) const;
  void AddLeases(const data::Database& database, const data::Object* object, TxnValue* value) const;
  // The part as this partition's log is to have it. Nothing: it isn't one for this hold.
  std::optional<data::WriteSet> Translate(const data::WriteSet& part,
                                          const Latches::Latch& latch) const;
  void AddMissing(const data::WriteSet& part, bool is_translated,
                  std::vector<ColdValue>* missing) const;
  // REQUIRES: it is translated, and its slots are neither held nor prepared any more.
  void CarryOut(const data::WriteSet& part);
  void Renew(const data::WriteSet::Renewal& renewal);

  Partition* const partition_;
  PartitionHost* const host_;
  const Trial* trial_ = nullptr;
  std::map<uint64_t, std::shared_ptr<Waiter>> waiters_;  // by TxnId::first
  std::map<TxnId, Open> open_;
  std::shared_ptr<Telling> telling_;  // null: none is under way
  // When decisions are told next, and waiters looked at; monotonic.
  int64_t tell_ms_ = 0;
  int64_t mind_ms_ = 0;
};

}  // namespace holdfast::engine
