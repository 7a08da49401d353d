// What a command is: one row of the command table. row.h says how rows are written; the table
// itself is in commands/.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "request/trait.h"

namespace holdfast::script {
struct SessionCall;
}

namespace holdfast::engine {

class Client;
class CommandTable;
class Core;
class ExecContext;
class OwnedArgs;
class SessionContext;
struct Command;

// The arguments of a request; args[0] is the command's name as the client wrote it.
using Args = std::span<const std::string_view>;

// Runs a command on the partition of its keys (loop thread of the core that owns the partition).
using DataHandler = void (*)(ExecContext&);
// Runs a command that touches no key, on the connection's own core.
using SessionHandler = void (*)(SessionContext&);
// Puts a request that is about to leave its client's core into a form that any node understands
// (EVALSHA takes the script along). Returns an error when it can't: then that is the reply, and the
// request isn't sent.
using ForwardHandler = std::string_view (*)(Core& core, const Command** command, OwnedArgs* args);

// Whether this request may write or publish. For commands whose flags only say that they might
// (EVAL: the script may declare that it doesn't).
using WritesHandler = bool (*)(Core& core, Args args);

// Whether the client's own node answers this request from what it has of a history, whoever leads
// (history/readers.h). Then the session handler runs, also of a command on keys. The arity may be
// wrong.
using ReadsPastHandler = bool (*)(const Client& client, Args args);

// Sends a data command outside MULTI on its way, instead of the dispatcher: one that asks
// partitions in several steps. False: it has done nothing, and the request goes the usual way.
using SendHandler = bool (*)(Client* client, const Command& command, Args args);

// How many items at either end of a list a request uses, where its row's ElementUse can't say that;
// see EndsUsedBy in request/key_part.h.
using EndsHandler = uint64_t (*)(Args args);

// Whether a request has a property that depends on its arguments.
using RequestTest = bool (*)(Args args);
// Whether args[i] is of some kind.
using ArgumentTest = bool (*)(Args args, size_t i);

// What a request does to a key with kKeyVariable: KeyFlag bits.
using KeyFlagsHandler = uint32_t (*)(Args args);

// See SafeToRepeatMs.
using RepeatHandler = int64_t (*)(Args args);

// For how many milliseconds a request waits for elements before it replies null; 0: for ever.
// Nullopt: it doesn't wait, or its timeout makes no sense. REQUIRES: the arity is right.
using TimeoutHandler = std::optional<int64_t> (*)(Args args);

// Runs a session command for a script, which has no connection (script/session_call.h).
using ScriptHandler = void (*)(script::SessionCall& call);

// Whether args[i] is a secret (config/redact.h). The arity may be wrong.
using SecretHandler = bool (*)(const Command& command, Args args, size_t i);

// What the audit log shows of args[i], where that isn't all but the secrets. `is_in_doubt`: the
// leader, which checks the arguments, may never have seen them.
using AuditHandler = std::string_view (*)(Args args, size_t i, bool is_in_doubt);

// Whether a request that has answered the error `reply` may have done a part of its work. Then the
// audit log shows its arguments.
using PartlyDoneHandler = bool (*)(Args args, std::string_view reply);

// The flags that COMMAND reports, under Redis's names.
enum CommandFlag : uint32_t {
  kWrite = 1u << 0,
  kReadonly = 1u << 1,
  kDenyOom = 1u << 2,  // refused when maxmemory is reached and nothing can be evicted
  kAdmin = 1u << 3,
  kPubsub = 1u << 4,
  kNoscript = 1u << 5,
  kBlocking = 1u << 6,
  kLoading = 1u << 7,
  kStale = 1u << 8,
  kSkipMonitor = 1u << 9,
  kSkipSlowlog = 1u << 10,
  kFast = 1u << 11,
  kNoAuth = 1u << 12,  // allowed before AUTH
  kMayReplicate = 1u << 13,
  kNoMulti = 1u << 14,
  kMovableKeys = 1u << 15,
  kAllowBusy = 1u << 16,
  kNoAsyncLoading = 1u << 17,
  kNoMandatoryKeys = 1u << 18,
  // Only nodes may run it: a client would get around the rights that the command for clients asks
  // for. COMMAND doesn't report this flag.
  kInternal = 1u << 19,
  // EXEC runs it before all others, and does nothing when it answers an error. COMMAND doesn't
  // report this flag.
  kGuard = 1u << 20,
  // Stands in front of another command, which is what runs (ONCE). COMMAND doesn't report it.
  kPrefix = 1u << 21,
  // Its clients are served by core 0 from then on. COMMAND doesn't report it.
  kAtFirstCore = 1u << 22,
  // A session command that those on keys behind it in a transaction may need (SCRIPT LOAD): EXEC
  // runs it before them, and again for its reply. COMMAND doesn't report it.
  kRunsAhead = 1u << 23,
  // A session command without kWrite that asks leaders, so that it needs the cluster's present
  // users (dispatch/old_users.h). A container passes it on to all its subcommands. COMMAND doesn't
  // report it.
  kAsksLeaders = 1u << 24,
  // It gets a line in the audit log (config/audit.h). COMMAND doesn't report it.
  kAudited = 1u << 25,
};

// ACL categories, under Redis's names; a command's read/write/fast/slow/admin/… categories that
// follow from its flags are added by the table.
enum AclCategory : uint32_t {
  kAclKeyspace = 1u << 0,
  kAclRead = 1u << 1,
  kAclWrite = 1u << 2,
  kAclString = 1u << 3,
  kAclBitmap = 1u << 4,
  kAclAdmin = 1u << 5,
  kAclFast = 1u << 6,
  kAclSlow = 1u << 7,
  kAclBlocking = 1u << 8,
  kAclDangerous = 1u << 9,
  kAclConnection = 1u << 10,
  kAclTransaction = 1u << 11,
  kAclScripting = 1u << 12,
  kAclPubsub = 1u << 13,
  kAclLock = 1u << 14,      // Holdfast's own: locks
  kAclSequence = 1u << 15,  // Holdfast's own: sequences
  kAclHash = 1u << 16,
  kAclSet = 1u << 17,
  kAclList = 1u << 18,
  kAclSortedSet = 1u << 19,
  kAclGeo = 1u << 20,
  kAclHyperloglog = 1u << 21,
  kAclStream = 1u << 22,
  kAclFirstModule = 1u << 23,  // each module has one from here on (request/module.h)
};

// What a command does to its keys, as COMMAND INFO's key specifications say.
enum KeyFlag : uint32_t {
  kKeyRo = 1u << 0,
  kKeyRw = 1u << 1,
  kKeyOw = 1u << 2,
  kKeyRm = 1u << 3,
  kKeyAccess = 1u << 4,
  kKeyUpdate = 1u << 5,
  kKeyInsert = 1u << 6,
  kKeyDelete = 1u << 7,
  kKeyVariable = 1u << 8,
  kKeyNotKey = 1u << 9,  // decides the slot like a key, and is none: a channel or an index
  // Stands for all keys that begin with it. COMMAND doesn't report this flag.
  kKeyPrefix = 1u << 10,
};

// Where a command's keys are among its arguments. A command has at most three specifications.
struct KeySpec {
  enum class Kind : uint8_t { kNone, kRange, kNumKeys, kKeyword, kStreams, kSortStore };
  Kind kind = Kind::kNone;
  // kRange: first argument that is a key; last (negative: counted from the end, -1 = the last
  // argument; not counted from `first`); step between keys.
  // kNumKeys: `first` is the argument that holds the number of keys, which follow it, `step` apart.
  // kKeyword: keys are the arguments behind each option `keyword`; the options begin at `first`.
  // The handler takes the last of them. All count here, so that no request can name one key and
  // touch another. kStreams: the first half of what follows the option STREAMS, which is the
  // argument `first` or a later one (XREAD). kSortStore: the argument behind the last option STORE
  // of SORT, whose options begin at `first`; none without that option.
  int first = 0;
  int last = 0;
  int step = 1;
  uint32_t flags = 0;
  std::string_view keyword = {};
};

// Where a request runs.
enum class Route : uint8_t {
  kSession,         // no keys; on the connection's core
  kKeys,            // on the partitions of its keys; as one transaction if there are several
  kMultiPartition,  // the same; a read of copies is split by key, and merged as `merge` says
  kEveryPartition,  // the whole keyspace: on every partition, replies merged
  kByCursor,        // SCAN: on the partition that its cursor points into
  kMeta,            // on the meta partition, which holds the cluster's records
  kPartition,       // on the partition whose number is the second argument
  kSlot,            // on the partition of the slot that the second argument names
};

// Whether a command needs the values of its keys, which may not be in memory (data/keyspace.h).
enum class ValueUse : uint8_t {
  kAlways,
  kNever,        // metas are enough: EXISTS, EXPIRE, and what replaces or deletes whole values
  kWithOptions,  // not when there are only a key and a value (SET)
  kOfFirstKey    // which goes to another key, whose own is replaced (COPY, MOVE, RENAME)
};

// Which elements of a collection a command uses (request/key_part.h). Unless that is kAny, a size
// in its reply has to include ExecContext::AbsentElements.
enum class ElementUse : uint8_t {
  kAny,
  kNone,          // it counts them, or adds some at an end of a list
  kEnd,           // one at an end
  kCountedEnd,    // as many at an end as the number after its key, or after COUNT, says
  kNamed,         // some of its arguments after the first
  kNamedInPairs,  // every other one of those
};

// Which arguments of a command are channels that a user needs rights to.
enum class ChannelUse : uint8_t {
  kNone,
  kPublishes,   // the first one; the second is the message
  kSubscribes,  // all
  kPatterns,    // all, as patterns that it subscribes to
};

// Which databases a command uses. Command::names_database finds those that are named.
enum class DatabaseUse : uint8_t {
  kSelected,          // if it uses any
  kSelects,           // the first argument names the one of the commands after it
  kSelectedAndNamed,  // it may write its key into another one
  kNamed,
  kAll,
};

// What the first argument of a command that runs a script is.
enum class ScriptSource : uint8_t { kNone, kBody, kSha1, kFunction };

// How the replies of several partitions become one.
enum class Merge : uint8_t {
  kNone,
  kSumIntegers,
  kArrayInKeyOrder,
  kConcatArrays,
  kFirstOk,
  kFirstNonNil,
  kHistories,  // HISTORY LIST
  kAnyOk,      // SCRIPT KILL: an OK, else an error that isn't NOTBUSY, else that
};

struct Command {
  std::string_view name = {};  // lower case
  int arity = 0;               // number of arguments with the name; negative: at least that many
  uint32_t flags = 0;
  Trait traits = {};
  KeySpec keys = {};
  KeySpec more_keys = {};  // second specification, e.g. BITOP's sources
  KeySpec last_keys = {};  // third one: GEORADIUS's STOREDIST
  Route route = Route::kSession;
  Merge merge = Merge::kNone;
  ValueUse values = ValueUse::kAlways;
  ElementUse elements = ElementUse::kAny;
  bool reads_other_keys = false;  // keys that FindKeys doesn't see: SORT's BY and GET
  // It concerns keys that it doesn't name, which may be anywhere: those that end with a session, or
  // come from a Redis.
  bool needs_every_partition = false;
  // It has no keys, and changes nothing but the map of databases. So it can run distributed, in
  // each partition by itself (request/txn_message.h); `merge` makes one reply of theirs.
  bool runs_in_each = false;
  DataHandler data = nullptr;
  SessionHandler session = nullptr;
  ForwardHandler forward = nullptr;
  WritesHandler writes = nullptr;
  ReadsPastHandler reads_past = nullptr;
  SendHandler send = nullptr;
  EndsHandler ends = nullptr;
  uint32_t acl = 0;
  ChannelUse channels = ChannelUse::kNone;
  DatabaseUse databases = DatabaseUse::kSelected;
  ScriptSource script = ScriptSource::kNone;

  // GET and SET need none of the following on their usual way. A null test says no.
  ArgumentTest names_database = nullptr;
  KeyFlagsHandler key_flags = nullptr;
  RequestTest asks_leaders = nullptr;  // where kAsksLeaders holds for some requests only
  RequestTest reads_index = nullptr;   // see ReadsIndex
  RequestTest only_renews = nullptr;   // it gives its key more time, and changes nothing else
  RepeatHandler safe_to_repeat_ms = nullptr;
  TimeoutHandler timeout_ms = nullptr;  // only where null says no more than that nothing came
  ScriptHandler in_script = nullptr;  // null: the session handler runs, with a client for this call
  SecretHandler is_secret = nullptr;
  AuditHandler audited_as = nullptr;
  PartlyDoneHandler partly_done = nullptr;
  // What a client of the HTTP port can do instead of a command that needs a lasting connection.
  // That of a container holds for its subcommands. Empty: the port runs the command.
  std::string_view instead_over_http = {};

  std::string_view since = {};
  std::string_view group = {};
  std::string_view complexity = {};
  std::string_view summary = {};
  // The arguments, in the notation of Redis's documentation, e.g. "key value [NX | XX]". Keys
  // behind options are found by it, so it has to name every option that takes values.
  std::string_view syntax = {};
  // Redis's command tips, separated by blanks, e.g. "nondeterministic_output".
  std::string_view tips = {};
  std::span<const Command> subcommands = {};
  // Lines of the HELP subcommand, for containers.
  std::span<const std::string_view> help = {};

  // Set by the table. `parent`: the container of a subcommand, else empty. `id`: the row's number.
  std::string_view parent = {};
  uint32_t id = 0;
  const CommandTable* table = nullptr;

  bool has(CommandFlag flag) const { return (flags & flag) != 0; }
  bool has(Trait trait) const {
    return (static_cast<uint64_t>(traits) & static_cast<uint64_t>(trait)) != 0;
  }
  bool publishes() const { return channels == ChannelUse::kPublishes; }
  // Its channels are shard channels, which have slots.
  bool is_sharded() const { return has(kPubsub) && keys.kind != KeySpec::Kind::kNone; }
  bool selects() const { return databases == DatabaseUse::kSelects; }
  bool crosses_databases() const { return databases == DatabaseUse::kSelectedAndNamed; }
  // Whether its keys decide where it runs.
  bool runs_on_keys() const { return route == Route::kKeys || route == Route::kMultiPartition; }
  bool names_prefix() const { return (keys.flags & kKeyPrefix) != 0; }
  // Its first argument names a search index, whose keys it reads (IndexName in row.h).
  bool searches() const { return names_prefix() && (keys.flags & kKeyNotKey) != 0; }
  bool NeedsValues(Args args) const {
    return values == ValueUse::kWithOptions ? args.size() > 3 : values != ValueUse::kNever;
  }
  bool OnlyRenews(Args args) const { return only_renews != nullptr && only_renews(args); }
  // Whether a full memory or disk refuses the request. A renewal passes, or its lock would be lost.
  bool NeedsRoom(Args args) const { return has(kDenyOom) && !OnlyRenews(args); }
  // Whether a data command may modify something when it runs.
  bool may_write() const { return (flags & (kWrite | kMayReplicate)) != 0; }
};

// A command to run, by itself or in a transaction.
struct Request {
  const Command* command;
  Args args;
  uint32_t db;  // the number that SELECT takes
};

// For how long a write may be sent again although it may have been done: its owner or token tells
// who it is for, and the answer is the one that counts then. 0: it may not. A LOCK may as long as
// the lease lasts; later it would take the lock a second time. (Any request may with ONCE.)
int64_t SafeToRepeatMs(const Command& command, Args args);
inline constexpr int64_t kAlwaysSafeMs = int64_t{1} << 60;
// For Row::SafeToRepeat: a request that may always be sent again, and the lease that args[i] gives
// (0 if that is missing or no number).
constexpr int64_t AlwaysSafe(Args) { return kAlwaysSafeMs; }
int64_t LeaseMsAt(Args args, size_t i);

// Whether the answer to such a write, sent again, may come from the first one having been done: an
// UNLOCK that answers 0 may have given the lock back itself, and a SESSION OPEN have opened it.
bool MayComeFromFirst(const Command& command, std::string_view reply);

// Where the cursor of a command by cursor stands: SCAN's, or a subcommand's.
inline size_t CursorAt(const Command& command) { return command.parent.empty() ? 1 : 2; }

// Appends the positions in `args` of the keys of a request. False when the arguments don't fit the
// specification (e.g. a numkeys that is not a number or too large); then nothing may be executed.
[[nodiscard]] bool FindKeys(const Command& command, Args args, std::vector<int>* positions);

// Whether FindKeys finds args[1] and no other key, and the request uses no key that it doesn't
// name. False may also mean that only FindKeys can tell.
inline bool HasOneKeyFirst(const Command& command, Args args) {
  using Kind = KeySpec::Kind;
  const KeySpec& keys = command.keys;
  if (keys.kind != Kind::kRange || keys.first != 1 || args.size() < 2) return false;
  if (keys.last != 1 && (keys.last != -1 || std::ssize(args) != 1 + keys.step)) return false;
  if (command.names_prefix() || command.reads_other_keys || command.needs_every_partition)
    return false;
  if (command.last_keys.kind != Kind::kNone) return false;
  const KeySpec& more = command.more_keys;
  if (more.kind != Kind::kKeyword) return more.kind == Kind::kNone;
  for (auto i = static_cast<size_t>(more.first); i < args.size(); ++i) {
    if (args[i].size() == more.keyword.size()) return false;
  }
  return true;
}

// The same as FindKeys, with what the request does to each key: KeyFlag bits. Where that depends on
// options, those of this request count.
struct KeyUse {
  int position = 0;
  uint32_t flags = 0;
};
[[nodiscard]] bool FindKeyUses(const Command& command, Args args, std::vector<KeyUse>* keys);
// The KeyFlag bits of the keys of one of the command's specifications.
uint32_t KeyFlagsOf(const Command& command, const KeySpec& spec, Args args);

// Whether the request concerns keys that it doesn't name, which may be anywhere: SORT … BY
// weight_*, SESSION CLOSE, RANGE of a prefix without a hash tag.
bool UsesOtherKeys(const Command& command, Args args);
// The databases in which a write may change single keys, a bit for each: none for a flush or swap.
// Of a script only the selected one is known. REQUIRES: the arity fits.
uint32_t WrittenDatabases(const Request& request);
// Whether the command, sent to `db`, names only databases among these, a bit for each. A script may
// still select others.
inline bool IsForDatabases(const Command& command, uint32_t db, uint32_t databases) {
  return command.databases == DatabaseUse::kSelected && (databases >> db & 1) != 0;
}
// Whether the request needs the index args[1] up to date: a search, or FT.DROPINDEX with DD.
bool ReadsIndex(const Command& command, Args args);
// Whether the command is a read of keys that a follower may answer.
bool IsKeyRead(const Command& command);
// Whether it is one that no client could tell from the leader's when a current copy answers it.
bool IsPlainRead(const Command& command);
inline bool RunsScript(const Command& command) {
  return (command.acl & kAclScripting) != 0 && command.route == Route::kKeys;
}

// The name in error texts and statistics: "get", "config|get".
std::string FullName(const Command& command);

// Whether `argc` arguments suit the command's arity.
[[nodiscard]] inline bool ArityFits(const Command& command, size_t argc) {
  return command.arity >= 0 ? argc == static_cast<size_t>(command.arity)
                            : argc >= static_cast<size_t>(-command.arity);
}

// The table, as the layers below commands/ see it. Set once at startup, before any core runs.
class CommandTable {
 public:
  virtual ~CommandTable() = default;
  // The command, or nullptr. `name` in any case.
  virtual const Command* Find(std::string_view name) const = 0;
  // The subcommand of a container, or nullptr.
  virtual const Command* FindSubcommand(const Command& container, std::string_view name) const = 0;
  // All top-level rows.
  virtual std::span<const Command> commands() const = 0;
  // Rows and subcommand rows together: ids are below this.
  virtual uint32_t size() const = 0;
  virtual const Command& ById(uint32_t id) const = 0;
};

}  // namespace holdfast::engine
