#include "etcd/roles.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "access/acl_rules.h"
#include "etcd/keys.h"

namespace holdfast::etcd {
namespace {

static_assert(pb::Permission::READ + 1 == engine::kMayRead &&
              pb::Permission::WRITE + 1 == engine::kMayWrite &&
              pb::Permission::READWRITE + 1 == engine::kMayReadAndWrite);

std::string EscapeKey(std::string_view key) {
  std::string text;
  for (const char c : key) {
    const bool is_plain =
        absl::ascii_isalnum(c) || std::string_view("/_.:-").find(c) != std::string_view::npos;
    text += is_plain ? std::string(1, c) : fmt::format("%{:02x}", static_cast<uint8_t>(c));
  }
  return text;
}

std::string UnescapeKey(std::string_view text) {
  std::string key;
  for (size_t i = 0; i < text.size(); ++i) {
    auto byte = static_cast<uint8_t>(text[i]);
    if (byte == '%' && i + 2 < text.size()) {
      std::from_chars(text.data() + i + 1, text.data() + i + 3, byte, 16);
      i += 2;
    }
    key += static_cast<char>(byte);
  }
  return key;
}

}  // namespace

std::string UserOfRole(std::string_view role) { return std::string(kRolePrefix).append(role); }

std::string_view RoleOfUser(std::string_view user) {
  return user.starts_with(kRolePrefix) ? user.substr(kRolePrefix.size()) : std::string_view();
}

std::vector<std::string_view> RolesOf(const engine::AclUser& user) {
  std::vector<std::string_view> roles;
  for (size_t i = 1; i < user.selectors().size(); ++i) {
    const std::vector<std::string>& channels = user.selectors()[i].channels();
    if (channels.size() == 1 && !RoleOfUser(channels[0]).empty())
      roles.push_back(RoleOfUser(channels[0]));
  }
  std::ranges::sort(roles);
  return roles;
}

std::string RuleOfRole(std::string_view role) {
  return "(resetchannels " + engine::QuoteWord('&' + UserOfRole(role)) +
         (role == kRootRole ? " ~* +@all)" : ")");
}

std::string RuleAgainstRole(std::string_view role) { return "forget&" + UserOfRole(role); }

std::vector<pb::Permission> PermissionsOf(const engine::AclUser& role) {
  std::vector<pb::Permission> permissions;
  for (const auto& [pattern, access] : role.selectors().front().keys()) {
    const size_t comma = pattern.find(',');
    if (comma == std::string::npos) continue;
    pb::Permission& permission = permissions.emplace_back();
    permission.set_permtype(static_cast<pb::Permission::Type>(access - 1));
    permission.set_key(UnescapeKey(pattern.substr(0, comma)));
    permission.set_range_end(UnescapeKey(pattern.substr(comma + 1)));
  }
  std::ranges::stable_sort(permissions, {}, &pb::Permission::key);
  return permissions;
}

std::string RuleOf(const pb::Permission& permission) {
  const char* const kind = permission.permtype() == pb::Permission::READ    ? "%R~"
                           : permission.permtype() == pb::Permission::WRITE ? "%W~"
                                                                            : "~";
  return kind + EscapeKey(permission.key()) + ',' + EscapeKey(permission.range_end());
}

std::string RuleAgainst(std::string_view key, std::string_view range_end) {
  return "forget~" + EscapeKey(key) + ',' + EscapeKey(range_end);
}

bool RolesAllow(const engine::AclUsers& users, const engine::AclUser& user, std::string_view prefix,
                const data::NameRange& names, uint8_t access) {
  std::vector<data::NameRange> given;
  for (const std::string_view name : RolesOf(user)) {
    const engine::AclUserPtr role = users.Find(UserOfRole(name));
    if (role == nullptr) continue;
    for (const pb::Permission& permission : PermissionsOf(*role)) {
      if (((permission.permtype() + 1) & access) != 0) given.push_back(NamesOf(prefix, permission));
    }
  }
  std::ranges::sort(given, {}, &data::NameRange::from);
  std::string_view missing = names.from;  // the first name that none of them has so far
  for (const data::NameRange& range : given) {
    if (!range.Has(missing)) continue;
    missing = *range.to;
    if (missing >= *names.to) return true;
  }
  return false;
}

}  // namespace holdfast::etcd
