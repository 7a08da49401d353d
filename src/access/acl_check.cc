#include "access/acl_check.h"

#include <algorithm>
#include <optional>
#include <span>
#include <vector>

#include "base/numbers.h"
#include "data/store/record.h"

namespace holdfast::engine {
namespace {

uint8_t AccessOf(uint32_t key_flags) {
  uint8_t access = 0;
  if ((key_flags & kKeyAccess) != 0) access |= kMayRead;
  if ((key_flags & (kKeyInsert | kKeyDelete | kKeyUpdate)) != 0) access |= kMayWrite;
  return access;
}

// The arguments that are channels: [first, last), patterns or not.
struct ChannelArgs {
  size_t first = 0;
  size_t last = 0;
  bool patterns = false;
};

ChannelArgs ChannelsOf(const Command& command, Args args) {
  switch (command.channels) {
    case ChannelUse::kNone:
      return {};
    case ChannelUse::kPublishes:
      return {1, 2, false};
    case ChannelUse::kSubscribes:
      return {1, args.size(), false};
    case ChannelUse::kPatterns:
      return {1, args.size(), true};
  }
  return {};
}

bool UsesSelectedDatabase(const Command& command) {
  if ((command.acl & kAclPubsub) != 0 || command.databases == DatabaseUse::kNamed) return false;
  return command.route != Route::kSession || command.keys.kind != KeySpec::Kind::kNone ||
         (command.acl & (kAclKeyspace | kAclRead | kAclWrite)) != 0;
}

AclVerdict CheckDatabases(const AclSelector& selector, const Request& request) {
  const Command& command = *request.command;
  if (command.databases == DatabaseUse::kAll ||
      (UsesSelectedDatabase(command) && !selector.AllowsDatabase(request.db))) {
    return {AclDenial::kDatabase, 0};
  }
  if (command.names_database == nullptr) return {};
  for (size_t i = 1; i < request.args.size(); ++i) {
    int64_t db = 0;
    // What is no database's number is refused by the handler.
    if (command.names_database(request.args, i) && ParseInt64(request.args[i], &db) && db >= 0 &&
        db < data::kLogicalDatabases && !selector.AllowsDatabase(static_cast<uint32_t>(db))) {
      return {AclDenial::kDatabase, i};
    }
  }
  return {};
}

// The keys of a request, found when they are first needed.
class KeysOfRequest {
 public:
  explicit KeysOfRequest(const Request& request) : request_(request) {}

  std::span<const KeyUse> Get() {
    const Command& command = *request_.command;
    if (HasOneKeyFirst(command, request_.args)) {
      only_ = {1, KeyFlagsOf(command, command.keys, request_.args)};
      return {&only_, 1};
    }
    // When keys aren't where they should be, the handler refuses the request and touches none.
    if (!several_.has_value()) (void)FindKeyUses(command, request_.args, &several_.emplace());
    return *several_;
  }

 private:
  const Request& request_;
  KeyUse only_;  // needs no allocation
  std::optional<std::vector<KeyUse>> several_;
};

AclVerdict CheckSelector(const AclSelector& selector, const Request& request, KeysOfRequest* keys) {
  if (const AclVerdict verdict = CheckCommand(selector, request); !verdict.allowed())
    return verdict;
  const Command& command = *request.command;
  const Args args = request.args;
  if (!selector.all_keys()) {
    for (const KeyUse& key : keys->Get()) {
      if ((key.flags & kKeyNotKey) != 0) continue;
      const auto i = static_cast<size_t>(key.position);
      const uint8_t access = AccessOf(key.flags);
      const bool is_allowed = (key.flags & kKeyPrefix) != 0 ? selector.AllowsPrefix(args[i], access)
                                                            : selector.AllowsKey(args[i], access);
      if (!is_allowed) return {AclDenial::kKey, i};
    }
  }
  if (!selector.all_channels()) {
    const ChannelArgs channels = ChannelsOf(command, args);
    for (size_t i = channels.first; i < std::min(channels.last, args.size()); ++i) {
      if (!selector.AllowsChannel(args[i], channels.patterns)) return {AclDenial::kChannel, i};
    }
  }
  return {};
}

bool MayReadAllKeys(const AclUser& user, const Request& request) {
  KeysOfRequest keys(request);
  return std::any_of(user.selectors().begin(), user.selectors().end(),
                     [&](const AclSelector& selector) {
                       return selector.AllowsEveryKey(kMayRead) &&
                              CheckSelector(selector, request, &keys).allowed();
                     });
}

std::string WhyNot(const AclVerdict& verdict, const Command& command, std::string_view user) {
  switch (verdict.denial) {
    case AclDenial::kDatabase:
      return "No permissions to access database";
    case AclDenial::kKey:
      return "No permissions to access a key";
    case AclDenial::kChannel:
      return "No permissions to access a channel";
    default:
      return "User " + std::string(user) + " has no permissions to run the '" + FullName(command) +
             "' command";
  }
}

}  // namespace

AclVerdict CheckCommand(const AclSelector& selector, const Request& request) {
  if (!selector.all_databases()) {
    if (const AclVerdict verdict = CheckDatabases(selector, request); !verdict.allowed())
      return verdict;
  }
  return {selector.AllowsCommand(*request.command, request.args) ? AclDenial::kNone
                                                                 : AclDenial::kCommand,
          0};
}

AclVerdict CheckAcl(const AclUser& user, const Request& request) {
  // When no selector allows the request, the one that came closest gives the reason.
  AclVerdict closest{AclDenial::kDatabase, 0};
  KeysOfRequest keys(request);
  for (const AclSelector& selector : user.selectors()) {
    const AclVerdict verdict = CheckSelector(selector, request, &keys);
    if (verdict.allowed()) return verdict;
    if (verdict.denial > closest.denial ||
        (verdict.denial == closest.denial && verdict.arg > closest.arg)) {
      closest = verdict;
    }
  }
  return closest;
}

std::string NoPermission(const AclVerdict& verdict, const Command& command, std::string_view user) {
  return "NOPERM " + WhyNot(verdict, command, user);
}

std::string NoPermissionAtExec(const AclVerdict& verdict) {
  const std::string_view reason =
      verdict.denial == AclDenial::kKey        ? "no permission to touch the specified keys"
      : verdict.denial == AclDenial::kDatabase ? "no permission to access the database"
      : verdict.denial == AclDenial::kChannel
          ? "no permission to access one of the channels used as arguments"
          : "no permission to execute the command or subcommand";
  return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the "
         "EXEC call. This command is no longer allowed for the following reason: " +
         std::string(reason);
}

std::string NoPermissionInScript(const AclVerdict& verdict, const Command& command,
                                 std::string_view user) {
  return "ACL failure in script: " + WhyNot(verdict, command, user);
}

std::string NoPermissionDryRun(const AclVerdict& verdict, const Command& command, Args args,
                               std::string_view user) {
  if (verdict.denial == AclDenial::kCommand) return WhyNot(verdict, command, user);
  if (verdict.denial == AclDenial::kDatabase) {
    return "User " + std::string(user) + " has no permissions to access database " +
           std::string(args[verdict.arg]);
  }
  return "User " + std::string(user) + " has no permissions to access the '" +
         std::string(args[verdict.arg]) +
         (verdict.denial == AclDenial::kKey ? "' key" : "' channel");
}

std::string_view CheckSortAcl(const AclUser& user, const Request& request) {
  const Args args = request.args;
  // Reads the options as the handler does, which reports what is wrong with them.
  for (size_t i = 2; i + 1 < args.size(); ++i) {
    const bool by = EqualsIgnoreCase(args[i], "BY");
    if (by || EqualsIgnoreCase(args[i], "GET")) {
      ++i;
      if (by && args[i].find('*') == std::string_view::npos) continue;
      if (MayReadAllKeys(user, request)) return {};
      return by ? "ERR BY option of SORT denied due to insufficient ACL permissions."
                : "ERR GET option of SORT denied due to insufficient ACL permissions.";
    }
    if (EqualsIgnoreCase(args[i], "LIMIT")) {
      i += 2;
    } else if (EqualsIgnoreCase(args[i], "STORE")) {
      ++i;
    }
  }
  return {};
}

bool MayListen(const AclUser& user, std::string_view channel, bool is_pattern) {
  return std::any_of(
      user.selectors().begin(), user.selectors().end(),
      [&](const AclSelector& selector) { return selector.AllowsChannel(channel, is_pattern); });
}

}  // namespace holdfast::engine
