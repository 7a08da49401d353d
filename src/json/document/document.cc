#include "json/document/document.h"

#include <utility>

#include "data/objects/tight.h"

namespace holdfast::json {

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
  if (auto* const node = std::get_if<std::shared_ptr<Node>>(&content_.form_)) {
    if (IsShared(*node)) *node = std::make_shared<Node>(**node);
    return (*node)->Apply(edit);
  }
  auto& text = std::get<std::string>(content_.form_);
  if (edit.location.empty() && edit.kind == Edit::Kind::kAppend && text.starts_with('"')) {
    data::ReplaceTight(&text, text.size() - 1, 0, Inside(edit.text));
    return true;
  }
  Step first;
  if (!first.TakeFrom(&edit.location) || !EditText(&text, /*is_single=*/false, first, edit)) {
    return false;
  }
  return !IsLargeContainer(text) || SetBase(text);
}

}  // namespace holdfast::json
