// What this node knows of one history, over all partitions that have some of it, and how it learns
// more from their leaders.
//
//     AskLeaders, WantClosed ──▶ a round: HISTORY CLOSE to each leader ──▶ this log is as far
//                                                                                    │
//                                  `closed` rises, and leaders_newest() is known ◀───┘
//
// All readers of a core share the rounds, of which one is under way at a time. Loop thread of that
// core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "data/history/history.h"
#include "data/history/past_reads.h"
#include "dispatch/internal_client.h"

namespace holdfast::history {

class View {
 public:
  // As of what is final on this node.
  struct Known {
    data::History history;                  // with the highest `begin` of the partitions' tables
    std::vector<data::PastSource> sources;  // without stores; in the order of partitions()
    uint64_t begin = 0;
    uint64_t newest = 0;  // the revision of the last change
    uint64_t closed = 0;  // this node has all changes up to here that there ever will be

    // How far changes can be read. A cursor is the revision of a change, however far revisions are
    // closed.
    uint64_t until() const { return std::min(closed, newest); }
  };

  // `prefix`: of the history, or one that a client has named and this node knows nothing of yet.
  // `wake` is called when there is something new, or BeginRound may have something to do.
  View(engine::Core* core, uint32_t db, std::string prefix, absl::AnyInvocable<void()> wake);

  const std::vector<uint32_t>& partitions() const { return partitions_; }
  // Brings known() up to date, and says what has changed since the last call.
  enum class News { kNone, kOnlyRound, kKnown };
  News Refresh();
  // Null unless all partitions have the history, and it is ready.
  const Known* known() const { return known_.has_value() ? &*known_ : nullptr; }

  // Returns the number of a round that begins after now.
  uint64_t AskLeaders();
  // Has rounds made until known()->closed is that far.
  void WantClosed(uint64_t revision);
  // Begins the next round, if one is wanted and may begin.
  void BeginRound();
  // No reader wants anything any more.
  void ForgetWishes();
  bool is_idle() const { return missing_ == 0 && !pauses_; }

  // Of the last round that all leaders have answered: its number, and what they said. This node has
  // all that they had.
  uint64_t rounds_done() const { return rounds_done_; }
  uint64_t leaders_newest() const { return leaders_newest_; }
  const std::string& leaders_error() const { return leaders_error_; }

 private:
  struct Round {
    uint64_t number = 0;
    uint64_t revision = 0;  // that it closes
    uint64_t newest = 0;
    std::string error;        // for clients
    bool has_failed = false;  // it has to be repeated
  };

  void FindPartitions();
  void Look();
  void TakeReply(uint32_t partition, const resp::Reply& reply);
  // Calls EndPart when this node has the partition's entries up to `index` final, or can't soon.
  void AwaitEntry(uint32_t partition, uint64_t index);
  void EndPart(bool has_failed);

  engine::Core* const core_;
  const std::string prefix_;
  absl::AnyInvocable<void()> wake_;
  engine::InternalClient client_;
  uint32_t map_epoch_ = 0;
  std::vector<uint32_t> partitions_;
  std::vector<const data::RecentChanges*> recents_;  // in the same order
  std::optional<Known> known_;
  uint64_t versions_ = 0;  // of recents_, added up
  bool has_news_ = true;   // of a round

  uint64_t wanted_round_ = 0;
  uint64_t wanted_closed_ = 0;
  Round round_;          // the last one that has begun
  size_t missing_ = 0;   // partitions that it waits for
  bool pauses_ = false;  // behind one that has failed
  uint64_t rounds_done_ = 0;
  uint64_t leaders_newest_ = 0;
  std::string leaders_error_;
  uint64_t closed_by_rounds_ = 0;
};

}  // namespace holdfast::history
