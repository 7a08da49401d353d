// Several cores in the hands of one thread, so that it can run a request on the partitions of all
// of them at one moment.
//
//     core 0   ──turn── Visit{1,2} ───runs the request─── ~Visit ──turn goes on──
//     core 1   ──turn──┐                                 ┌─turn: opens gates, see Propose
//     core 2   (waits) ┘  nobody else touches these      └─turn
//
// The cores' threads wait for as long as the request takes. What one core asks of the same others
// in a turn is one visit, as long as these don't mind (Core::LockCores); a visit to a single core
// ends with the client's requests (Core::TryLockCore). Cores are taken in the order of their
// numbers, so that visitors can't wait for each other in a circle; for the same reason the visiting
// core lets nobody in until the visit ends. A visitor has only what a core lends
// (engine/core_state.h).
//
// Loop thread of the visiting core only.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <span>

namespace holdfast::engine {

class Core;

class CoreLock {
 public:
  // `cores`: their numbers, in rising order, each once; `home` may be among them. REQUIRES: in a
  // turn of `home`, where everything that lives there may change meanwhile.
  CoreLock(Core* home, std::span<const uint32_t> cores);
  // Of another core, whose turn lock the caller has taken.
  CoreLock(Core* home, uint32_t core);
  ~CoreLock();
  bool Has(std::span<const uint32_t> cores) const;
  // Whether one of the cores' threads waits for the end.
  bool contended() const;
  // The visitor's turn ends: what it has changed goes to the log now, and not only when the cores'
  // threads have been woken. A visit that ended earlier leaves that to them.
  void Propose();
  CoreLock(const CoreLock&) = delete;
  CoreLock& operator=(const CoreLock&) = delete;

 private:
  void Begin();

  Core* const home_;
  absl::InlinedVector<uint32_t, 8> cores_;  // without the home
};

}  // namespace holdfast::engine
