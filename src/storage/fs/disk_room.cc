#include "storage/fs/disk_room.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.h"
#include "base/log.h"

namespace holdfast::storage {
namespace {

constexpr std::chrono::milliseconds kTryAgain{50};
constexpr std::chrono::seconds kLookAfterBallast{1};
// The ballast comes back when nothing has needed its room for so long.
constexpr int64_t kCalmMs = 2000;
// A want of room is over, and the next one is told of anew, when nothing has needed any for so
// long.
constexpr int64_t kOverMs = 60'000;
constexpr int64_t kJustCutMs = 1000;

Status StatusOf(const Status& status) { return status; }
template <typename T>
Status StatusOf(const Result<T>& result) {
  return result.status();
}

// LevelDB's tables, and value files; its logs and manifests are small, and written with its lock
// held.
bool IsTable(std::string_view path) { return path.ends_with(".ldb") || path.ends_with(".values"); }

// A segment, or another file beside them: the log stands still while any of these waits.
bool IsOfLog(std::string_view path) { return path.substr(0, path.rfind('/')).ends_with("/wal"); }

}  // namespace

// A write that may have to wait; counts as waiting from the first time on until it is over.
class DiskRoom::Wait {
 public:
  Wait(DiskRoom* room, const std::string& path) : room_(room), path_(path) {}
  ~Wait() { Count(-1); }
  void Begin() {
    if (begun_) return;
    begun_ = true;
    Count(1);
  }
  const std::string& path() const { return path_; }

 private:
  void Count(int change) {
    if (!begun_) return;
    room_->waiting_ += static_cast<uint32_t>(change);
    if (!IsOfLog(path_)) room_->waiting_stores_ += static_cast<uint32_t>(change);
  }

  DiskRoom* const room_;
  const std::string& path_;
  bool begun_ = false;
};

template <typename Write>
auto DiskRoom::Repeat(const std::string& path, Write write) {
  auto result = write();
  if (StatusOf(result).code() != Code::kNoSpace || !repeats_) return result;
  Wait wait(this, path);
  while (StatusOf(result).code() == Code::kNoSpace && AwaitRoom(&wait)) result = write();
  return result;
}

class DiskRoom::RoomyFile final : public WritableFile {
 public:
  RoomyFile(DiskRoom* room, std::unique_ptr<WritableFile> file, std::string path, uint64_t size)
      : room_(room), file_(std::move(file)), path_(std::move(path)), is_table_(IsTable(path_)) {
    append_offset_ = size;
  }

  // All parts are written again, at the same place: what a first attempt left there is replaced.
  Status WriteAt(uint64_t offset, std::span<const std::string_view> parts) override {
    if (is_table_) {
      uint64_t bytes = 0;
      for (const std::string_view part : parts) bytes += part.size();
      room_->LeaveLogsShare(path_, bytes);
    }
    return room_->Repeat(path_, [&] { return file_->WriteAt(offset, parts); });
  }
  // Never repeated, whatever the error (P40).
  Status Sync() override { return file_->Sync(); }
  Status Close() override { return file_->Close(); }

 private:
  DiskRoom* const room_;
  const std::unique_ptr<WritableFile> file_;
  const std::string path_;
  const bool is_table_;
};

class DiskRoom::Files final : public FileSystem {
 public:
  explicit Files(DiskRoom* room) : room_(room), fs_(room->fs_) {}

  Result<std::unique_ptr<WritableFile>> OpenForWriting(const std::string& path,
                                                       OpenMode mode) override {
    auto file = room_->Repeat(path, [&] { return fs_->OpenForWriting(path, mode); });
    if (!file.ok()) return file;
    // Appending begins at the end that the file has now.
    uint64_t size = 0;
    if (mode == OpenMode::kKeep || mode == OpenMode::kDirect) {
      auto known = fs_->FileSize(path);
      if (!known.ok()) return known.status();
      size = known.value();
    }
    return std::unique_ptr<WritableFile>(new RoomyFile(room_, std::move(file).value(), path, size));
  }
  Result<std::unique_ptr<RandomAccessFile>> OpenForReading(const std::string& path) override {
    return fs_->OpenForReading(path);
  }
  Result<std::unique_ptr<RandomAccessFile>> OpenUncached(const std::string& path) override {
    return fs_->OpenUncached(path);
  }
  Result<std::vector<std::string>> List(const std::string& path) override {
    return fs_->List(path);
  }
  Result<uint64_t> FileSize(const std::string& path) override { return fs_->FileSize(path); }
  Result<bool> Exists(const std::string& path) override { return fs_->Exists(path); }
  Status Remove(const std::string& path) override { return fs_->Remove(path); }
  Status Rename(const std::string& from, const std::string& to) override {
    return room_->Repeat(to, [&] { return fs_->Rename(from, to); });
  }
  Status Truncate(const std::string& path, uint64_t bytes) override {
    return fs_->Truncate(path, bytes);
  }
  Status CreateDirectory(const std::string& path) override {
    return room_->Repeat(path, [&] { return fs_->CreateDirectory(path); });
  }
  Status RemoveDirectory(const std::string& path) override { return fs_->RemoveDirectory(path); }
  Status SyncDirectory(const std::string& path) override { return fs_->SyncDirectory(path); }
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return room_->Repeat(path, [&] { return fs_->Lock(path); });
  }
  Result<uint64_t> BornNs(const std::string& path) override { return fs_->BornNs(path); }
  Result<uint64_t> FreeBytes(const std::string& path) override {
    auto free = fs_->FreeBytes(path);
    if (!free.ok()) return free;
    return free.value() + room_->ballast_bytes();
  }

 private:
  DiskRoom* const room_;
  FileSystem* const fs_;
};

DiskRoom::DiskRoom(FileSystem* fs, std::string directory, uint64_t ballast_bytes,
                   const Clock* clock)
    : fs_(fs),
      clock_(clock),
      directory_(std::move(directory)),
      ballast_path_(directory_ + "/ballast"),
      wanted_ballast_(ballast_bytes),
      logs_share_(ballast_bytes / 8),
      repeats_(!fs->MayReportLate(directory_)),
      files_(std::make_unique<Files>(this)) {
  const auto size = fs_->FileSize(ballast_path_);
  if (size.ok()) ballast_ = size.value();
}

DiskRoom::~DiskRoom() { Stop(); }

void DiskRoom::Stop() {
  GiveUp();
  if (thread_.joinable()) thread_.join();
}

void DiskRoom::Close() {
  Stop();
  const std::lock_guard<std::mutex> lock(mutex_);
  RestoreBallast();
}

void DiskRoom::Started() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    CHECK(!started_);
    started_ = true;
  }
  thread_ = std::thread([this] { Run(); });
}

void DiskRoom::GiveUp() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    given_up_ = true;
  }
  changed_.notify_all();
}

void DiskRoom::CutBallast() {
  const uint64_t held = ballast_bytes();
  const uint64_t rest = held > logs_share_ ? held - logs_share_ : 0;
  const Status cut = rest > 0 ? fs_->Truncate(ballast_path_, rest) : fs_->Remove(ballast_path_);
  // Some file systems give blocks back only when that is durable.
  const Status synced = cut.ok() ? fs_->SyncDirectory(directory_) : cut;
  ballast_ = rest;
  cut_at_ms_ = clock_->MonotonicMs();
  if (!synced.ok()) LogWarning("the ballast may still take up room: {}", synced.message());
  if (std::exchange(noted_cut_, true)) return;
  LogWarning("the disk of {} is full: the ballast makes room, {} KB of it are left", directory_,
             rest >> 10);
}

bool DiskRoom::AwaitRoom(Wait* wait) {
  std::unique_lock<std::mutex> lock(mutex_);
  const int64_t now_ms = clock_->MonotonicMs();
  if (now_ms - needed_at_ms_ >= kOverMs) noted_cut_ = noted_wait_ = false;
  needed_at_ms_ = now_ms;
  if (ballast_bytes() > 0) {
    CutBallast();
    return true;
  }
  // Another thread may have cut off the last piece just now.
  const bool fails = !started_ && std::this_thread::get_id() == starter_ &&
                     needed_at_ms_ - cut_at_ms_ > kJustCutMs;
  if (given_up_ || fails) return false;
  wait->Begin();
  if (!std::exchange(noted_wait_, true)) {
    LogWarning(
        "no room on the disk of {}: writes wait until there is some, {} the first; remove "
        "other files, or enlarge the disk",
        directory_, wait->path());
  }
  changed_.wait_for(lock, kTryAgain, [this] { return given_up_; });
  return !given_up_;
}

void DiskRoom::LeaveLogsShare(const std::string& path, uint64_t bytes) {
  Wait wait(this, path);
  for (;;) {
    const auto free = fs_->FreeBytes(directory_);
    if (!free.ok() || free.value() >= logs_share_ + bytes || !AwaitRoom(&wait)) return;
  }
}

void DiskRoom::KeepBallast() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!given_up_ && clock_->MonotonicMs() - needed_at_ms_ >= kCalmMs) RestoreBallast();
}

void DiskRoom::RestoreBallast() {
  const uint64_t held = ballast_bytes();
  if (!can_reserve_ || held >= wanted_ballast_) return;
  const auto free = fs_->FreeBytes(directory_);
  // Beside the log's share tables need some room, or the next of them would need the ballast.
  const uint64_t left = 2 * logs_share_;
  if (!free.ok() || free.value() <= left) return;
  const uint64_t bytes = std::min(wanted_ballast_, held + free.value() - left);
  if (bytes < wanted_ballast_ && bytes - held < wanted_ballast_ / 8) return;
  const Status reserved = fs_->Reserve(ballast_path_, bytes);
  if (reserved.ok()) {
    ballast_ = bytes;
    return;
  }
  can_reserve_ = reserved.code() == Code::kNoSpace;
  if (!can_reserve_) LogNotice("no ballast for a full disk: {}", reserved.message());
  // Others were faster. What there was stays, without what the attempt may have added.
  if (can_reserve_ && held > 0 && fs_->Truncate(ballast_path_, held).ok()) return;
  ballast_ = 0;
  (void)fs_->Remove(ballast_path_);
}

void DiskRoom::Run() {
  pthread_setname_np(pthread_self(), "hf-disk");
  std::unique_lock<std::mutex> lock(mutex_);
  while (!given_up_) {
    lock.unlock();
    KeepBallast();
    lock.lock();
    changed_.wait_for(lock, kLookAfterBallast, [this] { return given_up_; });
  }
}

}  // namespace holdfast::storage
