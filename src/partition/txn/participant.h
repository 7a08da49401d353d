// A partition's leader as a participant of distributed transactions. It executes their steps
// (request/txn_message.h), and finishes transactions whose coordinator has gone silent:
//
//     a latch, after a second   is released; the transaction can't prepare or commit any more
//     an unresolved intent      the participant checks the status at the primary
//     a commit record           the primary resolves all intents, and then deletes the record
//
// A member of its partition. Only the core's own thread may use it; the core lock isn't enough.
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

// The answer in the reply to a step; nullopt if the reply is an error.
std::optional<TxnAnswer> TxnAnswerIn(const PeerReply& reply);

class Participant {
 public:
  using Done = absl::AnyInvocable<void(PeerReply)>;

  // The lifetime of a latch. The transaction has to prepare or commit within it.
  static constexpr int64_t kLatchMs = 1000;
  // The longest time for which a TxnWait stays unanswered.
  static constexpr int64_t kLongestWaitMs = 5000;

  Participant(Partition* partition, PartitionHost* host);
  ~Participant();

  // Partition::Admit, for a step.
  Admission Admit(const Origin& origin, const TxnMessage& message) const;
  // Executes a step. `done` gets the reply when its gate is open. REQUIRES: the step is admitted.
  void Take(const PeerRequest& request, Done done);
  // REQUIRES: the partition is ready, and nothing is suspended.
  void Tick();
  // Called when the partition loses its leadership.
  void Forget();
  // The intents' effects and events in databases in memory. Like those keys, only the leader has
  // them.
  std::map<TxnId, data::WriteSet>& unlogged() { return unlogged_; }

  // Whether the request's values here are too large for a distributed transaction. Unlike the other
  // functions, this one needs only the core lock. REQUIRES: the command blocks, so it names no
  // element.
  bool IsTooLarge(const Request& request) const;
  // The write set in the transaction's intent. REQUIRES: the intent exists.
  data::WriteSet IntentWriteSet(const TxnId& id) const;

  // The trial run of a TxnWhole's command, which records its changes instead of applying them.
  struct Trial {
    uint64_t token = 0;
    data::WriteSet* write_set = nullptr;
    void SetDatabases(const data::DatabaseMap& map, uint32_t affected, uint64_t revision) const;
  };
  // The trial that is running; null if none is.
  const Trial* trial() const { return trial_; }

 private:
  // The result of one step.
  struct Result {
    TxnAnswer answer = {};
    std::string_view error = {};
    Outcome outcome = {};
    bool is_confirmed = false;  // the answer waits for proof that this node still leads
    std::vector<TxnId> ended = {};
  };
  // A blocked transaction in the queues of keys.
  class Waiter;
  // A batch of commits that the primary is resolving at the other participants.
  struct Telling;
  // The timers of an unresolved intent; monotonic.
  struct Open {
    int64_t since_ms = 0;
    int64_t check_ms = 0;  // when the next TxnCheck is due; 0: one is outstanding
  };

  // ---- participant.cc
  void Do(const TxnId& id, const TxnLatch& latch, Result* result);
  void Do(const TxnId& id, const TxnRelease& release, Result* result);
  void Do(const TxnId& id, const TxnPrepare& prepare, Result* result);
  void Do(const TxnId& id, const TxnCommit& commit, Result* result);
  void Do(const TxnId& id, const TxnResolve& resolve, Result* result);
  void Do(const TxnId& id, const TxnCheck& check, Result* result);
  void Do(const TxnId& id, const TxnWait& wait, Result* result);
  void Do(const TxnId& id, const TxnLeave& leave, Result* result);
  void Do(const TxnId& id, const TxnSessionKeys& session, Result* result);
  // The transaction's latch with this ticket. Null, with the verdict kNo, if the latch has ended.
  const Latches::Latch* LatchOf(const TxnId& id, const TxnTicket& ticket, Result* result) const;
  void AddDependency(const data::Dependency& dependency);
  // Adds the dependency and a trace, for a write set that was just applied.
  void NoteApplied(const TxnId& id, const data::WriteSet& write_set, const data::Dependency& other);
  void NoteWritten(Result* result) const;
  uint64_t WaitersOf(const std::vector<TxnKey>& keys) const;
  void EndWaiter(uint64_t request);

  // ---- participant_ticks.cc
  void CheckStatuses(int64_t now_ms);
  void ResolveCommits(int64_t now_ms);
  void ForgetTold();
  void MindWaiters(int64_t now_ms);

  // ---- participant_keys.cc
  Latches::Latch LatchFor(const TxnLatch& latch) const;
  // Whether the transaction gets the key's value, or only its meta.
  bool SendsValue(const TxnKey& key, const data::Object& object) const;
  // Adds the values that it gets, and that aren't in memory.
  void AddMissing(const TxnLatch& latch, std::vector<ColdValue>* missing) const;
  // Adds the keys' values to the answer. False: they are too large. REQUIRES: they are in memory.
  bool AddValues(const TxnLatch& latch, TxnAnswer* answer);
  // Adds what has become of the watched keys, and the receipts. Returns the last entry that this
  // depends on.
  uint64_t AddConditions(const TxnLatch& latch, Result* result);
  // Runs the command on trial. False: it can't run distributed.
  bool RunOnTrial(const TxnLatch& latch, TxnAnswer* answer, data::WriteSet* write_set);
  void AddHistory(const TxnKey& key, TxnAnswer* answer) const;
  void AddLeases(const data::Database& database, const data::Object* object, TxnValue* value) const;
  // The write set with this partition's numbers of databases and histories; nullopt if the latch
  // doesn't cover it.
  std::optional<data::WriteSet> Translate(const data::WriteSet& write_set,
                                          const Latches::Latch& latch) const;
  void AddMissing(const data::WriteSet& write_set, bool is_translated,
                  std::vector<ColdValue>* missing) const;
  // Applies a write set. REQUIRES: it is translated, and its slots have no latch or intent any
  // more.
  void ApplyWriteSet(const data::WriteSet& write_set);
  void Renew(const data::WriteSet::Renewal& renewal);

  Partition* const partition_;
  PartitionHost* const host_;
  const Trial* trial_ = nullptr;
  std::map<uint64_t, std::shared_ptr<Waiter>> waiters_;  // by TxnId::first
  std::map<TxnId, Open> open_;
  std::map<TxnId, data::WriteSet> unlogged_;
  std::shared_ptr<Telling> telling_;  // null: no batch is under way
  // When the next batch of commits is resolved, and when waiters are checked next; monotonic.
  int64_t tell_ms_ = 0;
  int64_t mind_ms_ = 0;
  std::map<uint8_t, uint8_t> oldest_traces_;  // places, by the last byte of the other partition
};

}  // namespace holdfast::engine
