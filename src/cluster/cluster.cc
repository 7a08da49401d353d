#include "cluster/cluster.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/rng.h"
#include "cluster/join.h"

namespace holdfast::cluster {
namespace {

constexpr uint64_t kTickMs = 50;
// Other addresses are asked when a node can't be reached for so long.
constexpr uint64_t kSeekAfterMs = 20 * kTickMs;
// Calls of this node to the meta partition that may wait for their answers.
constexpr size_t kMaxCalls = 16;
// Between two attempts to bring leaders together.
constexpr int64_t kTogetherMs = 100;
// That takes a few milliseconds as a rule. Requests that needn't wait for it do so until leaders
// have been apart for so long, with no longer a pause between two requests than the other time.
constexpr int64_t kMostApartMs = 250;
constexpr int64_t kApartPauseMs = 1000;
// Between two attempts of this node to hand a partition to the leader of its plan.
constexpr int64_t kPlannedLeaderMs = 3000;
// How long a leader may take until it serves.
constexpr uint64_t kUnreadyMs = 1000;
// Nodes that are remembered although they aren't in the view yet.
constexpr size_t kMaxLearned = 64;
// An entry travels whole, with what others have written beside the largest transaction.
constexpr size_t kMaxFrameBytes = engine::kMostRequestChanges + (size_t{64} << 20);
// Hello::data_format.
constexpr uint32_t kDataFormat = 1;

PeerStatusOf StatusIn(const raft::Group& group) {
  return [&group](raft::NodeId peer) { return group.StatusOf(peer); };
}

std::string HostAndPort(const std::string& host, int64_t port) {
  const bool v6 = host.find(':') != std::string::npos;
  return (v6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

void LogRefusal(const resp::Reply& reply) {
  if (reply.is_error()) LogVerbose("the cluster's records were not changed: {}", reply.string);
}

}  // namespace

std::string Cluster::ClusterAddress(const engine::Config& config) {
  if (!config.cluster_announce.empty()) return config.cluster_announce;
  return HostAndPort(config.bind.front(), config.cluster_port);
}

std::string Cluster::ClientAddress(const engine::Config& config) {
  if (!config.client_announce.empty()) return config.client_announce;
  return HostAndPort(config.bind.front(), config.port != 0 ? config.port : config.tls_port);
}

replica::Credentials Cluster::CredentialsOf(const engine::Config& config,
                                            const storage::Identity& identity,
                                            const net::TlsSlot* tls) {
  replica::Credentials credentials;
  static const uint64_t run = RandomSeed() | 1;
  credentials.run = run;
  credentials.secret = config.cluster_secret;
  credentials.previous_secret = config.cluster_secret_previous;
  credentials.tls = config.tls_cluster ? tls : nullptr;
  replica::Hello& hello = credentials.self;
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
      signs_(engine->cores(), config.loop_stall_limit_ms) {
  seeds_.insert(seeds_.end(), config.join.begin(), config.join.end());
  credentials_.self.cores = engine->cores();
  engine->BeginClientIds(static_cast<uint32_t>(node_));
  pulse_ = std::make_unique<replica::Pulse>(&signs_, credentials_,
                                            static_cast<uint64_t>(config.heartbeat_interval_ms));
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    engine::Core* core = &engine->core(i);
    auto side = std::make_unique<Side>(core, &programs_, ask_core);
    side->view = std::make_shared<const View>();
    side->self = std::make_unique<engine::InternalClient>(core);
    Side* raw = side.get();
    sides_.push_back(std::move(side));
    replica::Credentials credentials = credentials_;
    credentials.self.core_index = i;
    credentials.authorize = [this, raw](const replica::Hello& peer) {
      return Authorize(*raw, peer);
    };
    replica::TransportOptions options;
    options.link.max_frame_bytes = kMaxFrameBytes;
    options.link.busy_ms = static_cast<uint64_t>(config.loop_stall_limit_ms);
    options.link.lives = [this, silence_ms = options.link.silence_ms](const replica::Hello& peer) {
      return signs_.Lives(peer.node_id, peer.run(), SystemClock()->MonotonicMs(),
                          static_cast<int64_t>(silence_ms));
    };
    core->OpenTransport(std::move(credentials), std::move(options));
    // At once: what the new leader does first may take long.
    core->peer_events.on_standing = [this, raw](engine::Partition& partition) {
      TellSigns(*raw);
      if (raw->view->plans.has_places()) raw->hearsay.Announce(partition);
    };
    core->peer_events.on_up = [this, raw](replica::PeerLink& link) { OnUp(raw, link); };
    core->peer_events.on_item = [this, raw](replica::PeerLink& link, replica::ItemKind kind,
                                            std::string_view bytes) {
      OnItem(raw, link, kind, bytes);
    };
    raw->timer.Start(kTickMs, kTickMs, [this, raw] { Tick(raw); });
  }
  engine::Partition& meta = engine->meta();
  LearnFromLog(meta);
  meta.Listen(this);
  if (const Status read = builder_.Reset(meta.keyspace()); !read.ok()) Fatal(read.message());
  // No core runs yet.
  const auto view = std::make_shared<const View>(builder_.view());
  for (auto& side : sides_) TakeView(side.get(), view);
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
  for (const auto& [id, record] : all.view().nodes) {
    if (id == node_ || record.state == NodeState::kRemoved) continue;
    for (auto& side : sides_) side->learned.push_back({id, record.cluster_address});
  }
}

Cluster::~Cluster() = default;

void Cluster::Listen(net::Socket socket) {
  Side* first = sides_[0].get();
  replica::Credentials credentials = credentials_;
  credentials.authorize = [this, first](const replica::Hello& peer) {
    return Authorize(*first, peer);
  };
  listener_ = std::make_unique<replica::PeerListener>(
      &first->core->loop(), std::move(socket), std::move(credentials),
      replica::PeerListenerOptions(), [this, first](replica::AcceptedPeer accepted) {
        if (accepted.peer.core_index == replica::kPulseCore) {
          pulse_->Adopt(std::move(accepted));
          return;
        }
        const uint32_t target = accepted.peer.core_index % engine_->cores();
        engine::Core* core = &engine_->core(target);
        first->core->Post(target, [core, accepted = std::move(accepted)]() mutable {
          core->transport()->Adopt(std::move(accepted));
        });
      });
}

bool Cluster::HandOver(engine::Core& core) {
  bool done = true;
  for (const auto& partition : core.partitions()) {
    const raft::Group& group = partition->replica()->group();
    if (group.standing().role != raft::Role::kLeader) continue;
    const raft::NodeId successor = Successor(group.membership(), view(core), StatusIn(group));
    if (successor == raft::kNoNode) continue;
    // It came back in a later term, since the successor ends as well.
    const auto [given, first] =
        sides_[core.number()]->handed_over.try_emplace(partition->id(), group.standing().term);
    if (!first && given->second != group.standing().term) continue;
    done = false;
    if (group.standing().transferring_to == raft::kNoNode) Transfer(partition.get(), successor);
  }
  return done;
}

void Cluster::Stop(engine::Core& core) {
  if (core.number() == 0) {
    listener_.reset();
    settings_->Stop();
  }
  sides_[core.number()]->timer.Stop();
}

// ---- What the meta group knows

void Cluster::OnCommitted(const engine::Committed& entry) {
  const Status status = builder_.Apply(*entry.payload);
  if (!status.ok()) Fatal(status.message());
  Publish();
}

void Cluster::OnReplaced(const data::Keyspace& keyspace) {
  const Status status = builder_.Reset(keyspace);
  if (!status.ok()) Fatal(status.message());
  Publish();
}

void Cluster::Publish() {
  const auto view = std::make_shared<const View>(builder_.view());
  for (auto& side : sides_) {
    Side* raw = side.get();
    sides_[0]->core->Post(raw->core->number(), [this, raw, view] { TakeView(raw, view); });
  }
}

void Cluster::TakeView(Side* side, std::shared_ptr<const View> view) {
  if (view->version > replica::kProtocolMax) {
    Fatal("the cluster has version " + std::to_string(view->version) +
          ", and this Holdfast reads versions up to " + std::to_string(replica::kProtocolMax) +
          ": install the one that the other nodes have");
  }
  const bool raised = view->version > side->view->version;
  // The newest record of an address counts, and what was heard after it.
  std::erase_if(side->moved, [&view, side](const auto& moved) {
    const NodeRecord* before = side->view->Find(moved.first);
    const NodeRecord* now = view->Find(moved.first);
    return before == nullptr || now == nullptr || before->cluster_address != now->cluster_address;
  });
  rebalancer_.TakeView(*side->core, view);
  side->view = std::move(view);
  UpdatePeers(side);
  // Before anything is written that these nodes can't read.
  if (raised) side->core->transport()->CloseOlderThan(side->view->version);
  side->core->SetCommonVersion(side->view->version);
}

// ---- Links

void Cluster::UpdatePeers(Side* side) {
  std::vector<replica::Peer> peers;
  for (const auto& [id, record] : side->view->nodes) {
    // A leaving node keeps its links until its last group has removed it.
    if (id == node_ || record.state == NodeState::kRemoved) continue;
    const auto moved = side->moved.find(id);
    peers.push_back({id, moved == side->moved.end() ? record.cluster_address : moved->second});
  }
  for (const replica::Peer& learned : side->learned) {
    if (side->view->Find(learned.id) == nullptr) peers.push_back(learned);
  }
  if (side->missing_ms >= kSeekAfterMs) {
    for (const std::string& seed : seeds_) {
      const auto is_there = [&seed](const replica::Peer& peer) { return peer.address == seed; };
      if (seed == credentials_.self.cluster_address) continue;
      // Unless the node there refuses to be taken for that one: they may have swapped addresses.
      const bool is_known = std::any_of(peers.begin(), peers.end(), is_there);
      if (is_known && !side->core->transport()->IsRefusedAt(seed)) continue;
      peers.push_back({raft::kNoNode, seed});
    }
  }
  if (side->core->number() == 0 && side->view->version >= replica::kProtocolWithPulse) {
    std::vector<replica::Peer> known = peers;
    std::erase_if(known, [](const replica::Peer& peer) { return peer.id == raft::kNoNode; });
    pulse_->SetPeers(std::move(known));
  }
  side->core->transport()->SetPeers(std::move(peers));
}

void Cluster::SeekPeers(Side* side) {
  const bool sought = side->missing_ms >= kSeekAfterMs;
  const auto is_missing = [side](raft::NodeId node) {
    return side->core->transport()->Link(node) == nullptr;
  };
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
      std::any_of(side->learned.begin(), side->learned.end(), [&](const replica::Peer& peer) {
        return view.Find(peer.id) == nullptr && is_missing(peer.id);
      });
  side->missing_ms = missing ? side->missing_ms + kTickMs : 0;
  if (missing ? side->missing_ms % kSeekAfterMs == 0 : sought) UpdatePeers(side);
}

Status Cluster::Authorize(const Side& side, const replica::Hello& peer) const {
  const NodeRecord* record = side.view->Find(peer.node_id);
  if (record != nullptr && record->state == NodeState::kRemoved) {
    return Status::Unsupported("node " + FormatId(peer.node_id) +
                               " was removed from this cluster; an id is used only once");
  }
  if (peer.protocol_max < side.view->version) return replica::TooOld(peer, side.view->version);
  const replica::PeerLink* present = side.core->transport()->Link(peer.node_id);
  if (present != nullptr && present->peer().run() != peer.run() && present->peer().run() != 0 &&
      peer.run() != 0) {
    return replica::AlreadyLinked(peer.node_id, present->peer().cluster_address);
  }
  if (peer.cluster_id != 0 && peer.partitions != engine_->map().founded()) {
    return Status::Unsupported("the cluster has " + std::to_string(engine_->map().founded()) +
                               " partitions, node " + FormatId(peer.node_id) + " has " +
                               std::to_string(peer.partitions));
  }
  return Status::Ok();
}

void Cluster::OnUp(Side* side, replica::PeerLink& link) {
  const replica::Hello& peer = link.peer();
  // The listener let it in by core 0's view, which may have been older than this core's.
  if (peer.protocol_max < side->view->version) {
    link.Close(replica::TooOld(peer, side->view->version));
    return;
  }
  side->linked = true;
  if (peer.protocol_max < replica::kProtocolWithNewRecords) side->core->NoteOldNode();
  if (side->core->number() == 0) settings_->OnUp(link);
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
  const replica::Peer found{peer.node_id, peer.cluster_address};
  if (std::find(side->learned.begin(), side->learned.end(), found) != side->learned.end()) return;
  std::erase_if(side->learned, [&found](const replica::Peer& old) { return old.id == found.id; });
  if (side->learned.size() >= kMaxLearned) return;
  side->learned.push_back(found);
  side->core->Post(side->core->number(), [this, side] { UpdatePeers(side); });
}

void Cluster::OnItem(Side* side, replica::PeerLink& link, replica::ItemKind kind,
                     std::string_view bytes) {
  using enum replica::ItemKind;
  Status status;
  if (kind == kJoin) OnJoin(side, link, bytes);
  if (kind == kWhoListens || kind == kListeners) status = side->audiences.OnItem(link, kind, bytes);
  if (kind == kAskFates || kind == kFates) status = side->hearsay.OnFates(link, kind, bytes);
  if (kind == kPulse) status = OnSigns(side, link.node(), bytes);
  if (kind == kSettings && side->core->number() == 0) settings_->OnItem(link, bytes);
  if (!status.ok()) link.Close(status);
}

Status Cluster::OnSigns(Side* side, raft::NodeId from, std::string_view bytes) {
  std::vector<replica::GroupSign> signs;
  RETURN_IF_ERROR(replica::DecodeSigns(bytes, &signs));
  for (const replica::GroupSign& sign : signs) {
    if (engine_->map().Find(sign.group) == nullptr) continue;
    side->core->AtPartition(sign.group, [this, from, sign](engine::Core& there) {
      sides_[there.number()]->hearsay.Hear(from, sign);
    });
  }
  return Status::Ok();
}

void Cluster::TellAudience(const engine::Client& client, const AudienceQuery& query, bool whole,
                           absl::AnyInvocable<void(Audience)> done) {
  Side* side = sides_[client.core->number()].get();
  std::vector<raft::NodeId> others;
  if (side->core->AllRead(replica::kProtocolWithListeners)) {
    for (const auto& [id, record] : side->view->nodes) {
      if (id != node_) others.push_back(id);
    }
  }
  const Asker asker{ClusterPrograms::ProgramOf(client), client.created_ms};
  absl::AnyInvocable<void(Audience, bool)> add_own = [side, query, whole, ask = ask_core_,
                                                      done = std::move(done)](
                                                         Audience elsewhere, bool adds_up) mutable {
    side->core->engine().Gather<Audience>(
        *side->core, [query, ask](engine::Core& core) { return ask(core, query); },
        [whole, adds_up, elsewhere = std::move(elsewhere),
         done = std::move(done)](std::vector<Audience> parts) mutable {
          if (whole || !adds_up) parts.push_back(std::move(elsewhere));
          done(Sum(std::move(parts)));
        });
  };
  if (!query.closes) return side->audiences.Ask(others, asker, query, std::move(add_own));
  // What is closed can't be left out of the answer: so first whether the program adds nodes up,
  // which another node may know.
  const AudienceQuery nobody{query.kind, {std::string()}, {}, false, false};
  side->audiences.Ask(others, asker, nobody,
                      [side, others, asker, query, add_own = std::move(add_own)](
                          const Audience&, bool adds_up) mutable {
                        if (adds_up) others.clear();
                        side->audiences.Ask(others, asker, query, std::move(add_own));
                      });
}

void Cluster::OnJoin(Side* side, replica::PeerLink& link, std::string_view bytes) {
  JoinRequest request;
  const Status status = DecodeJoin(bytes, &request);
  if (!status.ok()) {
    link.Close(status);
    return;
  }
  if (side->self->pending() >= kMaxCalls) return;  // it asks again
  side->self->Call({"CLUSTER", "ADDNODE", FormatId(link.node()), request.cluster_address,
                    request.client_address},
                   [this, side, link_id = link.id()](const resp::Reply& answer) {
                     replica::PeerLink* back = side->core->transport()->FindLink(link_id);
                     if (back == nullptr) return;
                     JoinReply reply;
                     reply.welcome = !answer.is_error();
                     reply.reason = answer.string;
                     reply.entry.cluster_id = credentials_.self.cluster_id;
                     reply.entry.member = node_;
                     reply.entry.partitions = engine_->map().founded();
                     reply.entry.hash_seed = engine_->identity().hash_seed;
                     back->Send(replica::ItemKind::kJoinReply, EncodeJoinReply(reply));
                   });
}

// ---- Step by step

void Cluster::TellSigns(const Side& side) {
  std::vector<replica::GroupSign> groups;
  for (const auto& partition : side.core->partitions()) {
    const raft::Group& group = partition->replica()->group();
    const bool leads = group.role() == raft::Role::kLeader;
    groups.push_back({partition->id(), leads ? group.term() : 0});
  }
  std::vector<raft::NodeId> linked;
  for (const auto& [id, record] : side.view->nodes) {
    if (id != node_ && side.core->transport()->Link(id) != nullptr) linked.push_back(id);
  }
  signs_.Tell(side.core->number(), SystemClock()->MonotonicMs(), std::move(groups),
              std::move(linked));
}

void Cluster::ExchangeSigns(Side* side) {
  TellSigns(*side);
  signs_.Take(side->core->number(), [side](raft::NodeId from, const replica::GroupSign& sign) {
    engine::Partition* const partition = side->core->FindPartition(sign.group);
    if (partition == nullptr) return;
    partition->replica()->NoteAlive(from, sign.leads);
    side->hearsay.Hear(from, sign);
  });
}

void Cluster::Tick(Side* side) {
  ExchangeSigns(side);
  side->hearsay.Tick(*side->view);
  rebalancer_.Tick(*side->core);
  if (!seeds_.empty()) SeekPeers(side);
  side->switches.Tick(*side->core, *side->view);
  side->audiences.Tick();
  const bool disk_hangs = DiskHangs(side);
  for (const auto& partition : side->core->partitions()) {
    if (!partition->ready()) {
      HandOn(side, partition.get(), disk_hangs);
      const uint64_t removed_at = RemovedAt(node_, partition->id(), *side->view);
      if (removed_at != 0 && !partition->is_meta()) {
        side->core->snapshots().Leave(partition.get(), removed_at);
      }
      continue;
    }
    side->unready_ms.erase(partition->id());
    Report(side, *partition);
    Reconcile(side, partition.get(), disk_hangs);
  }
  if (side->core->number() != 0) return;
  LookForOriginal(side);
  KeepRecords(side);
  settings_->Tick();
}

// The others go on without this node's disk for a while, but no longer than what it hasn't written
// has room in memory. Then all clients of the leader would wait for it.
bool Cluster::DiskHangs(Side* side) {
  const storage::Log& log = side->core->log();
  const int64_t now_ms = side->core->clock().MonotonicMs();
  const uint64_t durable = log.durable_ticket();
  if (log.pending_bytes() == 0 || std::exchange(side->durable, durable) != durable) {
    side->durable_at_ms = now_ms;
  }
  return now_ms - side->durable_at_ms >= side->core->config().loop_stall_limit_ms;
}

void Cluster::Reconcile(Side* side, engine::Partition* partition, bool disk_hangs) {
  replica::Replica* replica = partition->replica();
  const raft::Group& group = replica->group();
  if (group.changing() || group.standing().transferring_to != raft::kNoNode) return;
  const ReconcileStep step =
      disk_hangs ? ReconcileStep{{}, Successor(group.membership(), *side->view, StatusIn(group))}
                 : StepOf(side, partition);
  if (step.transfer_to != raft::kNoNode) {
    Transfer(partition, step.transfer_to);
  } else if (step.change.has_value()) {
    const raft::Proposal proposal = replica->ChangeMembership(*step.change);
    LogNotice("{}: members change to voters {}, learners {}: {}", partition->Name(),
              FormatIds(step.change->voters), FormatIds(step.change->learners),
              proposal.accepted() ? "proposed" : "not now");
  }
}

ReconcileStep Cluster::StepOf(Side* side, engine::Partition* partition) {
  const View& view = *side->view;
  const uint32_t id = partition->id();
  const raft::Group& group = partition->replica()->group();
  const engine::Config& config = side->core->config();
  ReconcileStep step;
  if (!view.plans.Of(id).voters.empty()) {
    step = NextPlannedStep(node_, id, engine_->map(), group.membership(), view, StatusIn(group));
  } else if (partition->is_meta() ||
             !HasMoreNodesThan(view, FactorOf(view, config.replication_factor))) {
    step = NextStep(node_, id, engine_->map(), group.membership(), view, StatusIn(group));
  }
  if (!step.nothing()) return step;
  step.transfer_to = PlannedLeader(node_, id, group.membership(), view, StatusIn(group));
  if (step.nothing()) return step;
  // Each attempt holds up the partition's writes, and that node may hand it on again.
  const int64_t now_ms = side->core->clock().MonotonicMs();
  if (now_ms < side->planned_at_ms[id]) return {};
  side->planned_at_ms[id] = now_ms + (view.plans.IsGathered(id) ? kTogetherMs : kPlannedLeaderMs);
  return step;
}

void Cluster::HandOn(Side* side, engine::Partition* partition, bool disk_hangs) {
  const raft::Group& group = partition->replica()->group();
  const raft::Standing standing = group.standing();
  if (standing.role != raft::Role::kLeader) {
    side->unready_ms.erase(partition->id());
    return;
  }
  uint64_t& unready_ms = side->unready_ms[partition->id()];
  unready_ms += kTickMs;
  const bool is_stuck = disk_hangs || (unready_ms >= kUnreadyMs && standing.ready);
  if (!is_stuck || standing.transferring_to != raft::kNoNode) return;
  const raft::NodeId next = NextInTurn(node_, group.membership(), *side->view, StatusIn(group));
  if (next != raft::kNoNode) Transfer(partition, next);
}

void Cluster::Transfer(engine::Partition* partition, raft::NodeId to) {
  if (partition->replica()->Transfer(to) != raft::Refusal::kNone) return;
  LogNotice("{}: hands leadership over to node {}", partition->Name(), FormatId(to));
}

engine::Together Cluster::BringTogether(const engine::Core& core,
                                        const std::vector<uint32_t>& partitions, bool must) {
  using enum engine::Together;
  Side* const side = sides_[core.number()].get();
  const int64_t now_ms = side->core->clock().MonotonicMs();
  const bool lacks_leader = std::ranges::any_of(
      partitions, [this](uint32_t id) { return engine_->LeaderOf(id) == raft::kNoNode; });
  const bool has_plans = !side->view->plans.of_partitions.empty();
  if (!must && (has_plans || !core.config().rebalance)) return lacks_leader ? kSoon : kNo;
  if (has_plans) return rebalancer_.Gather(core, partitions) ? kSoon : kTooLarge;
  if (lacks_leader || now_ms - side->apart_at_ms > kApartPauseMs) side->apart_since_ms = now_ms;
  side->apart_at_ms = now_ms;
  const engine::Together waits = must || now_ms - side->apart_since_ms < kMostApartMs ? kSoon : kNo;
  const raft::NodeId to = engine_->map().first().standing->leader();
  if (now_ms < side->together_at_ms || to == raft::kNoNode) return waits;
  side->together_at_ms = now_ms + kTogetherMs;
  for (const uint32_t partition : partitions) {
    const raft::NodeId leader = engine_->LeaderOf(partition);
    if (leader == to || leader == raft::kNoNode || side->self->pending() >= kMaxCalls) continue;
    LogNotice("partition {}: is to be led by node {}, for requests over several partitions",
              partition, FormatId(to));
    // When it can't lead yet, the request that wants it asks again.
    side->self->Call({"CLUSTER", "TRANSFER", std::to_string(partition), FormatId(to)},
                     [](const resp::Reply&) {});
  }
  return waits;
}

void Cluster::Report(Side* side, engine::Partition& partition) {
  const raft::Group& group = partition.replica()->group();
  if (group.changing() || side->self->pending() >= kMaxCalls) return;
  const raft::Membership& members = group.membership();
  const PartitionRecord& known = side->view->RecordOf(partition.id());
  std::vector<raft::NodeId> ready;
  for (const raft::NodeId id : members.learners) {
    if (side->view->version < kVersionWithReady) break;
    const std::optional<raft::PeerStatus> status = group.StatusOf(id);
    const bool caught_up = status.has_value() && status->active && status->promotable;
    if (caught_up || Contains(known.ready, id)) ready.push_back(id);
  }
  if (known.voters == members.voters && known.learners == members.learners &&
      known.ready == ready) {
    return;
  }
  std::vector<std::string> report = {"CLUSTER",
                                     "SETPARTITION",
                                     std::to_string(partition.id()),
                                     std::to_string(group.commit_index()),
                                     FormatIds(members.voters),
                                     FormatIds(members.learners)};
  if (!ready.empty()) report.push_back(FormatIds(ready));
  side->self->Call(std::move(report), LogRefusal);
}

uint16_t Cluster::CommonVersion(const Side& side) const {
  uint16_t common = replica::kProtocolMax;
  for (const auto& [id, record] : side.view->nodes) {
    if (id == node_ || record.state == NodeState::kRemoved) continue;
    const replica::PeerLink* link = side.core->transport()->Link(id);
    if (link == nullptr) return 0;
    common = std::min(common, link->peer().protocol_max);
  }
  return common;
}

bool Cluster::HasArrived(raft::NodeId node, const Side& side) const {
  const View& view = *side.view;
  const PartitionRecord& meta = view.RecordOf(engine_->map().meta().id);
  if (!Contains(meta.voters, node) && !Contains(meta.ready, node)) return false;
  return std::ranges::all_of(engine_->map().group_ids(), [&](uint32_t id) {
    const std::vector<raft::NodeId>& voters = view.RecordOf(id).voters;
    if (!view.plans.has_places()) return Contains(voters, node);
    return view.plans.reports.contains(node) && voters.size() >= view.plans.Of(id).voters.size();
  });
}

bool Cluster::IsNowhere(raft::NodeId node, const View& view) const {
  return std::ranges::all_of(engine_->map().group_ids(), [&](uint32_t id) {
    return !view.RecordOf(id).voters.empty() && !view.RecordOf(id).Has(node);
  });
}

void Cluster::NameForerunner(Side* side) {
  for (const auto& [id, record] : side->view->nodes) {
    if (id == node_ || id == forerunner_ || !record.present()) continue;
    if (record.cluster_address != credentials_.self.cluster_address) continue;
    forerunner_ = id;
    LogWarning(
        "node {} was at this address before. This one will vote in its place. If its data is lost: "
        "CLUSTER REMOVENODE {}",
        FormatId(id), FormatId(id));
  }
}

void Cluster::LookForOriginal(Side* side) {
  const std::string& copied = side->core->transport()->copied();
  // Who was linked in this run is the original, whatever others say after a pause.
  side->copied_ms = copied.empty() || side->linked ? 0 : side->copied_ms + kTickMs;
  if (side->copied_ms < kCopiedMs) return;
  const Status marked = engine_->MarkCopied(copied);
  if (!marked.ok()) LogWarning("{}", marked.message());
  Fatal("this data directory was copied: " + copied +
        ". Delete this one, and let the node join with an empty directory");
}

NodeRecord Cluster::OwnRecord(const Side& side) const {
  const engine::Config& config = side.core->config();
  NodeRecord own;
  own.cluster_address = credentials_.self.cluster_address;
  own.client_address = ClientAddress(config);
  if (side.view->version >= kVersionWithTlsPort && config.port != 0) {
    own.tls_port = static_cast<uint16_t>(config.tls_port);
  }
  return own;
}

void Cluster::KeepRecords(Side* side) {
  if (side->self->pending() > 0) return;
  const View& view = *side->view;
  const NodeRecord* own = view.Find(node_);
  if (own != nullptr && own->state == NodeState::kJoining) NameForerunner(side);
  engine::Partition* meta = &engine_->meta();
  // The founder adds its own record. Every node corrects its address there when it has changed.
  const bool unknown = own == nullptr && meta->ready();
  if (unknown && view.nodes.empty() && !view.plans.is_new) {
    side->self->Call({"CLUSTER", "SETPLACE", "0", std::string(kNewClusterKey), PlaceValue()},
                     LogRefusal);
  }
  NodeRecord wanted = OwnRecord(*side);
  if (own != nullptr) wanted.state = own->state;
  if (unknown || (own != nullptr && own->present() && *own != wanted)) {
    std::vector<std::string> call = {"CLUSTER", "ADDNODE", FormatId(node_), wanted.cluster_address,
                                     wanted.client_address};
    if (wanted.tls_port != 0) call.push_back(std::to_string(wanted.tls_port));
    side->self->Call(std::move(call), LogRefusal);
    return;
  }
  if (!meta->ready()) return;
  if (view.version < replica::kProtocolMax) {
    const uint16_t common = CommonVersion(*side);
    if (common > view.version) {
      side->self->Call({"CLUSTER", "SETVERSION", std::to_string(common)}, LogRefusal);
      return;
    }
  }
  for (const auto& [id, record] : view.nodes) {
    if (record.state == NodeState::kJoining && HasArrived(id, *side)) {
      side->self->Call({"CLUSTER", "SETNODE", FormatId(id), "member"}, LogRefusal);
    } else if (record.state == NodeState::kLeaving && IsNowhere(id, view)) {
      side->self->Call({"CLUSTER", "SETNODE", FormatId(id), "removed"}, LogRefusal);
    }
  }
}

}  // namespace holdfast::cluster
