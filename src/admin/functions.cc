// FUNCTION: libraries of functions, which are records of the meta partition (script/library.h).
//
// A change takes two handlers. The session handler sends it to the meta partition, whichever node
// leads that, and answers when this node knows of the change. The data handler makes the change
// there, and answers [revision, reply]. Subcommands that show libraries run on the meta partition,
// too, and so see every change that any node has acknowledged.
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/check.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "cluster/cluster.h"
#include "cluster/meta/meta_table.h"
#include "config/redact.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"
#include "partition/partition.h"
#include "script/scripting.h"

namespace holdfast::commands {
namespace {

using engine::ExecContext;
using engine::Expiry;
using engine::Key;
using engine::SessionContext;
using script::Function;
using script::Library;

using LibraryMap = std::map<std::string, Library, std::less<>>;

script::Scripting& ScriptingOf(ExecContext& ctx) {
  return *ServicesOf(*ctx.partition().host()->core()).scripting;
}

// What follows sees uncommitted changes as well. A command that looks for more than the libraries
// that it changes has its reply wait for every entry so far (ExecContext::DependsOnAll).

template <typename Visit>
void ForEachRecord(ExecContext& ctx, const Visit& visit) {
  (void)cluster::ForEachMetaRecord(ctx.partition().keyspace(), [&visit](const auto& record) {
    if (record.key.starts_with(script::kLibraryPrefix)) visit(record);
    return Status::Ok();
  });
}

Library Decode(std::string_view key, std::string_view value) {
  Library library;
  CHECK(script::DecodeLibrary(key, value, &library).ok());
  return library;
}

LibraryMap AllLibraries(ExecContext& ctx) {
  ctx.DependsOnAll();
  LibraryMap libraries;
  ForEachRecord(ctx, [&libraries](const cluster::MetaChange& record) {
    Library library = Decode(record.key, record.value);
    std::string name = library.name;
    libraries.insert_or_assign(std::move(name), std::move(library));
  });
  return libraries;
}

bool HasLibrary(ExecContext& ctx, std::string_view name) {
  const std::string key_name = script::LibraryKey(name);
  return static_cast<bool>(ctx.FindForWriteIn(0, key_name));
}

uint64_t DeleteLibrary(ExecContext& ctx, std::string_view name) {
  const std::string key_name = script::LibraryKey(name);
  Key key = ctx.FindForWriteIn(0, key_name);
  CHECK(static_cast<bool>(key));
  return ctx.Delete(&key);
}

uint64_t PutLibrary(ExecContext& ctx, const Library& library) {
  const std::string key_name = script::LibraryKey(library.name);
  Key key = ctx.FindForWriteIn(0, key_name);
  const uint64_t revision =
      ctx.Put(&key, data::ObjectType::kString, script::EncodeLibrary(library), Expiry::Clear());
  ScriptingOf(ctx).libraries().NotePut(library, revision);
  return revision;
}

// Deletes all libraries but those that have a name in `kept`.
uint64_t DeleteOthers(ExecContext& ctx, const LibraryMap& kept) {
  std::vector<std::string> names;
  ForEachRecord(ctx, [&names, &kept](const cluster::MetaChange& record) {
    const std::string_view name = record.key.substr(script::kLibraryPrefix.size());
    if (!kept.contains(name)) names.emplace_back(name);
  });
  uint64_t revision = 0;
  for (const std::string& name : names) revision = DeleteLibrary(ctx, name);
  return revision;
}

// The name by which FunctionChanges knows a request.
uint64_t HashOfRequest(engine::Args args) {
  uint64_t hash = Hash64(ToLower(args[1]));
  for (const std::string_view arg : args.subspan(2)) hash = Hash64(arg, hash);
  return hash;
}

void WriteChange(const FunctionChanges::Change& change, resp::Writer& reply) {
  reply.Array(2);
  reply.Integer(static_cast<int64_t>(change.revision));
  change.is_load ? reply.Bulk(change.library) : reply.Ok();
}

// Answers a change that was made. `library`: the only one that it concerns, if any.
void ReplyChanged(ExecContext& ctx, uint64_t revision, std::string library = {}) {
  const engine::CoreState& core = *ctx.partition().host()->core();
  FunctionChanges::Change change{HashOfRequest(ctx.args), revision, std::move(library),
                                 EqualsIgnoreCase(ctx.args[1], "load"), core.clock().MonotonicMs()};
  WriteChange(change, ctx.reply);
  ServicesOf(core).function_changes.Note(std::move(change));
}

// Whether a library that isn't one of `added` has the function. Names are compared without their
// case, as calls do.
bool IsTaken(ExecContext& ctx, const Function& function, const LibraryMap& added) {
  const auto same = [&function](const Function& present) {
    return EqualsIgnoreCase(present.name, function.name);
  };
  for (const std::string& name : ScriptingOf(ctx).libraries().MayHave(function.name)) {
    if (added.contains(name)) continue;
    const std::string key_name = script::LibraryKey(name);
    const Key key = ctx.FindForWriteIn(0, key_name);
    if (!key) continue;
    const Library holder = Decode(key.object->key(), key.object->value());
    if (std::any_of(holder.functions.begin(), holder.functions.end(), same)) return true;
  }
  return false;
}

std::string AlreadyThere(const Function& function) {
  return "Function " + function.name + " already exists";
}

// Returns the error when a function of the new libraries is one of another library that stays, else
// an empty text.
std::string CheckFunctions(ExecContext& ctx, const LibraryMap& added) {
  for (const auto& [name, library] : added) {
    for (const Function& function : library.functions) {
      if (IsTaken(ctx, function, added)) return AlreadyThere(function);
    }
  }
  return {};
}

// Reads the library of `code` and checks it by itself. `is_there` says whether a name is taken.
// Returns the error, or an empty text.
template <typename IsThere>
std::string ReadCode(ExecContext& ctx, std::string_view code, const IsThere& is_there,
                     Library* library) {
  std::string wrong = script::ParseLibraryName(code, &library->name);
  if (!wrong.empty()) return wrong;
  if (is_there(library->name)) return "Library '" + library->name + "' already exists";
  library->code = code;
  return ScriptingOf(ctx).CheckLibrary(ctx, library->body(), &library->functions);
}

enum class Policy : uint8_t { kAppend, kReplace, kFlush };

bool ParsePolicy(ExecContext& ctx, Policy* policy) {
  *policy = Policy::kAppend;
  if (ctx.args.size() == 3) return true;
  const std::string_view name = ctx.args[3];
  if (EqualsIgnoreCase(name, "append")) return true;
  if (EqualsIgnoreCase(name, "replace")) {
    *policy = Policy::kReplace;
  } else if (EqualsIgnoreCase(name, "flush")) {
    *policy = Policy::kFlush;
  } else {
    ctx.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    return false;
  }
  return true;
}

// Reads the libraries of a payload and checks them against each other. Returns the error, or an
// empty text.
std::string ReadPayload(ExecContext& ctx, LibraryMap* libraries) {
  std::vector<std::string> codes;
  absl::flat_hash_set<std::string> functions;  // in lower case
  const auto is_there = [libraries](const std::string& name) { return libraries->contains(name); };
  std::string wrong = script::ReadLibraries(ctx.args[2], &codes);
  for (const std::string& code : codes) {
    if (!wrong.empty()) return wrong;
    Library library;
    wrong = ReadCode(ctx, code, is_there, &library);
    if (!wrong.empty()) return wrong;
    for (const Function& function : library.functions) {
      if (!functions.insert(ToLower(function.name)).second) return AlreadyThere(function);
    }
    std::string name = library.name;
    libraries->emplace(std::move(name), std::move(library));
  }
  return wrong;
}

// Checks the new libraries against the present ones. Returns the error, or an empty text.
std::string CheckAdded(ExecContext& ctx, const LibraryMap& added, Policy policy) {
  if (policy == Policy::kFlush) return {};
  for (const auto& [name, library] : added) {
    if (policy == Policy::kAppend && HasLibrary(ctx, name)) {
      return "Library " + name + " already exists";
    }
  }
  return CheckFunctions(ctx, added);
}

// ---- On the meta partition

// FUNCTION LOAD [REPLACE] code
void ApplyFunctionLoad(ExecContext& ctx) {
  bool replace = false;
  for (size_t i = 2; i + 1 < ctx.args.size(); ++i) {
    if (!EqualsIgnoreCase(ctx.args[i], "replace")) {
      return ctx.Error("ERR Unknown option given: " + std::string(ctx.args[i]));
    }
    replace = true;
  }
  ctx.DependsOnAll();
  const auto is_there = [&ctx, replace](const std::string& name) {
    return !replace && HasLibrary(ctx, name);
  };
  Library library;
  std::string wrong = ReadCode(ctx, ctx.args.back(), is_there, &library);
  if (!wrong.empty()) return ctx.Error("ERR " + wrong);
  const std::string name = library.name;
  const LibraryMap added = {{name, std::move(library)}};
  wrong = CheckFunctions(ctx, added);
  if (!wrong.empty()) return ctx.Error("ERR " + wrong);
  ReplyChanged(ctx, PutLibrary(ctx, added.begin()->second), name);
}

// FUNCTION DELETE name
void ApplyFunctionDelete(ExecContext& ctx) {
  if (!HasLibrary(ctx, ctx.args[2])) return ctx.Error("ERR Library not found");
  ReplyChanged(ctx, DeleteLibrary(ctx, ctx.args[2]), std::string(ctx.args[2]));
}

// FUNCTION FLUSH [ASYNC | SYNC]
void ApplyFunctionFlush(ExecContext& ctx) {
  ctx.DependsOnAll();
  ReplyChanged(ctx, DeleteOthers(ctx, {}));
}

// FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]
void ApplyFunctionRestore(ExecContext& ctx) {
  Policy policy;
  if (!ParsePolicy(ctx, &policy)) return;
  ctx.DependsOnAll();
  LibraryMap added;
  std::string wrong = ReadPayload(ctx, &added);
  if (wrong.empty()) wrong = CheckAdded(ctx, added, policy);
  if (!wrong.empty()) return ctx.Error("ERR " + wrong);
  uint64_t revision = policy == Policy::kFlush ? DeleteOthers(ctx, added) : 0;
  for (const auto& [name, library] : added) revision = PutLibrary(ctx, library);
  ReplyChanged(ctx, revision);
}

// FUNCTION CLAIM request node
void FunctionClaim(ExecContext& ctx) {
  uint64_t request;
  raft::NodeId node;
  if (!ParseUint64(ctx.args[2], &request) || !ParseUint64(ctx.args[3], &node)) {
    return ctx.Error(engine::kSyntaxError);
  }
  ctx.DependsOnAll();
  const engine::CoreState& core = *ctx.partition().host()->core();
  const FunctionChanges::Change* change =
      ServicesOf(core).function_changes.Claim(request, node, core.clock().MonotonicMs());
  if (change == nullptr) return ctx.Error("ERR no such change is left to claim");
  WriteChange(*change, ctx.reply);
}

// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]
void FunctionList(ExecContext& ctx) {
  bool with_code = false;
  std::optional<std::string_view> pattern;
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (!with_code && EqualsIgnoreCase(ctx.args[i], "withcode")) {
      with_code = true;
    } else if (!pattern && EqualsIgnoreCase(ctx.args[i], "libraryname")) {
      if (i + 1 == ctx.args.size()) return ctx.Error("ERR library name argument was not given");
      pattern = ctx.args[++i];
    } else {
      return ctx.Error("ERR Unknown argument " + std::string(ctx.args[i]));
    }
  }
  LibraryMap libraries = AllLibraries(ctx);
  std::erase_if(libraries, [&pattern](const auto& entry) {
    return pattern.has_value() && !GlobMatch(*pattern, entry.first, /*ignore_case=*/true);
  });
  ctx.reply.Array(libraries.size());
  for (const auto& [name, library] : libraries) {
    ctx.reply.Map(with_code ? 4 : 3);
    ctx.reply.Bulk("library_name");
    ctx.reply.Bulk(name);
    ctx.reply.Bulk("engine");
    ctx.reply.Bulk("LUA");
    ctx.reply.Bulk("functions");
    ctx.reply.Array(library.functions.size());
    for (const Function& function : library.functions) {
      ctx.reply.Map(3);
      ctx.reply.Bulk("name");
      ctx.reply.Bulk(function.name);
      ctx.reply.Bulk("description");
      if (function.description.has_value()) {
        ctx.reply.Bulk(*function.description);
      } else {
        ctx.reply.Null();
      }
      ctx.reply.Bulk("flags");
      const size_t mark = ctx.reply.Mark();
      size_t flags = 0;
      for (const script::NamedFlag& flag : script::NamedFlags()) {
        if ((function.flags & flag.flag) == 0) continue;
        ctx.reply.Simple(flag.name);
        ++flags;
      }
      ctx.reply.SetAt(mark, flags);
    }
    if (!with_code) continue;
    ctx.reply.Bulk("library_code");
    ctx.reply.Bulk(library.code);
  }
}

void FunctionDump(ExecContext& ctx) {
  const LibraryMap libraries = AllLibraries(ctx);
  std::vector<const Library*> all;
  all.reserve(libraries.size());
  for (const auto& [name, library] : libraries) all.push_back(&library);
  ctx.reply.Bulk(script::DumpLibraries(all));
}

// ---- On any node

// Finds errors that need no other node. False, with the error replied, when there is one.
bool CheckChange(SessionContext& ctx) {
  const std::string_view name = ctx.command.name;
  const bool flush = name == "flush";
  if ((flush && ctx.args.size() > 3) || (name == "restore" && ctx.args.size() > 4)) {
    ctx.ErrorUnknownSubcommand();
    return false;
  }
  if (flush && ctx.args.size() == 3 && !EqualsIgnoreCase(ctx.args[2], "sync") &&
      !EqualsIgnoreCase(ctx.args[2], "async")) {
    ctx.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    return false;
  }
  return true;
}

void FinishChange(Deferred* deferred, const resp::Reply& reply) {
  deferred->Finish([&reply](resp::Writer& writer) {
    if (reply.is_error()) {
      writer.Error(reply.string);
    } else if (reply.type == resp::ReplyType::kBulk) {
      writer.Bulk(reply.string);
    } else {
      writer.Ok();
    }
  });
}

// Whether the error is the one that a change gets when it has been made already.
bool IsErrorOfRepeat(const resp::Reply& reply) {
  return reply.string.starts_with("ERR Library ") &&
         (reply.string.ends_with(" already exists") || reply.string.ends_with(" not found"));
}

// Claims the change for this node, also if this node has made it, and answers the client. `reply`:
// what the request itself has got.
void ClaimChange(const std::shared_ptr<Deferred>& deferred, const resp::Reply& reply) {
  engine::Core& core = deferred->home();
  const engine::CommandTable& table = core.engine().commands();
  ServicesOf(core).scripting->Change(
      core, *table.FindSubcommand(*table.Find("function"), "claim"),
      {"function", "claim", std::to_string(HashOfRequest(deferred->args().args())),
       std::to_string(core.engine().identity().node_id)},
      [deferred, reply](const resp::Reply& claimed) {
        FinishChange(deferred.get(), reply.is_error() && !claimed.is_error() ? claimed : reply);
      });
}

// FUNCTION LOAD, DELETE, FLUSH and RESTORE.
void FunctionChange(SessionContext& ctx) {
  if (!CheckChange(ctx)) return;
  const cluster::Cluster* const cluster = ServicesOf(ctx.core).cluster;
  const bool asks_all_masters = cluster != nullptr && cluster->RoutesBySlots(ctx.client);
  const std::vector<std::string> args(ctx.args.begin(), ctx.args.end());
  ServicesOf(ctx.core).scripting->Change(
      ctx.core, ctx.command, args,
      [deferred = Deferred::Make(ctx), asks_all_masters](const resp::Reply& reply) {
        const bool claims = asks_all_masters && (!reply.is_error() || IsErrorOfRepeat(reply));
        claims ? ClaimChange(deferred, reply) : FinishChange(deferred.get(), reply);
      });
}

using Running = std::optional<engine::LongRuns::Script>;

// The one that has run for the longest time.
Running LongestOn(engine::Core& core) {
  Running longest;
  for (const auto& partition : core.partitions()) {
    if (partition->is_meta()) continue;
    Running running = partition->runs().FindScript();
    if (running && (!longest || running->duration_ms > longest->duration_ms)) {
      longest = std::move(running);
    }
  }
  return longest;
}

void WriteRunning(const script::Libraries& libraries, const Running& running, resp::Writer& reply) {
  reply.Map(2);
  reply.Bulk("running_script");
  if (running) {
    const auto set = libraries.Present();
    const script::LibrarySet::Found* found = set->Find(running->request[1]);
    reply.Map(3);
    reply.Bulk("name");
    reply.Bulk(found == nullptr ? running->request[1]
                                : found->library->functions[found->function].name);
    reply.Bulk("command");
    reply.Array(running->request.size());
    for (const std::string& arg : running->request) reply.Bulk(arg);
    reply.Bulk("duration_ms");
    reply.Integer(running->duration_ms);
  } else {
    reply.Null();
  }
  reply.Bulk("engines");
  reply.Map(1);
  reply.Bulk("LUA");
  reply.Map(2);
  reply.Bulk("libraries_count");
  reply.Integer(static_cast<int64_t>(libraries.count()));
  reply.Bulk("functions_count");
  reply.Integer(static_cast<int64_t>(libraries.functions()));
}

// The script that this node runs, and the libraries that it knows.
void FunctionStats(SessionContext& ctx) {
  const script::Libraries* libraries = &ServicesOf(ctx.core).scripting->libraries();
  GatherReply<Running>(ctx, LongestOn, [libraries](std::vector<Running>& all, resp::Writer& reply) {
    Running longest;
    for (Running& one : all) {
      if (one && (!longest || one->duration_ms > longest->duration_ms)) {
        longest = std::move(one);
      }
    }
    if (longest && !longest->function) {
      reply.Error(engine::kBusy);
    } else {
      WriteRunning(*libraries, longest, reply);
    }
  });
}

constexpr std::string_view kFunctionHelp[] = {
    "LOAD [REPLACE] <FUNCTION CODE>",
    "    Install a library at all nodes. REPLACE lets it take the place of one of the same name.",
    "DELETE <LIBRARY NAME>",
    "    Drop a library at all nodes.",
    "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
    "    Describe the libraries, or those whose names fit the pattern, with their functions.",
    "    WITHCODE adds their source.",
    "STATS",
    "    Tell which function runs at this node, for which request and for how long, and count the",
    "    libraries and functions.",
    "KILL",
    "    Stop a running function that hasn't written yet.",
    "FLUSH [ASYNC|SYNC]",
    "    Drop every library at all nodes. ASYNC and SYNC make no difference.",
    "DUMP",
    "    Encode all libraries for RESTORE.",
    "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
    "    Install the libraries that DUMP has encoded. If a library's name is taken, APPEND "
    "(default)",
    "    fails, and REPLACE overwrites that library. FLUSH drops all present libraries first.",
    "    Two libraries can never have a function of the same name.",
};

constexpr std::string_view kChangeTips = "request_policy:all_shards response_policy:all_succeeded";

// Code may have secrets. Its first line names the library.
std::string_view AuditedCode(engine::Args args, size_t i, bool) {
  return args[i].substr(0, args[i].find('\n'));
}

// The payload of FUNCTION RESTORE is code too.
std::string_view AuditedPayload(engine::Args args, size_t i, bool) {
  return i == 2 ? engine::kRedacted : args[i];
}

// Unlike in Redis, MULTI can't queue what reads or changes libraries: a transaction doesn't include
// the meta partition, which has them.
constexpr Row kFunctionRows[] = {
    Container("function", "7.0.0", "Manages the cluster's libraries of Lua functions",
              kFunctionHelp),
    HelpRow("function|help", "7.0.0"),
    Row("function|load", FunctionChange, -3, kNoscript | kWrite | kDenyOom | kNoMulti | kAudited,
        "7.0.0", "[REPLACE] function-code", "Installs a library at all nodes",
        "O(N) for N bytes of code")
        .OnMeta(ApplyFunctionLoad)
        .Tips(kChangeTips)
        .AuditedAs(AuditedCode),
    Row("function|delete", FunctionChange, 3, kNoscript | kWrite | kNoMulti | kAudited, "7.0.0",
        "library-name", "Drops a library at all nodes", "O(N) for N functions")
        .OnMeta(ApplyFunctionDelete)
        .Tips(kChangeTips),
    Row("function|flush", FunctionChange, -2, kNoscript | kWrite | kNoMulti | kAudited, "7.0.0",
        "[ASYNC | SYNC]", "Drops every library at all nodes", "O(N) for N libraries")
        .OnMeta(ApplyFunctionFlush)
        .Tips(kChangeTips),
    Row("function|restore", FunctionChange, -3, kNoscript | kWrite | kDenyOom | kNoMulti | kAudited,
        "7.0.0", "serialized-value [FLUSH | APPEND | REPLACE]",
        "Installs the libraries that FUNCTION DUMP has encoded", "O(N) for N bytes of code")
        .OnMeta(ApplyFunctionRestore)
        .Tips(kChangeTips)
        .AuditedAs(AuditedPayload),
    Row("function|claim", FunctionClaim, 4, kAdmin | kNoscript | kNoMulti | kInternal, "0.4.0",
        "request node", "Takes a recent change of libraries as a node's own; nodes send this",
        "O(N) for N recent changes")
        .RunsOn(Route::kMeta),
    Row("function|list", FunctionList, -2, kNoscript | kNoMulti, "7.0.0",
        "[LIBRARYNAME library-name-pattern] [WITHCODE]",
        "Describes the libraries and their functions", "O(N) for N functions")
        .RunsOn(Route::kMeta)
        .Tips("nondeterministic_output_order"),
    Row("function|dump", FunctionDump, 2, kNoscript | kNoMulti, "7.0.0", "",
        "Encodes all libraries for FUNCTION RESTORE", "O(N) for N bytes of code")
        .RunsOn(Route::kMeta),
    Row("function|stats", FunctionStats, 2, kNoscript | kAllowBusy, "7.0.0", "",
        "Tells which function runs at this node, and counts the libraries", "O(N) for N partitions")
        .Tips("nondeterministic_output request_policy:all_shards response_policy:special"),
};

}  // namespace

Rows FunctionRows() { return kFunctionRows; }

}  // namespace holdfast::commands
