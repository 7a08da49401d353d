// Splits, merges and renewals at one simulated node: as cluster::Reshaper ends groups and
// engine::Successions bears their heirs, with steps in place of threads. What is ended, dealt out,
// copied and settled at a start is so by the real code. No ancestor is deleted.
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

class Heirs {
 public:
  explicit Heirs(Node* node);

  // At a start, before any store is open.
  Status Settle();
  // Whether its keys are dealt out. They aren't loaded at a start then.
  bool IsBequeathed(uint32_t group) const;

  // By which the node passes requests on. Earlier ones stay.
  const engine::SlotMap& map() const { return maps_.back(); }
  // Takes the heirs into the map where this node knows that their ancestors have ended.
  void Switch();
  // Ends the ancestors, if this node leads them and nothing is in the way.
  void TryToEnd(const data::Succession& succession);

  bool HasWork() const;
  // One birth goes on, if it can.
  void Step(Rng* rng);
  // Whether heirs are going to read this group's store.
  bool NeedStoreOf(uint32_t group) const;

 private:
  struct Birth {
    bool is_dealt = false;
    bool has_switched = false;
    data::End end = {};
    // By heir, until it is born; then it is among `copies` until its store is there.
    std::map<size_t, engine::Partition::Estate> estates = {};
    std::deque<size_t> copies = {};
    bool is_at_work() const { return !estates.empty() || !copies.empty(); }
  };

  std::vector<engine::Partition*> AncestorsOf(const data::Succession& succession) const;
  bool MayDeal(const data::Succession& succession, data::End* end) const;
  void Deal(const data::Succession& succession, Birth* birth);
  void Bear(Birth* birth, size_t heir);
  void Copy(Birth* birth);

  Node* const node_;
  std::map<uint32_t, Birth> births_;  // by the id of the succession
  std::deque<engine::SlotMap> maps_;
};

}  // namespace holdfast::sim
