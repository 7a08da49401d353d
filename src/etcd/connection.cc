#include "etcd/connection.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log.h"
#include "engine/engine.h"
#include "etcd/call.h"
#include "etcd/port.h"
#include "etcd/tokens.h"

namespace holdfast::etcd {
namespace {

// What is handed to the kernel at once, and what the kernel may keep that it can't send yet. A
// watch's event waits behind no more of a large answer.
constexpr size_t kWriteBytes = size_t{128} << 10;
// Of one turn.
constexpr int kMostWrites = 8;
constexpr size_t kSmallReads = 128;
constexpr uint64_t kGoodbyeMs = 5000;
// Of a connection on which nobody has logged in.
constexpr size_t kMostBytesOfStrangers = size_t{4} << 20;
constexpr std::string_view kHttp2Begins = "PRI ";

}  // namespace

Connection::Connection(Port* port, net::Socket socket, std::unique_ptr<net::TlsStream> tls)
    : Client(port->core(), port->core()->engine().NextClientId()),
      port_(port),
      socket_(&core->loop(), std::move(socket), this, std::move(tls)),
      room_(&core->loop(), kSmallReads),
      observers_room_(&core->loop(), kSmallReads) {
  address = socket_.peer_address();
  local_address = socket_.local_address();
  encrypted = socket_.tls() != nullptr;
  fd = socket_.fd();
  lib_name = "etcd";
  created_ms = last_interaction_ms = core->clock().MonotonicMs();
  (void)socket_.SetKeepAlive(static_cast<int>(core->config().tcp_keepalive_s));
  (void)socket_.SetUnsentLimit(kWriteBytes);
  core->access().Admit(this);
  core->AddClient(this);
}

Connection::~Connection() {
  wire_.reset();
  core->RemoveClient(this);
  core->engine().ReleaseClient();
}

bool Connection::LoginMatters(std::string_view user_name) const {
  const engine::AclUser& anybody = *core->access().users().default_user();
  return !anybody.LetsAnybodyIn() || !anybody.has_all_rights() ||
         core->config().etcd_keyspaces.contains(user_name);
}

Error Connection::FindUser(const std::string& token, engine::AclUserPtr* found) {
  const engine::AclUsers& users = core->access().users();
  if (token.empty()) {
    *found = core->access().FirstUserOf(certificate_names_);
    if (*found != nullptr && LoginMatters((*found)->name())) return {};
    *found = users.default_user()->LetsAnybodyIn() ? users.default_user() : nullptr;
    return *found == nullptr ? kNoUserName : Error();
  }
  if (token_user_ == nullptr || token != token_ || users.Find(token_user_->name()) != token_user_) {
    token_ = token;
    const Login login = ReadToken(users, token);
    token_user_ = core->access().Verify(*this, login.user, login.password, "etcd token");
  }
  *found = token_user_;
  return *found == nullptr ? kBadToken : Error();
}

void Connection::NoteCall(const engine::AclUserPtr& of) {
  ++commands;
  if (of != nullptr && (of != user || !authenticated)) core->access().TakeOver(this, of, true);
}

void Connection::Wake(Call* call) {
  wire_->Wake(call);
  core->FlushBehindOthers(this);
}

void Connection::NoteBytes(size_t input, size_t output) {
  input_bytes_ += input;
  unsent_bytes_ += output;
}

void Connection::OnData(std::string_view bytes) {
  if (closing) return;
  last_interaction_ms = core->clock().MonotonicMs();
  core->stats()->input_bytes += bytes.size();
  ++core->stats()->reads;
  if (wire_ == nullptr) {
    if (first_bytes_.append(bytes).size() < kHttp2Begins.size()) return;
    wire_ = first_bytes_.starts_with(kHttp2Begins) ? MakeHttp2(this) : MakeHttp1(this);
    wire_->Take(std::exchange(first_bytes_, {}));
  } else {
    wire_->Take(bytes);
  }
  core->RequestsDone();
  if (memory_bytes() + calls_.size() * sizeof(Call) > kMostBytesOfStrangers &&
      core->access().MustAuthenticate(*this)) {
    return Close("it takes much memory, and hasn't logged in");
  }
  MarkDirty();
}

void Connection::Flush() {
  if (close_after_reply) End();
  if (closing || wire_ == nullptr) return;
  if (output_bytes() > core->config().MostReplyBytes()) {
    ++core->stats()->output_buffer_limit_disconnections;
    LogNotice("client {}: closed, {} bytes of output wait for it", address, output_bytes());
    return Close("output buffer limit reached");
  }
  for (int i = 0; socket_.pending_bytes() == 0; ++i) {
    if (i == kMostWrites) return MarkDirty();
    out_.clear();
    const bool goes_on = wire_->Write(&out_, kWriteBytes);
    const bool is_last = out_.size() < kWriteBytes;
    if (!out_.empty()) {
      core->stats()->output_bytes += out_.size();
      ++core->stats()->writes;
      last_interaction_ms = core->clock().MonotonicMs();
      socket_.WriteWithOthers(out_, goes_on && is_last ? core->gathered_sends() : nullptr);
    }
    if (!goes_on) {
      closing = true;
      socket_.CloseAfterWrite(kGoodbyeMs);
    }
    if (!goes_on || is_last) break;
  }
  if (out_.capacity() > kWriteBytes / 8) std::string().swap(out_);
}

void Connection::Tick(int64_t now_ms) {
  if (core->redirect_after_removal) End();
  // No call comes or goes by that.
  for (Call* const call : calls_) call->Tick();
  const int64_t timeout_ms = core->config().timeout_s * 1000;
  const bool waits = std::ranges::any_of(calls_, &Call::lasts);
  if (timeout_ms > 0 && !waits && now_ms - last_interaction_ms > timeout_ms) {
    Close("idle for longer than the timeout");
  }
}

void Connection::End() {
  if (std::exchange(is_ending_, true)) return;
  if (wire_ == nullptr) return Close("the node ends");
  wire_->SayGoodbye();
  for (Call* const call : calls_) {
    if (call->lasts()) call->Finish(kStopped);
  }
  MarkDirty();
}

void Connection::Close(std::string_view why) {
  if (std::exchange(closing, true)) return;
  LogVerbose("client {}: {}", address, why);
  socket_.Close();
}

void Connection::OnEncrypted() {
  ++core->stats()->tls_connections;
  certificate_names_ = core->access().NamesIn(*socket_.tls());
  // Only to log a failure: each call looks its user up.
  core->access().VerifyCertificate(*this, *socket_.tls());
}

void Connection::OnClosed(net::CloseReason reason) {
  const net::TlsStream* const tls = socket_.tls();
  if (tls != nullptr && !tls->handshake_done() && reason != net::CloseReason::kLocal) {
    ++core->stats()->tls_handshake_failures;
    LogAlike(LogLevel::kNotice, "etcd-port", "etcd-port: {}: {}", address, socket_.CloseText());
  }
  port_->Remove(this);
}

}  // namespace holdfast::etcd
