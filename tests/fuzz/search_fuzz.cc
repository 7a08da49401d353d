// The parsers of src/search. The input has three lines of words, with tabs between the words:
//
//     a definition
//     a search, or an IFNONE
//     keys: documents, or values for all fields of a hash
//
// A query and its negation have to divide the indexed keys between them.
#include <absl/strings/str_split.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "json/document/document.h"
#include "json/text/parse.h"
#include "search/query/matches.h"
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
  for (const Field& field : schema.fields) hash->Put(field.identifier, text);
  return hash;
}

void Try(const Schema& schema, const std::vector<std::string>& words,
         const std::vector<std::string>& values) {
  constexpr size_t kKeys = 8;
  Segment segment(schema, 0);
  for (size_t i = 0; i < values.size() && i < 2 * kKeys; ++i) {
    const std::string name = std::to_string(i % kKeys);
    data::Object* const object = data::Object::CreateCollection(name, {.type = schema.key_type},
                                                                MakeValue(schema, values[i]));
    segment.Update(schema, segment.RowOf(name), *object);
    data::Object::Free(object);
  }
  const auto look = [](uint64_t steps) {
    if (steps > 200'000) throw Error{"so many steps at most"};
  };
  Work work(look);
  const std::vector<std::string_view> args(words.begin(), words.end());
  const bool is_guard = args.size() > 1 && args[1] == "EXCEPT";
  Query query = is_guard ? ParseIfNone(args, schema) : ParseSearch(args, schema).query;
  const uint64_t found = Matches(query, segment, &work).size();
  CHECK(found + Matches(Not(std::move(query)), segment, &work).size() == segment.indexed().size());
  for (size_t i = 0; i < kKeys; ++i) segment.Erase(schema, segment.RowOf(std::to_string(i)));
  CHECK(segment.empty() && segment.entries() == 0);
}

}  // namespace
}  // namespace holdfast::search

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<std::string> lines = absl::StrSplit(std::string(data, data + size), '\n');
  if (lines.size() < 3) return 0;
  const auto words = [&lines](size_t i) -> std::vector<std::string> {
    return absl::StrSplit(lines[i], '\t');
  };
  try {
    holdfast::search::Try(holdfast::search::Schema(words(0)), words(1), words(2));
  } catch (const holdfast::search::Error& error) {
    CHECK(!error.text.empty());
  } catch (const holdfast::json::Error& error) {
    CHECK(!error.text.empty());
  }
  return 0;
}
