// redis://user:password@host:6379/0, as hosted services name their servers. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "redis/server_client.h"

namespace holdfast::server {

struct RedisUrl {
  redis::ServerLogin login;
  std::string host;  // without brackets
  bool tls = false;  // rediss://
  std::optional<uint64_t> database;
};

// What may be missing: the user, the password, the port (6379) and the database. A name without a
// password is the user's. %40 and the like stand for characters. The error doesn't repeat the URL,
// which has a password. A Unix socket is unix://user:password@/path?db=0, or only its path.
Result<RedisUrl> ParseRedisUrl(std::string_view text);

}  // namespace holdfast::server
