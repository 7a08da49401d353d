// Whether a user may run a request. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "access/acl_user.h"
#include "request/command.h"

namespace holdfast::engine {

// In the order in which Redis prefers them when several permissions refuse for different reasons.
enum class AclDenial : uint8_t { kNone, kDatabase, kCommand, kKey, kChannel };

struct AclVerdict {
  AclDenial denial = AclDenial::kNone;
  size_t arg = 0;  // the argument that names the key, channel or database; 0: none does

  bool allowed() const { return denial == AclDenial::kNone; }
};

AclVerdict CheckAcl(const AclUser& user, const Request& request);
// Whether the selector allows the command and its databases, whatever its keys and channels are.
AclVerdict CheckCommand(const AclSelector& selector, const Request& request);

// For a request that another node has let in by newer rules than this one has.
inline constexpr std::string_view kUsersNotKnown =
    "TRYAGAIN this node has not learned of the newest users yet; nothing was applied";

// The whole error of a request that is refused.
std::string NoPermission(const AclVerdict& verdict, const Command& command, std::string_view user);
// The error for a queued request that EXEC finds refused, since the rules have changed.
std::string NoPermissionAtExec(const AclVerdict& verdict);
// What a script is told, without a code.
std::string NoPermissionInScript(const AclVerdict& verdict, const Command& command,
                                 std::string_view user);
// ACL DRYRUN's answer.
std::string NoPermissionDryRun(const AclVerdict& verdict, const Command& command, Args args,
                               std::string_view user);

// SORT's BY and GET name keys by patterns, so the user must be allowed to read all keys. Returns
// the whole error, or an empty text. REQUIRES: CheckAcl allows it.
std::string_view CheckSortAcl(const AclUser& user, const Request& request);

// Whether the user may listen to the channel, or to the pattern.
bool MayListen(const AclUser& user, std::string_view channel, bool is_pattern);

}  // namespace holdfast::engine
