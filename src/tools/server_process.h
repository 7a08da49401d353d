// What a running server was started with, as /proc has it. For `--ping --pid`.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace holdfast::server {

struct ServerProcess {
  std::vector<std::string> words;  // the program, and its arguments
  std::vector<std::string> variables;
};

// The server is process `pid`, or else the oldest one below it, as under a container's init. Every
// process counts as below process 1, since a pod's containers may share their processes.
Result<ServerProcess> FindServerProcess(const std::string& pid);

}  // namespace holdfast::server
