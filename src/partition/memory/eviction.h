// Which of a partition's keys go when memory is above maxmemory. Their deletions are effects.
// engine/evictor.h compares partitions. No key on disk goes while any partition of the node has one
// in a database in memory that may.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "data/objects/object.h"
#include "partition/exec_result.h"
#include "partition/memory/key_use.h"
#include "partition/memory/victim_index.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class Eviction {
 public:
  Eviction(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  bool OverMaxmemory() const;
  // Evicts keys to make room for a write, here first and then elsewhere. False when there are none.
  bool EnsureMemory();
  // Evicts by the policy until memory is not above maxmemory, at most `max_keys` keys.
  Evicted Evict(size_t max_keys);
  // How many keys the policy may take now; none of a partition that another node leads.
  size_t EvictableKeys() const;
  // What the key that goes next is worth (partition/memory/key_use.h), as of the last eviction or
  // look.
  int64_t next_victim() const { return next_victim_; }
  void LookForVictim();
  VictimsInMemory InMemory() const;
  void NoteNewKey(uint32_t logical, const data::Object& object) {
    if (!indexes_.empty()) AddToIndex(logical, object);
  }

  // ---- Copies of partitions that other nodes lead (cluster/follower_eviction.h).
  // How many keys on disk maxmemory-policy would take, whichever node leads.
  size_t VictimsOnDisk() const { return CountVictims(/*in_memory=*/false); }
  // Evicts keys on disk that take about so many bytes, for a follower. Bounded work; returns how
  // many keys.
  size_t EvictForFollower(uint64_t bytes);
  // The leaders of this node's other copies make room, too. So this partition gives keys on disk
  // only while it has more than `bytes`, and refuses no write. 0: they don't.
  void KeepShare(uint64_t bytes) { share_bytes_ = bytes; }
  bool has_share() const { return share_bytes_ != 0; }

 private:
  bool MayEvictNow() const;
  // Whether keys in memory are next, and not those on disk.
  bool TakesFromMemory() const;
  bool HasOnlyItsShare() const;
  size_t CountVictims(bool in_memory) const;
  bool MakeRoom();
  bool EvictOne(bool in_memory);
  // The key that goes next of all databases in memory, or of all on disk; nullptr without one.
  // Notes what it is worth.
  data::Object* FindVictim(bool in_memory, uint32_t* logical);
  // One victim by the policy among a few samples of database `logical`; nullptr when there is none.
  // A smaller score is a better victim.
  data::Object* Candidate(uint32_t logical, int64_t* score);
  // The index of a database where `count` of `among` keys may be evicted; null: they are easy to
  // find without one.
  VictimIndex* IndexOf(uint32_t logical, size_t count, size_t among);
  VictimIndex::Victims VictimsOf(uint32_t logical) const;
  void AddToIndex(uint32_t logical, const data::Object& object);

  Partition* const partition_;
  PartitionHost* const host_;
  int64_t next_victim_ = kNoVictim;
  uint64_t share_bytes_ = 0;
  std::map<uint32_t, VictimIndex> indexes_;  // by logical database
};

}  // namespace holdfast::engine
