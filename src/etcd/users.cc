// The service Auth, by the commands of ACL. Its users are Holdfast's; for roles see etcd/roles.h.
#include <algorithm>
#include <utility>

#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/rights.h"
#include "etcd/roles.h"
#include "etcd/services.h"
#include "etcd/tokens.h"

namespace holdfast::etcd {
namespace {

using engine::AclUserPtr;
using Words = std::vector<std::string>;

// clang-format off
constexpr Error kAuthIsOff{Code::kFailedPrecondition, "etcdserver: authentication is not enabled"};
constexpr Error kWrongPassword{Code::kInvalidArgument, "etcdserver: authentication failed, invalid user ID or password"};
constexpr Error kNoRoot{Code::kFailedPrecondition, "etcdserver: root user does not exist"};
constexpr Error kRootLacksRole{Code::kFailedPrecondition, "etcdserver: root user does not have root role"};
constexpr Error kRootIsNeeded{Code::kInvalidArgument, "etcdserver: invalid auth management"};
constexpr Error kUserExists{Code::kFailedPrecondition, "etcdserver: user name already exists"};
constexpr Error kNoUser{Code::kFailedPrecondition, "etcdserver: user name not found"};
constexpr Error kRoleExists{Code::kFailedPrecondition, "etcdserver: role name already exists"};
constexpr Error kNoRole{Code::kFailedPrecondition, "etcdserver: role name not found"};
constexpr Error kNoRoleName{Code::kInvalidArgument, "etcdserver: role name is empty"};
constexpr Error kRoleNotGranted{Code::kFailedPrecondition, "etcdserver: role is not granted to the user"};
constexpr Error kNoPermission{Code::kInvalidArgument, "etcdserver: permission not given"};
constexpr Error kNotGranted{Code::kFailedPrecondition, "etcdserver: permission is not granted to the role"};
constexpr Error kHashedPassword{Code::kUnimplemented, "this is Holdfast, whose hashes aren't bcrypt's: give the password"};
// clang-format on

// The longest one whose token fits into a header.
constexpr size_t kLongestLogin = 2048;

const engine::AclUsers& UsersOf(const Call& call) { return call.core().access().users(); }
bool IsAuthOn(const Call& call) { return !UsersOf(call).default_user()->LetsAnybodyIn(); }
bool HasRole(const engine::AclUser& user, std::string_view role) {
  return std::ranges::count(RolesOf(user), role) > 0;
}

// False: the call is finished.
bool MayRun(Call& call, std::string_view command) {
  if (!Allows(call, command)) Deny(call);
  return !call.is_finished();
}

// These give null, and finish the call, when there is none or the caller may not run the command.
AclUserPtr FindUser(Call& call, std::string_view command, std::string_view name) {
  if (!MayRun(call, command)) return nullptr;
  AclUserPtr user = RoleOfUser(name).empty() ? UsersOf(call).Find(name) : nullptr;
  if (user == nullptr) call.Finish(kNoUser);
  return user;
}
AclUserPtr FindRole(Call& call, std::string_view command, std::string_view name) {
  if (!MayRun(call, command)) return nullptr;
  AclUserPtr role = UsersOf(call).Find(UserOfRole(name));
  if (role == nullptr) call.Finish(kNoRole);
  return role;
}

// Runs them one after the other, and answers.
void RunAll(Call& call, std::vector<Words> commands) {
  if (commands.empty()) return AnswerAsOfOwnCopy(call, pb::Done());
  Words first = std::move(commands.front());
  commands.erase(commands.begin());
  call.NameCaller();
  call.Ask(std::move(first), [&call, commands = std::move(commands)](const resp::Reply&) mutable {
    call.has_written = true;
    RunAll(call, std::move(commands));
  });
}

}  // namespace

void Authenticate(Call& call, pb::Named& request) {
  // Clients go on without a token then, unless that would give them less or other keys.
  const bool is_known = UsersOf(call).Find(request.name()) != nullptr;
  const bool matters = call.connection().LoginMatters(request.name());
  if (!IsAuthOn(call) && !(is_known && matters)) return call.Finish(kAuthIsOff);
  if (request.name().size() + request.password().size() > kLongestLogin)
    return call.Finish(kTooLarge);
  const AclUserPtr user =
      call.core().access().Verify(call.connection(), request.name(), request.password(), "etcd");
  if (user == nullptr) return call.Finish(kWrongPassword);
  pb::TokenResponse response;
  response.set_token(TokenOf(*user, request.password()));
  AnswerAsOfOwnCopy(call, response);
}

void AuthStatus(Call& call, pb::Nothing&) {
  pb::AuthStatusResponse response;
  response.set_enabled(IsAuthOn(call));
  response.set_authrevision(std::max<uint64_t>(UsersOf(call).changed(), 1));
  AnswerAsOfOwnCopy(call, response);
}

void EnableAuth(Call& call, pb::Nothing&) {
  if (!MayRun(call, "acl|setuser")) return;
  if (IsAuthOn(call)) return RunAll(call, {});
  const AclUserPtr root = UsersOf(call).Find("root");
  if (root == nullptr) return call.Finish(kNoRoot);
  if (!HasRole(*root, kRootRole)) return call.Finish(kRootLacksRole);
  RunAll(call, {{"ACL", "SETUSER", "default", "off"}});
}

void DisableAuth(Call& call, pb::Nothing&) {
  if (!MayRun(call, "acl|setuser")) return;
  if (!UsersOf(call).default_user()->nopass()) {
    return call.Finish({Code::kFailedPrecondition,
                        "the default user has a password, which clients of Redis need as well: "
                        "ACL SETUSER default on nopass takes it away"});
  }
  IsAuthOn(call) ? RunAll(call, {{"ACL", "SETUSER", "default", "on"}}) : RunAll(call, {});
}

// ---- Users

void AddUser(Call& call, pb::Named& request) {
  if (!MayRun(call, "acl|setuser")) return;
  if (request.name().empty()) return call.Finish(kNoUserName);
  if (request.name().starts_with(kRolePrefix)) {
    return call.Finish({Code::kInvalidArgument, "a user's name can't begin with role:"});
  }
  if (UsersOf(call).Find(request.name()) != nullptr) return call.Finish(kUserExists);
  if (!request.hashedpassword().empty()) return call.Finish(kHashedPassword);
  Words command = {"ACL", "SETUSER", request.name(), "on"};
  if (!request.options().no_password()) command.push_back('>' + request.password());
  RunAll(call, {std::move(command)});
}

void GetUser(Call& call, pb::Named& request) {
  const bool is_own = request.name() == call.user()->name();
  const AclUserPtr user = is_own ? call.user() : FindUser(call, "acl|getuser", request.name());
  if (user == nullptr) return;
  pb::RolesResponse response;
  for (const std::string_view role : RolesOf(*user)) response.add_roles(std::string(role));
  AnswerAsOfOwnCopy(call, response);
}

void ListUsers(Call& call, pb::Nothing&) {
  if (!MayRun(call, "acl|users")) return;
  pb::UsersResponse response;
  for (const auto& [name, user] : UsersOf(call).All()) {
    if (name != "default" && RoleOfUser(name).empty()) response.add_users(name);
  }
  AnswerAsOfOwnCopy(call, response);
}

void DeleteUser(Call& call, pb::Named& request) {
  if (FindUser(call, "acl|deluser", request.name()) == nullptr) return;
  if (IsAuthOn(call) && request.name() == "root") return call.Finish(kRootIsNeeded);
  RunAll(call, {{"ACL", "DELUSER", request.name()}});
}

void ChangePassword(Call& call, pb::Named& request) {
  if (FindUser(call, "acl|setuser", request.name()) == nullptr) return;
  if (!request.hashedpassword().empty()) return call.Finish(kHashedPassword);
  RunAll(call, {{"ACL", "SETUSER", request.name(), "resetpass", '>' + request.password()}});
}

void GrantRole(Call& call, pb::GrantRoleRequest& request) {
  const AclUserPtr user = FindUser(call, "acl|setuser", request.user());
  if (user == nullptr) return;
  if (request.role() != kRootRole && FindRole(call, "acl|setuser", request.role()) == nullptr)
    return;
  if (HasRole(*user, request.role())) return RunAll(call, {});
  RunAll(call, {{"ACL", "SETUSER", user->name(), RuleOfRole(request.role())}});
}

void RevokeRole(Call& call, pb::RevokeRoleRequest& request) {
  const AclUserPtr user = FindUser(call, "acl|setuser", request.name());
  if (user == nullptr) return;
  if (IsAuthOn(call) && request.name() == "root" && request.role() == kRootRole)
    return call.Finish(kRootIsNeeded);
  if (!HasRole(*user, request.role())) return call.Finish(kRoleNotGranted);
  RunAll(call, {{"ACL", "SETUSER", user->name(), RuleAgainstRole(request.role())}});
}

// ---- Roles

void AddRole(Call& call, pb::Named& request) {
  if (!MayRun(call, "acl|setuser")) return;
  if (request.name().empty()) return call.Finish(kNoRoleName);
  if (UsersOf(call).Find(UserOfRole(request.name())) != nullptr) return call.Finish(kRoleExists);
  RunAll(call, {{"ACL", "SETUSER", UserOfRole(request.name()), "off"}});
}

void GetRole(Call& call, pb::RoleRequest& request) {
  const AclUserPtr role = HasRole(*call.user(), request.role())
                              ? UsersOf(call).Find(UserOfRole(request.role()))
                              : FindRole(call, "acl|getuser", request.role());
  if (role == nullptr) return call.Finish(kNoRole);
  pb::RoleResponse response;
  for (pb::Permission& permission : PermissionsOf(*role))
    *response.add_perm() = std::move(permission);
  AnswerAsOfOwnCopy(call, response);
}

void ListRoles(Call& call, pb::Nothing&) {
  if (!MayRun(call, "acl|users")) return;
  pb::RolesResponse response;
  for (const auto& [name, user] : UsersOf(call).All()) {
    if (!RoleOfUser(name).empty()) response.add_roles(std::string(RoleOfUser(name)));
  }
  AnswerAsOfOwnCopy(call, response);
}

void DeleteRole(Call& call, pb::RoleRequest& request) {
  const AclUserPtr role = FindRole(call, "acl|deluser", request.role());
  if (role == nullptr || !MayRun(call, "acl|setuser")) return;
  if (IsAuthOn(call) && request.role() == kRootRole) return call.Finish(kRootIsNeeded);
  // Its users first, or they would have a later role of this name.
  std::vector<Words> commands;
  for (const auto& [name, user] : UsersOf(call).All()) {
    if (HasRole(*user, request.role()))
      commands.push_back({"ACL", "SETUSER", name, RuleAgainstRole(request.role())});
  }
  commands.push_back({"ACL", "DELUSER", role->name()});
  RunAll(call, std::move(commands));
}

void GrantPermission(Call& call, pb::GrantPermissionRequest& request) {
  const AclUserPtr role = FindRole(call, "acl|setuser", request.name());
  if (role == nullptr) return;
  if (!request.has_perm() || !pb::Permission::Type_IsValid(request.perm().permtype())) {
    return call.Finish(kNoPermission);
  }
  const pb::Permission& given = request.perm();
  RunAll(call, {{"ACL", "SETUSER", role->name(), RuleAgainst(given.key(), given.range_end()),
                 RuleOf(given)}});
}

void RevokePermission(Call& call, pb::RoleRequest& request) {
  const AclUserPtr role = FindRole(call, "acl|setuser", request.role());
  if (role == nullptr) return;
  const auto is_it = [&request](const pb::Permission& one) {
    return one.key() == request.key() && one.range_end() == request.range_end();
  };
  if (std::ranges::none_of(PermissionsOf(*role), is_it)) return call.Finish(kNotGranted);
  RunAll(call, {{"ACL", "SETUSER", role->name(), RuleAgainst(request.key(), request.range_end())}});
}

}  // namespace holdfast::etcd
