// Which of a partition's keys go when memory is above maxmemory. Their deletions are effects.
// engine/evictor.h compares partitions. No key goes while any partition of the node has one of an
// earlier EvictionRank that may.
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

namespace holdfast::data {
class Keyspace;
}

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
  // An estimate of the memory of the keys that the policies may take, whichever node leads.
  uint64_t EvictableBytes() const;
  // What the key that goes next is worth (partition/memory/key_use.h), as of the last eviction or
  // look.
  int64_t next_victim() const { return next_victim_; }
  void LookForVictim();
  // Whichever node leads.
  VictimKind VictimsOf(EvictionRank rank) const;
  // Of any rank, whether it is their turn or not.
  bool HasVictimsOnDisk() const {
    return CountVictims(EvictionRank::kCache) > 0 || CountVictims(EvictionRank::kOther) > 0;
  }
  // The rank whose keys go next at this node.
  EvictionRank NextRank() const;
  void NoteNewKey(uint32_t logical, const data::Object& object) {
    if (!indexes_.empty()) AddToIndex(logical, object);
  }

  // ---- Copies of partitions that other nodes lead (cluster/follower_eviction.h).
  // How many keys on disk are next in turn, whichever node leads.
  size_t VictimsOnDisk() const { return CountVictims(NextRankOnDisk()); }
  // The memory that is shared out evenly among partitions: that of the durable caches while their
  // keys are next, and otherwise all.
  uint64_t ComparedBytes() const;
  // Evicts keys on disk that take about so many bytes, for a follower. Bounded work; returns how
  // many keys.
  size_t EvictForFollower(uint64_t bytes);
  // The leaders of this node's other copies make room, too. So this partition gives keys on disk
  // only while ComparedBytes is above `bytes`, and refuses no write. 0: they don't.
  void KeepShare(uint64_t bytes) { share_bytes_ = bytes; }
  bool has_share() const { return share_bytes_ != 0; }

 private:
  // That of the partition, or at a follower that of its ArrivedKeys.
  data::Keyspace& KeyspaceOf(EvictionRank rank) const;
  bool IsOf(EvictionRank rank, const data::Keyspace& keyspace, uint32_t logical) const;
  bool MayEvictNow(EvictionRank rank) const;
  bool HasVictimsAtNode(EvictionRank rank) const;
  EvictionRank NextRankOnDisk() const;
  bool HasOnlyItsShare(EvictionRank rank) const;
  size_t CountVictims(EvictionRank rank) const;
  bool MakeRoom();
  bool EvictOne(EvictionRank rank);
  // The key that goes next of all databases of a rank; nullptr without one. Notes what it is worth.
  data::Object* FindVictim(EvictionRank rank, uint32_t* logical);
  // One victim by the policy among a few samples of database `logical`; nullptr when there is none.
  // A smaller score is a better victim.
  data::Object* Candidate(EvictionRank rank, uint32_t logical, int64_t* score);
  // The index of a database where `count` of `among` keys may be evicted; null: they are easy to
  // find without one.
  VictimIndex* IndexOf(uint32_t logical, size_t count, size_t among);
  VictimIndex::Victims ViewOf(EvictionRank rank, uint32_t logical) const;
  void AddToIndex(uint32_t logical, const data::Object& object);

  Partition* const partition_;
  PartitionHost* const host_;
  int64_t next_victim_ = kNoVictim;
  uint64_t share_bytes_ = 0;
  std::map<uint32_t, VictimIndex> indexes_;  // by logical database
};

}  // namespace holdfast::engine
