// A JSON document in memory: canonical text, or a node if it is a large container. As a journal its
// base is the canonical text, and its edits are those of edit.h.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "data/objects/journal.h"
#include "json/document/node.h"
#include "json/document/value.h"

namespace holdfast::json {

class Document final : public data::Journal {
 public:
  Value root() const { return node_ != nullptr ? Value(node_.get()) : Value(text_); }

  std::string Base() const override { return root().ToText(); }
  size_t MemoryBytes() const override;
  bool SetBase(std::string_view base) override;
  bool ApplyEdit(std::string_view bytes) override;

 private:
  std::string text_;  // empty with a node
  std::unique_ptr<Node> node_;
};

}  // namespace holdfast::json
