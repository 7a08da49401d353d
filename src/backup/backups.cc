#include "backup/backups.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "backup/files.h"
#include "backup/log_archive.h"
#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"
#include "cluster/cut.h"
#include "cluster/meta/view.h"
#include "data/store/value_pieces.h"
#include "engine/core.h"
#include "engine/version.h"
#include "partition/partition.h"

namespace holdfast::backup {
namespace {

uint64_t ClientKeysOf(engine::Core& core) {
  uint64_t keys = 0;
  for (const auto& partition : core.partitions()) {
    if (partition->is_meta()) continue;
    for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
      keys += partition->keyspace().Logical(db)->table.size();
    }
  }
  return keys;
}

// What a node has only borrowed lacks the log from before.
bool HasAllLogs(const engine::Engine& engine) {
  return std::ranges::all_of(engine.map().partitions(), [&engine](const engine::SlotMap::Row& row) {
    return row.standing->has_copy() &&
           (row.standing->family() == 0 ||
            cluster::Contains(row.standing->voters(), engine.identity().node_id));
  });
}

Status LacksLogs() {
  return Status::InvalidArgument(
      "this node hasn't got the logs of all partitions: make a whole backup, and keep the logs of "
      "all nodes by log-archive-dir");
}

}  // namespace

Backups::Backups(engine::Engine* engine)
    : engine_(engine),
      core_(&engine->core(0)),
      self_(std::make_unique<engine::InternalClient>(core_)) {}

void Backups::OnStoresWanted(uint32_t partition) {
  core_->PostFromAnyThread([this, partition] { remote_views_.DropViewsOf(partition); });
  // The backup has no view of the store of a partition that only now comes to this node.
  if (running_ && engine_->HasCopy(partition))
    core_->PostFromAnyThread([this] { Abort("this node gets its data from another one"); });
}

Backups::~Backups() {
  if (run_ != nullptr) run_->left = true;
  storage::IoThread::EndOrLeave(std::move(thread_), "the directory of the backup");
}

std::unique_ptr<LogFiles> Backups::LogSince(int64_t since_ms) const {
  std::vector<std::string> places = {engine_->directory() + "/wal", engine_->outbox_path()};
  const uint64_t node_id = engine_->identity().node_id;
  const std::string& archive = core_->config().log_archive_dir;
  if (!archive.empty()) places.push_back(ArchiveOf(archive, node_id));
  return std::make_unique<LogFiles>(storage::PosixFileSystem(), std::move(places), node_id,
                                    since_ms, engine_->meta().keyspace().ahead_ms());
}

void Backups::Begin(std::optional<int64_t> since_ms,
                    absl::AnyInvocable<void(Result<RunPtr>)> then) {
  if (since_ms.has_value() && !HasAllLogs(*engine_)) return then(LacksLogs());
  if (stopped_) return then(Status::IoError("the server is shutting down"));
  // Whoever read the last one may be gone.
  const bool left =
      run_ != nullptr && !run_->busy && core_->clock().MonotonicMs() - run_->asked_ms >= kLeftMs;
  if (left) End(run_, Status::IoError("nobody reads it any more"));
  if (run_ != nullptr) {
    return then(Status::InvalidArgument("a backup is being made already: BACKUP ABORT ends it"));
  }
  if (thread_ == nullptr) thread_ = std::make_unique<storage::IoThread>("hf-backup");
  const RunPtr run = run_ = std::make_shared<Run>();
  // Nobody reads an earlier one by this number. JavaScript's numbers have 53 bits.
  run->number = RandomSeed() >> 11 | 1;
  keys_ = 0;
  running_ = true;
  const auto make_viewer = [this, run, since_ms,
                            then = std::make_shared<decltype(then)>(std::move(then))](
                               std::shared_ptr<const engine::SlotMap> map) {
    const auto views = std::make_shared<Views>(map->groups().size());
    cluster::Viewer viewer;
    viewer.see = [views](size_t position, std::shared_ptr<storage::Store> store) {
      auto view = data::SnapshotReader::Open(std::move(store), data::kPieceBytes);
      if (view.ok()) (*views)[position] = GroupRecords::Of(std::move(view).value());
      return view.status();
    };
    viewer.elsewhere = [this, views, map](size_t position, raft::NodeId node, uint64_t holder,
                                          uint64_t index, std::function<void(bool)> opened) {
      (*views)[position] =
          remote_views_.Open(node, holder, map->groups()[position].id, index, std::move(opened));
    };
    // Only this node's own logs could be given out.
    if (since_ms.has_value()) viewer.elsewhere = nullptr;
    viewer.done = [this, run, since_ms, views, map, then](const Status& found) {
      const Status status = Outcome(*run, found);
      if (status.ok()) return Seen(run, *map, std::move(*views), since_ms, std::move(*then));
      End(run, status);
      (*then)(status);
    };
    return viewer;
  };
  cluster::TakeCut(self_.get(), make_viewer);
}

void Backups::Seen(const RunPtr& run, const engine::SlotMap& map, Views views,
                   std::optional<int64_t> since_ms, absl::AnyInvocable<void(Result<RunPtr>)> then) {
  Manifest about;
  about.writer = engine::kVersion;
  about.moment_ms = run->moment_ms = core_->clock().WallMs();
  about.node_id = engine_->identity().node_id;
  about.cluster_id = engine_->identity().cluster_id;
  about.shape = map.ToShape().Encode();
  run->source =
      std::make_unique<Source>(std::move(views), std::move(about),
                               since_ms.has_value() ? LogSince(*since_ms) : nullptr, &keys_);
  auto counted = [this, run, then = std::move(then)](const std::vector<uint64_t>& keys) mutable {
    const std::vector<uint32_t>& all = engine_->map().partition_ids();
    const auto own =
        std::ranges::count_if(all, [this](uint32_t id) { return engine_->HasCopy(id); });
    all_keys_ = std::accumulate(keys.begin(), keys.end(), uint64_t{0}) * all.size() /
                std::max<size_t>(1, static_cast<size_t>(own));
    run->asked_ms = core_->clock().MonotonicMs();
    then(run);
  };
  engine_->Gather<uint64_t>(*core_, ClientKeysOf, std::move(counted));
}

Status Backups::Outcome(const Run& run, const Status& status) {
  return run.aborted ? Status::IoError(run.why_aborted) : status;
}

void Backups::End(const RunPtr& run, const Status& status) {
  CHECK(run_ == run);
  if (status.ok()) {
    last_s_ = run->moment_ms / 1000;
  } else {
    LogWarning("no backup: {}", status.message());
  }
  failed_ = !status.ok();
  // The views of the stores may take a while to close.
  CHECK(thread_->TryPost([source = std::move(run->source)]() mutable { source.reset(); }));
  run_.reset();
  running_ = false;
}

void Backups::WriteTo(std::string directory, Done done) {
  Begin(std::nullopt, [this, directory = std::move(directory),
                       done = std::move(done)](Result<RunPtr> begun) mutable {
    if (!begun.ok()) return done(begun.status());
    const uint64_t free_bytes = engine_->DiskForClients();
    CHECK(thread_->TryPost([this, run = begun.value(), directory = std::move(directory), free_bytes,
                            done = std::move(done)]() mutable {
      const Status written = Write(run.get(), directory, free_bytes);
      if (run->left) return;
      core_->PostFromAnyThread([this, run, written, done = std::move(done)]() mutable {
        const Status status = written.ok() ? written : Outcome(*run, written);
        End(run, status);
        done(status);
      });
    }));
  });
}

// On the I/O thread.
Status Backups::Write(Run* run, const std::string& directory, uint64_t free_bytes) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  RETURN_IF_ERROR(fs->CreateDirectory(storage::DirectoryOf(directory)));
  Result<std::unique_ptr<Writer>> writer = Writer::Begin(fs, directory, free_bytes);
  RETURN_IF_ERROR(writer.status());
  std::string block;
  while (!writer.value()->complete()) {
    if (run->aborted) return Outcome(*run, Status::Ok());
    const Result<bool> more = run->source->Next(&block);
    RETURN_IF_ERROR(more.status());
    RETURN_IF_ERROR(writer.value()->Take(block));
  }
  RETURN_IF_ERROR(writer.value()->Finish());
  LogNotice("backup {}: {} keys in {} bytes", directory, writer.value()->manifest().keys(),
            writer.value()->bytes());
  return Status::Ok();
}

void Backups::Open(std::optional<int64_t> since_ms, absl::AnyInvocable<void(Result<Opened>)> done) {
  Begin(since_ms, [this, done = std::move(done)](Result<RunPtr> begun) mutable {
    if (!begun.ok()) return done(begun.status());
    const RunPtr run = begun.value();
    run->busy = false;
    if (run->aborted) {
      const Status status = Outcome(*run, Status::Ok());
      End(run, status);
      return done(status);
    }
    WatchReader(run);
    done(Opened{run->number, all_keys_});
  });
}

void Backups::WatchReader(const RunPtr& run) {
  core_->RunAfter(kIdleMs / 4, [this, run] {
    if (run_ != run) return;
    const int64_t silent_ms = core_->clock().MonotonicMs() - run->asked_ms;
    if (run->busy || silent_ms < kIdleMs) return WatchReader(run);
    End(run, Status::IoError("nobody reads it any more"));
  });
}

Backups::RunPtr Backups::Find(uint64_t number) const {
  return run_ != nullptr && run_->number == number && !run_->busy ? run_ : nullptr;
}

void Backups::Read(uint64_t number, absl::AnyInvocable<void(Result<Piece>)> done) {
  const RunPtr run = Find(number);
  if (run == nullptr) {
    return done(Status::NotFound("there is no such backup: it was aborted, or nobody read it for " +
                                 std::to_string(kIdleMs / 1000) + " seconds"));
  }
  run->busy = true;
  CHECK(thread_->TryPost([this, run, done = std::move(done)]() mutable {
    Result<bool> more = true;
    if (run->given == run->block.size()) {
      run->given = 0;
      run->block.clear();
      more = run->source->Next(&run->block);
    }
    auto piece = std::make_shared<std::string>(run->block, run->given, kPieceBytes);
    run->given += piece->size();
    if (run->left) return;
    core_->PostFromAnyThread([this, run, piece, more, done = std::move(done)]() mutable {
      run->busy = false;
      run->asked_ms = core_->clock().MonotonicMs();
      const Status status = Outcome(*run, more.status());
      if (!status.ok()) {
        End(run, status);
        return done(status);
      }
      done(more.value() ? Piece(piece) : nullptr);
    });
  }));
}

bool Backups::Close(uint64_t number) {
  const RunPtr run = Find(number);
  if (run != nullptr) End(run, Status::Ok());
  return run != nullptr;
}

bool Backups::Abort(std::string why) {
  if (run_ == nullptr || run_->aborted) return false;
  run_->why_aborted = std::move(why);
  run_->aborted = true;
  remote_views_.Abort();
  // Else whoever has it finds out.
  if (!run_->busy) End(run_, Outcome(*run_, Status::Ok()));
  return true;
}

void Backups::Stop() {
  stopped_ = true;
  remote_views_.Stop();
  Abort("the server is shutting down");
}

Backups::Report Backups::report() const { return {running_, keys_, all_keys_, last_s_, failed_}; }

}  // namespace holdfast::backup
