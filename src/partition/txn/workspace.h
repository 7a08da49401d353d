// The workspace in which a distributed transaction runs: a scratch partition with all slots and no
// log, filled with copies of the latched keys. Commands run in it as in any partition, so no
// handler knows of it. Their changes are taken out as write sets for the real partitions, and the
// workspace is thrown away.
//
// A key that wasn't copied looks absent to the handler, and is noted as a *miss*. A run with a miss
// is discarded, and the transaction runs again with that key, too. So is an element that a partial
// copy lacks (partition/txn/copies.h).
//
// The requests of a shared transaction run one after another, each as a request of its own.
//
// The coordinator's thread only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/hlc.h"
#include "partition/exec_result.h"
#include "partition/outcome.h"
#include "partition/partition_host.h"
#include "request/peer_request.h"
#include "request/slot_map.h"
#include "request/txn_message.h"

namespace holdfast::engine {

// Whether the command needs only keys that it looks up by name, or the keys of a session that it
// names.
bool MayRunDistributed(const Command& command);

// What a coordinator needs of its core. All of it outlives the transactions.
struct TxnSetting {
  PartitionHost* node = nullptr;
  const SlotMap* map = nullptr;
  HybridLogicalClock* revisions = nullptr;
  data::CollectionOptions collections;
  std::function<void(uint64_t ms, absl::AnyInvocable<void()>)> run_after;
  // Keeps `map` alive. An outdated map is safe, since a sealed partition refuses the transaction.
  std::shared_ptr<const void> map_owner = nullptr;
};

class Workspace final : public PartitionHost {
 public:
  // The keys that one participant has latched, and its answer with their values.
  struct Grant {
    const std::vector<TxnKey>* keys = nullptr;
    const std::vector<std::optional<KeyPart>>* parts = nullptr;  // one for each key
    const TxnAnswer* answer = nullptr;
  };
  // A key that a run has lacked, or of which it needed more than it had.
  struct Miss {
    TxnKey key;
    std::optional<KeyPart> part = KeyPart();
  };
  // A request of the transaction, and what became of it.
  struct Job {
    const PeerRequest* request = nullptr;
    Caller caller;
    bool is_modified = false;  // a participant has found one of its watched keys so
    bool is_counted = false;   // a run of it is in the statistics
    PeerReply reply = {};
    bool has_changes = false;
    bool publishes = false;
    // Of a named attempt; see Outcome.
    bool saw_memory = false;
    bool may_write = false;
  };
  // The wait of a blocking command that has found nothing.
  struct Blocked {
    uint32_t db = 0;
    std::vector<std::string> keys;  // empty if the request is waiting already
    Wait wait;                      // without `due`
    std::vector<std::pair<std::string, int64_t>> due;
  };

  // The grants' contents and `jobs` outlive the workspace.
  Workspace(const TxnSetting& setting, std::span<const Grant> grants, std::span<Job> jobs);
  ~Workspace() override;

  // ---- For the coordinator.
  // Runs the jobs for a slice of time. It goes on after a miss, to find those of all jobs.
  void Continue();
  bool is_over() const { return current_ == jobs_.size(); }
  // The position of the job that runs.
  size_t current() const { return current_; }
  // Whether that job can't go on, or can't share a transaction with the others.
  bool is_stopped() const { return is_stopped_ || needs_one_node_; }
  const std::deque<Miss>& misses() const { return misses_; }
  bool needs_one_node() const { return needs_one_node_; }
  // The functions from here to TakeChanges require is_over().
  const std::optional<Blocked>& blocked() const { return blocked_; }
  // Answers the blocked request, which is the only one, as at its timeout. REQUIRES: blocked().
  void AnswerTimedOut();
  struct Changes {
    std::map<uint32_t, data::WriteSet> write_sets;  // by partition
    std::string receipt;                            // see TxnReceipt; empty: there is none to keep
    bool has_histories = false;
    std::vector<transport::Envelope> messages;  // of ExecContext::PublishWhenCommitted
  };
  Changes TakeChanges();

  // ---- For the scratch partition.
  // Notes that the request's handler looks up the key, in the request's database.
  void NoteLookup(const Request& request, std::string_view name, bool may_be_cold);
  uint64_t AbsentElements(uint32_t db, std::string_view name) const;
  // What the key's participant has reported, such as the requests that wait for the key. Empty for
  // a miss.
  const TxnValue& Facts(uint32_t db, std::string_view name) const;
  // The error that ends a script which calls this command; empty if the command can run here.
  std::string_view WhyNot(const Command& command);
  // Discards the run: the request needs colocated leaders.
  void NeedOneNode() { needs_one_node_ = true; }
  bool lacks_memory() const { return lacks_memory_; }
  // The monotonic time at which the run began. Leases are judged by it, so a lease that its leader
  // found valid lasts for the whole run.
  int64_t began_ms() const { return began_ms_; }
  void Keep(SharedBytes payload) { payloads_.push_back(std::move(payload)); }
  void Keep(KeyEvent event) { events_.push_back(std::move(event)); }
  void Keep(std::vector<transport::Envelope> messages) {
    messages_.append_range(messages | std::views::as_rvalue);
  }
  void NoteEndOfAttempt(const Outcome& outcome) {
    jobs_[current_].saw_memory = outcome.saw_memory;
    jobs_[current_].may_write = outcome.may_write;
  }
  void NoteRenewal(uint32_t db, std::string_view name, uint64_t token);
  void Block(uint32_t db, std::vector<std::string> keys, Wait wait);

  // ---- PartitionHost
  CoreState* core() override { return node_->core(); }
  const Config& config() const override { return node_->config(); }
  const Clock& clock() const override { return node_->clock(); }
  CoreStats* stats() override { return node_->stats(); }
  int64_t NowMs() override { return node_->NowMs(); }
  bool AllRead(uint16_t version) const override { return node_->AllRead(version); }
  void CommandDone(const Request& request, const Caller& caller, int64_t ns,
                   std::string_view reply) override;
  void CommandRejected(const Command& command, std::string_view error) override;
  uint64_t UsedMemory() const override { return 0; }
  bool DiskIsFull() const override { return lacks_disk_; }
  uint64_t ReceiptBytes() const override { return lacks_receipts_ ? UINT64_MAX : 0; }
  void LoadValues(Partition* partition, ValueRequest request) override;
  // None of the following happens to a scratch partition.
  bool EvictElsewhere(Partition*, size_t) override { return false; }
  bool ActiveExpireEnabled() const override { return false; }
  void Deliver(const ReplyAddress&, std::string) override {}
  void WakeClient(uint64_t) override {}
  void GatesLost(Partition*) override {}
  void Requeue(BlockedRequest) override {}
  void StandingChanged(Partition*) override {}
  void Rebuild(Partition*, RebuildRequest) override {}
  void Persist(Partition*, data::PersistJob) override {}
  void NeedsTurnEnd(Partition*) override {}
  void SendSnapshot(Partition*, raft::NodeId) override {}

 private:
  using Name = std::pair<uint32_t, std::string_view>;
  // What the workspace has of a key.
  struct Copy {
    const TxnValue* value = nullptr;  // null: nothing
    Miss* miss = nullptr;
    uint64_t last_command = 0;  // the last one that has looked it up; see commands_
    // Of a partial copy.
    const KeyPart* part = nullptr;
    uint64_t created = 0;
    uint64_t absent = 0;
    uint64_t ends_used = 0;
  };
  // A key for which requests are blocked at its leader.
  struct Awaited {
    Name name;
    uint64_t size = 0;
    bool has_grown = false;
  };

  static void SetDatabases(std::span<const Grant> grants, data::Keyspace* keyspace);
  // Copies a key into the scratch partition. False: the value is damaged.
  bool Add(const TxnKey& key, const std::optional<KeyPart>& part, const TxnValue& value);
  const data::Object* Find(const Name& name) const;
  uint64_t SizeOf(const Name& name) const;
  // How many elements the collection with this `created` lacks.
  uint64_t AbsentOf(const Name& name, uint64_t created) const;
  Miss& AddMiss(const Name& name);
  void NotePartialUse(const Name& name, const KeyPart& used);
  void CheckPartialUses();
  void StartJob();
  void EndJob(const ExecResult& result, std::vector<std::string> replies);
  // Whether the last job has taken what an earlier one had left for blocked requests.
  bool OvertakesWaiters();
  bool Counts() const;
  void AddRenewals(Changes* changes) const;

  PartitionHost* const node_;
  const SlotMap* const map_;
  const int64_t began_ms_;
  bool lacks_memory_ = false;
  bool lacks_disk_ = false;
  bool lacks_receipts_ = false;
  absl::flat_hash_map<Name, Copy> copies_;  // the names are those of the grants and misses
  bool has_partial_copies_ = false;
  std::vector<std::pair<Name, uint64_t>> least_sizes_;  // of those, after the command that runs
  std::vector<Awaited> awaited_;
  std::deque<Miss> misses_;
  bool needs_one_node_ = false;
  bool is_stopped_ = false;

  const std::span<Job> jobs_;
  size_t current_ = 0;
  std::vector<Request> requests_;  // of that job
  size_t changes_before_ = 0;      // payloads and renewals of earlier jobs
  size_t reply_bytes_ = 0;
  uint64_t commands_ = 1;  // the number of the command that runs
  std::vector<transport::Envelope> messages_;
  size_t messages_before_ = 0;  // those of earlier jobs
  std::optional<Blocked> blocked_;
  std::vector<SharedBytes> payloads_;
  std::vector<KeyEvent> events_;
  std::vector<data::WriteSet::Renewal> renewals_;
  std::unique_ptr<Partition> partition_;  // last member, since a suspended request uses the others
};

}  // namespace holdfast::engine
