#include "server/restart.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "base/log.h"
#include "cluster/meta/reading.h"
#include "cluster/meta/users.h"
#include "commands/table.h"
#include "server/certificates.h"
#include "server/config_loader.h"

namespace holdfast::server {

Result<LoadedConfig> LoadConfigAgain(const std::vector<std::string>& arguments) {
  std::vector<const char*> argv;
  argv.reserve(arguments.size());
  for (const std::string& argument : arguments) argv.push_back(argument.c_str());
  return LoadConfig(static_cast<int>(argv.size()), argv.data(), environ);
}

Status CheckRestart(const std::vector<std::string>& arguments, const std::string& config_file) {
  if (std::error_code error;
      !config_file.empty() && !std::filesystem::is_regular_file(config_file, error)) {
    return Status::InvalidArgument(config_file + " can't be read again");
  }
  const Result<LoadedConfig> loaded = LoadConfigAgain(arguments);
  RETURN_IF_ERROR(loaded.status());
  RETURN_IF_ERROR(ReadCertificates(loaded.value().config).status());
  cluster::UserMap users;
  RETURN_IF_ERROR(cluster::ReadOwnUsers(commands::Table(), loaded.value().config, &users));
  return cluster::CheckRequirepass(loaded.value().config, users);
}

Status Restart(std::vector<std::string> arguments) {
  constexpr const char* kOwnProgram = "/proc/self/exe";
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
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
