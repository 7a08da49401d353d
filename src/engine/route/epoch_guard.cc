#include "engine/route/epoch_guard.h"

namespace holdfast::engine {

EpochGuard::EpochGuard() = default;
EpochGuard::~EpochGuard() = default;

bool EpochGuard::Admit(uint64_t source, uint32_t partition, uint64_t epoch, uint64_t term) {
  Bound& bound = sources_[source][partition];
  if (epoch < bound.epoch) return false;
  if (epoch > bound.epoch) bound = {epoch, term};
  if (term == 0) bound.term = 0;  // for all behind it
  return term != 0 && bound.term == term;
}

std::shared_ptr<char> EpochGuard::NoteHeld(uint64_t source, uint32_t partition) {
  std::shared_ptr<char>& held = sources_[source][partition].held;
  if (held == nullptr) held = std::make_shared<char>();
  return held;
}

bool EpochGuard::HasHeld(uint64_t source, uint32_t partition) const {
  const auto bounds = sources_.find(source);
  if (bounds == sources_.end()) return false;
  const auto bound = bounds->second.find(partition);
  return bound != bounds->second.end() && bound->second.held.use_count() > 1;
}

void EpochGuard::Forget(uint64_t source) { sources_.erase(source); }

void EpochGuard::ForgetPartition(uint32_t partition) {
  for (auto& [source, bounds] : sources_) bounds.erase(partition);
}

}  // namespace holdfast::engine
