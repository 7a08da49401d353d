// Which entries a standby's store may take (docs/design.md#a-standby-is-a-learner-that-stays).
// It remembers where the pending job ended at earlier times. A value, without threads or clocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "data/store/persist.h"

namespace holdfast::engine {

class StoreDelay {
 public:
  static constexpr size_t kMaxMarks = 256;

  // All of `pending` was committed before `now_ms`.
  void Mark(const data::PersistJob& pending, int64_t now_ms);
  // Takes out of `pending` what was marked up to `until_ms`, if the store lacks any of it. With
  // `needs_room`, at least what was marked first.
  std::optional<data::PersistJob> Take(data::PersistJob* pending, uint64_t stored_index,
                                       int64_t until_ms, bool needs_room);

 private:
  struct End {
    int64_t ms;
    data::AppliedState at;
    // Later ones would describe entries that a recovery may cut off.
    SharedBytes membership;
    SharedBytes terms;
  };
  std::deque<End> marks_;
};

}  // namespace holdfast::engine
