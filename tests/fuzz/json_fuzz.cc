// The parsers of src/json. The first byte chooses one:
//   t  JSON text. It is accepted if nlohmann's parser accepts it, and keeps its meaning
//   c  CBOR
//   p  a path, a line feed, and a document. Text and nodes give the same matches
//   e  a base, and edits after line feeds, as a damaged store may have them
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "base/check.h"
#include "json/document/document.h"
#include "json/path/select.h"
#include "json/text/cbor.h"
#include "json/text/float_arrays.h"
#include "json/text/parse.h"

namespace holdfast::json {
namespace {

std::string_view TakeLine(std::string_view* rest) {
  const std::string_view line = rest->substr(0, rest->find('\n'));
  rest->remove_prefix(std::min(line.size() + 1, rest->size()));
  return line;
}

// Repeated until the array is a node.
std::string Enlarged(std::string_view item) {
  std::string array = "[";
  while (array.size() <= kMostRunBytes) array.append(item).push_back(',');
  array.back() = ']';
  return array;
}

void TryText(std::string_view input, Work* work) {
  std::string text;
  try {
    text = Parse(input, work).text;
  } catch (const Error& error) {
    // nlohmann's skips a byte order mark, and stops at a zero byte.
    CHECK(error.text.find("at most") != std::string::npos || input.starts_with('\xef') ||
          input.find('\0') != std::string_view::npos || !nlohmann::json::accept(input));
    return;
  }
  CHECK(nlohmann::json::parse(input) == nlohmann::json::parse(text));
  CHECK(Parse(text, work).text == text);
  Document document;
  CHECK(document.SetBase(text) && document.Base() == text);
  CHECK(nlohmann::json::accept(RoundFloatArrays(text, "BF16", work)));
}

void TryPath(std::string_view input, Work* work) {
  const Path path = ParsePath(TakeLine(&input));
  const std::string text = Parse(Enlarged(input), work).text;
  Document document;
  CHECK(document.SetBase(text));
  const Matches in_text = Locate(Value(text), path.segments, work);
  const Matches in_nodes = Locate(document.root(), path.segments, work);
  CHECK(in_text.size() == in_nodes.size());
  for (size_t i = 0; i < in_text.size(); ++i) {
    CHECK(in_text[i].location == in_nodes[i].location);
    CHECK(in_text[i].value.bytes() == in_nodes[i].value.bytes());
  }
}

void TryEdits(std::string_view input) {
  Document document;
  if (!document.SetBase(Enlarged(TakeLine(&input)))) return;
  while (document.ApplyEdit(TakeLine(&input))) CHECK(!document.Base().empty());
}

void Try(char parser, std::string_view input) {
  uint64_t steps = 0;
  Work work([&steps](uint64_t more) {
    if ((steps += more) > 200'000) throw Error{"so many steps at most"};
  });
  try {
    if (parser == 't') TryText(input, &work);
    if (parser == 'c') TryText(CborToJson(input, &work), &work);
    if (parser == 'p') TryPath(input, &work);
    if (parser == 'e') TryEdits(input);
  } catch (const Error& error) {
    CHECK(!error.text.empty());
  }
}

}  // namespace
}  // namespace holdfast::json

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (size > 0) holdfast::json::Try(input[0], input.substr(1));
  return 0;
}
