// A router and the nodes around it, without sockets: this node (1) and two others that lead by
// turns, links that deliver late and break, hints that are old. Everything happens when told to.
// Include it before doctest, whose CHECK takes the place of ours.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/rng.h"
#include "engine/route/epoch_guard.h"
#include "engine/route/router.h"
#include "request/command.h"
#include "request/errors.h"
#include "transport/hello.h"

namespace holdfast::engine {

// One partition, number 0. A request's name is its only argument; "w…" are writes, "b…" are writes
// that block, "l…" reads that do; "o…" are writes that are safe to repeat.
class RouterModel final : public RouterHost {
 public:
  static constexpr raft::NodeId kSelf = 1;
  static constexpr uint64_t kSelfSource = 1000;
  static constexpr uint64_t kOrigin = 4096;

  struct Node {
    uint64_t term = 0;  // in which it leads; 0: it doesn't
    EpochGuard guard;
    struct Pending {
      std::string name;
      bool is_write;
      uint64_t link;  // where its answer goes; 0: home
      uint64_t id;
      bool blocked;
      std::shared_ptr<Routed> routed;  // of this node's own
    };
    std::deque<Pending> pending;  // executed, not committed
  };
  struct Item {
    transport::ItemKind kind;
    std::string bytes;
    uint64_t client;
  };
  struct Link {
    raft::NodeId node;
    bool full = false;
    std::deque<Item> out;
    std::deque<std::string> in;
  };

  RouterModel() : router(this) {
    for (const raft::NodeId node : {1, 2, 3}) nodes[node];
  }

  // ---- Clients
  // `began_ms`: when the client asked, if that was earlier.
  void Submit(const std::string& name, int64_t began_ms = 0) {
    auto routed = std::make_shared<Routed>();
    static const Command kAny{.safe_to_repeat_ms = [](Args) { return kAlwaysSafeMs; }};
    PeerCommand command;
    command.command = &kAny;
    const std::string_view word = name;
    command.args = OwnedArgs({&word, 1});
    routed->request.commands.push_back(std::move(command));
    const bool is_repeatable = name[0] == 'o' || name.starts_with("bo");
    routed->retry = RetryState({.writes = IsWrite(name),
                                .blocks = Blocks(name),
                                .repeat_for_ms = is_repeatable ? repeat_for_ms : 0},
                               began_ms == 0 ? now_ms : began_ms);
    routed->reply = {0, ClientOf(name), ++slots};
    router.Submit(submitted[name] = routed);
    router.CheckInvariants();
  }
  bool Cancel(const std::string& name, PeerCancelMode mode) {
    submitted.at(name)->cancel = mode;
    return router.Cancel(submitted.at(name).get());
  }
  std::string AnswerOf(const std::string& name) const {
    const auto it = answers.find(name);
    return it == answers.end() ? "" : it->second;
  }

  // ---- Leadership
  void Lead(raft::NodeId node) {
    nodes[node].term = ++last_term;
    if (node == kSelf) hint = 0;
  }
  // `proposed` of what was not committed was proposed; `kept` of that will be committed.
  void StepDown(raft::NodeId node, size_t proposed = 0, size_t kept = 0) {
    Node& n = nodes[node];
    n.term = 0;
    // Writes wait by index and reads by round, so their answers don't come in order.
    std::deque<Node::Pending> pending;
    for (const bool is_write : {true, false}) {
      for (const Node::Pending& p : n.pending) {
        if (p.is_write == is_write) pending.push_back(p);
      }
    }
    n.pending.clear();
    size_t at = 0;
    for (Node::Pending& p : pending) {
      PeerReply reply;
      if (p.blocked || !p.is_write) {
        reply.outcome = PeerOutcome::kLostRead;
      } else if (at < proposed) {
        reply = PeerReply::Error(kInDoubt);
        if (at < kept) Note(p);
        ++at;
      } else {
        reply.outcome = PeerOutcome::kNotLeader;
      }
      Reply(&p, std::move(reply));
    }
  }
  // What is pending is committed.
  void Commit(raft::NodeId node) {
    std::deque<Node::Pending> pending;
    pending.swap(nodes[node].pending);
    for (Node::Pending& p : pending) {
      if (p.blocked) {
        nodes[node].pending.push_back(std::move(p));
        continue;
      }
      // The answer tells which execution it is of.
      Reply(&p, PeerReply::Bytes("+" + std::to_string(executed.size())));
      Note(p);
    }
  }
  // The first that waits there gets what it waits for.
  void Serve(raft::NodeId node) {
    for (Node::Pending& p : nodes[node].pending) {
      if (std::exchange(p.blocked, false)) return;
    }
  }
  void Hint(raft::NodeId leader) {
    hint = leader;
    router.LeaderChanged(0);
    router.CheckInvariants();
  }

  // ---- Links
  uint64_t Connect(raft::NodeId node) {
    links[++last_link].node = node;
    router.LinkUp();
    return last_link;
  }
  // `noticed`: by the other end, too; else it still serves who waits there.
  void Break(uint64_t link, bool noticed = true) {
    if (noticed) {
      nodes[links[link].node].guard.Forget(link);
      std::deque<Node::Pending>& pending = nodes[links[link].node].pending;
      std::erase_if(pending, [link](const auto& p) { return p.blocked && p.link == link; });
    }
    links.erase(link);
    router.LinkDown(link);
    router.CheckInvariants();
  }
  // The node takes one item from the link, or sends nothing. `overtaking`: that of another client
  // than the first, if there is one.
  bool DeliverOut(uint64_t link, bool overtaking = false) {
    Link& from = links[link];
    if (from.out.empty()) return false;
    auto item = from.out.begin();
    if (overtaking) {
      const auto is_others = [&](const Item& i) { return i.client != from.out.front().client; };
      const auto other = std::find_if(item, from.out.end(), is_others);
      if (other != from.out.end()) item = other;
    }
    const auto [kind, bytes, client] = std::move(*item);
    from.out.erase(item);
    Node& node = nodes[from.node];
    if (kind == transport::ItemKind::kCancel) {
      PeerCancel cancel;
      CHECK(DecodePeerCancel(bytes, &cancel).ok());
      const auto it = std::find_if(node.pending.begin(), node.pending.end(), [&](const auto& p) {
        return p.blocked && p.link == link && p.id == cancel.id;
      });
      if (it == node.pending.end()) return true;
      Node::Pending p = std::move(*it);
      node.pending.erase(it);
      Reply(&p, PeerReply::Bytes("$-1"));
      return true;
    }
    PeerRequest request;
    CHECK(DecodePeerRequest(bytes, &request).ok());
    const std::string name(request.commands[0].args.args()[0]);
    last_waited_ms = request.waited_ms;
    last_in_doubt = request.in_doubt;
    CHECK(!Blocks(name) || !IsWrite(name) || IsMark(request.author));
    Node::Pending p{name, IsWrite(name), link, request.id, Blocks(name), nullptr};
    if (request.IsOutdatedIn(node.term)) CHECK(!node.guard.Admit(link, 0, request.epoch, 0));
    Execute(&node, link, request.epoch, request.in_doubt, std::move(p));
    return true;
  }
  bool DeliverIn(uint64_t link) {
    Link& from = links[link];
    if (from.in.empty()) return false;
    const std::string bytes = std::move(from.in.front());
    from.in.pop_front();
    PeerReply reply;
    CHECK(DecodePeerReply(bytes, &reply).ok());
    router.OnReply(link, std::move(reply));
    router.CheckInvariants();
    return true;
  }

  // ---- This node's other core
  bool DeliverThere() {
    if (to_core.empty()) return false;
    std::shared_ptr<Routed> routed = std::move(to_core.front());
    to_core.pop_front();
    if (routed == nullptr) {
      from_core.emplace_back(nullptr, PeerReply());
      return true;
    }
    const std::string name(routed->request.commands[0].args.args()[0]);
    const uint64_t epoch = routed->request.epoch;
    const bool in_doubt = routed->request.in_doubt;
    Node::Pending p{name, routed->writes(), 0, 0, routed->blocks(), std::move(routed)};
    Execute(&nodes[kSelf], kSelfSource, epoch, in_doubt, std::move(p));
    return true;
  }
  bool DeliverHere() {
    if (from_core.empty()) return false;
    auto [routed, reply] = std::move(from_core.front());
    from_core.pop_front();
    if (routed == nullptr) {
      router.Fenced(0);
    } else if (reply.outcome == PeerOutcome::kDone) {
      Answer(std::move(routed), std::move(reply));
    } else {
      router.TakeBack(std::move(routed), AttemptedOf(reply));
    }
    router.CheckInvariants();
    return true;
  }
  // Everything that is under way arrives.
  void Settle() {
    for (bool again = true; again;) {
      again = DeliverThere();
      again = DeliverHere() || again;
      for (uint64_t link = 1; link <= last_link; ++link) {
        if (!links.contains(link)) continue;
        again = DeliverOut(link) || again;
        again = DeliverIn(link) || again;
      }
    }
  }
  void Advance(int64_t ms) {
    do {
      const int64_t step_ms = std::min<int64_t>(ms, 1000);
      now_ms += step_ms;
      ms -= step_ms;
      router.Tick();
      router.CheckInvariants();
    } while (ms > 0);
  }

  // ---- RouterHost
  int64_t NowMs() const override { return now_ms; }
  int64_t RetryTimeoutMs() const override { return retry_timeout_ms; }
  bool Leads(uint32_t) const override { return nodes.at(kSelf).term != 0; }
  raft::NodeId LeaderOf(uint32_t) const override { return hint; }
  uint64_t TermOf(uint32_t) const override { return last_term; }
  bool IsSealed(uint32_t) const override { return is_sealed; }
  void PassOn(RoutedRequests requests) override { passed_on += requests.size(); }
  uint64_t LinkTo(raft::NodeId node) const override {
    // The newest, while requests may be outstanding at an older one.
    uint64_t newest = 0;
    for (const auto& [id, link] : links) {
      if (link.node == node) newest = id;
    }
    return newest;
  }
  bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
            uint64_t client) override {
    const auto it = links.find(link);
    if (it == links.end() || it->second.full) return false;
    it->second.out.push_back({kind, std::string(bytes), client});
    return true;
  }
  size_t MaxItemBytes() const override { return 1000; }
  int64_t WallMs() const override { return NowMs(); }
  bool PeerLives(uint64_t) const override { return peers_live; }
  uint64_t AuthorNode() const override { return 7; }
  uint64_t OwnOrigin() const override { return kOrigin; }
  NotesSource NotesOf(uint32_t) const override { return notes_source; }
  bool AnybodyJudges() const override { return anybody_judges; }
  uint32_t DatabasesInMemory() const override { return databases_in_memory; }
  void RecallHere(const Recall& recall) override { recalled_here.push_back(recall); }
  void Acknowledge(uint64_t, uint64_t id) override { acknowledged.push_back(id); }
  void RunHere(std::shared_ptr<Routed> routed) override { to_core.push_back(std::move(routed)); }
  void Fence(uint32_t) override { to_core.push_back(nullptr); }
  void Answer(std::shared_ptr<Routed> routed, PeerReply&& reply) override {
    if (routed->writes() || reply.error.empty()) router.NoteExecuted(*routed);
    const std::string name(routed->request.commands.at(0).args.args()[0]);
    CHECK(!answers.contains(name));
    answers[name] = reply.error.empty() ? reply.replies[0] : reply.error;
  }
  LaneOrder* OrderOf(const Routed& routed) override { return &orders[routed.reply.client]; }
  void WakeAt(int64_t) override {}
  CoreStats* stats() override { return &stats_; }

  // With two clients every second request is of the other one.
  uint64_t ClientOf(const std::string& name) const {
    return two_clients && name.back() % 2 == 0 ? 2 : 1;
  }

  std::map<uint64_t, LaneOrder> orders;  // by client
  bool two_clients = false;
  std::map<raft::NodeId, Node> nodes;
  std::map<uint64_t, Link> links;
  std::deque<std::shared_ptr<Routed>> to_core;                          // null: a fence
  std::deque<std::pair<std::shared_ptr<Routed>, PeerReply>> from_core;  // null: a fence's answer
  raft::NodeId hint = 0;
  uint64_t last_term = 0;
  uint64_t last_link = 0;
  uint64_t slots = 0;
  int64_t now_ms = 1000;
  int64_t retry_timeout_ms = 2000;
  int64_t repeat_for_ms = kAlwaysSafeMs;
  int64_t last_waited_ms = 0;
  bool last_in_doubt = false;
  bool peers_live = false;
  bool is_sealed = false;
  bool anybody_judges = false;
  uint32_t databases_in_memory = 0;
  std::vector<Recall> recalled_here;
  std::vector<uint64_t> acknowledged;
  NotesSource notes_source = NotesSource::kNone;
  size_t passed_on = 0;
  std::vector<std::string> executed;           // with effect, in this order
  std::map<std::string, std::string> answers;  // by name
  std::map<std::string, std::shared_ptr<Routed>> submitted;

  Router router;

 private:
  static bool IsWrite(const std::string& name) {
    return name[0] == 'w' || name[0] == 'b' || name[0] == 'o';
  }
  static bool Blocks(const std::string& name) { return name[0] == 'b' || name[0] == 'l'; }
  void Note(const Node::Pending& p) {
    executed.push_back(p.name);
    served_.insert(p.name);
  }
  // What WaitingRequests::TakeMarked does.
  bool MayServeAgain(Node* node, const std::string& name) {
    const auto same = [&name](const Node::Pending& p) { return p.name == name; };
    const auto here = std::find_if(node->pending.begin(), node->pending.end(), same);
    if (served_.contains(name) || (here != node->pending.end() && !here->blocked)) return false;
    if (here != node->pending.end()) node->pending.erase(here);
    return true;
  }
  void Execute(Node* node, uint64_t source, uint64_t epoch, bool in_doubt, Node::Pending p) {
    if (node->guard.Admit(source, 0, epoch, node->term)) {
      if (in_doubt && !MayServeAgain(node, p.name)) {
        Reply(&p, PeerReply::Error(kInDoubt));
        return;
      }
      node->pending.push_back(std::move(p));
      return;
    }
    PeerReply reply;
    reply.outcome = PeerOutcome::kNotLeader;
    Reply(&p, std::move(reply));
  }
  void Reply(Node::Pending* p, PeerReply reply) {
    reply.id = p->id;
    if (p->link == 0) {
      from_core.emplace_back(std::move(p->routed), std::move(reply));
    } else if (links.contains(p->link)) {
      links[p->link].in.push_back(EncodePeerReply(reply));
    }
  }

  CoreStats stats_;
  std::set<std::string> served_;  // the log's marks
};

// Node 2 leads, is known to, and has a link.
struct Led {
  Led() {
    model.Lead(2);
    model.Hint(2);
    link = model.Connect(2);
  }
  RouterModel model;
  uint64_t link;
};

}  // namespace holdfast::engine
