#include "partition/key_sample.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"

namespace holdfast::engine {

void KeySample::Note(const Request& request, Rng* rng) {
  skipped_ = 1 + static_cast<uint32_t>(rng->Below(2 * kEvery - 1));
  positions_.clear();
  if (!FindKeys(*request.command, request.args, &positions_) || positions_.empty()) return;
  const auto key_at = [&request](int i) { return request.args[static_cast<size_t>(i)]; };
  const uint16_t slot = KeySlot(key_at(positions_.front()));
  over_slots_ += KeySlot(key_at(positions_.back())) != slot ? 1 : 0;
  if (++sampled_ <= kSlotsKept) {
    slots_.push_back(slot);
  } else if (const uint64_t at = rng->Below(sampled_); at < kSlotsKept) {
    slots_[at] = slot;
  }
  NoteKey(key_at(positions_.front()).substr(0, kKeyBytes));
}

void KeySample::NoteKey(std::string_view name) {
  auto it = std::ranges::find(candidates_, name, &Candidate::name);
  if (it == candidates_.end()) {
    it = std::ranges::find(candidates_, 0u, &Candidate::count);
    if (it == candidates_.end()) {
      for (Candidate& candidate : candidates_) --candidate.count;
      return;
    }
    it->name = name;
    it->seen = 0;
  }
  ++it->count;
  ++it->seen;
}

Heat KeySample::Take() {
  // With fewer, chance would make any key a hot one.
  constexpr uint32_t kLeastSeen = 4;
  Heat heat;
  heat.sampled = std::exchange(sampled_, 0);
  if (heat.sampled == 0) return heat;
  heat.over_slots = static_cast<uint32_t>(uint64_t{100} * over_slots_ / heat.sampled);
  std::ranges::sort(slots_);
  size_t most = 0;
  size_t nearest = SIZE_MAX;  // to a half, doubled
  for (auto begin = slots_.begin(); begin != slots_.end();) {
    const auto end = std::upper_bound(begin, slots_.end(), *begin);
    if (const auto count = static_cast<size_t>(end - begin); count > most) {
      most = count;
      heat.hot_slot = *begin;
    }
    const auto before = static_cast<size_t>(begin - slots_.begin());
    const size_t off = std::max(2 * before, slots_.size()) - std::min(2 * before, slots_.size());
    if (off <= nearest) {
      nearest = off;
      heat.middle_slot = *begin;
    }
    begin = end;
  }
  heat.of_hot_slot = most < kLeastSeen ? 0 : static_cast<uint32_t>(100 * most / slots_.size());
  const Candidate& hottest = *std::ranges::max_element(candidates_, {}, &Candidate::seen);
  if (hottest.seen >= kLeastSeen) {
    heat.of_hot_key = static_cast<uint32_t>(uint64_t{100} * hottest.seen / heat.sampled);
  }
  if (heat.of_hot_key > 0) heat.hot_key = hottest.name;
  over_slots_ = 0;
  slots_.clear();
  candidates_ = {};
  return heat;
}

}  // namespace holdfast::engine
