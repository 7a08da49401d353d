// Packs the keys of databases in memory into parcels, while they go on changing.
//
//   the walk       each key once, by Table::Scan, whose cursor survives any change
//   rounds         the keys that have changed behind the cursor, again: whenever their names fill
//                  a parcel, and up to three times after the walk
//   last parcel    deletes each key that has changed since it was packed, and has the values that
//   fit
//
// So a receiver that applies any unbroken run of parcels up to the last one has no stale key.
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "data/keyspace.h"
#include "partition/memory/parcel.h"

namespace holdfast::engine {

class KeyCopier {
 public:
  // REQUIRES: the keys of `keyspace` that are in memory only change by nothing but flushes and what
  // NoteChange is told of.
  KeyCopier(const data::Keyspace* keyspace, const ParcelSizes& sizes);

  void NoteChange(uint32_t physical, const data::HashedKey& key);
  // Whether more keys have changed than the last parcel could name. The copy is useless then.
  bool is_overrun() const { return is_overrun_; }

  // Leaves out the keys that the walk hasn't come to.
  void EndWalk();
  // Whether it is worth sending another parcel before the last one.
  bool HasMore() const;
  // These fill in `keys`, `uses` and `intents`. REQUIRES: !is_overrun().
  Parcel PackNext();
  Parcel PackLast(const std::map<data::TxnId, data::WriteSet>& intents);

  // Whether a key was left out so far.
  bool has_left_out() const { return has_left_out_; }

 private:
  using Name = std::pair<uint32_t, std::string>;  // with its physical database
  using Names = absl::flat_hash_set<Name>;

  static size_t BytesOf(const Name& name) { return sizeof name + name.second.size(); }
  // Null: it was flushed.
  const data::Database* FindDatabase(uint32_t physical) const;
  bool IsRoundDue() const;
  void BeginRound();
  // Adds some more keys that aren't among `except`, until the parcel has `full_bytes`.
  // REQUIRES: the walk isn't over, and the parcel has less.
  void Walk(size_t full_bytes, const Names& except, Parcel* parcel);
  // Adds the key as it is now, or else its deletion. False: it exists, but is larger than `room`.
  bool Add(const Name& name, size_t room, Parcel* parcel);
  bool AddValue(const data::Database& database, const data::Object& object, size_t room,
                Parcel* parcel);

  const data::Keyspace* const keyspace_;
  const ParcelSizes sizes_;
  std::vector<uint32_t> unwalked_;  // physical databases; the cursor is in the last one
  uint64_t cursor_ = 0;
  // Keys of which earlier parcels may have an old value: the rest of this round, and the next one.
  std::vector<Name> round_;
  Names changed_;
  size_t changed_bytes_ = 0;
  uint32_t rounds_after_walk_ = 0;
  bool has_packed_ = false;
  bool is_overrun_ = false;
  bool has_left_out_ = false;
};

}  // namespace holdfast::engine
