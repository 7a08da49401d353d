// Redis's commands about replicas: WAIT, WAITAOF, ROLE, and READONLY for reads on followers.
#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/deferred.h"
#include "admin/info/info_report.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/check.h"
#include "base/numbers.h"
#include "cluster/cluster.h"
#include "cluster/sentinel.h"
#include "cluster/topology.h"
#include "dispatch/partition_askers.h"
#include "dispatch/removed_node.h"
#include "partition/partition.h"
#include "partition/wait/counted_copies.h"
#include "redis/replica_feed.h"
#include "script/session_call.h"

namespace holdfast::commands {
namespace {

using engine::Core;
using engine::ExecContext;
using engine::SessionContext;

constexpr std::string_view kTimeoutNotInteger = "ERR timeout is not an integer or out of range";
constexpr std::string_view kTimeoutNegative = "ERR timeout is negative";
constexpr std::string_view kTimeoutTooLong = "ERR timeout is out of range";
// In milliseconds; leaves room to add it to any clock.
constexpr int64_t kMaxTimeoutMs = INT64_MAX / 2;

// Milliseconds; 0 = none.
template <typename Context>
[[nodiscard]] bool ParseTimeout(Context& ctx, size_t i, int64_t* timeout_ms) {
  if (!ctx.ParseInt(i, timeout_ms, kTimeoutNotInteger)) return false;
  if (*timeout_ms >= 0 && *timeout_ms <= kMaxTimeoutMs) return true;
  ctx.Error(*timeout_ms < 0 ? kTimeoutNegative : kTimeoutTooLong);
  return false;
}

// The replicas of this node that are a Redis, and have the logs up to certain entries.
struct RedisCopies {
  std::map<uint32_t, uint64_t> ends;  // the entries, by partition
  redis::ReplicaFeeds::Marks marks;
};

// Counts them at core 0, which feeds them. The caller leaves `copies` alone meanwhile.
engine::Task<int64_t> CountRedisCopies(Core& home, std::shared_ptr<RedisCopies> copies) {
  const auto has_ends = [copies](Core& core) {
    return std::ranges::all_of(core.partitions(), [copies](const auto& partition) {
      const auto end = copies->ends.find(partition->id());
      return end == copies->ends.end() || partition->applied_index() >= end->second;
    });
  };
  Core& first = home.engine().core(0);
  return engine::Await<int64_t>(home, [&](auto give) {
    // A core's answer reaches core 0 after the entries that it has passed on for the replicas.
    const auto count = [&home, &first, copies, give](const std::vector<bool>& has) {
      const bool is_behind = std::ranges::contains(has, false);
      const int64_t holding =
          is_behind ? 0 : ServicesOf(first).replica_feeds->CountHolding(&copies->marks);
      first.Post(home.number(), [give, holding] { give(holding); });
    };
    home.Post(0,
              [&first, has_ends, count] { first.engine().Gather<bool>(first, has_ends, count); });
  });
}

// The other nodes that have an entry of the partition once it is committed.
int64_t CopiesOfCommit(Core& core, uint32_t partition) {
  if (!core.engine().in_cluster()) return 0;
  const cluster::View& view = ServicesOf(core).cluster->view(core);
  return static_cast<int64_t>(
      engine::CountedVoters(core, view.RecordOf(partition).voters.size() / 2));
}

// Asks the leaders of all partitions at once, in rounds, until each of them knows of enough copies
// or time is up. With `of_redis`, replicas that are a Redis make up for nodes that are lacking.
//
// Each leader counts the copies of the entry at which its log ended when it was first asked. That
// entry may be another client's, and not committed yet. So however short the timeout is, the last
// round waits for the commit, or else an acknowledged write would seem to have no copy.
//
// A question takes memory at both ends. So after a round that has left partitions without enough
// copies, only one of them is asked, until it has them. And while the node has very many questions,
// a round takes turns on one asker, and waits for nothing but commits.
class CopiesQuestion final : public engine::ClientWait {
 public:
  CopiesQuestion(std::shared_ptr<Deferred> deferred, int64_t wanted, bool of_redis,
                 int64_t timeout_ms)
      : deferred_(std::move(deferred)),
        wanted_(wanted),
        of_redis_(of_redis),
        deadline_ms_(timeout_ms == 0 ? 0 : NowMs() + timeout_ms) {
    slot = deferred_->slot();
    is_brief = true;
    ++under_way_;
  }
  ~CopiesQuestion() {
    --under_way_;
    engine::Client* const client = deferred_->client();
    if (client != nullptr && client->wait() == this) client->LeaveWait();
  }

  // The smallest number that a leader knew of. Nullopt: the client is gone, or has its reply.
  engine::Task<std::optional<int64_t>> CountCopies() {
    for (bool anew = false;; anew = true) {
      do {
        co_await AskRound(std::exchange(anew, false));
        if (!GoesOn()) co_return std::nullopt;
      } while (NeedsAnotherRound());
      if (!of_redis_ || least_ >= wanted_ || redis_->ends.size() < counts_.size()) co_return least_;
      // After a slice of time the leaders are asked anew, since nodes may have come back.
      const int64_t since_ms = NowMs();
      while (true) {
        const int64_t copies = least_ + co_await CountRedisCopies(Home(), redis_);
        if (!GoesOn()) co_return std::nullopt;
        if (copies >= wanted_ || IsOver()) co_return copies;
        const int64_t waited_ms = NowMs() - since_ms;
        if (waited_ms >= kSliceMs) break;
        co_await engine::Sleep(Home(),
                               std::min(1 + static_cast<uint64_t>(waited_ms) / 4, kPauseMs));
      }
    }
  }

  // At a shutdown it gets one more slice, in which copies that are on their way arrive.
  void Unblock(engine::WaitEnd why, Found done) override {
    if (why == engine::WaitEnd::kError) {
      has_ended_ = true;
      deferred_->FinishError(deferred_->client()->UnblockError());
    } else {
      const int64_t end_ms = NowMs() + (why == engine::WaitEnd::kShutdown ? kSliceMs : 0);
      deadline_ms_ = deadline_ms_ == 0 ? end_ms : std::min(deadline_ms_, end_ms);
    }
    done(true);
  }
  void Cancel() override { has_ended_ = true; }
  engine::Args args() const override { return deferred_->args().args(); }

 private:
  static constexpr int64_t kSliceMs = 500;
  static constexpr uint64_t kPauseMs = 20;
  static constexpr uint32_t kNoPartition = UINT32_MAX;
  static constexpr size_t kMostAskers = 4096;       // of the node; each takes about 3 KB
  static inline std::atomic<size_t> under_way_{0};  // these objects, on all cores

  // What the leaders of one partition have answered.
  struct Count {
    int64_t copies = 0;  // the most that one of them knew of
    uint64_t index = 0;  // the entry whose copies are counted; 0: not known yet
    // The leader and term that this node knew of when it asked for `index`.
    std::pair<raft::NodeId, uint64_t> leadership;

    bool Has(int64_t wanted) const { return index != 0 && copies >= wanted; }
  };

  Core& Home() const { return deferred_->home(); }
  int64_t NowMs() const { return Home().clock().MonotonicMs(); }
  int64_t WantedOfNodes() const {
    return of_redis_ ? std::min(wanted_, static_cast<int64_t>(CopiesWithinReach(Home()))) : wanted_;
  }
  // A client that has lost its rights is closed behind this reply.
  bool IsOver() const {
    return Home().draining() || Home().redirect_after_removal || deferred_->client()->dismissed ||
           (deadline_ms_ != 0 && NowMs() >= deadline_ms_);
  }

  bool GoesOn() const { return !has_ended_ && deferred_->client() != nullptr; }

  // Asks the partitions that lack copies. `anew`: all that may have more.
  engine::Task<> AskRound(bool anew) {
    const engine::SlotMap& map = Home().engine().map();
    if (counts_.empty() || map_epoch_ != map.epoch()) {
      map_epoch_ = map.epoch();
      counts_.clear();
      lacking_ = kNoPartition;
      *redis_ = {};
      for (const uint32_t id : map.partition_ids()) counts_[id];
    }
    is_last_round_ = IsOver();
    has_failed_ = false;
    const int64_t wanted = WantedOfNodes();
    // Asks in slices of time, so as to notice when the client is gone.
    int64_t slice_ms = kSliceMs;
    if (deadline_ms_ != 0 && !is_last_round_) {
      slice_ms = std::clamp<int64_t>(deadline_ms_ - NowMs(), 1, kSliceMs);
    }
    const bool asks_one = !is_last_round_ && !anew && counts_.contains(lacking_) &&
                          counts_.at(lacking_).copies < wanted;
    is_partial_round_ = asks_one && counts_.size() > 1;
    // Then it has one asker for all partitions.
    const bool takes_turns =
        !asks_one && under_way_ * counts_.size() > kMostAskers && counts_.size() > 1;
    engine::PartitionAskers askers(&Home());
    std::vector<engine::Task<>> questions;
    bool has_asked = false;
    for (const auto& [partition, count] : counts_) {
      if (asks_one && partition != lacking_) continue;
      const int64_t of_commit = CopiesOfCommit(Home(), partition);
      if (!anew && count.Has(std::max(wanted, of_commit))) continue;
      if (takes_turns && Home().engine().LeaderOf(partition) == raft::kNoNode) {
        has_failed_ = true;  // each of these would take its time
        continue;
      }
      const bool waits_for_more = !is_last_round_ && !takes_turns;
      const int64_t copies = waits_for_more ? std::max(wanted, of_commit) : of_commit;
      engine::InternalClient& asker = askers.Of(takes_turns ? counts_.begin()->first : partition);
      has_asked = true;
      if (!takes_turns) {
        questions.push_back(AskLeader(asker, partition, copies, slice_ms));
        continue;
      }
      // Questions that wait in that asker would take most of the memory that it saves.
      co_await AskLeader(asker, partition, copies, slice_ms);
      if (!GoesOn() || map_epoch_ != Home().engine().map().epoch()) break;
    }
    co_await engine::All(std::move(questions));
    // Each round takes a turn at least, and a moment more when a partition has no leader.
    if (has_failed_ || !has_asked) co_await engine::Sleep(Home(), has_failed_ ? kPauseMs : 0);
  }

  engine::Task<> AskLeader(engine::InternalClient& asker, uint32_t partition, int64_t copies,
                           int64_t slice_ms) {
    Count& count = counts_.at(partition);
    const engine::PartitionStanding& standing = *Home().engine().map().Get(partition).standing;
    const std::pair<raft::NodeId, uint64_t> leadership(standing.leader(), standing.term());
    // The next leader's log may be shorter, and stay so.
    if (std::exchange(count.leadership, leadership) != leadership && count.index != 0) {
      count.index = 0;
      *redis_ = {};
    }
    std::vector<std::string> words = {"cluster", "wait", std::to_string(partition),
                                      std::to_string(copies), std::to_string(slice_ms)};
    if (count.index > 0) words.push_back(std::to_string(count.index));
    const resp::Reply reply = co_await asker.Ask(std::move(words));
    if (reply.elements.size() == 2) {
      count.copies = std::max(count.copies, reply.elements[0].integer);
      count.index = static_cast<uint64_t>(reply.elements[1].integer);
    } else {
      has_failed_ = true;
    }
  }

  // Sums up the last round.
  bool NeedsAnotherRound() {
    if (map_epoch_ != Home().engine().map().epoch()) return true;
    const bool is_over = IsOver();
    const int64_t wanted = WantedOfNodes();
    bool lacks_wanted = false;
    bool lacks_commit = false;
    least_ = INT64_MAX;
    for (const auto& [partition, count] : counts_) {
      lacks_wanted |= count.copies < wanted || (of_redis_ && count.index == 0);
      lacks_commit |= !count.Has(CopiesOfCommit(Home(), partition));
      least_ = std::min(least_, count.copies);
      if (!is_partial_round_ && count.copies < wanted) lacking_ = partition;
      if (count.index != 0) redis_->ends.emplace(partition, count.index);
    }
    if (lacks_wanted && !is_over) return true;
    // A partition without a leader would take its time once more.
    const bool may_be_more = lacks_commit || (is_partial_round_ && lacks_wanted);
    return may_be_more && is_over && !is_last_round_ && !has_failed_;
  }

  const std::shared_ptr<Deferred> deferred_;
  const int64_t wanted_;
  const bool of_redis_;
  int64_t deadline_ms_;
  uint32_t map_epoch_ = 0;
  std::map<uint32_t, Count> counts_;  // by partition of that map
  bool has_failed_ = false;           // an answer of the present round was an error
  bool is_last_round_ = false;        // it began when the time was up
  bool is_partial_round_ = false;     // it asks only `lacking_`
  uint32_t lacking_ = kNoPartition;   // the partition for which the question waits
  int64_t least_ = 0;                 // of counts_, as of the last round
  // Other cores use it, perhaps when this one has ended.
  const std::shared_ptr<RedisCopies> redis_ = std::make_shared<RedisCopies>();
  bool has_ended_ = false;
};

using CopiesAnswer = std::function<void(int64_t copies, resp::Writer& reply)>;

// `ctx` is used only before the first wait.
engine::Task<> AnswerWithCopies(SessionContext& ctx, int64_t wanted, bool of_redis,
                                int64_t timeout_ms, CopiesAnswer answer) {
  const std::shared_ptr<Deferred> deferred = Deferred::Make(ctx);
  CopiesQuestion question(deferred, wanted, of_redis, timeout_ms);
  if (!ctx.in_transaction) ctx.client.EnterWait(&question);
  const std::optional<int64_t> copies = co_await question.CountCopies();
  if (copies.has_value()) deferred->Finish([&](resp::Writer& reply) { answer(*copies, reply); });
}

// Finds how many replicas have the client's writes: 0 at once for a node that is alone and has no
// replica to wait for. `of_redis`: see CopiesQuestion.
void AskForCopies(SessionContext& ctx, int64_t wanted, bool of_redis, int64_t timeout_ms,
                  CopiesAnswer answer) {
  if (!ctx.core.engine().in_cluster() && !of_redis) {
    answer(0, ctx.reply);
    return;
  }
  // Inside MULTI it waits only for commits, and tells how many copies there are then.
  if (ctx.in_transaction) wanted = 0;
  ctx.core.Spawn(AnswerWithCopies(ctx, wanted, of_redis, timeout_ms, std::move(answer)));
}

// Whether the client's last write went to a database in memory. No disk or other node will get it.
bool WroteInMemory(const SessionContext& ctx) {
  return (ctx.client.written_databases & ctx.core.engine().DatabasesInMemory()) != 0;
}

// WAIT numreplicas timeout. Its reply comes behind those of all writes before it.
void Wait(SessionContext& ctx) {
  int64_t replicas;
  int64_t timeout_ms;
  if (!ctx.ParseInt(1, &replicas) || !ParseTimeout(ctx, 2, &timeout_ms)) return;
  if (WroteInMemory(ctx)) return ctx.reply.Integer(0);
  const bool of_redis = !ctx.in_transaction && ServicesOf(ctx.core).replica_feeds->has_replicas();
  AskForCopies(ctx, std::max<int64_t>(0, replicas), of_redis, timeout_ms,
               [](int64_t copies, resp::Writer& reply) { reply.Integer(copies); });
}

// WAITAOF numlocal numreplicas timeout
void Waitaof(SessionContext& ctx) {
  int64_t local;
  int64_t replicas;
  int64_t timeout_ms;
  if (!ctx.ParseInt(1, &local)) return;
  if (local < 0 || local > 1) {
    ctx.Error("ERR value is out of range, value must between 0 and 1");
    return;
  }
  if (!ctx.ParseInt(2, &replicas)) return;
  if (replicas < 0) {
    ctx.Error("ERR value is out of range, must be positive");
    return;
  }
  if (!ParseTimeout(ctx, 3, &timeout_ms)) return;
  // With durability "os" an acknowledged write may not be on disk yet, here and elsewhere.
  const bool on_disk =
      ctx.core.config().durability == engine::Durability::kFsync && !WroteInMemory(ctx);
  AskForCopies(ctx, on_disk ? replicas : 0, /*of_redis=*/false, timeout_ms,
               [on_disk](int64_t copies, resp::Writer& reply) {
                 reply.Array(2);
                 reply.Integer(on_disk ? 1 : 0);
                 reply.Integer(on_disk ? copies : 0);
               });
}

// CLUSTER WAIT partition copies timeout [index]
void ClusterWait(ExecContext& ctx) {
  int64_t copies;
  int64_t timeout_ms;
  int64_t index = 0;
  if (!ctx.ParseInt(3, &copies)) return;
  if (!ParseTimeout(ctx, 4, &timeout_ms)) return;
  if (ctx.args.size() > 6) return ctx.Error(engine::kSyntaxError);
  if (ctx.args.size() == 6 && !ctx.ParseInt(5, &index)) return;
  if (copies < 0 || index < 0) return ctx.Error("ERR value is out of range, must be positive");
  const uint64_t wanted = index > 0 ? static_cast<uint64_t>(index) : ctx.LastIndex();
  const uint64_t there = ctx.partition().waits().CopiesOf(wanted);
  if (there < static_cast<uint64_t>(copies) && !ctx.caller.retry) {
    ctx.BlockForCopies(wanted, static_cast<uint64_t>(copies), timeout_ms);
    return;
  }
  ctx.reply.Array(2);
  ctx.reply.Integer(static_cast<int64_t>(there));
  ctx.reply.Integer(static_cast<int64_t>(wanted));
}

void ReplyFollows(const data::SourceRecord& source, resp::Writer& reply) {
  const bool copies = source.state == data::SourceRecord::State::kCopying;
  reply.Array(5);
  reply.Bulk("slave");
  reply.Bulk(source.host);
  reply.Integer(source.port);
  reply.Bulk(!source.connected ? "connect" : copies ? "sync" : "connected");
  reply.Integer(static_cast<int64_t>(source.offset));
}

// The master that ROLE names with sentinel-roles, if that is another node. The option is needed
// because Predis, which insists on "slave", asks exactly as the programs that insist on "master".
std::optional<cluster::ToldNode> MasterForRole(SessionContext& ctx) {
  if (!ctx.core.config().sentinel_roles) return std::nullopt;
  const std::vector<cluster::ToldNode> nodes =
      cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client);
  const cluster::ToldNode* const master = cluster::MasterOf(ctx.core, nodes);
  if (master == nullptr || master->myself) return std::nullopt;
  return *master;
}

void ReplyReplicaOf(const cluster::ToldNode& master, uint64_t entries, resp::Writer& reply) {
  reply.Array(5);
  reply.Bulk("slave");
  reply.Bulk(master.host);
  reply.Integer(master.port);
  reply.Bulk("connected");
  reply.Integer(static_cast<int64_t>(entries));
}

// The same as INFO replication shows, unless sentinel-roles is set.
void Role(SessionContext& ctx) {
  if (ctx.core.redirect_after_removal) return ctx.Error(engine::kNodeRemoved);
  const std::optional<cluster::ToldNode> master = MasterForRole(ctx);
  GatherReply<CoreReport>(
      ctx, [](Core& core) { return ReadCore(core, false); },
      [&home = ctx.core, master](std::vector<CoreReport>& cores, resp::Writer& reply) {
        const CoreReport report = MergeReports(cores);
        if (report.source.has_value()) return ReplyFollows(*report.source, reply);
        if (master.has_value()) return ReplyReplicaOf(*master, CommittedEntries(report), reply);
        const std::vector<ReplicaReport> replicas = NamedReplicas(home, report);
        reply.Array(3);
        reply.Bulk("master");
        reply.Integer(static_cast<int64_t>(CommittedEntries(report)));
        reply.Array(replicas.size() + report.redis_replicas.size());
        for (const ReplicaReport& replica : replicas) {
          reply.Array(3);
          reply.Bulk(replica.host);
          reply.Bulk(replica.port);
          reply.Bulk(std::to_string(replica.held));
        }
        for (const RedisReplicaReport& replica : report.redis_replicas) {
          reply.Array(3);
          reply.Bulk(replica.host);
          reply.Bulk(std::to_string(replica.port));
          reply.Bulk(std::to_string(CommittedEntries(report) - replica.behind));
        }
      });
}

// On a node that is alone they change nothing, since it leads all partitions.
void Readonly(SessionContext& ctx) {
  ctx.client.readonly = true;
  ctx.reply.Ok();
}

void Readwrite(SessionContext& ctx) {
  ctx.client.readonly = false;
  ctx.reply.Ok();
}

void WaitInScript(script::SessionCall& call) { ReplyCopiesToScript(call, /*of_log=*/false); }

void WaitaofInScript(script::SessionCall& call) { ReplyCopiesToScript(call, /*of_log=*/true); }

constexpr Row kReplicationRows[] = {
    Row("wait", Wait, 3, kBlocking, "3.0.0", "numreplicas timeout",
        "Waits until so many replicas have this connection's writes", "O(N) for N partitions")
        .Group("generic")
        .Acl(kAclConnection)
        .Tips("request_policy:all_shards response_policy:agg_min")
        .Traits(kCountsCopies)
        .InScript(WaitInScript),
    Row("waitaof", Waitaof, 4, kBlocking, "7.2.0", "numlocal numreplicas timeout",
        "Does WAIT, but counts only copies that are synced to disk", "O(N) for N partitions")
        .Group("generic")
        .Acl(kAclConnection)
        .Tips("request_policy:all_shards response_policy:agg_min")
        .Traits(kCountsCopies)
        .InScript(WaitaofInScript),
    Row("role", Role, 1, kNoscript | kLoading | kStale | kFast, "2.8.12", "",
        "Says whether a Redis is followed, and lists the other nodes and replicas",
        "O(N) for N nodes")
        .Acl(kAclAdmin | kAclDangerous),
};

constexpr Row kReadonlyRows[] = {
    Row("cluster|wait", ClusterWait, -5, kAdmin | kNoscript | kNoMulti | kBlocking, "0.1.0",
        "partition copies timeout [index]",
        "Waits until other nodes have a partition's log on disk", "O(1)")
        .RunsOn(Route::kPartition)
        .Traits(kCountsCopies),
    Row("readonly", Readonly, 1, kLoading | kStale | kFast, "3.0.0", "",
        "Lets this node answer the connection's reads of keys that another node leads", "O(1)")
        .Acl(kAclConnection),
    Row("readwrite", Readwrite, 1, kLoading | kStale | kFast, "3.0.0", "", "Cancels READONLY",
        "O(1)")
        .Acl(kAclConnection),
};

}  // namespace

Rows ReplicationRows() { return kReplicationRows; }
Rows ReadonlyRows() { return kReadonlyRows; }

}  // namespace holdfast::commands
