// Takes a core's messages to every other node, once and in order, across links that break.
//
//   sender     numbers each item ──▶ one queue for all nodes ──▶ each link, as it has room
//   receiver   drops the numbers that it has had ──▶ confirms the highest, which leaves the queue
//
// A new link begins behind what was confirmed. A node that has a link, or has just lost it, is
// *awaited*: nothing is dropped for it, and publishers wait while it lags. For another node the
// queue keeps the last few megabytes. The channels of older items become a Loss, which its next
// link gets first.
//
// A node of 0.5.0 gets plain messages, which count as confirmed when they are sent.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <utility>

#include "raft/types.h"
#include "transport/publication.h"

namespace holdfast::transport {
class PeerLink;
}

namespace holdfast::engine {

class Core;

class MessageLinks {
 public:
  // A node without a link is awaited for so long.
  static constexpr int64_t kAwaitedMs = 2000;
  // What is kept for it afterwards.
  static constexpr size_t kMostKeptBytes = size_t{8} << 20;
  static constexpr int64_t kKeptMs = 30'000;

  explicit MessageLinks(Core* core) : core_(core) {}

  // ---- Sending.
  // REQUIRES: the node is in a cluster.
  void Send(transport::Envelope envelope, int64_t age_ms);
  // Sends what the links have room for, and drops what is done with. Call it each turn.
  void Advance();
  // The most bytes that an awaited node hasn't confirmed, as of the last Send or Advance.
  size_t lag_bytes() const { return lag_bytes_; }
  // Whether a node with a link hasn't confirmed everything.
  bool is_unconfirmed() const;

  // ---- Receiving.
  // Takes an item kPublish. Returns it, unless it has come before or is a confirmation. Closes a
  // link that sends nonsense.
  std::optional<transport::NumberedEnvelope> Take(transport::PeerLink& link,
                                                  std::string_view bytes);
  // Confirms what has arrived, to each sender of which that is at least so many bytes.
  void Confirm(size_t least_bytes);

 private:
  struct Queued {
    transport::Envelope envelope;
    int64_t published_ms = 0;   // monotonic
    int64_t queued_ms = 0;      // later than that for a repetition
    uint64_t bytes_before = 0;  // of all earlier items
  };
  // Numbers of items: confirmed <= sent <= last_.
  struct Receiver {
    uint64_t confirmed = 0;  // or lost
    uint64_t sent = 0;       // by `link`
    uint64_t link = 0;       // 0: there is none since `unlinked_ms`
    int64_t unlinked_ms = 0;
    uint64_t round = 0;  // the last Advance at which the node was a peer
    // Stands for the dropped items up to `lost`, until that is confirmed; 0: there are none.
    uint64_t lost = 0;
    Queued loss = {{.kind = transport::Envelope::Kind::kLoss}};
  };
  // A core of another node.
  struct Sender {
    uint64_t run = 0;  // see Hello::run
    uint64_t link = 0;
    uint64_t received = 0;
    size_t unconfirmed_bytes = 0;
  };

  uint64_t first() const { return last_ + 1 - queue_.size(); }
  const Queued& At(uint64_t number) const { return queue_[number - first()]; }
  size_t BytesBehind(uint64_t number) const;
  void Feed(Receiver* receiver, transport::PeerLink* link, int64_t now_ms);
  void DropExcess(Receiver* receiver, int64_t now_ms);
  void TakeConfirmation(transport::PeerLink& link, uint64_t number);

  Core* const core_;
  std::deque<Queued> queue_;
  uint64_t last_ = 0;   // the number of the last item
  uint64_t bytes_ = 0;  // of all items so far
  absl::flat_hash_map<raft::NodeId, Receiver> receivers_;
  uint64_t round_ = 0;
  size_t lag_bytes_ = 0;
  bool has_losses_ = false;  // of any receiver
  absl::flat_hash_map<std::pair<raft::NodeId, uint32_t>, Sender> senders_;
};

}  // namespace holdfast::engine
