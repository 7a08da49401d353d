// The backups that a server makes: written into a directory of its own (BACKUP TO), or read by
// `holdfast --backup` (BACKUP OPEN, READ and CLOSE). One at a time.
//
//   TakeCut ─▶ Source ─▶ blocks on the I/O thread ─┬▶ Writer
//                                                  └▶ replies to BACKUP READ
//
// Loop thread of core 0, unless a function says otherwise.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "backup/remote_views.h"
#include "backup/source.h"
#include "base/status.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "storage/io_thread.h"

namespace holdfast::backup {

class Backups {
 public:
  using Done = absl::AnyInvocable<void(const Status&)>;
  struct Opened {
    uint64_t number = 0;
    uint64_t keys = 0;  // of clients, roughly
  };
  using Piece = std::shared_ptr<const std::string>;

  // Constructed and destroyed while the cores don't run.
  explicit Backups(engine::Engine* engine);
  ~Backups();

  // `done` runs when the backup is there, or why it isn't.
  void WriteTo(std::string directory, Done done);
  // Begins one that somebody reads block by block. `since_ms`: it has the log that was written
  // since then, instead of the data.
  void Open(std::optional<int64_t> since_ms, absl::AnyInvocable<void(Result<Opened>)> done);
  // The next piece of the blocks, which are one behind the other; null behind the last one. It is
  // given up when nobody reads for kIdleMs.
  void Read(uint64_t number, absl::AnyInvocable<void(Result<Piece>)> done);
  // It was read. False: there is no such one.
  bool Close(uint64_t number);
  // False: there is none to end.
  bool Abort() { return Abort("it was aborted"); }
  // The core is about to end.
  void Stop();
  // Any thread; see there.
  RemoteViews& remote_views() { return remote_views_; }

  static constexpr size_t kPieceBytes = size_t{512} << 10;

  // Any thread.
  struct Report {
    bool running = false;
    uint64_t keys = 0;      // of the one under way, so far
    uint64_t all_keys = 0;  // and in all, roughly
    int64_t last_s = 0;     // the moment of the last good one, unix time; 0: there was none
    bool failed = false;    // the last one
  };
  Report report() const;

  static constexpr int64_t kIdleMs = 60'000;
  // And after this already when somebody wants the next one.
  static constexpr int64_t kLeftMs = 5000;

  // See engine::EngineHost. Any thread.
  void OnStoresWanted(uint32_t partition);

 private:
  struct Run {
    uint64_t number = 0;
    std::unique_ptr<Source> source;
    bool busy = true;  // it is being begun, or the I/O thread has it
    std::atomic<bool> aborted{false};
    std::atomic<bool> left{false};  // nobody waits for it any more: the process ends
    std::string why_aborted;
    std::string block;  // the part that was read last,
    size_t given = 0;   // and how much of it was given out
    int64_t moment_ms = 0;
    int64_t asked_ms = 0;  // monotonic; when BACKUP READ came last
  };
  using RunPtr = std::shared_ptr<Run>;

  void Begin(std::optional<int64_t> since_ms, absl::AnyInvocable<void(Result<RunPtr>)> then);
  using Views = std::vector<std::unique_ptr<GroupRecords>>;  // of the map's groups
  void Seen(const RunPtr& run, const engine::SlotMap& map, Views views,
            std::optional<int64_t> since_ms, absl::AnyInvocable<void(Result<RunPtr>)> then);
  std::unique_ptr<LogFiles> LogSince(int64_t since_ms) const;
  bool Abort(std::string why);
  // What became of it, if nothing else went wrong.
  static Status Outcome(const Run& run, const Status& status);
  void End(const RunPtr& run, const Status& status);
  static Status Write(Run* run, const std::string& directory, uint64_t free_bytes);
  void WatchReader(const RunPtr& run);
  // Null unless it is the one under way, and can be read.
  RunPtr Find(uint64_t number) const;

  engine::Engine* const engine_;
  engine::Core* const core_;
  std::unique_ptr<engine::InternalClient> self_;
  RemoteViews remote_views_{core_};
  RunPtr run_;  // null: none is under way
  bool stopped_ = false;
  std::atomic<bool> running_{false};
  std::atomic<bool> failed_{false};
  std::atomic<uint64_t> keys_{0};
  std::atomic<uint64_t> all_keys_{0};
  std::atomic<int64_t> last_s_{0};
  std::unique_ptr<storage::IoThread> thread_;  // made for the first one
};

}  // namespace holdfast::backup
