// Whether a partition leads, and how far it is on its way into leadership or out of it.
//
//                Elect             Lead            GiveUp
//     kFollows ────────▶ kElected ──────▶ kLeads ────────▶ kGivesUp
//         ▲                  │               │                 │
//         └──────────────────┴──── Lose ─────┴─────────────────┘
//
// Raft may hand leadership over in each of these states. It takes no proposals meanwhile.
#pragma once

#include <cstdint>

#include "raft/types.h"

namespace holdfast::engine {

class Leadership {
 public:
  enum class State : uint8_t {
    kFollows,
    kElected,  // raft leads, but memory lacks entries, or has effects that never were
    kLeads,    // memory has every entry, and may run ahead of the log
    kGivesUp,  // memory has seen an aborted transaction: another term has to begin
  };
  static bool MayFollow(State now, State next);

  State state() const { return state_; }
  // Memory may have effects that aren't committed.
  bool leads() const { return state_ >= State::kLeads; }
  // Commands may be executed.
  bool serves() const { return state_ == State::kLeads && !transferring_; }
  bool transferring() const { return transferring_; }
  bool gives_up() const { return state_ == State::kGivesUp; }
  // Leadership is on its way to another node, or has to be sent there.
  bool leaves() const { return transferring_ || gives_up(); }
  // In which it was elected; 0: it follows.
  uint64_t term() const { return term_; }
  // Numbers the times for which it serves without interruption; 0: it doesn't.
  uint64_t period() const { return serves() ? period_ : 0; }
  // When it last began to lead; monotonic.
  int64_t since_ms() const { return since_ms_; }
  // Whether raft's news end the term in which it was elected.
  bool EndsWith(const raft::Standing& standing) const {
    return state_ != State::kFollows && (!standing.ready || standing.term != term_);
  }

  // ---- REQUIRES: MayFollow.
  void Elect(uint64_t term);
  void Lead(int64_t now_ms);
  void GiveUp() { Become(State::kGivesUp); }
  void Lose();

  // With all news of raft. Those of a leader that doesn't hand over begin a new period: a transfer
  // may have come to nothing.
  void NoteTransfer(bool transferring);

 private:
  void Become(State next);

  State state_ = State::kFollows;
  bool transferring_ = false;
  uint64_t term_ = 0;
  uint64_t period_ = 0;
  int64_t since_ms_ = 0;
};

}  // namespace holdfast::engine
