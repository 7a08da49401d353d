// Which sections INFO has, and what several of them need.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/log.h"
#include "engine/engine.h"

namespace holdfast::commands {

// Appends one line.
template <typename... Args>
void Add(std::string* out, fmt::format_string<Args...> format, Args&&... args) {
  out->append(fmt::format(format, std::forward<Args>(args)...)).append("\r\n");
}

// "1.50M", as Redis shortens sizes.
std::string HumanBytes(uint64_t bytes);
// 40 hex digits that no other run of any node has.
std::string RunId(const engine::Engine& engine);
// Unix time of the last flush to LevelDB; at first, of the start.
int64_t LastSaveSeconds(engine::Core& core);
// A percentile without needless zeros: "50", "99.9".
std::string ShortPercentile(double percentile);
// The sections that INFO's arguments (in any case) ask for, in the order of the answer; unknown
// names are ignored. No argument: the default ones.
std::vector<std::string_view> SectionsFor(const std::vector<std::string>& wanted);

}  // namespace holdfast::commands
