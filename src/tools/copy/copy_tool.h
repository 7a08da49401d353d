// `holdfast --copy URL`: copies the keys of a Redis that runs, and what changes meanwhile, into a
// running server. For services that let no replicas connect.
#pragma once

#include <optional>

namespace holdfast::server {

// Does what the command line asks for when it has --copy; returns the exit code then: 0 when both
// sides are the same in the end, 2 when something was left out or differs, 1 when it failed. Blocks
// until it is done. Overwrites the password in `argv`.
std::optional<int> RunCopyTool(int argc, char** argv, const char* const* environment);

}  // namespace holdfast::server
