#include "tools/copy/copy_tool.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "base/memory.h"
#include "server/command_line.h"
#include "server/config_loader.h"
#include "tools/copy/copy_run.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

// `options`: the server's.
Status ParseCopyCall(int argc, const char* const* argv, CopyCall* call,
                     std::vector<const char*>* options) {
  std::string url;
  for (int i = 0; i < argc; ++i) {
    const std::string_view word(argv[i]);
    if (const auto source = ValueOf("--copy", argc, argv, &i)) {
      url = *source;
    } else if (const auto address = ValueOf("--to", argc, argv, &i)) {
      call->target.address = *address;
      if (address->empty()) {
        return Status::InvalidArgument(
            "--to needs the address of a server, such as 127.0.0.1:6379");
      }
    } else if (const auto user = ValueOf("--user", argc, argv, &i)) {
      call->target.user = *user;
    } else if (word == "--replace") {
      call->replaces = true;
    } else if (word == "--events") {
      call->events_are_set = true;
    } else if (word == "--tls") {
      call->tls = true;
    } else {
      options->push_back(argv[i]);
    }
  }
  Result<RedisUrl> source = ParseRedisUrl(url);
  RETURN_IF_ERROR(source.status());
  call->source = std::move(source).value();
  const char* password = std::getenv("SOURCE_AUTH");
  if (password != nullptr && call->source.login.password.empty()) {
    call->source.login.password = password;
  }
  // Not by a flag, which others on this machine can read.
  if (const char* own = std::getenv("REDISCLI_AUTH")) call->target.password = own;
  return Status::Ok();
}

Result<bool> Copy(int argc, char** argv, const char* const* environment, ImportReport* report) {
  CopyCall call;
  std::vector<const char*> options;
  const Status parsed = ParseCopyCall(argc, argv, &call, &options);
  RETURN_IF_ERROR(parsed);
  const Result<LoadedConfig> loaded =
      LoadConfig(static_cast<int>(options.size()), options.data(), environment);
  RETURN_IF_ERROR(loaded.status());
  const engine::Config& config = loaded.value().config;
  if (call.target.address.empty()) {
    call.target.address = AddressOf(config);
    call.tls |= config.port == 0 && config.tls_port != 0;
  }
  HideSecrets(argc, argv);
  CopyRun run(call, config);
  const Result<bool> same = run.Run();
  *report = run.Report();
  return same;
}

}  // namespace

std::optional<int> RunCopyTool(int argc, char** argv, const char* const* environment) {
  bool named = false;
  for (const std::string_view word : std::vector<std::string_view>(argv, argv + argc)) {
    named |= word == "--copy" || word.starts_with("--copy=");
  }
  if (!named) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  ReturnMemoryInBackground();
  ImportReport report;
  const Result<bool> same = Copy(argc, argv, environment, &report);
  std::fputs(report.LeftOutText().c_str(), stdout);
  if (!same.ok()) {
    std::fprintf(stderr, "holdfast: %s\n", same.status().message().c_str());
    return 1;
  }
  if (same.value()) {
    std::printf("Both sides are the same%s. Users and settings aren't copied.\n",
                report.left_out() ? " but for that" : "");
  }
  return same.value() && !report.left_out() ? 0 : 2;
}

}  // namespace holdfast::server
