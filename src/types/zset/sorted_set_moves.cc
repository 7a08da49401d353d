// Moving members with their scores from one sorted set to another.
#include <absl/container/flat_hash_set.h>

#include <algorithm>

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

// Members that move, in the order of the reply. Copies, since the source changes first.
using MovedMembers = std::vector<std::pair<std::string, double>>;

// What ZMOVE and BZMOVE move.
struct MoveSelection {
  enum class By : uint8_t { kMin, kMax, kScore };
  By by = By::kMin;
  ScoreEnd from;  // kScore
  ScoreEnd to;
  uint64_t count = 1;  // at most
};

// "[COUNT count]", from args[at] to the end.
bool ParseMoveCount(ExecContext& ctx, size_t at, MoveSelection* selection) {
  if (at == ctx.args.size()) return true;
  if (at + 2 != ctx.args.size() || !EqualsIgnoreCase(ctx.args[at], "COUNT")) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  int64_t count;
  if (!ParseInt64(ctx.args[at + 1], &count) || count <= 0) {
    ctx.Error("ERR count should be greater than 0");
    return false;
  }
  selection->count = static_cast<uint64_t>(count);
  return true;
}

// "MIN" or "MAX" in args[3].
bool ParseMoveEnd(ExecContext& ctx, MoveSelection* selection) {
  const bool max = EqualsIgnoreCase(ctx.args[3], "MAX");
  selection->by = max ? MoveSelection::By::kMax : MoveSelection::By::kMin;
  if (max || EqualsIgnoreCase(ctx.args[3], "MIN")) return true;
  ctx.Error(engine::kSyntaxError);
  return false;
}

bool ParseMoveSelection(ExecContext& ctx, MoveSelection* selection) {
  if (!EqualsIgnoreCase(ctx.args[3], "BYSCORE")) {
    return ParseMoveEnd(ctx, selection) && ParseMoveCount(ctx, 4, selection);
  }
  if (ctx.args.size() < 6) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  selection->by = MoveSelection::By::kScore;
  selection->count = UINT64_MAX;
  return ParseMoveCount(ctx, 6, selection) &&
         ParseScoreEnds(ctx, 4, 5, &selection->from, &selection->to);
}

MovedMembers Select(const SortedSetObject& set, const MoveSelection& selection) {
  const bool max = selection.by == MoveSelection::By::kMax;
  Ranks ranks{0, set.size()};
  if (selection.by == MoveSelection::By::kScore) {
    ranks = RanksOfScores(set, selection.from, selection.to);
  }
  const uint64_t count = std::min(selection.count, ranks.size());
  ranks = max ? Ranks{ranks.end - count, ranks.end} : Ranks{ranks.first, ranks.first + count};
  MovedMembers members;
  members.reserve(count);
  WalkRanks(set, ranks, max, [&members](const SortedSetObject::Member& member) {
    members.emplace_back(member.name, member.score);
  });
  return members;
}

std::string_view TakeEvent(const MoveSelection& selection) {
  switch (selection.by) {
    case MoveSelection::By::kMin:
      return "zpopmin";
    case MoveSelection::By::kMax:
      return "zpopmax";
    case MoveSelection::By::kScore:
      return "zremrangebyscore";
  }
  return {};
}

// Moves and replies the members, which the source has. `event`: what clients hear of the source.
void MoveScored(ExecContext& ctx, Key* source, Key* target, const MovedMembers& members,
                std::string_view event) {
  if (members.empty()) {
    ctx.reply.NullArray();
    return;
  }
  SortedSetChange takes(ctx, source);
  for (const auto& [member, score] : members) takes.Delete(member);
  takes.Emit(event);
  SortedSetChange gives(ctx, target);
  for (const auto& [member, score] : members) {
    const std::optional<double> old = gives.Score(member);
    if (old != score) gives.Put(member, score, !old.has_value());
  }
  gives.Emit("zadd");
  ctx.reply.Array(members.size());
  for (const auto& [member, score] : members) {
    ctx.reply.Array(2);
    ctx.reply.Bulk(member);
    ctx.reply.Double(score);
  }
}

// The sorted sets args[1] and args[2], of which the second may be missing. False, with the reply
// written, when there is nothing to move or one of them is something else.
bool FindMoveKeys(ExecContext& ctx, Key* source, Key* target) {
  *source = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(*source, ObjectType::kSortedSet)) return false;
  if (!*source || ctx.args[1] == ctx.args[2]) {
    ctx.reply.NullArray();
    return false;
  }
  *target = ctx.FindForWrite(ctx.args[2]);
  return ctx.IsOrMissing(*target, ObjectType::kSortedSet);
}

void MoveSelected(ExecContext& ctx, const MoveSelection& selection) {
  Key source;
  Key target;
  if (!FindMoveKeys(ctx, &source, &target)) return;
  MoveScored(ctx, &source, &target, Select(*SortedSetAt(source), selection), TakeEvent(selection));
}

// What ZMOVEMEMBER moves.
struct NamedMembers {
  bool nx = false;  // only those that the destination lacks
  bool xx = false;  // only those that it has
  engine::Args names;
};

// "MEMBERS num-members member [member ...]" from args[*at] on; *at becomes the last of them.
bool ParseMembersBlock(ExecContext& ctx, size_t* at, engine::Args* names) {
  int64_t count;
  if (!names->empty() || *at + 1 == ctx.args.size()) {
    ctx.Error(engine::kSyntaxError);
  } else if (!ParseInt64(ctx.args[*at + 1], &count) || count <= 0) {
    ctx.Error("ERR Number of members must be a positive integer");
  } else if (static_cast<uint64_t>(count) > ctx.args.size() - *at - 2) {
    ctx.Error("ERR The `num-members` parameter must match the number of arguments");
  } else {
    *names = ctx.args.subspan(*at + 2, static_cast<size_t>(count));
    *at += 1 + names->size();
    return true;
  }
  return false;
}

bool ParseNamedMembers(ExecContext& ctx, NamedMembers* named) {
  for (size_t i = 3; i < ctx.args.size(); ++i) {
    if (EqualsIgnoreCase(ctx.args[i], "NX")) {
      named->nx = true;
    } else if (EqualsIgnoreCase(ctx.args[i], "XX")) {
      named->xx = true;
    } else if (!EqualsIgnoreCase(ctx.args[i], "MEMBERS")) {
      ctx.Error(engine::kSyntaxError);
      return false;
    } else if (!ParseMembersBlock(ctx, &i, &named->names)) {
      return false;
    }
  }
  if (named->names.empty()) {
    ctx.Error("ERR Mandatory argument MEMBERS is missing");
  } else if (named->nx && named->xx) {
    ctx.Error("ERR XX and NX options at the same time are not compatible");
  } else {
    return true;
  }
  return false;
}

void Zmove(ExecContext& ctx) {
  MoveSelection selection;
  if (ParseMoveSelection(ctx, &selection)) MoveSelected(ctx, selection);
}

void Bzmove(ExecContext& ctx) {
  MoveSelection selection;
  int64_t timeout_ms;
  if (!ParseMoveEnd(ctx, &selection) || !ParseMoveCount(ctx, 5, &selection) ||
      !ParseTimeoutSeconds(ctx, 4, &timeout_ms)) {
    return;
  }
  const FirstKey source = FindFirst(ctx, 1, 2, ObjectType::kSortedSet);
  if (source.found == FirstKey::Found::kReplied) return;
  if (source.found == FirstKey::Found::kYes || ctx.args[1] == ctx.args[2]) {
    MoveSelected(ctx, selection);
  } else {
    WaitForKeys(ctx, 1, 2, timeout_ms, source);
  }
}

void Zmovemember(ExecContext& ctx) {
  NamedMembers named;
  if (!ParseNamedMembers(ctx, &named)) return;
  Key source;
  Key target;
  if (!FindMoveKeys(ctx, &source, &target)) return;
  MovedMembers members;
  absl::flat_hash_set<std::string_view> seen;
  for (const std::string_view name : named.names) {
    const std::optional<double> score = SortedSetAt(source)->Score(name);
    if (!score.has_value() || !seen.insert(name).second) continue;
    const bool is_there = target && SortedSetAt(target)->Score(name).has_value();
    if (is_there ? !named.nx : !named.xx) members.emplace_back(name, *score);
  }
  MoveScored(ctx, &source, &target, members, "zrem");
}

constexpr Row kSortedSetMoveRows[] = {
    Row("zmove", Zmove, -4, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "8.12.0",
        "source destination <MIN | MAX | BYSCORE score-min score-max> [COUNT count]",
        "Moves the bottom or top members, or those between two scores, to another sorted set",
        "O(M log N) for M of N members")
        .MoreKeys(KeyAt(2, kKeyRw | kKeyUpdate)),
    Row("bzmove", Bzmove, -5, kWrite | kDenyOom | kBlocking,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "8.12.0",
        "source destination <MIN | MAX> timeout [COUNT count]",
        "Does ZMOVE, and waits while the source is empty", "O(count * log N) for sets of N members")
        .MoreKeys(KeyAt(2, kKeyRw | kKeyUpdate))
        .Timeout(SecondsAt<4>),
    Row("zmovemember", Zmovemember, -6, kWrite | kDenyOom,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "8.12.0",
        "source destination [NX | XX] MEMBERS num-members member [member ...]",
        "Moves the named members to another sorted set", "O(M log N) for M of N members")
        .MoreKeys(KeyAt(2, kKeyRw | kKeyUpdate)),
};

}  // namespace

Rows SortedSetMoveRows() { return kSortedSetMoveRows; }

}  // namespace holdfast::commands
