// The replies of named attempts that have changed nothing, such as reads. They get no note of their
// own. But in `GET a`, `INCR a` the first can't run again once the second is in the log, so a write
// takes the earlier replies of its connection along.
//
// Each attempt names the one before it, so they form chains. The oldest replies make room for new
// ones. If one of these is lost after all, its client gets an error.
//
// A value without I/O.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "request/named_attempt.h"

namespace holdfast::engine {

class IdleReplies {
 public:
  // Of all replies, with what it takes to find them.
  static constexpr size_t kMostBytes = size_t{1} << 20;

  // `note`: the record that the log would get (data::AppendNote).
  void Keep(const NamedAttempt& attempt, std::string_view note);
  // Gives out the notes of the attempts before this one, each once. Those with numbers up to
  // `recalled` stay, since no note may follow their recall.
  void TakeBefore(const NamedAttempt& write, uint64_t recalled,
                  absl::FunctionRef<void(std::string_view note)> take);
  // Frees what has been here since the call before the last one.
  void Age();
  void Clear() {
    Age();
    Age();
  }

 private:
  struct Reply {
    uint64_t origin = 0;
    uint64_t number = 0;
    uint64_t earlier = 0;
    uint32_t offset = 0;
    uint32_t size = 0;  // 0: it was given out
  };
  struct Generation {
    std::string notes;
    std::vector<Reply> replies;
    // Their positions, by origin and number. It is filled when a write asks, so that a load of only
    // reads doesn't pay for it.
    absl::flat_hash_map<std::pair<uint64_t, uint64_t>, size_t> index;
    size_t indexed = 0;

    size_t bytes() const { return notes.size() + 2 * sizeof(Reply) * replies.size(); }
    Reply* Find(uint64_t origin, uint64_t number);
  };

  Generation young_;
  Generation old_;
};

}  // namespace holdfast::engine
