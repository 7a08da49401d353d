// RANGE and REVISION: a history as it is now, at one moment in all its partitions.
#include <algorithm>
#include <compare>
#include <string>
#include <vector>

#include "partition/partition.h"
#include "request/history_request.h"
#include "types/key/histories.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using engine::ExecContext;

// What is left of one partition's names in a range, by their ranks.
struct NamesLeft {
  const data::Database* database = nullptr;
  const data::NameIndex* index = nullptr;
  uint64_t begin = 0;
  uint64_t end = 0;
  const data::Object* next = nullptr;  // see Advance

  // False when none is left.
  bool Advance(bool reverse) {
    if (begin == end) return false;
    next = index->names.At(reverse ? --end : begin++).object;
    return true;
  }
};

// Returns how many names there are in all.
uint64_t FindRanks(const HistoryParts& parts, const data::NameRange& names,
                   std::vector<NamesLeft>* all) {
  all->clear();
  uint64_t count = 0;
  for (const HistoryPart& part : parts) {
    const data::NameIndex& index = *part.index;
    const uint64_t begin = index.RankOf(names.from);
    const uint64_t end = names.to.has_value() ? index.RankOf(*names.to) : index.names.size();
    if (begin >= end) continue;
    all->push_back({part.database, &index, begin, end});
    count += end - begin;
  }
  return count;
}

// The parts of the request's prefix; see FindHistory.
HistoryParts FindPrefix(ExecContext& ctx) {
  HistoryParts parts = FindHistory(ctx, ctx.args[1]);
  if (!parts.empty() && !data::HasHashTag(ctx.args[1]) && !HasAllPartitions(ctx)) parts.clear();
  return parts;
}

// The revision that a client can go on from. A prefix with a hash tag may name one partition's part
// of a history that lies in all, and that may begin behind the part's last change.
uint64_t CursorOf(ExecContext& ctx, const HistoryParts& parts) {
  const uint64_t newest = NewestOf(parts);
  if (parts[0].index->history.is_numbered || !data::HasHashTag(ctx.args[1])) return newest;
  const engine::Histories::Transaction& own = parts[0].partition->histories().transaction;
  if (own.is_used) return own.revision;
  // Below what this transaction may yet change.
  return std::max(newest, own.revision != 0 ? own.revision - 1 : ctx.NewToken());
}

// The revision as of which the parts are what they are now, for ever.
void CloseAll(ExecContext& ctx, const HistoryParts& parts, uint64_t revision) {
  for (const HistoryPart& part : parts) {
    if (part.partition->histories().NewestOf(part.index->history) < revision) {
      ctx.CloseRevision(part.partition, revision);
    } else {
      ctx.DependsOn(part.partition);
    }
  }
  ctx.GoOnAboveRevision();
}

// False when the reply is too long.
bool ReplyKeys(ExecContext& ctx, const engine::RangeRequest& request, std::vector<NamesLeft> heap,
               uint64_t count) {
  const auto is_later = [reverse = request.reverse](const NamesLeft& a, const NamesLeft& b) {
    return reverse ? a.next->key() < b.next->key() : b.next->key() < a.next->key();
  };
  for (NamesLeft& ranks : heap) ranks.Advance(request.reverse);
  std::ranges::make_heap(heap, is_later);
  ctx.reply.Array(count);
  for (; count > 0; --count) {
    ctx.GiveWay();
    std::ranges::pop_heap(heap, is_later);
    engine::WriteKey(ctx.reply, request, PresentKey(*heap.back().database, *heap.back().next));
    if (ctx.ReplyTooLong(UINT64_MAX)) return false;
    if (heap.back().Advance(request.reverse)) {
      std::ranges::push_heap(heap, is_later);
    } else {
      heap.pop_back();
    }
  }
  return true;
}

// REVISION without a prefix: for all histories that have no hash tag.
void ReplyRevisionOfAll(ExecContext& ctx) {
  if (!HasAllPartitions(ctx)) return;
  uint64_t newest = 0;
  uint64_t own = 0;
  for (engine::Partition* const partition : ctx.partitions()) {
    newest = std::max(newest, partition->keyspace().max_revision());
    const engine::Histories::Transaction& transaction = partition->histories().transaction;
    if (transaction.is_used && ctx.caller.in_transaction) own = transaction.revision;
  }
  const uint64_t revision = own != 0 ? own : newest;
  for (engine::Partition* const partition : ctx.partitions()) {
    const std::vector<data::History>& all = partition->keyspace().map().histories.all;
    if (std::ranges::all_of(all, &data::History::is_numbered)) {
      ctx.DependsOn(partition);
    } else {
      ctx.CloseRevision(partition, revision);
    }
  }
  ctx.GoOnAboveRevision();
  ctx.reply.Integer(static_cast<int64_t>(revision));
}

}  // namespace

void DeleteExpiredIn(ExecContext& ctx, const HistoryParts& parts, const data::NameRange& names) {
  std::vector<std::string> expired;
  const auto place = [&names](const data::ExpiringName& one) {
    if (one.object->key() < names.from) return std::strong_ordering::less;
    return names.Has(one.object->key()) ? std::strong_ordering::equal
                                        : std::strong_ordering::greater;
  };
  for (const HistoryPart& part : parts) {
    part.index->expiring.Visit(
        place, [&ctx](const data::ExpiringName& one) { return one.at_ms <= ctx.now_ms(); },
        [&expired](const data::ExpiringName& one) { expired.emplace_back(one.object->key()); });
  }
  for (const std::string& name : expired) (void)ctx.Peek(name);
}

data::Change PresentKey(const data::Database& database, const data::Object& object) {
  data::Change key;
  key.name = object.key();
  key.value = object.value();
  key.revision = object.revision();
  key.created = object.created();
  key.version = object.version();
  if (object.heap_position == data::kInSession)
    key.session = database.sessions.SessionOf(&object).number;
  return key;
}

void Range(ExecContext& ctx) {
  engine::RangeRequest request;
  const std::string_view error = engine::ParseRange(ctx.args, &request);
  if (!error.empty()) return ctx.Error(error);
  const HistoryParts parts = FindPrefix(ctx);
  if (parts.empty()) return;
  if (request.moment.has_value()) return ctx.Error(engine::kPastInTransaction);
  std::vector<NamesLeft> ranks;
  if (!request.only_count &&
      ctx.NeedsTime(std::min(FindRanks(parts, request.names, &ranks), request.limit))) {
    return;
  }
  DeleteExpiredIn(ctx, parts, request.names);
  const uint64_t all = FindRanks(parts, request.names, &ranks);
  const uint64_t shown = std::min(all, request.limit);
  const uint64_t revision = CursorOf(ctx, parts);
  ctx.reply.Array(request.only_count ? 2 : 3);
  ctx.reply.Integer(static_cast<int64_t>(revision));
  ctx.reply.Integer(static_cast<int64_t>(request.only_count ? all : all - shown));
  // Nothing changes in these partitions while it gives way.
  if (!request.only_count && !ReplyKeys(ctx, request, std::move(ranks), shown)) return;
  CloseAll(ctx, parts, revision);
}

void Revision(ExecContext& ctx) {
  if (ctx.args.size() > 2) return ctx.ErrorArity();
  if (ctx.args.size() == 1) return ReplyRevisionOfAll(ctx);
  const HistoryParts parts = FindPrefix(ctx);
  if (parts.empty()) return;
  const uint64_t revision = CursorOf(ctx, parts);
  CloseAll(ctx, parts, revision);
  ctx.reply.Integer(static_cast<int64_t>(revision));
}

}  // namespace holdfast::commands
