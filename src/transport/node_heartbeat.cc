#include "transport/node_heartbeat.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/clock.h"

namespace holdfast::transport {
namespace {

// Signs of a few thousand groups.
constexpr size_t kMaxPulseBytes = 64 * 1024;

Credentials AsPulse(Credentials credentials) {
  credentials.self.core_index = kPulseCore;
  credentials.self.cores = kMaxCores;
  // The cores' own links judge the peer.
  credentials.authorize = nullptr;
  return credentials;
}

TransportOptions PulseOptions() {
  TransportOptions options;
  options.quiet = true;
  options.link.max_frame_bytes = kMaxPulseBytes;
  options.link.max_pending_bytes = kMaxPulseBytes;
  return options;
}

}  // namespace

Pulse::Pulse(SignsOfLife* signs, Credentials credentials, uint64_t interval_ms)
    : signs_(signs),
      mailbox_(&loop_),
      transport_(&loop_, AsPulse(std::move(credentials)), PulseOptions(), this),
      timer_(&loop_) {
  timer_.Start(interval_ms, interval_ms, [this] { Beat(); });
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "hf-pulse");
    loop_.Run();
  });
}

Pulse::~Pulse() {
  loop_.Stop();
  thread_.join();
}

void Pulse::SetPeers(std::vector<Peer> peers) {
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

void Pulse::Adopt(AcceptedPeer accepted) {
  mailbox_.PostFromAnyThread(
      [this, accepted = std::move(accepted)]() mutable { transport_.Adopt(std::move(accepted)); });
}

void Pulse::Beat() {
  const int64_t now_ns = SystemClock()->MonotonicNs();
  std::string clock;
  AppendFixed64(&clock, static_cast<uint64_t>(now_ns));
  for (const Peer& peer : peers_) {
    transport_.Send(peer.id, ItemKind::kPulse,
                    EncodeSigns(signs_->For(peer.id, now_ns / 1'000'000)));
    transport_.Send(peer.id, ItemKind::kEcho, clock);
  }
  transport_.Flush();
}

void Pulse::OnItem(PeerLink& link, ItemKind kind, std::string_view bytes) {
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
  if (kind != ItemKind::kPulse) return;
  std::vector<GroupSign> signs;
  const Status status = DecodeSigns(bytes, &signs);
  if (!status.ok()) {
    link.Close(status);
    return;
  }
  signs_->Heard(link.node(), link.peer().run(), SystemClock()->MonotonicMs(), std::move(signs));
}

std::vector<std::pair<raft::NodeId, Durations::Counts>> Pulse::RoundTrips() const {
  std::vector<std::pair<raft::NodeId, Durations::Counts>> all;
  const std::lock_guard lock(mutex_);
  for (const auto& [node, durations] : round_trips_) all.emplace_back(node, durations.Read());
  return all;
}

}  // namespace holdfast::transport
