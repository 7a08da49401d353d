// The recent notes of origins that have no copy of the partition, and so have to ask for them. Each
// copy keeps them in memory, since any of them may be the next leader.
//
// An answer says how far back these notes are complete, so that a missing one proves something.
//
// A value without I/O. Times are monotonic.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "raft/types.h"
#include "request/named_attempt.h"

namespace holdfast::engine {

class KeptNotes {
 public:
  static constexpr size_t kMostBytes = size_t{4} << 20;
  static constexpr int64_t kKeptMs = 30'000;
  static constexpr size_t kMostOrigins = 16 * 1024;

  // Whether it knows from which entry on it gets all notes.
  bool has_begun() const { return complete_after_.has_value(); }
  void Begin(const raft::LogPosition& after) { complete_after_ = after; }
  // `index`: the entry that has the note, which a leader adds before that is final.
  void Add(const data::Note& note, uint64_t index, int64_t now_ms);
  // Takes back the notes of entries behind this one.
  void ForgetAfter(uint64_t index);
  void Tick(int64_t now_ms);
  // Fills in the notes of the attempts that `answer` names, and what is known of missing ones.
  void Tell(NotesAnswer* answer) const;

 private:
  struct Kept {
    uint64_t index = 0;
    int64_t since_ms = 0;
    uint64_t origin = 0;
    uint64_t number = 0;
    data::NoteKind kind = data::NoteKind::kReplies;
    std::string record;

    size_t bytes() const { return sizeof(Kept) + record.size(); }
  };

  void DropOldest();

  std::optional<raft::LogPosition> complete_after_;
  std::deque<Kept> notes_;  // in the order of the log
  size_t bytes_ = 0;
  std::map<uint64_t, uint64_t> dropped_;  // the highest number of a dropped note, by origin
};

}  // namespace holdfast::engine
