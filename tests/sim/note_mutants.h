// What mutants do to named attempts and their notes, at one node. The server's code has no switch
// for them, so they change what goes into it, or what comes out.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "mutants.h"
#include "request/named_attempt.h"
#include "transport/frame.h"

namespace holdfast::sim {

class Node;

// Returns an item that has come by a link, as the node is to see it.
std::string DistortArrival(Node* node, uint64_t link, transport::ItemKind kind, std::string bytes);
// The node sends an item.
void DistortDeparture(Node* node, transport::ItemKind kind, std::string_view bytes);

// Stands between a node's partitions and its routers.
class NewsCarrier {
 public:
  explicit NewsCarrier(Node* node) : node_(node) {}

  void Tell(engine::LogNews news);
  void OnStanding(uint32_t partition);
  void OnTurnEnd();

 private:
  // Tells the replies in all committed entries, whether they are final or not.
  void TellCommitted(uint32_t partition);

  Node* const node_;
  std::map<uint32_t, uint64_t> told_;  // the last entry of TellCommitted, by partition
};

}  // namespace holdfast::sim
