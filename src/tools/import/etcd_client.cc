#include "tools/import/etcd_client.h"

#include <chrono>
#include <utility>

#include "etcd/framing.h"
#include "net/event_loop.h"

namespace holdfast::server {
namespace {

constexpr int kEtcdTries = 20;
constexpr std::chrono::milliseconds kEtcdPause(500);
constexpr std::chrono::seconds kEtcdPatience(60);
constexpr size_t kLongestEtcdError = 300;
// Protobuf reads no larger message.
constexpr size_t kLongestEtcdResponse = size_t{2} << 30;

std::string EtcdUrlOf(const EtcdLogin& login) {
  if (login.url.find("://") != std::string::npos) return login.url;
  return (login.ca.empty() ? "http://" : "https://") + login.url;
}

net::TlsOptions EtcdTlsOf(const EtcdLogin& login) {
  net::TlsOptions options;
  options.ca_cert_file = login.ca;
  if (!login.key.empty()) options.cert_file = login.certificate;
  options.key_file = login.key;
  return options;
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

EtcdClient::EtcdClient(EtcdLogin login)
    : login_(std::move(login)), http_(EtcdUrlOf(login_), EtcdTlsOf(login_)) {}

void EtcdClient::Pause(std::chrono::milliseconds time) {
  net::EventLoop loop;
  net::Timer timer(&loop);
  timer.Start(static_cast<uint64_t>(time.count()), 0, [&loop] { loop.Stop(); });
  loop.Run();
}

Status EtcdClient::Post(const std::string& path, const Message& request,
                        std::chrono::milliseconds patience, int* status,
                        net::HttpReader::Take take) {
  std::string headers = "Content-Type: application/json\r\n";
  // A token comes from the server, and must not add lines to the request.
  if (!token_.empty() && token_.find_first_of("\r\n") == std::string::npos) {
    headers += "Authorization: " + token_ + "\r\n";
  }
  const std::string body = etcd::ToJson(request.GetDescriptor(), request.SerializeAsString());
  return http_.Post("/v3/" + path, headers, body, patience, status, take);
}

Status EtcdClient::CallOnce(const std::string& path, const Message& request, Message* response,
                            int* status) {
  std::string body;
  const Status answer = Post(path, request, kEtcdPatience, status, [&body](std::string_view piece) {
    return body.append(piece).size() <= kLongestEtcdResponse;
  });
  if (!answer.ok() && (*status == 0 || *status == 200)) {
    *status = 0;
    return Status::IoError(url() + " doesn't answer as an etcd does: " + answer.message());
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
  if (!http_.is_valid())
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
  int status = 0;
  (void)Post("watch", request, quiet, &status, [&](std::string_view piece) {
    size_t from = rest.size();
    rest.append(piece);
    for (size_t end; (end = rest.find('\n', from)) != std::string::npos; from = 0) {
      etcd::pb::WatchLine line;
      const bool is_result = ReadEtcdJson(rest.substr(0, end), &line) && line.has_result();
      if (!is_result || !take(*line.mutable_result())) return false;
      rest.erase(0, end + 1);
    }
    return rest.size() <= kLongestEtcdResponse;
  });
}

}  // namespace holdfast::server
