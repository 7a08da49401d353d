// A request that a client may send again (ONCE): what names it, so that it runs once. The client's
// core makes it of the request as it came; it travels with the request, and the partition keeps the
// reply under that name (partition/reply/receipts.h).
//
// Plain data and pure functions: any thread.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string_view>

#include "base/hash.h"
#include "request/command.h"

namespace holdfast::engine {

struct Once {
  // The first key's slot(u16 BE), and hashes of the id, the keys and their databases.
  std::array<char, 16> name{};
  uint64_t digest = 0;  // of the commands with all arguments, and of the user
  int64_t keep_ms = 0;  // for how long the reply is kept; > 0
  // The time, on this node's monotonic clock, from which the receipt of a lost attempt may have
  // ended. A missing receipt proves nothing after it. 0: no attempt was lost.
  int64_t provable_until_ms = 0;
  bool operator==(const Once&) const = default;

  std::string_view Name() const { return {name.data(), name.size()}; }
};

// Of the first key: where the reply is kept.
inline uint16_t SlotOf(const Once& once) {
  return static_cast<uint16_t>(static_cast<uint8_t>(once.name[0]) << 8 |
                               static_cast<uint8_t>(once.name[1]));
}

// How long the reply is kept unless the client says otherwise.
inline constexpr int64_t kKeepOnceMs = int64_t{10} * 60 * 1000;
// A year: longer than anything that sends a request again.
inline constexpr int64_t kMaxKeepOnceMs = int64_t{366} * 24 * 3600 * 1000;

// What stands in front of the command: ONCE id [PX milliseconds].
struct OncePrefix {
  std::string_view id;
  int64_t keep_ms = kKeepOnceMs;
  size_t arguments = 0;  // how many it takes, with the word ONCE
};
// Empty, or the error. REQUIRES: there are two arguments at least.
[[nodiscard]] std::string_view ParseOnce(Args args, OncePrefix* prefix);

// Whether ONCE may stand in front of the command: it runs on the partition of its keys.
[[nodiscard]] bool MayRunOnce(const Command& command);

// Names what the client sends: one command, or those of a transaction. EVAL and EVALSHA of one
// script are the same command.
class OnceNamer {
 public:
  // `user`: who sends it, and nobody else gets the answer. Empty: not counted, as in release 0.2.0.
  explicit OnceNamer(const OncePrefix& prefix, std::string_view user = {});
  // The next command, with the positions of its keys (FindKeys). REQUIRES: the arity fits.
  void Add(const Request& request, std::span<const int> keys);
  // What Add does for each key. The name depends on nothing else of a command.
  void AddKey(std::string_view key, uint32_t db);
  // False when no command has a key.
  [[nodiscard]] bool Finish(Once* once) const;

 private:
  const int64_t keep_ms_;
  const std::string_view user_;
  std::array<uint64_t, 2> name_;  // two hashes of the same
  uint64_t digest_ = 0;
  uint32_t slot_ = kSlots;  // of the first key
};

// The digest without the user.
uint64_t DigestOf(std::span<const Request> requests);

}  // namespace holdfast::engine
