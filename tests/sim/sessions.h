// The connections of a simulated node. They do the dispatcher's part: a command runs at once if it
// can, and every other request becomes a real engine::Operation. Other than the dispatcher they
// hold a connection only for WATCH, blocking commands and requests that ran at once, and leave all
// other order to the operations.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/rng.h"
#include "engine/route/forwarding.h"
#include "request.h"

namespace holdfast::sim {

class Node;

class Sessions {
 public:
  explicit Sessions(Node* node);

  // Takes a connection with all its requests. Their replies go to Surroundings::Deliver, at
  // `address` and the slots after it.
  void Open(std::vector<Request> requests, const engine::ReplyAddress& address);
  // Whether every request has been answered.
  bool empty() const { return sessions_.empty(); }
  std::string Describe() const;

  // The reply to a request of a connection. A second one ends the process.
  void Answer(const engine::ReplyAddress& place, std::string bytes);
  // For mutants: runs the request once more, instead of answering it. False: it can't.
  bool Repeat(const engine::ReplyAddress& place);
  // See engine::RouteHost.
  void AdoptGated(uint32_t core);
  bool AdoptGatedOf(uint64_t client);
  // See engine::PartitionHost.
  void Deliver(const engine::ReplyAddress& place, std::string bytes);
  void Requeue(engine::BlockedRequest request);

 private:
  // Of a request that ran at once, and has a point.
  struct Run {
    uint32_t partition = 0;
    bool stands = false;
  };
  // A request's slot is its position, from 1 on.
  struct Session {
    std::vector<Request> requests;
    engine::ReplyAddress address;
    uint32_t core = 0;
    std::set<uint64_t> answered = {};
    std::set<uint64_t> gated = {};           // they ran at once, and may have to run again
    std::set<uint64_t> adopted = {};         // they have become operations since
    std::map<uint64_t, Run> runs = {};       // by slot
    std::map<uint64_t, uint32_t> open = {};  // the partitions of those that ran at once, by slot
    uint64_t waiting_slot = 0;               // this request waits for all earlier replies
    bool had_doubt = false;
    uint64_t holding_slot = 0;  // the next request waits for this reply
    std::vector<engine::WatchedKey> watched = {};
  };

  void Dispatch(const engine::ReplyAddress& place);
  void DispatchNext(engine::ReplyAddress place);
  // `after`: see engine::Operation::Description.
  std::shared_ptr<engine::Operation> NewOperation(const engine::ReplyAddress& place,
                                                  std::vector<uint32_t> after = {});
  // The partitions that the request has to cover. Nullopt: it has to wait.
  std::optional<std::vector<uint32_t>> FindTurn(const engine::ReplyAddress& place);
  void StartWatch(const engine::ReplyAddress& place);
  bool ReadsAsFollower(const engine::Operation& operation);
  bool MayRunAtOnce(const engine::ReplyAddress& place, const engine::Command& command,
                    uint32_t partition);
  bool RunsAtOnce(engine::Operation* operation);
  Run* FindRun(const engine::ReplyAddress& place);  // null: there is none
  void EndWait(const engine::ReplyAddress& place, engine::PeerCancelMode mode);

  Node* const node_;
  Rng rng_;
  std::map<uint64_t, Session> sessions_;  // by client id
  std::set<uint64_t> finished_;           // those that have got all their replies
};

}  // namespace holdfast::sim
