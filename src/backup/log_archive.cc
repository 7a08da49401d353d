#include "backup/log_archive.h"

#include <utility>
#include <vector>

#include "base/check.h"
#include "base/clock.h"
#include "base/log.h"
#include "engine/core.h"
#include "storage/fs/file_system.h"

namespace holdfast::backup {
namespace {

constexpr uint64_t kLookMs = 1000;

}  // namespace

std::string ArchiveOf(const std::string& archive, uint64_t node_id) {
  return fmt::format("{}/{:016x}", archive, node_id);
}

LogArchive::LogArchive(engine::Engine* engine)
    : engine_(engine),
      outbox_(engine->outbox_path()),
      archive_(engine->core(0).config().log_archive_dir) {
  const Result<std::vector<std::string>> left = storage::PosixFileSystem()->List(outbox_);
  if (!archive_.empty() || !left.ok() || left.value().empty()) return;
  LogWarning(
      "{} has {} files of the log that aren't archived: set log-archive-dir again, or delete them",
      outbox_, left.value().size());
}

LogArchive::~LogArchive() { storage::IoThread::EndOrLeave(std::move(thread_), "log-archive-dir"); }

void LogArchive::Start() {
  if (archive_.empty()) return;
  mover_ = std::make_shared<LogMover>(
      outbox_, archive_, ArchiveOf(archive_, engine_->identity().node_id), engine_->identity());
  thread_ = std::make_unique<storage::IoThread>("hf-archive");
  sweeper_ = std::make_unique<storage::IoThread>("hf-sweep");
  Look();
}

void LogArchive::Look() {
  if (stopped_) return;
  engine::Core* core = &engine_->core(0);
  const int64_t now_ms = core->clock().MonotonicMs();
  if (now_ms - flushed_ms_ >= core->config().log_archive_interval_s * 1000) {
    flushed_ms_ = now_ms;
    // A segment stays as long as a store lacks an entry of it, even if that has no effects: such
    // entries wait for others, which may never come.
    engine_->Gather<char>(
        *core,
        [](engine::Core& each) {
          each.persister().Pump(/*force=*/true);
          // An hour without a change looks different from one whose log is missing; in each group,
          // since only a later entry of a group shows that one of it is missing.
          for (const auto& partition : each.partitions()) partition->MarkTime();
          return '\0';
        },
        [](const std::vector<char>&) {});
  }
  if (thread_->pending() == 0) CHECK(thread_->TryPost([mover = mover_] { mover->MoveAll(); }));
  if (sweeper_->pending() == 0) {
    const uint64_t reserve = core->config().disk_reserve_bytes;
    const uint64_t claims = engine_->DiskClaims();
    CHECK(sweeper_->TryPost([this, reserve, claims] { Sweep(reserve, claims); }));
  }
  core->RunAfter(kLookMs, [this] { Look(); });
}

// Clients' writes go before an archive. They are refused when less than this is free
// (Core::DiskIsFull).
void LogArchive::Sweep(uint64_t reserve, uint64_t claims) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  // Somebody may have tidied up; segments wait in the log then.
  (void)fs->CreateDirectory(outbox_);
  const Result<std::vector<std::string>> names = fs->List(outbox_);
  if (!names.ok()) return;
  size_t left = names.value().size();
  // What moves on is soon gone by itself.
  const std::string oldest = left == 0 ? "" : names.value().front();
  const bool is_stuck = left > 0 && std::exchange(oldest_, oldest) == oldest;
  const uint64_t free_bytes = claims + (is_stuck ? 2 * reserve : reserve);
  for (const std::string& name : names.value()) {
    const Result<uint64_t> free = fs->FreeBytes(outbox_);
    if (!free.ok() || free.value() >= free_bytes || !fs->Remove(outbox_ + "/" + name).ok()) break;
    LogWarning("the archive of the log lacks {}: clients needed its room. Make a new backup", name);
    --left;
  }
  waiting_ = left;
}

void LogArchive::Stop() {
  stopped_ = true;
  if (mover_ != nullptr) mover_->Stop();
}

LogArchive::Report LogArchive::report() const {
  return {!archive_.empty(), waiting_, mover_ != nullptr && mover_->failed()};
}

}  // namespace holdfast::backup
