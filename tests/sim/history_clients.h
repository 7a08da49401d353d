// Simulated clients of two histories: a numbered one, and one over all partitions. They begin the
// histories as history/keeping.cc does, write and trim there, and read as history/view.cc does:
//
//     Look at a node ──▶ HISTORY CLOSE to each leader ──▶ those entries are final at the node
//                    ──▶ Look again ──▶ a little later, data::ReadKeys or data::ReadChanges
//
// All that they have read is compared with what is final at the end of the run (past.h). No request
// waits for another one, and one that gets no answer is left at that.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "clients.h"
#include "data/history/past_reads.h"
#include "node.h"
#include "past.h"

namespace holdfast::sim {

class HistoryClients {
 public:
  class Host : public Clients::Host {
   public:
    // A step of the node's process, unless that is down or ends before.
    virtual void AtNode(raft::NodeId node, uint64_t us, std::function<void(Node*)> what) = 0;
  };
  // The client in the addresses of their replies.
  static constexpr uint64_t kAddress = 1000;

  // Nodes 1 to `members` have all partitions.
  HistoryClients(Host* host, uint32_t partitions, size_t members, Mutant mutant, uint64_t seed,
                 Report* report);

  void Start();
  bool are_ready() const { return kept_[0].is_ready && kept_[1].is_ready; }
  bool has_ballast() const { return has_ballast_; }
  void Stop() { stopped_ = true; }
  void OnReply(const engine::ReplyAddress& address, const std::string& bytes);
  // Whether each member has given all changes of each history. Asks those that haven't.
  bool ReadEverything();
  void Check(const Past& past);

 private:
  using Then = std::function<void(const resp::Reply&)>;

  struct Kept {
    std::string prefix;
    bool is_numbered = false;
    std::vector<uint32_t> partitions;
    std::vector<std::string> names;
    Command open;
    bool is_ready = false;
    uint64_t cursor = 0;          // of its follower
    std::vector<uint64_t> asked;  // revisions that were read, or that a cursor had
  };
  // A transaction, by the values that it leaves.
  struct Write {
    std::vector<std::tuple<size_t, std::string, std::string>> sets;  // history, name, value
    uint64_t acknowledged_us = UINT64_MAX;
  };
  // As history::View::Known.
  struct Known {
    std::vector<data::PastSource> sources;
    uint64_t begin = 0;
    uint64_t newest = 0;
    uint64_t closed = UINT64_MAX;
  };
  struct Reading {
    size_t history = 0;
    raft::NodeId node = raft::kNoNode;
    bool is_last = false;  // of ReadEverything
    // Its first round asks this node for that partition.
    raft::NodeId former_leader = raft::kNoNode;
    uint32_t partition = 0;
    uint64_t boot = 0;  // of `node`
    uint64_t began_us = 0;
    data::NameRange names{};
    bool follows = false;   // reads changes, else keys
    bool is_fresh = false;  // has all that was acknowledged before it began
    bool reverse = false;
    data::ChangesWanted wanted{};
    uint64_t revision = 0;  // that has to be closed
    // The round that is under way.
    uint64_t rounds = 0;
    size_t missing = 0;
    uint64_t leaders_newest = 0;
    // What came of it.
    uint64_t cursor = 0;
    std::vector<std::string> lines{};
  };
  using Shared = std::shared_ptr<Reading>;

  // ---- history_clients.cc
  raft::NodeId AnyMember() { return 1 + rng_.Below(members_); }
  // The node that `near` takes for the partition's leader, or else any.
  raft::NodeId LeaderAt(raft::NodeId near, uint32_t partition);
  void Ask(raft::NodeId node, Request request, Then then);
  void Next();
  // HISTORY KEEP, from this step on: OPEN, FILL of each partition, READY.
  void Keep(size_t history, size_t step, int64_t opened, const std::string& cursor);
  void WriteSome();
  void Acknowledged(size_t write, uint32_t partition, raft::NodeId leader);
  Command OtherChange(const Kept& kept, const std::string& name);
  void Trim();
  void CheckWrites(const Past& past);
  void CheckReading(const Reading& reading, const Past& past);

  // ---- history_readers.cc
  void BeginReading(Reading begun);
  // Goes on at the reading's node, unless that has started anew.
  void Visit(const Shared& reading, uint64_t us, std::function<void(Node*)> what);
  std::optional<Known> Look(const Reading& reading, Node* node);
  uint64_t AnyRevision(const Kept& kept, const Known& known);
  void Choose(Reading* reading, const Known& known, const Node& node);
  void Advance(const Shared& reading, Node* node);
  void BeginRound(const Shared& reading, uint64_t revision);
  void AwaitEntry(const Shared& reading, Node* node, uint32_t partition, uint64_t index,
                  uint64_t revision);
  void Read(const Shared& reading, std::vector<data::PastSource> sources, Node* with_stores);
  Result<data::PastOutcome> ReadLines(Reading* reading, std::span<const data::PastSource> sources);

  Host* const host_;
  const size_t members_;
  const Mutant mutant_;
  Rng rng_;
  Report* const report_;
  const uint64_t think_us_;  // at most
  const uint64_t write_percent_;
  // Some entries are so large that memory lets go of their changes when the store has them.
  const bool has_ballast_;
  std::vector<Kept> kept_;
  std::map<uint64_t, Then> asked_;  // by the slot of the reply
  uint64_t next_slot_ = 0;
  std::map<uint32_t, raft::NodeId> leaders_;  // by partition: who has acknowledged the last write
  uint64_t requests_ = 0;
  // By node, its boot, and history.
  std::map<std::tuple<raft::NodeId, uint64_t, size_t>, uint64_t> closed_by_rounds_;
  std::vector<Write> writes_;
  std::vector<Reading> readings_;
  std::set<std::pair<raft::NodeId, size_t>> read_at_last_;  // node, history
  bool stopped_ = false;
};

}  // namespace holdfast::sim
