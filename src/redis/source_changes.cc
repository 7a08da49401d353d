#include "redis/source_changes.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/numbers.h"
#include "config/audit.h"
#include "data/source_record.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/partition.h"
#include "rdb/passed_on.h"
#include "redis/feed_scripts.h"
#include "request/errors.h"
#include "resp/request_parser.h"

namespace holdfast::redis {
namespace {

using data::SourceRecord;
using engine::Args;
using engine::Command;
using engine::ExecContext;
using engine::Route;
using State = SourceRecord::State;

constexpr std::string_view kOldLink = "ERR what came by this connection doesn't count any more";
constexpr std::string_view kGivesBack =
    "ERR FAILOVER already in progress. REPLICAOF NO ONE ends it; make sure that the Redis takes no "
    "writes then";
constexpr std::string_view kHasKeys =
    "ERR there are keys already, and REPLICAOF would replace them: remove them by FLUSHALL first";
constexpr std::string_view kHasDatabasesInMemory =
    "ERR there are databases in memory only (INFO holdfast), and a restart would lose that part of "
    "the copy: send FLUSHDB DISK in each of them first";
constexpr std::string_view kHasHistories =
    "ERR there are histories, which a Redis that is followed knows nothing of: HISTORY DROP them "
    "first";

bool HasKeys(const engine::Partition* partition) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if (partition->keyspace().Logical(db)->table.size() != 0) return true;
  }
  return false;
}

std::string NoSuchDatabase(const engine::CoreState& core, std::string_view number) {
  return fmt::format("it uses database {}, and there are {}: the option databases allows up to {}",
                     number, core.config().databases, data::kLogicalDatabases);
}

// A fault names what came, and becomes a line of INFO.
std::string Printable(std::string fault) {
  std::ranges::replace_if(fault, [](unsigned char c) { return c < ' '; }, '?');
  return fault;
}

// Ends the request with the fault, and undoes all that it has changed.
[[noreturn]] void RollBack(const std::string& fault) {
  // The error has to outlive the handler. One buffer is enough for a node, since the request keeps
  // all partitions until it is undone.
  static std::array<char, 1024> error;
  const size_t size = (std::string(kFault) + Printable(fault)).copy(error.data(), error.size());
  ExecContext::Fail({error.data(), size});
}

// Commands of a Redis, one after the other.
class Replay {
 public:
  Replay(ExecContext* ctx, uint32_t db)
      : ctx_(*ctx), core_(*ctx->partition().host()->core()), db_(db) {}

  uint32_t db() const { return db_; }

  // Runs requests as they come from the socket, up to the first that fails. Returns why it did.
  std::string RunAll(std::string_view requests) {
    resp::ParserLimits limits;
    limits.max_bulk_bytes = SIZE_MAX / 4;
    while (!requests.empty()) {
      if (parser_.Next(requests, limits) != resp::ParseOutcome::kRequest) {
        return "its stream is damaged";
      }
      const Args args = parser_.args();
      if (!args.empty()) {
        std::string fault = RunPassedOn(args);
        if (!fault.empty()) return fault;
      }
      requests.remove_prefix(parser_.consumed());
    }
    return {};
  }

  // A command as a Redis passes it on.
  std::string RunPassedOn(Args args) {
    if (const std::optional<std::string> fault = RunFeedScript(args)) return *fault;
    const auto instead = data::AsClientsSend(args);
    if (!instead.has_value()) return Run(args);
    std::string fault;
    for (auto one = instead->begin(); one != instead->end() && fault.empty(); ++one) {
      const std::vector<std::string_view> words(one->begin(), one->end());
      fault = Run(words);
      if (fault.empty() || !data::OnlyDefinesIndex(words)) continue;
      // The stream may repeat what came with the snapshot.
      if (!fault.ends_with(" already exists"))
        LogWarning("replicaof: {}; the keys are still followed", engine::LoggedUserData(fault));
      fault.clear();
      // The alias mustn't go on answering from its old index.
      if (words[0] == "FT.ALIASUPDATE" && words.size() > 1)
        Run(std::vector<std::string_view>{"FT.ALIASDEL", words[1]});
    }
    return fault;
  }

  std::string Run(Args args) {
    const engine::CommandTable& table = core_.engine().commands();
    const Command* command = table.Find(args[0]);
    if (command != nullptr && !command->subcommands.empty() && args.size() > 1) {
      command = table.FindSubcommand(*command, args[1]);
    }
    if (command == nullptr || !MayReplay(*command)) {
      return "it uses '" + std::string(args[0]) + "', which can't be followed";
    }
    if (!ArityFits(*command, args.size())) return Describe(args) + " has the wrong length";
    if (command->route == Route::kSession) return RunSession(*command, args);
    if ((command->acl & engine::kAclScripting) != 0) {
      return "it sends scripts and not what they have done, as Redis before 5.0 does: import a "
             "snapshot file instead";
    }
    if (!core_.WhyNoDatabase(db_).empty()) return NoSuchDatabase(core_, std::to_string(db_));
    reply_.clear();
    ctx_.RunInside(*command, args, db_, 2, &reply_, /*from_source=*/true);
    if (!reply_.starts_with('-')) return {};
    return Describe(args) + " failed: " + reply_.substr(1, reply_.find('\r') - 1);
  }

 private:
  using Words = std::vector<std::string_view>;

  // Does what one of redis/feed_scripts.h does, and returns as Run; nullopt: it is none of them.
  std::optional<std::string> RunFeedScript(Args args) {
    if (args.size() < 6 || args[0] != "EVAL" || args[2] != "1") return std::nullopt;
    const std::string_view script = args[1];
    const std::string_view key = args[3];
    const Args argv = args.subspan(4);
    if (script == kSetField && argv.size() == 2) {
      return Run(Words{"HSETEX", key, "KEEPTTL", "FIELDS", "1", argv[0], argv[1]});
    }
    if (script == kTry) {
      Words words = {argv[0], key};
      words.insert(words.end(), argv.begin() + 1, argv.end());
      return Run(words);
    }
    if (argv.size() != 3) return std::nullopt;
    if (script == kInsertItem) return InsertItem(key, argv[0], argv[1], argv[2]);
    if (script == kSetGroup) return SetGroup(key, argv[0], argv[1], argv[2]);
    return std::nullopt;
  }

  // LINSERT finds its place by a value, so the item at `index` is replaced by `mark` meanwhile.
  std::string InsertItem(std::string_view key, std::string_view index, std::string_view mark,
                         std::string_view item) {
    std::string fault = Run(Words{"LINDEX", key, index});
    if (!fault.empty()) return fault;
    uint64_t position;
    if (reply_.starts_with("$-1") || !ParseUint64(index, &position)) {
      return "the list " + std::string(key.substr(0, 100)) + " lacks an item";
    }
    const size_t begin = reply_.find('\n') + 1;
    const std::string displaced = reply_.substr(begin, reply_.size() - begin - 2);
    const std::string next = std::to_string(position + 1);
    fault = Run(Words{"LSET", key, index, mark});
    if (fault.empty()) fault = Run(Words{"LINSERT", key, "BEFORE", mark, item});
    if (fault.empty()) fault = Run(Words{"LSET", key, next, displaced});
    return fault;
  }

  std::string SetGroup(std::string_view key, std::string_view group, std::string_view id,
                       std::string_view read) {
    // As a rule the group exists.
    if (Run(Words{"XGROUP", "SETID", key, group, id, "ENTRIESREAD", read}).empty()) return {};
    return Run(Words{"XGROUP", "CREATE", key, group, id, "MKSTREAM", "ENTRIESREAD", read});
  }

  // What changes keys, or is about connections; never what nodes tell each other.
  static bool MayReplay(const Command& command) {
    return !command.has(engine::kInternal) &&
           (command.route == Route::kSession || command.route == Route::kKeys ||
            command.route == Route::kMultiPartition || command.route == Route::kEveryPartition);
  }
  static std::string Describe(Args args) {
    std::string text(args[0]);
    if (args.size() > 1) text.append(" ").append(args[1].substr(0, 100));
    return text;
  }

  // What is about connections means nothing here. A transaction is one anyway: its commands come in
  // one request. Libraries were loaded before (source_follower.h).
  std::string RunSession(const Command& command, Args args) {
    if (command.selects()) {
      int64_t db;
      if (!ParseInt64(args[1], &db) || !core_.WhyNoDatabase(db).empty()) {
        return NoSuchDatabase(core_, args[1]);
      }
      db_ = static_cast<uint32_t>(db);
    } else if (command.publishes()) {
      ctx_.PublishWhenCommitted({command.is_sharded(), args[1], args[2]});
    }
    return {};
  }

  ExecContext& ctx_;
  const engine::CoreState& core_;
  uint32_t db_;
  resp::RequestParser parser_;
  std::string reply_;
};

class Change {
 public:
  explicit Change(ExecContext* ctx) : ctx_(*ctx) {
    const std::string_view record = ctx->partition().keyspace().source();
    there_ = !record.empty() && record_.Decode(record);
  }

  // Everything but FOLLOW needs a record.
  void Run(std::string_view verb) {
    const size_t words = ctx_.args.size() - 3;
    if (verb == "FOLLOW" && words == 2) return Follow();
    if (verb == "GIVE" && words == 3) return Give();
    if (!there_) return ctx_.Error(kNoSource);
    if (verb == "LEAVE" && words == 0) return Leave();
    if (verb == "HANDOVER" && words == 3) return HandOver();
    if (verb == "SETTLED" && words == 1) return EndHandOver();
    uint64_t link;
    if (words == 0 || !ParseUint64(ctx_.args[3], &link)) return ctx_.Error(engine::kSyntaxError);
    if (link != record_.link) return ctx_.Error(kOldLink);
    if (verb == "DOWN" && words == 2) return NoteDown();
    if (verb == "GIVING" && words == 1) return StoreAndReply();
    if (verb == "GIVEN" && words == 3) return EndGive();
    if (verb == "KEEP" && words == 2) return Keep();
    if (ctx_.partition().host()->DiskIsFull()) return ctx_.Error(engine::kDiskFull);
    if (verb == "COPY" && words == 4) return Copy();
    if (verb == "LOAD" && words == 3) return Load();
    if (verb == "LOADED" && words == 2) return EndCopy();
    if (verb == "RESUME" && words == 2) return Resume();
    if (verb == "TAKE" && words == 3) return Take();
    ctx_.Error(engine::kSyntaxError);
  }

 private:
  void Store() {
    record_.heard_ms = ctx_.now_ms();
    ctx_.SetSource(record_.Encode());
  }
  void StoreAndReply() {
    Store();
    ctx_.reply.Ok();
  }

  bool Empty() {
    static constexpr std::string_view kFlushall[] = {"flushall"};
    return Replay(&ctx_, 0).Run(kFlushall).empty();
  }

  void Follow() {
    uint64_t port;
    if (!ParseUint64(ctx_.args[4], &port) || port == 0 || port > UINT16_MAX) {
      return ctx_.Error("ERR Invalid master port");
    }
    const std::string host(ctx_.args[3]);
    if (host.empty() || std::any_of(host.begin(), host.end(), [](char c) { return c <= ' '; })) {
      return ctx_.Error("ERR Invalid master host");
    }
    if (there_ && record_.state == State::kGivingBack) return ctx_.Error(kGivesBack);
    if (there_ && record_.host == host && record_.port == port) {
      return ctx_.reply.Simple("OK Already connected to specified master");
    }
    if (!there_) {
      const std::vector<engine::Partition*> all = ctx_.partitions();
      // First, since FLUSHALL leaves the keys of an etcd until its history is dropped.
      if (!ctx_.partition().keyspace().map().histories.all.empty())
        return ctx_.Error(kHasHistories);
      if (std::any_of(all.begin(), all.end(), HasKeys)) return ctx_.Error(kHasKeys);
      if (ctx_.partition().keyspace().map().in_memory != 0)
        return ctx_.Error(kHasDatabasesInMemory);
      record_ = SourceRecord();
      engine::WaitingRequests::UnblockAll(all);
    }
    // Another Redis may go on with the same stream, if it was a replica of the first.
    record_.host = host;
    record_.port = static_cast<uint16_t>(port);
    if (record_.state == State::kHandedOver) record_.state = State::kFollowing;
    ++record_.link;
    record_.connected = false;
    record_.fault.clear();
    StoreAndReply();
  }

  void Give() {
    uint64_t link;
    uint64_t port;
    if (there_ && record_.state == State::kGivingBack) return ctx_.Error(kGivesBack);
    if (there_) return ctx_.Error("ERR FAILOVER is not valid when server is a replica.");
    // This server follows the Redis afterwards, which has never got those keys.
    if (ctx_.partition().keyspace().map().in_memory != 0) return ctx_.Error(kHasDatabasesInMemory);
    if (!ctx_.partition().keyspace().map().histories.all.empty()) return ctx_.Error(kHasHistories);
    if (!ParseUint64(ctx_.args[3], &link) || !ParseUint64(ctx_.args[5], &port) ||
        port > UINT16_MAX) {
      return ctx_.Error(engine::kSyntaxError);
    }
    engine::WaitingRequests::UnblockAll(ctx_.partitions());
    record_ = SourceRecord();
    record_.state = State::kGivingBack;
    record_.link = link;
    record_.host = ctx_.args[4];
    record_.port = static_cast<uint16_t>(port);
    StoreAndReply();
  }

  void EndGive() {
    uint64_t offset;
    if (record_.state != State::kGivingBack || !ParseUint64(ctx_.args[5], &offset)) {
      return ctx_.Error(kOldLink);
    }
    record_.history = ctx_.args[4];
    record_.offset = offset;
    StoreAndReply();
  }

  void Keep() {
    if (record_.state != State::kGivingBack || record_.history != ctx_.args[4]) {
      return ctx_.Error(kOldLink);
    }
    ctx_.SetSource({});
    ctx_.reply.Ok();
  }

  void Leave() {
    // A part of a snapshot is of no use to anybody.
    if (record_.state == State::kCopying && !Empty()) return ctx_.Error(engine::kTryAgain);
    ctx_.SetSource({});
    ctx_.reply.Ok();
  }

  void Copy() {
    SourceRecord next = record_;
    if (!ParseUint64(ctx_.args[5], &next.offset) || !ParseUint64(ctx_.args[6], &next.copy_bytes)) {
      return ctx_.Error(engine::kSyntaxError);
    }
    if (ctx_.partition().keyspace().has_indexes()) {
      LogWarning("replicaof: a full copy replaces this server's indexes with those of its source");
    }
    if (!Empty()) return ctx_.Error(engine::kTryAgain);
    next.history = ctx_.args[4];
    next.state = State::kCopying;
    next.copied_bytes = 0;
    next.db = 0;
    BeginLink(std::move(next));
  }

  void Resume() {
    if (record_.state != State::kFollowing && record_.state != State::kGivingBack) {
      return ctx_.Error(kOldLink);
    }
    SourceRecord next = record_;
    next.state = State::kFollowing;
    next.history = ctx_.args[4];
    BeginLink(std::move(next));
  }

  void BeginLink(SourceRecord next) {
    record_ = std::move(next);
    ++record_.link;
    record_.connected = true;
    record_.fault.clear();
    Store();
    ctx_.reply.Integer(static_cast<int64_t>(record_.link));
  }

  void Load() {
    if (record_.state != State::kCopying || !record_.connected ||
        !ParseUint64(ctx_.args[4], &record_.copied_bytes)) {
      return ctx_.Error(kOldLink);
    }
    Replay replay(&ctx_, 0);
    const std::string fault = replay.RunAll(ctx_.args[5]);
    if (fault.empty()) return StoreAndReply();
    // The copy lacks something now. That has to be written down in the same entry.
    record_.fault = Printable(fault);
    record_.connected = false;
    Store();
    ctx_.Error(std::string(kFault) + record_.fault);
  }

  void EndCopy() {
    uint64_t db;
    // It isn't connected after a fault, which has left out a part.
    if (record_.state != State::kCopying || !record_.connected) return ctx_.Error(kOldLink);
    if (!ParseUint64(ctx_.args[4], &db) || db > UINT32_MAX) {
      return ctx_.Error(engine::kNotInteger);
    }
    // There may be none of this number. That matters only if it is used: a master selects one
    // first.
    record_.db = static_cast<uint32_t>(db);
    record_.state = State::kFollowing;
    StoreAndReply();
  }

  void Take() {
    uint64_t offset;
    if (record_.state != State::kFollowing || !ParseUint64(ctx_.args[4], &offset) ||
        offset != record_.offset) {
      return ctx_.Error(kOldLink);
    }
    Replay replay(&ctx_, record_.db);
    const std::string fault = replay.RunAll(ctx_.args[5]);
    // What ran before the fault may be the first half of a transaction.
    if (!fault.empty()) RollBack(fault);
    record_.offset += ctx_.args[5].size();
    record_.db = replay.db();
    StoreAndReply();
  }

  void NoteDown() {
    record_.connected = false;
    record_.fault = ctx_.args[4];
    StoreAndReply();
  }

  void HandOver() {
    uint64_t next_byte;
    if (!ParseUint64(ctx_.args[4], &next_byte)) return ctx_.Error(engine::kNotInteger);
    const bool is_known = record_.state == State::kFollowing || record_.state == State::kHandedOver;
    if (!is_known || !EqualsIgnoreCase(ctx_.args[3], record_.history)) {
      return ctx_.Error("ERR PSYNC FAILOVER replid must match my replid.");
    }
    if (next_byte != record_.offset + 1) {
      // Only FAILOVER … FORCE asks for that.
      LogWarning("the Redis hands over at offset {}, and this server is at {}", next_byte - 1,
                 record_.offset);
    }
    record_.state = State::kHandedOver;
    record_.successor = ctx_.args[5];
    StoreAndReply();
  }

  void EndHandOver() {
    if (record_.state != State::kHandedOver) return ctx_.Error(kOldLink);
    if (ctx_.args[3] == "1") {
      ctx_.SetSource({});
      return ctx_.reply.Ok();
    }
    record_.state = State::kFollowing;
    StoreAndReply();
  }

  ExecContext& ctx_;
  SourceRecord record_;
  bool there_ = false;
};

void ClusterSource(ExecContext& ctx) { Change(&ctx).Run(ctx.args[2]); }

// CLUSTER FOLLOWING: OK or kNoSource, by one partition alone.
void ClusterFollowing(ExecContext& ctx) {
  ctx.DependsOnAll();
  ctx.partition().keyspace().has_source() ? ctx.reply.Ok() : ctx.Error(kNoSource);
}

using commands::Row;
using engine::Route;
using enum engine::CommandFlag;

constexpr Row kSourceChangeRows[] = {
    // What it replays may need any values.
    Row("cluster|source", ClusterSource, -3, kWrite | kAdmin | kNoscript | kNoMulti | kInternal,
        "0.2.0", "verb [argument [argument ...]]",
        "Applies what a followed Redis sends; REPLICAOF sends this", "O(N) for N bytes")
        .RunsOn(Route::kPartition)
        .ReadsOtherKeys()
        .NeedsEveryPartition(),
    Row("cluster|following", ClusterFollowing, 2, kAdmin | kNoscript | kNoMulti | kInternal,
        "0.3.0", "", "Says whether a Redis is followed; REPLICAOF asks this", "O(1)")
        .RunsOn(Route::kPartition)
        .ListedAfter("end"),
};

}  // namespace

commands::Rows SourceChangeRows() { return kSourceChangeRows; }

}  // namespace holdfast::redis
