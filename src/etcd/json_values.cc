#include "etcd/json_values.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <charconv>
#include <string_view>
#include <vector>

#include "base/numbers.h"

namespace holdfast::etcd {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

constexpr size_t kDeepestJson = 256;  // protobuf takes 100 objects inside each other
constexpr size_t kLongestQuotedName = 40;

// An object or a list that has begun.
struct JsonLevel {
  const Descriptor* type = nullptr;        // of an object; null: a list, or of an unknown field
  const FieldDescriptor* field = nullptr;  // whose value comes next; null: it is unknown
  bool is_at_name = false;
};

// The text of a string without its quotes. Names and base64 are ASCII, so any other character that
// is escaped becomes a question mark.
std::string Unescaped(std::string_view raw) {
  constexpr std::string_view kLetters = "bfnrtv";
  constexpr std::string_view kMeanings = "\b\f\n\r\t\v";
  std::string text;
  for (size_t i = 0; i < raw.size(); ++i) {
    if (raw[i] != '\\' || i + 1 == raw.size()) {
      text += raw[i];
    } else if (raw[++i] == 'u') {
      const std::string_view digits = raw.substr(i + 1, 4);
      unsigned code = 0;
      const char* const end = digits.data() + digits.size();
      const bool is_whole = std::from_chars(digits.data(), end, code, 16).ptr - digits.data() == 4;
      text += is_whole && code < 0x80 ? static_cast<char>(code) : '?';
      i += digits.size();
    } else {
      const size_t letter = kLetters.find(raw[i]);
      text += letter == std::string_view::npos ? raw[i] : kMeanings[letter];
    }
  }
  return text;
}

const FieldDescriptor* FieldNamed(const Descriptor* type, const std::string& name) {
  for (int i = 0; type != nullptr && i < type->field_count(); ++i) {
    const FieldDescriptor* const field = type->field(i);
    if (field->name() == name || field->json_name() == name) return field;
  }
  return nullptr;
}

// Empty when `name` is a value of the field's enum, or the number of one.
std::string WhyNoValueOf(const FieldDescriptor& field, const std::string& name) {
  const google::protobuf::EnumDescriptor& type = *field.enum_type();
  int64_t number = 0;
  const bool is_number = ParseInt64(name, &number);
  std::string names;
  for (int i = 0; i < type.value_count(); ++i) {
    const google::protobuf::EnumValueDescriptor& value = *type.value(i);
    if (is_number ? value.number() == number : value.name() == name) return {};
    names.append(i == 0 ? "" : ", ").append(value.name());
  }
  return fmt::format("unknown value \"{}\" of {}: use one of {}",
                     name.substr(0, kLongestQuotedName), field.name(), names);
}

// Rewrites the string whose quotes are at `open` and `close`. Blanks fill what it gets shorter by.
void TidyBase64(std::string* json, size_t open, size_t close) {
  constexpr std::string_view kDigits =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  std::string_view text = std::string_view(*json).substr(open + 1, close - open - 1);
  if (text.find('\\') != std::string_view::npos) {
    std::string plain = Unescaped(text);
    std::erase_if(plain, [](char c) { return c == '\n' || c == '\r'; });
    // These are no base64, and would end the string.
    if (plain.find_first_of("\"'\\") != std::string::npos) return;
    const size_t size = plain.size();
    plain.append(1, (*json)[close]).resize(close - open, ' ');
    std::ranges::copy(plain, json->data() + open + 1);
    text = text.substr(0, size);
  }
  const size_t digits = text.find_last_not_of('=') + 1;
  if (digits % 4 < 2) return;
  // A last group of two digits has four spare bits, one of three has two.
  const size_t spare = digits % 4 == 2 ? 0xf : 0x3;
  char& last = (*json)[open + digits];
  if (const size_t value = kDigits.find(last); value != std::string_view::npos) {
    last = kDigits[value & ~spare];
  }
}

// The place of the quote that ends the string at `open`; npos without one.
size_t FindClosingQuote(std::string_view json, size_t open) {
  for (size_t at = open; (at = json.find(json[open], at + 1)) != std::string_view::npos;) {
    const size_t backslashes = at - 1 - json.find_last_not_of('\\', at - 1);
    if (backslashes % 2 == 0) return at;
  }
  return std::string_view::npos;
}

bool IsOfBareName(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_' || c == '$';
}

}  // namespace

// Protobuf also takes single quotes, and names without quotes.
bool PrepareJson(const Descriptor* type, std::string* json, std::string* why) {
  std::vector<JsonLevel> levels(1);  // the first one is outside of the message
  why->clear();
  for (size_t at = 0; at < json->size() && why->empty(); ++at) {
    const char c = (*json)[at];
    JsonLevel& level = levels.back();
    const FieldDescriptor* const field = level.field;
    if (c == '{' || c == '[') {
      const Descriptor* const inner = field == nullptr ? nullptr : field->message_type();
      levels.push_back(c == '[' ? JsonLevel{.field = field}
                                : JsonLevel{levels.size() == 1 ? type : inner, nullptr, true});
      if (levels.size() > kDeepestJson) *why = "the JSON is nested too deeply";
    } else if (c == '}' || c == ']') {
      if (levels.size() > 1) levels.pop_back();
    } else if (c == ',' || c == ':') {
      level.is_at_name = c == ',' && level.type != nullptr;
    } else if (c == '"' || c == '\'') {
      const size_t open = at;
      at = FindClosingQuote(*json, open);
      if (at == std::string::npos) break;
      const std::string_view raw = std::string_view(*json).substr(open + 1, at - open - 1);
      if (level.is_at_name) {
        level.field = FieldNamed(level.type, Unescaped(raw));
      } else if (field != nullptr && field->type() == FieldDescriptor::TYPE_ENUM) {
        *why = WhyNoValueOf(*field, Unescaped(raw));
      } else if (field != nullptr && field->type() == FieldDescriptor::TYPE_BYTES) {
        TidyBase64(json, open, at);
      }
    } else if (level.is_at_name && IsOfBareName(c)) {
      const size_t first = at;
      while (IsOfBareName((*json)[at + 1])) ++at;
      level.field = FieldNamed(level.type, json->substr(first, at + 1 - first));
    }
  }
  return why->empty();
}

}  // namespace holdfast::etcd
