// The committed entries of a cluster, out of the segments that its nodes have written
// (log_archive.h, or a backup --since). Blocks on the disk: tools only, one thread.
//
// The log of one node or of several: what one lacks, since it was away and got a snapshot, another
// one may have. An entry counts unless some log has one of a later term at its place or before it:
// then it was never committed. (The last entries of a log may not have been, either. Nobody was
// told that they would stay, nor that they wouldn't.)
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "backup/format.h"
#include "base/status.h"
#include "data/persist.h"
#include "storage/file_system.h"
#include "storage/wal_reader.h"

namespace holdfast::backup {

class CommittedLog {
 public:
  // `directories`: with segments, also in their subdirectories. Those of nodes that weren't members
  // when the backup was made, and didn't join since, are left out: they may be of another cluster.
  static Result<CommittedLog> Open(storage::FileSystem* fs,
                                   const std::vector<std::string>& directories,
                                   const Manifest& manifest);

  // Where a group is, and how it came there.
  struct Progress {
    data::AppliedState at;
    bool arrived = false;  // it needs nothing more
    bool has_gap = false;  // the log goes on, but lacks the next entry
  };
  // Calls `take` for the entry behind each group's place, in order, as long as there are any; then
  // the group is there. `take` may say instead that the group had arrived before it. `idle`: gets
  // the segments that had nothing for it; may be null.
  Status Walk(std::vector<Progress>* places,
              absl::FunctionRef<Status(const storage::WalRecord& entry, Progress* place)> take,
              std::vector<std::string>* idle = nullptr) const;

  bool empty() const { return segments_.empty(); }
  // The first place in a segment that couldn't be read; empty: there is none.
  const std::string& damage() const { return damage_; }

 private:
  Status NoteSegment(const storage::SegmentFile& segment, std::set<uint64_t>* nodes);
  Status Note(const storage::WalRecord& record, std::set<uint64_t>* nodes);
  bool IsVoid(const storage::WalRecord& record) const;

  storage::FileSystem* fs_ = nullptr;
  std::vector<storage::SegmentFile> segments_;
  // For each group and term, the first index at which any log has an entry of that term.
  std::vector<std::map<uint64_t, uint64_t>> terms_;
  std::string damage_;
};

}  // namespace holdfast::backup
