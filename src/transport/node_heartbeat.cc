#include "transport/node_heartbeat.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/clock.h"

namespace holdfast::transport {
namespace {

// Enough for a few thousand groups.
constexpr size_t kMaxHeartbeatBytes = 64 * 1024;

Credentials AsHeartbeat(Credentials credentials) {
  credentials.self.core_index = kHeartbeatCore;
  credentials.self.cores = kMaxCores;
  // The cores' own links judge the peer.
  credentials.authorize = nullptr;
  return credentials;
}

TransportOptions NodeHeartbeatOptions() {
  TransportOptions options;
  options.quiet = true;
  options.link.max_frame_bytes = kMaxHeartbeatBytes;
  options.link.max_pending_bytes = kMaxHeartbeatBytes;
  return options;
}

}  // namespace

NodeHeartbeat::NodeHeartbeat(Liveness* liveness, Credentials credentials, uint64_t interval_ms)
    : liveness_(liveness),
      mailbox_(&loop_),
      transport_(&loop_, AsHeartbeat(std::move(credentials)), NodeHeartbeatOptions(), this),
      timer_(&loop_) {
  timer_.Start(interval_ms, interval_ms, [this] { Beat(); });
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "hf-pulse");
    loop_.Run();
  });
}

NodeHeartbeat::~NodeHeartbeat() {
  loop_.Stop();
  thread_.join();
}

void NodeHeartbeat::SetPeers(std::vector<Peer> peers) {
  mailbox_.PostFromAnyThread([this, peers = std::move(peers)]() mutable {
    peers_ = peers;
    {
      const std::lock_guard lock(mutex_);
      std::erase_if(round_trips_, [this](const auto& one) {
        return std::none_of(peers_.begin(), peers_.end(),
                            [&one](const Peer& peer) { return peer.id == one.first; });
      });
    }
    transport_.SetPeers(std::move(peers));
  });
}

void NodeHeartbeat::Adopt(AcceptedPeer accepted) {
  mailbox_.PostFromAnyThread(
      [this, accepted = std::move(accepted)]() mutable { transport_.Adopt(std::move(accepted)); });
}

void NodeHeartbeat::Beat() {
  const int64_t now_ns = SystemClock()->MonotonicNs();
  std::string clock;
  AppendFixed64(&clock, static_cast<uint64_t>(now_ns));
  for (const Peer& peer : peers_) {
    transport_.Send(peer.id, ItemKind::kNodeHeartbeat,
                    EncodeLiveness(liveness_->For(peer.id, now_ns / 1'000'000)));
    transport_.Send(peer.id, ItemKind::kEcho, clock);
  }
  transport_.Flush();
}

void NodeHeartbeat::OnItem(PeerLink& link, ItemKind kind, std::string_view bytes) {
  if (kind == ItemKind::kEcho) {
    // By the link that it came by, which may not be the one to send to this node.
    if (link.Send(ItemKind::kEchoed, bytes)) link.Flush();
    return;
  }
  if (kind == ItemKind::kEchoed && bytes.size() == sizeof(uint64_t)) {
    const int64_t ns =
        SystemClock()->MonotonicNs() - static_cast<int64_t>(LoadFixed64(bytes.data()));
    const std::lock_guard lock(mutex_);
    if (ns >= 0) round_trips_[link.node()].Add(ns);
    return;
  }
  if (kind != ItemKind::kNodeHeartbeat) return;
  std::vector<GroupLiveness> liveness;
  const Status status = DecodeLiveness(bytes, &liveness);
  if (!status.ok()) {
    link.Close(status);
    return;
  }
  liveness_->Heard(link.node(), link.peer().run(), SystemClock()->MonotonicMs(),
                   std::move(liveness));
}

std::vector<std::pair<raft::NodeId, Durations::Counts>> NodeHeartbeat::RoundTrips() const {
  std::vector<std::pair<raft::NodeId, Durations::Counts>> all;
  const std::lock_guard lock(mutex_);
  for (const auto& [node, durations] : round_trips_) all.emplace_back(node, durations.Read());
  return all;
}

}  // namespace holdfast::transport
