// A read of the whole keyspace, or of an index, whose partitions each answer by themselves. It
// sees one moment all the same (partition/README.md#one-moment-in-all-partitions). For that each
// partition gets the request at least twice:
//
//     to mark it    the reply is a MomentMark, and writes that would change the result pause
//     to read it    the command runs, or is answered kMomentPassed if such a write has run since
//
// Nothing is read until all partitions are marked. So if all reads succeed, each partition was as
// it is read at the time when the last mark was set.
#pragma once

#include <cstdint>
#include <string_view>
#include <tuple>

namespace holdfast::engine {

inline constexpr std::string_view kMomentPassed =
    "TRYAGAIN the keys kept changing while they were read; nothing was applied";

// What the request carries. Its fields belong to the protocol, from kProtocolWithOneOrder on.
struct MomentStep {
  // The pause of a first attempt, and the longest that a reader may ask for.
  static constexpr uint32_t kFirstPauseMs = 16;
  static constexpr uint32_t kLongestPauseMs = 512;

  uint64_t reader = 0;    // its name in all attempts; an older reader has a lower one
  uint32_t age_ms = 0;    // the time since its first attempt
  uint32_t pause_ms = 0;  // for how long writes wait for the read, at most
  uint64_t ticket = 0;    // of the partition's mark; 0: the step sets the mark
  static auto Fields(auto& self) {
    return std::tie(self.reader, self.age_ms, self.pause_ms, self.ticket);
  }

  bool marks() const { return ticket == 0; }
};

// The reply to a step that marks, which travels as one positive integer.
struct MomentMark {
  static constexpr int kTicketBits = 62;

  uint64_t ticket = 0;       // stays the same while the result does; not 0
  bool has_latches = false;  // a distributed transaction may yet commit, in spite of the pause

  int64_t ToInteger() const { return static_cast<int64_t>(ticket << 1 | (has_latches ? 1 : 0)); }
  static MomentMark OfInteger(int64_t number) {
    return {static_cast<uint64_t>(number) >> 1, (number & 1) != 0};
  }
};

}  // namespace holdfast::engine
