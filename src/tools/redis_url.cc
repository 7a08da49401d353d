#include "tools/redis_url.h"

#include "base/numbers.h"
#include "net/address.h"

namespace holdfast::server {
namespace {

int HexDigit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

// With %40 and the like as the characters that they stand for. Other % stay.
std::string Unescaped(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    const int high = text[i] == '%' && i + 2 < text.size() ? HexDigit(text[i + 1]) : -1;
    const int low = high >= 0 ? HexDigit(text[i + 2]) : -1;
    if (low < 0) {
      out += text[i];
    } else {
      out += static_cast<char>(high * 16 + low);
      i += 2;
    }
  }
  return out;
}

}  // namespace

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
  // Passwords may have any character, also unescaped: the last @ is the one.
  if (const size_t at = text.rfind('@');
      at != std::string_view::npos && !(is_socket && text.starts_with('/'))) {
    const std::string_view who = text.substr(0, at);
    const size_t colon = std::min(who.find(':'), who.size());
    url.login.user = Unescaped(who.substr(0, colon));
    if (colon < who.size()) url.login.password = Unescaped(who.substr(colon + 1));
    text.remove_prefix(at + 1);
  }
  if (is_socket) {
    constexpr std::string_view kDatabase = "?db=";
    const size_t end = text.find(kDatabase);
    url.login.address = Unescaped(text.substr(0, end));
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
  const size_t slash = std::min(text.find('/'), text.size());
  if (const std::string_view number = text.substr(std::min(slash + 1, text.size()));
      !number.empty() && !ParseUint64(number, &url.database.emplace())) {
    return Status::InvalidArgument(
        "--copy: what follows the host and a / in the URL is the number of a database");
  }
  std::string address(text.substr(0, slash));
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos || address.ends_with(']')) address += ":6379";
  const Result<net::HostPort> place = net::SplitAddress(address);
  if (!place.ok()) return fault;
  url.login.address = address;
  url.host = place.value().host;
  return url;
}

}  // namespace holdfast::server
