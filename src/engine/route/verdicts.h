// What became of this core's named attempts whose replies are lost
// (docs/design.md#a-forwarded-write-leaves-a-note).
//
//     Lose ──▶ recalled, while its term lasts ──▶ closed ──▶ its note answers it
//       │                                           ├──▶ it has none, and may be sent again
//       └──── cluster-retry-timeout ────────────────┴──▶ the log can't tell: it may have run
//
// An attempt is *closed* once its home's log can get no further note of it: a later term, a seal or
// its recall is final. Only then does a missing note prove anything. A note answers no earlier
// either, or its client could hear of a commit that the leader holds back for a backup
// (partition/partition_cut.cc).
//
// A node with a copy of the home reads its own log. It asks the leader if it has no copy, or if its
// log has a gap or takes long.
//
// A write that is overdue stays here until it is closed, since it may still take effect. The next
// write of its connection waits for that (Forwarding::IsInDoubt).
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "base/status.h"
#include "engine/route/routed.h"
#include "partition/stats.h"
#include "request/named_attempt.h"

namespace holdfast::engine {

class RouterHost;

// How a lost attempt ends.
struct Verdict {
  std::optional<PeerReply> reply;    // from its note
  Attempted how = Attempted::kLost;  // without one
};

class Verdicts {
 public:
  // Between two copies of a recall on one link.
  static constexpr int64_t kRecallAgainMs = 50;
  // How long only this node's own log is waited for.
  static constexpr int64_t kAskAfterMs = 100;
  // Between two questions for the commit index of a home.
  static constexpr int64_t kProbeMs = 1000;
  static constexpr size_t kMostProbes = 16;

  explicit Verdicts(RouterHost* host) : host_(host) {}

  // ---- Attempts. Their numbers are those of the router's requests.
  // Names the attempt that is about to be encoded for this link, if it can have a name. Its request
  // has its id and home already, and no longer its origin after Encoded. False: the attempt has to
  // wait for the next leader, since it would go to a deposed one without a name.
  [[nodiscard]] bool Name(Routed* routed, uint64_t link);
  static void Encoded(Routed* routed) { routed->request.origin = 0; }
  // The attempt has ended without the help of the log.
  void Forget(uint64_t number) {
    if (!notes_.empty()) notes_.erase(number);
  }
  // Its reply won't come. REQUIRES: it is named.
  void Lose(const Routed& routed);
  // Whether a lost attempt is closed or overdue.
  bool IsDue(const Routed& routed) const;
  // Ends a lost attempt, which went by `link`. `if_unknown`: how a read has ended for which the log
  // has nothing.
  Verdict Take(Routed* routed, uint64_t link, Attempted if_unknown);

  // This node has led the partition in that term, and its own clients' writes aren't decided.
  void NoteStepDown(uint32_t partition, uint64_t term);
  // Whether a write that nobody waits for any more may still take effect.
  bool HasDoubts();

  // ---- What happens around them. `next_number`: above those of all attempts that have left.
  // `is_open`: whether the attempt with this number may still need its note.
  void OnLogNews(const LogNews& news, uint64_t next_number,
                 absl::FunctionRef<bool(uint64_t number)> is_open);
  // Not ok: the answer is malformed.
  Status OnAnswer(const NotesAnswer& answer, uint64_t next_number);
  // Sends the recalls that are due. A leader that isn't ready for one drops it, and so does a link
  // that breaks.
  void Recall();
  // No attempt is waited for any more.
  void Drain() { draining_ = true; }

 private:
  struct Kept {
    data::NoteKind kind = data::NoteKind::kReplies;
    std::string replies;  // as in data::Note
  };
  // What a missing note of a closed attempt means.
  struct Closing {
    LostWrite without_note = LostWrite::kNotApplied;
    bool is_recalled = false;
  };
  struct Lost {
    uint64_t term = 0;
    bool asks = false;     // see NamedAttempt
    bool may_ask = false;  // the leader has its note
    bool may_reach_memory = false;
    int64_t noticed_ms = 0;
    bool is_overdue = false;  // its request is answered
    std::optional<Kept> told_note = {};
    std::optional<Closing> told = {};  // by the leader that was asked
  };
  // The attempts from this number on have left after that entry was committed.
  struct Probe {
    uint64_t number = 0;
    uint64_t index = 0;
  };
  struct Home {
    std::map<uint64_t, Lost> lost;  // by number
    // The link that has taken the recall of them all; 0: this node's own partition has.
    std::optional<uint64_t> recalled_by;
    int64_t recalled_ms = 0;

    // ---- From this node's own log.
    uint64_t open_term = 0;  // see LogNews, for both
    uint64_t final_term = 0;
    uint64_t former_term = 0;  // see NoteStepDown; 0: it is decided
    // The highest numbers that are recalled, that may have changed keys in memory which still
    // exist, and whose notes may have been in a gap.
    uint64_t recalled = 0;
    uint64_t in_memory = 0;
    uint64_t before_gap = 0;

    // ---- From the leader.
    std::deque<Probe> probes;  // the oldest first
    int64_t probe_at_ms = 0;
  };

  // By this node's own log, and by whichever source knows more. Nullopt: the attempt isn't closed.
  static std::optional<Closing> OwnClosingOf(const Home& home, uint64_t number);
  static std::optional<Closing> ClosingOf(const Home& home, uint64_t number);
  static uint64_t CommittedBefore(const Home& home, uint64_t number);
  // Whether the leader should be asked for the attempt's note.
  bool WantsAnswer(const Home& home, uint64_t number) const;
  void DropClosedOverdue(uint32_t partition, Home* home);
  void AskForCommitIndex(uint32_t partition, uint64_t link);
  engine::Recall RecallOf(uint32_t partition, const Home& home) const;

  RouterHost* const host_;
  // By partition. None is ever erased, since attempts may outlive their group in the node's map.
  std::map<uint32_t, Home> homes_;
  absl::flat_hash_map<uint64_t, Kept> notes_;  // by number; of open attempts only
  size_t lost_ = 0;                            // in all homes
  bool draining_ = false;
};

}  // namespace holdfast::engine
