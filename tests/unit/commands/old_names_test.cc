// The conditions on names that the rows' properties replace, compared with them for every row.
#include <set>
#include <string>
#include <vector>

#include "base/numbers.h"
#include "base/rng.h"
#include "commands/table.h"
#include "config/config.h"
#include "config/redact.h"
#include "dispatch/field_names.h"
#include "partition/txn/workspace.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

bool In(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

bool OldPasswordRule(Args args, size_t i) {
  return args[i].substr(0, 1).find_first_of(i == 2 ? ">" : "><#!") == 0;
}

bool OldSecret(const Command& c, Args args, size_t i) {
  const std::string name = FullName(c);
  if (name == "auth") return i > 0;
  if (name == "hello") {
    for (size_t back = 1; back <= 2 && i > back; ++back) {
      if (i - back >= 2 && EqualsIgnoreCase(args[i - back], "AUTH")) return true;
    }
  }
  if (In(name, {"acl|setuser", "cluster|setusers"})) return i > 1;
  if (name == "acl|deluser") return OldPasswordRule(args, i);
  if (name == "acl|resttoken") return i > 2;
  if (name == "acl|dryrun") {
    return i >= 4 && In(ToLower(args[3]), {"auth", "hello", "acl", "config", "cluster"});
  }
  if (!In(name, {"config|set", "cluster|setoption"}) || i < 3 || i % 2 == 0) return false;
  const Option* option = FindOption(args[i - 1]);
  return option == nullptr || (option->flags & kSecret) != 0;
}

std::string_view OldAudited(const Command& c, Args args, size_t i) {
  if (c.name == "setuser") return OldPasswordRule(args, i) ? kRedacted : args[i];
  if (c.name == "restore" && i == 2) return kRedacted;
  if (c.name == "load") return args[i].substr(0, args[i].find('\n'));
  return OldSecret(c, args, i) ? kRedacted : args[i];
}

int64_t OldRepeatMs(const Command& c, Args args) {
  if (c.parent == "etcd" && c.name == "keepalive") return kAlwaysSafeMs;
  if ((c.acl & kAclLock) == 0) return 0;
  if (c.name == "extend" || c.name == "unlock") return args.size() == 5 ? kAlwaysSafeMs : 0;
  if (c.name == "keep") return kAlwaysSafeMs;
  size_t lease = 3;
  if (c.name == "lockm") {
    int64_t names;
    if (!ParseInt64(args[1], &names) || names < 1 || names > 1 << 20) return 0;
    lease += static_cast<size_t>(names);
  } else if (c.name != "lock" && c.name != "open") {
    return 0;
  }
  int64_t ms;
  if (lease >= args.size() || !ParseInt64(args[lease], &ms)) return 0;
  return std::clamp<int64_t>(ms, 0, kAlwaysSafeMs);
}

void CompareConnections(const Command& c) {
  const std::string_view n = c.name;
  const bool top = c.parent.empty();
  const bool session = c.route == Route::kSession;
  CHECK(c.has(kRunsInsideMulti) ==
        (top && In(n, {"exec", "discard", "multi", "watch", "quit", "reset"})));
  CHECK(c.has(kRunsWhileSubscribed) ==
        (top && In(n, {"ping", "subscribe", "unsubscribe", "psubscribe", "punsubscribe",
                       "ssubscribe", "sunsubscribe", "quit", "reset"})));
  CHECK(c.has(kBeginsMulti) == (n == "multi"));
  CHECK(c.has(kRunsQueued) == (n == "exec"));
  CHECK(c.has(kWatchesKeys) == (n == "watch"));
  CHECK((c.has(kCountsCopies) && session) == (top && In(n, {"wait", "waitaof"})));
  CHECK(c.has(kCountsCopies) == In(n, {"wait", "waitaof"}));
  CHECK((c.has(kKeepsCaching) && c.subcommands.empty()) == (c.parent == "client"));
  CHECK(c.has(kIgnoresPause) == (n == "client" || c.parent == "client"));
  CHECK(c.has(kUsesFieldSets) == (n == "himport" || c.parent == "himport"));
  CHECK(NeedsFieldNames(c) == (c.parent == "himport" && n == "set"));
  CHECK(c.has(kChecksHealth) == (n == "ping"));
  CHECK(c.has(kEndsConnection) == (n == "quit"));
  CHECK(c.has(kOnlyEchoes) == In(n, {"ping", "echo"}));
  if (top) CHECK(c.has(kChangesConnection) == In(n, {"client", "himport"}));
  CHECK(c.has(kRunsWhenRemoved) == (n == "psync"));
  CHECK(c.has(kSilentWhenRemoved) == (n == "sentinel" || c.parent == "sentinel"));
  CHECK(c.publishes() == In(n, {"publish", "spublish"}));
  if (c.publishes()) CHECK(c.is_sharded() == (n == "spublish"));
  CHECK((c.channels == ChannelUse::kSubscribes) == In(n, {"subscribe", "ssubscribe"}));
  CHECK((c.channels == ChannelUse::kPatterns) == (n == "psubscribe"));
  CHECK(c.selects() == (n == "select"));
  CHECK(c.has(kDebugs) == (n == "debug"));
  CHECK((c.in_script != nullptr) == (top && In(n, {"select", "ping", "publish", "spublish", "wait",
                                                   "waitaof", "echo", "time", "debug"})));
  CHECK(c.has(kShowsHelp) == (n == "help"));
  CHECK(c.has(kEndsWithFloat) == (n == "incrbyfloat"));
  CHECK(c.instead_over_http.empty() !=
        In(FullName(c),
           {"multi",      "exec",       "discard",      "watch",        "unwatch",      "subscribe",
            "psubscribe", "ssubscribe", "unsubscribe",  "punsubscribe", "sunsubscribe", "feed",
            "auth",       "hello",      "client|reply", "reset",        "quit",         "monitor",
            "sync",       "psync",      "replconf"}));
}

void CompareData(const Command& c) {
  const std::string_view n = c.name;
  const bool has_keys = c.route == Route::kKeys || c.route == Route::kMultiPartition;
  const bool inside = In(c.parent, {"object", "memory", "debug"});
  CHECK(MayRunDistributed(c) == (c.has(kPubsub)
                                     ? c.data != nullptr
                                     : has_keys && !c.names_prefix() && !inside &&
                                           (!c.needs_every_partition || c.parent == "session")));
  CHECK(c.has(kChangesMembers) == In(n, {"addnode", "removenode"}));
  CHECK(c.has(kStartsMoves) == (c.route == Route::kMeta && In(n, {"removenode", "setmove"})));
  CHECK(c.has(kMovesLeader) == (n == "transfer"));
  CHECK((c.asks_leaders != nullptr) == (FullName(c) == "config|set"));
  CHECK((c.partly_done != nullptr) == (FullName(c) == "config|set"));
  CHECK((c.databases == DatabaseUse::kNamed) == (n == "swapdb"));
  CHECK((c.databases == DatabaseUse::kAll) == (n == "flushall"));
  CHECK((c.script == ScriptSource::kFunction) == n.starts_with("fcall"));
  CHECK((c.script == ScriptSource::kSha1) == n.starts_with("evalsha"));
  CHECK((c.script == ScriptSource::kBody) == (n.starts_with("eval") && !n.starts_with("evalsha")));
  if (n.starts_with("eval")) CHECK(c.has(kReadonly) == n.ends_with("_ro"));
  CHECK(MayComeFromFirst(c, ":0\r\n") == ((c.acl & kAclLock) != 0 && In(n, {"unlock", "open"})));
  CHECK((c.key_flags != nullptr) == ((c.keys.flags & kKeyVariable) != 0));
  if (!c.subcommands.empty()) return;
  CHECK(c.has(kAboutCluster) == (c.parent == "cluster"));
  CHECK(c.has(kAboutSession) == (c.parent == "session"));
  CHECK(c.has(kClosesRevisions) == (c.parent == "history"));
  if (c.data == nullptr) return;
  CHECK(c.has(kDescribesKey) == inside);
  CHECK(c.has(kOnlyClosesRevisions) ==
        ((c.names_prefix() || c.parent == "history") && n == "close"));
  if (c.values != ValueUse::kNever) CHECK(c.has(kNeedsLittle) == (n == "set"));
  CHECK(c.has(kNeverAtomic) == (n == "keys"));
  CHECK(c.has(kOnlyAtomic) == (n == "swapdb"));
  CHECK(c.has(kTakesInPlace) == (n == "xreadgroup"));
  CHECK(c.has(kAlwaysTouches) == (n == "touch"));
  CHECK(c.has(kTakesLocks) == In(n, {"lock", "lockm"}));
  CHECK(c.has(kKeepsSession) == (FullName(c) == "session|keep"));
  CHECK(c.has(kKeepsLeases) == (FullName(c) == "etcd|keepalive"));
  CHECK(c.crosses_databases() == In(n, {"copy", "move"}));
}

// Returns what differs, if anything.
std::string CompareRequest(const Command& c, Args args) {
  const std::string_view n = c.name;
  if (SafeToRepeatMs(c, args) != OldRepeatMs(c, args)) return "repeat";
  const bool drops = n == "ft.dropindex" && args.size() >= 3 && EqualsIgnoreCase(args[2], "DD");
  if (ReadsIndex(c, args) != (c.searches() || drops)) return "index";
  const bool renews =
      n == "extend" || (n == "lock" && args.size() == 5 && EqualsIgnoreCase(args[4], "XX") &&
                        !EqualsIgnoreCase(args[3], "SESSION"));
  if ((c.only_renews != nullptr && c.only_renews(args)) != renews) return "renews";
  for (size_t i = 0; i < args.size(); ++i) {
    if (IsSecret(c, args, i) != OldSecret(c, args, i)) return "secret";
    if (i == 0) continue;
    const bool names = n == "copy" ? i > 3 && EqualsIgnoreCase(args[i - 1], "DB")
                                   : In(n, {"select", "swapdb"}) || (n == "move" && i == 2);
    const bool names_now = c.names_database != nullptr && c.names_database(args, i);
    if (names_now != (names && c.parent.empty())) return "database";
    if (!c.has(kAudited) || (i == 1 && !c.parent.empty()) || !ArityFits(c, args.size())) continue;
    const std::string_view shown = c.audited_as != nullptr ? c.audited_as(args, i, false)
                                   : IsSecret(c, args, i)  ? kRedacted
                                                           : args[i];
    if (shown != OldAudited(c, args, i)) return "audit";
  }
  if (c.key_flags == nullptr) return {};
  bool both = false;
  for (size_t i = n == "set" ? 3 : 2; i < args.size(); ++i) {
    both |= n == "set" ? In(ToLower(args[i]), {"get", "ifeq", "ifne", "ifdeq", "ifdne"})
                       : In(ToLower(args[i]), {"set", "incrby"});
  }
  const uint32_t plain = n == "set" ? kKeyOw | kKeyUpdate : kKeyRo | kKeyAccess;
  return c.key_flags(args) == (both ? kKeyRw | kKeyAccess | kKeyUpdate : plain) ? "" : "key flags";
}

TEST_CASE("every row answers as the conditions on its name did") {
  constexpr std::string_view kWords[] = {
      "1",       "2",      "-5",          "1000",    "auth", "DB",    "dd",   "XX",
      "SESSION", ">p",     "#h",          "on",      "get",  "",      "a\nb", "IFEQ",
      "set",     "incrby", "requirepass", "timeout", "acl",  "Config"};
  const CommandTable& table = commands::Table();
  const Command& dryrun = *table.FindSubcommand(*table.Find("acl"), "dryrun");
  Rng rng(1);
  for (uint32_t id = 0; id < table.size(); ++id) {
    const Command& c = table.ById(id);
    INFO(FullName(c));
    CompareConnections(c);
    CompareData(c);
    const std::string_view tried[] = {"acl", "dryrun", "user", c.name, "x"};
    std::string differs = CompareRequest(dryrun, tried);
    for (int round = 0; round < 1000 && differs.empty(); ++round) {
      std::vector<std::string_view> args = {c.name};
      if (!c.parent.empty()) args.insert(args.begin(), c.parent);
      for (uint64_t more = 1 + rng.Below(6); more > 0; --more) {
        args.push_back(kWords[rng.Below(std::size(kWords))]);
      }
      differs = CompareRequest(c, args);
    }
    CHECK(differs == "");
  }
}

}  // namespace
}  // namespace holdfast::engine
