#include "transport/transport.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/log.h"
#include "transport/message_codec.h"

namespace holdfast::transport {
namespace {

// What a send that waits takes besides its item.
constexpr size_t kWaitingSendBytes = 128;

// How often links are looked after: often enough for both of their times.
uint64_t TickMs(const PeerLinkOptions& options) {
  return std::max<uint64_t>(1, std::min(options.ping_ms, options.silence_ms) / 2);
}

std::string NameOf(const Peer& peer) {
  if (peer.id == raft::kNoNode) return "peer at " + peer.address;
  return fmt::format("node {:016x} at {}", peer.id, peer.address);
}

}  // namespace

// Gets all callbacks of links. Items and clocks go straight on to the handler.
class Transport::Relay : public PeerHandler {
 public:
  explicit Relay(Transport* transport) : transport_(transport) {}

  // A core's second link to a node would take the place of its first.
  bool Wants(const PeerLink& link, const Hello& peer) override {
    return link.expected() != raft::kNoNode || transport_->Link(peer.node_id) == nullptr;
  }
  void OnUp(PeerLink& link) override { transport_->OnUp(link); }
  void OnClock(PeerLink& link, uint64_t clock) override {
    transport_->handler_->OnClock(link, clock);
  }
  void OnItem(PeerLink& link, ItemKind kind, std::string_view bytes) override {
    transport_->handler_->OnItem(link, kind, bytes);
  }
  void OnLargeItem(PeerLink& link, ItemKind kind, std::string bytes) override {
    transport_->handler_->OnLargeItem(link, kind, std::move(bytes));
  }
  void OnDown(PeerLink& link, const Status& why) override { transport_->OnDown(link, why); }

 private:
  Transport* const transport_;
};

Transport::Transport(net::EventLoop* loop, Credentials credentials, TransportOptions options,
                     PeerHandler* handler)
    : loop_(loop),
      credentials_(std::move(credentials)),
      options_(std::move(options)),
      handler_(handler),
      relay_(std::make_unique<Relay>(this)),
      name_(credentials_.self.core_index == kHeartbeatCore
                ? "pulse"
                : "core " + std::to_string(credentials_.self.core_index)),
      rng_(options_.seed),
      ticker_(loop),
      tick_ms_(TickMs(options_.link)) {
  CHECK(handler_ != nullptr);
  CHECK(options_.backoff_min_ms >= 1 && options_.backoff_min_ms <= options_.backoff_max_ms);
  ticker_.Start(tick_ms_, tick_ms_, [this] { Tick(); });
}

Transport::~Transport() = default;

// ---- The peers to dial

void Transport::SetPeers(std::vector<Peer> peers) {
  const auto wanted = [&](const Peer& peer) {
    return std::find(peers.begin(), peers.end(), peer) != peers.end();
  };
  const auto still_a_peer = [&](raft::NodeId id) {
    return std::any_of(peers.begin(), peers.end(), [&](const Peer& p) { return p.id == id; });
  };
  std::vector<raft::NodeId> left;
  for (const auto& dial : dials_) {
    if (dial->removed || wanted(dial->peer)) continue;
    dial->removed = true;
    dial->retry.Stop();
    const raft::NodeId id = dial->peer.id;
    untried_.erase(id);
    if (id != raft::kNoNode && !still_a_peer(id)) left.push_back(id);
    if (dial->link == nullptr) continue;
    if (up_.contains(dial->link->id())) {
      // Deleted when it has called OnDown, which one that has just closed has yet to do.
      dial->link->Close(Status::InvalidArgument("no longer a peer at this address"));
    } else {
      dial->link.reset();
    }
  }
  std::erase_if(dials_, [](const auto& dial) { return dial->removed && dial->link == nullptr; });
  for (const auto& link : accepted_) {
    if (std::find(left.begin(), left.end(), link->node()) == left.end()) continue;
    link->Close(Status::InvalidArgument("no longer a peer"));
  }
  for (const Peer& peer : peers) {
    CHECK(peer.id == raft::kNoNode || peer.id != credentials_.self.node_id);
    const bool dialed = std::any_of(dials_.begin(), dials_.end(), [&](const auto& dial) {
      return !dial->removed && dial->peer == peer;
    });
    if (dialed) continue;
    Dial* const dial = dials_.emplace_back(std::make_unique<Dial>(loop_)).get();
    dial->peer = peer;
    const bool may_wait = options_.on_demand && peer.id != raft::kNoNode;
    if (may_wait && !untried_.contains(peer.id)) {
      untried_[peer.id].dial = dial;
    } else {
      StartDial(dial);
    }
  }
}

void Transport::StartDial(Dial* dial) {
  CHECK(dial->link == nullptr && !dial->removed);
  dial->link = std::make_unique<PeerLink>(loop_, next_link_id_++, dial->peer.address, dial->peer.id,
                                          &credentials_, &options_.link, relay_.get());
}

void Transport::RetryLater(Dial* dial) {
  const uint64_t doubled = std::max(options_.backoff_min_ms, 2 * dial->backoff_ms);
  dial->backoff_ms = std::min(doubled, options_.backoff_max_ms);
  const uint64_t half = dial->backoff_ms / 2;
  dial->retry.Start(half + rng_.Below(dial->backoff_ms - half + 1), 0,
                    [this, dial] { IsAtHand(dial->reached) ? RetryLater(dial) : StartDial(dial); });
}

Transport::Untried Transport::EndFirstAttempt(const Dial& dial) {
  const auto untried = untried_.find(dial.peer.id);
  if (untried == untried_.end() || untried->second.dial != &dial) return {};
  return std::move(untried_.extract(untried).mapped());
}

bool Transport::IsRefusedAt(const std::string& address) const {
  return std::any_of(dials_.begin(), dials_.end(), [&address](const auto& dial) {
    return dial->refused && dial->peer.id != raft::kNoNode && dial->peer.address == address;
  });
}

bool Transport::IsRefusedWith(std::string_view words) const {
  return std::any_of(dials_.begin(), dials_.end(), [words](const auto& dial) {
    return dial->refused && dial->is_proven && dial->last_error.contains(words);
  });
}

bool Transport::IsAtHand(raft::NodeId node) const {
  return node == credentials_.self.node_id || Link(node) != nullptr;
}

void Transport::Adopt(AcceptedPeer accepted) {
  const Hello& peer = accepted.peer;
  for (const auto& link : accepted_) {
    if (link->node() != peer.node_id || link->peer().core_index != peer.core_index) continue;
    link->Close(Status::IoError("the peer has dialed again"));
  }
  accepted_.push_back(std::make_unique<PeerLink>(loop_, next_link_id_++, std::move(accepted),
                                                 &options_.link, relay_.get()));
}

// ---- What becomes of links

void Transport::OnUp(PeerLink& link) {
  CHECK(up_.emplace(link.id(), &link).second);
  copied_.clear();
  const auto dial = std::find_if(dials_.begin(), dials_.end(),
                                 [&](const auto& d) { return d->link.get() == &link; });
  if (dial != dials_.end()) {
    (*dial)->backoff_ms = 0;
    (*dial)->refused = (*dial)->has_failed = false;
    ++(*dial)->connects;
    // After a warning the notice that it is over belongs in the log, too.
    Log((*dial)->logged.empty() ? LogLevel::kVerbose : At(LogLevel::kNotice), "{}: linked to {}",
        name_, NameOf({link.node(), link.address()}));
    (*dial)->logged.clear();
    for (const auto& send : EndFirstAttempt(**dial).sends) send(link);
  } else {
    Caller& caller = callers_[link.node()];
    caller.address = link.peer().cluster_address;
    ++caller.accepts;
    LogVerbose("{}: linked by {}", name_, NameOf({link.node(), link.address()}));
  }
  Choose(link.node());
  handler_->OnUp(link);
}

void Transport::OnDown(PeerLink& link, const Status& why) {
  const bool was_up = up_.erase(link.id()) > 0;
  // Taken out of the lists before the handler is called, which may change them. Destroyed when this
  // function returns.
  std::unique_ptr<PeerLink> owned;
  const auto dial = std::find_if(dials_.begin(), dials_.end(),
                                 [&](const auto& d) { return d->link.get() == &link; });
  if (dial != dials_.end()) {
    owned = std::move((*dial)->link);
    (*dial)->has_failed = !was_up;
    DialDown(dial->get(), link, why);
  } else {
    const auto accepted = std::find_if(accepted_.begin(), accepted_.end(),
                                       [&](const auto& l) { return l.get() == &link; });
    CHECK(accepted != accepted_.end());
    owned = std::move(*accepted);
    accepted_.erase(accepted);
    callers_[link.node()].past += link.counters();
    const LogLevel level = why.code() == Code::kIoError || why.code() == Code::kInvalidArgument
                               ? LogLevel::kVerbose
                               : LogLevel::kWarning;
    Log(At(level), "{}: the link by {} is down: {}", name_, NameOf({link.node(), link.address()}),
        why.message());
  }
  if (was_up) {
    Choose(link.node());
    handler_->OnDown(link, why);
  }
  const raft::NodeId node = was_up ? link.node() : link.expected();
  if (node != raft::kNoNode && IsUnreachable(node)) handler_->OnUnreachable(node);
}

bool Transport::IsUnreachable(raft::NodeId node) const {
  return Link(node) == nullptr && std::ranges::any_of(dials_, [node](const auto& dial) {
           return dial->peer.id == node && dial->has_failed;
         });
}

void Transport::DialDown(Dial* dial, const PeerLink& link, const Status& why) {
  dial->past += link.counters();
  dial->past.items_dropped += EndFirstAttempt(*dial).sends.size();
  if (dial->last_error == copied_) copied_.clear();
  dial->last_error = why.message();
  dial->refused = why.code() == Code::kUnsupported;
  dial->is_proven = link.protocol() != 0;
  if (why.code() == Code::kDuplicate) copied_ = why.message();
  if (dial->removed) {
    std::erase_if(dials_, [&](const auto& d) { return d.get() == dial; });
    return;
  }
  // Known only when it has proven to belong to the cluster.
  const bool is_known = dial->refused || dial->is_proven;
  if (dial->peer.id == raft::kNoNode) dial->reached = is_known ? link.node() : raft::kNoNode;
  // Logs each reason once, not every attempt. One more address of a node that is at hand is none.
  if (dial->logged != why.message() && !IsAtHand(dial->reached)) {
    dial->logged = why.message();
    Log(At(LogLevel::kWarning), "{}: no link to {}: {}", name_, NameOf(dial->peer), why.message());
  }
  const int64_t now_ms = SystemClock()->MonotonicMs();
  const bool is_too_soon =
      now_ms - dial->quick_retry_ms < static_cast<int64_t>(options_.backoff_min_ms);
  if (dial->has_failed || is_too_soon || dial->peer.id == raft::kNoNode) return RetryLater(dial);
  dial->quick_retry_ms = now_ms;
  dial->retry.Start(0, 0, [this, dial] { StartDial(dial); });
}

void Transport::Choose(raft::NodeId node) {
  PeerLink* choice = nullptr;
  for (const auto& link : accepted_) {
    // The newest of several.
    if (link->up() && link->node() == node) choice = link.get();
  }
  for (const auto& dial : dials_) {
    if (dial->link != nullptr && dial->link->up() && dial->link->node() == node) {
      choice = dial->link.get();
    }
  }
  if (choice != nullptr) {
    chosen_[node] = choice;
  } else {
    chosen_.erase(node);
  }
}

void Transport::Tick() {
  for (const auto& dial : dials_) {
    if (dial->link != nullptr) dial->link->Tick(tick_ms_);
  }
  for (const auto& link : accepted_) link->Tick(tick_ms_);
}

// ---- Sending

PeerLink* Transport::Link(raft::NodeId node) const {
  const auto found = chosen_.find(node);
  // A link that is closed stays in the table until OnDown.
  return found != chosen_.end() && found->second->up() ? found->second : nullptr;
}

PeerLink* Transport::Need(raft::NodeId node) {
  const auto untried = untried_.find(node);
  if (untried == untried_.end()) return Link(node);
  if (untried->second.dial->link == nullptr) StartDial(untried->second.dial);
  return nullptr;
}

bool Transport::Reaches(raft::NodeId node) const {
  return Link(node) != nullptr || (untried_.contains(node) && options_.on_demand(node));
}

Transport::Untried* Transport::RoomFor(raft::NodeId node, size_t bytes, size_t most_bytes) {
  const auto untried = untried_.find(node);
  if (untried == untried_.end() || untried->second.bytes > most_bytes) return nullptr;
  untried->second.bytes += bytes + kWaitingSendBytes;
  return &untried->second;
}

bool Transport::SendLater(raft::NodeId to, size_t most_bytes, ItemKind kind, std::string_view head,
                          std::string_view body, uint64_t stream) {
  Untried* const untried = RoomFor(to, head.size() + body.size(), most_bytes);
  if (untried == nullptr) return false;
  untried->sends.emplace_back([kind, stream, head = std::string(head), body = std::string(body)](
                                  PeerLink& link) { link.Send(kind, head, body, stream); });
  return true;
}

PeerLink* Transport::FindLink(uint64_t id) const {
  const auto found = up_.find(id);
  return found != up_.end() && found->second->up() ? found->second : nullptr;
}

std::vector<uint64_t> Transport::LinkIds() const {
  std::vector<uint64_t> ids;
  for (const auto& [id, link] : up_) {
    if (link->up()) ids.push_back(id);
  }
  return ids;
}

bool Transport::Send(raft::NodeId to, ItemKind kind, std::string_view head, std::string_view body,
                     uint64_t stream) {
  if (PeerLink* const link = Need(to)) return link->Send(kind, head, body, stream);
  return SendLater(to, options_.link.max_pending_bytes, kind, head, body, stream);
}

bool Transport::StillSends(raft::NodeId to, ItemKind kind) const {
  if (const auto it = untried_.find(to); it != untried_.end()) return !it->second.sends.empty();
  const PeerLink* const link = Link(to);
  return link != nullptr && link->StillSends(kind);
}

void Transport::CloseRefused(absl::FunctionRef<Status(const Hello& peer)> check) {
  for (const auto& [id, link] : up_) {
    if (const Status status = check(link->peer()); !status.ok()) link->Close(status);
  }
}

size_t Transport::Broadcast(ItemKind kind, size_t max_pending_bytes, std::string_view head,
                            std::string_view body) {
  size_t missed = 0;
  for (const auto& dial : dials_) {
    // A seed's node gets an entry of its own as soon as its id is known.
    if (dial->removed || dial->peer.id == raft::kNoNode) continue;
    if (Need(dial->peer.id) == nullptr) {
      if (!SendLater(dial->peer.id, max_pending_bytes, kind, head, body, 0)) ++missed;
      continue;
    }
    PeerLink* const link = dial->link.get();
    // One item may be larger than the limit when nothing waits, as PeerLink has it.
    const bool sent = link != nullptr && link->up() && link->pending_bytes() <= max_pending_bytes &&
                      link->Send(kind, head, body);
    if (!sent) ++missed;
  }
  return missed;
}

void Transport::ForEachPeer(absl::FunctionRef<void(raft::NodeId, PeerLink*)> visit) {
  for (const auto& dial : dials_) {
    if (dial->removed || dial->peer.id == raft::kNoNode) continue;
    const bool is_up = Need(dial->peer.id) != nullptr && dial->link != nullptr && dial->link->up();
    visit(dial->peer.id, is_up ? dial->link.get() : nullptr);
  }
}

bool Transport::SendMessage(uint32_t partition, const raft::Message& message) {
  if (PeerLink* const link = Need(message.to)) return link->SendMessage(partition, message);
  Untried* const untried =
      RoomFor(message.to, EncodedMessageSize(partition, message), options_.link.max_pending_bytes);
  if (untried == nullptr) return false;
  untried->sends.emplace_back([=](PeerLink& link) { link.SendMessage(partition, message); });
  return true;
}

void Transport::Flush() {
  for (const auto& dial : dials_) {
    if (dial->link != nullptr) dial->link->Flush();
  }
  for (const auto& link : accepted_) link->Flush();
}

// ---- Statistics

std::vector<PeerStats> Transport::Stats() const {
  std::vector<PeerStats> all;
  const auto of = [&](raft::NodeId id, const std::string& address) -> PeerStats& {
    for (PeerStats& stats : all) {
      if (stats.id == id && (id != raft::kNoNode || stats.address == address)) return stats;
    }
    PeerStats stats;
    stats.id = id;
    stats.address = address;
    stats.up = Link(id) != nullptr;
    return all.emplace_back(std::move(stats));
  };
  const auto add = [](PeerStats& stats, const PeerLink& link) {
    stats.counters += link.counters();
    stats.pending_bytes += link.pending_bytes();
  };
  for (const auto& dial : dials_) {
    if (dial->removed) continue;
    raft::NodeId id = dial->peer.id;
    if (id == raft::kNoNode && dial->link != nullptr && dial->link->up()) id = dial->link->node();
    PeerStats& stats = of(id, dial->peer.address);
    stats.connects += dial->connects;
    stats.counters += dial->past;
    stats.last_error = dial->last_error;
    if (dial->link != nullptr) add(stats, *dial->link);
  }
  for (const auto& [id, caller] : callers_) {
    PeerStats& stats = of(id, caller.address);
    stats.accepts += caller.accepts;
    stats.counters += caller.past;
  }
  for (const auto& link : accepted_) {
    if (link->up()) add(of(link->node(), link->peer().cluster_address), *link);
  }
  std::sort(all.begin(), all.end(), [](const PeerStats& a, const PeerStats& b) {
    return a.id != b.id ? a.id < b.id : a.address < b.address;
  });
  return all;
}

std::vector<LinkReport> Transport::Links() const {
  std::vector<LinkReport> links;
  const auto add = [&links](const PeerLink* link) {
    if (link == nullptr || !link->up()) return;
    links.push_back({link->node(), link->dialed(), link->up_since_ms(), link->pending_bytes()});
  };
  for (const auto& dial : dials_) add(dial->link.get());
  for (const auto& link : accepted_) add(link.get());
  return links;
}

}  // namespace holdfast::transport
