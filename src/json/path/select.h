// Finds the values that a path selects in a document.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstddef>
#include <span>
#include <string>

#include "json/document/value.h"
#include "json/path/path.h"
#include "json/work.h"

namespace holdfast::json {

struct Match {
  Value value;
  // Only from Locate: where it is (document/edit.h), and how many containers are around it.
  std::string location = {};
  size_t levels = 0;
};
using Matches = absl::InlinedVector<Match, 1>;

// In the order of RFC 9535, by which a value may come several times. Both throw Error at a limit.
Matches Select(Value root, std::span<const Segment> segments, Work* work);
Matches Locate(Value root, std::span<const Segment> segments, Work* work);

}  // namespace holdfast::json
