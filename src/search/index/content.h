// Reads values from a key itself, where an index doesn't have them. The key could change if the
// reader gave way, so it is used without that. Its functions throw Error at a limit.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include "data/objects/collection.h"
#include "data/objects/hash_object.h"
#include "json/path/select.h"
#include "search/index/cells.h"
#include "search/index/schema.h"

namespace holdfast::search {

class Content {
 public:
  // REQUIRES: the value is of the schema's type.
  Content(const Schema& schema, const data::Collection& value)
      : is_json_(schema.is_json()), value_(value) {}

  // As a reply shows it; valid until the next call. `as_array`: all matches of a path, not the
  // first.
  std::optional<std::string_view> TextOf(const Source& source, bool as_array = false);
  // As an expression sees it.
  Value ValueOf(const Source& source);
  // The first string of a TEXT field.
  std::string FirstString(const Field& field);
  // REQUIRES: it is one.
  const data::HashObject& hash() const { return static_cast<const data::HashObject&>(value_); }
  // For Work::Add, afterwards.
  uint64_t steps() const { return 8 + reads_ + (work_.has_value() ? work_->steps() : 0); }

 private:
  json::Matches Select(const Source& source);
  std::optional<std::string_view> TextOf(json::Value value);

  const bool is_json_;
  const data::Collection& value_;
  std::optional<json::Work> work_;
  uint64_t reads_ = 0;
  std::string text_;
};

}  // namespace holdfast::search
