#include "partition/leadership.h"

#include "base/check.h"

namespace holdfast::engine {

bool Leadership::MayFollow(State now, State next) {
  switch (next) {
    case State::kFollows:
      return now != State::kFollows;
    case State::kElected:
      return now == State::kFollows;
    case State::kLeads:
      return now == State::kElected;
    case State::kGivesUp:
      return now == State::kLeads;
  }
  return false;
}

void Leadership::Become(State next) {
  CHECK(MayFollow(state_, next));
  state_ = next;
}

void Leadership::Elect(uint64_t term) {
  Become(State::kElected);
  term_ = term;
}

void Leadership::Lead(int64_t now_ms) {
  Become(State::kLeads);
  ++period_;
  since_ms_ = now_ms;
}

void Leadership::Lose() {
  Become(State::kFollows);
  term_ = 0;
}

void Leadership::NoteTransfer(bool transferring) {
  transferring_ = transferring;
  if (leads() && !transferring) ++period_;
}

}  // namespace holdfast::engine
