// CONFIG. Options are changed on core 0, one change after the other, and sent to all cores from
// there: two clients that set different options at the same time both succeed. In a cluster those
// that all nodes share are changed by cluster/meta/settings.h.
#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "access/acl_rules.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/log.h"
#include "base/numbers.h"
#include "cluster/cluster.h"
#include "cluster/meta/users.h"
#include "config/config.h"
#include "config/descriptors.h"
#include "config/redact.h"
#include "net/tls.h"

namespace holdfast::commands {
namespace {

using engine::Config;
using engine::Core;
using engine::SessionContext;

// The first option among the arguments that concerns the listening sockets and is different now;
// nullptr when there is none.
const engine::Option* ChangedListenerOption(engine::Args pairs, const Config& before,
                                            const Config& after) {
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const engine::Option* option = engine::FindOption(pairs[i]);
    if ((option->flags & engine::kListener) != 0 &&
        engine::GetOption(before, *option) != engine::GetOption(after, *option)) {
      return option;
    }
  }
  return nullptr;
}

constexpr const char* kOnlyOfPassword = " (this is about requirepass: the other options are set)";

using Certificates = std::shared_ptr<const net::TlsContext>;

// Changes sockets, certificates and log level, and returns the options for the cores; the error is
// the whole reply. `certificates`: those that the new options name; null when no TLS option was
// set. On core 0's thread.
Result<Config> Change(Core& first, engine::Args pairs, const Certificates& certificates) {
  const Config before = first.config();
  Result<Config> after = engine::ChangeOptions(before, pairs);
  if (!after.ok()) return after;
  const bool has_standbys = !after.value().standby_zones.empty();
  if (before.cluster_port == 0 && (has_standbys || !after.value().no_leader_zones.empty())) {
    return Status::InvalidArgument(
        engine::ConfigSetFailed(has_standbys ? "standby-zones" : "no-leader-zones",
                                "this node is in no cluster: it needs a cluster-port"));
  }
  if (after.value().maxclients > before.maxclients) {
    const int64_t fit = engine::ClientsThatFit(after.value());
    if (fit < after.value().maxclients) {
      return Status::InvalidArgument(engine::ConfigSetFailed(
          "maxclients",
          "The operating system is not able to handle the specified number of clients, try with " +
              std::to_string(fit)));
    }
  }
  const engine::Option* listener = ChangedListenerOption(pairs, before, after.value());
  Process& process = ServicesOf(first).process;
  const Certificates replaced = process.tls().Get();
  if (certificates != nullptr) process.tls().Set(certificates);
  if (listener != nullptr) {
    const Status status = process.ChangeListeners(first, after.value());
    if (!status.ok()) {
      if (certificates != nullptr) process.tls().Set(replaced);
      LogWarning("CONFIG SET {}: {}", listener->name, status.message());
      return Status::InvalidArgument(engine::ConfigSetFailed(
          listener->name, listener->name == "port" || listener->name == "tls-port"
                              ? "Unable to listen on this port. Check server logs."
                              : "Failed to bind to specified addresses."));
    }
  }
  if (before.log_level != after.value().log_level) SetLogLevel(after.value().log_level);
  SetLogFormat(after.value().log_format);
  return after;
}

// Both on core 0's thread.
void Accept(Core& first, const std::shared_ptr<Deferred>& deferred) {
  first.Post(deferred->home().number(), [deferred] { deferred->FinishOk(); });
}

void Refuse(Core& first, const std::shared_ptr<Deferred>& deferred, const std::string& error) {
  first.Post(deferred->home().number(), [deferred, error] { deferred->FinishError(error); });
}

// Whether requirepass is set and has to become the password in the default user's record: that user
// has rules of its own, which win over requirepass, or other nodes have to know the password.
bool ConcernsDefaultUser(Core& first, const std::vector<std::string_view>& pairs) {
  for (size_t i = 0; i < pairs.size(); i += 2) {
    if (!EqualsIgnoreCase(pairs[i], "requirepass")) continue;
    // A record that isn't committed yet has the former password.
    const data::Keyspace& meta = first.engine().meta().keyspace();
    return ServicesOf(first).cluster != nullptr || !first.access().users().default_is_implied() ||
           meta.Logical(0)->table.Find(meta.Hash(cluster::kDefaultUserKey)) != nullptr;
  }
  return false;
}

// On core 0's thread, as is `done`.
void GiveToCores(Core& first, const Config& config, std::function<void()> done) {
  first.SetConfig(config);
  OnAllCores(
      first,
      [config](Core& core) {
        // Core 0 has it, or a newer one, already.
        if (core.number() != 0) core.SetConfig(config);
      },
      std::move(done));
}

// Gives the password to the default user, then to the option, and answers. `unprotects`:
// protected-mode ends with that. Other options of the request stay set whatever comes: they may be
// what protects the node if the password is gone after all. On core 0's thread.
void ChangeDefaultUser(Core& first, const std::string& password, bool unprotects,
                       const std::shared_ptr<Deferred>& deferred) {
  std::vector<std::string> args = {"SET", "default", "resetpass"};
  args.push_back(password.empty() ? "nopass" : engine::HideSecret(">" + password));
  ServicesOf(first).users->Change(
      std::move(args), [&first, password, unprotects, deferred](const resp::Reply& reply) {
        if (reply.is_error()) {
          const bool has_others = deferred->args().args().size() > (unprotects ? 6 : 4);
          return Refuse(first, deferred, reply.string + (has_others ? kOnlyOfPassword : ""));
        }
        Config config = first.config();
        // Otherwise it has been forgotten again meanwhile.
        if (!first.access().users().default_is_implied()) config.requirepass = password;
        if (unprotects) config.protected_mode = false;
        GiveToCores(first, config, [&first, deferred] { Accept(first, deferred); });
      });
}

// Changes options of this node and answers. On core 0's thread.
void ChangeNow(Core& first, const std::vector<std::string_view>& pairs,
               const Certificates& certificates, const std::shared_ptr<Deferred>& deferred) {
  Result<Config> config = Change(first, pairs, certificates);
  if (!config.ok()) return Refuse(first, deferred, config.status().message());
  const bool user = ConcernsDefaultUser(first, pairs);
  const std::string password = config.value().requirepass;
  // A password that the meta group refuses must not count here.
  if (user) config.value().requirepass = first.config().requirepass;
  // Nor may other machines be let in before it counts.
  const bool unprotects = user && first.config().protected_mode && !config.value().protected_mode;
  if (unprotects) config.value().protected_mode = true;
  GiveToCores(first, config.value(), [&first, deferred, password, user, unprotects] {
    if (user) return ChangeDefaultUser(first, password, unprotects, deferred);
    Accept(first, deferred);
  });
}

// The first option among the arguments that concerns TLS; nullptr when there is none.
const engine::Option* TlsOption(engine::Args pairs) {
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const engine::Option* option = engine::FindOption(pairs[i]);
    if (option != nullptr && (option->flags & engine::kTls) != 0) return option;
  }
  return nullptr;
}

// As ChangeNow. If TLS options are among the arguments, the certificates are read first: on another
// thread, since that blocks on the disk. On core 0's thread.
void ChangeHere(Core& first, const std::vector<std::string_view>& pairs,
                const std::shared_ptr<Deferred>& deferred) {
  const engine::Option* option = TlsOption(pairs);
  if (option == nullptr) return ChangeNow(first, pairs, nullptr, deferred);
  const Config before = first.config();
  const Result<Config> after = engine::ChangeOptions(before, pairs);
  if (!after.ok()) return Refuse(first, deferred, after.status().message());
  if (!after.value().UsesTls()) return ChangeNow(first, pairs, nullptr, deferred);
  ServicesOf(first).process.LoadCertificates(
      after.value(), [&first, before, option, pairs, deferred](Result<Certificates> certificates) {
        // Another client has changed TLS options meanwhile: the certificates that were read may be
        // old.
        if (!engine::SameTlsOptions(before, first.config()))
          return ChangeHere(first, pairs, deferred);
        if (certificates.ok()) return ChangeNow(first, pairs, certificates.value(), deferred);
        LogWarning("CONFIG SET: {}", certificates.status().message());
        Refuse(first, deferred,
               engine::ConfigSetFailed(option->name,
                                       "Unable to update TLS configuration. Check server logs."));
      });
}

// CONFIG SET's arguments, as views into them.
struct Pairs {
  std::vector<std::string_view> own;
  std::vector<std::string> shared;
};

// Separates options of this node from those that all nodes share. The error is the whole reply.
Result<Pairs> SplitPairs(engine::Args args, Core& first) {
  const Config& before = first.config();
  const Result<Config> after = engine::ChangeOptions(before, args);
  if (!after.ok()) return after.status();
  Pairs pairs;
  for (size_t i = 0; i < args.size(); i += 2) {
    const engine::Option* option = engine::FindOption(args[i]);
    if ((option->flags & engine::kShared) != 0) {
      // In Redis's own form. An option of several parts may be set in part, so that stays as it is.
      const bool whole = (option->flags & engine::kList) == 0;
      pairs.shared.insert(pairs.shared.end(),
                          {std::string(args[i]), whole ? engine::GetOption(after.value(), *option)
                                                       : std::string(args[i + 1])});
    } else {
      pairs.own.insert(pairs.own.end(), {args[i], args[i + 1]});
    }
  }
  const engine::Option* listener = ChangedListenerOption(args, before, after.value());
  if (listener != nullptr && !pairs.shared.empty()) {
    return Status::InvalidArgument(engine::ConfigSetFailed(
        listener->name, "it has to be set without options of the whole cluster"));
  }
  return pairs;
}

// On core 0's thread.
void ChangeInCluster(Core& first, const std::shared_ptr<Deferred>& deferred) {
  Result<Pairs> split = SplitPairs(deferred->args().args().subspan(2), first);
  if (!split.ok()) return Refuse(first, deferred, split.status().message());
  Pairs pairs = std::move(split).value();
  if (pairs.shared.empty()) {
    ChangeHere(first, pairs.own, deferred);
    return;
  }
  ServicesOf(first).cluster->settings().Change(
      pairs.shared, [&first, deferred, own = pairs.own](const std::string& error) {
        if (error.empty()) {
          ChangeHere(first, own, deferred);
        } else {
          Refuse(first, deferred, error);
        }
      });
}

// What CONFIG FORGET can't do with these names; empty: nothing stands in the way. On core 0's
// thread.
std::string WhyNotForget(Core& first, engine::Args names) {
  for (const std::string_view name : names) {
    const engine::Option* option = engine::FindOption(name);
    if (option == nullptr) return "ERR Unknown option '" + std::string(name) + "'";
    if (!option->is_set_everywhere()) {
      return "ERR " + std::string(option->name) +
             " is each node's own: CONFIG SET changes it, and "
             "the configuration file counts at the next start";
    }
  }
  if (ServicesOf(first).cluster == nullptr) {
    return "ERR there is no cluster that remembers options: the configuration file counts at the "
           "next start";
  }
  return {};
}

void ConfigForget(SessionContext& ctx) {
  Deferred::InTurn(ctx, [](Core& first, const std::shared_ptr<Deferred>& deferred) {
    const engine::Args names = deferred->args().args().subspan(2);
    const std::string error = WhyNotForget(first, names);
    if (!error.empty()) return Refuse(first, deferred, error);
    std::vector<std::string> words = {std::string(cluster::kForget)};
    words.insert(words.end(), names.begin(), names.end());
    ServicesOf(first).cluster->settings().Change(words,
                                                 [&first, deferred](const std::string& wrong) {
                                                   if (!wrong.empty())
                                                     return Refuse(first, deferred, wrong);
                                                   Accept(first, deferred);
                                                 });
  });
}

// The option only asks for them at a start: it may have been refused, and FLUSHDB sets them, too.
std::string DatabasesInMemoryNow(Core& core) {
  const uint32_t in_memory = core.engine().DatabasesInMemory();
  const Config& config = core.config();
  const bool is_all = config.all_databases_in_memory && in_memory == config.MemoryDatabases();
  return is_all ? "all" : engine::DatabaseList(in_memory);
}

void ConfigGet(SessionContext& ctx) {
  auto found = engine::MatchOptions(ctx.core.config(), ctx.args.subspan(2));
  for (auto& [name, value] : found) {
    if (EqualsIgnoreCase(name, "memory-databases")) value = DatabasesInMemoryNow(ctx.core);
  }
  ctx.reply.Map(found.size());
  for (const auto& [name, value] : found) {
    ctx.reply.Bulk(name);
    ctx.reply.Bulk(value);
  }
}

void ConfigSet(SessionContext& ctx) {
  if (ctx.args.size() % 2 != 0) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  Deferred::InTurn(ctx, [](Core& first, const std::shared_ptr<Deferred>& deferred) {
    if (ServicesOf(first).cluster != nullptr) return ChangeInCluster(first, deferred);
    const engine::Args pairs = deferred->args().args().subspan(2);
    ChangeHere(first, {pairs.begin(), pairs.end()}, deferred);
  });
}

void ConfigResetstat(SessionContext& ctx) {
  OnAllCores(ctx, [](Core& core) {
    core.stats()->Reset();
    core.persister().ResetKeysFreed();
    (void)core.loop().TakeTurnTimes();
  });
}

void ConfigRewrite(SessionContext& ctx) {
  if (ServicesOf(ctx.core).process.config_file().empty()) {
    ctx.Error("ERR The server is running without a config file");
    return;
  }
  // One rewrite at a time, of the newest options. It blocks core 0 for a small file's write.
  Deferred::InTurn(ctx, [](Core& first, const std::shared_ptr<Deferred>& deferred) {
    const Status status = ServicesOf(first).process.RewriteConfig(
        first.config(), [&first, deferred] { Accept(first, deferred); });
    if (status.ok()) return;
    LogWarning("CONFIG REWRITE failed: {}", status.message());
    Refuse(first, deferred, "ERR Rewriting config file: " + status.message());
  });
}

constexpr std::string_view kConfigHelp[] = {
    "GET <pattern>",
    "    Read the options whose names fit the pattern.",
    "SET <directive> <value>",
    "    Change an option. One that concerns the data changes at all nodes.",
    "FORGET <directive> [<directive> ...]",
    "    Drop the cluster's values of such options, so that each node's file counts again.",
    "RESETSTAT",
    "    Set this node's counters back to zero.",
    "REWRITE",
    "    Save the options in effect to this node's configuration file.",
};

// Whether CONFIG SET names an option that all nodes share.
bool SetsOptionOfCluster(engine::Args args) {
  for (size_t i = 2; i < args.size(); i += 2) {
    const engine::Option* const option = engine::FindOption(args[i]);
    if (option == nullptr) continue;
    if (option->is_set_everywhere()) return true;
  }
  return false;
}

// CONFIG SET changes the cluster's options, the node's, and the password one after the other. So it
// may fail after it has set some, but only if all names and values are valid.
bool MayHaveSetSomeOptions(engine::Args args, std::string_view reply) {
  const engine::Args pairs = args.subspan(2);
  if (pairs.size() < 4 || pairs.size() % 2 != 0) return false;
  Config scratch;
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const engine::Option* const option = engine::FindOption(pairs[i]);
    if (option == nullptr || !SetOption(&scratch, *option, pairs[i + 1]).ok()) return false;
  }
  // Whether an immutable option would change depends on the node's options, so the reply tells.
  return ChangeOptions(scratch, pairs).ok() && reply.find("immutable") == std::string_view::npos;
}

constexpr Row kConfigRows[] = {
    Container("config", "2.0.0", "Reads and changes options", kConfigHelp),
    HelpRow("config|help", "5.0.0"),
    Row("config|forget", ConfigForget, -3,
        kAdmin | kNoscript | kLoading | kStale | kAsksLeaders | kAudited, "0.3.0",
        "parameter [parameter ...]",
        "Drops the cluster's values of options, so that each node's file counts again",
        "O(N) for N options"),
    Row("config|get", ConfigGet, -3, kAdmin | kNoscript | kLoading | kStale, "2.0.0",
        "parameter [parameter ...]", "Reads the options whose names fit patterns",
        "O(N*M) for N patterns and M options"),
    Row("config|set", ConfigSet, -4, kAdmin | kNoscript | kLoading | kStale | kAudited, "2.0.0",
        "parameter value [parameter value ...]",
        "Changes options; those that concern the data, at all nodes", "O(N) for N options")
        .Tips("request_policy:all_nodes response_policy:all_succeeded")
        .AsksLeadersIf(SetsOptionOfCluster)
        .Secrets(engine::IsValueOfSecretOption)
        .PartlyDoneIf(MayHaveSetSomeOptions),
    Row("config|resetstat", ConfigResetstat, 2, kAdmin | kNoscript | kLoading | kStale, "2.0.0", "",
        "Sets this node's counters back to zero", "O(1)"),
    Row("config|rewrite", ConfigRewrite, 2, kAdmin | kNoscript | kLoading | kStale | kAudited,
        "2.8.0", "", "Saves the options in effect to this node's configuration file",
        "O(N) for N options"),
};

}  // namespace

Rows ConfigRows() { return kConfigRows; }

}  // namespace holdfast::commands
