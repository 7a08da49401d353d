// Which of a partition's keys go when memory is above maxmemory. Their deletions are effects.
// engine/evictor.h compares partitions.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "data/object.h"
#include "partition/exec_result.h"
#include "partition/key_use.h"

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
  // What the key that goes next is worth (partition/key_use.h), as of the last eviction or look.
  int64_t next_victim() const { return next_victim_; }
  void LookForVictim();

 private:
  bool EvictOne();
  // The key of all databases that goes next; nullptr without one. Notes what it is worth.
  data::Object* FindVictim(uint32_t* logical);
  // One victim by the policy among a few samples of database `logical`; nullptr when there is none.
  // A smaller score is a better victim.
  data::Object* Candidate(uint32_t logical, int64_t* score);

  Partition* const partition_;
  PartitionHost* const host_;
  int64_t next_victim_ = kNoVictim;
};

}  // namespace holdfast::engine
