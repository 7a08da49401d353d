#include "tools/redis_url.h"

#include <doctest/doctest.h>

#include <string>

namespace holdfast::server {
namespace {

RedisUrl Parsed(const std::string& text) {
  const Result<RedisUrl> url = ParseRedisUrl(text);
  REQUIRE_MESSAGE(url.ok(), text);
  return url.value();
}

TEST_CASE("redis url: what is missing is the usual") {
  const RedisUrl url = Parsed("redis://cache.example");
  CHECK(url.login.address == "cache.example:6379");
  CHECK(url.host == "cache.example");
  CHECK(url.login.user.empty());
  CHECK(url.login.password.empty());
  CHECK(!url.tls);
  CHECK(!url.database.has_value());
}

TEST_CASE("redis url: user, password and database") {
  const RedisUrl url = Parsed("rediss://ann:p%40ss:w@rd@[::1]:7000/3");
  CHECK(url.login.address == "[::1]:7000");
  CHECK(url.host == "::1");
  CHECK(url.login.user == "ann");
  CHECK(url.login.password == "p@ss:w@rd");
  CHECK(url.tls);
  CHECK(url.database == 3);
  CHECK(Parsed("redis://ann@host").login.user == "ann");
  CHECK(Parsed("redis://:100%@host/").login.password == "100%");
  CHECK(Parsed("redis://:a/b?c#d^ [\xc3\xa4]@cache_1").login.password == "a/b?c#d^ [\xc3\xa4]");
  CHECK(Parsed("redis://[fe80::1%1]/0").login.address == "[fe80::1%1]:6379");
  CHECK(Parsed("unix://:pw@/run/a%20b.sock?db=2").login.address == "/run/a b.sock");
}

TEST_CASE("redis url: errors don't repeat passwords") {
  for (const std::string text :
       {"", "host:6379", "http://u:secret@host", "redis://u:secret@", "redis://u:secret@host:port",
        "redis://u:secret@host/x", "redis://u:secret@host?db=1", "redis://host?password=secret",
        "redis://u:pass/secret", "redis://host/0#secret", "redis://u:secret@host:0"}) {
    const Result<RedisUrl> url = ParseRedisUrl(text);
    REQUIRE_MESSAGE(!url.ok(), text);
    CHECK(url.status().message().find("secret") == std::string::npos);
  }
}

}  // namespace
}  // namespace holdfast::server
