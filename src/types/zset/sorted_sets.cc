// Sorted sets: members and scores one by one. Ranges are in sorted_set_ranges.cc, unions and their
// like in sorted_set_algebra.cc, pops in sorted_set_pops.cc.
#include "types/zset/sorted_sets.h"
#include "types/whole_collection.h"

#include <algorithm>
#include <cmath>

#include "base/numbers.h"
#include "partition/partition.h"
#include "types/options.h"
#include "types/random_picks.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using data::SortedSetObject;
using engine::ExecContext;
using engine::Key;

// As it is stored: without minus zero, as Redis's small sets have it.
std::string StoredScore(double score) {
  return SortedSetObject::EncodeScore(score == 0 ? 0 : score);
}

// Reads ZADD's options; `*first` becomes the argument that is the first score. False, with the
// error replied, when options clash or no pairs of score and member follow.
bool ParseZaddOptions(ExecContext& ctx, AddOptions* options, size_t* first) {
  const struct {
    std::string_view word;
    bool* set;
  } words[] = {{"NX", &options->nx}, {"XX", &options->xx}, {"CH", &options->ch},
               {"GT", &options->gt}, {"LT", &options->lt}, {"INCR", &options->incr}};
  for (*first = 2; *first < ctx.args.size(); ++*first) {
    const auto* found = std::find_if(std::begin(words), std::end(words), [&](const auto& word) {
      return EqualsIgnoreCase(word.word, ctx.args[*first]);
    });
    if (found == std::end(words)) break;
    *found->set = true;
  }
  const size_t left = ctx.args.size() - *first;
  if (left == 0 || left % 2 != 0) {
    ctx.Error(engine::kSyntaxError);
  } else if (options->nx && options->xx) {
    ctx.Error("ERR XX and NX options at the same time are not compatible");
  } else if (int{options->nx} + int{options->gt} + int{options->lt} > 1) {
    ctx.Error("ERR GT, LT, and/or NX options at the same time are not compatible");
  } else if (options->incr && left > 2) {
    ctx.Error("ERR INCR option supports a single increment-element pair");
  } else {
    return true;
  }
  return false;
}

void ZaddCommand(ExecContext& ctx, AddOptions options) {
  size_t first;
  if (!ParseZaddOptions(ctx, &options, &first)) return;
  std::vector<std::pair<std::string_view, double>> members;
  members.reserve((ctx.args.size() - first) / 2);
  for (size_t i = first; i < ctx.args.size(); i += 2) {
    double score;
    if (!ParseDouble(ctx.args[i], &score)) {
      ctx.Error(engine::kNotFloat);
      return;
    }
    members.emplace_back(ctx.args[i + 1], score);
  }
  AddMembers(ctx, options, members);
}

struct AddOutcome {
  int64_t added = 0;
  int64_t updated = 0;
  bool held_back = true;  // an option prevented the last pair
  double score = 0;       // else the last pair's new score
};

// One pair. False when the sum is not a number.
bool AddMember(const AddOptions& options, double score, std::string_view member,
               SortedSetChange* change, AddOutcome* outcome) {
  const std::optional<double> old = change->Score(member);
  outcome->held_back = true;
  if (old.has_value() ? options.nx : options.xx) return true;
  if (old.has_value()) {
    if (options.incr) score += *old;
    if (std::isnan(score)) return false;
    if ((options.lt && score >= *old) || (options.gt && score <= *old)) return true;
  }
  outcome->held_back = false;
  outcome->score = score;
  if (old.has_value() && score == *old) return true;
  change->Put(member, score, !old.has_value());
  ++(old.has_value() ? outcome->updated : outcome->added);
  return true;
}

void ReplyScore(ExecContext& ctx, const SortedSetObject* set, std::string_view member) {
  const std::optional<double> score = set != nullptr ? set->Score(member) : std::nullopt;
  if (score.has_value()) {
    ctx.reply.Double(*score);
  } else {
    ctx.reply.Null();
  }
}

void ReplyRank(ExecContext& ctx, bool from_the_end) {
  if (ctx.args.size() > 4) {
    ctx.ErrorArity();
    return;
  }
  const bool with_score = ctx.args.size() == 4;
  if (with_score && !EqualsIgnoreCase(ctx.args[3], "WITHSCORE")) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  const SortedSetObject* set;
  if (!FindSortedSet(ctx, ctx.args[1], &set)) return;
  const std::optional<uint64_t> rank = set != nullptr ? set->Rank(ctx.args[2]) : std::nullopt;
  if (!rank.has_value()) {
    with_score ? ctx.reply.NullArray() : ctx.reply.Null();
    return;
  }
  if (with_score) ctx.reply.Array(2);
  ctx.reply.Integer(static_cast<int64_t>(from_the_end ? set->size() - 1 - *rank : *rank));
  if (with_score) ReplyScore(ctx, set, ctx.args[2]);
}

void ReplyRandomMembers(ExecContext& ctx, const SortedSetObject& set, int64_t count,
                        bool with_scores) {
  if (ctx.NeedsTime(WorkOfPicks(count, set.size()))) return;
  ReplyScoredHeader(ctx, PicksOf(count, set.size()), with_scores);
  PickRandom<ScoredMember>(
      ctx, count, set.size(),
      [&] {
        const SortedSetObject::Member member = set.Random(ctx.partition().rng());
        return ScoredMember(member.name, member.score);
      },
      [&](auto visit) {
        set.Walk(0, false, [&](const SortedSetObject::Member& member) {
          visit({member.name, member.score});
          return true;
        });
      },
      [&](const ScoredMember& member) {
        ReplyScored(ctx, member.first, member.second, with_scores);
      });
}

void Zadd(ExecContext& ctx) { ZaddCommand(ctx, {}); }
void Zincrby(ExecContext& ctx) { ZaddCommand(ctx, {.incr = true}); }

void Zrem(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSortedSet)) return;
  SortedSetChange change(ctx, &key);
  int64_t removed = 0;
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (!change.Score(ctx.args[i]).has_value()) continue;
    change.Delete(ctx.args[i]);
    ++removed;
  }
  change.Emit("zrem");
  ctx.reply.Integer(removed);
}

void Zcard(ExecContext& ctx) {
  const SortedSetObject* set;
  if (!FindSortedSet(ctx, ctx.args[1], &set)) return;
  ctx.reply.Integer(set != nullptr ? static_cast<int64_t>(set->size() + ctx.AbsentElements()) : 0);
}

void Zscore(ExecContext& ctx) {
  const SortedSetObject* set;
  if (FindSortedSet(ctx, ctx.args[1], &set)) ReplyScore(ctx, set, ctx.args[2]);
}

void Zmscore(ExecContext& ctx) {
  const SortedSetObject* set;
  if (!FindSortedSet(ctx, ctx.args[1], &set) || ctx.NeedsTime(ctx.args.size())) return;
  ctx.reply.Array(ctx.args.size() - 2);
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    ctx.GiveWay();
    ReplyScore(ctx, set, ctx.args[i]);
  }
}

void Zrank(ExecContext& ctx) { ReplyRank(ctx, false); }
void Zrevrank(ExecContext& ctx) { ReplyRank(ctx, true); }

void Zscan(ExecContext& ctx) {
  uint64_t cursor;
  if (!ParseCursor(ctx, 2, &cursor)) return;
  const SortedSetObject* set;
  if (!FindSortedSet(ctx, ctx.args[1], &set)) return;
  ScanOptions options;
  if (set != nullptr &&
      !ParseScanOptions(ctx, 3, /*has_type=*/false, &options, /*only_names=*/"NOSCORES")) {
    return;
  }
  const auto count = static_cast<uint64_t>(options.count);
  if (set != nullptr && ctx.NeedsTime(std::min(count, set->size()))) return;
  std::vector<SortedSetObject::Member> found;
  cursor =
      set == nullptr ? 0 : set->Scan(cursor, count, [&](const SortedSetObject::Member& member) {
        ctx.GiveWay();
        if (Matches(options.pattern, member.name)) {
          found.push_back(member);
        }
      });
  ctx.reply.Array(2);
  ctx.reply.Bulk(std::to_string(cursor));
  ctx.reply.Array(found.size() * (options.only_names ? 1 : 2));
  for (const SortedSetObject::Member& member : found) {
    ctx.GiveWay();
    ctx.reply.Bulk(member.name);
    if (options.only_names) continue;
    // In a small set Redis keeps an integer as such, and shows all of its digits.
    const double score = member.score;
    const bool as_integer =
        set->encoding() == "listpack" && std::trunc(score) == score && std::fabs(score) < 9.2e18;
    ctx.reply.Bulk(as_integer ? std::to_string(static_cast<int64_t>(score)) : FormatDouble(score));
  }
}

void Zrandmember(ExecContext& ctx) {
  const SortedSetObject* set;
  if (ctx.args.size() == 2) {
    if (!FindSortedSet(ctx, ctx.args[1], &set)) return;
    if (set == nullptr) {
      ctx.reply.Null();
    } else {
      ctx.reply.Bulk(set->Random(ctx.partition().rng()).name);
    }
    return;
  }
  int64_t count;
  if (!ParseRandomCount(ctx, &count)) return;
  const bool with_scores = ctx.args.size() == 4 && EqualsIgnoreCase(ctx.args[3], "WITHSCORES");
  if (ctx.args.size() > 4 || (ctx.args.size() == 4 && !with_scores)) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (with_scores && (count < -(INT64_MAX / 2) || count > INT64_MAX / 2)) {
    ctx.Error("ERR value is out of range");
    return;
  }
  if (!FindSortedSet(ctx, ctx.args[1], &set)) return;
  if (set == nullptr) {
    ctx.reply.Array(0);
  } else {
    ReplyRandomMembers(ctx, *set, count, with_scores);
  }
}

constexpr Row kSortedSetRows[] = {
    Row("zadd", Zadd, -4, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "1.2.0",
        "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
        "Writes members of a sorted set with their scores", "O(M log N) for M of N members")
        .Traits(kRescoresJob)
        .Elements(ElementUse::kNamed),
    Row("zincrby", Zincrby, 4, kWrite | kDenyOom | kFast,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "1.2.0", "key increment member",
        "Adds a number to a member's score", "O(log N) for N members")
        .Traits(kRescoresJob)
        .Elements(ElementUse::kNamed),
    Row("zrem", Zrem, -3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyDelete), "1.2.0",
        "key member [member ...]", "Takes the named members out of a sorted set",
        "O(M log N) for M of N members")
        .Traits(kRemovesJob)
        .Elements(ElementUse::kNamed),
    Row("zcard", Zcard, 2, kReadonly | kFast, KeyAt(1, kKeyRo), "1.2.0", "key",
        "Counts the members of a sorted set", "O(1)")
        .Elements(ElementUse::kNone),
    Row("zscore", Zscore, 3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "1.2.0",
        "key member", "Reads a member's score", "O(1)")
        .Elements(ElementUse::kNamed),
    Row("zmscore", Zmscore, -3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "6.2.0",
        "key member [member ...]", "Reads the scores of several members",
        "O(N) for N members given")
        .Elements(ElementUse::kNamed),
    Row("zrank", Zrank, -3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0",
        "key member [WITHSCORE]", "Says how many members rank below a member",
        "O(log N) for N members"),
    Row("zrevrank", Zrevrank, -3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0",
        "key member [WITHSCORE]", "Says how many members rank above a member",
        "O(log N) for N members"),
    Row("zscan", Zscan, -3, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.8.0",
        "key cursor [MATCH pattern] [COUNT count] [NOSCORES]", "Reads a sorted set page by page",
        "O(count) for each call")
        .Tips("nondeterministic_output"),
    Row("zrandmember", Zrandmember, -2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "6.2.0",
        "key [count [WITHSCORES]]", "Picks members of a sorted set at random",
        "O(M log N) for M of N members")
        .Tips("nondeterministic_output"),
};

}  // namespace

bool FindSortedSet(ExecContext& ctx, std::string_view name, const SortedSetObject** set) {
  const Key key = ctx.FindForRead(name);
  if (!ctx.IsOrMissing(key, ObjectType::kSortedSet)) return false;
  *set = SortedSetAt(key);
  return true;
}

SortedSetChange::SortedSetChange(ExecContext& ctx, Key* key)
    : ctx_(ctx), key_(key), size_(*key ? SortedSetAt(*key)->size() : 0) {}

std::optional<double> SortedSetChange::Score(std::string_view member) const {
  if (const std::optional<double>* const score = changed_.Find(member)) return *score;
  return *key_ ? SortedSetAt(*key_)->Score(member) : std::nullopt;
}

void SortedSetChange::Put(std::string_view member, double score, bool is_new) {
  size_ += is_new ? 1 : 0;
  changed_.Note(member, score);
  changes_.Put(member, StoredScore(score));
}

void SortedSetChange::Delete(std::string_view member) {
  --size_;
  changed_.Note(member, std::nullopt);
  changes_.Delete(member);
}

void SortedSetChange::Emit(std::string_view event) {
  if (changes_.empty() || (size_ == 0 && !*key_)) return;
  if (size_ > 0) {
    ctx_.Change(key_, ObjectType::kSortedSet, changes_, data::EncodeCount(size_));
    ctx_.Notify(*key_, engine::kSortedSetEvents, event);
  } else {
    ctx_.Notify(*key_, engine::kSortedSetEvents, event);
    DeleteKey(ctx_, key_);
  }
}

bool StoreSortedSet(ExecContext& ctx, std::string_view name,
                    const std::vector<ScoredMember>& members, std::string_view event) {
  size_t bytes = 0;
  for (const auto& [member, score] : members) bytes += member.size() + sizeof(score);
  WholeCollection set(ctx, ObjectType::kSortedSet, members.size(), bytes);
  for (const auto& [member, score] : members) set.Put(member, StoredScore(score));
  Key target = ctx.FindForWrite(name);
  if (!MayBeReplaced(ctx, target)) return false;
  if (members.empty()) {
    if (target) DeleteKey(ctx, &target);
    return true;
  }
  const std::optional<ObjectType> before = TypeOf(target);
  if (target) ctx.Delete(&target);
  set.Store(&target);
  NotifyOverwritten(ctx, target, before, ObjectType::kSortedSet);
  ctx.Notify(target, engine::kSortedSetEvents, event);
  return true;
}

void ReplyScoredHeader(ExecContext& ctx, uint64_t n, bool with_scores) {
  with_scores ? ctx.reply.Pairs(n) : ctx.reply.Array(n);
}

void ReplyScored(ExecContext& ctx, std::string_view member, double score, bool with_scores) {
  if (with_scores) ctx.reply.Pair();
  ctx.reply.Bulk(member);
  if (with_scores) ctx.reply.Double(score);
}

void AddMembers(ExecContext& ctx, const AddOptions& options,
                const std::vector<std::pair<std::string_view, double>>& members) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSortedSet)) return;
  SortedSetChange change(ctx, &key);
  AddOutcome outcome;
  for (const auto& [member, score] : members) {
    if (!AddMember(options, score, member, &change, &outcome)) {
      ctx.Error("ERR resulting score is not a number (NaN)");
      return;
    }
  }
  change.Emit(options.incr ? "zincr" : "zadd");
  if (!options.incr) {
    ctx.reply.Integer(outcome.added + (options.ch ? outcome.updated : 0));
  } else if (outcome.held_back) {
    ctx.reply.Null();
  } else {
    ctx.reply.Double(outcome.score);
  }
}

Rows SortedSetRows() { return kSortedSetRows; }

}  // namespace holdfast::commands
