#include "cluster/placement/remote_groups.h"

#include <string>

#include "base/bytes.h"
#include "engine/engine.h"

namespace holdfast::cluster {

void RemoteGroups::Hear(raft::NodeId from, const transport::GroupLiveness& role) {
  Leader& leader = leaders_[role.group];
  if (role.leads == 0 || role.leads < leader.term) return;
  leader = {from, role.leads, core_->clock().MonotonicMs()};
  if (const auto* row = core_->engine().map().Find(role.group)) {
    row->standing->NoteTerm(role.leads);
    if (!row->standing->has_copy()) row->standing->NoteLeaderTerm(role.leads);
  }
  core_->HearLeader(core_->FindPartition(role.group), from);
}

void RemoteGroups::Announce(engine::Partition& partition) {
  constexpr size_t kMostPendingBytes = size_t{8} << 20;
  if (!partition.ready()) return;
  const transport::GroupLiveness role{partition.id(), partition.replica()->term()};
  // Only core 0 has links to all nodes.
  const auto tell = [first = &core_->engine().core(0), role] {
    first->transport()->Broadcast(transport::ItemKind::kNodeHeartbeat, kMostPendingBytes,
                                  transport::EncodeLiveness({role}), {});
  };
  core_->number() == 0 ? tell() : core_->Post(0, tell);
}

Status RemoteGroups::OnCommitStatuses(transport::PeerLink& link, transport::ItemKind kind,
                                      std::string_view bytes) {
  engine::Engine& engine = core_->engine();
  ByteReader in(bytes);
  uint64_t number;
  if (!in.ReadVarint(&number) || number == engine.map().meta().id) {
    return Status::Corruption("an item about the log of no partition");
  }
  if (engine.map().Find(number) == nullptr) return Status::Ok();
  const auto partition = static_cast<uint32_t>(number);
  txn::CommitBoard::Told told;
  if (kind == transport::ItemKind::kAskCommitStatuses) {
    if (!engine.HasCopy(partition)) return Status::Ok();
    told = engine.board()->Tell(partition);
    std::string head(bytes);
    AppendVarint(&head, told.committed);
    link.Send(transport::ItemKind::kCommitStatuses, head, told.terms.Encode());
    return Status::Ok();
  }
  if (!in.ReadVarint(&told.committed)) return Status::Corruption("an item of fates ends early");
  RETURN_IF_ERROR(txn::TermHistory::Decode(in.rest(), &told.terms));
  engine.board()->Hear(partition, std::move(told));
  core_->TellWaiting();
  return Status::Ok();
}

void RemoteGroups::Tick(const View& view) {
  const int64_t since_ms = core_->clock().MonotonicMs() - 2 * core_->config().election_timeout_ms;
  for (const auto& partition : core_->partitions()) {
    Leader& leader = leaders_[partition->id()];
    if (leader.heard_ms < since_ms) leader = {};
    const PartitionRecord& record = view.RecordOf(partition->id());
    const bool is_out = view.plans.has_places() && !record.Has(core_->engine().identity().node_id);
    partition->NoteRemoved(is_out ? record.epoch : 0);
    core_->HearLeader(partition.get(), leader.node);
  }
  if (core_->number() == 0) AskForCommitStatuses(view);
}

void RemoteGroups::ForgetGone() {
  const engine::SlotMap& map = core_->engine().map();
  for (auto it = leaders_.begin(); it != leaders_.end();) {
    map.Find(it->first) == nullptr ? (void)leaders_.erase(it++) : (void)++it;
  }
}

void RemoteGroups::AskForCommitStatuses(const View& view) {
  engine::Engine& engine = core_->engine();
  for (const engine::SlotMap::Row& row : engine.map().all()) {
    const uint32_t partition = row.id;
    if (partition == engine.map().meta().id) continue;
    // Without a leader it may have been replaced, and can't learn that from the meta group.
    const bool follows = engine.HasCopy(partition) &&
                         (engine.LeaderOf(partition) != raft::kNoNode || !view.plans.has_places());
    if (!engine.board()->TakeWanted(partition, follows)) continue;
    std::string question;
    AppendVarint(&question, partition);
    for (const raft::NodeId voter : view.RecordOf(partition).voters) {
      core_->transport()->Send(voter, transport::ItemKind::kAskCommitStatuses, question);
    }
    core_->TellWaiting();  // what still waits then wants it again
  }
}

}  // namespace holdfast::cluster
