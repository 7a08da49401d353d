// The search indexes of one database, as its keyspace sees them. search/README.md has the design.
//
//     a key changes ──Touch──▶ its name is pending ──CatchUp──▶ its row is as the key is now
//
// The same thread as the database.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/database.h"
#include "data/index/definition.h"

namespace holdfast::data {

class Index {
 public:
  virtual ~Index() = default;

  // An index covers the keys of this type that have one of the prefixes.
  virtual ObjectType key_type() const = 0;
  virtual const std::vector<std::string>& prefixes() const = 0;
  bool Covers(const Object& object) const;

  // Makes a covered key pending, before and after each change of it. Returns true if the key has
  // become pending by this call.
  virtual bool Touch(const Object& object) = 0;
  // Indexes a pending key, or makes the next few of a build pending. False: nothing is left but
  // cold keys. Breaks the pins if it changes something.
  virtual bool CatchUp() = 0;
  // The number of keys that CatchUp has yet to look at; during a build, an estimate above 0.
  virtual uint64_t backlog() const = 0;
  // Up to `most` keys that the index lacks because their values aren't in memory. None is null.
  virtual std::vector<const Object*> ColdKeys(size_t most) const = 0;
  // Whether a search is reading the index, and needs its rows to stay as they are.
  virtual bool is_pinned() const = 0;
  // Makes those searches fail.
  virtual void BreakPins() = 0;
  // See Keyspace::TakeSlots. REQUIRES: the same definition; the keys haven't moved yet.
  virtual void TakeSide(Index* from, size_t side) = 0;
  virtual size_t MemoryBytes() const = 0;
  // Walks all rows and keys, and asserts that they fit together. For tests.
  virtual void CheckInvariants() const = 0;

  IndexDefinition definition;
  // A command has made it, and it has never been complete. One that is built again, as at a start,
  // isn't new: it may have served searches before.
  bool is_new = false;
  bool has_logged_pause = false;  // see IndexUpkeep::IsPaused
  // The keys that became pending since the last upkeep, while it wasn't pinned.
  uint64_t recent_keys = 0;
  // The following times are monotonic, and 0 while they don't apply.
  // Since when the index is too far behind for searches.
  int64_t late_since_ms = 0;
  // Since when a request waits for the pins to go, or for the index to catch up.
  int64_t awaited_since_ms = 0;
  // Until when new searches wait, so that a transaction or other clients get their turn.
  int64_t reserved_until_ms = 0;

 private:
  friend class Indexes;
  bool is_listed_ = false;  // in Indexes::behind_
  size_t counted_bytes_ = 0;
};

class Indexes {
 public:
  // Keeps the indexes whose words are unchanged, makes the others, and returns those that are gone.
  // `by_command`: see Index::is_new.
  std::vector<std::unique_ptr<Index>> Define(const Database& database,
                                             const IndexDefinitions& definitions, MakeIndex make,
                                             bool by_command);

  // By its name or an alias; null: there is none.
  Index* Find(std::string_view name) const;
  bool Cover(ObjectType type, std::string_view name) const;
  void Touch(const Object& object);
  void TakeSide(Indexes* from, size_t side);

  // The indexes that a script has searched. `script`: the first argument of its request.
  void NoteScript(std::string_view script, Index* index);
  std::span<Index* const> SearchedBy(std::string_view script) const;

  // The indexes that may have a backlog or cold keys. No other one has any.
  const std::vector<Index*>& behind() const { return behind_; }
  // Updates behind() and MemoryBytes() after catching up, and lets another index come first.
  void Recount();
  size_t MemoryBytes() const { return bytes_; }
  // Includes Index::CheckInvariants of each index. For tests.
  void CheckInvariants() const;

 private:
  void ForCovering(ObjectType type, std::string_view name,
                   absl::FunctionRef<void(Index*)> visit) const;
  void List(Index* index);

  std::vector<std::unique_ptr<Index>> all_;
  // The views point into the indexes.
  absl::flat_hash_map<std::string_view, Index*> by_name_;
  absl::flat_hash_map<std::string_view, std::vector<Index*>> by_prefix_;
  absl::flat_hash_map<uint64_t, std::vector<Index*>> by_script_;  // by its hash
  std::vector<size_t> prefix_sizes_;                              // rising, each once
  std::vector<Index*> behind_;
  size_t bytes_ = 0;
};

}  // namespace holdfast::data
