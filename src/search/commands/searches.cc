// The commands that search: FT.SEARCH, IFNONE and FT.TAGVALS.
#include <algorithm>
#include <deque>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "search/commands/call.h"
#include "search/commands/habits.h"
#include "search/commands/parts.h"
#include "search/commands/results.h"
#include "search/commands/rows.h"
#include "search/query/matches.h"
#include "search/query/ranking.h"
#include "search/query/search_request.h"

namespace holdfast::search {
namespace {

// ---- FT.SEARCH

struct Found {
  uint64_t total = 0;
  std::vector<Hit> hits;
};

// A part is this, and then a PartHit for each of the partition's first offset + count or, with KNN,
// of its nearest.
struct PartHead {
  uint64_t total = 0;
  uint64_t offset = 0;
  uint64_t count = 0;
  uint64_t width = 0;
  bool descends = false;
  std::optional<uint64_t> nearest;
  std::optional<int64_t> timeout_ms;

  static auto Fields(auto& self) {
    return std::tie(self.total, self.offset, self.count, self.width, self.descends, self.nearest,
                    self.timeout_ms);
  }
};

struct PartHit {
  SortKey key;
  uint64_t remoteness = 0;
  std::string key_name;
  std::string result;  // in the client's form

  std::string_view name() const { return key_name; }
  static auto Fields(auto& self) {
    return std::tie(self.key, self.remoteness, self.key_name, self.result);
  }
};

void WritePart(std::string part, const SearchRequest& request, const Found& found,
               resp::Writer reply, Work* work) {
  const Probe* const nearest = request.selection.query.nearest;
  AppendFields(&part, PartHead{found.total, request.offset, request.count, ResultWidth(request),
                               request.order.descends,
                               nearest != nullptr ? std::optional(nearest->count) : std::nullopt,
                               request.selection.timeout_ms});
  for (const Hit& hit : found.hits) {
    PartHit one{hit.key, hit.remoteness, std::string(hit.name()), {}};
    resp::Writer result(&one.result, reply.protocol());
    WriteResult(request, hit, result, work);
    AppendFields(&part, one);
    work->HoldOutput(part.size());
  }
  reply.Bulk(part);
}

void MergePages(const Merger& merger) {
  PartHead head;
  uint64_t total = 0;
  for (ByteReader& part : merger.parts) total += (head = TakeFromPart<PartHead>(&part)).total;
  if (head.offset + head.count > kMostResults || head.nearest > kMostResults) ThrowDamagedPart();
  if (head.timeout_ms.has_value()) merger.limit_ms = LimitOf(*head.timeout_ms);
  Top<PartHit, IsNearer> nearest(head.nearest.value_or(0), {}, merger.work);
  Top<PartHit, IsBefore> first(head.offset + head.count, {head.descends}, merger.work);
  for (ByteReader& part : merger.parts) {
    while (!part.empty()) {
      auto hit = TakeFromPart<PartHit>(&part);
      merger.work->Step(hit.result.size() / 4);
      head.nearest.has_value() ? nearest.Offer(std::move(hit)) : first.Offer(std::move(hit));
    }
  }
  for (PartHit& hit : nearest.Take()) {
    merger.work->Step();
    first.Offer(std::move(hit));
  }
  std::vector<PartHit> hits = first.Take();
  const auto page = std::span(hits).subspan(std::min(head.offset, hits.size()));
  // The parts have maps if they were asked for just before the end of an upgrade.
  const bool has_maps = !page.empty() && page.front().result.starts_with('%');
  resp::Writer reply = has_maps ? merger.reply : Habits::Of(merger.client).WriterFor(merger.reply);
  WriteResults(std::min(total, head.nearest.value_or(total)), page.size(), head.width, reply, [&] {
    for (PartHit& hit : page) {
      merger.work->Step(hit.result.size() / 4);
      reply.Raw(std::exchange(hit.result, {}));
      merger.work->HoldReply(reply.Mark());
    }
  });
}

void WritePage(const SearchRequest& request, const Found& found, resp::Writer& reply, Work* work) {
  const auto page = std::span(found.hits).subspan(std::min(request.offset, found.hits.size()));
  const size_t begin = reply.Mark();
  WriteResults(found.total, page.size(), ResultWidth(request), reply, [&] {
    for (const Hit& hit : page) {
      WriteResult(request, hit, reply, work);
      work->HoldReply(reply.Mark() - begin);
    }
  });
}

void Search(Call& call) {
  Index& index = call.RequireIndex(call.args[1]);
  const Habits habits = Habits::Of(call.ctx);
  SearchRequest parsed = ParseSearch(call.args.subspan(2), *index.schema(), habits.dialect);
  std::optional<Snapshot> taken = call.Select(&parsed.selection);
  if (!taken.has_value()) return;
  uint64_t& searches = index.searches_by_dialect[static_cast<size_t>(parsed.selection.dialect) - 1];
  auto read = [request = std::move(parsed), habits,
               part = call.IsPart() ? BeginPart(index.definition) : ""](
                  const Snapshot& snapshot, resp::Writer& reply, Work* work) {
    const Probe* const nearest = part.empty() ? nullptr : request.selection.query.nearest;
    const uint64_t most = nearest != nullptr ? nearest->count : request.offset + request.count;
    Ranking ranking(request.order, request.count == 0 ? 0 : most, work);
    const Found found{snapshot.FinderFor(request.selection, work).Rank(&ranking), ranking.Take()};
    if (!part.empty()) return WritePart(part, request, found, habits.WriterFor(reply), work);
    habits.WriteReadably(reply,
                         [&](resp::Writer& writer) { WritePage(request, found, writer, work); });
  };
  call.Answer(std::move(*taken), std::move(read));
  if (!call.IsPart() || call.ctx.HasSlot(0)) ++searches;
}

// ---- IFNONE

void IfNone(Call& call) {
  if (call.ctx.caller.guards_asked) return call.ctx.reply.Ok();
  const Index& index = call.RequireIndex(call.args[1]);
  ParsedQuery parsed = ParseIfNone(call.args.subspan(2), *index.schema());
  Snapshot taken = call.TakeSnapshot();
  parsed.root = taken.Visible(std::move(parsed.root));
  auto read = [query = std::move(parsed), part = call.IsPart() ? BeginPart(index.definition) : ""](
                  const Snapshot& snapshot, resp::Writer& reply, Work* work) {
    snapshot.ForEachSegment([&](const Index&, const Segment& segment) {
      Matches(query.root, segment, work).ForEach([&segment](RowId row) -> bool {
        throw Error{"FOUND " + std::string(segment.NameOf(row))};
      });
    });
    part.empty() ? reply.Ok() : reply.Bulk(part);
  };
  call.Answer(std::move(taken), std::move(read));
}

// A partition that finds a key answers an error, which is then the reply.
void MergeNothingFound(const Merger& merger) { merger.reply.Ok(); }

// ---- FT.TAGVALS

// Merges sorted lists of tags, and writes each tag once. If `part` isn't empty, they are appended
// to that, each with its length in front.
void WriteTags(std::vector<std::deque<std::string_view>> lists, std::string part,
               resp::Writer& reply, Work* work) {
  const size_t begin = reply.Mark();
  const auto first = [](const auto& list) { return list.front(); };
  size_t count = 0;
  for (;; ++count) {
    std::erase_if(lists, [](const auto& list) { return list.empty(); });
    if (lists.empty()) break;
    const std::string_view tag = std::ranges::min_element(lists, {}, first)->front();
    for (auto& list : lists) {
      if (list.front() == tag) list.pop_front();
    }
    part.empty() ? reply.Bulk(tag) : AppendLengthPrefixed(&part, tag);
    part.empty() ? work->HoldReply(reply.Mark() - begin) : work->HoldOutput(part.size());
    work->Step(tag.size() + 16 * lists.size());
  }
  part.empty() ? reply.SetAt(begin, count) : reply.Bulk(part);
}

void TagValues(Call& call) {
  const Index& index = call.RequireIndex(call.args[1]);
  const Field* const field = index.schema()->Find(call.args[2]);
  if (field == nullptr || field->type != FieldType::kTag) {
    throw Error{"ERR the index has no TAG field `" + Shown(call.args[2]) + "`"};
  }
  auto read = [field, part = call.IsPart() ? BeginPart(index.definition) : ""](
                  const Snapshot& snapshot, resp::Writer& reply, Work* work) {
    const Query all = snapshot.Visible({});
    std::vector<std::deque<std::string_view>> lists;
    snapshot.ForEachSegment([&](const Index&, const Segment& segment) {
      const Matches visible(all, segment, work);
      lists.emplace_back();
      for (const auto& [tag, rows] : segment.column(*field).tags) {
        work->Step();
        bool is_visible = false;
        rows.ForEach([&](RowId row) { return !(is_visible = visible.Contains(row)); });
        if (is_visible) lists.back().push_back(tag);
      }
    });
    WriteTags(std::move(lists), part, reply, work);
  };
  call.Answer(call.TakeSnapshot(), std::move(read));
}

void MergeTags(const Merger& merger) {
  std::vector<std::deque<std::string_view>> lists;
  for (ByteReader& part : merger.parts) {
    lists.emplace_back();
    for (std::string_view tag; part.ReadLengthPrefixed(&tag); merger.work->Step())
      lists.back().push_back(tag);
  }
  WriteTags(std::move(lists), {}, merger.reply, merger.work);
}

constexpr Row kSearchRows[] = {
    Row("ft.search", Handler<Search>, -3, kReadonly, IndexName(), "1.0.0",
        "index query [NOCONTENT] [WITHSCORES] [WITHSORTKEYS] [FILTER field min max] "
        "[GEOFILTER field longitude latitude radius unit] [INKEYS count name [name ...]] "
        "[RETURN count field [field ...]] [SORTBY field [ASC | DESC]] [LIMIT offset count] "
        "[VERBATIM] [INFIELDS count field [field ...]] [SLOP slop] [INORDER] [LANGUAGE language] "
        "[SCORER scorer] [ALLSHARDS | SOMESHARDS] [CONSISTENT | INCONSISTENT] "
        "[TIMEOUT milliseconds] [PARAMS count name value [name value ...]] [DIALECT dialect]",
        "Counts the keys that match a query, and returns a page of them",
        "O(N) for N keys that its conditions match")
        .Values(ValueUse::kNever)
        .Send(SendWith<MergePages>),
    Row("ifnone", Handler<IfNone>, -3, kReadonly | kGuard, IndexName(), "0.4.0",
        "index query [EXCEPT name] [PARAMS count name value [name value ...]]",
        "Lets a transaction run only if no key matches a query",
        "O(N) for N keys that its narrowest condition matches")
        .Values(ValueUse::kNever)
        .Send(SendWith<MergeNothingFound>),
    Row("ft.tagvals", Handler<TagValues>, 3, kReadonly, IndexName(), "1.0.0", "index field",
        "Lists the distinct tags of a field", "O(N log N) for N tags")
        .Values(ValueUse::kNever)
        .Send(SendWith<MergeTags>),
};

}  // namespace

Rows SearchRows() { return kSearchRows; }

}  // namespace holdfast::search
