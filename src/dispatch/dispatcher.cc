#include "dispatch/dispatcher.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "access/acl_check.h"
#include "base/check.h"
#include "base/numbers.h"
#include "config/audit.h"
#include "dispatch/bundles.h"
#include "dispatch/copy_reads.h"
#include "dispatch/field_names.h"
#include "dispatch/gather.h"
#include "dispatch/missing_commands.h"
#include "dispatch/old_users.h"
#include "dispatch/removed_node.h"
#include "dispatch/run_at_once.h"
#include "dispatch/session_context.h"
#include "dispatch/turn.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "request/once.h"
#include "request/room_claim.h"
#include "resp/writer.h"

namespace holdfast::engine {
namespace {

// Commands and bytes that MULTI may queue.
constexpr size_t kMaxQueued = 1024 * 1024;

// "'a' 'b' ": as much of the arguments as Redis shows for an unknown command.
std::string ShowArgs(Args args) {
  std::string shown;
  for (size_t i = 1; i < args.size() && shown.size() < 128; ++i) {
    shown += '\'';
    shown += args[i].substr(0, 128 - std::min<size_t>(128, shown.size()));
    shown += "' ";
  }
  return shown;
}

std::string NotWhileSubscribed(const Command& command) {
  return "ERR Can't execute '" + FullName(command) +
         "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
         "context";
}

}  // namespace

// A subcommand's row, where there is one.
const Command* Resolve(Client* client, Args args) {
  const CommandTable& table = client->core->engine().commands();
  const Command* command = table.Find(args[0]);
  if (command == nullptr) {
    const std::string note = MissingFeatureNote(args[0]);
    Reject(client, nullptr,
           "ERR unknown command '" + std::string(args[0].substr(0, 128)) + "'" +
               (note.empty() ? ", with args beginning with: " + ShowArgs(args) : note));
    return nullptr;
  }
  if (command->subcommands.empty() || args.size() < 2) return command;
  const Command* subcommand = table.FindSubcommand(*command, args[1]);
  // Only an InternalClient has no user. It may run internal subcommands.
  if (subcommand != nullptr && subcommand->has(kInternal) && client->user != nullptr) {
    subcommand = nullptr;
  }
  if (subcommand == nullptr) {
    Reject(client, command,
           "ERR unknown subcommand '" + std::string(args[1].substr(0, 128)) + "'. Try " +
               ToUpper(command->name) + " HELP.");
  }
  return subcommand;
}

void RunSession(Client* client, const Command& command, Args args, bool in_transaction,
                const TransactionGate* behind) {
  // As in Redis any command first evicts keys when clients' buffers have taken too much memory, so
  // that INFO shows the memory after that.
  if (client->core->config().maxmemory_bytes != 0 && !in_transaction) {
    client->core->evictor().Tick();
  }
  const int64_t begin_ns = client->core->clock().MonotonicNs();
  std::optional<PubSub::AfterReply> after_reply;
  if (client->subscribed()) after_reply.emplace(client);
  // The handler writes into a string of its own: it may reserve places in the queue meanwhile.
  std::string reply;
  resp::Writer writer(&reply, client->protocol);
  SessionContext context(client, command, args, &writer);
  context.in_transaction = in_transaction;
  context.behind = behind;
  command.session(context);
  if (!reply.empty()) {
    client->replies.Begin(nullptr)->append(reply);
    if (context.replies_messages) {
      client->replies.CommitReady();
    } else {
      FinishReply(client);
    }
  }
  if (context.accounts_itself) return;
  if (command.has(kAudited)) AuditCommand({&command, args, client->db}, CallerOf(*client), reply);
  client->core->CommandDone({&command, args, client->db}, CallerOf(*client),
                            client->core->clock().MonotonicNs() - begin_ns, reply);
}

void Reject(Client* client, const Command* command, std::string_view error) {
  resp::Writer(client->replies.Begin(nullptr), client->protocol).Error(error);
  FinishReply(client);
  if (client->in_multi) client->multi_failed = true;
  if (command != nullptr) {
    client->core->CommandRejected(*command, error);
  } else {
    client->core->stats()->CountError(error);
  }
}

void Refuse(Client* client, const Command& command, std::string_view error) {
  // The HTTP port has sent the transaction's commands behind it, and says that none of them ran.
  if (client->by_http && command.has(kBeginsMulti)) client->in_multi = true;
  client->watch_failed |= command.has(kWatchesKeys) && error == kClusterDown;
  if (!command.has(kRunsQueued)) {
    Reject(client, &command, error);
    return;
  }
  ResetTransaction(client);
  UnwatchAll(client);
  Reject(client, &command, ErrorOfExec(error));
}

std::string ErrorOfExec(std::string_view why) {
  const bool keeps_code = why.starts_with("ONCE") || SaysInDoubt(why) || why == kClusterDown;
  return (keeps_code ? "" : "EXECABORT Transaction discarded because of: ") + std::string(why);
}

uint64_t ReserveReply(Client* client) {
  const uint64_t slot = client->replies.Reserve();
  NoteReserved(client, slot);
  return slot;
}

void NoteReserved(Client* client, uint64_t slot) {
  if (client->reply_mode != ReplyMode::kOn) client->muted_slots.push_back(slot);
}

void FinishReply(Client* client) {
  if (client->reply_mode == ReplyMode::kOn) {
    client->replies.CommitReady();
  } else {
    client->replies.Abandon();
  }
}

void FinishReply(Client* client, Partition* partition, const ExecResult& result) {
  if (client->reply_mode == ReplyMode::kOn) {
    client->replies.Commit(partition, result.gate, result.is_write);
  } else if (result.gate.point.is_set() || !partition->IsOpen(result.gate)) {
    client->replies.CommitMuted(partition, result.gate, result.is_write);
  } else {
    client->replies.Abandon();
  }
}

namespace {

// ---- MULTI

// Whether a transaction that needs memory can't get it. Eviction makes room for its queue, unless
// that alone is larger than maxmemory.
bool LacksMemoryToQueue(const Client& client) {
  constexpr uint64_t kSmallQueueBytes = uint64_t{1} << 20;
  const Config& config = client.core->config();
  if (config.maxmemory_bytes == 0) return false;
  if (!config.Evicts()) return client.core->UsedMemory() > config.maxmemory_bytes;
  return client.queued_bytes > std::max(config.maxmemory_bytes, kSmallQueueBytes);
}

// Whether a job's worker may have sent the transaction, and it fits into the spare room
// (request/room_claim.h).
bool GuardsJob(const Client& client) {
  const uint64_t limit_bytes = client.core->config().maxmemory_bytes;
  if (client.queued_bytes > WithSpareRoom(limit_bytes) - limit_bytes) return false;
  for (const QueuedCommand& queued : client.queued) {
    if (!queued.command->has(kGuard)) break;
    if (queued.command->has(kGuardsJob)) return true;
  }
  return false;
}

void Queue(Client* client, const Command& command, Args args, const Destination& where) {
  if (command.has(kNoMulti)) {
    Reject(client, &command, "ERR Command not allowed inside a transaction");
    return;
  }
  const bool runs_once = !client->queued.empty() && client->queued[0].command->has(kPrefix);
  if (runs_once && !MayRunOnce(command)) {
    Reject(client, &command, kOnceOnKeys);
    return;
  }
  const Config& config = client->core->config();
  // Only EXEC finds out whether it was done before with ONCE, or whether it renews or ends a job.
  if (command.NeedsRoom(args) && !runs_once && LacksMemoryToQueue(*client) && !GuardsJob(*client)) {
    Reject(client, &command, config.Evicts() ? kQueueAboveMaxmemory : kOutOfMemory);
    return;
  }
  if (client->queued.size() >= kMaxQueued ||
      client->queued_bytes > config.query_buffer_limit_bytes) {
    Reject(client, &command, "ERR transaction is too large");
    return;
  }
  client->queued_at.any_key |= where.any_key;
  for (const uint32_t id : where.of_keys) client->queued_at.Add(id);
  constexpr size_t kUsualCommands = 4;
  client->queued.reserve(kUsualCommands);
  client->queued.push_back({&command, OwnedArgs(args), client->next_db()});
  client->queued_bytes += client->queued.back().args.MemoryBytes();
  client->queued_may_write |= RequestMayWrite(client->core, command, args);
  client->replies.Begin(nullptr)->append("+QUEUED\r\n");
  FinishReply(client);
}

// Whether too much waits on the way of the request. Asked only when something waits at all.
bool MustWait(const Client& client, const Command& command, Args args, const Destination& where) {
  const bool is_exec = command.has(kRunsQueued);
  if (!is_exec && command.route == Route::kSession) return false;
  size_t bytes = is_exec ? client.queued_bytes : 0;
  for (const std::string_view arg : args) bytes += arg.size();
  // Each client may have one small request under way. Otherwise a lock would wait for as long as
  // the pipelines of a bulk load keep the way full.
  if (bytes <= Router::kLargeBytes && client.replies.open_slots() == 0) return false;
  const auto is_full = [&router = client.core->router(), bytes](uint32_t partition) {
    return router.Full(partition, bytes);
  };
  if (is_exec) {
    const Destination& all = client.queued_at;
    return !all.any_key && all.of_keys.size() == 1 && is_full(all.of_keys[0]);
  }
  const bool has_keys = command.runs_on_keys();
  return has_keys ? std::ranges::any_of(where.of_keys, is_full)
                  : std::ranges::any_of(client.core->engine().map().partition_ids(), is_full);
}

void NoticeEndOfSeries(Client* client) {
  const Pipeline* const pipeline = client->core->forwarding().FindPipeline(client->id);
  if (pipeline == nullptr || pipeline->operations.back()->LetsFollow()) client->series_bytes = 0;
}

// The error for a request while a long script keeps partitions busy; empty: it goes on. Commands on
// keys are refused by their partition. Refused here are queued commands on keys of a busy
// partition, and, when all partitions are busy, also commands without keys, as in Redis.
std::string_view WhyBusy(const Client& client, const Command& command, const Destination& where,
                         bool queued) {
  const Engine& engine = client.core->engine();
  const uint32_t busy = engine.busy_partitions();
  if (busy == 0 || command.has(kAllowBusy)) return {};
  const SlotMap& map = engine.map();
  if (busy == map.partitions().size()) {
    return queued || command.route == Route::kSession ? map.first().standing->why_busy()
                                                      : std::string_view();
  }
  if (!queued || where.of_keys.size() != 1) return {};
  return map.Get(where.of_keys.front()).standing->why_busy();
}

// Gives a HIMPORT SET the names of its fields, which `named` holds. False: it was refused.
bool NameFields(Client* client, const Command& command, Args* args,
                std::vector<std::string_view>* named) {
  if (!NeedsFieldNames(command)) return true;
  const std::string_view error = AddFieldNames(*client, *args, named);
  if (error.empty()) {
    *args = *named;
    return true;
  }
  Reject(client, &command, error);
  AfterRequest(client, &command);
  return false;
}

void RunNow(Client* client, const Command& command, Args args, const Destination& where) {
  if (client->tracking == nullptr) return RunCommand(client, command, args, where);
  Tracking& tracking = client->core->tracking();
  const std::vector<std::string> without_log = tracking.KeysWithoutLog(*client, command, args);
  RunCommand(client, command, args, where);
  if (!without_log.empty()) tracking.TellChanged(client, without_log);
}

// Whether the client leaves for another core, which takes this request. Replicas get what is
// written at core 0.
bool MovesFor(Client* client, const Command& command) {
  if (client->in_multi) return false;
  if (command.has(kTiesToCore)) return client->MoveBeforeTying();
  return command.has(kAtFirstCore) && client->core->number() != 0 && client->watched.empty() &&
         !client->subscribed() && client->tracking == nullptr && !client->has_feeds() &&
         client->MoveToFirstCore();
}

bool HasMonitors(const Core& core) {
  return core.engine().counters().monitors.load(std::memory_order_relaxed) > 0;
}

// Whether nothing about the client or its node can queue, hold, refuse or watch its requests, apart
// from its user's rules and its turn. DispatchTo skips those steps then, and
// DispatchSimple has none of them. So a new one has to be named here, or it never counts.
bool IsOrdinary(const Client& client) {
  Core& core = *client.core;
  return !client.in_multi && client.tracking == nullptr && !client.subscribed() &&
         client.reply_mode == ReplyMode::kOn && client.pause_ticket == 0 &&
         client.series_bytes == 0 && !core.router().crowded() && !core.redirect_after_removal &&
         core.engine().busy_partitions() == 0 && !core.access().doubts_users() &&
         core.pause().until_ms == 0 && !HasMonitors(core);
}

// Ends a request that is to be dispatched again.
Dispatched PutOff(Client* client) {
  if (client->reply_mode == ReplyMode::kSkipThis) client->reply_mode = ReplyMode::kSkipNext;
  return Dispatched::kTryLater;
}

Dispatched RefuseNow(Client* client, const Command& command, std::string_view error) {
  Refuse(client, command, error);
  AfterRequest(client, &command);
  return Dispatched::kDone;
}

// True: the request is refused, since the client hasn't logged in, or its user may not run it.
[[gnu::always_inline]] inline bool IsRefusedByRules(Client* client, const Command& command,
                                                    Args args) {
  if (client->unrestricted) return false;
  const std::string refusal = client->core->access().WhyRefused(client, command, args);
  if (!refusal.empty()) RefuseNow(client, command, refusal);
  return !refusal.empty();
}

// Refuses or holds a request because of the state of its client or node. Nullopt: it goes on.
// `queued`: MULTI would queue it.
std::optional<Dispatched> RefuseOrHold(Client* client, const Command& command, Args args,
                                       const Destination& where, bool queued) {
  Core* const core = client->core;
  if (client->subscribed() && client->protocol == 2 && !command.has(kRunsWhileSubscribed)) {
    return RefuseNow(client, command, NotWhileSubscribed(command));
  }
  if (core->redirect_after_removal && SendAway(client, command, args)) {
    AfterRequest(client, &command);
    return Dispatched::kDone;
  }
  if (const std::string_view busy = WhyBusy(*client, command, where, queued); !busy.empty()) {
    return RefuseNow(client, command, busy);
  }
  if (core->access().doubts_users() && !queued && NeedsPresentUsers(*client, command, args)) {
    return core->access().HoldForUsers(client) ? PutOff(client)
                                               : RefuseNow(client, command, kClusterDown);
  }
  if (core->pause().until_ms != 0 && core->IsPaused(*client, command, args)) {
    core->WaitForPause(client);
    return PutOff(client);
  }
  return std::nullopt;
}

bool ChangesKeys(const Command& command) {
  return command.has(kWrite) || (command.may_write() && RunsScript(command));
}

void NoteQueuedWrites(Client* client) {
  std::optional<uint32_t> databases;
  for (const QueuedCommand& queued : client->queued) {
    if (!ChangesKeys(*queued.command)) continue;
    databases = databases.value_or(0) | WrittenDatabases(queued.request());
  }
  client->written_databases = databases.value_or(client->written_databases);
}

// The usual node: no request on keys has a hop to make.
bool LeadsAllHere(const Core& core) {
  const SlotMap& map = core.engine().map();
  return !map.is_divided() && map.first().core == core.number() && map.first().standing->leads();
}

}  // namespace

bool IsAllowed(const Client& client, const Request& request) {
  if (client.unrestricted || client.user == nullptr) return true;
  return CheckAcl(*client.user, request).allowed();
}

Dispatched AwaitEarlierRequests(Client* client) {
  client->waits_for_others = true;
  client->MarkDirty();  // its flush has it told when gates open
  return PutOff(client);
}

void NoteTaken(Client* client, const Command& command, Args args) {
  client->last_command = &command;
  ++client->commands;
  if (client->in_multi) {
    if (command.has(kRunsQueued) && !client->multi_failed) NoteQueuedWrites(client);
  } else if (ChangesKeys(command)) {
    client->written_databases = WrittenDatabases({&command, args, client->db});
  }
}

void AfterRequest(Client* client, const Command* command) {
  // A pause held the request, and another reason to look at it again has ended that.
  if (client->pause_ticket != 0) client->core->LeavePause(client);
  if (client->tracking == nullptr || client->in_multi) return;
  // A container is here only if the request had no subcommand, and was refused.
  const bool keeps_caching =
      command != nullptr && command->has(kKeepsCaching) && command->subcommands.empty();
  if (!keeps_caching) client->tracking->caching = false;
}

Dispatched Dispatch(Client* client, Args args) {
  CHECK(!args.empty());
  client->core->tracking().BeforeRequest(client);
  // The request that it was for is over, also if its reply came late.
  if (client->reply_mode == ReplyMode::kSkipThis) client->reply_mode = ReplyMode::kOn;
  if (client->reply_mode == ReplyMode::kSkipNext) client->reply_mode = ReplyMode::kSkipThis;
  const Command* command = Resolve(client, args);
  if (command == nullptr) {
    AfterRequest(client, nullptr);
    return Dispatched::kDone;
  }
  return command->has(kPrefix) ? DispatchOnce(client, *command, args)
                               : DispatchTo(client, *command, args);
}

Dispatched DispatchTo(Client* client, const Command& command, Args args) {
  Core* const core = client->core;
  if (client->copy_permit.is_asked()) return PutOff(client);
  if (!ArityFits(command, args.size())) {
    return RefuseNow(client, command,
                     "ERR wrong number of arguments for '" + FullName(command) + "' command");
  }
  const SlotMap& map = core->engine().map();
  const Destination where = command.route == Route::kSession
                                ? Destination()
                                : FindDestination(map, core->engine().wide_scripts(), command, args,
                                                  &client->key_positions);
  const bool is_ordinary = IsOrdinary(*client);
  if (!is_ordinary && client->series_bytes != 0) NoticeEndOfSeries(client);
  const Turn turn = TurnOf(client, command, args, where);
  if (turn == Turn::kWaits) return AwaitEarlierRequests(client);
  client->map_epoch = map.epoch();
  if (!is_ordinary && core->router().crowded() && MustWait(*client, command, args, where)) {
    core->WaitForRoom(client);
    return PutOff(client);
  }
  if (IsRefusedByRules(client, command, args)) return Dispatched::kDone;
  const bool queued = client->in_multi && !command.has(kRunsInsideMulti);
  if (!is_ordinary) {
    const std::optional<Dispatched> stopped = RefuseOrHold(client, command, args, where, queued);
    if (stopped.has_value()) return *stopped;
  }
  if (MovesFor(client, command)) return PutOff(client);
  const CopyUse copy =
      core->engine().in_cluster() ? AskForCopy(client, command, args, where) : CopyUse::kNone;
  if (copy == CopyUse::kWaits) return PutOff(client);
  std::vector<std::string_view> named;
  if (!queued && !NameFields(client, command, &args, &named)) return Dispatched::kDone;
  NoteTaken(client, command, args);
  // Queued commands are shown when EXEC runs them, and EXEC behind them.
  const bool early = ShowsItselfEarly(command) && !queued;
  const bool shows_itself = early || queued || (client->in_multi && command.has(kRunsQueued));
  if (early && HasMonitors(*core)) FeedMonitors(core, client->db, client->address, command, args);
  client->turn = turn;
  client->reads_copy = copy == CopyUse::kNow;
  NoteTurn(client, command, args, where);
  queued ? Queue(client, command, args, where) : RunNow(client, command, args, where);
  client->turn = Turn::kNow;
  client->reads_copy = false;
  // After the command, as in Redis: a client in MONITOR that sends RESET isn't shown it.
  if (!shows_itself && HasMonitors(*core)) {
    FeedMonitors(core, client->db, client->address, command, args);
  }
  AfterRequest(client, &command);
  return Dispatched::kDone;
}

bool MayBeSimple(const Command& command) {
  // The last three depend on a request's arguments to choose its way.
  return command.runs_on_keys() && command.subcommands.empty() && !command.has(kPrefix) &&
         !command.has(kAtFirstCore) && !NeedsFieldNames(command) && !RunsScript(command) &&
         !command.has(kBlocking) && command.reads_past == nullptr && command.send == nullptr;
}

std::optional<Dispatched> PrepareSimple(Client* client, LookAhead* ahead, std::string_view input,
                                        const resp::ParserLimits& limits) {
  if (client->copy_permit.is_asked()) return Dispatched::kTryLater;
  if (client->series_bytes != 0) NoticeEndOfSeries(client);
  if (LeadsAllHere(*client->core) || !IsOrdinary(*client)) return std::nullopt;
  const CopyUse copy = AskForCopy(client, *ahead);
  if (copy == CopyUse::kWaits) return Dispatched::kTryLater;
  return copy == CopyUse::kNow ? std::nullopt : TakeBundle(client, ahead, input, limits);
}

Taken DispatchSimple(Client* client, LookAhead* ahead, uint32_t most) {
  constexpr int64_t kLongestNs = 500'000;
  Core* const core = client->core;
  if (!IsOrdinary(*client)) return {};
  core->tracking().BeforeRequest(client);
  if (client->copy_permit.is_answered()) {
    const Taken read = ReadSimpleFromCopy(client, ahead, most);
    if (read.requests > 0) return read;
  }
  SimpleRun run(client, ahead);
  if (!run.TakeTurn(ahead->front())) return {};
  client->map_epoch = core->engine().map().epoch();
  const size_t most_reply_bytes = client->replies.bytes() + kMostRunReplyBytes;
  const int64_t until_ns = core->command_ns() + kLongestNs;
  Taken taken;
  bool goes_on = true;
  while (goes_on) {
    const LookAhead::Parsed& request = ahead->front();
    goes_on = !IsRefusedByRules(client, *request.simple, request.args);
    if (goes_on) {
      NoteTaken(client, *request.simple, request.args);
      goes_on = run.Run(request);
    }
    ahead->Pop();
    ++taken.requests;
    taken.bytes += request.bytes;
    goes_on = goes_on && taken.requests < most && !ahead->empty() &&
              ahead->front().simple != nullptr && client->replies.bytes() < most_reply_bytes &&
              !client->replies.kept().full() && core->command_ns() < until_ns &&
              run.TakeTurn(ahead->front());
  }
  return taken;
}

void ResetTransaction(Client* client) {
  client->in_multi = false;
  client->multi_failed = false;
  client->queued_at.of_keys.clear();
  client->queued_at.any_key = false;
  client->queued.clear();
  client->queued_bytes = 0;
  client->queued_may_write = false;
}

}  // namespace holdfast::engine
