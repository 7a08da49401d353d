// Leaders are spread on trial. If the cluster then runs fewer commands than before, they go back
// and stay there for a while. Clients that ask for less look the same, but the former leaders can
// serve those.
//
//     none ──leaders are spread──▶ on trial ──slower──▶ taken back ──calm, or much later──▶ none
//                                      └─────not slower──▶ none
//
// A value. Each node has one, so that any of them can become the planner. Times are monotonic.
#pragma once

#include <cstdint>
#include <map>

#include "raft/types.h"

namespace holdfast::cluster {

class SpreadTrial {
 public:
  using Leaders = std::map<uint32_t, raft::NodeId>;  // by partition

  struct Sample {
    bool apart = false;  // Plans::apart
    uint64_t rate = 0;   // of all nodes, in commands a second; 0: unknown
    Leaders leaders = {};
    bool is_calm = false;  // the load has gone, and the next one may be of another kind
  };

  // Returns true at the moment at which a trial fails. `trial_ms`: how long one takes.
  bool Note(Sample now, int64_t now_ms, int64_t trial_ms);
  // Where the leaders were before a trial that has failed; empty: they may be spread.
  Leaders taken_back() const { return state_ == State::kTakenBack ? before_.leaders : Leaders(); }
  uint64_t rate_before() const { return before_.rate; }

 private:
  enum class State : uint8_t { kNone, kOnTrial, kTakenBack };

  State state_ = State::kNone;
  int64_t until_ms_ = 0;  // the end of the state
  Sample before_;         // the last one in kNone
};

}  // namespace holdfast::cluster
