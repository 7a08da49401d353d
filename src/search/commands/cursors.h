// The results of FT.AGGREGATE that clients read page by page. They are finished when the first page
// leaves, and are kept in the memory of the client's node. Any core's thread; functions throw
// Error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>
#include "search/aggregate/plan.h"

namespace holdfast::engine {
class Core;
}

namespace holdfast::search {

inline constexpr size_t kMostPageBytes = size_t{4} << 20;  // a page is written without giving way

struct Cursor {
  std::string user;
  uint32_t db = 0;
  std::vector<std::string> prefixes;  // of its index
  Aggregation::Cursor options;
  uint64_t total = 0;
  std::string rows = {};  // each by AppendValues, with its length in front
  size_t read_bytes = 0;

  // Valid as long as the cursor.
  std::vector<std::string_view> NextPage();
  bool is_over() const { return read_bytes == rows.size(); }
};

// Returns its id.
uint64_t KeepCursor(engine::Core& core, Cursor cursor);
// Calls `use` under the lock of all cursors. The cursor ends if it is over afterwards. False: the
// user has no such cursor.
bool UseCursor(engine::Core& core, uint64_t id, std::string_view user,
               absl::FunctionRef<void(Cursor&)> use);

}  // namespace holdfast::search
