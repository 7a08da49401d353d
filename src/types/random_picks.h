// HRANDFIELD, SRANDMEMBER, ZRANDMEMBER and SPOP: a number of a collection's elements, at random.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "partition/context.h"
#include "partition/partition.h"

namespace holdfast::commands {

// A negative count means so many elements that may come several times, any other one different
// ones.
inline uint64_t PicksOf(int64_t count, uint64_t size) {
  return count < 0 ? -static_cast<uint64_t>(count)
                   : std::min<uint64_t>(static_cast<uint64_t>(count), size);
}

// A few of many are looked up one by one; else all elements are noted first, since a small
// collection can only be read from its front.
inline bool AreFew(uint64_t picks, uint64_t size) { return picks < size / 3; }

// For ExecContext::NeedsTime.
inline uint64_t WorkOfPicks(int64_t count, uint64_t size) {
  const uint64_t picks = PicksOf(count, size);
  return AreFew(picks, size) ? picks : std::max(picks, size);
}

inline std::string_view NameOf(const std::string& member) { return member; }
template <typename Value>
std::string_view NameOf(const std::pair<std::string_view, Value>& element) {
  return element.first;
}

// Calls `take(element)` PicksOf(count, size) times, or less often when the reply gets too long.
// `any()` returns one of the elements, `each(visit)` calls visit(element) for all of them.
template <typename Element, typename Any, typename Each, typename Take>
void PickRandom(engine::ExecContext& ctx, int64_t count, uint64_t size, const Any& any,
                const Each& each, const Take& take) {
  Rng* rng = ctx.partition().rng();
  const uint64_t picks = PicksOf(count, size);
  const bool repeats = count < 0;
  std::vector<Element> all;
  absl::flat_hash_set<std::string> taken;
  if (!AreFew(picks, size)) {
    all.reserve(size);
    each([&](Element element) {
      ctx.GiveWay();
      all.push_back(std::move(element));
    });
  }
  for (uint64_t i = 0; i < picks && !(repeats && ctx.ReplyTooLong()); ++i) {
    ctx.GiveWay();
    if (all.empty()) {
      Element element = any();
      while (!repeats && picks > 1 && !taken.emplace(NameOf(element)).second) element = any();
      take(element);
    } else if (repeats) {
      take(all[rng->Below(size)]);
    } else {
      // All of them come in their order.
      if (picks < size) std::swap(all[i], all[i + rng->Below(size - i)]);
      take(all[i]);
    }
  }
}

}  // namespace holdfast::commands
