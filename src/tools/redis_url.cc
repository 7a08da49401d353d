#include "tools/redis_url.h"

#include "base/numbers.h"
#include "net/address.h"
#include "net/url.h"

namespace holdfast::server {

Result<RedisUrl> ParseRedisUrl(std::string_view text) {
  const Status fault = Status::InvalidArgument(
      "--copy needs the URL of a Redis, as in redis://user:password@host:6379, rediss:// for TLS, "
      "or unix:///run/redis.sock");
  RedisUrl url;
  url.tls = text.starts_with("rediss://");
  if (net::IsSocketPath(text)) {
    url.login.address = text;
    return url;
  }
  const bool is_socket = text.starts_with("unix://");
  if (!url.tls && !is_socket && !text.starts_with("redis://")) return fault;
  text.remove_prefix(text.find("//") + 2);
  // Passwords may have any character, also those that ParseUrl refuses: the last @ is the one.
  if (const size_t at = text.rfind('@');
      at != std::string_view::npos && !(is_socket && text.starts_with('/'))) {
    const std::string_view who = text.substr(0, at);
    const size_t colon = std::min(who.find(':'), who.size());
    url.login.user = net::PercentDecoded(who.substr(0, colon));
    if (colon < who.size()) url.login.password = net::PercentDecoded(who.substr(colon + 1));
    text.remove_prefix(at + 1);
  }
  if (is_socket) {
    constexpr std::string_view kDatabase = "?db=";
    const size_t end = text.find(kDatabase);
    url.login.address = net::PercentDecoded(text.substr(0, end));
    if (!net::IsSocketPath(text) ||
        (end != std::string_view::npos &&
         !ParseUint64(text.substr(end + kDatabase.size()), &url.database.emplace())))
      return fault;
    return url;
  }
  if (text.find('?') != std::string_view::npos) {
    return Status::InvalidArgument(
        "--copy takes no options behind a URL: leave out the ? and what follows it");
  }
  const std::string without_login = "redis://" + std::string(text);
  const std::optional<net::Url> parts = net::ParseUrl(without_login);
  if (!parts.has_value()) return fault;
  if (parts->target.size() > 1 && !ParseUint64(parts->target.substr(1), &url.database.emplace())) {
    return Status::InvalidArgument(
        "--copy: what follows the host and a / in the URL is the number of a database");
  }
  url.login.address = parts->Address(6379);
  if (!net::SplitAddress(url.login.address).ok()) return fault;
  url.host = parts->host;
  return url;
}

}  // namespace holdfast::server
