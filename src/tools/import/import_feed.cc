#include "tools/import/import_feed.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/numbers.h"
#include "data/store/record.h"
#include "net/event_loop.h"
#include "rdb/dump_read.h"
#include "rdb/passed_on.h"
#include "redis/index_requests.h"
#include "redis/server_client.h"
#include "resp/request_writer.h"
#include "server/import/import_source.h"
#include "tools/import/import_times.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

using Part = ImportSource::Part;

// Requests without an answer yet, and bytes that the server hasn't read. Enough to keep it busy.
constexpr size_t kMostUnderWay = 4096;
constexpr size_t kMostUnsent = size_t{4} << 20;
constexpr size_t kWriteAtOnce = size_t{64} << 10;
constexpr std::string_view kKeysAtOnce = "5000";
// What a command does in whatever database is selected.
constexpr std::string_view kForAllDatabases[] = {"flushall", "swapdb", "function", "script"};

// How elements of a type get their times.
struct ElementCommands {
  std::string_view names;
  std::string_view times;
  std::string_view expire;
  std::string_view block;
};
constexpr ElementCommands kOfHashes{"HKEYS", "HPEXPIRETIME", "HPEXPIREAT", "FIELDS"};
constexpr ElementCommands kOfSets{"SMEMBERS", "SPEXPIRETIME", "SPEXPIREAT", "MEMBERS"};

class Feed {
 public:
  Feed(net::EventLoop* loop, ImportSource source, const ImportTarget& target,
       std::unique_ptr<net::TlsStream> tls, ImportReport* report)
      : loop_(loop),
        source_(std::move(source)),
        target_(target),
        report_(report),
        started_ms_(SystemClock()->WallMs()),
        client_(loop, {target.address, {}, {}}, std::move(tls)) {
    client_.on_reply = [this](const resp::Reply& reply) { OnReply(reply); };
    client_.on_progress = [this] { OnProgress(); };
    // Unlike other tools, an import names its user also without a password.
    if (!target_.password.empty() || !target_.user.empty()) {
      const std::string user = target_.user.empty() ? "default" : target_.user;
      Ask({"AUTH", user, target_.password}, {Asked::kLogin, "AUTH"});
    }
    // Whether the server takes anything from us is known before it gets more.
    Ask({"SELECT", "0"}, {Asked::kLogin, "SELECT"});
    AskForDatabases();
    if (target_.empty) AskForKeys();
    client_.SendEncoded(std::exchange(output_, {}));
  }

  // REQUIRES: the loop was run.
  const Status& outcome() const { return outcome_; }

 private:
  struct Asked {
    enum Kind : uint8_t {
      kLogin,
      kDatabase,
      kCount,
      kKeyspace,
      kKey,
      kLibrary,
      kCommand,
      // When everything else is done: see AskForTimes.
      kPage,
      kTime,
      kElements,
      kElementTimes,
      kSetRight,
    } kind;
    std::string name;
    data::ObjectType type = data::ObjectType::kString;
    const ElementCommands* of = nullptr;     // kElements, kElementTimes
    std::vector<std::string> elements = {};  // kElementTimes
  };

  void OnReply(const resp::Reply& reply) {
    if (over_) return;
    if (under_way_.empty()) return End(Failed("it answers more than it was asked"));
    TakeReply(reply, under_way_.front());
    under_way_.pop_front();
  }

  void OnProgress() {
    const Status& status = client_.status();
    if (status.ok()) return Fill();
    End(client_.has_connected() ? WithAdvice(status.message()) : status);
  }

  // By SELECT, since the user may lack CONFIG GET.
  void AskForDatabases() {
    for (uint32_t database = 1; database < data::kLogicalDatabases; ++database) {
      Ask({"SELECT", std::to_string(database)}, {Asked::kDatabase, "SELECT"});
    }
    Ask({"SELECT", "0"}, {Asked::kLogin, "SELECT"});
  }

  // INFO counts only the partitions of which that node has a copy, and DBSIZE only where the user
  // may ask. Database 0 is selected afterwards.
  void AskForKeys() {
    Ask({"INFO", "keyspace"}, {Asked::kKeyspace, "INFO"});
    for (uint32_t database = data::kLogicalDatabases; database-- > 0;) {
      Ask({"SELECT", std::to_string(database)}, {Asked::kCount, "SELECT"});
      Ask({"DBSIZE"}, {Asked::kCount, "DBSIZE"});
    }
  }

  void Ask(std::initializer_list<std::string_view> words, Asked asked) {
    resp::AppendRequest(&output_, words);
    under_way_.push_back(std::move(asked));
  }
  void Select(uint32_t database) {
    if (database == database_) return;
    database_ = database;
    Ask({"SELECT", std::to_string(database)}, {Asked::kLogin, "SELECT"});
  }

  // Sends as much as may be under way.
  void Fill() {
    if (!welcome_ && !under_way_.empty()) return;
    welcome_ = true;
    const auto has_room = [this] {
      return under_way_.size() < kMostUnderWay && client_.pending_bytes() < kMostUnsent;
    };
    while (!over_ && !read_all_ && (transaction_.has_value() || has_room())) {
      if (!index_requests_.empty()) {
        if (under_way_.empty()) AskForIndex();
        break;
      }
      const Result<Part> part = source_.Next();
      if (!part.ok()) return End(part.status());
      read_all_ = part.value() == Part::kEnd;
      if (part.value() == Part::kKey) AskForKey();
      if (part.value() == Part::kLibrary) AskForLibrary();
      if (part.value() == Part::kIndexes) NoteIndexes();
      if (part.value() == Part::kCommand) PassOn();
      if (read_all_ && transaction_.has_value()) DropTransaction();
      if (output_.size() >= kWriteAtOnce && !transaction_.has_value()) {
        client_.SendEncoded(std::exchange(output_, {}));
      }
    }
    if (over_) return;
    if (read_all_ && under_way_.empty() && !AskForTimes()) return End(Status::Ok());
    if (!output_.empty()) client_.SendEncoded(std::exchange(output_, {}));
  }

  void AskForKey() {
    const data::RdbReader& part = source_.part();
    progress_.At(source_.position(), source_.size(), ++keys_);
    // With commands behind them, none has expired yet.
    const bool puts_off = target_.empty;
    if (!IsWanted(part, puts_off ? 0 : started_ms_, databases_, report_)) return;
    Select(part.database());
    const Asked asked{Asked::kKey, part.key(), data::TypeOfDump(part.type(), part.value())};
    std::string payload;
    if (puts_off) {
      payload = PayloadWithTimesPutOff(part.type(), part.version(), part.value(), &put_off_);
      put_off_.any |= part.expire_at_ms() != 0;
    }
    if (payload.empty()) payload = part.Payload();
    const std::string end =
        std::to_string(puts_off ? PutOff(part.expire_at_ms()) : part.expire_at_ms());
    if (target_.replace) {
      Ask({"RESTORE", part.key(), end, payload, "ABSTTL", "REPLACE"}, asked);
    } else {
      Ask({"RESTORE", part.key(), end, payload, "ABSTTL"}, asked);
    }
  }

  void AskForLibrary() {
    const std::string& code = source_.part().library();
    if (target_.replace) {
      Ask({"FUNCTION", "LOAD", "REPLACE", code}, {Asked::kLibrary, {}});
    } else {
      Ask({"FUNCTION", "LOAD", code}, {Asked::kLibrary, {}});
    }
  }

  void NoteIndexes() {
    NoteIndexesLeftOut(source_.part().indexes(), databases_, report_);
    for (uint32_t db = 0; db < databases_; ++db) {
      for (const auto& request : redis::IndexRequests({}, source_.part().indexes().indexes[db])) {
        index_requests_.emplace_back(db, request);
      }
    }
  }

  // One at a time: an index that can't be made must get no alias.
  void AskForIndex() {
    const auto& [db, request] = index_requests_.front();
    Select(db);
    if (target_.replace && request[0] == "FT.CREATE") {
      Ask({"FT.DROPINDEX", request[1]}, {Asked::kCommand, "FT.DROPINDEX"});
    }
    resp::AppendRequest(&output_, request);
    under_way_.push_back({Asked::kCommand, request[0] + " " + request[1]});
    index_requests_.pop_front();
  }

  // Most of these errors have no code.
  void TakeIndexError(const std::string& error, const std::string& request) {
    if (error != "Unknown Index name") report_->LeftOut(error, request);
    while (request.starts_with("FT.CREATE") && !index_requests_.empty() &&
           index_requests_.front().second[0] == "FT.ALIASADD") {
      index_requests_.pop_front();
    }
  }

  // A command of the file.
  void PassOn() {
    const auto words = source_.words().args();
    if (words.empty()) return;
    // In whatever database the snapshot has ended.
    if (!std::exchange(has_commands_, true)) Select(0);
    if (FollowTransaction(words[0]) || !IsForUs(words)) return;
    uint64_t to;
    if (EqualsIgnoreCase(words[0], "move") && words.size() == 3 && ParseUint64(words[2], &to) &&
        to >= databases_) {
      report_->LeftOut("commands for " + MissingDatabases(databases_), words[0]);
      return Ask({"DEL", words[1]}, {Asked::kCommand, "DEL"});
    }
    if (const auto instead = data::AsClientsSend(words)) {
      for (const std::vector<std::string>& command : *instead) {
        resp::AppendRequest(&output_, command);
        under_way_.push_back({Asked::kCommand, command[0]});
      }
      return;
    }
    if (!AppendWithTimesPutOff(words, &output_, &put_off_)) output_.append(source_.command());
    under_way_.push_back({Asked::kCommand, std::string(words[0])});
  }

  // True for MULTI and EXEC. The server gets neither, so that a command which it refuses takes no
  // others along. The commands in between are kept back until EXEC is read.
  bool FollowTransaction(std::string_view name) {
    if (EqualsIgnoreCase(name, "multi")) {
      transaction_ = {output_.size(), under_way_.size()};
    } else if (EqualsIgnoreCase(name, "exec")) {
      transaction_.reset();
    } else {
      return false;
    }
    report_->TakenCommand();
    return true;
  }

  // As Redis does when it loads the file: a crash has cut it off before EXEC was answered.
  void DropTransaction() {
    output_.resize(transaction_->output);
    while (under_way_.size() > transaction_->under_way) {
      report_->LeftOut("commands of a transaction that the file doesn't end",
                       under_way_.back().name);
      under_way_.pop_back();
    }
    transaction_.reset();
  }

  // Follows SELECT: what is done in a database that Holdfast lacks must not be done in another one.
  bool IsForUs(std::span<const std::string_view> words) {
    uint64_t number;
    if (EqualsIgnoreCase(words[0], "select") && words.size() == 2 &&
        ParseUint64(words[1], &number)) {
      is_elsewhere_ = number >= databases_;
      return !is_elsewhere_;
    }
    const bool is_for_all =
        std::any_of(std::begin(kForAllDatabases), std::end(kForAllDatabases),
                    [&words](std::string_view name) { return EqualsIgnoreCase(words[0], name); });
    if (!is_elsewhere_ || is_for_all) return true;
    report_->LeftOut("commands for " + MissingDatabases(databases_), words[0]);
    return false;
  }

  // Everything has run: gives the next keys the times that were put off. False when all have them.
  bool AskForTimes() {
    if (!put_off_.any || times_of_ == databases_) return false;
    // Commands have selected others since.
    if (cursor_ == "0") Ask({"SELECT", std::to_string(times_of_)}, {Asked::kLogin, "SELECT"});
    Ask({"SCAN", cursor_, "COUNT", kKeysAtOnce}, {Asked::kPage, "SCAN"});
    return true;
  }

  void TakePage(const resp::Reply& page) {
    if (page.elements.size() != 2) return End(Failed("its answer to SCAN is no page of keys"));
    cursor_ = page.elements[0].string;
    if (cursor_ == "0") ++times_of_;
    for (const resp::Reply& key : page.elements[1].elements) {
      Ask({"PEXPIRETIME", key.string}, {Asked::kTime, key.string});
      if (put_off_.of_fields) AskForElements(kOfHashes, key.string);
      if (put_off_.of_members) AskForElements(kOfSets, key.string);
    }
  }

  void TakeTime(const resp::Reply& reply, const Asked& asked) {
    const int64_t at_ms = TimeBefore(reply.integer);
    if (at_ms == 0) return;
    if (at_ms <= SystemClock()->WallMs()) report_->Expired();
    Ask({"PEXPIREAT", asked.name, std::to_string(at_ms)}, {Asked::kSetRight, asked.name});
  }

  void AskForElements(const ElementCommands& of, const std::string& key) {
    Ask({of.names, key}, {.kind = Asked::kElements, .name = key, .of = &of});
  }

  void TakeElements(const resp::Reply& reply, const Asked& asked) {
    if (reply.elements.empty()) return;
    const std::string count = std::to_string(reply.elements.size());
    std::vector<std::string_view> words = {asked.of->times, asked.name, asked.of->block, count};
    Asked times{.kind = Asked::kElementTimes, .name = asked.name, .of = asked.of};
    for (const resp::Reply& element : reply.elements) times.elements.push_back(element.string);
    words.insert(words.end(), times.elements.begin(), times.elements.end());
    resp::AppendRequest(&output_, words);
    under_way_.push_back(std::move(times));
  }

  void TakeElementTimes(const resp::Reply& reply, const Asked& asked) {
    for (size_t i = 0; i < std::min(reply.elements.size(), asked.elements.size()); ++i) {
      const int64_t at_ms = TimeBefore(reply.elements[i].integer);
      if (at_ms == 0) continue;
      Ask({asked.of->expire, asked.name, std::to_string(at_ms), asked.of->block, "1",
           asked.elements[i]},
          {Asked::kSetRight, asked.name});
    }
  }

  void TakeReply(const resp::Reply& reply, const Asked& asked) {
    if (reply.is_error()) return TakeError(reply.string, asked);
    switch (asked.kind) {
      case Asked::kDatabase:
        ++probed_;
        databases_ = probed_ + 1;
        return;
      case Asked::kCount:
      case Asked::kKeyspace:
        if (reply.integer == 0 && reply.string.find("keys=") == std::string::npos) return;
        return End(
            Status::InvalidArgument(target_.address +
                                    " has keys, and the file has commands that might change them: "
                                    "name an empty server, or empty this one by FLUSHALL, which "
                                    "leaves an etcd until HISTORY DROP"));
      case Asked::kKey:
        return report_->Taken(asked.type);
      case Asked::kCommand:
        return report_->TakenCommand();
      case Asked::kPage:
        return TakePage(reply);
      case Asked::kTime:
        return TakeTime(reply, asked);
      case Asked::kElements:
        return TakeElements(reply, asked);
      case Asked::kElementTimes:
        return TakeElementTimes(reply, asked);
      case Asked::kLogin:
      case Asked::kLibrary:
      case Asked::kSetRight:
        return;
    }
  }

  void TakeError(const std::string& error, const Asked& asked) {
    if (asked.kind == Asked::kDatabase) {
      ++probed_;
      return;
    }
    if (asked.kind == Asked::kCount && (asked.name == "SELECT" || error.starts_with("NOPERM")))
      return;
    // No word of FLUSHALL: whatever it has is somebody else's.
    if (asked.kind == Asked::kCount || asked.kind == Asked::kKeyspace)
      return End(Status::IoError(target_.address + ": it answers " + error));
    // It is of another type.
    if (asked.kind == Asked::kElements && error.starts_with("WRONGTYPE")) return;
    if (asked.kind == Asked::kCommand && asked.name.starts_with("FT."))
      return TakeIndexError(error, asked.name);
    if (error.starts_with("BUSYKEY")) {
      report_->LeftOut("keys that are there already; --replace overwrites them", asked.name);
    } else if (error.starts_with("ERR ") && asked.kind >= Asked::kKey) {
      report_->LeftOut(error.substr(4), asked.name);
    } else {
      End(Failed("it answers " + error));
    }
  }

  Status Failed(const std::string& why) const { return WithAdvice(target_.address + ": " + why); }
  Status WithAdvice(const std::string& error) const {
    return Status::IoError(
        error + ". " + std::to_string(report_->taken()) + " keys are there by now; " +
        (target_.empty ? "begin again after FLUSHALL" : "with --replace you can begin again"));
  }

  // The first one counts.
  void End(Status outcome) {
    if (!over_) outcome_ = std::move(outcome);
    over_ = true;
    progress_.End();
    loop_->Stop();
  }

  net::EventLoop* const loop_;
  ImportSource source_;
  const ImportTarget& target_;
  ImportReport* const report_;
  const int64_t started_ms_;
  redis::ServerClient client_;
  std::string output_;
  std::deque<std::pair<uint32_t, std::vector<std::string>>>
      index_requests_;  // with their databases
  std::deque<Asked> under_way_;
  uint32_t databases_ = 1;     // up to the last one that the server lets the user select
  uint32_t probed_ = 0;        // the last database that it has answered about
  uint32_t database_ = 0;      // of the snapshot's keys
  bool has_commands_ = false;  // some were sent
  bool is_elsewhere_ = false;  // they are for a database that Holdfast lacks
  // The sizes of output_ and under_way_ at a MULTI whose EXEC hasn't been read. Only during Fill.
  struct Sizes {
    size_t output;
    size_t under_way;
  };
  std::optional<Sizes> transaction_;
  TimesPutOff put_off_;
  uint32_t times_of_ = 0;  // the database whose times are set right, and SCAN's cursor there
  std::string cursor_ = "0";
  bool welcome_ = false;  // the server has taken the login
  bool read_all_ = false;
  bool over_ = false;
  uint64_t keys_ = 0;
  ImportProgress progress_;
  Status outcome_;
};

}  // namespace

Status ImportIntoServer(const std::string& file, const ImportTarget& target,
                        const engine::Config& config, ImportReport* report) {
  Result<ImportSource> source = ImportSource::Open(storage::PosixFileSystem(), file);
  RETURN_IF_ERROR(source.status());
  Result<std::unique_ptr<net::TlsStream>> tls = DialWithTls(target.tls, target.address, config);
  RETURN_IF_ERROR(tls.status());
  net::EventLoop loop;
  Feed feed(&loop, std::move(source).value(), target, std::move(tls).value(), report);
  loop.Run();
  return feed.outcome();
}

}  // namespace holdfast::server
