// A backup on its way out of a server: the blocks of all partitions, one after the other, and then
// the manifest. An I/O thread, one at a time.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "backup/format.h"
#include "backup/log_files.h"
#include "base/status.h"
#include "snapshot/snapshot.h"

namespace holdfast::backup {

// The records of one group at the backup's moment.
class GroupRecords {
 public:
  // As data::SnapshotReader has them.
  struct About {
    data::AppliedState applied;
    uint64_t revision = 0;
    std::string membership;
  };

  static std::unique_ptr<GroupRecords> Of(std::unique_ptr<data::SnapshotReader> view);
  virtual ~GroupRecords() = default;
  // Appends about Source::kBlockBytes of them. False: there was none left.
  virtual Result<bool> Next(std::string* chunk) = 0;
  // Of one that another node has: when all were read.
  virtual About about() const = 0;
};

class Source {
 public:
  // Roughly the size of a block. Larger ones have one large record.
  static constexpr size_t kBlockBytes = size_t{256} << 10;

  // `readers`: by partition, the meta group's last. `about`: the manifest without its groups.
  // `log`: what to give out instead of the records; null: these. `keys`: counts those of clients.
  Source(std::vector<std::unique_ptr<GroupRecords>> readers, Manifest about,
         std::unique_ptr<LogFiles> log, std::atomic<uint64_t>* keys);

  // Puts the next block into `*block`. False: there was none left.
  Result<bool> Next(std::string* block);

 private:
  Result<bool> NextRecords(std::string* block);
  // Notes what the manifest says of these records.
  Status Count(std::string_view records);
  // The group has been given out.
  Status EndGroup();

  std::vector<std::unique_ptr<GroupRecords>> readers_;
  Manifest manifest_;
  const std::unique_ptr<LogFiles> log_;
  uint32_t log_blocks_ = 0;
  uint32_t group_ = 0;
  bool over_ = false;
  std::atomic<uint64_t>* const keys_;
};

}  // namespace holdfast::backup
