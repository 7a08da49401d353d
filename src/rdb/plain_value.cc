#include "rdb/plain_value.h"

#include "base/check.h"
#include "data/objects/lock_holders.h"
#include "data/store/record.h"

namespace holdfast::data {
namespace {

// What is held with a session has no lease: it is deleted when the session ends.
int64_t EndOf(uint64_t lease_ms, int64_t now_ms) {
  return lease_ms == 0 ? 0 : now_ms + static_cast<int64_t>(lease_ms);
}

}  // namespace

uint32_t LossesOf(const Meta& meta) {
  uint32_t losses = 0;
  if (IsLock(meta.type)) losses |= kLosesLocks;
  if (meta.type == ObjectType::kSession) losses |= kLosesSessions;
  if (meta.type == ObjectType::kSequence) losses |= kLosesSequences;
  if (meta.fence != 0) losses |= kLosesFences;
  return losses;
}

std::string NamesOfLosses(uint32_t losses) {
  std::string names;
  for (const char* name :
       {"locks", "sessions", "sequences", "fences", "ONCE receipts", "IDMP state"}) {
    if ((losses & 1) != 0) names.append(names.empty() ? "" : ", ").append(name);
    losses >>= 1;
  }
  return names;
}

PlainValue ToPlainValue(const Meta& meta, std::string_view value, int64_t now_ms) {
  if (meta.type == ObjectType::kSequence) {
    SequenceValue sequence;
    CHECK(DecodeSequence(value, &sequence));
    int64_t last;
    if (__builtin_sub_overflow(sequence.next, sequence.increment, &last)) last = sequence.next;
    return {std::to_string(last), meta.expire_at_ms > 0 ? meta.expire_at_ms : 0};
  }
  LockValue lock;
  CHECK(DecodeLock(value, &lock));
  return {std::string(lock.owner), EndOf(lock.lease_ms, now_ms)};
}

PlainValue HolderToPlainValue(std::string_view element, std::string_view value, int64_t now_ms) {
  LockHolder holder;
  CHECK(DecodeHolder(element, value, &holder));
  return {std::string(holder.owner), EndOf(holder.lease_ms, now_ms)};
}

}  // namespace holdfast::data
