#include "json/document/value.h"

#include <algorithm>

#include "json/document/node.h"
#include "json/text/number.h"

namespace holdfast::json {

std::string_view KindName(Kind kind) {
  constexpr std::string_view kNames[] = {"null", "boolean", "number", "string", "array", "object"};
  return kNames[static_cast<size_t>(kind)];
}

Kind Value::kind() const {
  if (node_ != nullptr) return node_->is_object() ? Kind::kObject : Kind::kArray;
  switch (text_[0]) {
    case '{':
      return Kind::kObject;
    case '[':
      return Kind::kArray;
    case '"':
      return Kind::kString;
    case 't':
    case 'f':
      return Kind::kBoolean;
    case 'n':
      return Kind::kNull;
    default:
      return Kind::kNumber;
  }
}

void Value::AppendTo(std::string* out) const {
  if (node_ != nullptr) return node_->AppendTo(out);
  out->append(text_);
}

std::string Value::ToText() const {
  std::string text;
  text.reserve(bytes());
  AppendTo(&text);
  return text;
}

size_t Value::bytes() const { return node_ != nullptr ? node_->bytes() : text_.size(); }

size_t Value::MemoryBytes() const { return node_ != nullptr ? node_->MemoryBytes() : text_.size(); }

size_t Value::size() const {
  if (node_ != nullptr) return node_->size();
  if (!IsContainer(text_)) return 0;
  size_t size = 0;
  for (Children child(text_); child.Next();) ++size;
  return size;
}

std::optional<Value> Value::Child(const Step& step) const {
  if (kind() != (step.name.empty() ? Kind::kArray : Kind::kObject)) return std::nullopt;
  if (node_ != nullptr) return node_->Child(step);
  Children child(text_);
  return step.Seek(&child) ? std::optional(Value(child.value())) : std::nullopt;
}

std::string_view Value::NameAfter(const Step& step) const {
  if (node_ != nullptr) return node_->NameAfter(step);
  Children child(text_);
  return step.Seek(&child) && child.Next() ? child.name() : std::string_view();
}

bool Value::ForEach(Visit visit, size_t first) const {
  if (node_ != nullptr) return node_->ForEach(visit, first);
  if (!IsContainer(text_)) return true;
  Children child(text_);
  for (size_t i = 0; child.Next(); ++i) {
    if (i >= first && !visit({child.name(), i}, Value(child.value()))) return false;
  }
  return true;
}

size_t Value::lookup_bytes() const {
  if (node_ != nullptr) return kMostRunBytes / 4;
  return IsContainer(text_) ? text_.size() : 0;
}

bool AreEqual(Value a, Value b, Numbers numbers, Work* work) {
  if (a.kind() != b.kind()) return false;
  if (a.kind() == Kind::kNumber && numbers == Numbers::kByValue) {
    return std::is_eq(Number::Of(a.text()).Compare(Number::Of(b.text())));
  }
  if (!a.is_container()) {
    work->Step(std::min(a.bytes(), b.bytes()));
    return a.text() == b.text();
  }
  work->Step(a.lookup_bytes() + b.lookup_bytes());
  return a.size() == b.size() && a.ForEach([&](const Step& step, Value child) {
    work->Step(b.lookup_bytes() + step.name.size());
    const std::optional<Value> other = b.Child(step);
    return other.has_value() && AreEqual(child, *other, numbers, work);
  });
}

}  // namespace holdfast::json
