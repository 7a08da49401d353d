// The parsers of src/search. The input has three lines of words, with tabs between the words:
//
//     a definition
//     a search, an aggregation or an IFNONE
//     keys: documents, or values for all fields of a hash
//
// A query and its negation have to divide the indexed keys between them, and an aggregation has to
// be able to read its own part.
#include <absl/strings/str_split.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "data/keyspace.h"
#include "json/document/document.h"
#include "json/module.h"
#include "json/text/parse.h"
#include "search/aggregate/pipeline.h"
#include "search/query/finder.h"
#include "search/query/search_request.h"

namespace holdfast::search {
namespace {

std::unique_ptr<data::Collection> MakeValue(const Schema& schema, const std::string& text) {
  if (schema.is_json()) {
    json::Work work;
    auto document = std::make_unique<json::Document>();
    CHECK(document->SetBase(json::Parse(text, &work).text));
    return document;
  }
  auto hash = data::NewCollection(schema.key_type, {});
  for (const Field& field : schema.fields) hash->Put(field.identifier, text, {});
  return hash;
}

void Aggregate(const Aggregation& plan, const Index& index, const Segment& segment, Work* work) {
  Pipeline leader(plan, work);
  Finder finder(plan.selection, *index.schema(), work);
  finder.AddSegment(index, segment);
  finder.ForEach([&leader](Hit&& hit) { leader.Add(hit); });
  std::string part;
  leader.AppendPart(&part);
  ByteReader in(part);
  Pipeline merged(plan, work);
  merged.Merge(&in);
  merged.Finish([](std::span<const Value> row) { CHECK(row.size() % 2 == 0); });
}

ParsedQuery Search(SearchRequest request, const Index& index, const Segment& segment, Work* work) {
  Finder finder(request.selection, *index.schema(), work);
  finder.AddSegment(index, segment);
  Ranking ranking(request.order, request.count, work);
  const uint64_t total = finder.Rank(&ranking);
  CHECK(ranking.Take().size() == std::min(total, request.count));
  return std::move(request.selection.query);
}

void Try(const std::shared_ptr<const Schema>& shared, const std::vector<std::string>& words,
         const std::vector<std::string>& values) {
  constexpr size_t kKeys = 8;
  const Schema& schema = *shared;
  ManualClock clock(1000);
  data::Keyspace::Options options;
  options.clock = &clock;
  data::Keyspace keyspace(options);
  const Index index(*keyspace.Logical(0), shared);
  Segment segment(schema, 0);
  for (size_t i = 0; i < values.size() && i < 2 * kKeys; ++i) {
    const std::string name = std::to_string(i % kKeys);
    auto value = MakeValue(schema, values[i]);
    std::string key;
    std::string record;
    data::AppendMetaKey(&key, KeySlot(name), 0, name);
    data::AppendMeta(&record, {.type = schema.key_type, .version = 1, .revision = 1, .created = 1});
    record += value->Head();
    CHECK(keyspace.Restore(key, &record, std::move(value)).ok());
    segment.Update(schema, segment.RowOf(name),
                   *keyspace.Logical(0)->table.Find(keyspace.Hash(name)));
  }
  const auto look = [](uint64_t steps) {
    if (steps > 200'000) throw Error{"so many steps at most"};
  };
  Work work(look);
  const std::vector<std::string_view> args(words.begin(), words.end());
  const std::string_view option = args.size() > 1 ? args[1] : "";
  constexpr int kDialect = 1;
  if (option == "LOAD")
    return Aggregate(ParseAggregation(args, schema, kDialect), index, segment, &work);
  ParsedQuery query = option == "EXCEPT"
                          ? ParseIfNone(args, schema)
                          : Search(ParseSearch(args, schema, kDialect), index, segment, &work);
  const uint64_t found = Matches(query.root, segment, &work).size();
  CHECK(found + Matches(Not(std::move(query.root)), segment, &work).size() ==
        segment.indexed().size());
  for (size_t i = 0; i < kKeys; ++i) segment.Erase(schema, segment.RowOf(std::to_string(i)));
  CHECK(segment.empty() && segment.CountEntries() == 0);
}

}  // namespace
}  // namespace holdfast::search

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  [[maybe_unused]] static const bool kHasTypes =
      (holdfast::engine::SetModules({holdfast::json::MakeModule()}), true);
  const std::vector<std::string> lines = absl::StrSplit(std::string(data, data + size), '\n');
  if (lines.size() < 3) return 0;
  const auto words = [&lines](size_t i) -> std::vector<std::string> {
    return absl::StrSplit(lines[i], '\t');
  };
  try {
    using holdfast::search::Schema;
    holdfast::search::Try(std::make_shared<Schema>(Schema::Portable(words(0))), words(1), words(2));
  } catch (const holdfast::search::Error& error) {
    CHECK(!error.text.empty());
    CHECK(!error.text.starts_with("ERR another node") ||
          holdfast::ToUpper(lines[1]).find(holdfast::search::kFrequenciesOption) !=
              std::string::npos);
  } catch (const holdfast::json::Error& error) {
    CHECK(!error.text.empty());
  }
  return 0;
}
