#include "server/restart.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "base/log.h"

namespace holdfast::server {

bool CanRestart(const std::string& config_file) {
  std::error_code error;
  return config_file.empty() || std::filesystem::is_regular_file(config_file, error);
}

Status Restart(std::vector<std::string> arguments) {
  constexpr const char* kOwnProgram = "/proc/self/exe";
  std::vector<char*> argv;
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  FlushLog();
  // By its path the process keeps its name. An upgrade may have replaced that file.
  std::error_code error;
  ::execv(std::filesystem::read_symlink(kOwnProgram, error).c_str(), argv.data());
  ::execv(kOwnProgram, argv.data());
  return Status::FromErrno("the node can't restart itself", errno);
}

}  // namespace holdfast::server
