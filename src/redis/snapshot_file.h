// The snapshot file that SAVE and BGSAVE write, as Redis's do: all keys at one moment, and the
// functions.
//
//   SAVE ─▶ stores written (admin/save.h) ─▶ a consistent cut of them (cluster/cut.h)
//        ─▶ dump.rdb.tmp, piece by piece ─▶ renamed to dump.rdb
//
// A file that wasn't written by Holdfast isn't replaced: it may be data that is yet to be brought
// in.
//
// Loop thread of core 0.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "rdb/rdb_writer.h"
#include "storage/io_thread.h"

namespace holdfast::redis {

// What a snapshot is made of: the stores of the clients' partitions at one moment, and what it says
// of itself, with the libraries of functions.
struct SnapshotParts {
  data::RdbWriter::Options options;
  std::vector<data::RdbWriter::Part> stores;  // of the map's partitions
  std::shared_ptr<const engine::SlotMap> map;
};
// `self` asks for them.
void SeeSnapshot(engine::InternalClient* self,
                 absl::AnyInvocable<void(Result<SnapshotParts>)> then);

// Fails while a database is in memory: its keys are in no store, and so would be in no file.
Status CheckFileHasAll(const engine::Engine& engine);

class SnapshotFile {
 public:
  using Done = absl::AnyInvocable<void(const Status&)>;

  // Constructed and destroyed while the cores don't run.
  explicit SnapshotFile(engine::Engine* engine);
  ~SnapshotFile();

  // Writes what is in the stores to `name` in the data directory. One at a time.
  void Write(const std::string& name, Done done);
  // The core is about to end: a file that is being written is given up.
  void Stop() { stopped_ = true; }

  // Of the one that is being written. Any thread.
  uint64_t keys() const { return keys_; }

 private:
  struct Job {
    std::string path;
    uint64_t free_bytes = 0;  // that have to stay free on the disk
    std::unique_ptr<data::RdbWriter> writer;
  };
  struct Written {
    uint64_t keys = 0;
    uint64_t plain_keys = 0;  // see RdbWriter
    uint64_t bytes = 0;
  };
  // On the I/O thread.
  Status Run(const Job& job);
  Status WriteTo(const std::string& path, const Job& job, Written* written);

  engine::Engine* const engine_;
  engine::Core* const core_;
  std::unique_ptr<engine::InternalClient> self_;
  std::atomic<bool> stopped_{false};
  std::atomic<uint64_t> keys_{0};
  std::unique_ptr<storage::IoThread> thread_;  // made for the first file
};

}  // namespace holdfast::redis
