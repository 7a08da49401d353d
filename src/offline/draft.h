// A draft is a stopped node's data directory with changes that exist only in memory. A recovery
// works on drafts alone, so its report is of exactly what will be written, and none of its steps
// has to survive a crash. The drafts of all nodes are then committed in two phases:
//
//   Stage   the changed files are written to `<dir>/recovery`, and then their list, `staged`
//   Apply   `staged` becomes `decided`; files that get other names join the staged ones; `decided`
//           becomes `placing`; all files go to their places; `<dir>/recovery` is removed
//
// No node applies before all have staged. So after a crash, one node that has begun to apply shows
// that the others have to follow. Without such a node nothing has changed.
//
// The list is format(1), then the new cluster's id and the changes (base/fields.h). A staged file
// is named by its place in the list. Blocks on the disk: tools only, one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <tuple>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::offline {

class Draft {
 public:
  struct Facts {
    std::string path;             // of the directory, in files()
    std::string cluster_address;  // empty: as the cluster knows it
    uint64_t cluster_id = 0;
    uint64_t staged_id = 0;     // the new cluster of an interrupted recovery; 0: there is none
    bool was_finished = false;  // an interrupted Apply was finished when the draft was opened
    static auto Fields(auto& self) {
      return std::tie(self.path, self.cluster_address, self.cluster_id, self.staged_id,
                      self.was_finished);
    }
  };

  virtual ~Draft() = default;
  virtual storage::FileSystem* files() = 0;
  // REQUIRES: no file of the draft is open.
  virtual Status Stage(uint64_t cluster_id) = 0;
  // Applies what this draft or an earlier one has staged.
  virtual Status Apply() = 0;

  Facts facts;
};
using Drafts = std::span<Draft* const>;

struct DraftOptions {
  bool may_write = false;
  bool scrubs = false;       // see StoppedNode::Open
  bool is_restored = false;  // the directory still has the mark of an import
};
// Locks the directory. The errors are those of StoppedNode::Open.
Result<std::unique_ptr<Draft>> OpenDraft(storage::FileSystem* fs, const std::string& directory,
                                         const DraftOptions& options);

// Finishes a commit that was interrupted after its decision. False: there is none.
Result<bool> ResumeCommit(Drafts drafts);
Status Commit(Drafts drafts, uint64_t cluster_id);

}  // namespace holdfast::offline
