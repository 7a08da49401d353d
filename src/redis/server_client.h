// A client of a running Holdfast or Redis: it connects, logs in, sends requests and parses replies.
// Tools wait for each reply (Connect, Receive) or take them as they come (on_reply); a core, which
// can't wait, uses Query.
//
// Loop thread only. May be destroyed at any time, except in its own callbacks.
#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <deque>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "net/connection.h"
#include "net/connector.h"
#include "net/event_loop.h"
#include "resp/reply_parser.h"
#include "resp/request_writer.h"

namespace holdfast::redis {

// How a server is reached.
struct ServerLogin {
  std::string address;   // as net::SplitAddress takes it, or the path of a Unix socket
  std::string user;      // empty: the default user
  std::string password;  // empty: none is needed
};
// AUTH with these, as a request; empty without a password.
std::string LoginRequest(const ServerLogin& login);

class ServerClient final : public net::ConnectionHandler {
 public:
  using Done = absl::AnyInvocable<void(Result<std::vector<resp::Reply>> replies)>;
  static constexpr uint64_t kTimeoutMs = 5000;

  // Begins to connect; requests may be sent at once. `tls`: null for plain text.
  ServerClient(net::EventLoop* loop, const ServerLogin& login, std::unique_ptr<net::TlsStream> tls,
               uint64_t connect_ms = kTimeoutMs, const resp::ReplyLimits& limits = {});
  // Runs the loop until the client is logged in. Clients may share a loop: while one waits for a
  // reply, the others send and receive as well.
  static Result<std::unique_ptr<ServerClient>> Connect(net::EventLoop* loop,
                                                       const ServerLogin& login,
                                                       std::unique_ptr<net::TlsStream> tls);
  // Sends the requests without waiting. `done` is called once, with a reply for each or an error.
  static std::unique_ptr<ServerClient> Query(net::EventLoop* loop, const ServerLogin& login,
                                             std::unique_ptr<net::TlsStream> tls,
                                             const std::vector<std::vector<std::string>>& requests,
                                             Done done, uint64_t timeout_ms = kTimeoutMs);

  // Requests leave together: when there are many, or by Flush or Receive.
  template <typename Words = std::initializer_list<std::string_view>>
  void Send(const Words& request) {
    resp::AppendRequest(&output_, request);
    if (output_.size() >= kSendAtOnce) Flush();
  }
  // Sends requests that are RESP already, and flushes.
  void SendEncoded(std::string requests);
  void Flush();
  // Runs the loop until the next reply is here. An error of the server is a reply.
  Result<resp::Reply> Receive();
  template <typename Words = std::initializer_list<std::string_view>>
  Result<resp::Reply> Ask(const Words& request) {
    Send(request);
    return Receive();
  }
  // The next reply, if it is here already.
  std::optional<resp::Reply> Take();

  // Gives up on further replies: Receive returns `why`. The first reason counts.
  void End(Status why);
  // The reason why no more replies come; OK while they may.
  const Status& status() const { return status_; }
  const std::string& address() const { return address_; }
  bool has_connected() const { return connection_ != nullptr; }
  // Whether the server has shown its certificate, and has closed the connection since.
  bool was_closed_by_tls_peer() const {
    return has_connected() && connection_->closing() && connection_->tls() != nullptr &&
           connection_->tls()->has_peer_certificate();
  }
  // Flushed bytes that the server hasn't read.
  size_t pending_bytes() const { return has_connected() ? connection_->pending_bytes() : 0; }

  // If set, gets each reply in place of Take and Receive.
  absl::AnyInvocable<void(resp::Reply&)> on_reply;
  // If set, is called after the replies of one read, when output has drained, and at the end.
  absl::AnyInvocable<void()> on_progress;

 private:
  static constexpr size_t kSendAtOnce = size_t{64} << 10;

  void Begin(Result<net::Socket> socket);
  // Runs the loop until `is_done` or the end.
  void Await(absl::FunctionRef<bool()> is_done);
  void NoteProgress();

  // ---- net::ConnectionHandler
  void OnData(std::string_view bytes) override;
  void OnDrained() override { NoteProgress(); }
  void OnClosed(net::CloseReason reason) override;

  net::EventLoop* const loop_;
  const std::string address_;
  std::unique_ptr<net::TlsStream> tls_;  // until it is connected
  std::string output_;
  bool logs_in_;  // the next reply is that of AUTH
  resp::ReplyParser parser_;
  net::Connector connector_;
  net::Timer timeout_;
  std::unique_ptr<net::Connection> connection_;
  Status status_;
  bool is_query_ = false;
  bool waits_ = false;     // in Await
  uint64_t received_ = 0;  // bytes
  std::string input_;
  std::deque<resp::Reply> replies_;
};

}  // namespace holdfast::redis
