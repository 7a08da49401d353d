#include <csignal>
#include <cstdio>
#include <sstream>
#include <string>

#include "base/memory.h"
#include "server/command_line.h"
#include "server/config_loader.h"
#include "server/server.h"
#include "tools/backup_tool.h"
#include "tools/copy/check_source_tool.h"
#include "tools/copy/copy_tool.h"
#include "tools/import/etcd_import_tool.h"
#include "tools/import/import_tool.h"
#include "tools/manual_tool.h"
#include "tools/ping_tool.h"
#include "tools/recover_tool.h"

namespace {

void Say(const std::string& line) { std::fprintf(stderr, "holdfast: %s\n", line.c_str()); }

}  // namespace

int main(int argc, char** argv) {
  // A peer that is gone is an error of write(), not a signal.
  std::signal(SIGPIPE, SIG_IGN);
  if (const std::optional<int> code = holdfast::server::RunManualTool(argc, argv)) return *code;
  if (const std::optional<int> code = holdfast::server::RunRecoverTool(argc, argv)) return *code;
  if (const std::optional<int> code = holdfast::server::RunPingTool(argc, argv, environ)) {
    return *code;
  }
  if (const std::optional<int> code = holdfast::server::RunEtcdImportTool(argc, argv)) return *code;
  if (const std::optional<int> code = holdfast::server::RunImportTool(argc, argv, environ)) {
    return *code;
  }
  if (const std::optional<int> code = holdfast::server::RunCopyTool(argc, argv, environ)) {
    return *code;
  }
  if (const std::optional<int> code = holdfast::server::RunBackupTool(argc, argv, environ)) {
    return *code;
  }
  if (const std::optional<int> code = holdfast::server::RunCheckSourceTool(argc, argv, environ)) {
    return *code;
  }
  holdfast::Result<holdfast::server::LoadedConfig> loaded =
      holdfast::server::LoadConfig(argc, argv, environ);
  if (!loaded.ok()) {
    // One line for each fault.
    std::istringstream faults(loaded.status().message());
    for (std::string fault; std::getline(faults, fault);) Say(fault);
    return 1;
  }
  if (loaded.value().exit) {
    for (const std::string& remark : loaded.value().remarks) Say(remark);
    std::fputs(loaded.value().text.c_str(), stdout);
    return 0;
  }
  holdfast::server::HideSecrets(argc, argv);
  holdfast::ReturnMemoryInBackground();
  holdfast::server::Server server(std::move(loaded).value());
  const holdfast::Status status = server.Start();
  if (!status.ok()) {
    Say(status.message());
    return 1;
  }
  return server.Run();
}
