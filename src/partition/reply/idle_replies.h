// The replies of named attempts that have changed nothing, such as reads. They get no note of their
// own. But in `GET a`, `INCR a` the first can't run again once the second is in the log, so a write
// takes the earlier replies of its connection along.
//
// Each attempt names the one before it, so they form chains. The oldest replies make room for new
// ones. A write whose chain is too long or has a hole waits until its origin has the replies.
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

  // What one write takes along at most.
  static constexpr size_t kMostTakenBytes = size_t{16} << 10;

  // `note`: the record that the log would get (data::AppendNote).
  void Keep(const NamedAttempt& attempt, std::string_view note);
  // Nothing of a database in memory may reach the disk, so this reply isn't kept.
  void NoteReadInMemory(const NamedAttempt& attempt);
  // The attempt has taken the earlier replies along, and has a note itself unless it `saw_memory`.
  void NoteWrite(const NamedAttempt& attempt, bool saw_memory);
  // Whether the log can answer all attempts before this one once it has run. A write to a database
  // in memory needs none for those that saw one: it is lost with them, or in doubt as well.
  bool HasAllBefore(const NamedAttempt& write, uint64_t recalled, bool is_for_memory);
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
    uint64_t earlier = 0;  // 0: nothing before it is needed
    uint32_t offset = 0;
    uint16_t size = 0;  // 0: there is nothing to give out
    bool saw_memory = false;
  };
  struct Generation {
    std::string notes;
    std::vector<Reply> replies;
    // Their positions, by origin and number. It is filled only when a chain's links aren't
    // neighbours.
    absl::flat_hash_map<std::pair<uint64_t, uint64_t>, size_t> index;
    size_t indexed = 0;

    size_t bytes() const { return notes.size() + 2 * sizeof(Reply) * replies.size(); }
    bool Has(const Reply* reply) const;
    Reply* Find(uint64_t origin, uint64_t number);
  };

  void Add(Reply reply, std::string_view note);
  // Null: it isn't here. `later`: null, or the reply that names it, which is mostly the next one.
  Reply* Find(uint64_t origin, uint64_t number, Reply* later);
  std::string_view NoteOf(const Reply& reply) const;

  Generation young_;
  Generation old_;
};

}  // namespace holdfast::engine
