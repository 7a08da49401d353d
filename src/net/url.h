// URLs and their parts. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast::net {

// The parts of "https://ann@[::1]:2379/a%20b?c". The views point into that text.
struct Url {
  std::string scheme;          // in lower case
  std::string_view authority;  // "[::1]:2379"
  std::string_view host;       // "::1"
  std::string_view target;     // "/a%20b?c": all that follows the authority
  bool has_login = false;
  bool has_port = false;

  bool IsHttp() const { return scheme == "http" || scheme == "https"; }
  // The authority with a port, for SplitAddress.
  std::string Address(uint16_t usual_port) const;
};

// Nullopt unless the text is a URL with a scheme and a host.
std::optional<Url> ParseUrl(std::string_view text);

// With a byte for each %XX. Any other % stays, and so does +.
std::string PercentDecoded(std::string_view text);

// The names, in lower case, and the decoded values in the query of a target such as "/a?b=1&c".
std::vector<std::pair<std::string, std::string>> QueryParameters(std::string_view target);

}  // namespace holdfast::net
