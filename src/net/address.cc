#include "net/address.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>

#include <algorithm>
#include <cstring>

#include "base/check.h"
#include "base/numbers.h"

namespace holdfast::net {

uint16_t Address::port() const {
  // At the same place in both families.
  return ntohs(reinterpret_cast<const sockaddr_in*>(&storage)->sin_port);
}

void Address::set_port(uint16_t port) {
  CHECK(family() == AF_INET || family() == AF_INET6);
  reinterpret_cast<sockaddr_in*>(&storage)->sin_port = htons(port);
}

Result<Address> ParseHost(const std::string& host) {
  Address address;
  auto* v4 = reinterpret_cast<sockaddr_in*>(&address.storage);
  const Status malformed = Status::InvalidArgument("'" + host + "' is not an IPv4 or IPv6 address");
  // The calls below would see only what stands before it.
  if (host.empty() || host.find('\0') != std::string::npos) return malformed;
  // Not getaddrinfo: it takes "1.2.3" for an address.
  if (inet_pton(AF_INET, host.c_str(), &v4->sin_addr) == 1) {
    v4->sin_family = AF_INET;
    address.size = sizeof *v4;
    return address;
  }
  addrinfo hints{};
  hints.ai_family = AF_INET6;
  hints.ai_flags = AI_NUMERICHOST;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  // Knows interface names ("fe80::1%eth0"). Numeric only, so this asks no name server and doesn't
  // block.
  if (getaddrinfo(host.c_str(), nullptr, &hints, &found) != 0) return malformed;
  std::memcpy(&address.storage, found->ai_addr, found->ai_addrlen);
  address.size = found->ai_addrlen;
  freeaddrinfo(found);
  return address;
}

Result<Address> ParseSocketPath(const std::string& path) {
  Address address;
  auto* local = reinterpret_cast<sockaddr_un*>(&address.storage);
  if (path.size() >= sizeof local->sun_path) {
    return Status::InvalidArgument(path + " is too long: a socket's path has at most " +
                                   std::to_string(sizeof local->sun_path - 1) + " bytes");
  }
  local->sun_family = AF_UNIX;
  path.copy(local->sun_path, path.size());
  address.size = sizeof *local;
  return address;
}

bool IsHostName(std::string_view host) {
  constexpr size_t kMaxNameBytes = 253;
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); };
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const bool plain = std::all_of(host.begin(), host.end(), [&](char c) {
    return is_letter(c) || is_digit(c) || c == '-' || c == '_' || c == '.';
  });
  if (!plain || host.size() > kMaxNameBytes || host.find("..") != std::string_view::npos ||
      host.starts_with('.') || host.starts_with('-')) {
    return false;
  }
  if (host.ends_with('.')) host.remove_suffix(1);
  const std::string_view last = host.substr(host.rfind('.') + 1);
  return !std::all_of(last.begin(), last.end(), is_digit);
}

Result<HostPort> SplitAddress(const std::string& address) {
  const Status malformed = Status::InvalidArgument(
      "'" + address +
      "' is not an address with a port (10.0.0.1:16379, [::1]:16379, node-1:16379)");
  HostPort split;
  split.host = HostOfAddress(address);
  const bool bracketed = address.starts_with('[');
  uint64_t port = 0;
  if (!ParseUint64(PortOfAddress(address), &port) || port == 0 || port > UINT16_MAX) {
    return malformed;
  }
  split.port = static_cast<uint16_t>(port);
  const Result<Address> numeric = ParseHost(split.host);
  const bool fits = numeric.ok() ? (numeric.value().family() == AF_INET6) == bracketed
                                 : !bracketed && IsHostName(split.host);
  if (!fits) return malformed;
  return split;
}

std::string JoinAddress(std::string_view host, std::string_view port) {
  return host.contains(':') ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

std::string JoinAddress(std::string_view host, int64_t port) {
  return JoinAddress(host, std::to_string(port));
}

std::string_view WithoutPort(std::string_view address) {
  return address.substr(0, address.rfind(':'));
}

std::string_view HostOfAddress(std::string_view address) {
  const std::string_view host = WithoutPort(address);
  return host.starts_with('[') && host.ends_with(']') ? host.substr(1, host.size() - 2) : host;
}

std::string_view PortOfAddress(std::string_view address) {
  return address.substr(std::min(WithoutPort(address).size() + 1, address.size()));
}

}  // namespace holdfast::net
