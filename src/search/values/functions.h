// The functions and operators of expressions. They depend only on their arguments, since each node
// evaluates an index's FILTER by itself.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>
#include "search/values/value.h"

namespace holdfast::search {

struct Function;

inline Value Truth(bool is_true) { return Value(is_true ? 1.0 : 0.0); }

// ---- These throw Error.
// By its name in lower case.
const Function& FindFunction(std::string_view name, size_t arguments);
Value CallFunction(const Function& function, std::span<const Value> arguments);

}  // namespace holdfast::search
