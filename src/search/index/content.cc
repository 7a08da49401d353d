#include "search/index/content.h"

#include "json/document/document.h"
#include "json/text/text.h"

namespace holdfast::search {

json::Matches Content::Select(const Source& source) try {
  if (!work_.has_value()) work_.emplace(WorkOnDocument());
  return json::Select(static_cast<const json::Document&>(value_).root(),
                      source.field != nullptr ? source.field->path.segments : source.path, &*work_);
} catch (const json::Error& error) {
  throw Error{"ERR " + error.text};
}

std::optional<std::string_view> Content::TextOf(json::Value value) {
  switch (value.kind()) {
    case json::Kind::kNull:
      return std::nullopt;
    case json::Kind::kBoolean:
      return value.text() == "true" ? "1" : "0";
    case json::Kind::kString:
      return text_ = json::Unquote(value.text());
    default:
      return value.text().empty() ? text_ = value.ToText() : value.text();
  }
}

std::optional<std::string_view> Content::TextOf(const Source& source, bool as_array) {
  ++reads_;
  if (!is_json_)
    return hash().Find(source.field != nullptr ? source.field->identifier : source.hash_field);
  const json::Matches matches = Select(source);
  if (matches.empty()) return std::nullopt;
  if (!as_array) return TextOf(matches[0].value);
  text_.clear();
  for (const json::Match& match : matches) {
    CheckReplyBytes(text_.size() + match.value.bytes());
    text_ += text_.empty() ? '[' : ',';
    match.value.AppendTo(&text_);
  }
  return text_ += ']';
}

Value Content::ValueOf(const Source& source) {
  std::optional<std::string_view> text;
  bool is_number = source.field != nullptr && source.field->type == FieldType::kNumeric;
  if (!is_json_) {
    text = TextOf(source);
  } else if (const json::Matches matches = Select(source); !matches.empty()) {
    text = TextOf(matches[0].value);
    is_number = matches[0].value.kind() == json::Kind::kNumber ||
                matches[0].value.kind() == json::Kind::kBoolean;
  }
  if (!text.has_value()) return {};
  const std::optional<double> number = is_number ? ReadNumber(*text) : std::nullopt;
  return number.has_value() ? Value(*number) : Value(*text);
}

std::string Content::FirstString(const Field& field) {
  if (!is_json_) return std::string(TextOf(Source{&field}).value_or(""));
  const auto is_null = [this](const json::Step&, json::Value one) {
    return !TextOf(one).has_value();
  };
  for (const json::Match& match : Select({&field})) {
    if (match.value.is_container() ? !match.value.ForEach(is_null)
                                   : TextOf(match.value).has_value())
      return text_;
  }
  return {};
}

}  // namespace holdfast::search
