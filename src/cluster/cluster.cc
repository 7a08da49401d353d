#include "cluster/cluster.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/protocol.h"
#include "base/rng.h"
#include "cluster/members/join.h"
#include "cluster/members/left_out.h"
#include "net/address.h"

namespace holdfast::cluster {
namespace {

// Other addresses are asked when a node can't be reached for so long.
constexpr uint64_t kSeekAfterMs = 1000;
// Nodes that are remembered although they aren't in the view yet.
constexpr size_t kMaxLearned = 64;
// An entry travels whole, with what others have written beside the largest transaction.
constexpr size_t kMaxFrameBytes = engine::kMostRequestChanges + (size_t{64} << 20);
// A peer with more bytes than this still to read isn't told of programs.
constexpr size_t kMostPendingForPrograms = size_t{16} << 20;
// Hello::data_format.
constexpr uint32_t kDataFormat = 1;

}  // namespace

std::string Cluster::ClusterAddress(const engine::Config& config) {
  if (!config.cluster_announce.empty()) return config.cluster_announce;
  return net::JoinAddress(config.bind.front(), config.cluster_port);
}

std::string Cluster::ClientAddress(const engine::Config& config) {
  if (!config.client_announce.empty()) return config.client_announce;
  return net::JoinAddress(config.bind.front(), config.port != 0 ? config.port : config.tls_port);
}

std::string Cluster::EtcdUrl(const engine::Config& config) {
  if (config.etcd_port == 0) return {};
  if (!config.etcd_announce.empty()) return config.etcd_announce;
  return (config.etcd_tls ? "https://:" : "http://:") + std::to_string(config.etcd_port);
}

transport::Credentials Cluster::CredentialsOf(const engine::Config& config,
                                              const storage::Identity& identity,
                                              const net::TlsSlot* tls) {
  transport::Credentials credentials;
  static const uint64_t run = RandomSeed() | 1;
  credentials.run = run;
  credentials.secret = config.cluster_secret;
  credentials.previous_secret = config.cluster_secret_previous;
  credentials.allows_plain = !config.cluster_encryption;
  credentials.tls = config.tls_cluster ? tls : nullptr;
  transport::Hello& hello = credentials.self;
  hello.data_format = kDataFormat;
  hello.cluster_id = identity.cluster_id;
  hello.node_id = identity.node_id;
  hello.partitions = identity.partitions;
  hello.cluster_address = ClusterAddress(config);
  hello.client_address = ClientAddress(config);
  return credentials;
}

Cluster::Cluster(engine::Engine* engine, const engine::Config& config, const net::TlsSlot* tls,
                 AskCore ask_core)
    : engine_(engine),
      node_(engine->identity().node_id),
      ask_core_(ask_core),
      credentials_(CredentialsOf(config, engine->identity(), tls)),
      seeds_(config.cluster_nodes),
      rebalancer_(engine),
      lag_gauge_(engine),
      liveness_(engine->cores(), config.loop_stall_limit_ms),
      cut_deputy_(&engine->core(0)),
      seat_keeper_(&engine->core(0), credentials_.run, &liveness_) {
  seeds_.insert(seeds_.end(), config.join.begin(), config.join.end());
  credentials_.self.cores = engine->cores();
  credentials_.without_secret = &without_secret_;
  engine->BeginClientIds(static_cast<uint32_t>(node_));
  node_heartbeat_ = std::make_unique<transport::NodeHeartbeat>(
      &liveness_, credentials_, static_cast<uint64_t>(config.heartbeat_interval_ms));
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    engine::Core* core = &engine->core(i);
    auto side = std::make_unique<Side>(core, &programs_, ask_core);
    side->view = std::make_shared<const View>();
    side->self = std::make_unique<engine::InternalClient>(core);
    Side* raw = side.get();
    sides_.push_back(std::move(side));
    transport::Credentials credentials = credentials_;
    credentials.self.core_index = i;
    credentials.authorize = [this, raw](const transport::Hello& peer) {
      return Authorize(*raw, peer);
    };
    transport::TransportOptions options;
    options.link.max_frame_bytes = kMaxFrameBytes;
    options.link.busy_ms = static_cast<uint64_t>(config.loop_stall_limit_ms);
    options.link.lives = [this](const transport::Hello& peer, int64_t ms) {
      return liveness_.Lives(peer.node_id, peer.run(), SystemClock()->MonotonicMs(), ms);
    };
    if (i > 0)
      options.on_demand = [this](raft::NodeId node) { return liveness_.IsLinked(0, node); };
    core->OpenTransport(std::move(credentials), std::move(options));
    // At once: what the new leader does first may take long.
    core->peer_events.on_standing = [this, raw](engine::Partition& partition) {
      TellLiveness(*raw);
      if (raw->view->plans.has_places()) raw->remote_groups.Announce(partition);
    };
    core->peer_events.on_up = [this, raw](transport::PeerLink& link) { OnUp(raw, link); };
    core->peer_events.on_item = [this, raw](transport::PeerLink& link, transport::ItemKind kind,
                                            std::string_view bytes) {
      OnItem(raw, link, kind, bytes);
    };
    raw->timer.Start(kTickMs, kTickMs, [this, raw] { Tick(raw); });
  }
  LearnFromLog(engine->meta());
  Follow(engine->meta());
  settings_ = std::make_unique<Settings>(engine, this);
}

// Entries of the log aren't known to be committed before there is a leader, and no leader can be
// elected before the nodes have found each other. So the node dials every address in the log,
// committed or not.
void Cluster::LearnFromLog(engine::Partition& meta) {
  ViewBuilder all;
  Status status = all.Reset(meta.keyspace());
  const raft::Group& group = meta.replica()->group();
  for (uint64_t i = group.applied_index() + 1; i <= group.last_index() && status.ok(); ++i) {
    const raft::Entry& entry = group.EntryAt(i);
    if (entry.kind == raft::EntryKind::kData) status = all.Apply(*entry.payload);
  }
  if (!status.ok()) Fatal(status.message());
  logged_version_ = all.view().stored_version;
  is_logged_member_ = all.view().Find(node_) != nullptr;
  for (const auto& [id, record] : all.view().nodes) {
    if (id == node_ || record.state == NodeState::kRemoved) continue;
    for (auto& side : sides_) side->learned.push_back({id, record.cluster_address});
  }
}

Cluster::~Cluster() = default;

void Cluster::Listen(net::Socket socket) {
  Side* first = sides_[0].get();
  transport::Credentials credentials = credentials_;
  credentials.authorize = [this, first](const transport::Hello& peer) {
    return Authorize(*first, peer);
  };
  listener_ = std::make_unique<transport::PeerListener>(
      &first->core->loop(), std::move(socket), std::move(credentials),
      transport::PeerListenerOptions(), [this, first](transport::AcceptedPeer accepted) {
        if (accepted.peer.core_index == transport::kHeartbeatCore) {
          node_heartbeat_->Adopt(std::move(accepted));
          return;
        }
        const uint32_t target = accepted.peer.core_index % engine_->cores();
        engine::Core* core = &engine_->core(target);
        first->core->Post(target, [core, accepted = std::move(accepted)]() mutable {
          core->transport()->Adopt(std::move(accepted));
        });
      });
}

raft::NodeId Cluster::LastingSuccessor(const engine::Core& core,
                                       engine::Partition* partition) const {
  const Side& side = *sides_[core.number()];
  const raft::Group& group = partition->replica()->group();
  const auto successor_of = [&](absl::FunctionRef<bool(raft::NodeId)> is_asked) {
    return Successor(group.membership(), *side.view, [&](raft::NodeId peer) {
      return is_asked(peer) && !side.ending.contains(peer) ? group.StatusOf(peer) : std::nullopt;
    });
  };
  // A node that is still building its indexes is chosen only if no other one may lead.
  const auto has_indexes = [&](raft::NodeId peer) { return !LacksIndexes(core, *partition, peer); };
  const raft::NodeId indexed = successor_of(has_indexes);
  const bool heeds_indexes = indexed != raft::kNoNode && side.view->plans.MayLead(indexed);
  const auto best_of = [&](absl::FunctionRef<bool(raft::NodeId)> is_asked) {
    return successor_of(
        [&](raft::NodeId peer) { return is_asked(peer) && (!heeds_indexes || has_indexes(peer)); });
  };
  const raft::NodeId best = best_of([](raft::NodeId) { return true; });
  const bool are_spread = std::ranges::any_of(
      engine_->map().partition_ids(), [&](uint32_t id) { return engine_->LeaderOf(id) != node_; });
  if (best == raft::kNoNode || !are_spread || !partition->handover().IsWanted()) return best;
  // The others have keys in memory of their own, so each partition goes to the one that leads the
  // fewest. All cores deal them out in the same order.
  std::map<raft::NodeId, size_t> led;
  for (const raft::NodeId voter : group.membership().voters) {
    const bool is_fit = best_of([voter](raft::NodeId peer) { return peer == voter; }) == voter;
    if (is_fit && side.view->plans.MayLead(voter)) led[voter] = 0;
  }
  if (led.empty()) return best;
  size_t dealt_before = 0;
  for (const uint32_t id : engine_->map().partition_ids()) {
    const raft::NodeId leader = engine_->LeaderOf(id);
    if (led.contains(leader)) ++led[leader];
    if (leader == node_ && id < partition->id()) ++dealt_before;
  }
  const auto least = [&led] {
    return std::ranges::min_element(led, {}, [](const auto& one) { return one.second; });
  };
  for (size_t i = 0; i < dealt_before; ++i) ++least()->second;
  return least()->first;
}

Cluster::Leaving Cluster::HandOver(engine::Core& core, int64_t copy_until_ms) {
  // Else the successors would hand back what this node is planned to lead.
  if (core.number() == 0) {
    core.transport()->Broadcast(transport::ItemKind::kNodeHeartbeat, SIZE_MAX,
                                transport::EncodeLiveness({}), {});
  }
  Side* const side = sides_[core.number()].get();
  Leaving leaving = Leaving::kDone;
  for (const auto& partition : core.partitions()) {
    const raft::Group& group = partition->replica()->group();
    partition->arrived_keys().Close();
    // It is about to lead, or elected already, and can hand the keys on once it has adopted them.
    if (partition->arrived_keys().has_last_parcel()) {
      leaving = std::max(leaving, Leaving::kTransfers);
      continue;
    }
    if (group.standing().role != raft::Role::kLeader) continue;
    raft::NodeId successor = LastingSuccessor(core, partition.get());
    const uint64_t term = group.standing().term;
    const uint64_t first_term = side->handed_over.try_emplace(partition->id(), term).first->second;
    // One that ends as well takes no keys in memory, and may hand the leadership back.
    if (successor == raft::kNoNode && term == first_term && !partition->handover().IsWanted()) {
      successor = Successor(group.membership(), view(core), StatusIn(group));
    }
    // A target that is silent for a moment may still take the rest of the keys.
    if (successor == raft::kNoNode) successor = partition->handover().copies_to();
    if (successor == raft::kNoNode) continue;
    if (group.standing().transferring_to == raft::kNoNode) {
      Transfer(partition.get(), successor, {.until_ms = copy_until_ms});
    }
    const bool is_copying = partition->handover().is_copying();
    leaving = std::max(leaving, is_copying ? Leaving::kCopies : Leaving::kTransfers);
  }
  return leaving;
}

void Cluster::Stop(engine::Core& core) {
  if (core.number() == 0) {
    listener_.reset();
    settings_->Stop();
  }
  sides_[core.number()]->timer.Stop();
}

// ---- What the meta group knows

void Cluster::OnChange(const MetaChange& change) {
  if (const Status status = builder_.Take(change); !status.ok()) Fatal(status.message());
}

void Cluster::OnRead(const Batch&) {
  const auto view = std::make_shared<const View>(builder_.view());
  for (auto& side : sides_) {
    Side* raw = side.get();
    if (is_starting()) {
      TakeView(raw, view);
      continue;
    }
    sides_[0]->core->Post(raw->core->number(), [this, raw, view] {
      // After a restart the node goes by the stored version until the meta group has a leader, and
      // may lead partitions before that.
      if (raw->core->number() == 0 && view->stored_version > raw->view->stored_version) {
        raw->core->persister().WriteNow(&engine_->meta());
      }
      TakeView(raw, view);
    });
  }
}

void Cluster::TakeView(Side* side, std::shared_ptr<const View> view) {
  if (view->version() > kProtocolMax) {
    Fatal("the cluster has version " + std::to_string(view->version()) +
          ", and this Holdfast reads versions up to " + std::to_string(kProtocolMax) +
          ": install the one that the other nodes have");
  }
  if (view->is_rehearsal && !side->view->is_rehearsal && side->core->number() == 0) {
    LogWarning(
        "this cluster is a rehearsal: the one that it was recovered from may serve, too, and grant "
        "the same locks. Don't use it in production");
  }
  // The newest record of an address counts, and what was heard after it.
  std::erase_if(side->moved, [&view, side](const auto& moved) {
    const NodeRecord* before = side->view->Find(moved.first);
    const NodeRecord* now = view->Find(moved.first);
    return before == nullptr || now == nullptr || before->cluster_address != now->cluster_address;
  });
  rebalancer_.TakeView(*side->core, view);
  side->view = std::move(view);
  std::vector<raft::NodeId> standbys;
  for (const auto& [id, record] : side->view->nodes) {
    if (side->view->plans.IsStandby(id)) standbys.push_back(id);
  }
  side->core->snapshots().SetStandbys(std::move(standbys));
  UpdatePeers(side);
  if (side->view->version() >= kProtocolWithEncryptedLinks) without_secret_.End();
  // Before anything is written that these nodes can't read.
  side->core->transport()->CloseRefused(
      [this, side](const transport::Hello& peer) { return CheckRelease(*side->view, peer); });
  side->core->SetCommonVersion(side->view->version());
}

// ---- Links

void Cluster::UpdatePeers(Side* side) {
  std::vector<transport::Peer> peers;
  for (const auto& [id, record] : side->view->nodes) {
    // A leaving node keeps its links until its last group has removed it.
    if (id == node_ || record.state == NodeState::kRemoved) continue;
    const auto moved = side->moved.find(id);
    peers.push_back({id, moved == side->moved.end() ? record.cluster_address : moved->second});
  }
  for (const transport::Peer& learned : side->learned) {
    if (side->view->Find(learned.id) == nullptr) peers.push_back(learned);
  }
  if (side->missing_ms >= kSeekAfterMs) {
    for (const std::string& seed : seeds_) {
      const auto is_there = [&seed](const transport::Peer& peer) { return peer.address == seed; };
      if (seed == credentials_.self.cluster_address) continue;
      // Unless the node there refuses to be taken for that one: they may have swapped addresses.
      const bool is_known = std::any_of(peers.begin(), peers.end(), is_there);
      if (is_known && !side->core->transport()->IsRefusedAt(seed)) continue;
      peers.push_back({raft::kNoNode, seed});
    }
  }
  if (HasWithdrawn(*side)) peers.clear();
  if (side->core->number() == 0) {
    std::vector<transport::Peer> known = peers;
    std::erase_if(known, [](const transport::Peer& peer) { return peer.id == raft::kNoNode; });
    node_heartbeat_->SetPeers(std::move(known));
  }
  side->core->transport()->SetPeers(std::move(peers));
}

void Cluster::LinkMembers(const Side& side) {
  transport::Transport* const transport = side.core->transport();
  for (const auto& partition : side.core->partitions()) {
    if (!partition->has_copy() && !partition->awaits_repair()) continue;
    for (const raft::NodeId id : partition->replica()->group().membership().voters) {
      transport->Need(id);
    }
  }
}

void Cluster::SeekPeers(Side* side) {
  const bool sought = side->missing_ms >= kSeekAfterMs;
  const auto is_missing = [side](raft::NodeId node) { return !side->core->Reaches(node); };
  const View& view = *side->view;
  const bool missing =
      // It has joined, and no other node has reached it since: it may have told a wrong address.
      (view.Find(node_) == nullptr && side->learned.empty()) ||
      std::any_of(view.nodes.begin(), view.nodes.end(),
                  [&](const auto& node) {
                    return node.first != node_ && node.second.state != NodeState::kRemoved &&
                           is_missing(node.first);
                  }) ||
      // The view is empty until there is a leader, and there is none until nodes find each other.
      std::any_of(side->learned.begin(), side->learned.end(), [&](const transport::Peer& peer) {
        return view.Find(peer.id) == nullptr && is_missing(peer.id);
      });
  side->missing_ms = missing ? side->missing_ms + kTickMs : 0;
  if (missing ? side->missing_ms % kSeekAfterMs == 0 : sought) UpdatePeers(side);
}

std::string Cluster::RemovalOf(raft::NodeId node) {
  return "node " + FormatId(node) + " was removed from this cluster";
}

Status Cluster::CheckRelease(const View& view, const transport::Hello& peer) const {
  if (peer.protocol_max < view.version()) return transport::TooOld(peer, view.version());
  // Until its own version has risen, a node of the previous release links to still older ones. It
  // would pass them entries that they can't read.
  const bool is_member = is_logged_member_ || view.Find(node_) != nullptr;
  const bool may_have_older = std::max(view.stored_version, logged_version_) < kProtocolMin;
  if (is_member && may_have_older && peer.protocol_max < kProtocolMax) {
    return transport::UpgradeIsUnfinished(credentials_.self, peer);
  }
  return Status::Ok();
}

Status Cluster::Authorize(const Side& side, const transport::Hello& peer) const {
  // The handshake refuses such a node anyway, without making it withdraw.
  const bool is_foreign = peer.cluster_id != 0 && peer.cluster_id != credentials_.self.cluster_id;
  if (is_foreign && side.view->is_rehearsal) return Status::Ok();
  const NodeRecord* record = side.view->Find(peer.node_id);
  // A recovery may never have heard of a lost node.
  if ((record != nullptr && record->state == NodeState::kRemoved) ||
      Contains(side.view->former_clusters, peer.cluster_id)) {
    return Status::Unsupported(RemovalOf(peer.node_id) + "; an id is used only once");
  }
  if (HasWithdrawn(side)) {
    return Status::Unsupported(fmt::format("node {} {}", FormatId(node_), kHasWithdrawn));
  }
  RETURN_IF_ERROR(CheckRelease(*side.view, peer));
  const transport::PeerLink* present = side.core->transport()->Link(peer.node_id);
  if (present != nullptr && present->peer().run() != peer.run()) {
    return transport::AlreadyLinked(peer.node_id, present->peer().cluster_address);
  }
  if (peer.cluster_id != 0 && peer.partitions != engine_->map().founded()) {
    return Status::Unsupported("the cluster has " + std::to_string(engine_->map().founded()) +
                               " partitions, node " + FormatId(peer.node_id) + " has " +
                               std::to_string(peer.partitions));
  }
  return Status::Ok();
}

void Cluster::OnUp(Side* side, transport::PeerLink& link) {
  const transport::Hello& peer = link.peer();
  // The listener let it in by core 0's view, which may have been older than this core's.
  if (const Status fit = CheckRelease(*side->view, peer); !fit.ok()) return link.Close(fit);
  // The same: core 0 may not have withdrawn then.
  if (HasWithdrawn(*side)) return link.Close(Authorize(*side, peer));
  side->linked = true;
  side->with_indexes.erase(peer.node_id);  // it may have restarted
  std::erase_if(side->ending, [&peer](const auto& one) {
    return one.first == peer.node_id && one.second != peer.run();
  });
  if (side->core->number() == 0) {
    TellLiveness(*side);  // the other cores go by this one's links
    settings_->OnUp(link);
    script_events.on_link_up();
  }
  if (peer.cluster_id == 0) return;
  if (const NodeRecord* record = side->view->Find(peer.node_id); record != nullptr) {
    const auto moved = side->moved.find(peer.node_id);
    const std::string& known = moved == side->moved.end() ? record->cluster_address : moved->second;
    if (known == peer.cluster_address) return;
    side->moved[peer.node_id] = peer.cluster_address;
    // Posted, since the transport must not be changed from inside its own call.
    side->core->Post(side->core->number(), [this, side] { UpdatePeers(side); });
    return;
  }
  // This node has no record of the peer, because it is new itself. It needs a link to the peer to
  // answer it.
  const transport::Peer found{peer.node_id, peer.cluster_address};
  if (std::find(side->learned.begin(), side->learned.end(), found) != side->learned.end()) return;
  std::erase_if(side->learned, [&found](const transport::Peer& old) { return old.id == found.id; });
  if (side->learned.size() >= kMaxLearned) return;
  side->learned.push_back(found);
  side->core->Post(side->core->number(), [this, side] { UpdatePeers(side); });
}

void Cluster::OnItem(Side* side, transport::PeerLink& link, transport::ItemKind kind,
                     std::string_view bytes) {
  using enum transport::ItemKind;
  Status status;
  if (kind == kJoin) OnJoin(side, link, bytes);
  if (kind == kWhoListens || kind == kListeners)
    status = side->subscriber_queries.OnItem(link, kind, bytes);
  if (kind == kAskCommitStatuses || kind == kCommitStatuses)
    status = side->remote_groups.OnCommitStatuses(link, kind, bytes);
  if (kind == kNodeHeartbeat) status = OnLiveness(side, link.peer(), bytes);
  if (kind == kSlotProgram) {
    slot_programs_.Learn(std::string(bytes), side->core->clock().MonotonicMs(), 0);
  }
  if ((kind == kAskPositions || kind == kPositions) && side->core->number() == 0) {
    status = cut_deputy_.OnItem(link, kind, bytes);
  }
  if (kind == kScripts && side->core->number() == 0) status = script_events.on_item(link, bytes);
  if (kind == kSettings && side->core->number() == 0) settings_->OnItem(link, bytes);
  if (!status.ok()) link.Close(status);
}

Status Cluster::OnLiveness(Side* side, const transport::Hello& peer, std::string_view bytes) {
  std::vector<transport::GroupLiveness> liveness;
  RETURN_IF_ERROR(transport::DecodeLiveness(bytes, &liveness));
  const raft::NodeId from = peer.node_id;
  if (liveness.empty()) {
    for (const auto& each : sides_) {
      side->core->Post(each->core->number(),
                       [there = each.get(), from, run = peer.run()] { there->ending[from] = run; });
    }
  }
  for (const transport::GroupLiveness& role : liveness) {
    if (engine_->map().Find(role.group) == nullptr) continue;
    side->core->AtPartition(role.group, [this, from, role](engine::Core& there) {
      sides_[there.number()]->remote_groups.Hear(from, role);
    });
  }
  return Status::Ok();
}

bool Cluster::AskCutDeputy(const PositionQuery& query, std::function<void(CutPositions)> done) {
  const Side& side = *sides_[0];
  const raft::NodeId deputy = engine_->map().first().standing->leader();
  if (side.view->plans.MayLead(node_) || deputy == node_ || deputy == raft::kNoNode) return false;
  cut_deputy_.Ask(deputy, query, std::move(done));
  return true;
}

void Cluster::NoteRoutesBySlots(const engine::Client& client) {
  const std::string program = ClusterPrograms::ProgramOf(client);
  slot_programs_.Note(client);
  // By core 0, which has a link to each node.
  client.core->Post(0, [core = sides_[0]->core, program] {
    core->transport()->Broadcast(transport::ItemKind::kSlotProgram, kMostPendingForPrograms,
                                 program, {});
  });
}

bool Cluster::RoutesBySlots(const engine::Client& client) const {
  const int64_t now_ms = client.core->clock().MonotonicMs();
  return slot_programs_.Has(ClusterPrograms::ProgramOf(client), now_ms, now_ms - client.created_ms);
}

void Cluster::TellSubscribers(const engine::Core& core, const Asker& asker,
                              const SubscriberQuery& query, bool whole,
                              absl::AnyInvocable<void(ClusterSubscribers)> done) {
  Side* side = sides_[core.number()].get();
  std::vector<raft::NodeId> others;
  for (const auto& [id, record] : side->view->nodes) {
    if (id != node_) others.push_back(id);
  }
  absl::AnyInvocable<void(ClusterSubscribers, bool)> add_own =
      [side, query, whole, ask = ask_core_, done = std::move(done)](ClusterSubscribers elsewhere,
                                                                    bool adds_up) mutable {
        side->core->engine().Gather<ClusterSubscribers>(
            *side->core, [query, ask](engine::Core& each) { return ask(each, query); },
            [whole, adds_up, elsewhere = std::move(elsewhere),
             done = std::move(done)](std::vector<ClusterSubscribers> parts) mutable {
              if (whole || !adds_up) parts.push_back(std::move(elsewhere));
              done(Sum(std::move(parts)));
            });
      };
  if (!query.closes) return side->subscriber_queries.Ask(others, asker, query, std::move(add_own));
  // What is closed can't be left out of the answer: so first whether the program adds nodes up,
  // which another node may know.
  const SubscriberQuery nobody{query.kind, {std::string()}, {}, false, false};
  side->subscriber_queries.Ask(others, asker, nobody,
                               [side, others, asker, query, add_own = std::move(add_own)](
                                   const ClusterSubscribers&, bool adds_up) mutable {
                                 if (adds_up) others.clear();
                                 side->subscriber_queries.Ask(others, asker, query,
                                                              std::move(add_own));
                               });
}

void Cluster::OnJoin(Side* side, transport::PeerLink& link, std::string_view bytes) {
  JoinRequest request;
  const Status status = DecodeJoin(bytes, &request);
  if (!status.ok()) {
    link.Close(status);
    return;
  }
  // The founder sets the version first. It couldn't while a node that it has let in is away.
  if (side->view->nodes.size() < 2 && side->view->version() < kProtocolMax) {
    JoinReply reply;
    reply.reason = "it doesn't know the cluster's version yet";
    link.Send(transport::ItemKind::kJoinReply, EncodeJoinReply(reply));
    return;
  }
  if (side->self->pending() >= kMaxCalls) return;  // it asks again
  side->self->Call({"CLUSTER", "ADDNODE", FormatId(link.node()), request.cluster_address,
                    request.client_address},
                   [this, side, link_id = link.id()](const resp::Reply& answer) {
                     transport::PeerLink* back = side->core->transport()->FindLink(link_id);
                     if (back == nullptr) return;
                     JoinReply reply;
                     reply.welcome = !answer.is_error();
                     reply.reason = answer.string;
                     reply.entry.cluster_id = credentials_.self.cluster_id;
                     reply.entry.member = node_;
                     reply.entry.partitions = engine_->map().founded();
                     reply.entry.hash_seed = engine_->identity().hash_seed;
                     back->Send(transport::ItemKind::kJoinReply, EncodeJoinReply(reply));
                   });
}

}  // namespace holdfast::cluster
