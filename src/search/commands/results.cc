#include "search/commands/results.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "search/index/content.h"
#include "search/query/neighbours.h"

namespace holdfast::search {
namespace {

void WriteContent(const SearchRequest& request, const Hit& hit, resp::Writer& reply, Work* work) {
  const size_t begin = reply.Mark();
  size_t count = 0;
  const auto write = [&](std::string_view name, std::string_view value) {
    work->HoldReply(reply.Mark() - begin + name.size() + value.size());
    reply.Bulk(name);
    reply.Bulk(value);
    ++count;
  };
  absl::InlinedVector<std::string_view, 2> shown;
  for (const Returned& one : request.returned) {
    if (one.distance == nullptr) continue;
    if (const auto distance = DistanceOf(*one.distance, *hit.segment, hit.row, work))
      write(shown.emplace_back(one.name), NumberText(*distance));
  }
  Content content(*hit.index->schema(), hit.index->ValueOf(*hit.segment, hit.row));
  for (const Returned& one : request.returned) {
    if (one.distance != nullptr) continue;
    if (const auto text = content.TextOf(one.source, request.selection.dialect >= 3))
      write(shown.emplace_back(one.name), *text);
  }
  if (request.returns_whole_hash) {
    content.hash().ForEach([&](std::string_view name, std::string_view value) {
      if (std::ranges::count(shown, name) == 0) write(name, value);
    });
  }
  reply.MapAt(begin, count);
  work->Add(content.steps());
}

void WriteSortKey(const Order& order, const SortKey& key, resp::Writer& reply) {
  const Field* const field = order.distance != nullptr ? order.distance->field : order.field;
  if (field == nullptr || key.is_missing) return reply.Null();
  if (field->has_strings()) return reply.Bulk("$" + key.text);
  const bool is_geohash = field->type == FieldType::kGeo;
  reply.Bulk("#" +
             (is_geohash ? std::to_string(key.number) : FormatDouble(NumberOfKey(key.number))));
}

}  // namespace

size_t ResultWidth(const SearchRequest& request) {
  return size_t{1} + request.has_scores + request.has_sort_keys + request.has_content;
}

void WriteResults(uint64_t total, size_t count, size_t width, resp::Writer& reply,
                  absl::FunctionRef<void()> write_results) {
  if (!reply.resp3()) {
    reply.Array(1 + count * width);
    reply.Integer(static_cast<int64_t>(total));
    return write_results();
  }
  reply.Map(5);
  reply.Simple("attributes");
  reply.Array(0);
  reply.Simple("format");
  reply.Simple("STRING");
  reply.Simple("results");
  reply.Array(count);
  write_results();
  reply.Simple("total_results");
  reply.Integer(static_cast<int64_t>(total));
  reply.Simple("warning");
  reply.Array(0);
}

void WriteResult(const SearchRequest& request, const Hit& hit, resp::Writer& reply, Work* work) {
  const size_t begin = reply.Mark();
  const auto begins = [&reply](bool is_wanted, std::string_view name) {
    if (is_wanted && reply.resp3()) reply.Simple(name);
    return is_wanted;
  };
  if (reply.resp3()) reply.Map(ResultWidth(request) + 1);
  if (begins(true, "id")) reply.Bulk(hit.name());
  if (begins(request.has_scores, "score")) reply.Double(hit.score);
  if (begins(request.has_sort_keys, "sortkey")) WriteSortKey(request.order, hit.key, reply);
  if (begins(request.has_content, "extra_attributes")) WriteContent(request, hit, reply, work);
  if (begins(reply.resp3(), "values")) reply.Array(0);
  work->Step((reply.Mark() - begin) / 4);  // they were only copied
}

}  // namespace holdfast::search
