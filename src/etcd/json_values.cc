#include "etcd/json_values.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <span>
#include <string_view>

#include "base/numbers.h"
#include "base/simdjson.h"

namespace holdfast::etcd {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

constexpr size_t kDeepestJson = 256;  // protobuf takes 100 objects inside each other
constexpr size_t kLongestQuotedName = 40;

const FieldDescriptor* FieldNamed(const Descriptor* type, std::string_view name) {
  for (int i = 0; type != nullptr && i < type->field_count(); ++i) {
    const FieldDescriptor* const field = type->field(i);
    if (field->name() == name || field->json_name() == name) return field;
  }
  return nullptr;
}

// Empty when `name` is a value of the field's enum, or the number of one.
std::string WhyNoValueOf(const FieldDescriptor& field, std::string_view name) {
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

// Rewrites `token`, a string in its quotes that stands for `text`. Blanks fill what it gets shorter
// by.
void TidyBase64(std::string text, std::span<char> token) {
  constexpr std::string_view kDigits =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  if (text.contains('\n') || text.contains('\r')) {
    std::erase_if(text, [](char c) { return c == '\n' || c == '\r'; });
  }
  // These are no base64, and would end the string.
  if (text.contains('"') || text.contains('\\')) return;
  const size_t digits = text.find_last_not_of('=') + 1;
  if (digits % 4 >= 2) {
    // A last group of two digits has four spare bits, one of three has two.
    const size_t spare = digits % 4 == 2 ? 0xf : 0x3;
    const size_t value = kDigits.find(text[digits - 1]);
    if (value != std::string_view::npos) text[digits - 1] = kDigits[value & ~spare];
  }
  std::ranges::copy(text, token.begin() + 1);
  token[text.size() + 1] = '"';
  std::ranges::fill(token.subspan(text.size() + 2), ' ');
}

// Goes through `value`, a part of `json`, and returns why it is refused, or nothing. An object is
// a message of `type`, and a string a value of `field`; null: that is unknown. Throws
// simdjson_error.
std::string PrepareJsonValue(simdjson::ondemand::value value, const Descriptor* type,
                             const FieldDescriptor* field, size_t depth, std::string* json) {
  using simdjson::ondemand::json_type;
  if (depth == kDeepestJson) return "the JSON is nested too deeply";
  const json_type kind = value.type();
  if (kind == json_type::object) {
    for (simdjson::ondemand::field member : value.get_object()) {
      const FieldDescriptor* const named = FieldNamed(type, member.unescaped_key());
      const Descriptor* const inner = named == nullptr ? nullptr : named->message_type();
      std::string why = PrepareJsonValue(member.value(), inner, named, depth + 1, json);
      if (!why.empty()) return why;
    }
  } else if (kind == json_type::array) {
    for (simdjson::ondemand::value item : value.get_array()) {
      std::string why = PrepareJsonValue(item, type, field, depth + 1, json);
      if (!why.empty()) return why;
    }
  } else if (kind == json_type::string && field != nullptr) {
    const std::string_view token = value.raw_json_token();
    const std::string_view text = value.get_string();
    if (field->type() == FieldDescriptor::TYPE_ENUM) return WhyNoValueOf(*field, text);
    if (field->type() == FieldDescriptor::TYPE_BYTES) {
      // The parser has passed these bytes, and doesn't come back to them.
      TidyBase64(std::string(text), {json->data() + (token.data() - json->data()), token.size()});
    }
  }
  return {};
}

}  // namespace

bool PrepareJson(const Descriptor* type, std::string* json, std::string* why) {
  json->reserve(json->size() + simdjson::SIMDJSON_PADDING);
  try {
    simdjson::ondemand::parser parser;
    simdjson::ondemand::document document =
        parser.iterate(json->data(), json->size(), json->capacity());
    *why = PrepareJsonValue(document.get_value(), type, nullptr, 0, json);
  } catch (const simdjson::simdjson_error& error) {
    *why = fmt::format("invalid JSON: {}", error.what());
  }
  return why->empty();
}

}  // namespace holdfast::etcd
