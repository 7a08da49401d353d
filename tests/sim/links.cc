// The links that carry forwarded requests. Like TCP connections they keep the order, and lose
// something only by breaking. Each end notices that at a time of its own. The request with which a
// link breaks may still arrive, after others that were sent by the next link.
#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "core.h"
#include "world.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kRedialUs = 20'000;
constexpr uint64_t kLatestStragglerUs = 400'000;

}  // namespace

void World::Machine::Dial(uint32_t core, raft::NodeId to) {
  World& world = *world_;
  if (world.At(to).node() == nullptr || world.AreCut(id_, to)) {
    return Later(kRedialUs, [core, to](Node* node) { node->CoreAt(core).OnDialed(to, 0); });
  }
  world.wires_.push_back({core, {{{id_, life_}, {to, world.At(to).life_}}}});
  const uint64_t link = world.wires_.size();
  world.SendInTurn(link, 1, [&world, link, core, from = id_, to](Node* acceptor) {
    // As in Transport::Adopt, it replaces the earlier links of that core.
    for (uint64_t earlier = 1; earlier < link; ++earlier) {
      const Wire& wire = world.wires_[earlier - 1];
      if (wire.core != core || wire.ends[0].node != from || wire.ends[1].node != to) continue;
      // A real node's next requests may take the link that its peer has dialed, which replaces
      // none.
      if (!wire.has_straggler) world.CloseEnd(earlier, 1, acceptor);
    }
    world.SendInTurn(link, 0,
                     [link, core, to](Node* node) { node->CoreAt(core).OnDialed(to, link); });
  });
}

void World::Machine::SendOnLink(uint64_t link, transport::ItemKind kind, std::string bytes) {
  Wire& wire = world_->wires_[link - 1];
  if (world_->AreCut(wire.ends[0].node, wire.ends[1].node) ||
      world_->rng_.Below(1000) < world_->weather_.break_per_mille) {
    // Other mutants are caught without stragglers.
    const Mutant mutant = world_->mutant_;
    const bool has_stragglers =
        mutant == Mutant::kNone || mutant == Mutant::kSendersByLink || IsOfNotes(mutant);
    if (has_stragglers && !wire.is_broken && kind == transport::ItemKind::kRequest &&
        link % 2 == 0) {
      world_->SendStraggler(link, bytes);
    }
    world_->Break(link);
  }
  if (wire.is_broken) return;
  if (kind == transport::ItemKind::kRequest) ++world_->report_[Count::kForwarded];
  if (engine::IsSeries(bytes)) ++world_->report_[Count::kSeries];
  world_->SendInTurn(link, wire.ends[0].node == id_ ? 1 : 0,
                     [link, kind, core = wire.core, bytes = std::move(bytes)](Node* node) {
                       node->forwarding(core).OnItem(link, kind,
                                                     DistortArrival(node, link, kind, bytes));
                     });
}

bool World::Machine::PeerLives(uint64_t link) {
  const Wire& wire = world_->wires_[link - 1];
  const bool has_dialed = wire.ends[0].node == id_;
  const Machine& peer = world_->At(wire.ends[has_dialed ? 1 : 0].node);
  const bool is_heard = !wire.is_broken && !world_->AreCut(id_, peer.id_) &&
                        peer.stopped_until_us_ <= world_->now_us_;
  // Other mutants are caught without waiters that are given back to silent nodes.
  // The promise of a failover is for real nodes, which always send node heartbeats.
  const bool has_heartbeats = world_->has_liveness_ || world_->bystanders_ != nullptr;
  return has_dialed ? has_heartbeats && is_heard : !world_->has_notes_ || is_heard;
}

engine::PeerCore World::Machine::PeerOf(uint64_t link) {
  const Wire& wire = world_->wires_[link - 1];
  const Wire::End& other = wire.ends[wire.ends[0].node == id_ ? 1 : 0];
  return {other.node, other.life + 1, wire.core};
}

void World::SendInTurn(uint64_t link, size_t end, std::function<void(Node*)> what) {
  const Wire& wire = wires_[link - 1];
  uint64_t& last_us = on_wires_us_[{wire.ends[1 - end].node, wire.ends[end].node}];
  last_us = std::max(last_us, now_us_ + Latency());
  After(last_us - now_us_, [this, &to = wire.ends[end], what = std::move(what)] {
    At(to.node).Receive(to.life, [&to, what](Node* node) {
      if (!to.is_closed) what(node);
    });
  });
}

void World::SendStraggler(uint64_t link, std::string request) {
  Wire& wire = wires_[link - 1];
  wire.has_straggler = true;
  const auto arrive = [this, link, core = wire.core, request = std::move(request)](Node* node) {
    constexpr transport::ItemKind kKind = transport::ItemKind::kRequest;
    node->forwarding(core).OnItem(link, kKind, DistortArrival(node, link, kKind, request));
    CloseEnd(link, 1, node);
  };
  After(1 + Hash64(std::to_string(now_us_), link) % kLatestStragglerUs,
        [this, link, arrive] { SendInTurn(link, 1, arrive); });
}

void World::Machine::Receive(uint64_t life, std::function<void(Node*)> what) {
  if (life != life_) return;
  // Steps that a pause has put off may change places, so each takes the oldest arrival.
  received_.push_back(std::move(what));
  const auto take = [this](Node* node) {
    const std::function<void(Node*)> oldest = std::move(received_.front());
    received_.pop_front();
    oldest(node);
  };
  Later(0, take, Way::kPeers);
}

void World::Break(uint64_t link) {
  Wire& wire = wires_[link - 1];
  if (std::exchange(wire.is_broken, true)) return;
  ++report_[Count::kLinksBroken];
  for (size_t end = 0; end < wire.ends.size(); ++end) {
    const auto notice = [this, link, end](Node* node) {
      if (end == 0 || !wires_[link - 1].has_straggler) CloseEnd(link, end, node);
    };
    After(1 + rng_.Below(rng_.Chance(1, 3) ? 600'000 : 5000),
          [this, &at = wire.ends[end], notice] { At(at.node).Receive(at.life, notice); });
  }
}

void World::CloseEnd(uint64_t link, size_t end, Node* node) {
  Wire& wire = wires_[link - 1];
  if (std::exchange(wire.ends[end].is_closed, true)) return;
  if (end == 0) node->CoreAt(wire.core).OnDialed(wire.ends[1].node, 0);
  node->forwarding(wire.core).OnLinkDown(link);
}

void World::BreakLinksOf(raft::NodeId node) {
  for (size_t i = 0; i < wires_.size(); ++i) {
    if (wires_[i].ends[0].node == node || wires_[i].ends[1].node == node) Break(i + 1);
  }
}

}  // namespace holdfast::sim
