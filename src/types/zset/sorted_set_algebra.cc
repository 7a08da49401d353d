// Unions, intersections and differences of sorted sets, and of sets, whose members count as 1.
#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cmath>

#include "base/numbers.h"
#include "base/text_arena.h"
#include "data/objects/set_object.h"
#include "types/rows.h"
#include "types/subtrahends.h"
#include "types/zset/sorted_sets.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using data::SetObject;
using data::SortedSetObject;
using engine::ExecContext;
using engine::Key;

enum class ZOperation : uint8_t { kUnion, kIntersection, kDifference };
enum class Aggregate : uint8_t { kSum, kMin, kMax };

// One of the sources: a sorted set, a set, or nothing.
class Source {
 public:
  explicit Source(const Key& key) {
    if (key.Is(ObjectType::kSortedSet)) sorted_ = SortedSetAt(key);
    if (key.Is(ObjectType::kSet)) set_ = static_cast<const SetObject*>(key.object->collection());
  }

  uint64_t size() const {
    return sorted_ != nullptr ? sorted_->size() : set_ != nullptr ? set_->size() : 0;
  }
  std::optional<double> Score(std::string_view member) const {
    std::optional<double> score;
    if (sorted_ != nullptr) score = sorted_->Score(member);
    if (set_ != nullptr && set_->Contains(member)) score = 1;
    return score.has_value() && counts ? 1 : score;
  }
  // nullptr when there is none.
  const data::Collection* collection() const {
    if (sorted_ != nullptr) return sorted_;
    return set_;
  }
  // Whether the names that ForEach shows are valid until the source changes, or only during the
  // visit.
  bool names_stay() const { return sorted_ != nullptr; }
  // Visits members until `visit` returns false.
  void ForEach(absl::FunctionRef<bool(std::string_view member, double score)> visit) const {
    if (sorted_ != nullptr) {
      sorted_->Walk(0, false, [&](const SortedSetObject::Member& member) {
        return visit(member.name, counts ? 1 : member.score);
      });
    } else if (set_ != nullptr) {
      bool more = true;
      set_->ForEach(
          [&](std::string_view member, std::string_view) { more = more && visit(member, 1); });
    }
  }

  double weight = 1;
  bool counts = false;  // AGGREGATE COUNT: every member has the score 1

 private:
  const SortedSetObject* sorted_ = nullptr;
  const SetObject* set_ = nullptr;
};

uint64_t MembersOf(const std::vector<Source>& sources) {
  uint64_t members = 0;
  for (const Source& source : sources) members += source.size();
  return members;
}

// How many of them may be different: a source that is named again has the same ones.
uint64_t DifferentMembersOf(const std::vector<Source>& sources) {
  absl::flat_hash_set<const data::Collection*> seen;
  uint64_t members = 0;
  for (const Source& source : sources) {
    if (seen.insert(source.collection()).second) members += source.size();
  }
  return members;
}

struct AlgebraOptions {
  ZOperation operation = ZOperation::kUnion;
  bool store = false;
  bool count_only = false;
  Aggregate aggregate = Aggregate::kSum;
  bool with_scores = false;
  int64_t limit = 0;  // 0: none
};

bool ParseAggregate(std::string_view word, Aggregate* aggregate) {
  if (EqualsIgnoreCase(word, "SUM") || EqualsIgnoreCase(word, "COUNT")) {
    *aggregate = Aggregate::kSum;
  } else if (EqualsIgnoreCase(word, "MIN")) {
    *aggregate = Aggregate::kMin;
  } else if (EqualsIgnoreCase(word, "MAX")) {
    *aggregate = Aggregate::kMax;
  } else {
    return false;
  }
  return true;
}

// Reads args[i] on.
bool ParseAlgebraOptions(ExecContext& ctx, size_t i, AlgebraOptions* options,
                         std::vector<Source>* sources) {
  const bool combines = options->operation != ZOperation::kDifference && !options->count_only;
  while (i < ctx.args.size()) {
    const std::string_view word = ctx.args[i++];
    const size_t left = ctx.args.size() - i;
    if (combines && left >= sources->size() && EqualsIgnoreCase(word, "WEIGHTS")) {
      for (Source& source : *sources) {
        if (!ParseDouble(ctx.args[i++], &source.weight)) {
          ctx.Error("ERR weight value is not a float");
          return false;
        }
      }
    } else if (combines && left >= 1 && EqualsIgnoreCase(word, "AGGREGATE") &&
               ParseAggregate(ctx.args[i], &options->aggregate)) {
      const bool counts = EqualsIgnoreCase(ctx.args[i++], "COUNT");
      for (Source& source : *sources) source.counts = counts;
    } else if (!options->store && !options->count_only && EqualsIgnoreCase(word, "WITHSCORES")) {
      options->with_scores = true;
    } else if (options->count_only && left >= 1 && EqualsIgnoreCase(word, "LIMIT")) {
      if (!ParseInt64(ctx.args[i++], &options->limit) || options->limit < 0) {
        ctx.Error("ERR LIMIT can't be negative");
        return false;
      }
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

// Reads "numkeys key … options" from args[at] on; false with the error replied, or when the command
// has to run again (ExecContext::NeedsTime).
bool ParseAlgebra(ExecContext& ctx, size_t at, AlgebraOptions* options,
                  std::vector<Source>* sources) {
  int64_t keys;
  if (!ctx.ParseInt(at, &keys)) return false;
  if (keys < 1) {
    ctx.Error("ERR at least 1 input key is needed for '" + engine::FullName(ctx.command) +
              "' command");
    return false;
  }
  if (static_cast<uint64_t>(keys) > ctx.args.size() - at - 1) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  const size_t end = at + 1 + static_cast<size_t>(keys);
  for (size_t i = at + 1; i < end; ++i) {
    const Key key = ctx.FindForRead(ctx.args[i]);
    if (!key.Is(ObjectType::kSet) && !ctx.IsOrMissing(key, ObjectType::kSortedSet)) return false;
    sources->emplace_back(key);
  }
  if (!ParseAlgebraOptions(ctx, end, options, sources)) return false;
  const bool subtracts = options->operation == ZOperation::kDifference;
  const uint64_t lookups = subtracts ? sources->front().size() * sources->size() : 0;
  return !ctx.NeedsTime(MembersOf(*sources) + lookups);
}

// inf * 0 counts as 0, and so does inf - inf.
double Weighted(double score, double weight) {
  const double product = score * weight;
  return std::isnan(product) ? 0 : product;
}

double Aggregated(double a, double b, Aggregate aggregate) {
  switch (aggregate) {
    case Aggregate::kSum:
      return std::isnan(a + b) ? 0 : a + b;
    case Aggregate::kMin:
      return b < a ? b : a;
    case Aggregate::kMax:
      return b > a ? b : a;
  }
  return a;
}

// What a command finds. The names are in the sources or in `texts`.
struct Found {
  std::vector<ScoredMember> members;
  TextArena texts;

  void Add(const Source& source, std::string_view member, double score) {
    members.emplace_back(source.names_stay() ? member : texts.Add(member), score);
  }
};

Found UniteSorted(ExecContext& ctx, const std::vector<Source>& sources, Aggregate aggregate) {
  Found found;
  absl::flat_hash_map<std::string_view, size_t> places;  // in `found`
  // Growing would take long at once.
  const uint64_t most = DifferentMembersOf(sources);
  places.reserve(most);
  found.members.reserve(most);
  for (const Source& source : sources) {
    source.ForEach([&](std::string_view member, double score) {
      const double weighted = Weighted(score, source.weight);
      const auto it = places.find(member);
      if (it == places.end()) {
        found.Add(source, member, weighted);
        places.emplace(found.members.back().first, found.members.size() - 1);
      } else {
        double& sum = found.members[it->second].second;
        sum = Aggregated(sum, weighted, aggregate);
      }
      ctx.GiveWay();
      return true;
    });
  }
  return found;
}

// Members of the first source that are in all of them.
void VisitCommon(ExecContext& ctx, const std::vector<Source>& sources, Aggregate aggregate,
                 absl::FunctionRef<bool(std::string_view member, double score)> visit) {
  sources[0].ForEach([&](std::string_view member, double first) {
    double sum = Weighted(first, sources[0].weight);
    for (size_t i = 1; i < sources.size(); ++i) {
      ctx.GiveWay();
      const std::optional<double> score = sources[i].Score(member);
      if (!score.has_value()) return true;
      sum = Aggregated(sum, *score * sources[i].weight, aggregate);
    }
    return visit(member, sum);
  });
}

Found SubtractSorted(ExecContext& ctx, const std::vector<Source>& sources) {
  std::vector<const data::Collection*> rest;
  for (size_t i = 1; i < sources.size(); ++i) rest.push_back(sources[i].collection());
  const Subtrahends others(ctx, rest, sources[0].size());
  Found found;
  sources[0].ForEach([&](std::string_view member, double score) {
    if (!others.Contain(member)) found.Add(sources[0], member, score);
    return true;
  });
  return found;
}

// The smallest source comes first: only its members can be in an intersection.
void SortBySize(std::vector<Source>* sources) {
  std::stable_sort(sources->begin(), sources->end(),
                   [](const Source& a, const Source& b) { return a.size() < b.size(); });
}

Found CombineSorted(ExecContext& ctx, const AlgebraOptions& options, std::vector<Source> sources) {
  Found found;
  switch (options.operation) {
    case ZOperation::kUnion:
      SortBySize(&sources);
      return UniteSorted(ctx, sources, options.aggregate);
    case ZOperation::kIntersection:
      SortBySize(&sources);
      VisitCommon(ctx, sources, options.aggregate, [&](std::string_view member, double score) {
        found.Add(sources[0], member, score);
        return true;
      });
      return found;
    case ZOperation::kDifference:
      return SubtractSorted(ctx, sources);
  }
  return found;
}

void CombineAndReply(ExecContext& ctx, ZOperation operation) {
  AlgebraOptions options{.operation = operation};
  std::vector<Source> sources;
  if (!ParseAlgebra(ctx, 1, &options, &sources)) return;
  Found found = CombineSorted(ctx, options, std::move(sources));
  std::vector<ScoredMember>& members = found.members;
  std::sort(members.begin(), members.end(), [&ctx](const ScoredMember& a, const ScoredMember& b) {
    ctx.GiveWay();
    return a.second != b.second ? a.second < b.second : a.first < b.first;
  });
  ReplyScoredHeader(ctx, members.size(), options.with_scores);
  for (const auto& [member, score] : members) {
    ctx.GiveWay();
    ReplyScored(ctx, member, score, options.with_scores);
  }
}

void CombineAndStore(ExecContext& ctx, ZOperation operation, std::string_view event) {
  AlgebraOptions options{.operation = operation, .store = true};
  std::vector<Source> sources;
  if (!ParseAlgebra(ctx, 2, &options, &sources)) return;
  const Found found = CombineSorted(ctx, options, std::move(sources));
  if (!StoreSortedSet(ctx, ctx.args[1], found.members, event)) return;
  ctx.reply.Integer(static_cast<int64_t>(found.members.size()));
}

void Zunion(ExecContext& ctx) { CombineAndReply(ctx, ZOperation::kUnion); }
void Zinter(ExecContext& ctx) { CombineAndReply(ctx, ZOperation::kIntersection); }
void Zdiff(ExecContext& ctx) { CombineAndReply(ctx, ZOperation::kDifference); }
void Zunionstore(ExecContext& ctx) { CombineAndStore(ctx, ZOperation::kUnion, "zunionstore"); }
void Zinterstore(ExecContext& ctx) {
  CombineAndStore(ctx, ZOperation::kIntersection, "zinterstore");
}
void Zdiffstore(ExecContext& ctx) { CombineAndStore(ctx, ZOperation::kDifference, "zdiffstore"); }

void Zintercard(ExecContext& ctx) {
  AlgebraOptions options{.operation = ZOperation::kIntersection, .count_only = true};
  std::vector<Source> sources;
  if (!ParseAlgebra(ctx, 1, &options, &sources)) return;
  SortBySize(&sources);
  int64_t count = 0;
  VisitCommon(ctx, sources, options.aggregate, [&](std::string_view, double) {
    ++count;
    return options.limit == 0 || count < options.limit;
  });
  ctx.reply.Integer(count);
}

constexpr Row kSortedSetAlgebraRows[] = {
    Row("zunion", Zunion, -3, kReadonly | kMovableKeys, CountedKeys(1, 1, kKeyRo | kKeyAccess),
        "6.2.0",
        "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX | COUNT] "
        "[WITHSCORES]",
        "Lists the members that any of the sorted sets has",
        "O(N log N) for N members of all sets"),
    Row("zinter", Zinter, -3, kReadonly | kMovableKeys, CountedKeys(1, 1, kKeyRo | kKeyAccess),
        "6.2.0",
        "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX | COUNT] "
        "[WITHSCORES]",
        "Lists the members that all the sorted sets share",
        "O(N*K + N log N) for K sets, the smallest of N members"),
    Row("zdiff", Zdiff, -3, kReadonly | kMovableKeys, CountedKeys(1, 1, kKeyRo | kKeyAccess),
        "6.2.0", "numkeys key [key ...] [WITHSCORES]",
        "Lists the members that only the first sorted set has",
        "O(N*K + N log N) for K sets, the first of N members"),
    Row("zunionstore", Zunionstore, -4, kWrite | kDenyOom | kMovableKeys,
        KeyAt(1, kKeyOw | kKeyUpdate), "2.0.0",
        "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | "
        "MAX | COUNT]",
        "Stores the members that any of the sorted sets has",
        "O(N log N) for N members of all sets")
        .MoreKeys(CountedKeys(2, 1, kKeyRo | kKeyAccess)),
    Row("zinterstore", Zinterstore, -4, kWrite | kDenyOom | kMovableKeys,
        KeyAt(1, kKeyOw | kKeyUpdate), "2.0.0",
        "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | "
        "MAX | COUNT]",
        "Stores the members that all the sorted sets share",
        "O(N*K + N log N) for K sets, the smallest of N members")
        .MoreKeys(CountedKeys(2, 1, kKeyRo | kKeyAccess)),
    Row("zdiffstore", Zdiffstore, -4, kWrite | kDenyOom | kMovableKeys,
        KeyAt(1, kKeyOw | kKeyUpdate), "6.2.0", "destination numkeys key [key ...]",
        "Stores the members that only the first sorted set has",
        "O(N*K + N log N) for K sets, the first of N members")
        .MoreKeys(CountedKeys(2, 1, kKeyRo | kKeyAccess)),
    Row("zintercard", Zintercard, -3, kReadonly | kMovableKeys,
        CountedKeys(1, 1, kKeyRo | kKeyAccess), "7.0.0", "numkeys key [key ...] [LIMIT limit]",
        "Counts the members that all the sorted sets share",
        "O(N*K) for K sets, the smallest of N members"),
};

}  // namespace

Rows SortedSetAlgebraRows() { return kSortedSetAlgebraRows; }

}  // namespace holdfast::commands
