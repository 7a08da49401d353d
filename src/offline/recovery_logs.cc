#include "offline/recovery_logs.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "data/store/persist.h"
#include "txn/log_ends.h"
#include "txn/resolver.h"

namespace holdfast::offline {
namespace {

// What the stores and the logs say of all groups together. Parents tell only which of their entries
// were aborted: their children have all the others. Not so the one that is `revived`.
class AllLogs {
 public:
  explicit AllLogs(StoppedNode* node, uint32_t revived = UINT32_MAX)
      : node_(node), revived_(revived), board_({}), ends_(&board_, Applied()) {}

  Status Read() {
    const engine::StoredGroups& stored = node_->stored();
    board_.KnowAll();
    for (size_t p = 0; p < stored.groups.size(); ++p) {
      const uint32_t id = node_->map().all()[p].id;
      const raft::LogPosition& applied = stored.groups[p].applied;
      const Result<std::string> terms = data::ReadTerms(stored.stores[p].get());
      RETURN_IF_ERROR(terms.status());
      board_.Add(id);
      // The store may know of terms that a recovery which was interrupted has replaced.
      RETURN_IF_ERROR(board_.Restore(id, terms.value(), 0, 0));
      board_.CutAfter(id, applied.index);
      if (applied.index > 0) board_.AddTerm(id, applied.index, applied.term);
      if (node_->map().IsSealed(id)) board_.NoteCommit(id, applied.index);
      if (node_->commit_statuses().contains(id)) board_.Hear(id, node_->commit_statuses().at(id));
    }
    for (size_t p = 0; p < stored.groups.size(); ++p) {
      const uint32_t id = node_->map().all()[p].id;
      if (!node_->map().Serves(id) && id != revived_) continue;
      if (node_->MayBeOverruled(id)) ends_.Doubt(id);
      for (const raft::Entry& entry : stored.groups[p].entries) {
        if (entry.index <= stored.groups[p].applied.index) continue;
        const bool has_effects = entry.kind == raft::EntryKind::kData;
        RETURN_IF_ERROR(ends_.Add(id, entry.index, entry.term,
                                  has_effects ? *entry.payload : std::string_view()));
      }
    }
    return Status::Ok();
  }
  txn::CommitBoard& board() { return board_; }
  txn::LogEnds& ends() { return ends_; }

 private:
  txn::LogEnds::Indexes Applied() const {
    txn::LogEnds::Indexes applied;
    for (size_t p = 0; p < node_->map().all().size(); ++p) {
      const engine::SlotMap::Row& row = node_->map().all()[p];
      if (!row.is_sealed || row.id == revived_) {
        applied[row.id] = node_->stored().groups[p].applied.index;
      }
    }
    return applied;
  }

  StoppedNode* const node_;
  const uint32_t revived_;
  txn::CommitBoard board_;
  txn::LogEnds ends_;
};

// The store gets every entry up to `end` that it lacks, as far as it is final.
Status TakeLog(StoppedNode* node, uint32_t id, uint64_t end, AllLogs* logs) {
  engine::StoredGroups& stored = node->stored();
  const size_t p = node->map().PositionOf(id);
  raft::Restored& group = stored.groups[p];
  txn::Resolver resolver(&logs->board(), id);
  data::PersistJob job;
  for (const raft::Entry& entry : group.entries) {
    if (entry.index <= group.applied.index || entry.index > end) continue;
    job.applied_index = entry.index;
    job.applied_term = entry.term;
    if (entry.kind != raft::EntryKind::kData) continue;
    const Result<txn::Resolver::Verdict> verdict =
        resolver.Judge(entry.index, entry.term, *entry.payload);
    RETURN_IF_ERROR(verdict.status());
    if (verdict.value().is_aborted && verdict.value().final_bytes == 0) continue;
    job.payloads.push_back(verdict.value().is_aborted ? entry.payload.Part(entry.payload->substr(
                                                            0, verdict.value().final_bytes))
                                                      : entry.payload);
    job.positions.push_back({entry.index, entry.term});
  }
  if (job.applied_index == 0) return Status::Ok();
  storage::Store* const store = stored.stores[p].get();
  // Releases that know no transactions can't read the record.
  const Result<std::string> terms = data::ReadTerms(store);
  RETURN_IF_ERROR(terms.status());
  if (logs->ends().has_parts() || !terms.value().empty()) {
    job.terms = std::make_shared<const std::string>(logs->board().TermsOf(id).Encode());
  }
  group.applied = {job.applied_index, job.applied_term};
  return data::PersistEntries(store, job, /*sync=*/true, nullptr);
}

}  // namespace

Result<std::vector<raft::LogPosition>> EndLogs(StoppedNode* node, std::string_view mark,
                                               storage::WalWriter* log, std::set<uint32_t>* torn) {
  engine::StoredGroups& stored = node->stored();
  const storage::Identity& identity = node->directory().identity();
  AllLogs logs(node);
  RETURN_IF_ERROR(logs.Read());
  const txn::LogEnds::Indexes& ends = logs.ends().Find();
  for (const uint32_t id : logs.ends().Torn()) {
    torn->insert(node->map().groups()[node->map().PositionOf(id)].number);
  }
  std::vector<raft::LogPosition> kept;
  storage::WalBatch batch;
  for (size_t p = 0; p < node->map().groups().size(); ++p) {
    const uint32_t id = node->map().groups()[p].id;
    raft::Restored& group = stored.groups[p];
    std::vector<raft::Entry>& entries = group.entries;
    // What an installed snapshot has left of the log is of another history.
    if (group.installed) batch.AddReset(id, group.applied.term, group.applied.index);
    const uint64_t last_term = entries.empty() ? group.applied.term : entries.back().term;
    group.hard_state = {std::max(group.hard_state.term, last_term) + 1, identity.node_id};
    while (!entries.empty() && entries.back().index > ends.at(id)) entries.pop_back();
    kept.push_back(entries.empty() ? group.applied
                                   : raft::LogPosition{entries.back().index, entries.back().term});
    raft::Entry end;
    end.term = group.hard_state.term;
    end.index = kept.back().index + 1;
    end.kind = raft::EntryKind::kNoop;
    batch.AddHardState(id, end.term, identity.node_id);
    batch.AddEntry(storage::WalKind::kNoop, id, end.term, end.index, mark);
    entries.push_back(std::move(end));
  }
  RETURN_IF_ERROR(log->Append(batch));
  return kept;
}

Status TakeWholeLogs(StoppedNode* node) {
  AllLogs logs(node);
  RETURN_IF_ERROR(logs.Read());
  for (const engine::SlotMap::Row& row : node->map().groups()) {
    RETURN_IF_ERROR(TakeLog(node, row.id, UINT64_MAX, &logs));
  }
  return Status::Ok();
}

Status TakeLogOfParent(StoppedNode* node, uint32_t id) {
  AllLogs logs(node, id);
  RETURN_IF_ERROR(logs.Read());
  return TakeLog(node, id, logs.ends().Find().at(id), &logs);
}

}  // namespace holdfast::offline
