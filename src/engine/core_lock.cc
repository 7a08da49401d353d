#include "engine/core_lock.h"

#include <algorithm>
#include <iterator>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {

CoreLock::CoreLock(Core* home, std::span<const uint32_t> cores) : home_(home) {
  CHECK(std::is_sorted(cores.begin(), cores.end()));
  std::copy_if(cores.begin(), cores.end(), std::back_inserter(cores_),
               [home](uint32_t core) { return core != home->number(); });
  Engine& engine = home->engine();
  size_t taken = 0;
  while (taken < cores_.size() && engine.core(cores_[taken]).loop().turn_lock().TryLock()) ++taken;
  if (taken < cores_.size() && cores_[taken] < home->number()) {
    // Held: the home's turn lock, and those of the first `taken` cores. The next one has a lower
    // number than the home, so its holder may be waiting for the home: all locks are given up, and
    // taken in rising order. What lives at home may change until its lock is back.
    for (size_t i = 0; i < taken; ++i) engine.core(cores_[i]).loop().turn_lock().Unlock();
    home->loop().turn_lock().Unlock();
    taken = 0;
    while (taken < cores_.size() && cores_[taken] < home->number()) {
      engine.core(cores_[taken++]).loop().turn_lock().Lock();
    }
    home->loop().turn_lock().Lock();
  }
  // All that are left have higher numbers than any that is held: no circle of waiting is possible.
  while (taken < cores_.size()) engine.core(cores_[taken++]).loop().turn_lock().Lock();
  Begin();
}

CoreLock::CoreLock(Core* home, uint32_t core) : home_(home), cores_(1, core) { Begin(); }

void CoreLock::Begin() {
  home_->loop().BeginNoBreaks();
  for (const uint32_t number : cores_) home_->engine().core(number).BeginCoreLock(home_);
}

bool CoreLock::Has(std::span<const uint32_t> cores) const {
  return std::all_of(cores.begin(), cores.end(), [this](uint32_t core) {
    return core == home_->number() || std::binary_search(cores_.begin(), cores_.end(), core);
  });
}

bool CoreLock::contended() const {
  return std::any_of(cores_.begin(), cores_.end(), [this](uint32_t core) {
    return home_->engine().core(core).loop().turn_lock().wanted();
  });
}

void CoreLock::EndTurns() {
  for (const uint32_t number : cores_) home_->engine().core(number).EndTurnUnderCoreLock();
}

CoreLock::~CoreLock() {
  Engine& engine = home_->engine();
  for (const uint32_t number : cores_) {
    Core& core = engine.core(number);
    const bool has_work = core.EndCoreLock();
    core.loop().turn_lock().Unlock();
    // That core's thread may run from here on: `has_work` was read while the lock was held.
    if (has_work) home_->WakeLater(number);
  }
  home_->loop().EndNoBreaks();
}

}  // namespace holdfast::engine
