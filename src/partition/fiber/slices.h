// How the replies that are written in slices share a core. One thread at a time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

namespace holdfast::engine {

// A reply is *new* until it has had so much time.
inline constexpr int64_t kFirstSlicesNs = 5'000'000;

// Chooses the reply for the next slice. In equal shares all would be late together, so most slices
// go to the oldest. The others go to the one that has had the least, so that short ones pass long
// ones: every second slice while that is new, and otherwise every fourth.
class SliceOrder {
 public:
  // `took_ns`: what each has had, the oldest first. Returns a position in that.
  // REQUIRES: it isn't empty.
  size_t Next(std::span<const int64_t> took_ns) {
    const auto least = std::ranges::min_element(took_ns);
    const bool is_new = *least < kFirstSlicesNs;
    if (++turn_ % (is_new ? 2 : 4) != 0) return 0;
    // The new ones in their order, for the same reason.
    const auto first_new =
        std::ranges::find_if(took_ns, [](auto ns) { return ns < kFirstSlicesNs; });
    return static_cast<size_t>((is_new ? first_new : least) - took_ns.begin());
  }

 private:
  uint64_t turn_ = 0;
};

// A write takes two or three turns and meets a slice in each, so slices are short. But when other
// work makes the turns long, they get half as much time as that has taken. Times are monotonic.
class SliceLengths {
 public:
  // The end of a slice that begins now, and has been due since `due_ns`.
  int64_t EndOfNext(int64_t due_ns, int64_t now_ns) const {
    const int64_t other_work_ns = now_ns - std::max(due_ns, last_end_ns_);
    return now_ns + std::clamp(other_work_ns / 2, kShortestNs, kLongestNs);
  }
  void NoteEnd(int64_t now_ns) { last_end_ns_ = now_ns; }

 private:
  static constexpr int64_t kShortestNs = 150'000;
  static constexpr int64_t kLongestNs = 2'000'000;

  int64_t last_end_ns_ = 0;
};

}  // namespace holdfast::engine
