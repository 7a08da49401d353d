// etcd's roles, kept among the users of access control, so that all nodes and backups have them.
// Any thread.
//
//     user role:app off %R~/conf/,/conf0 ~/app/leader,        a role: first key, comma, range's end
//     user ann on #… (resetchannels &role:app -@all)          ann has it
//     user root on #… (~* resetchannels &role:root +@all)
//
// Nobody can log in as a role, and a selector without commands allows nothing. So only the etcd
// port gives them a meaning, but for root.
#pragma once

#include <etcd/etcd.pb.h>

#include <string>
#include <string_view>
#include <vector>

#include "access/acl_table.h"
#include "data/history/history.h"

namespace holdfast::etcd {

inline constexpr std::string_view kRolePrefix = "role:";
inline constexpr std::string_view kRootRole = "root";

std::string UserOfRole(std::string_view role);
// Empty unless this user is one.
std::string_view RoleOfUser(std::string_view user);

// Sorted.
std::vector<std::string_view> RolesOf(const engine::AclUser& user);
// Rules that give it and take it away. They leave all else, whatever others change meanwhile.
std::string RuleOfRole(std::string_view role);
std::string RuleAgainstRole(std::string_view role);

// In the order of their keys.
std::vector<pb::Permission> PermissionsOf(const engine::AclUser& role);
std::string RuleOf(const pb::Permission& permission);
std::string RuleAgainst(std::string_view key, std::string_view range_end);
// Whether the user's roles together give this access to all these names of a keyspace.
bool RolesAllow(const engine::AclUsers& users, const engine::AclUser& user, std::string_view prefix,
                const data::NameRange& names, uint8_t access);

}  // namespace holdfast::etcd
