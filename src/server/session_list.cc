// The sessions of a core: which connections are let in, and which are evicted.
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "server/session.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kCheckMs = 500;

}  // namespace

SessionList::SessionList(engine::Core* core)
    : core_(core),
      throttle_(core),
      checked_ms_(core->clock().MonotonicMs()),
      check_(&core->loop()) {
  check_.Start(kCheckMs, kCheckMs, [this] { CheckAll(); });
}

SessionList::~SessionList() = default;

bool SessionList::Admit(const net::Socket& socket, bool encrypted) {
  ++core_->stats()->connections_received;
  engine::Engine& engine = core_->engine();
  if (!engine.AdmitClient(core_->config().maxclients)) {
    ++core_->stats()->connections_rejected;
    // Best effort, as in Redis: a client that can't take one line at once gets none, and neither
    // does one that would need a TLS handshake first.
    if (encrypted) return false;
    constexpr std::string_view kRefusal = "-ERR max number of clients reached\r\n";
    (void)!::send(socket.fd(), kRefusal.data(), kRefusal.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    return false;
  }
  if (core_->access().IsProtectedFrom(net::PeerAddress(socket.fd()))) {
    ++core_->stats()->connections_rejected;
    engine.ReleaseClient();
    (void)!::send(socket.fd(), engine::kDeniedByProtectedMode.data(),
                  engine::kDeniedByProtectedMode.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    return false;
  }
  return true;
}

void SessionList::Accept(uint64_t id, net::Socket socket, const net::TlsSlot* tls) {
  // The socket of a node that is ending may have been on its way from another core.
  if (closed_ || !Admit(socket, tls != nullptr)) {
    expected_.fetch_sub(1, std::memory_order_relaxed);
    return;
  }
  sessions_.emplace(
      id, std::make_unique<Session>(core_, id, std::move(socket),
                                    tls == nullptr ? nullptr : tls->Get()->Accept(), this));
}

Status SessionList::AcceptLink(net::Socket socket, const http::Login& login) {
  if (closed_) return Status::IoError("LOADING the node is ending");
  ++core_->stats()->connections_received;
  engine::Engine& engine = core_->engine();
  if (!engine.AdmitClient(core_->config().maxclients)) {
    ++core_->stats()->connections_rejected;
    return Status::NoSpace("ERR max number of clients reached");
  }
  const uint64_t id = engine.NextClientId();
  Expect();
  Session* const session =
      sessions_.emplace(id, std::make_unique<Session>(core_, id, std::move(socket), nullptr, this))
          .first->second.get();
  session->StandFor(login);
  const bool is_right = core_->access().Authenticate(session, login.user, login.password, "HTTP");
  if (is_right && !session->user->nopass()) return Status::Ok();
  session->Close("it may not log in by HTTP");
  return Status::InvalidArgument(
      std::string(is_right ? engine::kNoPasswordForHttp : engine::kWrongPass));
}

void SessionList::HandshakeFailed(const std::string& address, const std::string& why) {
  ++core_->stats()->tls_handshake_failures;
  LogAlike(LogLevel::kNotice, "tls-port", "tls-port: {}: {}", address, why);
}

void SessionList::HttpRefused(const std::string& address) {
  LogAlike(
      LogLevel::kWarning, "HTTP",
      "client {}: closed, it sent an HTTP request: perhaps a web page that tries to have a browser "
      "run commands here, or a program that takes this port for a web server's. Nothing behind "
      "the first line with POST or Host: was run",
      address);
}

void SessionList::Remove(Session* session) {
  expected_.fetch_sub(1, std::memory_order_relaxed);
  session->CountAsTied(nullptr);
  sessions_.erase(session->id);
}

size_t SessionList::LetGo() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  for (auto& [id, session] : sessions_) session->LetGo(now_ms);
  return sessions_.size();
}

void SessionList::CloseAll() {
  closed_ = true;
  for (auto& [id, session] : sessions_) session->CloseForShutdown();
}

void SessionList::CheckAll() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  // Connections that have waited to be accepted are read some turns later.
  if (now_ms - checked_ms_ >= kStallMs) stall_counts_until_ms_ = now_ms + kStallMs;
  checked_ms_ = now_ms;
  // Closing ends in a callback later in the turn, so the list doesn't change under the loop.
  for (auto& [id, session] : sessions_) session->Check(now_ms);
  none_to_evict_ = false;
  EvictClients();
}

void SessionList::EvictClients() {
  const uint64_t limit = core_->config().MaxmemoryClientsBytes();
  if (limit == 0 || none_to_evict_) return;
  uint64_t total = core_->engine().ClientBytes();
  while (total > limit) {
    Session* largest = nullptr;
    for (auto& [id, session] : sessions_) {
      if (session->is_closed() || session->no_evict || session->is_fed()) continue;
      if (largest == nullptr || session->held_bytes() > largest->held_bytes()) {
        largest = session.get();
      }
    }
    if (largest == nullptr) {
      none_to_evict_ = true;
      return;
    }
    total -= std::min<uint64_t>(total, largest->held_bytes());
    ++core_->stats()->evicted_clients;
    largest->Close("maxmemory-clients reached");
  }
}

}  // namespace holdfast::server
