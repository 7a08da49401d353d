// Sets.
#include <absl/container/flat_hash_set.h>
#include <absl/functional/function_ref.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/numbers.h"
#include "base/text_arena.h"
#include "data/objects/hyperloglog.h"
#include "data/objects/set_object.h"
#include "partition/partition.h"
#include "types/counted_change.h"
#include "types/options.h"
#include "types/random_picks.h"
#include "types/rows.h"
#include "types/subtrahends.h"
#include "types/whole_collection.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using data::SetObject;
using engine::ExecContext;
using engine::Key;

// REQUIRES: the key is a set, or missing: then there is none.
const SetObject* SetAt(const Key& key) {
  return key ? static_cast<const SetObject*>(key.object->collection()) : nullptr;
}

// The set that the command reads; false, with WRONGTYPE replied, when the key is something else.
bool FindSet(ExecContext& ctx, std::string_view name, const SetObject** set) {
  const Key key = ctx.FindForRead(name);
  if (!ctx.IsOrMissing(key, ObjectType::kSet)) return false;
  *set = SetAt(key);
  return true;
}

enum class SetOperation : uint8_t { kUnion, kIntersection, kDifference };

uint64_t MembersOf(const std::vector<const SetObject*>& sets) {
  uint64_t members = 0;
  for (const SetObject* set : sets) members += set == nullptr ? 0 : set->size();
  return members;
}

// For ExecContext::NeedsTime.
uint64_t WorkOf(SetOperation operation, const std::vector<const SetObject*>& sets) {
  const bool subtracts = operation == SetOperation::kDifference && sets[0] != nullptr;
  return MembersOf(sets) + (subtracts ? sets[0]->size() * sets.size() : 0);
}

// Each set once: naming it again changes neither a union nor an intersection.
std::vector<const SetObject*> EachOnce(const std::vector<const SetObject*>& sets) {
  absl::flat_hash_set<const SetObject*> seen;
  std::vector<const SetObject*> once;
  for (const SetObject* set : sets) {
    if (seen.insert(set).second) once.push_back(set);
  }
  return once;
}

// What a command finds: copies of members.
struct FoundMembers {
  std::vector<std::string_view> members;
  TextArena texts;

  void Add(std::string_view member) { members.push_back(texts.Add(member)); }
};

// Visits members that are in all of the sets, until `visit` returns false; null stands for an empty
// one.
void VisitCommon(ExecContext& ctx, const std::vector<const SetObject*>& named,
                 absl::FunctionRef<bool(std::string_view member)> visit) {
  std::vector<const SetObject*> sets = EachOnce(named);
  if (std::find(sets.begin(), sets.end(), nullptr) != sets.end()) return;
  // Starts with the smallest set: only its members can be in the result.
  std::sort(sets.begin(), sets.end(),
            [](const SetObject* a, const SetObject* b) { return a->size() < b->size(); });
  bool more = true;
  sets[0]->ForEach([&](std::string_view member, std::string_view) {
    if (!more) return;
    for (size_t i = 1; i < sets.size(); ++i) {
      ctx.GiveWay();
      if (!sets[i]->Contains(member)) return;
    }
    more = visit(member);
  });
}

// `limit`: that many are enough; 0: all.
FoundMembers Unite(ExecContext& ctx, const std::vector<const SetObject*>& named,
                   uint64_t limit = 0) {
  const std::vector<const SetObject*> sets = EachOnce(named);
  FoundMembers found;
  absl::flat_hash_set<std::string_view> all;
  all.reserve(MembersOf(sets));  // growing would take long at once
  for (const SetObject* set : sets) {
    if (set == nullptr) continue;
    set->ForEach([&](std::string_view member, std::string_view) {
      if (limit != 0 && all.size() == limit) return;
      ctx.GiveWay();
      if (all.contains(member)) return;
      found.Add(member);
      all.insert(found.members.back());
    });
  }
  return found;
}

// Visits members that only the first set has, until `visit` returns false.
void VisitRest(ExecContext& ctx, const std::vector<const SetObject*>& sets,
               absl::FunctionRef<bool(std::string_view member)> visit) {
  if (sets[0] == nullptr) return;
  const Subtrahends others(ctx, {sets.begin() + 1, sets.end()}, sets[0]->size());
  bool more = true;
  sets[0]->ForEach([&](std::string_view member, std::string_view) {
    if (more && !others.Contain(member)) more = visit(member);
  });
}

// The sets args[first], …, args[end - 1]; false, with WRONGTYPE replied, when one is something
// else.
bool FindSets(ExecContext& ctx, size_t first, size_t end, std::vector<const SetObject*>* sets) {
  for (size_t i = first; i < end; ++i) {
    const SetObject* set;
    if (!FindSet(ctx, ctx.args[i], &set)) return false;
    sets->push_back(set);
  }
  return true;
}

FoundMembers Combine(ExecContext& ctx, SetOperation operation,
                     const std::vector<const SetObject*>& sets) {
  if (operation == SetOperation::kUnion) return Unite(ctx, sets);
  FoundMembers found;
  const auto add = [&found](std::string_view member) {
    found.Add(member);
    return true;
  };
  if (operation == SetOperation::kIntersection) {
    VisitCommon(ctx, sets, add);
  } else {
    VisitRest(ctx, sets, add);
  }
  return found;
}

std::string_view StoreEvent(SetOperation operation) {
  switch (operation) {
    case SetOperation::kUnion:
      return "sunionstore";
    case SetOperation::kIntersection:
      return "sinterstore";
    case SetOperation::kDifference:
      return "sdiffstore";
  }
  return {};
}

void ReplyCombined(ExecContext& ctx, SetOperation operation) {
  std::vector<const SetObject*> sets;
  if (!FindSets(ctx, 1, ctx.args.size(), &sets) || ctx.NeedsTime(WorkOf(operation, sets))) return;
  const FoundMembers found = Combine(ctx, operation, sets);
  ctx.reply.Set(found.members.size());
  for (const std::string_view member : found.members) {
    ctx.GiveWay();
    ctx.reply.Bulk(member);
  }
}

// The times of members that are made of these sets: the first one that any of them has for it. What
// only the first set has keeps its own.
class CombinedExpiries {
 public:
  CombinedExpiries(SetOperation operation, const std::vector<const SetObject*>& sets) {
    for (const SetObject* set : EachOnce(sets)) {
      if (set != nullptr && set->expiries() != nullptr) sets_.push_back(set);
      if (operation == SetOperation::kDifference) break;
    }
  }

  // 0: it doesn't expire.
  int64_t Of(std::string_view member) const {
    int64_t first_ms = 0;
    for (const SetObject* set : sets_) {
      const int64_t at_ms = set->ExpiryOf(member);
      if (at_ms != 0 && (first_ms == 0 || at_ms < first_ms)) first_ms = at_ms;
    }
    return first_ms;
  }

 private:
  std::vector<const SetObject*> sets_;  // those with members that expire
};

void StoreCombined(ExecContext& ctx, SetOperation operation) {
  std::vector<const SetObject*> sets;
  if (!FindSets(ctx, 2, ctx.args.size(), &sets) || ctx.NeedsTime(WorkOf(operation, sets))) return;
  const FoundMembers found = Combine(ctx, operation, sets);
  size_t bytes = 0;
  for (const std::string_view member : found.members) bytes += member.size();
  WholeCollection result(ctx, ObjectType::kSet, found.members.size(), bytes);
  const CombinedExpiries expiries(operation, sets);
  for (const std::string_view member : found.members) {
    result.Put(member, {});
    if (const int64_t at_ms = expiries.Of(member); at_ms != 0) result.SetExpiry(member, at_ms);
  }
  // Deleted only here, since the target may be one of the sources.
  Key target = ctx.FindForWrite(ctx.args[1]);
  if (!MayBeReplaced(ctx, target)) return;
  if (found.members.empty()) {
    if (target) DeleteKey(ctx, &target);
  } else {
    const std::optional<ObjectType> before = TypeOf(target);
    if (target) ctx.Delete(&target);
    result.Store(&target);
    NotifyOverwritten(ctx, target, before, ObjectType::kSet);
    ctx.Notify(target, engine::kSetEvents, StoreEvent(operation));
  }
  ctx.reply.Integer(static_cast<int64_t>(found.members.size()));
}

void PickMembers(ExecContext& ctx, const SetObject& set, int64_t count,
                 absl::FunctionRef<void(const std::string& member)> take) {
  PickRandom<std::string>(
      ctx, count, set.size(), [&] { return set.Random(ctx.partition().rng()); },
      [&](auto visit) {
        set.ForEach([&](std::string_view member, std::string_view) { visit(std::string(member)); });
      },
      take);
}

// The member is in the set afterwards, and expires then; 0: never.
void GiveMember(ExecContext& ctx, Key* key, std::string_view member, int64_t expire_at_ms) {
  CountedChange change(ctx, key, ObjectType::kSet);
  const bool is_new = !change.IsThere(member);
  if (is_new) change.Put(member, {});
  if (change.ExpiryOf(member) != expire_at_ms) change.SetExpiry(member, expire_at_ms);
  change.Emit(is_new ? "sadd" : expire_at_ms != 0 ? "sexpire" : "spersist");
  if (is_new && expire_at_ms != 0) {
    ctx.Notify(*key, engine::kSetEvents, "sexpire", change.elements());
  }
}

void Sadd(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSet)) return;
  CountedChange change(ctx, &key, ObjectType::kSet);
  int64_t added = 0;
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (key && SetAt(key)->Contains(ctx.args[i])) continue;
    added += change.Put(ctx.args[i], {}) ? 1 : 0;
  }
  change.Emit("sadd");
  ctx.reply.Integer(added);
}

void Srem(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSet)) return;
  CountedChange change(ctx, &key, ObjectType::kSet);
  int64_t removed = 0;
  for (size_t i = 2; i < ctx.args.size(); ++i) removed += change.Delete(ctx.args[i]) ? 1 : 0;
  change.Emit("srem");
  ctx.reply.Integer(removed);
}

void Smove(ExecContext& ctx) {
  Key source = ctx.FindForWrite(ctx.args[1]);
  Key target = ctx.FindForWrite(ctx.args[2]);
  if (!source) {
    ctx.reply.Integer(0);
    return;
  }
  if (!ctx.IsOrMissing(source, ObjectType::kSet) || !ctx.IsOrMissing(target, ObjectType::kSet)) {
    return;
  }
  const bool is_there = SetAt(source)->Contains(ctx.args[3]);
  if (is_there && ctx.args[1] != ctx.args[2]) {
    const int64_t expire_at_ms = SetAt(source)->ExpiryOf(ctx.args[3]);
    CountedChange takes(ctx, &source, ObjectType::kSet);
    takes.Delete(ctx.args[3]);
    takes.Emit("srem");
    GiveMember(ctx, &target, ctx.args[3], expire_at_ms);
  }
  ctx.reply.Integer(is_there ? 1 : 0);
}

void Scard(ExecContext& ctx) {
  const SetObject* set;
  if (!FindSet(ctx, ctx.args[1], &set)) return;
  ctx.reply.Integer(set != nullptr ? static_cast<int64_t>(set->size() + ctx.AbsentElements()) : 0);
}

void Sismember(ExecContext& ctx) {
  const SetObject* set;
  if (!FindSet(ctx, ctx.args[1], &set)) return;
  ctx.reply.Integer(set != nullptr && set->Contains(ctx.args[2]) ? 1 : 0);
}

void Smismember(ExecContext& ctx) {
  const SetObject* set;
  if (!FindSet(ctx, ctx.args[1], &set) || ctx.NeedsTime(ctx.args.size())) return;
  ctx.reply.Array(ctx.args.size() - 2);
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    ctx.GiveWay();
    ctx.reply.Integer(set != nullptr && set->Contains(ctx.args[i]) ? 1 : 0);
  }
}

void Smembers(ExecContext& ctx) {
  const SetObject* set;
  if (!FindSet(ctx, ctx.args[1], &set)) return;
  if (set != nullptr && ctx.NeedsTime(set->size())) return;
  ctx.reply.Set(set != nullptr ? set->size() : 0);
  if (set == nullptr) return;
  set->ForEach([&ctx](std::string_view member, std::string_view) {
    ctx.GiveWay();
    ctx.reply.Bulk(member);
  });
}

void Sscan(ExecContext& ctx) {
  uint64_t cursor;
  if (!ParseCursor(ctx, 2, &cursor)) return;
  const SetObject* set;
  if (!FindSet(ctx, ctx.args[1], &set)) return;
  ScanOptions options;
  if (set != nullptr && !ParseScanOptions(ctx, 3, /*has_type=*/false, &options)) return;
  const auto count = static_cast<uint64_t>(options.count);
  if (set != nullptr && ctx.NeedsTime(std::min(count, set->size()))) return;
  std::vector<std::string> members;
  cursor = set == nullptr ? 0 : set->Scan(cursor, count, [&](std::string_view member) {
    ctx.GiveWay();
    if (Matches(options.pattern, member)) {
      members.emplace_back(member);
    }
  });
  ctx.reply.Array(2);
  ctx.reply.Bulk(std::to_string(cursor));
  ctx.reply.Array(members.size());
  for (const std::string& member : members) {
    ctx.GiveWay();
    ctx.reply.Bulk(member);
  }
}

void Spop(ExecContext& ctx) {
  int64_t count = 1;
  const bool has_count = ctx.args.size() == 3;
  if (ctx.args.size() > 3) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (has_count && (!ParseInt64(ctx.args[2], &count) || count < 0)) {
    ctx.Error("ERR value is out of range, must be positive");
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSet)) return;
  std::vector<std::string> members;
  if (key) {
    if (ctx.NeedsTime(WorkOfPicks(count, SetAt(key)->size()))) return;
    PickMembers(ctx, *SetAt(key), count,
                [&](const std::string& member) { members.push_back(member); });
    CountedChange change(ctx, &key, ObjectType::kSet);
    for (const std::string& member : members) {
      ctx.GiveWay();
      change.Delete(member);
    }
    change.Emit("spop");
  }
  if (has_count) ctx.reply.Set(members.size());
  if (!has_count && members.empty()) ctx.reply.Null();
  for (const std::string& member : members) ctx.reply.Bulk(member);
}

void Srandmember(ExecContext& ctx) {
  const SetObject* set;
  if (ctx.args.size() == 2) {
    if (!FindSet(ctx, ctx.args[1], &set)) return;
    if (set == nullptr) {
      ctx.reply.Null();
    } else {
      ctx.reply.Bulk(set->Random(ctx.partition().rng()));
    }
    return;
  }
  int64_t count;
  if (ctx.args.size() > 3) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (!ParseRandomCount(ctx, &count)) return;
  if (!FindSet(ctx, ctx.args[1], &set)) return;
  if (set == nullptr) return ctx.reply.Array(0);
  if (ctx.NeedsTime(WorkOfPicks(count, set->size()))) return;
  ctx.reply.Array(PicksOf(count, set->size()));
  PickMembers(ctx, *set, count, [&](const std::string& member) { ctx.reply.Bulk(member); });
}

void Sinter(ExecContext& ctx) { ReplyCombined(ctx, SetOperation::kIntersection); }
void Sunion(ExecContext& ctx) { ReplyCombined(ctx, SetOperation::kUnion); }
void Sdiff(ExecContext& ctx) { ReplyCombined(ctx, SetOperation::kDifference); }
void Sinterstore(ExecContext& ctx) { StoreCombined(ctx, SetOperation::kIntersection); }
void Sunionstore(ExecContext& ctx) { StoreCombined(ctx, SetOperation::kUnion); }
void Sdiffstore(ExecContext& ctx) { StoreCombined(ctx, SetOperation::kDifference); }

// What SUNIONCARD … APPROX replies: wrong by 0.81 % as a rule.
int64_t EstimateUnion(ExecContext& ctx, const std::vector<const SetObject*>& sets) {
  data::HllRegisters registers{};
  for (const SetObject* set : sets) {
    if (set == nullptr) continue;
    set->ForEach([&](std::string_view member, std::string_view) {
      ctx.GiveWay();
      const data::HllUpdate update = data::HllUpdateOf(member);
      registers[update.index] = std::max(registers[update.index], update.rank);
    });
  }
  return static_cast<int64_t>(data::EstimateHll(registers));
}

int64_t CountCombined(ExecContext& ctx, SetOperation operation,
                      const std::vector<const SetObject*>& sets, int64_t limit) {
  if (operation == SetOperation::kUnion) {
    return static_cast<int64_t>(Unite(ctx, sets, static_cast<uint64_t>(limit)).members.size());
  }
  int64_t found = 0;
  const auto count = [&found, limit](std::string_view) { return ++found != limit; };
  if (operation == SetOperation::kIntersection) {
    VisitCommon(ctx, sets, count);
  } else {
    VisitRest(ctx, sets, count);
  }
  return found;
}

// SINTERCARD, SUNIONCARD and SDIFFCARD.
void ReplyCount(ExecContext& ctx, SetOperation operation) {
  int64_t count;
  if (!ParseInt64(ctx.args[1], &count) || count <= 0) {
    ctx.Error("ERR numkeys should be greater than 0");
    return;
  }
  if (static_cast<uint64_t>(count) > ctx.args.size() - 2) {
    ctx.Error("ERR Number of keys can't be greater than number of args");
    return;
  }
  const size_t end = 2 + static_cast<size_t>(count);
  int64_t limit = 0;
  bool approximate = false;
  for (size_t i = end; i < ctx.args.size(); ++i) {
    if (operation == SetOperation::kUnion && EqualsIgnoreCase(ctx.args[i], "APPROX")) {
      approximate = true;
      continue;
    }
    if (!EqualsIgnoreCase(ctx.args[i], "LIMIT") || i + 1 >= ctx.args.size()) {
      ctx.Error(engine::kSyntaxError);
      return;
    }
    if (!ParseInt64(ctx.args[++i], &limit) || limit < 0) {
      ctx.Error("ERR LIMIT can't be negative");
      return;
    }
  }
  std::vector<const SetObject*> sets;
  if (!FindSets(ctx, 2, end, &sets) || ctx.NeedsTime(WorkOf(operation, sets))) return;
  if (!approximate) return ctx.reply.Integer(CountCombined(ctx, operation, sets, limit));
  const int64_t estimate = EstimateUnion(ctx, sets);
  ctx.reply.Integer(limit == 0 ? estimate : std::min(estimate, limit));
}

void Sintercard(ExecContext& ctx) { ReplyCount(ctx, SetOperation::kIntersection); }
void Sunioncard(ExecContext& ctx) { ReplyCount(ctx, SetOperation::kUnion); }
void Sdiffcard(ExecContext& ctx) { ReplyCount(ctx, SetOperation::kDifference); }

constexpr Row kSetRows[] = {
    Row("sadd", Sadd, -3, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyInsert), "1.0.0",
        "key member [member ...]", "Puts members into a set, and counts the new ones",
        "O(N) for N members given")
        .Elements(ElementUse::kNamed),
    Row("srem", Srem, -3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyDelete), "1.0.0",
        "key member [member ...]", "Takes the named members out of a set",
        "O(N) for N members given")
        .Elements(ElementUse::kNamed),
    Row("smove", Smove, 4, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "1.0.0",
        "source destination member", "Takes a member out of one set and puts it into another",
        "O(1)")
        .Elements(ElementUse::kNamed)
        .MoreKeys(KeyAt(2, kKeyRw | kKeyInsert)),
    Row("scard", Scard, 2, kReadonly | kFast, KeyAt(1, kKeyRo), "1.0.0", "key",
        "Counts the members of a set", "O(1)")
        .Elements(ElementUse::kNone),
    Row("sismember", Sismember, 3, kReadonly | kFast, KeyAt(1, kKeyRo), "1.0.0", "key member",
        "Says whether a set has a member", "O(1)")
        .Elements(ElementUse::kNamed),
    Row("smismember", Smismember, -3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "6.2.0",
        "key member [member ...]", "Says for each of several members whether a set has it",
        "O(N) for N members given")
        .Elements(ElementUse::kNamed),
    Row("smembers", Smembers, 2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "1.0.0", "key",
        "Reads a whole set", "O(N) for N members"),
    Row("sscan", Sscan, -3, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.8.0",
        "key cursor [MATCH pattern] [COUNT count]", "Reads a set page by page",
        "O(count) for each call"),
    Row("spop", Spop, -2, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "1.0.0",
        "key [count]", "Takes members out of a set at random", "O(count)"),
    Row("srandmember", Srandmember, -2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "1.0.0",
        "key [count]", "Picks members of a set at random, and leaves them there", "O(count)"),
    Row("sinter", Sinter, -2, kReadonly, KeysFrom(1, -1, 1, kKeyRo | kKeyAccess), "1.0.0",
        "key [key ...]", "Lists the members that all the sets share",
        "O(N*K) for K sets, the smallest of N members"),
    Row("sunion", Sunion, -2, kReadonly, KeysFrom(1, -1, 1, kKeyRo | kKeyAccess), "1.0.0",
        "key [key ...]", "Lists the members that any of the sets has",
        "O(N) for N members of all sets"),
    Row("sdiff", Sdiff, -2, kReadonly, KeysFrom(1, -1, 1, kKeyRo | kKeyAccess), "1.0.0",
        "key [key ...]", "Lists the members that only the first set has",
        "O(N*K) for K sets, the first of N members"),
    Row("sinterstore", Sinterstore, -3, kWrite | kDenyOom, KeyAt(1, kKeyOw | kKeyUpdate), "1.0.0",
        "destination key [key ...]", "Stores the members that all the sets share",
        "O(N*K) for K sets, the smallest of N members")
        .MoreKeys(KeysFrom(2, -1, 1, kKeyRo | kKeyAccess)),
    Row("sunionstore", Sunionstore, -3, kWrite | kDenyOom, KeyAt(1, kKeyOw | kKeyUpdate), "1.0.0",
        "destination key [key ...]", "Stores the members that any of the sets has",
        "O(N) for N members of all sets")
        .MoreKeys(KeysFrom(2, -1, 1, kKeyRo | kKeyAccess)),
    Row("sdiffstore", Sdiffstore, -3, kWrite | kDenyOom, KeyAt(1, kKeyOw | kKeyUpdate), "1.0.0",
        "destination key [key ...]", "Stores the members that only the first set has",
        "O(N*K) for K sets, the first of N members")
        .MoreKeys(KeysFrom(2, -1, 1, kKeyRo | kKeyAccess)),
    Row("sintercard", Sintercard, -3, kReadonly | kMovableKeys,
        CountedKeys(1, 1, kKeyRo | kKeyAccess), "7.0.0", "numkeys key [key ...] [LIMIT limit]",
        "Counts the members that all the sets share",
        "O(N*K) for K sets, the smallest of N members"),
    Row("sunioncard", Sunioncard, -3, kReadonly | kMovableKeys,
        CountedKeys(1, 1, kKeyRo | kKeyAccess), "8.10.0",
        "numkeys key [key ...] [APPROX] [LIMIT limit]",
        "Counts the members that any of the sets has", "O(N) for N members of all sets"),
    Row("sdiffcard", Sdiffcard, -3, kReadonly | kMovableKeys,
        CountedKeys(1, 1, kKeyRo | kKeyAccess), "8.10.0", "numkeys key [key ...] [LIMIT limit]",
        "Counts the members that only the first set has",
        "O(N*K) for K sets, the first of N members"),
};

}  // namespace

Rows SetRows() { return kSetRows; }

}  // namespace holdfast::commands
