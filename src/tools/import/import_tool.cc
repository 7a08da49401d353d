#include "tools/import/import_tool.h"

#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "base/memory.h"
#include "server/config_loader.h"
#include "server/import/directory_import.h"
#include "server/import/import_report.h"
#include "tools/import/import_feed.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

struct ImportCall {
  std::string file;
  ImportTarget target;               // without an address: a new data directory
  std::vector<const char*> options;  // the server's
};

Result<ImportCall> ParseImportCall(int argc, const char* const* argv) {
  ImportCall call;
  bool is_remote = false;
  for (int i = 0; i < argc; ++i) {
    const std::string_view word(argv[i]);
    if (const auto file = ValueOf("--import", argc, argv, &i)) {
      call.file = *file;
    } else if (const auto address = ValueOf("--to", argc, argv, &i)) {
      call.target.address = *address;
      is_remote = true;
    } else if (const auto user = ValueOf("--user", argc, argv, &i)) {
      call.target.user = *user;
    } else if (word == "--replace") {
      call.target.replace = true;
    } else if (word == "--tls") {
      call.target.tls = true;
    } else {
      call.options.push_back(argv[i]);
    }
  }
  if (call.file.empty()) return Status::InvalidArgument("--import needs a file, such as dump.rdb");
  if (is_remote && call.target.address.empty()) {
    return Status::InvalidArgument("--to needs the address of a server, such as 127.0.0.1:6379");
  }
  if (!is_remote && (call.target.replace || call.target.tls || !call.target.user.empty())) {
    return Status::InvalidArgument("--replace, --tls and --user go with --to");
  }
  // Not by a flag, which others on this machine can read.
  if (const char* password = std::getenv("REDISCLI_AUTH")) call.target.password = password;
  return call;
}

void Describe(const std::string& path, const Survey& survey) {
  std::string text = path + ": " + std::to_string(survey.keys) + " keys";
  if (survey.commands > 0) text += " and " + std::to_string(survey.commands) + " commands";
  if (!survey.writer.empty()) text += " of " + survey.writer;
  std::puts(text.c_str());
  std::fflush(stdout);
}

Status Import(const ImportCall& call, const char* const* environment, ImportReport* report) {
  const Result<LoadedConfig> loaded =
      LoadConfig(static_cast<int>(call.options.size()), call.options.data(), environment);
  RETURN_IF_ERROR(loaded.status());
  const engine::Config& config = loaded.value().config;
  const Result<Survey> survey = SurveyFile(call.file, report);
  RETURN_IF_ERROR(survey.status());
  Describe(call.file, survey.value());
  if (survey.value().commands > 0 && call.target.address.empty()) {
    return Status::InvalidArgument(
        "an append-only file has commands, which need a server: start the node, and name it by "
        "--to");
  }
  if (call.target.address.empty()) return ImportIntoDirectory(call.file, config, report);
  ImportTarget target = call.target;
  target.empty = survey.value().commands > 0;
  return ImportIntoServer(call.file, target, config, report);
}

}  // namespace

std::optional<int> RunImportTool(int argc, const char* const* argv,
                                 const char* const* environment) {
  bool named = false;
  for (const std::string_view word : std::vector<std::string_view>(argv, argv + argc)) {
    named |= word == "--import" || word.starts_with("--import=");
  }
  if (!named) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  ReturnMemoryInBackground();
  const Result<ImportCall> call = ParseImportCall(argc, argv);
  Status status = call.status();
  ImportReport report;
  if (status.ok()) status = Import(call.value(), environment, &report);
  if (!status.ok()) {
    std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
    return 1;
  }
  std::fputs(report.Text().c_str(), stdout);
  return report.left_out() ? 2 : 0;
}

}  // namespace holdfast::server
