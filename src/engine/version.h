// What this server calls itself.
#pragma once

#include <string_view>

namespace holdfast::engine {

inline constexpr std::string_view kVersion = "0.6.0";

// The Redis that clients take this server for: they choose features by it. The last one whose
// commands are all here, but for most of its modules (docs/differences.md).
inline constexpr std::string_view kRedisVersion = "8.6.0";

}  // namespace holdfast::engine
