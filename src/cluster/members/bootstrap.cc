#include "cluster/members/bootstrap.h"

#include <algorithm>
#include <list>
#include <memory>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"
#include "cluster/members/join.h"
#include "cluster/meta/view.h"
#include "net/event_loop.h"
#include "transport/peer_link.h"
#include "transport/peer_listener.h"

namespace holdfast::cluster {
namespace {

constexpr uint64_t kBootstrapTickMs = 100;
// Between two attempts to reach a node.
constexpr uint64_t kRedialMs = 200;
// How long a member of a cluster may take to let this node in.
constexpr uint64_t kJoinMs = 10'000;
// Nodes that dial this address are remembered for so long; they try at least every two seconds.
constexpr uint64_t kCallerMs = 5000;
constexpr size_t kMaxCallers = 16;
constexpr size_t kMaxAccepted = 256;
// What this node waits for is logged when it changes, and else so often.
constexpr uint64_t kRemindMs = 60'000;

// Another node, at one address.
struct Seed {
  Seed(net::EventLoop* loop, std::string at) : address(std::move(at)), retry(loop) {}

  const std::string address;
  bool called = false;     // wasn't named to this node, but has dialed it
  uint64_t called_ms = 0;  // since it did so last
  bool itself = false;     // another address of this node
  std::unique_ptr<transport::PeerLink> link;
  net::Timer retry;
  std::optional<EmptyNode> node;         // while it says that it belongs to no cluster
  std::optional<uint64_t> asked_ms;      // since it was asked to let this node in
  std::optional<uint64_t> copied_at_ms;  // when it began to say that this node runs already
  uint64_t cluster_id = 0;               // the last one that it was seen to belong to
  std::string state = "no answer yet";   // for the log
};

class Bootstrap final : public transport::PeerHandler {
 public:
  Bootstrap(const BootstrapOptions& options, const transport::Credentials& credentials,
            net::Socket listening)
      : options_(options), credentials_(credentials), ticker_(&loop_) {
    for (const std::string& address : options.nodes) {
      if (address != credentials_.self.cluster_address) AddSeed(address);
    }
    transport::PeerListenerOptions listener;
    listener.on_hello = [this](const transport::Hello& peer) { NoteCaller(peer); };
    listener_ = std::make_unique<transport::PeerListener>(
        &loop_, std::move(listening), credentials_, std::move(listener),
        [this](transport::AcceptedPeer accepted) { Welcome(std::move(accepted)); });
    ticker_.Start(kBootstrapTickMs, kBootstrapTickMs, [this] { Tick(); });
  }

  Result<engine::ClusterEntry> Run() {
    Decide();
    if (!outcome_.has_value()) loop_.Run();
    return *std::move(outcome_);
  }

  // ---- transport::PeerHandler

  void OnUp(transport::PeerLink& link) override {
    Seed* const seed = SeedOf(link);
    if (seed == nullptr) {
      SendState(link);
    } else if (link.peer().cluster_id == 0) {
      seed->state = "it belongs to no cluster, and hasn't said more yet";
    } else if (options_.claim == Claim::kHasData) {
      Finish(Status::InvalidArgument("the node at " + seed->address +
                                     " belongs to a cluster, and the data directory holds data of "
                                     "its own: join with an empty one"));
    } else {
      NoteCluster(seed, link.peer().cluster_id);
      seed->asked_ms = 0;
      seed->state = "it was asked to let this node in";
      link.Send(transport::ItemKind::kJoin,
                EncodeJoin({credentials_.self.cluster_address, credentials_.self.client_address}));
      link.Flush();
    }
  }

  void OnClock(transport::PeerLink&, uint64_t) override {}

  void OnItem(transport::PeerLink& link, transport::ItemKind kind,
              std::string_view bytes) override {
    Seed* const seed = SeedOf(link);
    if (seed == nullptr) return;
    if (kind == transport::ItemKind::kJoinReply) {
      JoinReply reply;
      const Status status = DecodeJoinReply(bytes, &reply);
      if (status.ok() && reply.welcome) return Finish(reply.entry);
      link.Close(Status::IoError(status.ok() ? reply.reason : status.message()));
    } else if (kind == transport::ItemKind::kEmpty && link.peer().cluster_id == 0) {
      EmptyNode node;
      const Status status = DecodeEmptyNode(bytes, &node);
      if (!status.ok()) return link.Close(status);
      node.id = link.node();
      seed->node = node;
      seed->state = "it belongs to no cluster";
      Decide();
    }
  }

  void OnDown(transport::PeerLink& link, const Status& why) override {
    Seed* const seed = SeedOf(link);
    if (seed == nullptr) {
      accepted_.remove_if([&link](const auto& caller) { return caller.get() == &link; });
      return;
    }
    const transport::Hello& self = credentials_.self;
    const transport::Hello& peer = link.peer();
    const bool itself = why.code() == Code::kUnsupported && peer.node_id == self.node_id &&
                        peer.run() == credentials_.run;
    seed->link.reset();
    seed->node.reset();
    seed->asked_ms.reset();
    seed->state = why.message();
    if (why.code() != Code::kDuplicate) {
      seed->copied_at_ms.reset();
    } else if (!seed->copied_at_ms.has_value()) {
      seed->copied_at_ms = waited_ms_;
    } else if (waited_ms_ - *seed->copied_at_ms >= kCopiedMs) {
      return Finish(why);
    }
    seed->itself = itself;
    if (!itself) seed->retry.Start(kRedialMs, 0, [this, seed] { Dial(seed); });
    Decide();
  }

 private:
  void AddSeed(const std::string& address) {
    Dial(seeds_.emplace_back(std::make_unique<Seed>(&loop_, address)).get());
  }

  void Dial(Seed* seed) {
    seed->link = std::make_unique<transport::PeerLink>(
        &loop_, ++links_, seed->address, raft::kNoNode, &credentials_, &link_options_, this);
  }

  Seed* SeedOf(const transport::PeerLink& link) const {
    for (const auto& seed : seeds_) {
      if (seed->link.get() == &link) return seed.get();
    }
    return nullptr;
  }

  // A node of a cluster that dials this address takes this node for a member that has lost its
  // data. It isn't authenticated, so it is only asked.
  void NoteCaller(const transport::Hello& peer) {
    if (peer.cluster_id == 0 || peer.node_id == credentials_.self.node_id) return;
    size_t callers = 0;
    for (const auto& seed : seeds_) {
      seed->called_ms = seed->address == peer.cluster_address ? 0 : seed->called_ms;
      if (seed->address == peer.cluster_address) return;
      callers += seed->called ? 1 : 0;
    }
    if (callers == kMaxCallers) return;
    LogWarning("a node of a cluster dials this address: {}", peer.cluster_address);
    AddSeed(peer.cluster_address);
    seeds_.back()->called = true;
  }

  void NoteCluster(Seed* seed, uint64_t cluster_id) {
    if (std::exchange(seed->cluster_id, cluster_id) == cluster_id) return;
    for (const auto& other : seeds_) {
      if (other->cluster_id == 0 || other->cluster_id == cluster_id) continue;
      LogWarning(
          "{} belongs to cluster {}, and {} to cluster {}. This node joins the first that lets it "
          "in: if that is the wrong one, stop its nodes, and start this one again with an empty "
          "directory",
          seed->address, FormatId(cluster_id), other->address, FormatId(other->cluster_id));
      return;
    }
  }

  void Welcome(transport::AcceptedPeer accepted) {
    if (accepted_.size() == kMaxAccepted) return;  // it dials again
    accepted_.push_back(std::make_unique<transport::PeerLink>(&loop_, ++links_, std::move(accepted),
                                                              &link_options_, this));
  }

  void SendState(transport::PeerLink& link) {
    link.Send(transport::ItemKind::kEmpty,
              EncodeEmptyNode({credentials_.self.node_id, options_.claim, choice_}));
    link.Flush();
  }

  // Founds the cluster when everybody agrees that this node is to do so.
  void Decide() {
    if (outcome_.has_value()) return;
    std::vector<EmptyNode> nodes = {{credentials_.self.node_id, options_.claim, choice_}};
    bool complete = true;
    for (const auto& seed : seeds_) {
      if (seed->itself) continue;
      if (seed->node.has_value()) nodes.push_back(*seed->node);
      complete = complete && seed->node.has_value();
    }
    const raft::NodeId choice = complete ? ChooseFounder(nodes) : raft::kNoNode;
    if (choice != choice_) {
      choice_ = choice;
      for (const auto& caller : accepted_) {
        if (caller->up()) SendState(*caller);
      }
    }
    nodes.front().choice = choice;
    const bool agreed = std::all_of(nodes.begin(), nodes.end(), [this](const EmptyNode& node) {
      return node.choice == credentials_.self.node_id;
    });
    const bool listened =
        nodes.size() > 1 || options_.claim == Claim::kHasData || waited_ms_ >= options_.listen_ms;
    if (!agreed || !listened) return;
    engine::ClusterEntry entry;
    while (entry.cluster_id == 0) entry.cluster_id = RandomSeed();
    Finish(entry);
  }

  void Tick() {
    waited_ms_ += kBootstrapTickMs;
    reminded_ms_ += kBootstrapTickMs;
    for (const auto& caller : accepted_) caller->Tick(kBootstrapTickMs);
    for (const auto& seed : seeds_) {
      seed->called_ms += kBootstrapTickMs;
      if (seed->link == nullptr) continue;
      seed->link->Tick(kBootstrapTickMs);
      if (!seed->asked_ms.has_value()) continue;
      *seed->asked_ms += kBootstrapTickMs;
      if (*seed->asked_ms >= kJoinMs) {
        seed->link->Close(Status::IoError("it did not let this node in in time"));
      }
    }
    std::erase_if(seeds_, [](const auto& seed) {
      return seed->called && seed->called_ms >= kCallerMs && !seed->asked_ms.has_value();
    });
    Report();
    Decide();
    if (options_.timeout_ms == 0 || waited_ms_ < options_.timeout_ms) return;
    Finish(Status::IoError("no cluster was found to join. " + WaitingFor()));
  }

  std::string WaitingFor() const {
    std::string text;
    size_t with_data = options_.claim == Claim::kHasData ? 1 : 0;
    bool complete = true;
    for (const auto& seed : seeds_) {
      if (seed->itself) continue;
      text += (text.empty() ? "" : "; ") + seed->address + ": " + seed->state;
      complete = complete && seed->node.has_value();
      if (!seed->node.has_value() || seed->node->claim != Claim::kHasData) continue;
      text += ", but it has data";
      ++with_data;
    }
    if (with_data > 1) {
      text += ". Only one node may bring data into a new cluster: empty the others' directories";
    } else if (complete && choice_ == raft::kNoNode && !text.empty()) {
      text += ". None of these nodes may found one: give all of them cluster-nodes";
    }
    return text;
  }

  void Report() {
    const std::string waiting = WaitingFor();
    if (waiting.empty() || waited_ms_ < 10 * kBootstrapTickMs) return;
    if (waiting == reported_ && reminded_ms_ < kRemindMs) return;
    reported_ = waiting;
    reminded_ms_ = 0;
    LogNotice("this node serves nobody before it belongs to a cluster. It waits for {}", waiting);
  }

  void Finish(Result<engine::ClusterEntry> outcome) {
    if (!outcome_.has_value()) outcome_ = std::move(outcome);
    loop_.Stop();
  }

  const BootstrapOptions options_;
  const transport::Credentials credentials_;
  const transport::PeerLinkOptions link_options_;
  net::EventLoop loop_;
  uint64_t links_ = 0;
  std::vector<std::unique_ptr<Seed>> seeds_;
  std::list<std::unique_ptr<transport::PeerLink>> accepted_;  // nodes that have dialed this one
  std::unique_ptr<transport::PeerListener> listener_;
  net::Timer ticker_;
  uint64_t waited_ms_ = 0;
  uint64_t reminded_ms_ = 0;
  std::string reported_;
  raft::NodeId choice_ = raft::kNoNode;
  std::optional<Result<engine::ClusterEntry>> outcome_;
};

}  // namespace

std::string EncodeEmptyNode(const EmptyNode& node) {
  std::string out(1, static_cast<char>(node.claim));
  AppendFixed64(&out, node.choice);
  return out;
}

Status DecodeEmptyNode(std::string_view bytes, EmptyNode* node) {
  ByteReader in(bytes);
  uint8_t claim;
  if (!in.ReadByte(&claim) || claim > static_cast<uint8_t>(Claim::kHasData) ||
      !in.ReadFixed64(&node->choice) || !in.empty()) {
    return Status::Corruption("what a node without a cluster says is damaged");
  }
  node->claim = static_cast<Claim>(claim);
  return Status::Ok();
}

raft::NodeId ChooseFounder(const std::vector<EmptyNode>& nodes) {
  EmptyNode founder;
  for (const EmptyNode& node : nodes) {
    if (node.claim == Claim::kJoin || node.id == founder.id) continue;
    if (node.claim == Claim::kHasData && founder.claim == Claim::kHasData) return raft::kNoNode;
    const bool first = founder.id == raft::kNoNode || node.claim > founder.claim;
    if (first || (node.claim == founder.claim && node.id < founder.id)) founder = node;
  }
  return founder.id;
}

Result<engine::ClusterEntry> EnterCluster(const BootstrapOptions& options,
                                          const transport::Credentials& credentials,
                                          net::Socket listening) {
  CHECK(credentials.self.cluster_id == 0);
  return Bootstrap(options, credentials, std::move(listening)).Run();
}

}  // namespace holdfast::cluster
