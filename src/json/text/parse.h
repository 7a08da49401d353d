// From the JSON of RFC 8259 to canonical text (text.h). Any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "json/work.h"

namespace holdfast::json {

struct Parsed {
  std::string text;
  size_t levels = 0;  // of nesting; 0 for a scalar
};

// Members with equal names become one, with the position of the first and the value of the last.
// Throws Error.
Parsed Parse(std::string_view input, Work* work);

}  // namespace holdfast::json
