// The search indexes of one database, as its keyspace sees them. search/README.md has the design.
//
//     a key changes ──Touch──▶ its name is pending ──CatchUp──▶ its row is as the key is now
//
// To find the keys of new indexes, one *walk* goes round the database's table. An index joins it
// where it is, and leaves it at that place one lap later.
//
// The same thread as the database.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/database.h"
#include "data/index/definition.h"

namespace holdfast::data {

class Indexes;

// How far the walk of a database has come.
struct WalkPosition {
  uint64_t laps = 0;
  uint64_t cursor = 0;  // of Table::Scan
  uint64_t keys = 0;    // that it has seen in all laps
};

class Index {
 public:
  virtual ~Index() = default;

  // An index covers the keys of this type that have one of the prefixes.
  virtual ObjectType key_type() const = 0;
  virtual const std::vector<std::string>& prefixes() const = 0;
  bool HasPrefixOf(std::string_view name) const;
  bool Covers(const Object& object) const;

  // Does a short step: indexes a pending key, or makes the next few of the walk pending. False:
  // nothing is left but cold keys. Breaks the pins if it changes something.
  bool CatchUp();
  // The number of keys that CatchUp has yet to look at; during a walk, an estimate above 0.
  uint64_t backlog() const;
  // Whether the walk may yet find keys for it.
  bool is_walked() const { return walk_begin_.has_value(); }
  // The keys that the walk has seen since it joined. REQUIRES: is_walked().
  uint64_t CountWalked() const;

  // Whether the index lacks keys because their values aren't in memory.
  virtual bool has_cold_keys() const = 0;
  // Up to `most` of those, after the ones of the last call. None is null. Empty: it has gone
  // through all of them, and the next call begins again.
  virtual std::vector<const Object*> NextColdKeys(size_t most) = 0;

  // Does a short step of work that only makes searches faster, also while the index is pinned.
  // REQUIRES: may_improve().
  virtual void Improve() = 0;
  virtual bool may_improve() const = 0;
  // A command that would give the index a better definition; empty: there is none, or it is too
  // early to look again. `now_ms` is monotonic.
  virtual std::vector<std::string> SuggestCommand(int64_t now_ms) = 0;

  // Whether a search is reading the index, and needs its rows to stay as they are.
  virtual bool is_pinned() const = 0;
  // Makes those searches fail.
  virtual void BreakPins() = 0;
  virtual size_t MemoryBytes() const = 0;
  // Walks all rows and keys, and asserts that they fit together. For tests.
  virtual void CheckInvariants() const = 0;

  IndexDefinition definition;
  // A command has made it, and it has never been complete. One that is built again, as at a start,
  // isn't new: it may have served searches before.
  bool is_new = false;
  bool has_logged_pause = false;  // see IndexUpkeep::IsPaused
  // Its build is over at this node. From then on only writes give it a backlog.
  bool is_built = false;
  // The keys that writers have made pending while it wasn't pinned, less those that have caught up
  // since; and what one of them has taken lately.
  uint64_t owed_keys = 0;
  int64_t ns_per_key = 20'000;
  bool is_far_behind = false;  // it has owed too much for any writer, and hasn't paid it all yet
  // The record key of the last cold value that was asked for.
  std::string awaited_value;
  // The following times are monotonic, and 0 while they don't apply.
  // Since when the index is too far behind for searches.
  int64_t late_since_ms = 0;
  // Since when a request waits for the pins to go, or for the backlog to get below the least that
  // it has seen.
  int64_t awaited_since_ms = 0;
  uint64_t least_awaited_backlog = 0;
  // Until when new searches wait, so that a transaction or other clients get their turn.
  int64_t reserved_until_ms = 0;
  // Until when writers wait along with a search for an older backlog.
  int64_t holds_writers_until_ms = 0;
  // Until when a follower doesn't ask again for cold keys that changed while they were loaded.
  int64_t loads_rest_until_ms = 0;

 protected:
  // Makes a covered key pending, before and after each change of it. Returns true if the key has
  // become pending by this call.
  virtual bool Touch(const Object& object) = 0;
  // The same for covered keys that the walk has found.
  virtual void TakeWalked(std::span<const Object* const> objects) = 0;
  // CatchUp without the walk. False: nothing is to be done before that goes on.
  virtual bool Step() = 0;
  // The keys that are pending, or only partly indexed.
  virtual uint64_t pending() const = 0;
  // What else Step has to do, as a number of keys that would take as long.
  virtual uint64_t put_off() const = 0;
  // See Keyspace::TakeSlots. REQUIRES: the same definition; the keys haven't moved yet.
  virtual void TakeSide(Index* from, size_t side) = 0;
  // Called whenever `definition` has been set. Its words stay the same.
  virtual void OnDefined() = 0;
  // Whether the walk has yet to take its first step for this index.
  bool awaits_walk() const;

 private:
  friend class Indexes;
  bool HasWork() const { return backlog() > 0 || has_cold_keys() || may_improve(); }

  Indexes* owner_ = nullptr;                // dangles once Define has returned the index
  std::optional<WalkPosition> walk_begin_;  // nullopt: it has left the walk
  std::vector<const Object*> walked_;       // within Indexes::Walk
  bool is_listed_ = false;                  // in Indexes::behind_
  size_t counted_bytes_ = 0;
};

class Indexes {
 public:
  explicit Indexes(const Database& database) : database_(database) {}

  // Keeps the indexes whose words are unchanged, makes the others, and returns those that are gone.
  // `by_command`: see Index::is_new.
  std::vector<std::unique_ptr<Index>> Define(const IndexDefinitions& definitions, MakeIndex make,
                                             bool by_command);

  // By its name or an alias; null: there is none.
  Index* Find(std::string_view name) const;
  bool Cover(ObjectType type, std::string_view name) const;
  void Touch(const Object& object);
  void TakeSide(Indexes* from, size_t side);

  // The indexes that a script has used in this way. `script`: the first argument of its request.
  enum class Use : uint8_t { kSearch, kWrite };
  void NoteScript(std::string_view script, Use use, Index* index);
  std::span<Index* const> UsedBy(std::string_view script, Use use) const;

  const std::vector<std::unique_ptr<Index>>& all() const { return all_; }
  // The indexes that may have a backlog, cold keys or something to improve. No other one has.
  const std::vector<Index*>& behind() const { return behind_; }
  // Updates behind() and MemoryBytes() after catching up, and lets another index come first.
  void Recount();
  size_t MemoryBytes() const { return bytes_; }
  // Includes Index::CheckInvariants of each index. For tests.
  void CheckInvariants() const;

 private:
  friend class Index;

  void ForCovering(ObjectType type, std::string_view name,
                   absl::FunctionRef<void(Index*)> visit) const;
  void List(Index* index);
  void JoinWalk(Index* index);
  // Offers the next few keys to all indexes of the walk.
  void Walk();

  const Database& database_;
  std::vector<std::unique_ptr<Index>> all_;
  // The views point into the indexes.
  absl::flat_hash_map<std::string_view, Index*> by_name_;
  absl::flat_hash_map<std::string_view, std::vector<Index*>> by_prefix_;
  absl::flat_hash_map<uint64_t, std::vector<Index*>>
      by_script_;                     // by its hash, with the Use as seed
  std::vector<size_t> prefix_sizes_;  // rising, each once
  std::vector<Index*> behind_;
  size_t bytes_ = 0;
  WalkPosition walk_;
  std::deque<Index*> walked_;  // those with is_walked(), in the order in which they leave
};

}  // namespace holdfast::data
