// Taking members from the ends of sorted sets. With DUE, scores are times: a member can be taken
// from that moment on, and who waits for it is woken then (partition/wait/blocking.h).
//
// With LEASE a due member stays, and its score becomes the end of the lease. That score is the
// worker's ticket for IFSCORE. A due score is at most now, so each lease has a higher ticket than
// the score before it, whatever the clocks do.
#include <algorithm>
#include <cmath>

#include "base/numbers.h"
#include "types/blocking.h"
#include "types/options.h"
#include "types/rows.h"
#include "types/zset/sorted_sets.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using data::SortedSetObject;
using engine::ExecContext;
using engine::Key;

using PoppedMember = std::pair<std::string, double>;

enum class ZEnd : uint8_t { kMin, kMax };

// Takes up to `count` members from an end, which is the order of the answer. REQUIRES: the key is a
// sorted set.
std::vector<PoppedMember> PopScored(ExecContext& ctx, Key* key, ZEnd end, uint64_t count) {
  std::vector<PoppedMember> popped;
  const SortedSetObject& set = *SortedSetAt(*key);
  count = std::min(count, set.size());
  if (count == 0) return popped;
  popped.reserve(count);
  data::ElementChanges changes;
  set.Walk(end == ZEnd::kMin ? 0 : set.size() - 1, end == ZEnd::kMax,
           [&](const SortedSetObject::Member& member) {
             popped.emplace_back(member.name, member.score);
             changes.Delete(member.name);
             return popped.size() < count;
           });
  const std::string_view event = end == ZEnd::kMin ? "zpopmin" : "zpopmax";
  if (count == set.size()) {
    ctx.Notify(*key, engine::kSortedSetEvents, event);
    DeleteKey(ctx, key);
  } else {
    ctx.Change(key, ObjectType::kSortedSet, changes, data::EncodeCount(set.size() - count));
    ctx.Notify(*key, engine::kSortedSetEvents, event);
  }
  return popped;
}

// Gives the first `count` members the score `ticket`. REQUIRES: the key is a sorted set with at
// least so many.
std::vector<PoppedMember> LeaseFirst(ExecContext& ctx, Key* key, uint64_t count, double ticket) {
  std::vector<PoppedMember> leased;
  leased.reserve(count);
  WalkRanks(*SortedSetAt(*key), {0, count}, /*reverse=*/false,
            [&](const SortedSetObject::Member& member) {
              CHECK(member.score < ticket);
              leased.emplace_back(member.name, ticket);
            });
  SortedSetChange change(ctx, key);
  for (const auto& [member, score] : leased) change.Put(member, score, /*is_new=*/false);
  change.Emit("zadd");
  return leased;
}

void PopMembers(ExecContext& ctx, ZEnd end) {
  if (ctx.args.size() > 3) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  int64_t count = 1;
  const bool has_count = ctx.args.size() == 3;
  if (has_count && (!ParseInt64(ctx.args[2], &count) || count < 0)) {
    ctx.Error("ERR value is out of range, must be positive");
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSortedSet)) return;
  std::vector<PoppedMember> members;
  if (key) members = PopScored(ctx, &key, end, static_cast<uint64_t>(count));
  // Without a count the reply is flat in RESP3, too.
  has_count ? ctx.reply.Pairs(members.size()) : ctx.reply.Array(members.size() * 2);
  for (const auto& [member, score] : members) {
    if (has_count) ctx.reply.Pair();
    ctx.reply.Bulk(member);
    ctx.reply.Double(score);
  }
}

// When a member with this score is due, for Wait::Due. A part of a millisecond counts as a whole.
int64_t DueAt(double score) {
  constexpr double kNever = 1e15;  // in the year 33658
  if (score >= kNever) return 0;
  return static_cast<int64_t>(std::ceil(std::max(score, 1.0)));
}

// "numkeys key [key ...] <MIN | MAX> [COUNT count] [DUE [LEASE milliseconds]]" from args[at] on.
// False with the error replied.
bool ParseScoredPop(ExecContext& ctx, size_t at, PopFromKeys* options) {
  if (!ParsePopFromKeys(ctx, at, "MIN", "MAX", options, /*takes_due=*/true)) return false;
  if (options->due && options->from_back) {
    ctx.Error("ERR DUE needs MIN: scores are times then, and what is due first is taken first");
    return false;
  }
  return true;
}

// The first key that has something to take. `due`: when the first members of those before it, which
// have nothing yet, are due.
FirstKey FindToPop(ExecContext& ctx, const PopFromKeys& options,
                   std::vector<engine::Wait::Due>* due) {
  const bool is_new =
      ctx.command.has(engine::kBlocking) && !ctx.caller.in_transaction && !ctx.caller.retry;
  const auto has = [&ctx, &options, due, is_new](const Key& key) {
    if (!options.due) return true;
    double first = 0;
    SortedSetAt(key)->Walk(0, false, [&first](const SortedSetObject::Member& member) {
      first = member.score;
      return false;
    });
    due->push_back({key.hashed.key, DueAt(first)});
    if (first > static_cast<double>(ctx.now_ms())) return false;
    // Who has waited for it comes first.
    return !is_new || !ctx.IsDueToOthers(key);
  };
  return FindFirst(ctx, options.first, options.end_at, ObjectType::kSortedSet, has);
}

// Pops or leases from the key that was found, and replies its name with the members. REQUIRES:
// first->found is kYes.
void PopFound(ExecContext& ctx, const PopFromKeys& options, FirstKey* first) {
  const ZEnd end = options.from_back ? ZEnd::kMax : ZEnd::kMin;
  uint64_t count = options.count;
  if (options.due) {
    const auto now_ms = static_cast<double>(ctx.now_ms());
    const auto is_due = [now_ms](const auto& member) { return member.score <= now_ms; };
    count = std::min(count, SortedSetAt(first->key)->CountBefore(is_due));
  }
  const auto ticket = static_cast<double>(ctx.now_ms() + options.lease_ms);
  const auto members = options.lease_ms > 0 ? LeaseFirst(ctx, &first->key, count, ticket)
                                            : PopScored(ctx, &first->key, end, count);
  ctx.reply.Array(2);
  ctx.reply.Bulk(ctx.args[first->at]);
  ctx.reply.Array(members.size());
  for (const auto& [member, score] : members) {
    ctx.reply.Array(2);
    ctx.reply.Bulk(member);
    ctx.reply.Double(score);
  }
}

// BZPOPMIN and BZPOPMAX.
void PopMemberOrWait(ExecContext& ctx, ZEnd end) {
  const size_t timeout_at = ctx.args.size() - 1;
  int64_t timeout_ms;
  if (!ParseTimeoutSeconds(ctx, timeout_at, &timeout_ms)) return;
  FirstKey first = FindFirst(ctx, 1, timeout_at, ObjectType::kSortedSet);
  if (first.found == FirstKey::Found::kNo) WaitForKeys(ctx, 1, timeout_at, timeout_ms, first);
  if (first.found != FirstKey::Found::kYes) return;
  const auto members = PopScored(ctx, &first.key, end, 1);
  ctx.reply.Array(3);
  ctx.reply.Bulk(ctx.args[first.at]);
  ctx.reply.Bulk(members[0].first);
  ctx.reply.Double(members[0].second);
}

void Zpopmin(ExecContext& ctx) { PopMembers(ctx, ZEnd::kMin); }
void Zpopmax(ExecContext& ctx) { PopMembers(ctx, ZEnd::kMax); }

void Bzpopmin(ExecContext& ctx) { PopMemberOrWait(ctx, ZEnd::kMin); }
void Bzpopmax(ExecContext& ctx) { PopMemberOrWait(ctx, ZEnd::kMax); }

void Zmpop(ExecContext& ctx) {
  PopFromKeys options;
  if (!ParseScoredPop(ctx, 1, &options)) return;
  std::vector<engine::Wait::Due> due;
  FirstKey first = FindToPop(ctx, options, &due);
  if (first.found == FirstKey::Found::kYes) PopFound(ctx, options, &first);
  if (first.found == FirstKey::Found::kNo) ctx.reply.NullArray();
}

void Bzmpop(ExecContext& ctx) {
  PopFromKeys options;
  int64_t timeout_ms;
  if (!ParseScoredPop(ctx, 2, &options) || !ParseTimeoutSeconds(ctx, 1, &timeout_ms)) {
    return;
  }
  engine::Wait wait;
  if (options.due) wait.in_line = engine::InLine::kWhenDue;
  FirstKey first = FindToPop(ctx, options, &wait.due);
  if (first.found == FirstKey::Found::kYes) PopFound(ctx, options, &first);
  if (first.found == FirstKey::Found::kNo) {
    WaitForKeys(ctx, options.first, options.end_at, timeout_ms, first, std::move(wait));
  }
}

void Ifscore(ExecContext& ctx) {
  double expected;
  if (!ParseDouble(ctx.args[3], &expected)) return ctx.Error(engine::kNotFloat);
  // EXEC has asked before it ran anything, and what it does counts as done then.
  if (ctx.caller.guards_asked) return ctx.reply.Ok();
  const SortedSetObject* set;
  if (!FindSortedSet(ctx, ctx.args[1], &set)) return;
  if (set == nullptr || set->Score(ctx.args[2]) != expected) return ErrorChanged(ctx, ctx.args[1]);
  ctx.reply.Ok();
}

constexpr Row kSortedSetPopRows[] = {
    Row("zpopmin", Zpopmin, -2, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "5.0.0",
        "key [count]", "Takes members from the bottom of a sorted set",
        "O(M log N) for M of N members")
        .Elements(ElementUse::kCountedEnd),
    Row("zpopmax", Zpopmax, -2, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "5.0.0",
        "key [count]", "Takes members from the top of a sorted set",
        "O(M log N) for M of N members")
        .Elements(ElementUse::kCountedEnd),
    Row("bzpopmin", Bzpopmin, -3, kWrite | kFast | kBlocking,
        KeysFrom(1, -2, 1, kKeyRw | kKeyAccess | kKeyDelete), "5.0.0", "key [key ...] timeout",
        "Takes the bottom member of the first sorted set that has one, or waits",
        "O(K + log N) for K sets of N members")
        .Elements(ElementUse::kEnd)
        .Timeout(SecondsAt<-1>),
    Row("bzpopmax", Bzpopmax, -3, kWrite | kFast | kBlocking,
        KeysFrom(1, -2, 1, kKeyRw | kKeyAccess | kKeyDelete), "5.0.0", "key [key ...] timeout",
        "Takes the top member of the first sorted set that has one, or waits",
        "O(K + log N) for K sets of N members")
        .Elements(ElementUse::kEnd)
        .Timeout(SecondsAt<-1>),
    Row("zmpop", Zmpop, -4, kWrite | kMovableKeys,
        CountedKeys(1, 1, kKeyRw | kKeyAccess | kKeyDelete), "7.0.0",
        "numkeys key [key ...] <MIN | MAX> [COUNT count] [DUE [LEASE milliseconds]]",
        "Takes bottom, top or due members from the first sorted set that has any, or leases them",
        "O(K + count * log N) for K sets of N members")
        .Elements(ElementUse::kCountedEnd),
    Row("bzmpop", Bzmpop, -5, kWrite | kBlocking | kMovableKeys,
        CountedKeys(2, 1, kKeyRw | kKeyAccess | kKeyDelete), "7.0.0",
        "timeout numkeys key [key ...] <MIN | MAX> [COUNT count] [DUE [LEASE milliseconds]]",
        "Does ZMPOP, and waits until there is a member to take",
        "O(K + count * log N) for K sets of N members")
        .Elements(ElementUse::kCountedEnd)
        .Timeout(SecondsAt<1>),
    Row("ifscore", Ifscore, 4, kReadonly | kFast | kGuard, KeyAt(1, kKeyRo | kKeyAccess), "0.5.0",
        "key member score", "Makes a transaction do nothing unless a member has this score", "O(1)")
        .Traits(kGuardsJob)
        .Elements(ElementUse::kNamed),
};

}  // namespace

Rows SortedSetPopRows() { return kSortedSetPopRows; }

}  // namespace holdfast::commands
