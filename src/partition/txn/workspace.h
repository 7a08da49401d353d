// Where a distributed transaction runs: a partition with all slots and without a log, which has
// copies of the keys that are held. It runs commands as any other does, so no handler knows of it.
// What they change is taken out as parts for the real partitions, and the workspace is thrown away.
//
// A key that it hasn't got is missing to the handler, and noted: then nothing of the run counts,
// and the transaction runs again with that key, too.
//
// The thread of the core that runs the transaction.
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

// Whether the command needs nothing but keys that it looks up by their names, or those of a session
// that it names.
bool MayRunDistributed(const Command& command);

// Of the core that runs distributed transactions. All of it outlives them.
struct TxnSetting {
  PartitionHost* node = nullptr;
  const SlotMap* map = nullptr;
  HybridLogicalClock* revisions = nullptr;
  data::CollectionOptions collections;
  std::function<void(uint64_t ms, absl::AnyInvocable<void()>)> run_after;
  // Keeps `map`. Where that is out of date, a partition that has ended refuses the transaction.
  std::shared_ptr<const void> map_owner = nullptr;
};

class Workspace final : public PartitionHost {
 public:
  // What one partition has answered.
  struct Lent {
    const std::vector<TxnKey>* keys = nullptr;
    const TxnAnswer* answer = nullptr;
  };
  // A command has found nothing, and is to wait.
  struct Blocked {
    uint32_t db = 0;
    std::vector<std::string> keys;  // none when it waits already
    Wait wait;                      // without `due`
    std::vector<std::pair<std::string, int64_t>> due;
  };

  // `lent` outlives it. `once`: the name of the request's receipt; may be empty.
  Workspace(const TxnSetting& setting, std::span<const Lent> lent, std::string_view once);
  ~Workspace() override;

  // ---- For the transaction.
  // One command, or those of EXEC. They, and the caller, outlive the workspace.
  void Start(const std::vector<Request>& requests, const Caller& caller, bool in_transaction);
  // The next slice of what is suspended.
  void Continue();
  bool is_over() const { return result_.has_value(); }
  // Keys that it has wanted and not got, or only the metas of.
  const std::vector<TxnKey>& misses() const { return misses_; }
  bool needs_one_node() const { return needs_one_node_; }
  // REQUIRES, from here on: is_over().
  const std::optional<Blocked>& blocked() const { return blocked_; }
  // The request that would wait is answered as at its timeout. REQUIRES: blocked().
  void AnswerInVain(const Caller& caller);
  const ExecResult& result() const { return *result_; }
  std::vector<std::string> TakeReplies() { return std::move(replies_); }
  struct Changes {
    std::map<uint32_t, data::WriteSet> parts;  // by partition
    std::string receipt;                       // its value; empty: there is none to keep
    bool has_histories = false;
    std::vector<std::unique_ptr<GateWaiter>> announcements;  // of ExecContext::WhenCommitted
  };
  Changes TakeChanges();

  // ---- For its partition.
  // A handler looks the key up.
  void NoteLookup(uint32_t db, std::string_view name, bool needs_value);
  // What the key's partition has said of requests that wait for it; nothing of a miss.
  const TxnValue& Facts(uint32_t db, std::string_view name) const;
  // A script calls it. Not empty: it can't here, and has to end with this error.
  std::string_view WhyNot(const Command& command);
  // The run doesn't count, and leaders have to come together.
  void NeedOneNode() { needs_one_node_ = true; }
  bool lacks_memory() const { return lacks_memory_; }
  // Leases that their leaders haven't found over last while it runs. Monotonic.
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
  // None of these happens to it.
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

  static void AddHistories(std::span<const Lent> lent, data::Keyspace* keyspace);
  // False: the value is damaged.
  bool Add(const TxnKey& key, const TxnValue& value);
  void AddRenewals(Changes* changes) const;

  PartitionHost* const node_;
  const SlotMap* const map_;
  const int64_t began_ms_;
  bool is_modified_ = false;  // a watched key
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
  std::unique_ptr<Partition> partition_;  // last: what is suspended there uses the rest
};

}  // namespace holdfast::engine
