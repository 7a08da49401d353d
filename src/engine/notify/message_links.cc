#include "engine/notify/message_links.h"

#include <algorithm>

#include "base/check.h"
#include "base/protocol.h"
#include "engine/core.h"
#include "transport/peer_link.h"
#include "transport/transport.h"

namespace holdfast::engine {
namespace {

using transport::Envelope;

// A link with so much to write gets no more for now: the entries of partitions go by it, too.
constexpr size_t kMostLinkBytes = size_t{8} << 20;

bool SendEnvelope(transport::PeerLink* link, uint64_t number, int64_t age_ms,
                  const Envelope& envelope) {
  if (link->protocol() >= kProtocolWithOneOrder) {
    const auto age = static_cast<uint64_t>(std::max<int64_t>(age_ms, 0));
    return link->Send(transport::ItemKind::kPublish,
                      transport::EncodeEnvelopeHead(number, age, envelope), envelope.message);
  }
  return envelope.kind != Envelope::Kind::kMessage ||
         link->Send(transport::ItemKind::kPublish,
                    transport::EncodePublicationHead(envelope.publication()), envelope.message);
}

}  // namespace

// ---- Sending

void MessageLinks::Send(Envelope envelope, int64_t age_ms) {
  if (envelope.kind == Envelope::Kind::kMessage) ++core_->stats()->publications_sent;
  const uint64_t bytes_before = bytes_;
  bytes_ += envelope.bytes();
  const int64_t now_ms = core_->clock().MonotonicMs();
  queue_.push_back({std::move(envelope), now_ms - age_ms, now_ms, bytes_before});
  ++last_;
  Advance();
}

size_t MessageLinks::BytesBehind(uint64_t number) const {
  return number == last_ ? 0 : bytes_ - At(number + 1).bytes_before;
}

void MessageLinks::Advance() {
  lag_bytes_ = 0;
  if (queue_.empty() && !has_losses_) return;
  has_losses_ = false;
  ++round_;
  // The turn's time will do: ages leave out the time on the link, too.
  const int64_t now_ms = core_->loop().now_ns() / 1'000'000;
  uint64_t done = last_;
  size_t peers = 0;
  core_->transport()->ForEachPeer([&](raft::NodeId node, transport::PeerLink* link) {
    const auto [at, is_new] = receivers_.try_emplace(node);
    Receiver& receiver = at->second;
    if (is_new) receiver.confirmed = receiver.sent = first() - 1;
    receiver.round = round_;
    ++peers;
    if (link != nullptr) {
      Feed(&receiver, link, now_ms);
    } else if (std::exchange(receiver.link, 0) != 0 || is_new) {
      receiver.unlinked_ms = now_ms;
    }
    if (link != nullptr || now_ms - receiver.unlinked_ms < kAwaitedMs) {
      lag_bytes_ = std::max(lag_bytes_, BytesBehind(receiver.confirmed));
    } else {
      DropExcess(&receiver, now_ms);
    }
    CHECK(receiver.confirmed <= receiver.sent && receiver.sent <= last_);
    has_losses_ |= receiver.lost != 0;
    done = std::min(done, receiver.confirmed);
  });
  if (receivers_.size() > peers) {
    absl::erase_if(receivers_, [this](const auto& one) { return one.second.round != round_; });
  }
  while (first() <= done) queue_.pop_front();
}

void MessageLinks::Feed(Receiver* receiver, transport::PeerLink* link, int64_t now_ms) {
  const bool confirms = link->protocol() >= kProtocolWithOneOrder;
  if (receiver->link != link->id()) {
    const Queued& loss = receiver->loss;
    const bool is_told =
        receiver->lost == 0 ||
        SendEnvelope(link, receiver->lost, now_ms - loss.published_ms, loss.envelope);
    if (!is_told) return;
    receiver->link = link->id();
    receiver->sent = receiver->confirmed;
  }
  while (receiver->sent < last_) {
    const bool is_full = link->pending_bytes() >= kMostLinkBytes;
    // One item passes in any case, or entries could keep all messages out.
    if (is_full && (receiver->sent > receiver->confirmed || !confirms)) break;
    const uint64_t number = receiver->sent + 1;
    const Queued& item = At(number);
    const int64_t age_ms = now_ms - item.published_ms;
    if (!SendEnvelope(link, number, age_ms, item.envelope)) {
      if (is_full || !link->up()) break;
      // No frame is as large.
      Envelope lost{.kind = Envelope::Kind::kLoss};
      item.envelope.AddTo(&lost.loss);
      if (!SendEnvelope(link, number, age_ms, lost)) break;
      ++core_->stats()->publications_dropped;
    }
    receiver->sent = number;
  }
  if (!confirms) TakeConfirmation(*link, receiver->sent);
}

void MessageLinks::DropExcess(Receiver* receiver, int64_t now_ms) {
  while (receiver->confirmed < last_) {
    const Queued& item = At(receiver->confirmed + 1);
    const bool is_old = now_ms - item.queued_ms > kKeptMs;
    if (!is_old && BytesBehind(receiver->confirmed) <= kMostKeptBytes) break;
    Queued& loss = receiver->loss;
    item.envelope.AddTo(&loss.envelope.loss);
    if (receiver->lost == 0) loss.published_ms = item.published_ms;
    loss.published_ms = std::max(loss.published_ms, item.published_ms);
    if (item.envelope.kind == Envelope::Kind::kMessage) ++core_->stats()->publications_dropped;
    ++receiver->confirmed;
    receiver->sent = receiver->lost = receiver->confirmed;
  }
}

void MessageLinks::TakeConfirmation(transport::PeerLink& link, uint64_t number) {
  if (number > last_) return link.Close(Status::Corruption("publication: it was never sent"));
  const auto found = receivers_.find(link.node());
  if (found == receivers_.end()) return;
  Receiver& receiver = found->second;
  receiver.confirmed = std::max(receiver.confirmed, number);
  receiver.sent = std::max(receiver.sent, number);
  if (receiver.lost == 0 || number < receiver.lost) return;
  receiver.lost = 0;
  receiver.loss.envelope.loss = {};
}

bool MessageLinks::is_unconfirmed() const {
  return std::ranges::any_of(receivers_, [this](const auto& one) {
    return one.second.link != 0 && one.second.confirmed < last_;
  });
}

// ---- Receiving

std::optional<transport::NumberedEnvelope> MessageLinks::Take(transport::PeerLink& link,
                                                              std::string_view bytes) {
  transport::NumberedEnvelope item;
  if (const Status status = transport::DecodeEnvelope(bytes, &item); !status.ok()) {
    link.Close(status);
    return std::nullopt;
  }
  if (item.number == 0) return item;
  if (item.envelope.kind == Envelope::Kind::kReceived) {
    TakeConfirmation(link, item.number);
    return std::nullopt;
  }
  Sender& sender = senders_[{link.node(), link.peer().core_index}];
  if (sender.link != link.id()) {
    if (sender.run != link.peer().run()) sender = {.run = link.peer().run()};
    sender.link = link.id();
  }
  // Also of a repetition, since the confirmation may be what was lost.
  sender.unconfirmed_bytes += item.envelope.bytes();
  if (item.number <= sender.received) return std::nullopt;
  sender.received = item.number;
  return item;
}

void MessageLinks::Confirm(size_t least_bytes) {
  for (auto& [name, sender] : senders_) {
    if (sender.unconfirmed_bytes < least_bytes) continue;
    transport::PeerLink* const link = core_->transport()->FindLink(sender.link);
    const bool is_done = link == nullptr || SendEnvelope(link, sender.received, 0,
                                                         {.kind = Envelope::Kind::kReceived});
    if (is_done) sender.unconfirmed_bytes = 0;
  }
}

}  // namespace holdfast::engine
