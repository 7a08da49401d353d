// `holdfast --import FILE`: brings a Redis's or Valkey's data into a new data directory, or into a
// running server.
#pragma once

#include <optional>

namespace holdfast::server {

// Does what the command line asks for when it has --import; returns the exit code then: 0 when all
// was taken, 2 when something was left out, 1 when it failed. Blocks until it is done.
std::optional<int> RunImportTool(int argc, const char* const* argv, const char* const* environment);

}  // namespace holdfast::server
