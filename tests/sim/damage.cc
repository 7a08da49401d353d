// The end of a node's log is damaged, and how the node starts then.
#include <algorithm>

#include "node.h"
#include "storage/wal/wal_format.h"

namespace holdfast::sim {

bool DamageLog(Disks* disks) {
  const std::string note_path = storage::wal_internal::SyncedNotePath(kWalPath, 0);
  storage::wal_internal::SyncedNote note;
  if (!storage::wal_internal::DecodeSyncedNote(disks->files.Contents(note_path), &note))
    return false;
  std::string last;
  for (const std::string& path : disks->files.AllFiles()) {
    if (path.ends_with(".wal")) last = path;
  }
  const storage::wal_internal::SegmentId& id = note.segment;
  const std::string name = storage::wal_internal::SegmentName(id.boot, id.core, id.seq);
  if (last != std::string(kWalPath) + "/" + name) return false;
  // Shorter: it was cut, and the node crashed before it had a new log.
  if (disks->files.Contents(last).size() < note.offset) return false;
  disks->files.FlipBit(last, note.offset - 1, 3);
  disks->damaged = true;
  return true;
}

// As engine::Engine::ReplayDamaged.
Result<std::vector<raft::Restored>> Node::ReplayDamaged(
    const std::vector<storage::WalDamage>& damages, replica::LogReplay* replay,
    storage::HardStates* hard_states) {
  uint64_t term = 0;
  for (const storage::WalDamage& damage : damages) term = std::max(term, damage.term);
  Result<std::vector<raft::Restored>> groups =
      replay->FinishDamaged(options_.id, term, hard_states);
  if (!groups.ok()) return groups.status();
  for (const storage::WalDamage& damage : damages) {
    RETURN_IF_ERROR(storage::CutDamage(&disks_->files, damage));
  }
  return groups;
}

}  // namespace holdfast::sim
