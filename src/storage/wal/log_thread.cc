#include "storage/wal/log_thread.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/log.h"

namespace holdfast::storage {
namespace {

constexpr size_t kSpareBatches = 16;
constexpr int64_t kSampleNs = 100'000'000;

constexpr std::chrono::milliseconds kIdle{Log::kIdleSampleMs};
// How often the thread looks while frames are written. It stands in for a core whose frame it finds
// twice.
constexpr std::chrono::milliseconds kWatch{5};
// A core leaves more than this to the thread: it wouldn't be quick.
constexpr uint64_t kMostBytesOfCore = 256 << 10;

// A batch counts for three quarters of the limit at most: beside one that is larger than all of it
// there is still room.
uint64_t LoadOf(const WalBatch& batch, uint64_t max_pending_bytes) {
  return std::min<uint64_t>(batch.bytes(), max_pending_bytes / 4 * 3);
}

void Merge(const AppliedIndexes& from, AppliedIndexes* into) {
  for (const auto& [partition, index] : from) {
    uint64_t& known = (*into)[partition];
    known = std::max(known, index);
  }
}

void ReportFailure(const LogOptions& options, const Status& status) {
  if (options.on_failure) {
    options.on_failure(status);
  } else {
    Fatal("the log failed, ending so that nothing unsafe is acknowledged: " + status.message());
  }
}

}  // namespace

LogThread::LogThread(std::string name, FileSystem* fs, std::string directory,
                     std::unique_ptr<WalWriter> writer, LogOptions options)
    : name_(std::move(name)),
      fs_(fs),
      directory_(std::move(directory)),
      options_(std::move(options)),
      writer_(std::move(writer)) {
  CHECK(name_.size() <= 15);
  CHECK(writer_ != nullptr);
  SampleFreeBytes(true);
  segment_bytes_ = writer_->bytes();
  thread_ = std::thread([this] { Run(); });
}

LogThread::~LogThread() { Stop(); }

uint64_t LogThread::Submit(SharedLog* sender, WalBatch* batch) {
  CHECK(!batch->empty());
  Lock lock(mutex_);
  // The caller should have stopped taking in work long before; this only keeps memory bounded. It
  // can't wait for the log thread, which may be the caller (SharedLog::stand_in_).
  while (!failed_ &&
         sender->load_.load(std::memory_order_relaxed) >= 2 * options_.max_pending_bytes) {
    writing_ ? room_.wait(lock) : WriteQueued(&lock);
  }
  CHECK(!stopping_);
  sender->pending_.fetch_add(batch->bytes(), std::memory_order_relaxed);
  const uint64_t load = LoadOf(*batch, sender->max_pending_bytes_.load(std::memory_order_relaxed));
  sender->load_.fetch_add(load, std::memory_order_relaxed);
  queue_.bytes += batch->bytes();
  queue_.batches.push_back(std::move(*batch));
  queue_.senders.push_back({sender, load});
  has_queued_.store(true, std::memory_order_relaxed);
  if (spare_.empty()) {
    *batch = WalBatch();
  } else {
    *batch = std::move(spare_.back());
    spare_.pop_back();
  }
  return next_ticket_++;
}

bool LogThread::Start(bool may_write) {
  Lock lock(mutex_);
  if (queue_.batches.empty()) return false;
  if (may_write && watches_ && is_quick_ && !writing_ && !is_called_ &&
      queue_.bytes <= kMostBytesOfCore) {
    return true;
  }
  Call(&lock);
  return false;
}

void LogThread::WriteOnCore(SharedLog* log) {
  Lock lock(mutex_);
  if (queue_.batches.empty()) return;
  if (writing_ || !watches_) return Call(&lock);
  writing_core_ = log;
  frames_of_cores_.fetch_add(1, std::memory_order_relaxed);
  WriteQueued(&lock);
  writing_core_ = nullptr;
}

void LogThread::RemoveObsolete(const AppliedIndexes& applied) {
  Lock lock(mutex_);
  Merge(applied, &obsolete_);
  Call(&lock);
}

void LogThread::Call(Lock* lock) {
  const bool wakes = !writing_ && !std::exchange(is_called_, true);
  lock->unlock();
  if (wakes) work_.notify_one();
}

void LogThread::Stop() {
  Lock lock(mutex_);
  stopping_ = true;
  Call(&lock);
  if (thread_.joinable()) thread_.join();
}

void LogThread::Run() {
  pthread_setname_np(pthread_self(), name_.c_str());
  Lock lock(mutex_);
  uint64_t seen = 0;  // of the frames that were begun
  do {
    watches_ = std::exchange(seen, begun_) != begun_ || writing_;
    const bool is_called =
        work_.wait_for(lock, watches_ ? kWatch : kIdle, [this] { return is_called_; });
    is_called_ = false;
    const bool is_quiet = !is_called && begun_ == seen;
    if (writing_) {
      SharedLog* const late = is_quiet ? writing_core_ : nullptr;
      lock.unlock();
      SampleFreeBytes(false);
      if (late != nullptr) late->stand_in_();
      lock.lock();
    } else {
      Tidy(&lock, is_quiet, is_quiet && !watches_);
    }
  } while (!stopping_ || writing_ || !queue_.batches.empty() || !obsolete_.empty());
  lock.unlock();
  NoteSynced(true);
}

// The next frame will say that the last one is durable. While there is none, the note does.
void LogThread::Tidy(Lock* lock, bool is_quiet, bool is_idle) {
  // Removal comes after the records that were submitted before it was asked for.
  const AppliedIndexes applied = std::exchange(obsolete_, {});
  if (!queue_.batches.empty()) WriteQueued(lock);
  const bool needs_writer = is_quiet || !applied.empty();
  writing_ = needs_writer;
  lock->unlock();
  if (!applied.empty() && !failed_) {
    const Status status = writer_->RemoveObsolete(applied);
    if (!status.ok()) Fail(status);
  }
  if (is_quiet) {
    NoteSynced(is_idle);
    RotateIfOld();
  }
  SampleFreeBytes(false);
  lock->lock();
  if (needs_writer) EndWriting();
}

void LogThread::WriteQueued(Lock* lock) {
  std::swap(taken_, queue_);
  has_queued_.store(false, std::memory_order_relaxed);
  const uint64_t ticket = next_ticket_ - 1;
  writing_ = true;
  ++begun_;
  lock->unlock();
  const int64_t begin_ns = SystemClock()->MonotonicNs();
  if (!failed_) WriteFrame(ticket);
  const int64_t took_ns = SystemClock()->MonotonicNs() - begin_ns;
  RotateIfOld();
  std::vector<WalBatch>& batches = taken_.batches;
  for (WalBatch& batch : batches) batch.Clear();
  lock->lock();
  for (; !batches.empty(); batches.pop_back()) {
    if (spare_.size() < kSpareBatches) spare_.push_back(std::move(batches.back()));
  }
  taken_.senders.clear();
  taken_.bytes = 0;
  is_quick_ = took_ns < options_.quick_frame_ns;
  EndWriting();
}

// What has come meanwhile has called nobody.
void LogThread::EndWriting() {
  segment_bytes_.store(writer_->bytes(), std::memory_order_relaxed);
  writing_ = false;
  room_.notify_all();
  if (queue_.batches.empty() && obsolete_.empty() && !stopping_) return;
  is_called_ = true;
  work_.notify_one();
}

void LogThread::RotateIfOld() {
  if (failed_ || options_.max_segment_age_ms == 0) return;
  const int64_t now_ms = SystemClock()->MonotonicMs();
  if (rotated_at_ms_ == 0) rotated_at_ms_ = now_ms;
  if (now_ms - rotated_at_ms_ < options_.max_segment_age_ms) return;
  rotated_at_ms_ = now_ms;
  const Status status = writer_->Rotate();
  if (!status.ok()) Fail(status);
}

void LogThread::NoteSynced(bool is_idle) {
  if (failed_) return;
  Status status = writer_->NoteSynced(/*durable=*/is_idle);
  if (status.ok() && is_idle) status = writer_->Rest();
  if (!status.ok()) Fail(status);
}

void LogThread::WriteFrame(uint64_t ticket) {
  const Status status = writer_->Append(taken_.batches);
  if (!status.ok()) return Fail(status);
  frames_.fetch_add(1, std::memory_order_relaxed);
  durable_.store(ticket, std::memory_order_release);
  for (size_t i = 0; i < taken_.batches.size(); ++i) {
    const auto [sender, load] = taken_.senders[i];
    sender->pending_.fetch_sub(taken_.batches[i].bytes(), std::memory_order_relaxed);
    sender->load_.fetch_sub(load, std::memory_order_relaxed);
    sender->in_frame_ = true;
  }
  for (const Sender& sender : taken_.senders) {
    if (std::exchange(sender.log->in_frame_, false)) sender.log->on_durable_();
  }
}

void LogThread::Fail(const Status& status) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (failed_) return;
    failed_ = true;
  }
  room_.notify_all();
  ReportFailure(options_, status);
}

void LogThread::SampleFreeBytes(bool always) {
  const int64_t now = SystemClock()->MonotonicNs();
  if (!always && now - sampled_at_ns_ < kSampleNs) return;
  sampled_at_ns_ = now;
  // A failure here is ignored: if the disk is full, the next write fails by itself.
  const auto free = fs_->FreeBytes(directory_);
  if (free.ok()) free_bytes_.store(free.value(), std::memory_order_relaxed);
}

ManualLog::ManualLog(FileSystem* fs, std::string directory, std::unique_ptr<WalWriter> writer,
                     LogOptions options)
    : fs_(fs),
      directory_(std::move(directory)),
      options_(std::move(options)),
      writer_(std::move(writer)) {
  CHECK(writer_ != nullptr);
}

uint64_t ManualLog::Submit(WalBatch&& batch) {
  CHECK(!batch.empty());
  pending_ += batch.bytes();
  load_ += LoadOf(batch, options_.max_pending_bytes);
  queue_.push_back(std::move(batch));
  batch = WalBatch();
  return next_ticket_++;
}

void ManualLog::RemoveObsolete(const AppliedIndexes& applied) { Merge(applied, &obsolete_); }

uint64_t ManualLog::free_bytes() const {
  const auto free = fs_->FreeBytes(directory_);
  return free.ok() ? free.value() : UINT64_MAX;
}

Status ManualLog::Step() {
  if (failed_) return writer_->status();
  const uint64_t ticket = next_ticket_ - 1;
  Status status = writer_->Append(queue_);
  if (status.ok()) {
    queue_.clear();
    pending_ = load_ = 0;
    durable_ = ticket;
    if (!obsolete_.empty()) status = writer_->RemoveObsolete(std::exchange(obsolete_, {}));
  }
  if (!status.ok()) {
    failed_ = true;
    ReportFailure(options_, status);
  }
  return status;
}

}  // namespace holdfast::storage
