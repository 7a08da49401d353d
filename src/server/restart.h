// Starts the server anew in the same process, so that it needs no supervisor.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "server/config_loader.h"

namespace holdfast::server {

// The options that a start with these arguments would have now.
Result<LoadedConfig> LoadConfigAgain(const std::vector<std::string>& arguments);

// Whether a new start would find a valid configuration. It may have been edited, or have come
// through a pipe. `config_file`: empty without one. Blocks.
Status CheckRestart(const std::vector<std::string>& arguments, const std::string& config_file);

// Runs no destructors, and returns only when it fails. `arguments`: all of argv. Any thread.
Status Restart(std::vector<std::string> arguments);

}  // namespace holdfast::server
