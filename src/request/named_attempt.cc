#include "request/named_attempt.h"

#include "base/bytes.h"
#include "base/hash.h"

namespace holdfast::engine {

std::string DigestOfReplies(std::span<const std::string> replies) {
  uint64_t hash = 0;
  for (const std::string& reply : replies) hash = Hash64(reply, hash);
  std::string digest;
  AppendFixed64(&digest, hash | 1);  // RetryState takes 0 for none
  return digest;
}

}  // namespace holdfast::engine
