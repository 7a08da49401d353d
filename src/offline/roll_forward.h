// Brings a backup to a later moment, by the log that the cluster has written since. Blocks on the
// disk: tools only, one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/files.h"
#include "base/status.h"
#include "data/store/persist.h"
#include "offline/committed_log.h"
#include "storage/fs/file_system.h"
#include "storage/store/store.h"
#include "txn/commit_board.h"
#include "txn/resolver.h"

namespace holdfast::offline {

// How far to go. Without either: to the end of the log.
struct Goal {
  std::optional<int64_t> until_ms;              // since 1970: changes up to then
  int64_t known_ms = 0;                         // the log has all changes up to then
  std::map<uint32_t, backup::Group> positions;  // of each group, by its id
};

// What a backup has become, in stores of their own.
class RolledForward final : public backup::Contents {
 public:
  // The stores are made in `directory`, which goes with this; its parent is made, too.
  // InvalidArgument: somebody does the same there. Corruption when the log has a gap before the
  // goal, NotFound when it ends before that.
  static Result<std::unique_ptr<RolledForward>> Make(storage::FileSystem* fs,
                                                     const backup::Contents& backup,
                                                     const CommittedLog& log, const Goal& goal,
                                                     std::string directory);
  ~RolledForward() override;

  // Why changes before the goal may be missing, though the log shows no gap. Empty: none are.
  const std::string& doubt() const { return doubt_; }

  // ---- Contents
  // Its moment is that of the last change.
  const backup::Manifest& manifest() const override { return manifest_; }
  Status ForEachBlock(uint32_t group, Visit visit) const override;

 private:
  // One group on its way.
  struct Part {
    std::unique_ptr<storage::Store> store;
    data::PersistJob pending;
    int64_t ahead_ms = 0;    // of its revisions
    int64_t changed_ms = 0;  // when its last change was made
    uint64_t end = 0;        // the last entry to take
    bool goes_on = false;    // its log has something behind the goal
    std::unique_ptr<txn::Resolver> resolver;
  };

  RolledForward(storage::FileSystem* fs, std::string directory)
      : fs_(fs), directory_(std::move(directory)) {}
  Status TakeDirectory();
  Status Fill(const backup::Contents& backup);
  Status Apply(const CommittedLog& log, const Goal& goal);
  // Where each group's log is, and which terms it has, up to the goal.
  Status LookAhead(const CommittedLog& log, const Goal& goal);
  // Sets place->arrived when the entry lies behind the goal. `changed_ms`: of an entry with
  // effects.
  Status Judge(const storage::WalRecord& entry, const Goal& goal, CommittedLog::Progress* place,
               int64_t* changed_ms) const;
  Status Take(const storage::WalRecord& entry, const Goal& goal, CommittedLog::Places* places);
  Status OpenStore(uint32_t id);
  Status Inherit(const data::SealRecord& seal);
  // Up to when the log has all that the group did.
  struct Known {
    int64_t surely_ms = INT64_MAX;
    int64_t likely_ms = INT64_MAX;  // unless a voter has lagged, or a missing file had some
  };
  Result<Known> KnownOf(const CommittedLog& log, const Goal& goal, uint32_t id) const;
  // Up to when the logs of the group's members go; nullopt if none of them is there.
  Result<std::optional<int64_t>> EndOfMembersLogs(const CommittedLog& log, uint32_t id) const;
  // For a goal without a time. NotFound when the logs of some groups are missing.
  Status CheckHasAllLogs(const CommittedLog& log, const Goal& goal) const;
  Status CheckChildren(const CommittedLog& log, const Goal& goal, int64_t whole_ms) const;
  Status CheckReaches(const CommittedLog& log, const Goal& goal);
  static Status Write(Part* part);
  Status Finish();

  storage::FileSystem* const fs_;
  const std::string directory_;
  std::unique_ptr<storage::FileLock> lock_;
  std::unique_ptr<storage::StoreFactory> factory_;
  std::map<uint32_t, Part> parts_;  // by id; those of parents have no store
  engine::Shape shape_;
  std::unique_ptr<txn::CommitBoard> board_;
  backup::Manifest manifest_;
  std::string doubt_;
};

// OK when each group is where it was to go. `places`: after CommittedLog::Walk.
Status CheckArrived(const CommittedLog& log, const Goal& goal, const CommittedLog::Places& places);
// Where the groups of a backup are.
CommittedLog::Places PlacesOf(const backup::Manifest& manifest);

}  // namespace holdfast::offline
