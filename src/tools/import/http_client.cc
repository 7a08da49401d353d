#include "tools/import/http_client.h"

#include <poll.h>

#include <utility>

#include "net/connector.h"
#include "net/url.h"

namespace holdfast::server {
namespace {

// For a connection, for its handshake, and for the server to read more of a request.
constexpr uint64_t kHttpSendMs = 5000;

}  // namespace

HttpClient::HttpClient(std::string_view url, net::TlsOptions tls) {
  const std::optional<net::Url> parts = net::ParseUrl(url);
  if (!parts.has_value() || !parts->IsHttp() || parts->has_login || !parts->target.empty()) return;
  if (parts->scheme == "https") tls_ = std::move(tls);
  const std::string address = parts->Address(tls_.has_value() ? 443 : 80);
  if (!net::SplitAddress(address).ok()) return;
  authority_ = parts->authority;
  host_ = parts->host;
  if (tls_.has_value() && !tls_->cert_file.empty()) {
    net::TlsOptions own = *tls_;
    own.ca_cert_file.clear();  // Connect reports that file
    if (!net::TlsContext::DialServer(own, host_).ok()) return;
  }
  address_ = address;
}

Status HttpClient::Connect() {
  connection_.reset();
  input_.clear();
  std::unique_ptr<net::TlsStream> stream;
  if (tls_.has_value()) {
    const net::ServerTrust trust{.own_ca_only = !tls_->ca_cert_file.empty(), .common_name = true};
    auto dialed = net::TlsContext::DialServer(*tls_, host_, trust);
    // Without the name of the server's option, which the file doesn't come from.
    const std::string error = dialed.status().message();
    if (!dialed.ok()) return Status::IoError(error.substr(error.find(": ") + 2));
    stream = std::move(dialed).value();
  }
  std::optional<Result<net::Socket>> connected;
  const net::Connector connector(&loop_, address_, kHttpSendMs, [&](Result<net::Socket> socket) {
    connected.emplace(std::move(socket));
    loop_.Stop();
  });
  while (!connected.has_value()) loop_.Run();
  RETURN_IF_ERROR(connected->status());
  connection_ = std::make_unique<net::Connection>(&loop_, std::move(*connected).value(), this,
                                                  std::move(stream));
  return Status::Ok();
}

Status HttpClient::Post(std::string_view path, std::string_view headers, std::string_view body,
                        std::chrono::milliseconds patience, int* status,
                        net::HttpReader::Take take) {
  // The loop hasn't run since the last response: an event means that the server has left since.
  pollfd idle{connection_ == nullptr ? -1 : connection_->fd(), POLLIN, 0};
  if (idle.fd < 0 || ::poll(&idle, 1, 0) != 0) RETURN_IF_ERROR(Connect());
  std::string request = "POST ";
  request.append(path).append(" HTTP/1.1\r\nHost: ").append(authority_).append("\r\n");
  request.append(headers).append("Content-Length: ").append(std::to_string(body.size()));
  connection_->WriteOwned(std::move(request.append("\r\n\r\n").append(body)));
  Status outcome = ReadResponse(patience, status, take);
  if (!outcome.ok()) connection_.reset();
  return outcome;
}

Status HttpClient::ReadResponse(std::chrono::milliseconds patience, int* status,
                                net::HttpReader::Take take) {
  std::optional<net::HttpReader> reader;
  do {
    // Responses below 200 only announce the real one.
    if (!reader.has_value() || reader->is_complete())
      reader.emplace(net::HttpReader::Kind::kResponse);
    RETURN_IF_ERROR(AwaitInput(patience));
    if (input_.empty()) {
      reader->EndInput();
      if (!reader->is_complete()) return Status::IoError(connection_->CloseText());
    }
    input_.erase(0, reader->ReadHead(input_));
    if (reader->has_head()) {
      if (reader->head().status >= 200) *status = reader->head().status;
      input_.erase(0, reader->ReadBody(input_, take));
    }
    if (reader->is_refused())
      return Status::IoError("its response isn't valid HTTP/1, or is too large");
  } while (!reader->is_complete() || reader->head().status < 200);
  const bool is_in_step = input_.empty() && connection_->pending_bytes() == 0;
  if (!reader->head().keeps_alive || !is_in_step) connection_.reset();
  return Status::Ok();
}

Status HttpClient::AwaitInput(std::chrono::milliseconds patience) {
  net::Timer timer(&loop_);
  while (input_.empty() && !connection_->closed()) {
    const size_t unsent = connection_->pending_bytes();
    const uint64_t ms = unsent > 0 ? kHttpSendMs : static_cast<uint64_t>(patience.count());
    bool is_late = false;
    timer.Start(ms, 0, [this, &is_late] {
      is_late = true;
      loop_.Stop();
    });
    loop_.Run();
    if (is_late && input_.empty() && connection_->pending_bytes() == unsent) {
      return Status::IoError("no answer in " + std::to_string(ms) + " ms");
    }
  }
  return Status::Ok();
}

void HttpClient::OnData(std::string_view bytes) {
  input_.append(bytes);
  loop_.Stop();
}

}  // namespace holdfast::server
