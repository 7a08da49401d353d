// Takes segments of the log from the outbox to the archive (backup/log_archive.h), on a thread of
// its own. An archive on another machine may hang; then the process ends without that thread, so
// nothing in here belongs to anybody else.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "base/status.h"
#include "storage/identity.h"

namespace holdfast::backup {

class LogMover {
 public:
  // `own`: this node's directory in `archive`.
  LogMover(std::string outbox, std::string archive, std::string own,
           const storage::Identity& identity);

  // Moves what there is. On the thread.
  void MoveAll();
  // Ends that after the present file. Any thread.
  void Stop() { stopped_ = true; }
  // The archive can't be written, or hangs. Any thread.
  bool failed() const;

 private:
  Status Move(const std::string& name) const;
  // Makes this node's directory in the archive.
  Status TakePlace();
  Status CheckIsSuccessor() const;
  Status PutBack() const;  // the error of that

  const std::string outbox_;
  const std::string archive_;
  const std::string own_;
  const storage::Identity identity_;
  std::atomic<bool> stopped_{false};
  std::atomic<bool> failed_{false};
  std::atomic<int64_t> moving_since_ms_{0};  // monotonic; 0: nothing is being moved
  std::string last_error_;
  bool has_place_ = false;
  bool is_successor_ = false;  // see CheckIsSuccessor
};

}  // namespace holdfast::backup
