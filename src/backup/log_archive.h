// The archive of the log (log-archive-dir): segments go there when the stores have what is in them,
// instead of being deleted. With it a backup can be brought to any later moment.
//
//   wal/ ──removed by the log thread──▶ wal/outbox/ ──this──▶ <archive>/<node id>/
//          (storage/wal/wal.h)
//
// The first step is a rename, and holds nobody up. When the archive can't be written, segments stay
// in the outbox, until clients need the room.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "backup/log_mover.h"
#include "engine/engine.h"
#include "storage/io_thread.h"

namespace holdfast::backup {

// Where a node's segments go.
std::string ArchiveOf(const std::string& archive, uint64_t node_id);

// Loop thread of core 0, unless a function says otherwise.
class LogArchive {
 public:
  // Constructed and destroyed while the cores don't run.
  explicit LogArchive(engine::Engine* engine);
  ~LogArchive();
  // From now on looks every second. Does nothing without log-archive-dir.
  void Start();
  // The core is about to end.
  void Stop();

  // Any thread.
  struct Report {
    bool on = false;
    uint64_t waiting = 0;  // segments that aren't in the archive yet
    bool failed = false;   // it couldn't be written
  };
  Report report() const;

 private:
  void Look();
  // On a thread that an archive which hangs doesn't hold up. `reserve`: disk-reserve-bytes;
  // `claims`: what the log and the stores may need beside it.
  void Sweep(uint64_t reserve, uint64_t claims);

  engine::Engine* const engine_;
  const std::string outbox_;
  const std::string archive_;  // empty: there is none
  std::atomic<uint64_t> waiting_{0};
  std::string oldest_;      // in the outbox; the sweeping thread's
  int64_t flushed_ms_ = 0;  // monotonic; when the stores were told to write everything
  std::atomic<bool> stopped_{false};
  std::shared_ptr<LogMover> mover_;  // the thread has it, too
  std::unique_ptr<storage::IoThread> thread_;
  std::unique_ptr<storage::IoThread> sweeper_;
};

}  // namespace holdfast::backup
