// What is final of a partition's histories on this node: their table, and the changes that the
// store may not have yet, with the last ones that it has. So whoever keeps up reads from memory.
//
// The partition's thread tells it what happens. Any thread may read: a client's core needs all
// partitions for each answer, and a message to each would cost more than the answer. The lock is
// held for a moment, since changes are immutable and only pointers to them are copied.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "base/shared_bytes.h"
#include "data/history/change.h"
#include "data/history/history.h"

namespace holdfast::data {

class Keyspace;

class RecentChanges {
 public:
  // What one entry has changed in one history. No transaction is in two entries of a partition.
  struct Chunk {
    uint64_t index = 0;
    SharedBytes payload;          // that the changes point into
    std::vector<Change> changes;  // at least one
    // Of a child's first one, instead of a payload: its parents' chunks, and what they hold.
    std::vector<std::shared_ptr<const Chunk>> inherited = {};
    size_t inherited_bytes = 0;

    size_t bytes() const {
      return (payload == nullptr ? inherited_bytes : payload->size()) +
             changes.size() * sizeof(Change);
    }
  };
  using Chunks = std::vector<std::shared_ptr<const Chunk>>;

  struct Standing {
    History history;     // with the `begin` of the table
    uint64_t begin = 0;  // with the marks
    uint64_t last = 0;   // the revision of its last change, or `begin`
  };
  // Some of a history's changes.
  struct Found {
    uint64_t stored = 0;  // the changes up to this revision are in the store only
    Chunks chunks;
    bool is_all = true;  // else there are more behind them
  };

  // ---- The partition's thread.
  // Begins anew, with a keyspace that was just loaded from the store.
  void Reset(const Keyspace& keyspace);
  // For a child, behind Reset: the parents' last changes in these slots. So readers that keep up
  // needn't wait for its store. REQUIRES: the parents' stores have all of theirs.
  void Inherit(const std::vector<const RecentChanges*>& parents, const SlotRange& slots);
  // An entry becomes final. Whether it concerns histories.
  bool Take(uint64_t index, const SharedBytes& payload);
  // The store has all entries up to this one. Returns what isn't needed any more.
  Chunks Stored(uint64_t index);
  bool empty() const { return is_empty_; }
  // The last change of each history, by id; see Keyspace::loaded_ends.
  std::map<uint32_t, Stamp> Ends() const;

  // ---- Any thread.
  // Rises with each change.
  uint64_t version() const { return version_.load(); }
  // The history of a key, or of all keys with this prefix.
  std::optional<Standing> Find(uint32_t db, std::string_view name) const;
  // UINT64_MAX when there is no such history any more.
  uint64_t BeginOf(uint32_t id) const;
  // See Standing; 0 without such a history.
  uint64_t LastOf(uint32_t id) const;
  // Up to `most` chunks, from the one with the first change behind `revision` on.
  Found After(uint32_t id, uint64_t revision, size_t most) const;
  // Those that the store may not have.
  Chunks Unstored(uint32_t id) const;
  // See Keyspace::ahead_ms.
  int64_t ahead_ms() const { return ahead_ms_.load(); }
  // Of all histories: what the chunks hold, and how many changes the store may not have.
  size_t bytes() const { return bytes_.load(); }
  size_t unstored_changes() const { return unstored_changes_.load(); }

 private:
  // What is kept of changes that the store has, by all histories together.
  static constexpr size_t kKeptBytes = size_t{1} << 20;

  struct State {
    Standing standing;
    int64_t last_ms = 0;
    uint64_t stored = 0;  // see Found
    std::deque<std::shared_ptr<const Chunk>> chunks;
    size_t unstored = 0;  // how many of the last ones

    void RaiseBegin(uint64_t begin);
  };

  // REQUIRES: mutex_ is held, for these three.
  void SetTable(const HistoryTable& table);
  void SetMarks(const HistoryMarks& marks);
  void Count();

  mutable std::mutex mutex_;
  std::map<uint32_t, State> histories_;  // by id; guarded
  bool is_empty_ = true;
  std::atomic<uint64_t> version_{0};
  std::atomic<int64_t> ahead_ms_{0};
  std::atomic<size_t> bytes_{0};
  std::atomic<size_t> unstored_changes_{0};
};

}  // namespace holdfast::data
