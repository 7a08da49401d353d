#include "tools/ping_tool.h"

#include <cstdio>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/log.h"
#include "net/event_loop.h"
#include "redis/server_client.h"
#include "server/certificates.h"
#include "server/config_loader.h"
#include "tools/server_process.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kPingMs = 3000;  // for everything

// Files that can't be used say nothing about the server, which keeps those that it has read. So the
// check then goes on without a certificate.
Result<std::unique_ptr<net::TlsStream>> DialByTls(const engine::Config& config) {
  net::TlsOptions options = TlsOptionsOf(config);
  options.ca_cert_file.clear();
  options.ca_cert_dir.clear();
  Result<std::unique_ptr<net::TlsStream>> stream = net::TlsContext::DialItself(options);
  if (stream.ok()) return stream;
  std::fprintf(stderr, "holdfast: %s\n", stream.status().message().c_str());
  options.cert_file.clear();
  options.client_cert_file.clear();
  return net::TlsContext::DialItself(options);
}

Status Ping(const engine::Config& config, bool ready) {
  std::unique_ptr<net::TlsStream> tls;
  if (!config.HasClientPort() && config.unixsocket.empty())
    return Status::InvalidArgument("port and tls-port are both 0, and there is no unixsocket");
  if (config.port == 0 && config.tls_port != 0) {
    Result<std::unique_ptr<net::TlsStream>> dialed = DialByTls(config);
    RETURN_IF_ERROR(dialed.status());
    tls = std::move(dialed).value();
  }
  net::EventLoop loop;
  Result<std::vector<resp::Reply>> outcome = Status::IoError("no answer");
  const std::vector<std::string> request =
      ready ? std::vector<std::string>{"CLUSTER", "READY"} : std::vector<std::string>{"PING"};
  const auto query = redis::ServerClient::Query(
      &loop, {AddressOf(config), {}, {}}, std::move(tls), {request},
      [&](Result<std::vector<resp::Reply>> replies) {
        outcome = std::move(replies);
        loop.Stop();
      },
      kPingMs);
  loop.Run();
  if (!outcome.ok() && !ready && query->was_closed_by_tls_peer()) {
    std::puts("it answers, but refuses the certificate of this check");
    return Status::Ok();
  }
  RETURN_IF_ERROR(outcome.status());
  const resp::Reply& reply = outcome.value()[0];
  // Whoever answers lives, also one that wants a password.
  if (ready && reply.is_error()) return Status::IoError("not ready: " + reply.string);
  std::puts(ready ? "ready" : reply.string.c_str());
  return Status::Ok();
}

int Refuse(const Status& status) {
  std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
  return 1;
}

std::vector<const char*> Pointers(const std::vector<std::string>& texts) {
  std::vector<const char*> pointers;
  pointers.reserve(texts.size() + 1);
  for (const std::string& text : texts) pointers.push_back(text.c_str());
  return pointers;
}

}  // namespace

std::optional<int> RunPingTool(int argc, const char* const* argv, const char* const* environment) {
  bool ping = false;
  bool ready = false;
  std::optional<std::string> pid;
  std::vector<const char*> options;  // the server's
  for (int i = 0; i < argc; ++i) {
    const std::string_view word(argv[i]);
    if (word == "--ping") {
      ping = true;
    } else if (word == "--ready") {
      ready = true;
    } else if (std::optional<std::string> value = ValueOf("--pid", argc, argv, &i)) {
      pid = std::move(value);
    } else {
      options.push_back(argv[i]);
    }
  }
  if (!ping) return std::nullopt;
  SetLogLevel(LogLevel::kNothing);
  ServerProcess started;
  std::vector<const char*> variables;
  if (pid.has_value()) {
    Result<ServerProcess> found = FindServerProcess(*pid);
    if (!found.ok()) return Refuse(found.status());
    started = std::move(found).value();
    const std::vector<const char*> words = Pointers(started.words);
    options.insert(options.begin() + 1, words.begin() + 1, words.end());
    variables = Pointers(started.variables);
    variables.push_back(nullptr);
    environment = variables.data();
  }
  const Result<LoadedConfig> loaded =
      LoadConfig(static_cast<int>(options.size()), options.data(), environment);
  if (loaded.ok() && loaded.value().exit) {  // --version and the like
    std::fputs(loaded.value().text.c_str(), stdout);
    return 0;
  }
  const Status status = loaded.ok() ? Ping(loaded.value().config, ready) : loaded.status();
  return status.ok() ? 0 : Refuse(status);
}

}  // namespace holdfast::server
