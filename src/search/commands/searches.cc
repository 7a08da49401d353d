// The commands that search: FT.SEARCH, IFNONE and FT.TAGVALS.
#include <algorithm>
#include <deque>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "search/commands/call.h"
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

Found FindFirst(const Snapshot& snapshot, const Query& query, Order order, uint64_t most,
                Work* work) {
  Ranking ranking(order, most, work);
  uint64_t total = 0;
  snapshot.ForEachSegment([&](const Index& index, const Segment& segment) {
    const Matches matches(query, segment, work);
    total += matches.size();
    ranking.Add(index, segment, matches);
  });
  return {total, ranking.Take()};
}

// A part is this, and then a PartHit for each of the partition's first offset + count, in order.
struct PartHead {
  uint64_t total = 0;
  uint64_t offset = 0;
  uint64_t count = 0;
  uint64_t width = 0;
  bool descends = false;

  static auto Fields(auto& self) {
    return std::tie(self.total, self.offset, self.count, self.width, self.descends);
  }
};

struct PartHit {
  SortKey key;
  std::string key_name;
  std::string result;          // in the client's protocol
  ByteReader* rest = nullptr;  // of its part, while merging

  std::string_view name() const { return key_name; }
  static auto Fields(auto& self) { return std::tie(self.key, self.key_name, self.result); }
};

void WritePart(std::string part, const SearchRequest& request, const Found& found,
               resp::Writer& reply, Work* work) {
  AppendFields(&part, PartHead{found.total, request.offset, request.count, ResultWidth(request),
                               request.order.descends});
  for (const Hit& hit : found.hits) {
    PartHit one{hit.key, std::string(hit.name()), {}};
    resp::Writer result(&one.result, reply.protocol());
    WriteResult(request, hit, result, work);
    AppendFields(&part, one);
    CheckReplyBytes(part.size());
  }
  reply.Bulk(part);
}

void MergePages(std::span<ByteReader> parts, resp::Writer& reply) {
  PartHead head;
  uint64_t total = 0;
  std::vector<PartHit> heap;  // the next of each part
  const auto is_after = [&head](const PartHit& a, const PartHit& b) {
    return IsBefore(b, a, head.descends);
  };
  const auto advance = [&](ByteReader* part) {
    if (part->empty()) return;
    heap.emplace_back(TakeFromPart<PartHit>(part)).rest = part;
    std::ranges::push_heap(heap, is_after);
  };
  for (ByteReader& part : parts) {
    head = TakeFromPart<PartHead>(&part);
    total += head.total;
    advance(&part);
  }
  std::string results;
  uint64_t rank = 0;
  for (; rank < head.offset + head.count && !heap.empty(); ++rank) {
    std::ranges::pop_heap(heap, is_after);
    if (rank >= head.offset) results += heap.back().result;
    CheckReplyBytes(results.size());
    ByteReader* const part = heap.back().rest;
    heap.pop_back();
    advance(part);
  }
  WriteResults(total, rank - std::min(rank, head.offset), head.width, reply,
               [&] { reply.Raw(results); });
}

void WritePage(const SearchRequest& request, const Found& found, resp::Writer& reply, Work* work) {
  const auto page = std::span(found.hits).subspan(std::min(request.offset, found.hits.size()));
  const size_t begin = reply.Mark();
  WriteResults(found.total, page.size(), ResultWidth(request), reply, [&] {
    for (const Hit& hit : page) {
      WriteResult(request, hit, reply, work);
      CheckReplyBytes(reply.Mark() - begin);
    }
  });
}

void Search(Call& call) {
  Index& index = call.RequireIndex(call.args[1]);
  SearchRequest parsed = ParseSearch(call.args.subspan(2), *index.schema());
  call.timeout_ms = parsed.timeout_ms.value_or(call.timeout_ms);
  Snapshot taken = call.TakeSnapshot();
  parsed.query = taken.Visible(std::move(parsed.query));
  uint64_t& searches = index.searches_by_dialect[static_cast<size_t>(parsed.dialect) - 1];
  auto read = [request = std::move(parsed),
               part = call.IsPart() ? BeginPart(index.definition) : ""](
                  const Snapshot& snapshot, resp::Writer& reply, Work* work) {
    const uint64_t most = request.count == 0 ? 0 : request.offset + request.count;
    const Found found = FindFirst(snapshot, request.query, request.order, most, work);
    if (!part.empty()) return WritePart(part, request, found, reply, work);
    reply.ByProtocol([&](resp::Writer& writer) { WritePage(request, found, writer, work); });
  };
  call.Answer(std::move(taken), std::move(read));
  if (!call.IsPart() || call.ctx.HasSlot(0)) ++searches;
}

// ---- IFNONE

void IfNone(Call& call) {
  if (call.ctx.caller.guards_asked) return call.ctx.reply.Ok();
  const Index& index = call.RequireIndex(call.args[1]);
  Query parsed = ParseIfNone(call.args.subspan(2), *index.schema());
  Snapshot taken = call.TakeSnapshot();
  auto read = [query = taken.Visible(std::move(parsed)),
               part = call.IsPart() ? BeginPart(index.definition) : ""](
                  const Snapshot& snapshot, resp::Writer& reply, Work* work) {
    snapshot.ForEachSegment([&](const Index&, const Segment& segment) {
      Matches(query, segment, work).ForEach([&segment](RowId row) -> bool {
        throw Error{"FOUND " + std::string(segment.NameOf(row))};
      });
    });
    part.empty() ? reply.Ok() : reply.Bulk(part);
  };
  call.Answer(std::move(taken), std::move(read));
}

// A partition that finds a key answers an error, which is then the reply.
void MergeNothingFound(std::span<ByteReader>, resp::Writer& reply) { reply.Ok(); }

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
    CheckReplyBytes(reply.Mark() - begin + part.size());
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

void MergeTags(std::span<ByteReader> parts, resp::Writer& reply) {
  std::vector<std::deque<std::string_view>> lists;
  for (ByteReader& part : parts) {
    lists.emplace_back();
    for (std::string_view tag; part.ReadLengthPrefixed(&tag);) lists.back().push_back(tag);
  }
  Work work(Work::Never);
  WriteTags(std::move(lists), {}, reply, &work);
}

constexpr Row kSearchRows[] = {
    Row("ft.search", Handler<Search>, -3, kReadonly, IndexName(), "1.0.0",
        "index query [NOCONTENT] [WITHSCORES] [WITHSORTKEYS] [FILTER field min max] "
        "[GEOFILTER field longitude latitude radius unit] [INKEYS count name [name ...]] "
        "[RETURN count field [field ...]] [SORTBY field [ASC | DESC]] [LIMIT offset count] "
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
