// The recent notes of a partition's log, for origins that ask for them: they have no copy of the
// partition, or theirs lags. Each copy keeps them in memory, since any of them may be the next
// leader.
//
// An answer says how far back these notes are complete, so that a missing one proves something.
//
// A value without I/O. Times are monotonic.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "raft/types.h"
#include "request/named_attempt.h"

namespace holdfast::engine {

class KeptNotes {
 public:
  static constexpr size_t kMostOrigins = 16 * 1024;

  KeptNotes(size_t most_bytes, int64_t kept_ms) : most_bytes_(most_bytes), kept_ms_(kept_ms) {}

  // Whether it knows from which entry on it gets all notes.
  bool has_begun() const { return complete_after_.has_value(); }
  void Begin(const raft::LogPosition& after) { complete_after_ = after; }
  // `index`: the entry that has the note, which a leader adds before that is final.
  void Add(const data::Note& note, uint64_t index);
  // Takes back the notes of entries behind this one.
  void ForgetAfter(uint64_t index);
  // It has yet to begin then.
  void Clear();
  void Tick(int64_t now_ms);
  // Appends the notes of the attempts that `answer` names, and adds what is known of missing ones.
  // REQUIRES: its notes have their header.
  void Tell(NotesAnswer* answer) const;

 private:
  // Each forwarded write passes here at each copy, so notes are only appended to a buffer.
  struct Block {
    struct Entry {
      uint64_t index = 0;
      size_t begin = 0;  // of its notes
    };
    std::string records;
    std::vector<Entry> entries;
    absl::flat_hash_map<uint64_t, uint64_t> highest;  // the number of a note, by origin
    int64_t closed_ms = 0;                            // 0: it takes further notes

    size_t bytes() const { return records.size() + entries.size() * sizeof(Entry); }
  };

  void DropOldest();

  const size_t most_bytes_;
  const int64_t kept_ms_;
  std::optional<raft::LogPosition> complete_after_;
  std::deque<Block> blocks_;  // in the order of the log; none is empty
  size_t bytes_ = 0;
  absl::flat_hash_map<uint64_t, uint64_t> dropped_;  // as Block::highest
};

}  // namespace holdfast::engine
