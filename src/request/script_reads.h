// The keys that a request's scripts have read without declaring them, for a client that caches
// their replies (engine/notify/tracking.h). Plain data: any thread.
#pragma once

#include <cstddef>
#include <functional>
#include <set>
#include <string>
#include <string_view>

namespace holdfast::engine {

struct ScriptReads {
  static constexpr size_t kMostBytes = size_t{1} << 20;

  std::set<std::string, std::less<>> keys;
  size_t bytes = 0;  // of all that were added, roughly
  // False: the keys were too many, or a command has read all with a prefix or in an index.
  bool is_complete = true;

  void Add(std::string_view key) {
    if (!is_complete || keys.contains(key)) return;
    bytes += key.size() + sizeof(std::string);
    if (bytes > kMostBytes) return GiveUp();
    keys.emplace(key);
  }
  void GiveUp() {
    is_complete = false;
    keys.clear();
  }
};

}  // namespace holdfast::engine
