// BACKUP, and what it asks leaders. What becomes of it is in backup/.
#include "backup/backups.h"

#include <memory>
#include <optional>
#include <string>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/numbers.h"
#include "cluster/meta/view.h"
#include "partition/context.h"
#include "partition/partition.h"

namespace holdfast::commands {
namespace {

using backup::Backups;
using engine::ExecContext;
using engine::SessionContext;

// Runs `ask` on core 0. It gets a function that finishes the command there.
using Answer = std::function<void(const std::function<void(resp::Writer&)>&)>;
void AskBackups(SessionContext& ctx, std::function<void(Backups&, Answer)> ask) {
  engine::Engine* engine = &ctx.core.engine();
  ctx.core.Post(0, [engine, deferred = Deferred::Make(ctx), ask = std::move(ask)] {
    ask(*ServicesOf(*engine).backups,
        [engine, deferred](const std::function<void(resp::Writer&)>& write) {
          engine->core(0).Post(deferred->home().number(),
                               [deferred, write] { deferred->Finish(write); });
        });
  });
}

std::function<void(resp::Writer&)> ErrorOf(const Status& status) {
  return [text = "ERR " + status.message()](resp::Writer& reply) { reply.Error(text); };
}

// BACKUP TO name
void BackupTo(SessionContext& ctx) {
  const std::string name(ctx.args[2]);
  const std::string& parent = ctx.core.config().backup_dir;
  if (parent.empty()) {
    return ctx.Error(
        "ERR backup-dir isn't set, under which the backup would appear: set it in the "
        "configuration, or run holdfast --backup elsewhere");
  }
  const bool is_path = name.find_first_of(std::string_view("/\0", 2)) != std::string::npos;
  if (name.empty() || name.front() == '.' || is_path) {
    return ctx.Error("ERR the name of a backup is that of a directory in backup-dir, not a path");
  }
  AskBackups(ctx, [directory = parent + "/" + name](Backups& backups, const Answer& answer) {
    backups.WriteTo(directory, [answer](const Status& status) {
      answer(status.ok() ? [](resp::Writer& reply) { reply.Ok(); } : ErrorOf(status));
    });
  });
}

// BACKUP ABORT
void BackupAbort(SessionContext& ctx) {
  AskBackups(ctx, [](Backups& backups, const Answer& answer) {
    const bool ended = backups.Abort();
    answer([ended](resp::Writer& reply) {
      ended ? reply.Ok() : reply.Error("ERR no backup is being made");
    });
  });
}

// BACKUP STATUS
void BackupStatus(SessionContext& ctx) {
  const Backups::Report report = ServicesOf(ctx.core).backups->report();
  ctx.reply.Map(5);
  ctx.reply.Bulk("running");
  ctx.reply.Integer(report.running ? 1 : 0);
  ctx.reply.Bulk("keys-done");
  ctx.reply.Integer(static_cast<int64_t>(report.keys));
  ctx.reply.Bulk("keys-total");
  ctx.reply.Integer(static_cast<int64_t>(report.all_keys));
  ctx.reply.Bulk("last-good");
  ctx.reply.Integer(report.last_s);
  ctx.reply.Bulk("last-failed");
  ctx.reply.Integer(report.failed ? 1 : 0);
}

// ---- For holdfast --backup

// BACKUP OPEN [SINCE unix-time-milliseconds]
void BackupOpen(SessionContext& ctx) {
  std::optional<int64_t> since_ms;
  if (ctx.args.size() > 2) {
    if (ctx.args.size() != 4 || !EqualsIgnoreCase(ctx.args[2], "since")) {
      return ctx.Error(engine::kSyntaxError);
    }
    if (!ctx.ParseInt(3, &since_ms.emplace())) return;
  }
  AskBackups(ctx, [since_ms](Backups& backups, const Answer& answer) {
    backups.Open(since_ms, [answer](const Result<Backups::Opened>& opened) {
      if (!opened.ok()) return answer(ErrorOf(opened.status()));
      answer([opened = opened.value()](resp::Writer& reply) {
        reply.Array(2);
        reply.Integer(static_cast<int64_t>(opened.number));
        reply.Integer(static_cast<int64_t>(opened.keys));
      });
    });
  });
}

// BACKUP READ number
void BackupRead(SessionContext& ctx) {
  uint64_t number;
  if (!ParseUint64(ctx.args[2], &number)) return ctx.Error(engine::kNotInteger);
  AskBackups(ctx, [number](Backups& backups, const Answer& answer) {
    backups.Read(number, [answer](const Result<Backups::Piece>& piece) {
      if (!piece.ok()) return answer(ErrorOf(piece.status()));
      answer([piece = piece.value()](resp::Writer& reply) {
        piece == nullptr ? reply.Null() : reply.Bulk(*piece);
      });
    });
  });
}

// BACKUP CLOSE number
void BackupClose(SessionContext& ctx) {
  uint64_t number;
  if (!ParseUint64(ctx.args[2], &number)) return ctx.Error(engine::kNotInteger);
  AskBackups(ctx, [number](Backups& backups, const Answer& answer) {
    const bool was_there = backups.Close(number);
    answer([was_there](resp::Writer& reply) { reply.Integer(was_there ? 1 : 0); });
  });
}

// ---- On the partition

// CLUSTER MOMENT partition HOLD holder milliseconds [KEEP]: [index, term] of its end; with KEEP
// also the node that keeps a view of it.
// CLUSTER MOMENT partition RELEASE holder: 1, or 0 when commits were heard of since HOLD.
void ClusterMoment(ExecContext& ctx) {
  uint64_t holder;
  uint64_t ms = 0;
  const auto prepared =
      static_cast<int64_t>(ctx.partition().keyspace().txn_records().intents().size());
  if (EqualsIgnoreCase(ctx.args[3], "calm") && ParseUint64(ctx.args[4], &ms) && ms <= INT32_MAX) {
    ctx.partition().latches().Calm(static_cast<int64_t>(ms));
    return ctx.reply.Integer(prepared);
  }
  const bool holds = EqualsIgnoreCase(ctx.args[3], "hold");
  const bool keeps = ctx.args.size() == 7 && EqualsIgnoreCase(ctx.args[6], "keep");
  const bool fits = holds ? (ctx.args.size() == 6 || keeps) && ParseUint64(ctx.args[5], &ms)
                          : EqualsIgnoreCase(ctx.args[3], "release") && ctx.args.size() == 5;
  if (!fits || !ParseUint64(ctx.args[4], &holder)) return ctx.Error(engine::kSyntaxError);
  if (!holds) {
    ctx.partition().latches().Calm(0);
    return ctx.reply.Integer(ctx.partition().apply_queue().ReleaseCommits(holder) ? 1 : 0);
  }
  // Other partitions may have carried it out.
  if (prepared > 0) return ctx.Error(engine::kLatchedTooLong);
  const raft::LogPosition end = ctx.partition().apply_queue().HoldCommits(holder, ms);
  const engine::Engine& engine = ctx.partition().host()->core()->engine();
  if (keeps && !ServicesOf(engine).backups->remote_views().Keep(&ctx.partition(), holder,
                                                                {end.index, end.term})) {
    ctx.partition().apply_queue().ReleaseCommits(holder);
    return ctx.Error("TRYAGAIN the partition's store is held for another backup");
  }
  ctx.reply.Array(keeps ? 3 : 2);
  ctx.reply.Integer(static_cast<int64_t>(end.index));
  ctx.reply.Integer(static_cast<int64_t>(end.term));
  if (keeps) ctx.reply.Bulk(cluster::FormatId(engine.identity().node_id));
}

constexpr std::string_view kBackupHelp[] = {
    "ABORT",
    "    Give up the backup that is being made.",
    "CLOSE <number>",
    "    End a backup that BACKUP OPEN has begun.",
    "OPEN [SINCE <unix-time-milliseconds>]",
    "    Begin a backup that is read piece by piece, as `holdfast --backup` does. With",
    "    SINCE it has the log that was written since then.",
    "READ <number>",
    "    Read the next piece of such a backup.",
    "STATUS",
    "    Say how far the present backup is, and how the last one ended.",
    "TO <name>",
    "    Write a backup into a new directory of backup-dir.",
};

constexpr uint32_t kBackupFlags = kAdmin | kNoscript | kNoMulti;

constexpr Row kBackupRows[] = {
    Container("backup", "0.2.0", "Makes backups of the running cluster", kBackupHelp)
        .Flags(kAsksLeaders),
    HelpRow("backup|help", "0.2.0"),
    Row("backup|to", BackupTo, 3, kBackupFlags, "0.2.0", "name",
        "Writes a backup of all data into a new directory of this node", "O(N) for N bytes"),
    Row("backup|abort", BackupAbort, 2, kBackupFlags, "0.2.0", "",
        "Gives up the backup that is being made", "O(1)"),
    Row("backup|status", BackupStatus, 2, kBackupFlags, "0.2.0", "",
        "Says how far the present backup is, and how the last one ended", "O(1)")
        .Tips("nondeterministic_output"),
    Row("backup|open", BackupOpen, -2, kBackupFlags, "0.2.0", "[SINCE unix-time-milliseconds]",
        "Begins a backup that is read piece by piece, as holdfast --backup does", "O(1)")
        .Tips("nondeterministic_output"),
    Row("backup|read", BackupRead, 3, kBackupFlags, "0.2.0", "number",
        "Reads the next piece of a backup that BACKUP OPEN has begun", "O(N) for N bytes")
        .Tips("nondeterministic_output"),
    Row("backup|close", BackupClose, 3, kBackupFlags, "0.2.0", "number",
        "Ends a backup that BACKUP OPEN has begun", "O(1)"),
    Row("cluster|moment", ClusterMoment, -5, kAdmin | kNoscript | kNoMulti | kInternal, "0.2.0",
        "partition <CALM milliseconds | HOLD holder milliseconds [KEEP] | RELEASE holder>",
        "Takes part in a consistent cut of several partitions; BACKUP sends this", "O(1)")
        .RunsOn(Route::kPartition),
};

}  // namespace

Rows BackupRows() { return kBackupRows; }

}  // namespace holdfast::commands
