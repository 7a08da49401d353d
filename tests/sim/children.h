// Splits, merges and renewals at one simulated node: as cluster::Reshaper seals groups and
// engine::Repartitions starts their children, with steps in place of threads. The real code seals,
// deals out, copies, and recovers after a restart. No parent is deleted.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "base/rng.h"
#include "base/status.h"
#include "data/split/repartition.h"
#include "partition/partition.h"
#include "request/slot_map.h"

namespace holdfast::sim {

class Node;

class Children {
 public:
  explicit Children(Node* node);

  // At a start, before any store is open.
  Status Recover();
  // Whether its keys are dealt out. They aren't loaded at a start then.
  bool IsHandedOff(uint32_t group) const;

  // By which the node passes requests on. Earlier ones stay.
  const engine::SlotMap& map() const { return maps_.back(); }
  // Takes the children into the map where this node knows that their parents are sealed.
  void Switch();
  // Ends the parents, if this node leads them and nothing is in the way.
  void TryToSeal(const data::Repartition& repartition);

  bool HasWork() const;
  // One child's start goes on, if it can.
  void Step(Rng* rng);
  // Whether children are going to read this group's store.
  bool NeedStoreOf(uint32_t group) const;

 private:
  struct ChildStart {
    bool is_dealt = false;
    bool has_switched = false;
    data::SealRecord seal = {};
    // By child, until it has started; then it is among `copies` until its store is there.
    std::map<size_t, engine::Partition::ParentState> parent_states = {};
    std::deque<size_t> copies = {};
    bool is_at_work() const { return !parent_states.empty() || !copies.empty(); }
  };

  std::vector<engine::Partition*> ParentsOf(const data::Repartition& repartition) const;
  bool MayDeal(const data::Repartition& repartition, data::SealRecord* seal) const;
  void Deal(const data::Repartition& repartition, ChildStart* start);
  void StartChildren(ChildStart* start, size_t child);
  void Copy(ChildStart* start);

  Node* const node_;
  std::map<uint32_t, ChildStart> starts_;  // by the id of the repartition
  std::deque<engine::SlotMap> maps_;
};

}  // namespace holdfast::sim
