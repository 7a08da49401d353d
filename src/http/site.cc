#include "http/site.h"

#include <pthread.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "admin/info/metrics.h"
#include "base/log.h"
#include "config/descriptors.h"
#include "engine/engine.h"
#include "http/answer.h"
#include "http/ask.h"
#include "http/console.h"
#include "http/health.h"
#include "net/url.h"

namespace holdfast::http {
namespace {

// Whoever asks whether to end this process waits as long as he likes, which is less.
constexpr int64_t kLiveMs = 10'000;
constexpr int64_t kReadyMs = 2'000;
// Prometheus waits for 10 seconds, unless it is told otherwise.
constexpr int64_t kMetricsMs = 9'000;

bool IsVerbose(const Request& request) {
  return std::ranges::any_of(net::QueryParameters(request.target),
                             [](const auto& parameter) { return parameter.first == "verbose"; });
}

void AnswerChecks(std::string_view page, const std::vector<HealthCheck>& checks,
                  const Request& request, Response* response) {
  const bool passed = AllPassed(checks);
  response->status = passed ? 200 : 503;
  std::string text = "ok\n";
  if (!passed || IsVerbose(request)) {
    text = Describe(checks);
    text.append(page).append(passed ? " check passed\n" : " check failed\n");
  }
  response->SetBody(std::move(text), "text/plain; charset=utf-8");
}

}  // namespace

Site::Site(std::vector<net::Socket> sockets, const net::TlsSlot* tls, Connect connect,
           RestOptions options)
    : rest_(std::move(connect), std::move(options)),
      router_(Pages(), &rest_),
      connections_(engine::HttpConnections(),
                   [this](Stream* stream) { return router_.Answer(stream); }) {
  for (net::Socket& socket : sockets) {
    listeners_.push_back(std::make_unique<net::Listener>(
        &loop_, std::move(socket),
        [this, tls](net::Socket client) { Accept(std::move(client), tls); }));
  }
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "hf-http");
    loop_.Run();
  });
}

Site::~Site() {
  loop_.Stop();
  thread_.join();
  listeners_.clear();
  connections_.Stop();
}

void Site::Accept(net::Socket socket, const net::TlsSlot* tls) {
  const std::string address = net::PeerAddress(socket.fd());
  if (connections_.Add(std::move(socket), tls == nullptr ? nullptr : tls->Get()->Accept())) return;
  if (engine::Engine* const engine = engine_; engine != nullptr) ++engine->counters().http_rejected;
  LogAlike(
      LogLevel::kWarning, "http-port",
      "http-port: {} was turned away: {} connections are there already, or the system allows no "
      "more threads",
      address, engine::HttpConnections());
}

std::vector<Page> Site::Pages() {
  return {{"/", [](const Request&, Response* a) { AnswerConsole(a); }},
          {"/metrics", [this](const Request&, Response* a) { Metrics(a); }},
          {"/livez", [this](const Request& q, Response* a) { Live(q, a); }},
          {"/readyz", [this](const Request& q, Response* a) { Ready(q, a); }}};
}

void Site::Live(const Request& request, Response* response) const {
  engine::Engine* const engine = engine_;
  // While data is loaded, or saved at the end, no core has to turn.
  AnswerChecks(
      "livez",
      engine == nullptr || leaving_ ? std::vector<HealthCheck>() : CheckLiveness(*engine, kLiveMs),
      request, response);
}

void Site::Metrics(Response* response) const {
  engine::Engine* const engine = engine_;
  std::optional<std::string> text;
  if (engine != nullptr && !leaving_) {
    text = AskEngine<std::string>(*engine, kMetricsMs,
                                  [](engine::Core& first, std::function<void(std::string)> answer) {
                                    commands::WriteMetrics(first, std::move(answer));
                                  });
  }
  if (!text.has_value()) {
    return AnswerError(503, "ERR the node is starting, ending or busy", response);
  }
  response->SetBody(std::move(*text), "text/plain; version=0.0.4; charset=utf-8");
}

void Site::Ready(const Request& request, Response* response) const {
  engine::Engine* const engine = engine_;
  std::vector<HealthCheck> checks;
  if (engine == nullptr) {
    checks = {{"started", "it loads its data, or waits for other nodes"}};
  } else if (leaving_) {
    checks = {{"started", "it is shutting down"}};
  } else {
    checks = CheckReadiness(*engine, kReadyMs);
  }
  AnswerChecks("readyz", checks, request, response);
}

}  // namespace holdfast::http
