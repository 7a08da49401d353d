// Collections that COPY makes in the store instead of in memory, until the store has them.
//
// The copy's key is cold from the start. Its value can be asked for once its entry is handed to the
// store, and comes into memory by itself unless there is a limit on resident memory.
//
// What is left to the store is bounded. A request for more waits in a line until there is room
// (Partition::Admit), with a ticket for its place there:
//
//     COPY ──Join──▶ ticket 7 │ 8 │ 9 ──Stored, Serve──▶ runs
//
// Loop thread of the partition's core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "partition/memory/cold_value.h"

namespace holdfast::engine {

// When a key is renamed, a collection of more than kMovedWhole records isn't built anew but handed
// over. A copy of more than kCopiedWhole records is made in the store, and loaded when it is
// needed. Both wait for room only if they have more than kCopiedWhole records.
inline constexpr uint64_t kMovedWhole = 128;
inline constexpr uint64_t kCopiedWhole = 8192;

class StoreCopies {
 public:
  // Whether the store may be given a collection of this size to copy: what is queued is bounded.
  bool MayAdd(uint64_t bytes) const;
  // The copy of generation `created`, which grows from call to call, is made by entry `entry`.
  void Add(uint64_t created, uint64_t entry, uint64_t bytes);
  // The entry that makes this copy; 0 when it isn't known any more, since it is in the store or on
  // its way there.
  uint64_t EntryOf(uint64_t created) const;
  // The store holds every effect up to this revision.
  void Stored(uint64_t revision);
  void Clear();
  bool empty() const { return copies_.empty(); }

  // ---- The line.
  // Whether a request to copy so many bytes has to wait, since there is no room or others were
  // before it.
  bool MustWait(uint64_t bytes) const { return !MayAdd(bytes) || (!line_.empty() && !serving_); }
  // Takes the last place; returns its ticket. A request that leaves the line keeps it.
  uint64_t Join(uint64_t bytes);
  // Calls `run` with the tickets whose turn it is, one after the other, while there is room.
  void Serve(absl::FunctionRef<void(uint64_t ticket)> run);
  // Whether the store should be written now, instead of when it is due, because a request waits for
  // a copy of the entries up to `applied`. True once for each of them.
  bool TakeFlush(uint64_t applied);

  // Copies that come into memory by themselves take so many bytes then, which count as used.
  void Expect(uint64_t created, uint64_t bytes);
  void Loaded(uint64_t created);
  uint64_t expected_bytes() const { return expected_bytes_; }

  // Values that are wanted and whose entries aren't handed to the store yet.
  void Want(uint64_t entry, ColdValue value) { wanted_.emplace_back(entry, std::move(value)); }
  bool wants_any() const { return !wanted_.empty(); }
  // Takes out those of entries up to `applied`.
  std::vector<ColdValue> TakeWanted(uint64_t applied);
  // Nothing is loaded any more, and nobody waits.
  void ForgetLoads();

 private:
  struct Copy {
    uint64_t created;
    uint64_t entry;
    uint64_t bytes;
  };
  std::deque<Copy> copies_;                           // in order
  uint64_t bytes_ = 0;                                // of all of them
  absl::flat_hash_map<uint64_t, uint64_t> expected_;  // bytes by generation
  uint64_t expected_bytes_ = 0;
  std::vector<std::pair<uint64_t, ColdValue>> wanted_;  // by entry
  struct Ticket {
    uint64_t number;
    uint64_t bytes;
  };
  std::deque<Ticket> line_;
  uint64_t joined_ = 0;  // tickets given so far
  bool serving_ = false;
  uint64_t flushed_ = 0;  // the last entry for which TakeFlush was true
};

}  // namespace holdfast::engine
