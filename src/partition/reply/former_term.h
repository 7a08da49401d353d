// What becomes of the requests of this node's own clients when it steps down before their gates
// open (docs/design.md#a-deposed-leader-reads-its-own-log).
//
// Each such request has a *point*: the end of its effects in the log, or for a read the next bytes
// that the log gets. What becomes final of a term is a prefix of it, so one point decides them all:
//
//     Mark ──▶ Begin ──▶ a later term is final ──▶ up to the final point: the reply leaves
//               │                └───────────────▶ behind it: undone, and may run again
//               └──▶ cluster-retry-timeout, or a snapshot ──▶ lost: a write is in doubt
//
// A read stands if bytes that were proposed after it are final: no later leader can have committed
// anything before they existed.
//
// A connection's points rise, and its gates open in their order. So no reply of a connection stands
// behind a request that is undone in the same partition.
//
// These rules hold, and are checked:
// - No request of a former term waits while the partition leads.
// - Nothing of a term is final behind a part of it that is aborted.
//
// A part of its partition, on that one's thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/shared_bytes.h"
#include "partition/reply/gate.h"
#include "partition/reply/touched_keys.h"
#include "partition/stats.h"
#include "raft/types.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class FormerTerm {
 public:
  FormerTerm(Partition* partition, PartitionHost* host, TouchedKeys* touched)
      : partition_(partition), host_(host), touched_(touched) {}

  // ---- While the partition leads.
  // Whether another node could take its place. NoteMembers finds that out.
  bool is_possible() const { return is_possible_; }
  void NoteMembers();
  // Gives its point to the gate of a request that has just run, and has the gate wait for the
  // client's earlier ones. Replies leave in order, so that delays none.
  void Mark(uint64_t client, LogPoint point, uint64_t commit_index, Gate* gate) {
    gate->point = point;
    if (gate->index != point.index) {
      gate->index = std::max(gate->index, touched_->Find(HashOfClient(client), commit_index));
    }
    if (gate->round != 0) latest_.round = gate->round;
    const bool is_noted = client == last_client_ && gate->index == last_index_;
    if (gate->index != 0 && !is_noted) NoteLastGate(client, gate->index);
  }

  // ---- When it steps down.
  // `term`: in which it has led.
  void Begin(uint64_t term);
  uint64_t term() const { return term_; }
  // Whether some core has yet to hear of that (Forwarding::OnStepDown). The node names no leader
  // until then, or a connection's later request could overtake one that is undone.
  bool is_unheard() const { return unheard_ > 0; }
  void NoteHeard() { --unheard_; }
  // Takes the waiter of a closed gate. `may_keep_memory`: another leader may get the keys of
  // databases in memory, so that a missing entry proves nothing.
  void Take(GateQueue::Item item, bool may_keep_memory);

  // ---- Afterwards.
  bool is_open() const { return !waiting_.empty(); }
  size_t waiting() const { return waiting_.size() + unheard_; }
  // An entry is final as far as `payload` goes; see ApplyQueue::FinalPayload.
  void Hear(const raft::Entry& entry, const SharedBytes& payload);
  // Whether a final entry of this term shows that all of the former one were heard.
  bool EndsBefore(uint64_t term) const { return term > term_; }
  // Decides all requests. REQUIRES: all final entries of the term were heard.
  void Close();
  // The log can't tell, for this reason.
  void GiveUp(LostWrite why);
  void Tick(int64_t now_ms);

 private:
  static uint64_t HashOfClient(uint64_t client) { return client * 0x9e3779b97f4a7c15; }
  void NoteLastGate(uint64_t client, uint64_t index);
  void Count(const GateWaiter& waiter, LostWrite what);

  Partition* const partition_;
  PartitionHost* const host_;
  TouchedKeys* const touched_;  // has the clients' last gates beside the keys'

  bool is_possible_ = false;
  Gate latest_;  // opens with the last of the gates that have points
  // What was last put into `touched_`.
  uint64_t last_client_ = 0;
  uint64_t last_index_ = 0;

  uint32_t unheard_ = 0;  // how many times it has stepped down, without all cores knowing
  uint64_t term_ = 0;
  int64_t began_ms_ = 0;
  LogPoint final_;
  bool is_cut_off_ = false;  // a part of the term is aborted, and all behind it
  std::vector<GateQueue::Item> waiting_;
};

}  // namespace holdfast::engine
