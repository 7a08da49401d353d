#include "json/document/document.h"

#include <optional>
#include <utility>

#include "base/check.h"
#include "data/objects/tight.h"

namespace holdfast::json {
namespace {

// So many items of an array, with commas between them.
std::string ItemsOf(Value array, size_t first, size_t count) {
  std::string items;
  const auto append = [&items, &count](const Step&, Value item) {
    if (!items.empty()) items.push_back(',');
    item.AppendTo(&items);
    return --count > 0;
  };
  array.ForEach(append, first);
  return items;
}

}  // namespace

size_t Document::MemoryBytes() const {
  const auto* const text = std::get_if<std::string>(&content_.form_);
  if (text == nullptr) return sizeof *this + root().MemoryBytes();
  return sizeof *this + (text->capacity() > std::string().capacity() ? text->capacity() + 1 : 0);
}

bool Document::SetBase(std::string_view base) {
  auto& form = content_.form_;
  // Before the new value is built, so that both aren't in memory together.
  if (!std::holds_alternative<std::string>(form)) form = std::string();
  if (!IsLargeContainer(base)) {
    auto& text = std::get<std::string>(form);
    data::ReplaceTight(&text, 0, text.size(), base);
    return !base.empty();
  }
  std::shared_ptr<Node> node = Node::Build(base);
  if (node == nullptr) return false;
  form = std::move(node);
  return true;
}

bool Document::ApplyEdit(std::string_view bytes) {
  Edit edit;
  if (!edit.Decode(bytes)) return false;
  return edit.kind != Edit::Kind::kPutBefore && edit.kind != Edit::Kind::kCut && Apply(edit);
}

std::string Document::InverseOf(std::string_view bytes) const {
  using enum Edit::Kind;
  Edit edit;
  CHECK(edit.Decode(bytes));
  if (edit.kind == kAppend) {
    const size_t added = Inside(edit.text).size();
    return added == 0 ? std::string() : Edit{kCut, edit.location, {}, added}.Encode();
  }
  if (edit.kind == kInsert) return Edit{kRemove, edit.location, {}, edit.count}.Encode();
  Value parent = root();
  Step step;
  std::string_view rest = edit.location;
  std::string_view above;  // the parent's location
  while (step.TakeFrom(&rest) && !rest.empty()) {
    parent = parent.Child(step).value();
    above = edit.location.substr(0, edit.location.size() - rest.size());
  }
  if (edit.kind == kRemove && step.name.empty()) {
    return Edit{kInsert, edit.location, ItemsOf(parent, step.index, edit.count), edit.count}
        .Encode();
  }
  const std::optional<Value> child = parent.Child(step);
  if (!child.has_value()) return Edit{kRemove, edit.location}.Encode();
  const std::string_view next = edit.kind == kRemove ? parent.NameAfter(step) : std::string_view();
  if (next.empty()) return Edit{kSet, edit.location, child->ToText()}.Encode();
  std::string member = std::string(step.name) + ":";
  child->AppendTo(&member);
  return Edit{kPutBefore, Below(std::string(above), {.name = next}), member}.Encode();
}

void Document::ApplyInverse(std::string_view inverse) {
  Edit edit;
  CHECK(edit.Decode(inverse) && Apply(edit));
}

bool Document::Apply(Edit edit) {
  if (auto* const node = std::get_if<std::shared_ptr<Node>>(&content_.form_)) {
    if (IsShared(*node)) *node = std::make_shared<Node>(**node);
    return (*node)->Apply(edit);
  }
  auto& text = std::get<std::string>(content_.form_);
  if (edit.location.empty() && edit.kind == Edit::Kind::kAppend && text.starts_with('"')) {
    data::ReplaceTight(&text, text.size() - 1, 0, Inside(edit.text));
    return true;
  }
  if (edit.location.empty() && edit.kind == Edit::Kind::kCut) {
    data::ReplaceTight(&text, text.size() - 1 - edit.count, edit.count, {});
    return true;
  }
  Step first;
  if (!first.TakeFrom(&edit.location) || !EditText(&text, /*is_single=*/false, first, edit)) {
    return false;
  }
  return !IsLargeContainer(text) || SetBase(text);
}

}  // namespace holdfast::json
