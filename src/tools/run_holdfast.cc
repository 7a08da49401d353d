#include "tools/run_holdfast.h"

#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <optional>
#include <sstream>
#include <string>

#include "base/memory.h"
#include "commands/table.h"
#include "server/command_line.h"
#include "server/config_loader.h"
#include "server/server.h"
#include "tools/backup_tool.h"
#include "tools/copy/check_source_tool.h"
#include "tools/copy/copy_tool.h"
#include "tools/found_tool.h"
#include "tools/import/etcd_import_tool.h"
#include "tools/import/import_tool.h"
#include "tools/manual_tool.h"
#include "tools/ping_tool.h"
#include "tools/recover_tool.h"

namespace holdfast::server {
namespace {

void Complain(const std::string& line) { std::fprintf(stderr, "holdfast: %s\n", line.c_str()); }

// The exit code of the tool that the words ask for; nullopt if they ask for none, or for help.
std::optional<int> RunTool(int argc, char** argv) {
  if (HelpTopic(argc, argv).has_value()) return std::nullopt;
  if (const std::optional<int> code = RunManualTool(argc, argv)) return code;
  if (const std::optional<int> code = RunRecoverTool(argc, argv, environ)) return code;
  if (const std::optional<int> code = RunFoundTool(argc, argv)) return code;
  if (const std::optional<int> code = RunPingTool(argc, argv, environ)) return code;
  if (const std::optional<int> code = RunEtcdImportTool(argc, argv)) return code;
  if (const std::optional<int> code = RunImportTool(argc, argv, environ)) return code;
  if (const std::optional<int> code = RunCopyTool(argc, argv, environ)) return code;
  if (const std::optional<int> code = RunBackupTool(argc, argv, environ)) return code;
  return RunCheckSourceTool(argc, argv, environ);
}

}  // namespace

int RunHoldfast(int argc, char** argv) {
  // A peer that is gone is an error of write(), not a signal.
  std::signal(SIGPIPE, SIG_IGN);
  // The tools need the types of the modules, too.
  commands::Table();
  if (const std::optional<int> code = RunTool(argc, argv)) return *code;
  Result<LoadedConfig> loaded = LoadConfig(argc, argv, environ);
  if (!loaded.ok()) {
    // One line for each fault.
    std::istringstream faults(loaded.status().message());
    for (std::string fault; std::getline(faults, fault);) Complain(fault);
    return 1;
  }
  if (loaded.value().exit) {
    for (const std::string& remark : loaded.value().remarks) Complain(remark);
    std::fputs(loaded.value().text.c_str(), stdout);
    return 0;
  }
  std::vector<std::string> arguments(argv, argv + argc);
  HideSecrets(argc, argv);
  // In transparent huge pages each thread's first allocation takes 2 MB, beyond any maxmemory.
  prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
  ReturnMemoryInBackground();
  Server server(std::move(loaded).value(), std::move(arguments));
  const Status status = server.Start();
  if (!status.ok()) {
    Complain(status.message());
    return 1;
  }
  return server.Run();
}

}  // namespace holdfast::server
