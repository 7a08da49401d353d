#include "admin/client/library_habits.h"

#include <array>

#include "access/acl_check.h"
#include "base/numbers.h"
#include "engine/engine.h"

namespace holdfast::commands {
namespace {

// StackExchange.Redis takes what answers CLUSTER NODES for a cluster, unless CONFIG GET says that
// it has several databases.
bool MaySeeDatabases(const engine::SessionContext& ctx) {
  if (ctx.client.unrestricted || ctx.client.user == nullptr) return true;
  const std::array<std::string_view, 3> args = {"CONFIG", "GET", "databases"};
  const engine::CommandTable& table = ctx.core.engine().commands();
  const engine::Command* get = table.FindSubcommand(*table.Find(args[0]), args[1]);
  return CheckAcl(*ctx.client.user, {get, args, ctx.client.db}).allowed();
}

}  // namespace

bool HidesCluster(engine::SessionContext& ctx) {
  const std::string_view library = ctx.client.lib_name;
  // Both take the class for clusters when they can, and that one panics when keys are of several
  // slots. With more addresses than one they insist on a cluster.
  const bool is_rueidis = library == "rueidis" || library == "valkey";
  const bool is_dot_net = library.find("SE.Redis") != std::string_view::npos;
  if ((is_rueidis && !ctx.core.engine().in_cluster()) || (is_dot_net && !MaySeeDatabases(ctx))) {
    ctx.Error(engine::kNoCluster);
    return true;
  }
  return false;
}

// Lettuce, whatever the node's flags. Versions that send no library's name still name the
// connection by which they ask.
bool WaitsForListedNodes(const engine::Client& client) {
  return client.lib_name.starts_with("Lettuce") || client.name == "lettuce#ClusterTopologyRefresh";
}

// StackExchange.Redis, when it is given a serviceName. Its ordinary connections ask for SENTINEL
// MASTERS as well, but say who they are before.
bool TakesForSentinel(const engine::Client& client) {
  return client.asked_masters && client.name.empty() && client.lib_name.empty();
}

// GLIDE sends names such as GlidePy, GlideJS and GlidePySync(langchain-aws).
engine::LibraryKind LibraryNamed(std::string_view name) {
  const std::string lower = ToLower(name);
  if (lower.starts_with("glide")) return engine::LibraryKind::kGlide;
  return lower.starts_with("valkey") ? engine::LibraryKind::kValkey : engine::LibraryKind::kOther;
}

}  // namespace holdfast::commands
