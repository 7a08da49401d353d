// The log as a core sees it: it hands over records, and learns when they are durable. All cores of
// a node share one, so that one fdatasync serves what all of them have written meanwhile: a disk
// does several at a time hardly faster than one after the other.
//
// A frame is written by the log's thread, or by the thread of a core between two turns of its loop
// (docs/design.md#a-loop-waits-for-the-disk-only-briefly). The log's thread watches over that: when
// such a frame takes long, it turns the core's loop meanwhile.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "base/status.h"
#include "storage/fs/file_system.h"
#include "storage/wal/wal.h"

namespace holdfast::storage {

// Methods are for the loop thread of the owning core, unless they say otherwise.
class Log {
 public:
  // An idle log still samples the disk's free bytes: writes that were refused because the disk was
  // full must be accepted again once there is room.
  static constexpr int64_t kIdleSampleMs = 1000;

  Log() = default;
  Log(const Log&) = delete;
  Log& operator=(const Log&) = delete;
  virtual ~Log() = default;

  // Queues the records and returns their ticket; tickets rise. Everything queued before a frame is
  // begun goes into it, in order. Takes the batch and leaves an empty one that
  // may have a used buffer. REQUIRES: the batch is not empty.
  virtual uint64_t Submit(WalBatch&& batch) = 0;

  // Every batch with this ticket or a lower one is durable. Any thread.
  virtual uint64_t durable_ticket() const = 0;

  // Bytes that this core has submitted and that aren't durable yet. Any thread.
  virtual uint64_t pending_bytes() const = 0;

  // True when so much is pending that the core must stop taking in work. Submit goes on working for
  // a while (the turn may be finished), but at twice the limit it blocks. One large batch alone is
  // never too much, so that others go on beside it.
  virtual bool saturated() const = 0;

  // Asks for the removal of segments, see WalWriter. Happens later; only the latest index of each
  // partition counts.
  virtual void RemoveObsolete(const AppliedIndexes& applied) = 0;

  // Free bytes of the disk that holds the log, sampled at most every 100 ms while the log is in
  // use and every kIdleSampleMs while it is not (docs/pitfalls.md P43). Any thread.
  virtual uint64_t free_bytes() const = 0;
};

struct LogOptions {
  uint64_t max_pending_bytes = uint64_t{64} << 20;  // of each core
  // The age at which a segment ends although it has room; 0: none.
  int64_t max_segment_age_ms = 0;
  // Cores may write while frames take less than this.
  int64_t quick_frame_ns = 1'000'000;
  // Called once, by the thread that writes, when the log failed; must not return in production,
  // where it is Fatal(). When it returns (tests), nothing becomes durable any more.
  std::function<void(const Status&)> on_failure;  // empty: Fatal()
};

class SharedLog;

// The thread that writes what the cores submit by their SharedLogs.
class LogThread {
 public:
  // `name` (at most 15 bytes) names the thread. `fs` must outlive this.
  LogThread(std::string name, FileSystem* fs, std::string directory,
            std::unique_ptr<WalWriter> writer, LogOptions options);
  // Stop().
  ~LogThread();
  LogThread(const LogThread&) = delete;
  LogThread& operator=(const LogThread&) = delete;

  // Writes everything submitted, then ends the thread. Cores may be told until it returns.
  void Stop();

  // Bytes of log segments on disk that were written in this boot. Any thread.
  uint64_t segment_bytes() const { return segment_bytes_.load(std::memory_order_relaxed); }
  // Frames written. Any thread.
  uint64_t frames() const { return frames_.load(std::memory_order_relaxed); }
  // Those of them that cores have written. Any thread.
  uint64_t frames_of_cores() const { return frames_of_cores_.load(std::memory_order_relaxed); }
  // How long their syncs took. Any thread.
  Durations::Counts sync_times() const { return writer_->sync_times().Read(); }

 private:
  friend class SharedLog;
  struct Sender {
    SharedLog* log;
    uint64_t load;  // what the batch has added to its load_
  };
  struct Queue {
    std::vector<WalBatch> batches;
    std::vector<Sender> senders;  // of each batch
    uint64_t bytes = 0;
  };

  using Lock = std::unique_lock<std::mutex>;

  uint64_t Submit(SharedLog* sender, WalBatch* batch);
  bool Start(bool may_write);
  void WriteOnCore(SharedLog* log);
  void RemoveObsolete(const AppliedIndexes& applied);
  // Has the thread look for work, unless one that writes will. Releases the lock.
  void Call(Lock* lock);
  void Run();
  // These take the writer, and release the lock meanwhile. REQUIRES: !writing_.
  void WriteQueued(Lock* lock);
  void Tidy(Lock* lock, bool is_quiet, bool is_idle);
  void EndWriting();
  // REQUIRES for these: the caller has the writer.
  void WriteFrame(uint64_t ticket);
  void NoteSynced(bool is_idle);
  void RotateIfOld();
  void Fail(const Status& status);
  void SampleFreeBytes(bool always);

  const std::string name_;
  FileSystem* const fs_;
  const std::string directory_;
  const LogOptions options_;
  std::unique_ptr<WalWriter> writer_;  // of the thread that has set writing_, as the next two
  Queue taken_;
  int64_t rotated_at_ms_ = 0;

  std::atomic<uint64_t> durable_{0};
  std::atomic<uint64_t> free_bytes_{UINT64_MAX};
  std::atomic<uint64_t> segment_bytes_{0};
  std::atomic<uint64_t> frames_{0};
  std::atomic<uint64_t> frames_of_cores_{0};
  std::atomic<bool> has_queued_{false};  // changed with the mutex

  std::mutex mutex_;
  std::condition_variable work_;  // the log thread waits for work
  std::condition_variable room_;  // Submit waits at the hard limit
  Queue queue_;
  std::vector<WalBatch> spare_;  // cleared batches, for reuse
  AppliedIndexes obsolete_;
  uint64_t next_ticket_ = 1;
  uint64_t begun_ = 0;                 // frames
  bool writing_ = false;               // a thread has the writer
  SharedLog* writing_core_ = nullptr;  // the core that writes, between two turns
  bool is_quick_ = true;               // the last frame was
  bool watches_ = false;               // the log thread will look soon
  bool is_called_ = false;
  bool stopping_ = false;
  // Set by the thread that has the writer, which may read it without the mutex.
  bool failed_ = false;

  int64_t sampled_at_ns_ = 0;  // log thread only
  std::thread thread_;
};

// One core's end of the log.
class SharedLog final : public Log {
 public:
  // `on_durable` is called by the thread that writes when something of this core has become
  // durable: wake the loop. It must not block. `stand_in` is called on the log thread when Write
  // takes long, and returns when that is over. All have to live until the thread has ended.
  SharedLog(LogThread* thread, std::function<void()> on_durable, std::function<void()> stand_in)
      : thread_(thread),
        on_durable_(std::move(on_durable)),
        stand_in_(std::move(stand_in)),
        max_pending_bytes_(thread->options_.max_pending_bytes) {}

  // It is saturated at so many bytes. REQUIRES: that is at most LogOptions::max_pending_bytes.
  void LimitPending(uint64_t bytes) { max_pending_bytes_.store(bytes, std::memory_order_relaxed); }

  // Start has to follow.
  uint64_t Submit(WalBatch&& batch) override { return thread_->Submit(this, &batch); }
  // Has a frame begun with what any core has submitted, now or after the one that is being written.
  // True, only with `may_write`: that is left to the caller, who has to call Write soon.
  [[nodiscard]] bool Start(bool may_write) {
    return thread_->has_queued_.load(std::memory_order_relaxed) && thread_->Start(may_write);
  }
  // Writes the frame, unless another thread has begun to.
  void Write() { thread_->WriteOnCore(this); }

  uint64_t durable_ticket() const override {
    return thread_->durable_.load(std::memory_order_acquire);
  }
  uint64_t pending_bytes() const override { return pending_.load(std::memory_order_relaxed); }
  bool saturated() const override {
    return load_.load(std::memory_order_relaxed) >=
           max_pending_bytes_.load(std::memory_order_relaxed);
  }
  void RemoveObsolete(const AppliedIndexes& applied) override { thread_->RemoveObsolete(applied); }
  uint64_t free_bytes() const override {
    return thread_->free_bytes_.load(std::memory_order_relaxed);
  }

 private:
  friend class LogThread;

  LogThread* const thread_;
  const std::function<void()> on_durable_;
  const std::function<void()> stand_in_;
  std::atomic<uint64_t> max_pending_bytes_;
  std::atomic<uint64_t> pending_{0};
  std::atomic<uint64_t> load_{0};  // the same, but a large batch counts less
  bool in_frame_ = false;          // of the thread that writes
};

// The log without a thread, for simulation: frames are written when the owner says so. One thread.
class ManualLog final : public Log {
 public:
  ManualLog(FileSystem* fs, std::string directory, std::unique_ptr<WalWriter> writer,
            LogOptions options);

  uint64_t Submit(WalBatch&& batch) override;
  uint64_t durable_ticket() const override { return durable_; }
  uint64_t pending_bytes() const override { return pending_; }
  bool saturated() const override { return load_ >= options_.max_pending_bytes; }
  void RemoveObsolete(const AppliedIndexes& applied) override;
  uint64_t free_bytes() const override;

  // Writes everything submitted as one frame, then removes what was asked for. Returns the writer's
  // status after calling on_failure; nothing happens once it has failed.
  Status Step();
  // Whether Step() would do anything.
  bool has_work() const { return !queue_.empty() || !obsolete_.empty(); }

 private:
  FileSystem* const fs_;
  const std::string directory_;
  const LogOptions options_;
  std::unique_ptr<WalWriter> writer_;
  std::vector<WalBatch> queue_;
  AppliedIndexes obsolete_;
  uint64_t next_ticket_ = 1;
  uint64_t durable_ = 0;
  uint64_t pending_ = 0;
  uint64_t load_ = 0;  // as SharedLog's
  bool failed_ = false;
};

}  // namespace holdfast::storage
