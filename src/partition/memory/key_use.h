// What Object::accessed means: when a key was used last, or, with an LFU policy, how often.
//
//   LRU: units of 100 ms of the monotonic clock; it wraps after 13 years, and the distance to now
//        doesn't care.
//   LFU: minutes of the monotonic clock << 8 | a counter of 8 bits. Each use raises the counter by
//        one with a probability that falls as it grows (lfu-log-factor), and it loses one for each
//        lfu-decay-time that passes, as in Redis.
//
// After a change between the two kinds of policy, old values are read as the other kind until their
// keys are used again. Pure functions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>

#include "base/rng.h"
#include "config/config.h"

namespace holdfast::engine {

[[nodiscard]] inline bool IsLfu(MaxmemoryPolicy policy) {
  return policy == MaxmemoryPolicy::kAllkeysLfu || policy == MaxmemoryPolicy::kVolatileLfu;
}

[[nodiscard]] inline bool OnlyVolatile(MaxmemoryPolicy policy) {
  return policy == MaxmemoryPolicy::kVolatileLru || policy == MaxmemoryPolicy::kVolatileLfu ||
         policy == MaxmemoryPolicy::kVolatileTtl || policy == MaxmemoryPolicy::kVolatileRandom;
}

// What the databases of a rank have for eviction. Each value is enough for the policies that those
// before it are enough for.
enum class VictimKind : uint8_t { kNone, kWithoutExpiry, kWithExpiry };

[[nodiscard]] inline bool MayTake(MaxmemoryPolicy policy, VictimKind victims) {
  if (victims == VictimKind::kNone || policy == MaxmemoryPolicy::kNoEviction) return false;
  return victims == VictimKind::kWithExpiry || !OnlyVolatile(policy);
}

[[nodiscard]] inline uint32_t LruClockAt(int64_t monotonic_ns) {
  return static_cast<uint32_t>(monotonic_ns / 100'000'000);
}

// The counter of a new key: above 0, so that it isn't the first to go before it can be used.
inline constexpr uint8_t kLfuInitial = 5;

[[nodiscard]] inline uint32_t LfuAccess(uint8_t counter, int64_t monotonic_ns) {
  return static_cast<uint32_t>(monotonic_ns / 60'000'000'000) << 8 | counter;
}

// The counter as of now.
[[nodiscard]] inline uint8_t LfuCounter(uint32_t accessed, int64_t monotonic_ns,
                                        const Config& config) {
  const uint32_t counter = accessed & 0xff;
  if (config.lfu_decay_time_min == 0) return static_cast<uint8_t>(counter);
  const uint32_t now = LfuAccess(0, monotonic_ns) >> 8;
  const uint32_t minutes = (now - (accessed >> 8)) & 0xffffff;
  const auto lost = static_cast<uint64_t>(minutes / config.lfu_decay_time_min);
  return static_cast<uint8_t>(counter - std::min<uint64_t>(counter, lost));
}

// `accessed` after one more use.
[[nodiscard]] inline uint32_t LfuTouched(uint32_t accessed, int64_t monotonic_ns,
                                         const Config& config, Rng* rng) {
  uint8_t counter = LfuCounter(accessed, monotonic_ns, config);
  const uint64_t above = counter > kLfuInitial ? counter - kLfuInitial : 0U;
  if (counter < 255 && rng->Chance(1, above * static_cast<uint64_t>(config.lfu_log_factor) + 1)) {
    ++counter;
  }
  return LfuAccess(counter, monotonic_ns);
}

// `accessed` of another node, whose clock said `theirs_ns` when this one's says `ours_ns`.
[[nodiscard]] inline uint32_t UseByOwnClock(uint32_t accessed, int64_t theirs_ns, int64_t ours_ns,
                                            bool is_lfu, const Config& config) {
  if (is_lfu) return LfuAccess(LfuCounter(accessed, theirs_ns, config), ours_ns);
  return LruClockAt(ours_ns) - (LruClockAt(theirs_ns) - accessed);
}

// What a partition's next victim is worth, for a comparison with those of others: when it was used
// last, how often, or when it expires, as the policy counts. The least goes first.
inline constexpr int64_t kNoVictim = std::numeric_limits<int64_t>::max();

// Whether `theirs` is worth clearly less than `ours`: less than half as much, counted from now.
// What is nearly the same is so by chance, and a key of another core costs a message.
[[nodiscard]] inline bool GoesFirst(int64_t theirs, int64_t ours, MaxmemoryPolicy policy,
                                    int64_t wall_ms, int64_t monotonic_ns) {
  if (theirs >= ours || ours == kNoVictim) return theirs < ours;
  constexpr int64_t kLeastMs = 1000;
  switch (policy) {
    case MaxmemoryPolicy::kAllkeysLru:
    case MaxmemoryPolicy::kVolatileLru: {
      const auto now = static_cast<int64_t>(LruClockAt(monotonic_ns));
      return now - theirs > 2 * (now - ours) + kLeastMs / 100;
    }
    case MaxmemoryPolicy::kAllkeysLfu:
    case MaxmemoryPolicy::kVolatileLfu:
      return 2 * theirs + 1 < ours;
    case MaxmemoryPolicy::kVolatileTtl:
      return 2 * (theirs - wall_ms) + kLeastMs < ours - wall_ms;
    default:
      return false;
  }
}

}  // namespace holdfast::engine
