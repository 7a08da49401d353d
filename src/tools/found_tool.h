// holdfast --found DIR: lets the node of a data directory found a cluster, once.
#pragma once

#include <optional>

namespace holdfast::server {

// The exit code; nullopt if the words don't ask for this tool.
std::optional<int> RunFoundTool(int argc, const char* const* argv);

}  // namespace holdfast::server
