// Errors of the CLUSTER subcommands that take a node's id.
#pragma once

#include <string_view>

namespace holdfast::commands {

inline constexpr std::string_view kBadId =
    "ERR Invalid node id: 16 hexadecimal digits are expected";
inline constexpr std::string_view kUnknownNode = "ERR Unknown node ";  // the id follows

}  // namespace holdfast::commands
