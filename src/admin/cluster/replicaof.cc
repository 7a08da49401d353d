// REPLICAOF, and what a Redis that hands over to this server sends it: REPLCONF and PSYNC. What
// becomes of them is in redis/.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "admin/client/client_name.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/numbers.h"
#include "dispatch/internal_client.h"
#include "redis/give_back.h"
#include "redis/replica_feed.h"
#include "redis/snapshot_file.h"
#include "redis/source_changes.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

using engine::SessionContext;

// As long as a name in DNS may be.
constexpr size_t kMostHostBytes = 255;

// Runs a subcommand of CLUSTER at the first partition.
engine::Task<resp::Reply> AskFirstPartition(engine::Core& core, std::vector<std::string> words) {
  const engine::CommandTable& table = core.engine().commands();
  const engine::Command& command = *table.FindSubcommand(*table.Find("cluster"), words[1]);
  engine::InternalClient asker(&core);
  while (true) {
    resp::Reply reply = co_await asker.AskOn(core.engine().map().first().id, command, words);
    if (reply.string != engine::kReshaped) co_return reply;
  }
}

void PassOn(const resp::Reply& result, Deferred* deferred) {
  if (result.is_error()) return deferred->FinishError(result.string);
  deferred->Finish([&result](resp::Writer& reply) { reply.Simple(result.string); });
}

engine::Task<> FollowSource(std::shared_ptr<Deferred> deferred, std::string host,
                            std::string port) {
  const resp::Reply result =
      co_await AskFirstPartition(deferred->home(), {"CLUSTER", "source", "FOLLOW", host, port});
  PassOn(result, deferred.get());
}

engine::Task<> LeaveSource(std::shared_ptr<Deferred> deferred) {
  // CLUSTER SOURCE brings all partitions to one node. That is spared when no Redis is followed.
  resp::Reply result = co_await AskFirstPartition(deferred->home(), {"CLUSTER", "following"});
  if (result.string != redis::kNoSource) {
    result = co_await AskFirstPartition(deferred->home(), {"CLUSTER", "source", "LEAVE"});
  }
  // Nobody is followed: fine, as in Redis.
  result.string == redis::kNoSource ? deferred->FinishOk() : PassOn(result, deferred.get());
}

// REPLICAOF host port | NO ONE
void Replicaof(SessionContext& ctx) {
  const std::string host(ctx.args[1]);
  const std::string port(ctx.args[2]);
  if (EqualsIgnoreCase(host, "no") && EqualsIgnoreCase(port, "one")) {
    return Deferred::InTurnAtHome(
        ctx, [](engine::Core& home, const auto& deferred) { home.Spawn(LeaveSource(deferred)); });
  }
  int64_t number;
  if (!ctx.ParseInt(2, &number)) return;
  Deferred::InTurnAtHome(ctx, [host, port](engine::Core& home, const auto& deferred) {
    home.Spawn(FollowSource(deferred, host, port));
  });
}

struct FailoverCall {
  std::string host;  // empty: not named
  uint16_t port = 0;
  int64_t timeout_ms = 0;
  bool aborts = false;
  bool plain = false;
};

// False, with an error replied, for words that don't fit.
bool ParseFailover(SessionContext& ctx, FailoverCall* call) {
  bool forces = false;
  for (size_t i = 1; i < ctx.args.size(); ++i) {
    const std::string_view word = ctx.args[i];
    int64_t number;
    if (EqualsIgnoreCase(word, "to") && i + 2 < ctx.args.size() && call->host.empty()) {
      call->host = ctx.args[i + 1];
      if (!ctx.ParseInt(i + 2, &number)) return false;
      if (call->host.empty() || number < 1 || number > UINT16_MAX) {
        ctx.Error("ERR Invalid replica address");
        return false;
      }
      call->port = static_cast<uint16_t>(number);
      i += 2;
    } else if (EqualsIgnoreCase(word, "timeout") && i + 1 < ctx.args.size() &&
               call->timeout_ms == 0) {
      if (!ctx.ParseInt(++i, &call->timeout_ms)) return false;
      if (call->timeout_ms <= 0) {
        ctx.Error("ERR FAILOVER timeout must be greater than 0");
        return false;
      }
    } else if (EqualsIgnoreCase(word, "abort") && ctx.args.size() == 2) {
      call->aborts = true;
    } else if (EqualsIgnoreCase(word, "plain") && !call->plain) {
      call->plain = true;
    } else if (EqualsIgnoreCase(word, "force") && !forces) {
      forces = true;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  if (!forces) return true;
  ctx.Error("ERR FORCE would lose what the replica lacks: leave it out, and take a longer TIMEOUT");
  return false;
}

// FAILOVER [TO host port] [TIMEOUT ms] [PLAIN] | ABORT
void Failover(SessionContext& ctx) {
  FailoverCall call;
  if (!ParseFailover(ctx, &call)) return;
  Deferred::InTurn(ctx, [call](engine::Core& first, const std::shared_ptr<Deferred>& deferred) {
    const auto done = [&first, deferred](std::string_view error) {
      first.Post(deferred->home().number(), [deferred, error = std::string(error)] {
        error.empty() ? deferred->FinishOk() : deferred->FinishError(error);
      });
    };
    redis::GiveBack& give_back = ServicesOf(first).replica_feeds->give_back();
    if (call.aborts) return give_back.Abort(done);
    give_back.Begin(call.host, call.port, call.timeout_ms, call.plain, done);
  });
}

// REPLCONF option value [option value ...]
void Replconf(SessionContext& ctx) {
  if (ctx.args.size() % 2 == 0) return ctx.Error(engine::kSyntaxError);
  std::unique_ptr<engine::ReplicaState>& replica = ctx.client.replica;
  if (replica == nullptr) replica = std::make_unique<engine::ReplicaState>();
  for (size_t i = 1; i < ctx.args.size(); i += 2) {
    const std::string_view option = ctx.args[i];
    const std::string_view value = ctx.args[i + 1];
    uint64_t number = 0;
    const bool is_number = ParseUint64(value, &number);
    if (EqualsIgnoreCase(option, "ack")) {
      // The one request without a reply, which would leave a gap in that of EXEC.
      if (ctx.in_transaction) return ctx.Error("ERR Command not allowed inside a transaction");
      if (is_number) ServicesOf(ctx.core).replica_feeds->Acknowledge(&ctx.client, number);
      return;
    } else if (EqualsIgnoreCase(option, "listening-port")) {
      if (!is_number || number > UINT16_MAX) return ctx.Error(engine::kNotInteger);
      replica->port = static_cast<uint16_t>(number);
    } else if (EqualsIgnoreCase(option, "ip-address")) {
      // It stands in a line of INFO.
      if (!IsPlainName(value) || value.size() > kMostHostBytes) {
        return ctx.Error("ERR Invalid ip-address");
      }
      replica->host = value;
    } else if (EqualsIgnoreCase(option, "capa")) {
      replica->takes_mark |= EqualsIgnoreCase(value, "eof");
      // On another core the client can't become a replica.
      if (EqualsIgnoreCase(value, "holdfast") && ctx.core.number() == 0) {
        ServicesOf(ctx.core).replica_feeds->NoteHoldfast(ctx.client.id);
      }
    } else if (EqualsIgnoreCase(option, "rdb-only")) {
      if (!is_number || number > 1) return ctx.Error(engine::kOutOfRange);
      replica->snapshot_only = number == 1;
    } else if (EqualsIgnoreCase(option, "rdb-filter-only")) {
      return ctx.Error("ERR Unsupported rdb-filter-only option: " + std::string(value));
    } else if (!EqualsIgnoreCase(option, "getack") && !EqualsIgnoreCase(option, "version")) {
      return ctx.Error("ERR Unrecognized REPLCONF option: " + std::string(option));
    }
  }
  ctx.reply.Ok();
}

// False, with an error replied, when the client hasn't moved to core 0 (kAtFirstCore), and so can't
// become a replica.
bool IsAtFirstCore(SessionContext& ctx) {
  if (ctx.core.number() == 0) return true;
  ctx.Error(
      "ERR a connection that watches or tracks keys, or listens to channels, can't be a "
      "replica's: send this on a new one");
  return false;
}

// False, with an error replied, for a client that only fetches a file, which would lack keys.
bool MayFetchFile(SessionContext& ctx) {
  const Status whole = redis::CheckFileHasAll(ctx.core.engine());
  if (!whole.ok()) ctx.Error("ERR " + whole.message());
  return whole.ok();
}

// Answers the PSYNC of a Redis that hands over, which becomes a replica.
engine::Task<> TakeOverFromSource(std::shared_ptr<Deferred> deferred,
                                  std::vector<std::string> handover) {
  const resp::Reply result = co_await AskFirstPartition(deferred->home(), std::move(handover));
  if (result.is_error()) co_return deferred->FinishError(result.string);
  redis::ReplicaFeeds& feeds = *ServicesOf(deferred->home()).replica_feeds;
  // After an error the Redis goes on as it was, and is followed again.
  if (const std::string_view why = feeds.WhyNot(); !why.empty())
    co_return deferred->FinishError(why);
  engine::Client* const client = deferred->client();
  deferred->Finish([&](resp::Writer& reply) {
    reply.Simple(client == nullptr ? "FULLRESYNC" : feeds.Start(client));
  });
}

// PSYNC history offset [FAILOVER]
void Psync(SessionContext& ctx) {
  if (ctx.client.is_fed() || !IsAtFirstCore(ctx)) return;
  const bool only_fetches = ctx.client.replica != nullptr && ctx.client.replica->snapshot_only;
  if (only_fetches && !MayFetchFile(ctx)) return;
  redis::ReplicaFeeds& feeds = *ServicesOf(ctx.core).replica_feeds;
  if (ctx.args.size() < 4 || !EqualsIgnoreCase(ctx.args[3], "FAILOVER")) {
    if (const std::string_view why = feeds.WhyNot(); !why.empty()) return ctx.Error(why);
    uint64_t next_byte;
    std::string answer;
    if (ParseUint64(ctx.args[2], &next_byte)) {
      if (feeds.IsCutOff()) {
        return ctx.Error(
            "NOMASTERLINK this node hears no leader of a partition: follow another one");
      }
      answer = feeds.Resume(&ctx.client, ctx.args[1], next_byte);
    }
    return ctx.reply.Simple(answer.empty() ? feeds.Start(&ctx.client) : answer);
  }
  ctx.core.Spawn(TakeOverFromSource(
      Deferred::Make(ctx),
      {"CLUSTER", "source", "HANDOVER", std::string(ctx.args[1]), std::string(ctx.args[2]),
       ctx.client.local_address + " " + ctx.core.config().client_announce}));
}

// As PSYNC, for tools that only want the data: nothing stands in front of the snapshot.
void Sync(SessionContext& ctx) {
  if (ctx.client.is_fed() || !IsAtFirstCore(ctx) || !MayFetchFile(ctx)) return;
  redis::ReplicaFeeds& feeds = *ServicesOf(ctx.core).replica_feeds;
  if (const std::string_view why = feeds.WhyNot(); !why.empty()) return ctx.Error(why);
  feeds.Start(&ctx.client);
}

constexpr Row kReplicaofRows[] = {
    Row("replicaof", Replicaof, 3,
        kAdmin | kNoscript | kStale | kNoAsyncLoading | kAsksLeaders | kAudited, "5.0.0",
        "host port", "Makes the cluster follow a Redis, or stop following with NO ONE", "O(1)"),
    Row("slaveof", Replicaof, 3,
        kAdmin | kNoscript | kStale | kNoAsyncLoading | kAsksLeaders | kAudited, "1.0.0",
        "host port", "The older name of REPLICAOF", "O(1)"),
    Row("failover", Failover, -1, kAdmin | kNoscript | kStale | kAsksLeaders | kAudited, "6.2.0",
        "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds] [PLAIN]",
        "Hands the writes over to a Redis that follows this server", "O(1)")
        .ListedAfter("replconf"),
    Row("replconf", Replconf, -1,
        kAdmin | kNoscript | kLoading | kStale | kAllowBusy | kAtFirstCore, "3.0.0", "",
        "Takes the settings and acknowledgements of a Redis replica", "O(1)")
        .NotOverHttp(kUseRedisPort),
    Row("psync", Psync, -3,
        kAdmin | kNoscript | kNoAsyncLoading | kNoMulti | kAtFirstCore | kAsksLeaders, "2.8.0", "",
        "Feeds a Redis replica, from where it stopped if possible", "")
        .Traits(kRunsWhenRemoved)
        .NotOverHttp(kUseRedisPort),
    Row("sync", Sync, 1,
        kAdmin | kNoscript | kNoAsyncLoading | kNoMulti | kAtFirstCore | kAsksLeaders, "1.0.0", "",
        "Feeds a Redis replica, beginning with all data", "")
        .NotOverHttp(kUseRedisPort),
};

}  // namespace

Rows ReplicaofRows() { return kReplicaofRows; }

}  // namespace holdfast::commands
