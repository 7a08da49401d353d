// What happens when the disk of the data directory has no room left (docs/pitfalls.md P43).
//
// A write that finds no room has written nothing that counts, so it can be made again: it waits on
// its thread until there is room. What it was to make durable isn't acknowledged meanwhile. Threads
// that serve clients don't write, so reads go on.
//
// Two things keep such a node going when others have filled the disk:
//  - The ballast, a file `<dir>/ballast` that does nothing but take up room. A write that finds
//    none cuts off a piece of it: others, who may go on filling the disk, don't get all at once. It
//    grows again, as far as there is room, once nothing has needed it for a while. A start on a
//    full disk needs it for an identity, a log file for each core, and the tables of what was in
//    LevelDB's logs.
//  - The log's share. LevelDB's tables, which take most, leave it alone, so that what frees room
//    can still be acknowledged.
//
// Disks of other machines (NFS and the like) may take a write and report only with a later one that
// there was no room for it. There nothing is made again: the error is returned, as any other.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "base/clock.h"
#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

class DiskRoom {
 public:
  // On the thread that starts the server, which gets an error where others wait, until Started().
  // Nothing is written. `fs` must outlive this. `ballast_bytes`: 0: none.
  DiskRoom(FileSystem* fs, std::string directory, uint64_t ballast_bytes,
           const Clock* clock = SystemClock());
  // REQUIRES: no file of files() is open.
  ~DiskRoom();
  DiskRoom(const DiskRoom&) = delete;
  DiskRoom& operator=(const DiskRoom&) = delete;

  // `fs`, with writes that wait for room. FreeBytes() counts the ballast as free.
  FileSystem* files() { return files_.get(); }

  // Begins to keep the ballast, on a thread of its own.
  void Started();
  // From now on nobody waits: a write that finds no room fails. Any thread.
  void GiveUp();
  // GiveUp(), and the ballast is made as large as there is room for: the next start may need it.
  // REQUIRES: nobody writes any more, and the directory is still locked.
  void Close();

  // Makes or extends the ballast, unless a write has needed its room just now. For the own thread,
  // and for tests.
  void KeepBallast();
  uint64_t ballast_bytes() const { return ballast_.load(std::memory_order_relaxed); }
  // Writes that have found no room and still wait for some: all, and those that aren't the log's.
  // Any thread.
  uint32_t waiting() const { return waiting_.load(std::memory_order_relaxed); }
  uint32_t waiting_stores() const { return waiting_stores_.load(std::memory_order_relaxed); }

 private:
  static constexpr int64_t kLongAgoMs = -(int64_t{1} << 40);

  class Files;
  class RoomyFile;
  class Wait;

  // A write found no room. True: it may be made again, since some was made or time has passed.
  // False: the caller has to live with it.
  bool AwaitRoom(Wait* wait);
  // Repeats `write` while there is no room for it.
  template <typename Write>
  auto Repeat(const std::string& path, Write write);
  void Stop();
  // With the mutex held: makes or extends the ballast when there is room.
  void RestoreBallast();
  // Gives a piece of the ballast back to the disk. With the mutex held.
  void CutBallast();
  // Before `bytes` are written to one of LevelDB's tables: waits while that would take from the
  // log's share.
  void LeaveLogsShare(const std::string& path, uint64_t bytes);
  void Run();

  FileSystem* const fs_;
  const Clock* const clock_;
  const std::string directory_;
  const std::string ballast_path_;
  const uint64_t wanted_ballast_;
  const uint64_t logs_share_;
  const bool repeats_;
  const std::thread::id starter_ = std::this_thread::get_id();
  std::unique_ptr<FileSystem> files_;

  std::atomic<uint64_t> ballast_{0};  // bytes of the file; changed with the mutex held
  std::atomic<uint32_t> waiting_{0};
  std::atomic<uint32_t> waiting_stores_{0};
  std::mutex mutex_;
  std::condition_variable changed_;
  bool started_ = false;
  bool given_up_ = false;
  bool can_reserve_ = true;  // as far as is known
  // Monotonic; when a write last found no room, and the ballast was cut.
  int64_t needed_at_ms_ = kLongAgoMs;
  int64_t cut_at_ms_ = kLongAgoMs;
  // Of the present want of room, which is over when nothing has needed any for a while.
  bool noted_cut_ = false;
  bool noted_wait_ = false;
  std::thread thread_;
};

}  // namespace holdfast::storage
