// The next requests of a pipeline, parsed together. Their keys are fetched into the processor's
// cache together, too: one lookup after the other would spend most of its time waiting for memory.
//
// Loop thread of the client's core.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "data/table.h"
#include "request/command.h"
#include "request/slot_map.h"
#include "resp/request_parser.h"

namespace holdfast::engine {

class Client;
class CoreState;

// Holds views into the input, which must stay where it is.
class LookAhead {
 public:
  struct Parsed {
    Args args;
    size_t bytes;           // that it takes of the input
    const Command* simple;  // its command if it is for DispatchSimple, else null
    // That of a simple request. Of another one it is a guess, and a wrong one only costs time.
    data::HashedKey key;
  };
  // What the requests of one Read take of the input, at most.
  static constexpr size_t kMostBytes = size_t{32} << 10;

  explicit LookAhead(const Client& client) : client_(client) {}

  // Takes the plain requests at the front of `input`, up to a limit. REQUIRES: empty(), and `input`
  // begins with a request of the client, which has authenticated.
  void Read(std::string_view input, const resp::ParserLimits& limits);
  // Fetches those of the remaining requests' keys that this core has, unless that is done.
  // REQUIRES: the lock of that core.
  void Prefetch(const CoreState& core);

  bool empty() const { return next_ == end_; }
  // Valid until the next Read. REQUIRES: !empty().
  const Parsed& front() const { return requests_[next_]; }
  // All of them, front() too.
  std::span<const Parsed> rest() const { return std::span(requests_).subspan(next_, end_ - next_); }
  void Pop() { ++next_; }
  void Clear() { next_ = end_; }

 private:
  static constexpr size_t kMostRequests = 16;
  static constexpr size_t kMostArguments = 8 * kMostRequests;

  // Sets `simple` and `key`. `previous`: the request in front of it, if that is simple.
  void Examine(Parsed* request, const Parsed* previous) const;
  // For requests with the same key, which may be that of a large hash, set or sorted set.
  void PrefetchElements(const CoreState& core, std::span<const Parsed> requests) const;
  void PrefetchReceipts() const;

  const Client& client_;
  size_t next_ = 0;
  size_t end_ = 0;
  uint64_t fetched_cores_ = 0;  // a bit for each, by its number modulo 64
  // Neither is initialized, since that would cost a lone request more than all the rest.
  union {
    std::array<Parsed, kMostRequests> requests_;
  };
  union {
    std::array<std::string_view, kMostArguments> arguments_;
  };
};

// REQUIRES: the request is simple.
inline uint32_t PartitionOf(const SlotMap& map, const LookAhead::Parsed& request) {
  // The table of slots is seldom in the cache.
  return map.is_divided() ? map.OfSlot(request.key.slot).id : map.first().id;
}

}  // namespace holdfast::engine
