#include "etcd/tokens.h"

#include <absl/strings/escaping.h>

#include "base/hmac.h"

namespace holdfast::etcd {
namespace {

// Its own inverse.
std::string Masked(std::string text, const engine::AclUser& user, std::string_view hash) {
  std::string mask;
  while (mask.size() < text.size())
    mask += HmacSha256(hash, std::to_string(mask.size()) + ' ' + user.name());
  for (size_t i = 0; i < text.size(); ++i) text[i] = static_cast<char>(text[i] ^ mask[i]);
  return text;
}

}  // namespace

std::string TokenOf(const engine::AclUser& user, std::string_view password) {
  const std::string masked =
      user.nopass() ? std::string() : Masked(std::string(password), user, user.passwords().front());
  return absl::WebSafeBase64Escape(user.name()) + '.' + absl::WebSafeBase64Escape(masked);
}

Login ReadToken(const engine::AclUsers& users, std::string_view token) {
  const size_t dot = token.find('.');
  Login login;
  if (dot == std::string_view::npos ||
      !absl::WebSafeBase64Unescape(std::string(token.substr(0, dot)), &login.user) ||
      !absl::WebSafeBase64Unescape(std::string(token.substr(dot + 1)), &login.password)) {
    return {};
  }
  const engine::AclUserPtr user = users.Find(login.user);
  if (user != nullptr && !user->passwords().empty()) {
    login.password = Masked(std::move(login.password), *user, user->passwords().front());
  }
  return login;
}

}  // namespace holdfast::etcd
