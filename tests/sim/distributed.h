// Distributed transactions at a simulated node: the real Coordinator, and in place of the router
// something that promises less. Steps are lost and overtake each other, and those that may come
// twice do.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/rng.h"
#include "commands.h"
#include "raft/types.h"
#include "request/peer_request.h"
#include "request/slot_map.h"
#include "request/txn_message.h"

namespace holdfast::sim {

class Node;

class Distributed {
 public:
  using Done = absl::AnyInvocable<void(engine::PeerReply)>;

  explicit Distributed(Node* node);

  // Runs the request as a distributed transaction and answers it, unless it can't be one. Unless it
  // `must`, that is left to chance.
  bool Run(uint32_t db, const std::vector<Command>& commands, const std::string& once,
           const engine::ReplyAddress& address, bool must);
  // See PartitionHost::SendTxnMessage.
  void Send(uint32_t partition, engine::TxnMessage message, Done done);

 private:
  struct Sent {
    engine::PeerRequest request;
    Done done;
    uint64_t attempt = 0;
    int64_t until_ms = 0;  // then it is given up
  };

  void Attempt(uint64_t id);
  void Overdue(uint64_t id, uint64_t attempt);
  void Take(raft::NodeId from, const std::string& bytes);
  void TakeReply(const std::string& bytes);
  void Again(uint64_t id);
  void End(uint64_t id, engine::PeerReply reply);
  // What a mutant answers without asking the partition, and what it makes of an answer.
  bool IsSkipped(const engine::TxnMessage& message) const;
  void Distort(const engine::TxnMessage& message, engine::PeerReply* reply) const;

  Node* const node_;
  Rng rng_;
  // They end with the process.
  std::map<uint64_t, Sent> sent_;
  std::map<uint64_t, absl::AnyInvocable<void()>> later_;
  uint64_t next_id_;
};

}  // namespace holdfast::sim
