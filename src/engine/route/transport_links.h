// A core's transport as its forwarding sees it. Loop thread of the owning core only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "engine/route/peer_links.h"
#include "transport/peer_link.h"
#include "transport/transport.h"

namespace holdfast::engine {

// REQUIRES: the transport's link ids are above 0.
class TransportLinks final : public PeerLinks {
 public:
  // `core`: the number of the transport's core.
  TransportLinks(transport::Transport* transport, uint32_t core,
                 const transport::PeerLinkOptions& options)
      : transport_(transport), core_(core), max_item_bytes_(options.max_frame_bytes - kFrameRoom) {}

  uint64_t LinkTo(raft::NodeId node) const override {
    const transport::PeerLink* link = transport_->Need(node);
    return link == nullptr ? 0 : link->id();
  }
  bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
            uint64_t stream) override {
    transport::PeerLink* found = transport_->FindLink(link);
    return found != nullptr && found->Send(kind, bytes, {}, stream);
  }
  void Close(uint64_t link, Status why) override {
    if (transport::PeerLink* found = transport_->FindLink(link)) found->Close(std::move(why));
  }
  bool IsUp(uint64_t link) const override { return transport_->FindLink(link) != nullptr; }
  PeerCore PeerOf(uint64_t link) const override {
    const transport::PeerLink* found = transport_->FindLink(link);
    CHECK(found != nullptr);
    const transport::Hello& peer = found->peer();
    // An acceptor sends its hello before it passes the link to a core.
    return {peer.node_id, peer.run(), found->dialed() ? core_ % peer.cores : peer.core_index};
  }
  bool PeerLives(uint64_t link, int64_t ms) const override {
    const transport::PeerLink* found = transport_->FindLink(link);
    return found != nullptr && found->PeerLives(ms);
  }
  size_t max_item_bytes() const override { return max_item_bytes_; }

 private:
  // A frame's header and trailer, and the item's kind and length.
  static constexpr size_t kFrameRoom = 64;

  transport::Transport* const transport_;
  const uint32_t core_;
  const size_t max_item_bytes_;
};

}  // namespace holdfast::engine
