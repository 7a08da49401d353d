#include "resp/kept_reply.h"

#include <cstdint>
#include <vector>

#include "base/numbers.h"
#include "resp/writer.h"

namespace holdfast::resp {
namespace {

// Replies that are still to come inside of one.
struct Inside {
  uint64_t left;
  bool pairs;  // every second one begins a pair that has a header
};

// Takes the line at the front, without its end.
bool TakeLine(std::string_view* bytes, std::string_view* line) {
  const size_t end = bytes->find("\r\n");
  if (end == std::string_view::npos || end == 0) return false;
  *line = bytes->substr(0, end);
  bytes->remove_prefix(end + 2);
  return true;
}

// Takes the `size` bytes of a string and its end.
bool TakeString(std::string_view* bytes, uint64_t size, std::string_view* string) {
  if (size > bytes->size() || bytes->size() - size < 2 || bytes->substr(size, 2) != "\r\n") {
    return false;
  }
  *string = bytes->substr(0, size);
  bytes->remove_prefix(size + 2);
  return true;
}

// What isn't an aggregate: `line` is its first line.
bool TranslateOne(std::string_view line, std::string_view* kept, Writer* writer) {
  const std::string_view text = line.substr(1);
  uint64_t size;
  std::string_view string;
  switch (line[0]) {
    case '+':
    case '-':
    case ':':
      writer->Raw(line);
      writer->Raw("\r\n");
      return true;
    case '$':
      if (!ParseUint64(text, &size) || !TakeString(kept, size, &string)) return false;
      writer->Bulk(string);
      return true;
    case '_':
      text == "*" ? writer->NullArray() : writer->Null();
      return text.empty() || text == "*";
    case '?':
      for (const int protocol : {2, 3}) {
        if (!TakeLine(kept, &line) || line[0] != '$' || !ParseUint64(line.substr(1), &size) ||
            !TakeString(kept, size, &string)) {
          return false;
        }
        if (protocol == writer->protocol()) writer->Raw(string);
      }
      return text.empty();
    case '#':
      writer->Bool(text == "t");
      return text == "t" || text == "f";
    case ',':
      writer->NumberText(text);
      return true;
    case '(':
      writer->BigNumber(text);
      return true;
    case '=':
      if (!ParseUint64(text, &size) || size < 4 || !TakeString(kept, size, &string)) return false;
      writer->Verbatim(string.substr(0, 3), string.substr(4));
      return true;
    default:
      return false;
  }
}

// The header of an aggregate of `n` elements, or pairs; false when `type` is none.
bool TranslateHeader(char type, uint64_t n, Writer* writer, Inside* inside) {
  *inside = {n, false};
  switch (type) {
    case '*':
      writer->Array(n);
      return true;
    case '~':
      writer->Set(n);
      return true;
    case '>':
      writer->Push(n);
      return true;
    case '%':
      writer->Map(n);
      break;
    case '&':
      writer->Pairs(n);
      inside->pairs = writer->resp3();
      break;
    case '@':
      writer->NamedAt(writer->Mark(), n);
      inside->pairs = !writer->resp3();
      break;
    default:
      return false;
  }
  inside->left = 2 * n;
  return true;
}

}  // namespace

bool TakeKeptReply(std::string_view* kept, int protocol, std::string* out) {
  Writer writer(out, protocol);
  std::vector<Inside> open = {{1, false}};
  while (!open.empty()) {
    Inside& around = open.back();
    if (around.left == 0) {
      open.pop_back();
      continue;
    }
    if (around.pairs && around.left % 2 == 0) writer.Array(2);
    --around.left;
    std::string_view line;
    if (!TakeLine(kept, &line)) return false;
    uint64_t n;
    Inside inside{};
    if (std::string_view("*~>%&@").find(line[0]) == std::string_view::npos) {
      if (!TranslateOne(line, kept, &writer)) return false;
    } else if (!ParseUint64(line.substr(1), &n) || n > kept->size() ||
               !TranslateHeader(line[0], n, &writer, &inside)) {
      return false;
    } else {
      open.push_back(inside);
    }
  }
  return true;
}

}  // namespace holdfast::resp
