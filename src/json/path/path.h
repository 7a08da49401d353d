// Paths: JSONPath (RFC 9535), and the older ones of Redis, which don't begin with `$`.
//
// Beyond the RFC, as in Redis: `=~` searches for a pattern of RE2; a dot may precede a bracket; a
// name after a dot may have `-`, `:` and `$`, and begin with a digit; strings may have control
// characters.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "json/path/pattern.h"

namespace holdfast::json {

struct Expression;

struct Wildcard {};
struct Slice {
  std::optional<int64_t> start;
  std::optional<int64_t> end;
  int64_t step = 1;
};
using Filter = std::unique_ptr<Expression>;
// A string is a name in canonical text; an integer is an index, from the end if it is negative.
using Selector = std::variant<std::string, int64_t, Wildcard, Slice, Filter>;

struct Segment {
  bool descends = false;  // `..`
  std::vector<Selector> selectors;

  // It selects one child at most.
  bool is_singular() const;
};

struct Expression {
  enum class Op : uint8_t {
    // These are true or false.
    kOr,
    kAnd,
    kNot,
    kEqual,
    kLess,
    kLessOrEqual,
    kPattern,
    // These have a value, and are true if they have a match.
    kFromRoot,
    kFromCurrent,
    // These have a value, or none.
    kLiteral,
    kLength,
    kCount,
    kValue,
  };

  Op op;
  std::vector<Expression> operands = {};
  std::vector<Segment> segments = {};  // of a query
  std::string literal = {};            // canonical text
  std::unique_ptr<Pattern> pattern = nullptr;

  bool is_test() const { return op <= Op::kFromCurrent; }
  bool has_value() const { return op >= Op::kFromRoot; }
};

// One thread at a time, since patterns are compiled as they are used.
struct Path {
  std::string_view text;
  // It is of the older kind: a command answers for one match, and not with an array for all.
  bool is_legacy = false;
  std::vector<Segment> segments;  // none: the root
};

// `text` must outlive the path. Throws Error.
Path ParsePath(std::string_view text);

}  // namespace holdfast::json
