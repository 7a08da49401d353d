#include "dispatch/old_users.h"

#include <algorithm>
#include <string_view>

#include "config/config.h"
#include "dispatch/gather.h"
#include "engine/client.h"
#include "engine/core.h"

namespace holdfast::engine {
namespace {

// Session commands without kWrite that ask leaders. A name stands for all its subcommands.
constexpr std::string_view kAskLeaders[] = {
    "acl|deluser",   "acl|load",     "acl|setuser",   "backup",        "bgsave",    "changes",
    "cluster|merge", "cluster|move", "cluster|split", "config|forget", "exec",      "failover",
    "feed",          "history",      "psync",         "range",         "replicaof", "revision",
    "save",          "slaveof",      "sync",          "watch"};

bool SetsOptionOfCluster(Args args) {
  for (size_t i = 2; i < args.size(); i += 2) {
    const Option* const option = FindOption(args[i]);
    if (option == nullptr) continue;
    if ((option->flags & kShared) != 0 || option->name == "requirepass") return true;
  }
  return false;
}

}  // namespace

bool NeedsPresentUsers(const Client& client, const Command& command, Args args) {
  if (client.user == nullptr) return false;  // the node's own calls
  if (command.route != Route::kSession) {
    return client.core->config().reads != Reads::kLocal || !IsKeyRead(command);
  }
  const std::string name = FullName(command);
  if (name == "config|set") return SetsOptionOfCluster(args);
  return command.has(kWrite) || std::ranges::any_of(kAskLeaders, [&](std::string_view one) {
           return one == name || one == command.parent;
         });
}

}  // namespace holdfast::engine
