// A client of one HTTP/1 server, for tools. It blocks, and keeps its connection between requests.
// One thread.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "net/connection.h"
#include "net/event_loop.h"
#include "net/http_reader.h"

namespace holdfast::server {

class HttpClient final : public net::ConnectionHandler {
 public:
  // `url`: "http://host:port" or "https://host:port"; the port may be missing. The server's
  // certificate has to name the host, and be signed by tls.ca_cert_file; without that file, by a CA
  // that this machine trusts.
  HttpClient(std::string_view url, net::TlsOptions tls);

  // False: the URL is malformed, or the client's certificate or key can't be read.
  bool is_valid() const { return !address_.empty(); }
  // Gives the response's body to `take` as it comes. Fails when that returns false, or when nothing
  // comes for `patience`. `headers`: lines with CR and LF. `status` is set when the head is here.
  Status Post(std::string_view path, std::string_view headers, std::string_view body,
              std::chrono::milliseconds patience, int* status, net::HttpReader::Take take);

 private:
  Status Connect();
  // Runs the loop until there is input, or the connection is closed.
  Status AwaitInput(std::chrono::milliseconds patience);
  Status ReadResponse(std::chrono::milliseconds patience, int* status, net::HttpReader::Take take);

  // ---- net::ConnectionHandler
  void OnData(std::string_view bytes) override;
  void OnDrained() override { loop_.Stop(); }
  void OnClosed(net::CloseReason) override { loop_.Stop(); }

  std::string authority_;  // the value of Host
  std::string address_;    // the same with a port
  std::string host_;
  std::optional<net::TlsOptions> tls_;
  net::EventLoop loop_;
  std::unique_ptr<net::Connection> connection_;
  std::string input_;
};

}  // namespace holdfast::server
