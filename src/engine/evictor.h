// Eviction beyond the partition that is written: memory is full for the whole process, so keys go
// in the order of what they are worth, wherever they lie, and a write is refused only when no
// partition of any core has one to give.
//
//   write ─▶ partitions whose next victim is worth clearly less, of this core or by a message
//         ─▶ its partition ─▶ the core's other partitions ─▶ a message to each other core
//
// Another core needs a turn to answer. The write doesn't wait for it: it is let through, and this
// core takes nothing more from its clients until the answers are there (CoreState::Overloaded).
//
// A part of the core's state, under its core lock (engine/core_state.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "partition/memory/key_use.h"

namespace holdfast::engine {

class CoreState;
class Partition;
struct Evicted;

// What a core knows of the keys of another one.
class EvictionHelper {
 public:
  // Whether a request to that core is under way. There is one at most.
  bool asked() const { return asked_; }
  void Ask() { asked_ = true; }
  // It had nothing to evict (`exhausted`) when `keys` of its keys were thought to be evictable.
  void Answered(bool exhausted, uint64_t keys);
  // Whether it may have something to evict, now that it is so many: those that it had when it was
  // exhausted still can't be, but what has come since may be.
  bool MayHelp(uint64_t keys) const { return !exhausted_ || keys > exhausted_keys_; }
  // The policy may have changed, and with it what is evictable.
  void Forget() { exhausted_ = false; }

 private:
  bool asked_ = false;
  bool exhausted_ = false;
  uint64_t exhausted_keys_ = 0;
};

class Evictor {
 public:
  explicit Evictor(CoreState* core) : core_(core) {}

  // See PartitionHost.
  bool EvictElsewhere(Partition* asking, size_t max_keys);
  bool EvictLessUsed(Partition* asking, size_t max_keys);
  // Evicts without a write that asks for it: clients' buffers may have grown, and maxmemory may
  // have been lowered. Called by the core's timer, and before commands that no partition runs. True
  // when there is more to do.
  bool Tick();
  // Whether a write finds room in memory. Makes some, if the policy lets it.
  bool MayWrite();
  // A write was let through because of room that other cores are still making.
  bool on_credit() const { return on_credit_; }
  // maxmemory or its policy may have changed.
  void ConfigChanged();

 private:
  // Evicts from all partitions of this core but `except` (may be null), always from the one whose
  // next victim is worth least. Only what goes before keys worth `limit`, if that isn't kNoVictim.
  Evicted EvictHere(const Partition* except, size_t max_keys, int64_t limit = kNoVictim);
  bool GoesFirst(int64_t victim, int64_t limit) const;
  bool AskOthers();
  void Ask(uint32_t number);
  void Answered(uint32_t number, bool exhausted, uint64_t keys);

  CoreState* const core_;
  std::vector<EvictionHelper> helpers_;  // by core; made when first needed
  uint32_t outstanding_ = 0;             // requests under way
  bool on_credit_ = false;
};

}  // namespace holdfast::engine
