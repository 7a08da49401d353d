// `holdfast --inspect DIR…` and `holdfast --recover`: what to do when the majority of a cluster
// is lost for good. They work on the directories of stopped nodes and serve nobody.
#pragma once

#include <optional>

namespace holdfast::server {

// Runs the tool that the command line names and returns the process's exit code: 0 when it has done
// what was asked. nullopt when none is named. The result goes to standard output, an error as one
// line to standard error.
std::optional<int> RunRecoverTool(int argc, const char* const* argv,
                                  const char* const* environment);

}  // namespace holdfast::server
