#include "tools/import/etcd_client.h"

#include <httplib.h>

#include <chrono>
#include <stdexcept>
#include <utility>

#include "etcd/framing.h"
#include "net/event_loop.h"

namespace holdfast::server {
namespace {

constexpr int kEtcdTries = 20;
constexpr std::chrono::milliseconds kEtcdPause(500);
constexpr std::chrono::seconds kEtcdPatience(60);
constexpr size_t kLongestEtcdError = 300;

httplib::Request EtcdRequestOf(const std::string& path, const EtcdClient::Message& message,
                               const std::string& token) {
  httplib::Request request;
  request.method = "POST";
  request.path = "/v3/" + path;
  request.body = etcd::ToJson(message.GetDescriptor(), message.SerializeAsString());
  request.set_header("Content-Type", "application/json");
  if (!token.empty()) request.set_header("Authorization", token);
  return request;
}

bool ReadEtcdJson(const std::string& json, EtcdClient::Message* message) {
  std::string bytes;
  std::string why;
  return etcd::FromJson(message->GetDescriptor(), json, &bytes, &why) &&
         message->ParseFromString(bytes);
}

// The text of an error in JSON, or whatever else it is.
std::string EtcdErrorIn(const std::string& body) {
  constexpr std::string_view kBefore = R"("message":")";
  const size_t at = body.find(kBefore);
  const std::string rest =
      body.substr(at == std::string::npos ? 0 : at + kBefore.size(), kLongestEtcdError);
  return rest.substr(0, rest.find_first_of("\"\r\n"));
}

}  // namespace

EtcdClient::EtcdClient(EtcdLogin login) : login_(std::move(login)) {
  const char* const scheme = login_.url.find("://") != std::string::npos ? ""
                             : login_.ca.empty()                         ? "http://"
                                                                         : "https://";
  try {
    http_ = std::make_unique<httplib::Client>(scheme + login_.url, login_.certificate, login_.key);
  } catch (const std::logic_error&) {
    return;  // an unknown scheme, or a port beyond any number: Call says so
  }
  if (!login_.ca.empty()) http_->set_ca_cert_path(login_.ca);
  http_->set_connection_timeout(kEtcdPause * 10);
  http_->set_keep_alive(true);
  http_->set_tcp_nodelay(true);
}

EtcdClient::~EtcdClient() = default;

void EtcdClient::Pause(std::chrono::milliseconds time) {
  net::EventLoop loop;
  net::Timer timer(&loop);
  timer.Start(static_cast<uint64_t>(time.count()), 0, [&loop] { loop.Stop(); });
  loop.Run();
}

Status EtcdClient::CallOnce(const std::string& path, const Message& request, Message* response,
                            int* status) {
  http_->set_read_timeout(kEtcdPatience);
  httplib::Request sent = EtcdRequestOf(path, request, token_);
  // Taken as they come: etcd's errors have trailers, at which httplib gives up.
  std::string body;
  sent.response_handler = [status](const httplib::Response& head) {
    *status = head.status;
    return true;
  };
  sent.content_receiver = [&body](const char* bytes, size_t size, uint64_t, uint64_t) {
    body.append(bytes, size);
    return true;
  };
  const httplib::Result answer = http_->send(sent);
  if (!answer && (*status == 0 || *status == 200)) {
    *status = 0;
    return Status::IoError(
        url() + " doesn't answer as an etcd does: " + httplib::to_string(answer.error()));
  }
  if (*status == 404)
    return Status::NotFound(url() + " doesn't know /v3/" + path + ": " + EtcdErrorIn(body));
  if (*status == 200 && ReadEtcdJson(body, response)) return Status::Ok();
  return Status::IoError(url() + " answers: " + EtcdErrorIn(body));
}

Status EtcdClient::LogIn() {
  etcd::pb::Named named;
  named.set_name(login_.user);
  named.set_password(login_.password);
  etcd::pb::TokenResponse response;
  int status = 0;
  token_.clear();
  RETURN_IF_ERROR(CallOnce("auth/authenticate", named, &response, &status));
  token_ = response.token();
  return Status::Ok();
}

Status EtcdClient::Call(const std::string& path, const Message& request, Message* response) {
  if (http_ == nullptr || !http_->is_valid())
    return Status::InvalidArgument(url() +
                                   " is no address, or its certificate or key can't be read");
  if (token_.empty() && !login_.user.empty()) RETURN_IF_ERROR(LogIn());
  for (int tries = 1;; ++tries) {
    int status = 0;
    const Status outcome = CallOnce(path, request, response, &status);
    const bool needs_token = status == 401 && !login_.user.empty();
    const bool may_pass =
        needs_token || status == 429 || status == 503 || (status == 0 && has_answered_);
    has_answered_ |= status != 0;
    if (!may_pass || tries == kEtcdTries) return outcome;
    Pause(kEtcdPause);
    if (needs_token) RETURN_IF_ERROR(LogIn());
  }
}

void EtcdClient::Watch(const etcd::pb::WatchRequest& request, std::chrono::milliseconds quiet,
                       absl::FunctionRef<bool(etcd::pb::WatchResponse&)> take) {
  std::string rest;
  httplib::Request sent = EtcdRequestOf("watch", request, token_);
  sent.content_receiver = [&](const char* bytes, size_t size, uint64_t, uint64_t) {
    size_t from = rest.size();
    rest.append(bytes, size);
    for (size_t end; (end = rest.find('\n', from)) != std::string::npos; from = 0) {
      etcd::pb::WatchLine line;
      const bool is_result = ReadEtcdJson(rest.substr(0, end), &line) && line.has_result();
      if (!is_result || !take(*line.mutable_result())) return false;
      rest.erase(0, end + 1);
    }
    return true;
  };
  http_->set_read_timeout(quiet);
  (void)http_->send(sent);
}

}  // namespace holdfast::server
