// Callers that wait until a follower's copy is *current*: it has everything that was committed
// before they asked.
//
//     Add ──▶ its round ──Confirm──▶ the index that the leader named ──TakeServable──▶ current
//
// The leader confirms the round after the call. So it led at that time, and every write that was
// acknowledged before is in the log up to the index that it names. A state that contains all of
// that shows a read those writes (docs/design.md#reads-are-linearizable).
//
// A copy may wait for its disk, or need a snapshot. Then its callers are *late*, and ask the
// leader.
//
// A value without I/O. Times are monotonic.
#pragma once

#include <absl/functional/any_invocable.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

namespace holdfast::engine {

// How long a caller waits for the copy.
enum class Patience : uint8_t { kBrief, kLong };

class FollowerReads {
 public:
  using Then = absl::AnyInvocable<void(bool is_current)>;

  static constexpr size_t kMaxReads = 65536;
  // From the confirmation of its round on, for each patience.
  static constexpr int64_t kBriefLagMs = 4;
  static constexpr int64_t kMostLagMs = 500;
  // A brief caller waits so long for the confirmation, which a broken link may have lost.
  static constexpr int64_t kBriefRoundMs = 250;

  bool empty() const { return waiting_.empty(); }
  bool full() const { return waiting_.size() >= kMaxReads; }

  // REQUIRES: `round` is not smaller than those before, and larger than every confirmed one.
  void Add(uint64_t round, Patience patience, int64_t now_ms, Then then);
  // Callers of `round` and of those before wait for nothing but a state that ends at `index` or
  // behind it.
  void Confirm(uint64_t round, uint64_t index, int64_t now_ms);
  // The next one for which a state with all entries up to `applied` is current; null: there is
  // none.
  Then TakeServable(uint64_t applied);
  std::vector<Then> TakeAll();
  // Takes out those of this patience that are late.
  std::vector<Then> TakeLate(Patience patience, int64_t now_ms);
  // Whether a state with all entries up to `applied` still lacks what late ones had waited for.
  bool Lags(Patience patience, uint64_t applied) const {
    return applied < missed_[static_cast<size_t>(patience)];
  }

 private:
  struct Waiting {
    uint64_t round = 0;
    Patience patience = Patience::kLong;
    int64_t late_ms = 0;
    Then then;
    std::optional<uint64_t> index = {};
  };

  std::deque<Waiting> waiting_;       // in the order of arrival
  std::array<uint64_t, 2> missed_{};  // by patience: the index that the last late one waited for
};

}  // namespace holdfast::engine
