// Addresses of machines: numeric ones, and the form of names (net/lookup.h finds these). Any
// thread.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast::net {

struct Address {
  sockaddr_storage storage{};
  socklen_t size = 0;

  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  int family() const { return storage.ss_family; }
  uint16_t port() const;
  void set_port(uint16_t port);
};

// "10.0.0.1", "::1", "fe80::1%eth0"; the port is 0. InvalidArgument for everything else.
Result<Address> ParseHost(const std::string& host);

// Whether an address is that of a Unix socket: "/run/holdfast.sock", "./holdfast.sock".
inline bool IsSocketPath(std::string_view address) {
  return address.starts_with('/') || address.starts_with("./") || address.starts_with("../");
}
// Any path in that form.
inline std::string AsSocketPath(const std::string& path) {
  return IsSocketPath(path) ? path : "./" + path;
}
// InvalidArgument for a path that is too long.
Result<Address> ParseSocketPath(const std::string& path);

// Whether this can be a machine's name: letters, digits, '-', '_' and '.', and no number at its
// end, since "10.0.0" is a mistyped address.
bool IsHostName(std::string_view host);

// Whether a listener at `host` takes connections to any address of the machine.
inline bool IsEveryAddress(std::string_view host) { return host == "0.0.0.0" || host == "::"; }

struct HostPort {
  std::string host;  // numeric, without brackets, or a name
  uint16_t port = 0;
};
// "10.0.0.1:7379", "[::1]:7379", "node-1.example:7379". InvalidArgument for everything else, port 0
// included.
Result<HostPort> SplitAddress(const std::string& address);
// The reverse: an IPv6 address gets its brackets. Checks nothing.
std::string JoinAddress(std::string_view host, std::string_view port);
std::string JoinAddress(std::string_view host, int64_t port);

// The parts of an address that needs no check, such as a connection's, which may also be
// "/run/holdfast.sock:0". Of "[::1]:7379" they are "[::1]", "::1" and "7379".
std::string_view WithoutPort(std::string_view address);
std::string_view HostOfAddress(std::string_view address);
std::string_view PortOfAddress(std::string_view address);

}  // namespace holdfast::net
