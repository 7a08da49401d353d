// A JSON document in memory: canonical text, or a node if it is a large container. As a journal its
// base is the canonical text, and its edits are those of edit.h.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <variant>

#include "data/objects/journal.h"
#include "json/document/node.h"
#include "json/document/value.h"

namespace holdfast::json {

// The value of a document. A copy stays as it is when the document changes. It shares a node with
// the document, so only text is really copied.
class Content {
 public:
  Value root() const {
    const auto* const node = std::get_if<std::shared_ptr<Node>>(&form_);
    return node != nullptr ? Value(node->get()) : Value(std::get<std::string>(form_));
  }

 private:
  friend class Document;

  std::variant<std::string, std::shared_ptr<Node>> form_;  // the node isn't null
};

class Document final : public data::Journal {
 public:
  Value root() const { return content_.root(); }
  const Content& content() const { return content_; }

  std::string Base() const override { return root().ToText(); }
  size_t MemoryBytes() const override;
  bool SetBase(std::string_view base) override;
  bool ApplyEdit(std::string_view bytes) override;
  std::string InverseOf(std::string_view bytes) const override;

 private:
  void ApplyInverse(std::string_view inverse) override;
  bool Apply(Edit edit);

  Content content_;
};

}  // namespace holdfast::json
