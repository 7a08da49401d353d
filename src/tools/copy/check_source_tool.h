// `holdfast --check-source host:port`: what REPLICAOF would find at a Redis, before it is tried.
#pragma once

#include <optional>

namespace holdfast::server {

// Does what the command line asks for when it has --check-source; returns the exit code then: 0
// when everything can be taken over, 2 when something can't. Changes nothing.
std::optional<int> RunCheckSourceTool(int argc, const char* const* argv,
                                      const char* const* environment);

}  // namespace holdfast::server
