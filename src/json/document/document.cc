#include "json/document/document.h"

#include "data/objects/tight.h"

namespace holdfast::json {

size_t Document::MemoryBytes() const {
  if (node_ != nullptr) return sizeof *this + node_->MemoryBytes();
  return sizeof *this + (text_.capacity() > std::string().capacity() ? text_.capacity() + 1 : 0);
}

bool Document::SetBase(std::string_view base) {
  node_.reset();
  if (!IsLargeContainer(base)) {
    data::ReplaceTight(&text_, 0, text_.size(), base);
    return !base.empty();
  }
  node_ = Node::Build(base);
  std::string().swap(text_);
  return node_ != nullptr;
}

bool Document::ApplyEdit(std::string_view bytes) {
  Edit edit;
  if (!edit.Decode(bytes)) return false;
  if (node_ != nullptr) return node_->Apply(edit);
  if (edit.location.empty() && edit.kind == Edit::Kind::kAppend && text_.starts_with('"')) {
    data::ReplaceTight(&text_, text_.size() - 1, 0, Inside(edit.text));
    return true;
  }
  Step first;
  if (!first.TakeFrom(&edit.location) || !EditText(&text_, /*is_single=*/false, first, edit)) {
    return false;
  }
  return !IsLargeContainer(text_) || SetBase(text_);
}

}  // namespace holdfast::json
