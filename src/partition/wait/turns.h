// Turns at a partition's fiber, for requests that need other partitions as well.
//
// Such a request is only called when the fiber is free, and comes for the partition a moment later.
// It could find the next long run there each time, so the partition is kept free for one that has
// come too late. The same goes for a script that reaches over from another partition.
//
// A turn may go on while its request waits for other partitions, or a distributed transaction for
// its next step. That holds up everybody here, so it needs *credit*: twice the time of the
// partition's last long run, from its end. So a partition with long scripts outwaits one with short
// scripts, and never the other way round.
//
// Requests that need the same partitions can give way to each other for ever while nothing runs. So
// one whose turn has grown to the longest is *overdue*, and takes the partition whenever it is
// free.
//
// Only the thread that holds the partition's core lock.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <memory>
#include <utility>

#include "partition/wait/wait_queue.h"

namespace holdfast::engine {

// Times are monotonic.
class Turns {
 public:
  // The end of the turn for which the partition is kept free; 0: it isn't.
  int64_t kept_until_ns() const { return kept_until_ns_; }
  // Whether the turn is this request's. Its client's other requests would overtake queued ones.
  bool IsKeptFor(const Origin& origin) const {
    if (whose_ == Whose::kSteps) return origin.is_step;
    return whose_ == Whose::kRequest && origin.is_multi_partition &&
           expected_ == ClientOf(origin.place);
  }
  bool IsOverdue(const Origin& origin) const;
  void EndTurn() { kept_until_ns_ = 0; }
  // Ends the turn if its time is over. Returns whether it goes on. `has_latch_of_turn`: there is a
  // latch that was granted before kept_until_ns().
  bool GoesOn(int64_t now_ns, bool has_latch_of_turn);
  // Notes the end of a run that was suspended.
  void NoteLongRun(int64_t began_ns, int64_t now_ns);

  // Whether the request has been called, and hasn't got its partitions since.
  bool WasCalled(const ReplyAddress& place) const { return called_.contains(ClientOf(place)); }
  // Notes that a queued request has been called. `is_late`: it was called before, by any of its
  // partitions. `is_free`: nothing is suspended.
  void NoteCalled(const ReplyAddress& place, int64_t now_ns, bool is_late, bool is_free);
  // The request is queued. Its last call isn't forgotten while the result lives, however long the
  // runs in front of it take.
  [[nodiscard]] std::shared_ptr<char> PinCall(const ReplyAddress& place);
  // The request waits for the fiber of another partition while `waits` lives. If this one is kept
  // for it, the turn lasts for so long, or until the credit ends.
  void NoteWaitsElsewhere(const Origin& origin, std::weak_ptr<char> waits);
  // The request waits for a partition that is kept for another one, which may want this one next.
  void GiveWay(const Origin& origin);
  // The request has got all its partitions: its client's next one has not come late yet.
  void NoteCame(const Origin& origin);

  // A step of a distributed transaction has run after waiting for the fiber. If its latch wouldn't
  // outlast a few such waits, steps get a short turn, which goes on while a latch of that time
  // lasts. REQUIRES: nothing is suspended.
  void NoteStep(int64_t now_ns);

  // A script of another partition waits until this one is free.
  void WantForScript() { script_wants_ = true; }
  // Notes that nothing is suspended any more. A script that wants the partition gets the turn.
  void NoteFree(int64_t now_ns);
  // A request over several partitions has got this one.
  void EndScriptTurn() { kept_until_ns_ = for_script_ns_ = 0; }

 private:
  using ClientName = std::pair<uint32_t, uint64_t>;  // core and id
  static ClientName ClientOf(const ReplyAddress& place) { return {place.core, place.client}; }
  enum class Whose : uint8_t { kRequest, kSteps, kScript };

  void BeginTurn(Whose whose, int64_t until_ns);

  // When a request was called, and for how long the partition was kept free for it then. One that
  // is called again has come too late, and gets more time.
  struct Call {
    int64_t at_ns = 0;
    int64_t kept_ns = 0;
    std::weak_ptr<char> pin = {};
  };
  absl::flat_hash_map<ClientName, Call> called_;
  bool script_wants_ = false;
  int64_t for_script_ns_ = 0;  // the same for scripts of other partitions
  int64_t kept_until_ns_ = 0;
  Whose whose_ = Whose::kScript;
  ClientName expected_;                  // with Whose::kRequest
  std::weak_ptr<char> waits_elsewhere_;  // the same; see NoteWaitsElsewhere
  int64_t last_run_ns_ = 0;
  int64_t credit_until_ns_ = 0;
};

}  // namespace holdfast::engine
