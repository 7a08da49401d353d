// What Redis lacks, in a form that it has. A lock becomes a string with its owner, which ends with
// the lease, as those do that are made by SET … NX PX; a session likewise; a sequence the last
// number that it gave out, so that INCR goes on from there. Fencing tokens stay behind. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "data/objects/object.h"

namespace holdfast::data {

// Whether Redis has such a type.
constexpr bool RedisHas(ObjectType type) {
  return type != ObjectType::kSequence && !HasLease(type);
}

// What a copy in this form loses, as bits.
enum Loss : uint32_t {
  kLosesLocks = 1,
  kLosesSessions = 2,
  kLosesSequences = 4,
  kLosesFences = 8,
  kLosesReceipts = 16,
  kLosesRequests = 32,  // of XADD … IDMP
};
uint32_t LossesOf(const Meta& meta);
// Such as "locks, fences".
std::string NamesOfLosses(uint32_t losses);

struct PlainValue {
  std::string text;
  int64_t expire_at_ms = 0;  // 0: never
};
// `value`: as in the meta record. REQUIRES: !RedisHas(meta.type), and it isn't a shared lock.
PlainValue ToPlainValue(const Meta& meta, std::string_view value, int64_t now_ms);
// One holder of a shared lock, by its element's value.
PlainValue HolderToPlainValue(std::string_view element, std::string_view value, int64_t now_ms);

}  // namespace holdfast::data
