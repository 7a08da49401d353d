#include "search/commands/results.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "data/objects/hash_object.h"
#include "json/document/document.h"
#include "json/path/select.h"
#include "json/text/text.h"
#include "search/commands/call.h"
#include "search/index/cells.h"

namespace holdfast::search {
namespace {

// The names and values of one key. It doesn't give way, since the key could change meanwhile.
class ContentWriter {
 public:
  ContentWriter(const SearchRequest& request, resp::Writer& reply)
      : request_(request), reply_(reply), begin_(reply.Mark()) {}

  void WriteHash(const data::HashObject& hash) {
    const std::vector<Returned>& returned = request_.returned;
    for (const Returned& one : returned) {
      if (const auto value = hash.Find(one.hash_field)) WritePair(one.name, *value);
    }
    if (request_.returns_whole_hash) {
      hash.ForEach([this, has_first = count_ > 0](std::string_view name, std::string_view value) {
        if (!has_first || name != request_.returned[0].name) WritePair(name, value);
      });
    }
    reply_.MapAt(begin_, count_);
  }

  // Returns its steps.
  uint64_t WriteDocument(json::Value root) try {
    json::Work work = WorkOnDocument();
    for (const Returned& one : request_.returned) {
      const json::Matches matches = json::Select(root, one.path, &work);
      if (matches.empty()) continue;
      request_.dialect >= 3 ? WriteAll(one.name, matches) : WriteValue(one.name, matches[0].value);
    }
    reply_.MapAt(begin_, count_);
    return work.steps();
  } catch (const json::Error& error) {
    throw Error{"ERR " + error.text};
  }

 private:
  void WriteAll(std::string_view name, const json::Matches& matches) {
    std::string array;
    for (const json::Match& match : matches) {
      CheckReplyBytes(array.size() + match.value.bytes());
      array += array.empty() ? '[' : ',';
      match.value.AppendTo(&array);
    }
    WritePair(name, array += ']');
  }

  void WriteValue(std::string_view name, json::Value value) {
    switch (value.kind()) {
      case json::Kind::kNull:
        return;
      case json::Kind::kBoolean:
        return WritePair(name, value.text() == "true" ? "1" : "0");
      case json::Kind::kString:
        return WritePair(name, json::Unquote(value.text()));
      default:
        return value.text().empty() ? WritePair(name, value.ToText())
                                    : WritePair(name, value.text());
    }
  }

  void WritePair(std::string_view name, std::string_view value) {
    CheckReplyBytes(reply_.Mark() - begin_ + name.size() + value.size());
    reply_.Bulk(name);
    reply_.Bulk(value);
    ++count_;
  }

  const SearchRequest& request_;
  resp::Writer& reply_;
  const size_t begin_;
  size_t count_ = 0;
};

void WriteSortKey(const Field* field, const SortKey& key, resp::Writer& reply) {
  if (field == nullptr || key.is_missing) return reply.Null();
  if (field->type == FieldType::kTag) return reply.Bulk("$" + key.text);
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
  const Schema& schema = *hit.index->schema();
  const auto begins = [&reply](bool is_wanted, std::string_view name) {
    if (is_wanted && reply.resp3()) reply.Simple(name);
    return is_wanted;
  };
  if (reply.resp3()) reply.Map(ResultWidth(request) + 1);
  if (begins(true, "id")) reply.Bulk(hit.name());
  if (begins(request.has_scores, "score")) reply.Double(schema.score);
  if (begins(request.has_sort_keys, "sortkey")) WriteSortKey(request.order.field, hit.key, reply);
  if (begins(request.has_content, "extra_attributes")) {
    const data::Collection& value = hit.index->ValueOf(*hit.segment, hit.row);
    ContentWriter content(request, reply);
    if (schema.is_json()) {
      work->Add(content.WriteDocument(static_cast<const json::Document&>(value).root()));
    } else {
      content.WriteHash(static_cast<const data::HashObject&>(value));
    }
    work->Add(8 + request.returned.size());
  }
  if (begins(reply.resp3(), "values")) reply.Array(0);
  work->Step((reply.Mark() - begin) / 4);  // they were only copied
}

}  // namespace holdfast::search
