// The expressions of APPLY and FILTER (docs/aggregation.md#expressions). Parsing and evaluating
// throw Error.
#pragma once

#include <absl/functional/function_ref.h>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>
#include "search/values/functions.h"
#include "search/values/scanner.h"
#include "search/values/value.h"

namespace holdfast::search {

struct Expression {
  enum class Op : uint8_t { kConstant, kProperty, kCall, kAnd, kOr, kCase };

  Op op = Op::kConstant;
  Value constant = {};
  size_t slot = 0;
  const Function* function = nullptr;
  std::vector<Expression> operands = {};

  Value Evaluate(std::span<const Value> slots, Work* work) const;
  size_t MemoryBytes() const;
};

// `slot_of` gets the name of each property.
Expression ParseExpression(std::string_view text, const Parameters& parameters,
                           absl::FunctionRef<size_t(std::string_view name)> slot_of);

}  // namespace holdfast::search
