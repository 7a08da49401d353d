#include "redis/server_client.h"

#include <utility>

namespace holdfast::redis {
namespace {

constexpr uint64_t kAnswerWithinMs = 120'000;
// DUMP may answer more than a request may have.
constexpr size_t kLongestDump = size_t{8} << 30;

}  // namespace

std::string LoginRequest(const ServerLogin& login) {
  std::string request;
  if (login.password.empty()) return request;
  if (login.user.empty()) {
    resp::AppendRequest(&request, {"AUTH", login.password});
  } else {
    resp::AppendRequest(&request, {"AUTH", login.user, login.password});
  }
  return request;
}

ServerClient::ServerClient(net::EventLoop* loop, const ServerLogin& login,
                           std::unique_ptr<net::TlsStream> tls, uint64_t connect_ms,
                           const resp::ReplyLimits& limits)
    : loop_(loop),
      address_(login.address),
      tls_(std::move(tls)),
      output_(LoginRequest(login)),
      logs_in_(!output_.empty()),
      parser_(limits),
      connector_(loop, address_, connect_ms,
                 [this](Result<net::Socket> socket) { Begin(std::move(socket)); }),
      timeout_(loop) {}

Result<std::unique_ptr<ServerClient>> ServerClient::Connect(net::EventLoop* loop,
                                                            const ServerLogin& login,
                                                            std::unique_ptr<net::TlsStream> tls) {
  auto client = std::make_unique<ServerClient>(loop, login, std::move(tls), kTimeoutMs,
                                               resp::ReplyLimits{.max_bulk_bytes = kLongestDump});
  const auto is_logged_in = [&client] { return client->has_connected() && !client->logs_in_; };
  client->Await(is_logged_in);
  if (!is_logged_in()) return client->status_;
  return client;
}

std::unique_ptr<ServerClient> ServerClient::Query(
    net::EventLoop* loop, const ServerLogin& login, std::unique_ptr<net::TlsStream> tls,
    const std::vector<std::vector<std::string>>& requests, Done done, uint64_t timeout_ms) {
  auto client = std::make_unique<ServerClient>(loop, login, std::move(tls), timeout_ms);
  ServerClient* const self = client.get();
  self->is_query_ = true;
  for (const std::vector<std::string>& request : requests) self->Send(request);
  self->timeout_.Start(timeout_ms, 0, [self, timeout_ms] {
    self->End(Status::IoError(self->address_ + ": no answer in " +
                              std::to_string(timeout_ms / 1000) + " s"));
  });
  self->on_progress = [self, count = requests.size(), done = std::move(done)]() mutable {
    if (!done || (self->replies_.size() < count && self->status_.ok())) return;
    self->timeout_.Stop();
    if (self->replies_.size() < count) return std::exchange(done, nullptr)(self->status_);
    std::vector<resp::Reply> replies;
    while (replies.size() < count) replies.push_back(*self->Take());
    std::exchange(done, nullptr)(std::move(replies));
  };
  return client;
}

void ServerClient::Begin(Result<net::Socket> socket) {
  if (!socket.ok()) return End(socket.status());
  connection_ =
      std::make_unique<net::Connection>(loop_, std::move(socket).value(), this, std::move(tls_));
  Flush();
  NoteProgress();
}

void ServerClient::SendEncoded(std::string requests) {
  output_ = output_.empty() ? std::move(requests) : output_ + requests;
  Flush();
}

void ServerClient::Flush() {
  if (status_.ok() && !has_connected()) return;
  if (status_.ok() && !output_.empty()) connection_->WriteOwned(std::move(output_));
  output_.clear();
}

void ServerClient::Await(absl::FunctionRef<bool()> is_done) {
  if (is_done() || !status_.ok()) return;
  // A large value may take longer, as long as some of it comes or goes.
  auto before = std::pair(received_, pending_bytes());
  timeout_.Start(kAnswerWithinMs, kAnswerWithinMs, [this, &before] {
    const auto now = std::pair(received_, pending_bytes());
    if (std::exchange(before, now) != now) return;
    End(Status::IoError(address_ + ": no answer in two minutes"));
  });
  waits_ = true;
  while (!is_done() && status_.ok()) loop_->Run();
  waits_ = false;
  timeout_.Stop();
}

Result<resp::Reply> ServerClient::Receive() {
  Flush();
  Await([this] { return !replies_.empty(); });
  if (std::optional<resp::Reply> reply = Take()) return std::move(*reply);
  return status_;
}

std::optional<resp::Reply> ServerClient::Take() {
  if (replies_.empty()) return std::nullopt;
  std::optional<resp::Reply> reply(std::move(replies_.front()));
  replies_.pop_front();
  return reply;
}

void ServerClient::End(Status why) {
  if (status_.ok()) status_ = std::move(why);
  NoteProgress();
}

void ServerClient::NoteProgress() {
  if (waits_) loop_->Stop();
  if (on_progress) on_progress();
}

void ServerClient::OnData(std::string_view bytes) {
  received_ += bytes.size();
  input_.append(bytes);
  size_t taken = 0;
  while (status_.ok()) {
    const resp::ParseOutcome parsed = parser_.Next(std::string_view(input_).substr(taken));
    if (parsed == resp::ParseOutcome::kError) {
      status_ = Status::IoError((is_query_ ? "" : address_ + ": ") + parser_.error());
    }
    if (parsed != resp::ParseOutcome::kRequest) break;
    taken += parser_.consumed();
    resp::Reply& reply = parser_.reply();
    if (logs_in_) {
      logs_in_ = reply.is_error();
      if (logs_in_) status_ = Status::IoError(address_ + " answers: " + reply.string);
    } else if (on_reply) {
      on_reply(reply);
    } else {
      replies_.push_back(std::move(reply));
    }
  }
  input_.erase(0, status_.ok() ? taken : input_.size());
  NoteProgress();
}

void ServerClient::OnClosed(net::CloseReason) {
  End(Status::IoError((is_query_ ? "no answer" : address_) + ": " + connection_->CloseText()));
}

}  // namespace holdfast::redis
