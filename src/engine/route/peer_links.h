// The links to other nodes, as forwarding needs them: by number, since a link may go away while
// something waits for it. Loop thread of the owning core only.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/status.h"
#include "raft/types.h"
#include "transport/frame.h"

namespace holdfast::engine {

// One core of one process of another node.
struct PeerCore {
  raft::NodeId node = raft::kNoNode;
  uint64_t run = 0;  // see Hello::run
  uint32_t core = 0;
  auto operator<=>(const PeerCore&) const = default;
};

class PeerLinks {
 public:
  virtual ~PeerLinks() = default;
  // The link to send to a node by; 0: none is up. Asking may have one made.
  virtual uint64_t LinkTo(raft::NodeId node) const = 0;
  // False: not taken, because the link is down or too much waits. `stream`: as for PeerLink::Send.
  virtual bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
                    uint64_t stream) = 0;
  // Takes the link down, if it is up.
  virtual void Close(uint64_t link, Status why) = 0;
  virtual bool IsUp(uint64_t link) const = 0;
  // The other end of the link. REQUIRES: the link is delivering an item.
  virtual PeerCore PeerOf(uint64_t link) const = 0;
  // Whether the link is up, and its peer has sent node heartbeats in the last `ms`.
  virtual bool PeerLives(uint64_t link, int64_t ms) const = 0;
  // Larger items can't be sent.
  virtual size_t max_item_bytes() const = 0;
};

}  // namespace holdfast::engine
