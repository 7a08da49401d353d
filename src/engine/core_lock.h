// A core lock gives one thread the state of other cores (engine/core_state.h), so that it can run a
// request on the partitions of all of them atomically.
//
//     core 0   ──turn── CoreLock{1,2} ──the request── ~CoreLock ──turn goes on──
//     core 1   ──turn──┐                                       ┌─turn: what EndTurns has left
//     core 2   (waits) ┘     only core 0 uses their state      └─turn
//
// The threads of the locked cores wait for as long as the request takes. Requests of one turn that
// need the same cores share one lock, unless it is contended (Core::LockCores). The lock on a
// single core ends after the client's requests (Core::TryLockCore). To prevent deadlocks, cores are
// locked in the order of their numbers, and a core that holds a lock can't be locked itself.
//
// Loop thread of the locking core only.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <span>

namespace holdfast::engine {

class Core;

class CoreLock {
 public:
  // Locks `cores`: numbers in rising order, without duplicates; `home` may be among them. Another
  // thread may lock `home` and change its state before this returns. REQUIRES: called in a turn of
  // `home`.
  CoreLock(Core* home, std::span<const uint32_t> cores);
  // Takes over one other core, whose turn lock the caller has acquired.
  CoreLock(Core* home, uint32_t core);
  ~CoreLock();
  bool Has(std::span<const uint32_t> cores) const;
  // Whether another thread waits for one of the locked cores.
  bool contended() const;
  // Does now, at the end of the locking core's turn, what it can of the ends of the locked cores'
  // turns, so that their threads needn't wake up for it. If the lock ends earlier, they do it.
  void EndTurns();
  CoreLock(const CoreLock&) = delete;
  CoreLock& operator=(const CoreLock&) = delete;

 private:
  void Begin();

  Core* const home_;
  absl::InlinedVector<uint32_t, 8> cores_;  // without home_
};

}  // namespace holdfast::engine
