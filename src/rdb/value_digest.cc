#include "rdb/value_digest.h"

#include "base/check.h"
#include "base/hash.h"

namespace holdfast::data {

uint64_t DigestOf(const DumpedValue& dumped) {
  uint64_t sum = Hash64(dumped.value, static_cast<uint64_t>(dumped.type)) + dumped.fence;
  // Items of a list have their places as names, so a sum does for all types.
  const Status read = ForEachChange(dumped.elements.bytes(), [&sum](const ElementChange& change) {
    const auto at_ms = static_cast<uint64_t>(change.expire_at_ms.value_or(0));
    sum += Hash64(change.value, Hash64(change.element, at_ms));
    return Status::Ok();
  });
  CHECK(read.ok());
  return sum;
}

}  // namespace holdfast::data
