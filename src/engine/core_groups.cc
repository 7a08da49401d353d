// A core's part in groups that come and go while it runs (engine/split/repartitions.h).
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// For so long a child's leader may think that its entries are on their way. Then it learns that
// this node has nothing, and sends a snapshot.
constexpr uint64_t kChildStartMs = 2000;
// It sends one at a time until it is answered.
constexpr size_t kMostEarly = 16;

}  // namespace

void Core::ListenToAll(CommitListener* listener) {
  listeners_.push_back(listener);
  for (const auto& partition : partitions()) {
    if (!partition->is_meta()) partition->Listen(listener);
  }
}

void Core::StopListeningToAll(CommitListener* listener) {
  std::erase(listeners_, listener);
  for (const auto& partition : partitions()) partition->StopListening(listener);
}

bool Core::KeepIfEarly(uint32_t partition, raft::Message* message) {
  if (message->kind != raft::MessageKind::kAppend) return false;
  const PartitionStanding& standing = *engine_->map().Get(partition).standing;
  if (!standing.awaits_start.load() || !FindPartition(partition)->is_unstarted()) return false;
  std::vector<raft::Message>& kept = early_[partition];
  if (kept.empty()) RunAfter(kChildStartMs, [this, partition] { DeliverEarly(partition); });
  if (kept.size() < kMostEarly) kept.push_back(std::move(*message));
  return true;
}

void Core::DeliverEarly(uint32_t partition) {
  engine_->map().Get(partition).standing->awaits_start.store(false);
  auto kept = early_.extract(partition);
  if (kept.empty()) return;
  for (raft::Message& message : kept.mapped()) replicas_->Deliver(partition, std::move(message));
}

void Core::TakeMap(bool has_switched) {
  TellWaiting();  // entries may name a group that was unknown
  forwarding_->TakeMap();
  if (!has_switched) return;
  tracking_.EverythingChanged();
  engine_->host().OnReshaped(*this);
}

std::optional<Core::Closed> Core::Close(Partition* partition) {
  const uint32_t id = partition->id();
  if (partition->waiting() > 0 || partition->runs().awaits_answers() ||
      !snapshots_->Destroy(partition))
    return std::nullopt;
  Closed closed{replicas_->Remove(partition->replica()), GiveUp(partition)};
  for (CommitListener* const listener : listeners_) partition->StopListening(listener);
  partition->reads().GiveReadsBack();
  LoseGates(partition);
  forwarding_->Forget(id);
  log_->RemoveObsolete({{id, UINT64_MAX}});
  persister_->FreeLater(std::move(partition->HandOff().keyspace));
  return closed;
}

Core::Closed Core::MakeClosed(std::unique_ptr<Partition> partition, const raft::GroupConfig& config,
                              raft::Restored restored) {
  replica::Replica* const replica =
      replicas_->Add(partition->id(), config, std::move(restored), partition.get()).value();
  partition->Attach(replica);
  (void)partition->HandOff();
  return {replicas_->Remove(replica), std::move(partition)};
}

}  // namespace holdfast::engine
