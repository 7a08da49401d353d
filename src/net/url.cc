#include "net/url.h"

#include <absl/strings/str_split.h>
#include <http_parser.h>

#include <algorithm>
#include <charconv>

#include "base/numbers.h"

namespace holdfast::net {

std::string Url::Address(uint16_t usual_port) const {
  return std::string(authority) + (has_port ? "" : ":" + std::to_string(usual_port));
}

std::optional<Url> ParseUrl(std::string_view text) {
  if (text.size() > UINT16_MAX) return std::nullopt;  // the library's offsets would wrap
  http_parser_url parts{};
  if (http_parser_parse_url(text.data(), text.size(), /*is_connect=*/0, &parts) != 0) {
    return std::nullopt;
  }
  const auto part = [&](http_parser_url_fields field) {
    return text.substr(parts.field_data[field].off, parts.field_data[field].len);
  };
  if (part(UF_HOST).empty()) return std::nullopt;
  const size_t host = parts.field_data[UF_HOST].off;
  const size_t begin = text[host - 1] == '[' ? host - 1 : host;
  const size_t end = std::min(text.find_first_of("/?", host), text.size());
  return Url{.scheme = ToLower(part(UF_SCHEMA)),
             .authority = text.substr(begin, end - begin),
             .host = part(UF_HOST),
             .target = text.substr(end),
             .has_login = text[begin - 1] == '@',
             .has_port = !part(UF_PORT).empty()};
}

std::string PercentDecoded(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    uint8_t byte = 0;
    const std::string_view digits = text.substr(i + 1, 2);
    const bool is_escape =
        text[i] == '%' && digits.size() == 2 &&
        std::from_chars(digits.begin(), digits.end(), byte, 16).ptr == digits.end();
    out += is_escape ? static_cast<char>(byte) : text[i];
    if (is_escape) i += 2;
  }
  return out;
}

std::vector<std::pair<std::string, std::string>> QueryParameters(std::string_view target) {
  std::vector<std::pair<std::string, std::string>> parameters;
  if (!target.contains('?')) return parameters;
  const std::string query(target.substr(target.find('?') + 1));
  for (const auto parameter : absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> sides =
        absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    parameters.emplace_back(ToLower(sides.first), PercentDecoded(sides.second));
  }
  return parameters;
}

}  // namespace holdfast::net
