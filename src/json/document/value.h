// A view of a JSON value, which is canonical text or a node (node.h). It is valid while its
// document is unchanged.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "json/document/edit.h"
#include "json/work.h"

namespace holdfast::json {

class Node;

enum class Kind : uint8_t { kNull, kBoolean, kNumber, kString, kArray, kObject };
std::string_view KindName(Kind kind);

class Value {
 public:
  // Returns whether to go on.
  using Visit = absl::FunctionRef<bool(const Step& step, Value child)>;

  // REQUIRES: !text.empty().
  explicit Value(std::string_view text) : text_(text) {}
  explicit Value(const Node* node) : node_(node) {}

  Kind kind() const;
  bool is_container() const { return kind() >= Kind::kArray; }
  // Empty for a node; a scalar is never one.
  std::string_view text() const { return text_; }

  // Its canonical text, and the size of that.
  void AppendTo(std::string* out) const;
  std::string ToText() const;
  size_t bytes() const;
  size_t MemoryBytes() const;

  // The number of children. A scalar has none.
  size_t size() const;
  std::optional<Value> Child(const Step& step) const;
  // The name of the member behind this one; empty for the last. REQUIRES: the member is there.
  std::string_view NameAfter(const Step& step) const;
  // Visits the children in order, in an array those from `first` on. False: `visit` has stopped.
  bool ForEach(Visit visit, size_t first = 0) const;
  // About how many bytes Child and size read.
  size_t lookup_bytes() const;

 private:
  std::string_view text_;
  const Node* node_ = nullptr;
};

// Whether 2 equals 2.0.
enum class Numbers : uint8_t { kByValue, kByText };
// The order of members doesn't matter.
bool AreEqual(Value a, Value b, Numbers numbers, Work* work);

}  // namespace holdfast::json
