// What the nodes of a group must never contradict: each other, what they have said, and what the
// committed entries make.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "data/keyspace.h"
#include "node.h"
#include "past.h"
#include "raft/types.h"
#include "report.h"
#include "txn/resolver.h"

namespace holdfast::sim {

class Truth {
 public:
  Truth(const Lineage* lineage, raft::Membership founding, Report* report);

  // The node has recovered: what it found is compared with what it had promised.
  void Booted(const Node& node);
  // After every step of a running node.
  void Watch(const Node& node);
  // A message leaves the node: what it says, the node may not forget.
  void Sent(uint32_t partition, const raft::Message& message);
  // The memory of a node that follows, or of an idle leader, is what the entries make.
  void CompareState(const Node& node);

  // What is final in histories, which is compared with their keys first.
  const Past& CheckedPast() const;

  // Who has the slots by the entries that are final.
  const engine::SlotMap& map() const { return map_; }
  uint64_t committed(uint32_t partition) const { return groups_[partition].entries.size(); }
  uint64_t terms() const;
  uint64_t TermAt(uint32_t partition, uint64_t index) const {
    return groups_[partition].entries[index - 1].term;
  }
  // What is final of each entry, unless that is nothing; by index.
  const std::map<uint64_t, std::string_view>& FinalPayloads(uint32_t partition) const {
    return groups_[partition].payloads;
  }
  // What is final already of the first committed entry that isn't as a whole; may be empty.
  std::string_view FinalOfOpenEntry(uint32_t partition) const;
  // The hash of the Dump after a final entry.
  std::optional<uint64_t> StateAt(uint32_t partition, uint64_t index) const {
    const std::vector<uint64_t>& states = groups_[partition].states;
    return index < states.size() ? std::optional(states[index]) : std::nullopt;
  }

 private:
  struct Group {
    std::vector<raft::Entry> entries;  // committed; entry i is at i - 1
    std::vector<uint64_t> states;      // hash of the state behind entry i, at i; 0: the first
    std::map<uint64_t, raft::Membership> memberships;  // by the index of their entry; 0: founding
    std::map<uint64_t, raft::NodeId> leaders;          // by term
    std::unique_ptr<data::Keyspace> keyspace;          // the state behind the last of `states`
    std::unique_ptr<txn::Resolver> resolver;           // what of the entries is final
    std::map<uint64_t, std::string_view> payloads;
    bool is_sealed = false;
    uint64_t revision = 0;                        // the last one given out
    std::map<std::string, uint64_t> revisions;    // by record key
    std::map<uint16_t, uint64_t> slot_revisions;  // the last one of clients' keys, by slot
  };
  // Of one node in one group.
  struct Known {
    uint64_t watched = 0;                    // its commit index as far as it was compared
    uint64_t durable = 0;                    // what its group called durable
    uint64_t stored = 0;                     // the last entry in its store
    bool frozen = false;                     // while a snapshot was switched in
    uint64_t left_at = 0;                    // see raft::Leave
    raft::Membership membership;             // what it went by when it was frozen last
    uint64_t term = 0;                       // the highest that it has named
    std::map<uint64_t, raft::NodeId> votes;  // by term
  };

  void WatchLeaving(uint32_t partition, const Node& node);
  void WatchCommit(uint32_t partition, const Node& node, uint64_t index);
  void Append(uint32_t partition, const raft::Entry& entry);
  // Goes on to the state behind the next entry. False: it isn't known yet what that does.
  bool Advance(uint32_t partition);
  // Starts its children when all parents are sealed.
  void MindEnd(uint32_t partition);
  void StartChildren(const data::SealRecord& seal);
  void CheckRevisions(uint32_t partition, const raft::Entry& entry, std::string_view payload,
                      bool is_distributed);
  void Violation(uint32_t partition, raft::NodeId node, const std::string& what);

  const Lineage* const lineage_;
  engine::SlotMap map_;
  Report* const report_;
  ManualClock clock_;
  txn::CommitBoard board_;
  std::vector<Group> groups_;
  Past past_{report_};
  std::map<std::pair<raft::NodeId, uint32_t>, Known> known_;
};

}  // namespace holdfast::sim
