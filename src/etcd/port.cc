#include "etcd/port.h"

#include <etcd/etcd.pb.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/handlers.h"
#include "request/errors.h"
#include "request/history_request.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kTickMs = 1000;
// Of a new keyspace. HISTORY KEEP changes it.
constexpr std::string_view kKeepMs = "3600000";
constexpr int64_t kLeaderlessElections = 3;  // as etcd
constexpr size_t kLargeReads = 8;
constexpr size_t kMostSentBytes = size_t{32} << 20;
constexpr size_t kSentOverhead = 512;
}  // namespace

std::string PrefixOf(const engine::Config& config, std::string_view user) {
  const auto it = config.etcd_keyspaces.find(user);
  return it == config.etcd_keyspaces.end() ? "{etcd}:" : "{" + it->second + "}:";
}

bool IsNotMade(std::string_view error) {
  return error == kNotMade || error == engine::kNoHistory || error == engine::kHistoryNotReady;
}

Port::Port(engine::Core* core)
    : core_(core), client_(core), room_(&core->loop(), kLargeReads), tick_(&core->loop()) {
  // It would write to stderr what is wrong with a client's message.
  if (core->number() == 0) google::protobuf::SetLogHandler(nullptr);
  tick_.Start(kTickMs, kTickMs, [this] { Tick(); });
}

Port::~Port() {
  has_ended_ = true;
  connections_.clear();
}

void Port::Accept(net::Socket socket, const net::TlsSlot* tls) {
  ++core_->stats()->connections_received;
  const std::string address = net::PeerAddress(socket.fd());
  const bool is_kept_out = core_->access().IsProtectedFrom(address);
  if (has_ended_ || is_kept_out || !core_->engine().AdmitClient(core_->config().maxclients)) {
    ++core_->stats()->connections_rejected;
    LogAlike(LogLevel::kWarning, "etcd-port", "etcd-port: {} was turned away: {}", address,
             has_ended_    ? "the node ends"
             : is_kept_out ? "protected-mode lets only this machine in, until the default user has "
                             "a password or the option is no"
                           : "maxclients is reached");
    return;
  }
  auto connection = std::make_unique<Connection>(
      this, std::move(socket), tls == nullptr ? nullptr : tls->Get()->AcceptHttp2());
  const Connection* const key = connection.get();
  connections_.emplace(key, std::move(connection));
}

void Port::Remove(Connection* connection) { connections_.extract(connection); }

void Port::Send(std::vector<std::string> command,
                absl::AnyInvocable<void(const resp::Reply&)> done) {
  if (has_ended_) return;
  Sender& sender = senders_.try_emplace(command[2], core_).first->second;
  const size_t bytes = command.back().size() + kSentOverhead;
  sender.bytes += bytes;
  sender.client.Call(std::move(command),
                     [&sender, bytes, done = std::move(done)](const resp::Reply& reply) mutable {
                       sender.bytes -= bytes;
                       done(reply);
                     });
}

void Port::SendUntilDone(const std::vector<std::string>& command) {
  Send(command, [this, command](const resp::Reply& reply) {
    if (reply.is_error() && ErrorOf(reply.string).code == Code::kUnavailable)
      to_repeat_.push_back(command);
  });
}

bool Port::IsCongested(const std::string& prefix) const {
  const auto it = senders_.find(prefix);
  return it != senders_.end() && it->second.bytes >= kMostSentBytes;
}

size_t Port::End() {
  has_ended_ = true;
  for (const auto& [key, connection] : connections_) connection->End();
  return connections_.size();
}

void Port::Tick() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  for (const auto& [key, connection] : connections_) connection->Tick(now_ms);
  for (const auto& command : std::exchange(to_repeat_, {})) SendUntilDone(command);
}

// ---- Keyspaces

void Port::MakeKeyspace(const std::string& prefix, absl::AnyInvocable<void(const Error&)> done) {
  const auto [making, is_new] = makings_.try_emplace(prefix);
  making->second.push_back(std::move(done));
  if (is_new) Advance(prefix, /*may_keep=*/true);
}

// The revision is tried first, so that a history which is there keeps its time.
void Port::Advance(const std::string& prefix, bool may_keep) {
  const auto finish = [this, prefix](const resp::Reply& reply) {
    const Error error = reply.is_error() ? ErrorOf(reply.string) : Error();
    auto making = makings_.extract(prefix);
    for (auto& done : making.mapped()) done(error);
  };
  pb::ImportRequest first;
  first.set_revision(1);
  client_.Call(
      {"ETCD", "IMPORT", prefix, first.SerializeAsString()}, [=, this](const resp::Reply& reply) {
        if (!IsNotMade(reply.string) || !may_keep) return finish(reply);
        client_.Call({"HISTORY", "KEEP", prefix, std::string(kKeepMs)},
                     [=, this](const resp::Reply& kept) {
                       kept.is_error() ? finish(kept) : Advance(prefix, /*may_keep=*/false);
                     });
      });
}

bool Port::HasNoLeader(std::string_view prefix) const {
  // What a removed node has heard of leaders is out of date.
  if (core_->redirect_after_removal) return true;
  return core_->engine().map().OfKey(prefix).standing->leader() == raft::kNoNode;
}

bool Port::HasLongHadNoLeader(const std::string& prefix) {
  if (!HasNoLeader(prefix)) {
    leaderless_.erase(prefix);
    return false;
  }
  const int64_t now_ms = core_->clock().MonotonicMs();
  Leaderless& known = leaderless_[prefix];
  // It may have had one while nobody asked.
  if (now_ms - std::exchange(known.seen_ms, now_ms) > 2 * kTickMs) known.since_ms = now_ms;
  return now_ms - known.since_ms >= kLeaderlessElections * core_->config().election_timeout_ms;
}

}  // namespace holdfast::etcd
