// The committed entries of a cluster, out of the segments that its nodes have written
// (backup/log_archive.h, or a backup --since). Blocks on the disk: tools only, one thread.
//
// The log of one node or of several: what one lacks, since it was away and got a snapshot, another
// one may have. What counts is the log of the leader with the highest term, which has everything
// that was committed. (Its last entries may not have been. Nobody was told that they would stay,
// nor that they wouldn't.) That log is found backwards: the first entry of a term stands behind the
// same entry in all logs. A term in between doesn't count, though it is later than that entry: its
// leader was overruled before a majority had anything of it (docs/pitfalls.md P01).
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "backup/format.h"
#include "base/status.h"
#include "data/split/repartition.h"
#include "data/store/persist.h"
#include "storage/fs/file_system.h"
#include "storage/wal/wal_reader.h"

namespace holdfast::offline {

class CommittedLog {
 public:
  // `directories`: with segments, also in their subdirectories. Those of nodes that weren't members
  // when the backup was made, and didn't join since, are left out: they may be of another cluster.
  static Result<CommittedLog> Open(storage::FileSystem* fs,
                                   const std::vector<std::string>& directories,
                                   const backup::Manifest& manifest);

  // Where a group is, and how it came there.
  struct Progress {
    data::AppliedState at;
    bool arrived = false;  // it needs nothing more
    bool has_gap = false;  // the log goes on, but lacks the next entry
    // Its end has been taken, with this entry (data/split/repartition.h).
    uint32_t repartition = 0;
    uint64_t sealed_at = 0;
  };
  using Places = std::map<uint32_t, Progress>;  // by id
  // For `take`: if the entry's final bytes have the last seal of some parents, their children get
  // places.
  static std::optional<data::SealRecord> FollowSeal(const storage::WalRecord& entry,
                                                    std::string_view payload, Places* places);
  // Calls `take` for the entry behind each group's place, in order, as long as there are any; then
  // the group is there. `take` may say instead that the group had arrived before it. `idle`: gets
  // the segments that had nothing for it; may be null.
  Status Walk(Places* places,
              absl::FunctionRef<Status(const storage::WalRecord& entry, Progress* place)> take,
              std::vector<std::string>* idle = nullptr) const;

  // Whether it has a change in the place of one of that backup's: then it is of another history.
  Result<bool> Contradicts(const backup::Manifest& earlier) const;

  // The least and the largest revision of a group's entries in one node's log.
  struct Revisions {
    uint64_t first = UINT64_MAX;
    uint64_t last = 0;
    uint64_t behind_gap = 0;  // the last one that was its node's first behind a missing segment
  };
  using Reach = std::map<std::pair<uint64_t, uint32_t>, Revisions>;  // by node and group
  const Reach& reach() const { return reach_; }
  // Whether it has the ends of all of this group's parents.
  bool HasChildStartOf(uint32_t id) const { return started_.contains(id); }

  bool empty() const { return segments_.empty(); }
  // A node was made a new cluster (offline/recovery.h). What it has written since is left out.
  bool ends_by_recovery() const { return !left_at_.empty(); }
  // A segment that has something behind its last valid frame.
  struct Torn {
    std::string path;
    uint64_t end = 0;  // of that frame
  };
  const std::vector<Torn>& torn() const { return torn_; }
  // The first of those, in words; empty: there is none.
  std::string damage() const;

 private:
  // Where a term begins, as far as any log shows.
  struct Begin {
    uint64_t index = 0;
    std::optional<uint64_t> term_before;
  };
  // What is known of one node's log while its segments are read.
  struct Reading;
  class TermsOfLog;

  Status NoteSegment(const storage::SegmentFile& segment, Reading* reading,
                     std::set<uint64_t>* nodes);
  Status Note(const storage::WalRecord& record, Reading* reading, std::set<uint64_t>* nodes);
  void NoteEnd(const storage::WalRecord& record);
  bool HasLeft(const storage::SegmentFile& segment) const;
  void DropOverruledTerms();
  bool IsAborted(const storage::WalRecord& record) const;

  storage::FileSystem* fs_ = nullptr;
  std::vector<storage::SegmentFile> segments_;
  std::map<uint32_t, std::map<uint64_t, Begin>> terms_;  // by group and term
  std::map<uint32_t, data::AppliedState> backup_at_;     // by group
  Reach reach_;
  std::set<uint32_t> sealed_;  // groups
  std::set<uint32_t> started_;
  std::vector<Torn> torn_;
  std::string recovery_mark_;             // empty: any, since the backup is from before the cluster
  std::map<uint64_t, uint64_t> left_at_;  // by node: the boot in which it was recovered
};

}  // namespace holdfast::offline
