// The workspace in which a distributed transaction runs: a scratch partition with all slots and no
// log, filled with copies of the latched keys. Commands run in it as in any partition, so no
// handler knows of it. Their changes are taken out as write sets for the real partitions, and the
// workspace is thrown away.
//
// A key that wasn't copied looks absent to the handler, and is noted as a *miss*. A run with a miss
// is discarded, and the transaction runs again with that key, too.
//
// The coordinator's thread only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/hlc.h"
#include "partition/exec_result.h"
#include "partition/partition_host.h"
#include "partition/reply/gate.h"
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
    const TxnAnswer* answer = nullptr;
  };
  // The wait of a blocking command that has found nothing.
  struct Blocked {
    uint32_t db = 0;
    std::vector<std::string> keys;  // empty if the request is waiting already
    Wait wait;                      // without `due`
    std::vector<std::pair<std::string, int64_t>> due;
  };

  // `grants` outlives the workspace. `once`: the name of the request's receipt; empty without ONCE.
  Workspace(const TxnSetting& setting, std::span<const Grant> grants, std::string_view once);
  ~Workspace() override;

  // ---- For the coordinator.
  // Runs one command, or those of EXEC. `requests` and `caller` outlive the workspace.
  void Start(const std::vector<Request>& requests, const Caller& caller, bool in_transaction);
  // Runs the next slice of a suspended request.
  void Continue();
  bool is_over() const { return result_.has_value(); }
  // The keys that the run has missed, or whose values it needed but had only as metas.
  const std::vector<TxnKey>& misses() const { return misses_; }
  bool needs_one_node() const { return needs_one_node_; }
  // The functions from here to TakeChanges require is_over().
  const std::optional<Blocked>& blocked() const { return blocked_; }
  // Answers the blocked request as at its timeout. REQUIRES: blocked().
  void AnswerTimedOut(const Caller& caller);
  const ExecResult& result() const { return *result_; }
  std::vector<std::string> TakeReplies() { return std::move(replies_); }
  struct Changes {
    std::map<uint32_t, data::WriteSet> write_sets;  // by partition
    std::string receipt;  // the receipt's value; empty: there is none to keep
    bool has_histories = false;
    std::vector<std::unique_ptr<GateWaiter>> announcements;  // of ExecContext::WhenCommitted
  };
  Changes TakeChanges();

  // ---- For the scratch partition.
  // Notes that a handler looks up the key.
  void NoteLookup(uint32_t db, std::string_view name, bool needs_value);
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
  void Requeue(Partition*, BlockedRequest) override {}
  void StandingChanged(Partition*) override {}
  void Rebuild(Partition*, RebuildRequest) override {}
  void Persist(Partition*, data::PersistJob) override {}
  void NeedsTurnEnd(Partition*) override {}
  void SendSnapshot(Partition*, raft::NodeId) override {}

 private:
  using Name = std::pair<uint32_t, std::string>;

  static void AddHistories(std::span<const Grant> grants, data::Keyspace* keyspace);
  // Copies a key into the scratch partition. False: the value is damaged.
  bool Add(const TxnKey& key, const TxnValue& value);
  void AddRenewals(Changes* changes) const;

  PartitionHost* const node_;
  const SlotMap* const map_;
  const int64_t began_ms_;
  bool is_modified_ = false;  // a watched key was modified
  bool lacks_memory_ = false;
  bool lacks_disk_ = false;
  bool lacks_receipts_ = false;
  absl::flat_hash_map<Name, const TxnValue*> facts_;  // null: a miss
  std::vector<TxnKey> misses_;
  bool needs_one_node_ = false;

  std::optional<ExecResult> result_;
  std::vector<std::string> replies_;
  std::optional<Blocked> blocked_;
  std::vector<SharedBytes> payloads_;
  std::vector<KeyEvent> events_;
  std::vector<data::WriteSet::Renewal> renewals_;
  std::unique_ptr<Partition> partition_;  // last member, since a suspended request uses the others
};

}  // namespace holdfast::engine
