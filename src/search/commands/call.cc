#include "search/commands/call.h"

#include <algorithm>
#include <utility>

#include "access/acl_check.h"
#include "engine/core.h"
#include "partition/partition.h"
#include "partition/throwing_handler.h"
#include "search/commands/parts.h"

namespace holdfast::search {
namespace {

constexpr uint64_t kStepsPerIndexedKey = 32;
// For a command that can't give way. A longer one would cost its node the leadership.
constexpr int64_t kLongestStallMs = 100;
// For a timeout of 0, and the most in a transaction or script: that has its partitions for itself,
// and may be impossible to end.
constexpr int64_t kUsualLimitMs = 60'000;

constexpr std::string_view kStillIndexing =
    "TRYAGAIN the index is still being built; nothing was applied";
constexpr std::string_view kBehindWrites =
    "TRYAGAIN the index has yet to catch up with many writes; nothing was applied";
constexpr std::string_view kBuildIsPaused =
    "OOM the index can't be built within 'maxmemory': make room, or drop the index";

struct Defers {};

// An estimate of what a search keeps while it waits: its arguments, and the terms of its query.
size_t ParsedBytes(engine::Args args) {
  constexpr size_t kBytesPerQueryByte = 16;
  size_t bytes = args.size() > 2 ? kBytesPerQueryByte * args[2].size() : 0;
  for (const std::string_view word : args) bytes += 2 * word.size();
  return bytes;
}

std::vector<engine::Partition*> PartitionsFor(const engine::ExecContext& ctx) {
  std::vector<engine::Partition*> partitions = ctx.partitions();
  if (ctx.command.searches() && data::HasHashTag(ctx.args[1])) {
    std::erase_if(partitions,
                  [slot = KeySlot(ctx.args[1])](auto* one) { return !one->Owns(slot); });
    CHECK(!partitions.empty());
  }
  return partitions;
}

}  // namespace

int64_t LimitOf(int64_t timeout_ms) { return timeout_ms == 0 ? kUsualLimitMs : timeout_ms; }

void ThrowTimeout(int64_t limit_ms, int64_t ran_ms) {
  if (ran_ms < limit_ms / 2) {
    throw Error{"TRYAGAIN Timeout limit was reached after " + std::to_string(limit_ms) +
                " ms, of which this search has run for " + std::to_string(ran_ms) +
                ". The core is busy with other requests: send fewer searches at a time"};
  }
  throw Error{"ERR Timeout limit was reached after " + std::to_string(limit_ms) +
              " ms: use a narrower query or, with FT.SEARCH and FT.AGGREGATE, a longer TIMEOUT. "
              "MULTI and scripts allow 60000 at most"};
}

void ThrowNoRights(uint8_t access) {
  throw Error{std::string("NOPERM No permissions to access a key: this needs the right to ") +
              (access == engine::kMayRead ? "read" : "write") +
              " all keys with the index's prefixes"};
}

Call::Call(engine::ExecContext& context)
    : ctx(context),
      args(context.args),
      partitions(PartitionsFor(context)),
      timeout_ms(context.config().query_timeout_ms),
      reply_begin_(context.reply.Mark()),
      began_ms_(context.partition().host()->clock().MonotonicMs()) {}

void Call::Run(engine::ExecContext& ctx, void (*handler)(Call&)) {
  Call call(ctx);
  // Also for an error: a definition may not be committed yet.
  for (engine::Partition* const partition : call.partitions) ctx.DependsOn(partition);
  engine::RunThrowingHandler<Error>(ctx, [&] { handler(call); });
}

bool Call::IsPart() const { return !ctx.HasAllKeys() && engine::UsesOtherKeys(ctx.command, args); }

Index& Call::RequireIndex(std::string_view name, std::string_view missing) const {
  Index* const index = FindIndex(name);
  if (index == nullptr) {
    throw Error{missing.empty() ? Shown(name) + ": no such index" : std::string(missing)};
  }
  CheckRights(*index->schema());
  return *index;
}

// ---- Rights

bool Call::Allows(const Schema& schema, uint8_t access, bool logs) const {
  if (ctx.caller.acl_user.empty()) return true;
  engine::CoreState& core = *ctx.partition().host()->core();
  if (!core.access().Judges(ctx.caller)) return true;
  if (core.access().users().revision() < ctx.caller.acl_revision) {
    ctx.Fail(engine::kUsersNotKnown);
  }
  return core.access().AllowsPrefixes(ctx.caller, {&ctx.command, args, ctx.db()}, schema.prefixes,
                                      access, logs ? &core.at_work() : nullptr);
}

void Call::CheckRights(const Schema& schema, uint8_t access) const {
  if (Allows(schema, access, /*logs=*/true)) return;
  ThrowNoRights(access);
}

// ---- Time

bool Call::AskForTime() const {
  if (ctx.NeedsTime(UINT64_MAX)) throw engine::StartsOver();
  return ctx.gives_way();
}

int64_t Call::LimitMs(bool gives_way) const {
  if (!gives_way) return kLongestStallMs;
  return std::min(LimitOf(timeout_ms), ctx.caller.in_transaction ? kUsualLimitMs : INT64_MAX);
}

bool Call::IsOutOfTime() const {
  const int64_t took_ms = ctx.partition().host()->clock().MonotonicMs() - began_ms_;
  return took_ms > LimitMs(ctx.gives_way()) && !ctx.caller.from_source;
}

// ---- Reading

bool Call::IsOverdue() const {
  return std::ranges::any_of(partitions, [this](engine::Partition* partition) {
    return partition->indexes().IsOverdue(*IndexIn(*partition, ctx.db(), args[1]));
  });
}

bool Call::IsPaused() const {
  return std::ranges::any_of(partitions, [this](engine::Partition* partition) {
    return partition->indexes().IsPaused(*IndexIn(*partition, ctx.db(), args[1]));
  });
}

void Call::ThrowBehind(const Index& index) const {
  if (IsPaused()) {
    if (ctx.caller.in_transaction) ctx.Fail(kBuildIsPaused);
    throw Error{std::string(kBuildIsPaused)};
  }
  if (partitions.front()->indexes().IsOnlyBehindWrites(index)) {
    if (ctx.caller.in_transaction) ctx.Fail(kBehindWrites);
    throw Error{std::string(kBehindWrites)};
  }
  if (ctx.caller.in_transaction) ctx.Fail(kStillIndexing);
  throw Error{"TRYAGAIN the index is still being built, and " +
              std::to_string(static_cast<int>(index.Progress() * 100)) + " % are done"};
}

Snapshot Call::TakeSnapshot() {
  if (const engine::Request* const script = ctx.script()) {
    for (engine::Partition* const partition : partitions) {
      data::Indexes& indexes = *partition->keyspace().Logical(ctx.db())->indexes;
      indexes.NoteScript(script->args[1], data::Indexes::Use::kSearch, indexes.Find(args[1]));
    }
  }
  Snapshot snapshot(ctx.db(), *FindIndex(args[1]));
  for (engine::Partition* const partition : partitions) {
    Index* const index = IndexIn(*partition, ctx.db(), args[1]);
    CHECK(index != nullptr);
    CatchUp(*partition, *index, &snapshot);
    snapshot.Add(partition, index);
    ctx.DependsOn(partition);
  }
  return snapshot;
}

std::optional<Snapshot> Call::Select(Selection* selection) {
  timeout_ms = selection->timeout_ms.value_or(timeout_ms);
  Snapshot taken = TakeSnapshot();
  selection->query.root = taken.Visible(std::move(selection->query.root));
  if (!IsPart()) selection->frequencies.clear();
  if (!IsPart() || !NeedsFrequencies(*selection, FindIndex(args[1])->definition)) return taken;
  auto count = [own = std::move(*selection),
                head = BeginPart(FindIndex(args[1])->definition, PartKind::kFrequencies)](
                   const Snapshot& snapshot, resp::Writer& reply, Work* work) {
    std::string part = head;
    AppendFields(&part, snapshot.FinderFor(own, work).CountFrequencies());
    reply.Bulk(part);
  };
  Answer(std::move(taken), std::move(count));
  return std::nullopt;
}

// Partition::Admit has left little to do, unless the request is a new script, or has made the work
// itself. It breaks any pins then: to wait for them here would hold up the whole partition.
void Call::CatchUp(engine::Partition& partition, Index& index, Snapshot* snapshot) {
  if (partition.indexes().IsOverdue(index) && !ctx.caller.from_source) ThrowBehind(index);
  const auto look = [&](uint64_t steps) {
    if (partition.indexes().IsPaused(index) && !ctx.caller.from_source) ThrowBehind(index);
    if (steps < kStepsAtOnce || (ctx.MayDefer() && !IsOutOfTime())) return;
    if (AskForTime()) ctx.GiveWay(steps);
    if (IsOutOfTime()) ThrowBehind(index);
  };
  Work work(look);
  const data::Database& database = *partition.keyspace().Logical(ctx.db());
  while (true) {
    bool has_cold = false;
    for (std::string& name : engine::IndexUpkeep::DueKeys(database, index, ctx.now_ms())) {
      work.Add(kStepsPerIndexedKey);
      const engine::Key key = ctx.Peek(name);
      has_cold |= key && key.object->cold();
      // Only the Redis that is followed may delete it.
      if (!key && partition.keyspace().has_source()) snapshot->Hide(std::move(name));
    }
    for (int64_t last_ms = began_ms_; index.CatchUp();) {
      // It has waited as long as it may. To go on as a long command would hold up writes.
      if (ctx.MayDefer() && index.awaited_since_ms != 0 && IsOutOfTime()) ThrowBehind(index);
      const int64_t now_ms = partition.host()->clock().MonotonicMs();
      work.Add(now_ms > std::exchange(last_ms, now_ms) ? kStepsAtOnce : kStepsPerIndexedKey);
    }
    if (!has_cold && !index.has_cold_keys()) return;
    if (!AskForTime() || IsOutOfTime()) ThrowBehind(index);
    partition.indexes().Schedule();
    ctx.Pause();
  }
}

void Call::Answer(Snapshot snapshot, Read read) {
  const auto look = [&](uint64_t steps) {
    if (steps < kStepsAtOnce) return;
    if (ctx.MayDefer()) throw Defers();
    if (AskForTime()) ctx.GiveWay(steps);
    snapshot.CheckIntact();
    if (IsOutOfTime()) ThrowTimeout(LimitMs(ctx.gives_way()), /*ran_ms=*/INT64_MAX);
  };
  try {
    Work work(look, ctx.most_reply_bytes());
    return read(snapshot, ctx.reply, &work);
  } catch (const Defers&) {
    ctx.reply.out()->resize(reply_begin_);
  }
  auto parsed = std::make_unique<Work>(Work::Never);
  parsed->Hold(ParsedBytes(args));
  const int64_t limit_ms = LimitMs(/*gives_way=*/true);
  const int64_t deadline_ms = began_ms_ + limit_ms;
  const Clock& clock = ctx.partition().host()->clock();
  auto job = [kept = std::move(snapshot), read = std::move(read), parsed = std::move(parsed),
              &clock, limit_ms, deadline_ms, most_reply_bytes = ctx.most_reply_bytes(),
              ran_ms = clock.MonotonicMs() - began_ms_](
                 resp::Writer& reply, const int64_t& took_ns,
                 absl::FunctionRef<bool()> give_way) mutable {
    const auto check = [&] {
      kept.CheckIntact();
      if (clock.MonotonicMs() > deadline_ms) ThrowTimeout(limit_ms, ran_ms + took_ns / 1'000'000);
    };
    const auto look_later = [&](uint64_t) {
      if (give_way()) check();
    };
    try {
      check();
      Work work(look_later, most_reply_bytes);
      read(kept, reply, &work);
    } catch (const Error& error) {
      std::string().swap(*reply.out());
      reply.Error(error.text);
    }
  };
  ctx.Defer(std::move(job), deadline_ms);
}

}  // namespace holdfast::search
