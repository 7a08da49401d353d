#include "search/commands/cursors.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <utility>
#include "base/rng.h"
#include "engine/core.h"
#include "search/index/cells.h"

namespace holdfast::search {
namespace {

constexpr size_t kMostCursors = 16'384;
constexpr size_t kMostCursorBytes = size_t{256} << 20;
constexpr uint64_t kSweepMs = 1000;

struct KeptCursor {
  Cursor cursor;
  size_t bytes;
  int64_t used_ms;

  bool IsIdleAt(int64_t now_ms) const {
    return std::cmp_greater(now_ms - used_ms, std::min(cursor.options.most_idle_ms,
                                                       Aggregation::Cursor().most_idle_ms));
  }
};

struct AllCursors {
  std::mutex mutex;
  std::map<uint64_t, KeptCursor> by_id;
  size_t bytes = 0;
  bool is_swept = false;

  auto Erase(std::map<uint64_t, KeptCursor>::iterator it) {
    bytes -= it->second.bytes;
    return by_id.erase(it);
  }
};

AllCursors& TheCursors() {
  static AllCursors all;
  return all;
}

void SweepLater(engine::Core& core) {
  core.RunAfter(kSweepMs, [&core] {
    AllCursors& all = TheCursors();
    const std::lock_guard lock(all.mutex);
    const int64_t now_ms = core.clock().MonotonicMs();
    for (auto it = all.by_id.begin(); it != all.by_id.end();)
      it = it->second.IsIdleAt(now_ms) ? all.Erase(it) : std::next(it);
    all.is_swept = !all.by_id.empty();
    if (all.is_swept) SweepLater(core);
  });
}

}  // namespace

std::vector<std::string_view> Cursor::NextPage() {
  std::vector<std::string_view> page;
  std::string_view rest = std::string_view(rows).substr(read_bytes);
  for (size_t bytes = 0; !rest.empty() && page.size() < options.count && bytes < kMostPageBytes;) {
    bytes += 16 + page.emplace_back(TakeItem(&rest)).size();
  }
  read_bytes = rows.size() - rest.size();
  return page;
}

uint64_t KeepCursor(engine::Core& core, Cursor cursor) {
  size_t bytes = cursor.rows.size();
  for (const std::string& prefix : cursor.prefixes) bytes += sizeof(std::string) + prefix.size();
  AllCursors& all = TheCursors();
  const std::lock_guard lock(all.mutex);
  if (all.by_id.size() == kMostCursors || all.bytes + bytes > kMostCursorBytes) {
    throw Error{
        "ERR a node keeps 16,384 cursors with 256 MB at most: read others to their end, or use "
        "FT.CURSOR DEL"};
  }
  // Random, so that another node or a later run doesn't know it; short enough for a double.
  uint64_t id = (RandomSeed() >> 18) + 1;
  while (all.by_id.contains(id)) ++id;
  all.by_id.emplace(id, KeptCursor{std::move(cursor), bytes, core.clock().MonotonicMs()});
  all.bytes += bytes;
  if (!std::exchange(all.is_swept, true)) SweepLater(core);
  return id;
}

bool UseCursor(engine::Core& core, uint64_t id, std::string_view user,
               absl::FunctionRef<void(Cursor&)> use) {
  AllCursors& all = TheCursors();
  const std::lock_guard lock(all.mutex);
  const int64_t now_ms = core.clock().MonotonicMs();
  const auto it = all.by_id.find(id);
  if (it == all.by_id.end() || it->second.cursor.user != user || it->second.IsIdleAt(now_ms))
    return false;
  use(it->second.cursor);
  it->second.used_ms = now_ms;
  if (it->second.cursor.is_over()) all.Erase(it);
  return true;
}

}  // namespace holdfast::search
