#include "tools/copy/copy_run.h"

#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <optional>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "config/redact.h"
#include "data/store/record.h"
#include "server/server_info.h"
#include "tools/copy/copy_indexes.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kFollowPauseMs = 200;
// So long nothing changes in the end. A client that still writes is found out by it.
constexpr uint64_t kQuietMs = 500;
// In which the target deletes what has expired.
constexpr uint64_t kExpiryPauseMs = 500;
// Services close connections that are silent for long.
constexpr int64_t kKeepAliveMs = 10'000;
// So often changes are copied before somebody is said to go on writing.
constexpr int kQuietRounds = 20;
constexpr int kLastRounds = 3;

void Say(const std::string& text) {
  std::puts(text.c_str());
  std::fflush(stdout);
}

// Whether a line was typed, or there will be none: `*ended`.
bool LineCame(bool* ended) {
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  if (poll(&input, 1, 0) <= 0) return false;
  char bytes[256];
  const ssize_t count = read(STDIN_FILENO, bytes, sizeof(bytes));
  *ended = count <= 0;
  return *ended || std::find(bytes, bytes + count, '\n') != bytes + count;
}

std::string TextIn(const resp::Reply& library, std::string_view field) {
  const resp::Reply* const text = library.Find(field);
  return text == nullptr ? std::string() : text->string;
}

// Copying there would undo what clients write meanwhile.
bool AreOne(const Info& source, const Info& target) {
  const auto have_same = [&](std::string_view field) {
    const std::string id = At(source, field);
    return id.find_first_not_of('0') != std::string::npos && id == At(target, field);
  };
  return have_same("run_id") || have_same("cluster_id");
}

// Of a Holdfast. Releases without a cluster's version are older, too.
bool DumpsWholeKeys(const Info& holdfast) {
  uint64_t version;
  return ParseUint64(At(holdfast, "cluster_version"), &version) &&
         version >= kProtocolWithWholeCopies;
}

std::string Keys(uint64_t count) { return std::to_string(count) + (count == 1 ? " key" : " keys"); }

}  // namespace

Result<bool> CopyRun::Run() {
  const net::SignalWatcher on_interrupt(&loop_, SIGINT, [this] { Interrupt(); });
  const net::SignalWatcher on_end(&loop_, SIGTERM, [this] { Interrupt(); });
  // The terminal is lost, unless nohup has it go on then.
  std::optional<net::SignalWatcher> on_hangup;
  struct sigaction hangup;
  if (sigaction(SIGHUP, nullptr, &hangup) == 0 && hangup.sa_handler != SIG_IGN) {
    on_hangup.emplace(&loop_, SIGHUP, [this] { Interrupt(); });
  }
  const Result<bool> outcome = CopyAll();
  source_.RestoreSettings();
  // Nothing was copied before.
  if (outcome.ok() || prepared_.empty()) return outcome;
  std::string why = interrupted_ ? "interrupted" : outcome.status().message();
  if (why.ends_with('.')) why.pop_back();
  why += ". What was copied stays, and the same command goes on";
  for (const uint64_t database : not_empty_) {
    if (marked_.contains(database)) continue;
    return Status::IoError(why + ". But database " + std::to_string(database) +
                           " had other keys, from which it can't tell its copies then: keys that "
                           "are deleted at the source meanwhile would stay here");
  }
  return Status::IoError(why);
}

void CopyRun::Interrupt() {
  if (interrupted_) _exit(1);  // the second time: it hangs
  interrupted_ = true;
  source_.End(Status::IoError("interrupted"));
  for (redis::ServerClient* client : {target_.get(), target_values_.get(), target_writes_.get()}) {
    if (client != nullptr) client->End(Status::IoError("interrupted"));
  }
}

Status CopyRun::Connect() {
  RETURN_IF_ERROR(source_.Connect());
  for (std::unique_ptr<redis::ServerClient>* client :
       {&target_, &target_values_, &target_writes_}) {
    Result<std::unique_ptr<redis::ServerClient>> connected =
        ConnectTool(&loop_, call_.target, call_.tls, config_);
    RETURN_IF_ERROR(connected.status());
    *client = std::move(connected).value();
  }
  for (uint32_t database = databases_; database < data::kLogicalDatabases; ++database) {
    const Result<resp::Reply> selected = target_->Ask({"SELECT", std::to_string(database)});
    RETURN_IF_ERROR(selected.status());
    if (!selected.value().is_error()) databases_ = database + 1;
  }
  copier_ = std::make_unique<KeyCopier>(target_writes_.get(), target_values_.get(), call_.replaces);
  return copier_->AskForAbilities(source_.primaries().front().values.get());
}

Result<bool> CopyRun::CopyAll() {
  RETURN_IF_ERROR(Connect());
  if (interrupted_) return Status::IoError("interrupted");
  const Info& there = source_.info();
  const Result<resp::Reply> target = target_->Ask({"INFO"});
  RETURN_IF_ERROR(target.status());
  if (AreOne(there, ReadInfo(target.value().string))) {
    return Status::InvalidArgument(source_.address() + " and " + target_->address() +
                                   " are the same server or cluster: --copy names the source, and "
                                   "--to a Holdfast for its keys");
  }
  const Result<Databases> databases = AskForDatabases();
  RETURN_IF_ERROR(databases.status());
  uint64_t keys = 0;
  for (const auto& [database, count] : databases.value()) keys += count;
  const std::string& name = source_.address();
  const size_t primaries = source_.primaries().size();
  Say(name + ": " + ProgramOf(there) + " with " + Keys(keys) +
      (primaries > 1 ? " at " + std::to_string(primaries) + " primaries" : ""));
  if (source_.is_holdfast() && !DumpsWholeKeys(there)) {
    report_.LeftOut(
        "fences and the state of XADD … IDMP, if there are any: upgrade all nodes of the source "
        "first",
        {});
  }
  // A node of a Holdfast cluster doesn't count a SWAPDB that came through another one.
  const bool may_tell =
      !source_.is_holdfast() || At(there, "cluster_id").find_first_not_of('0') == std::string::npos;
  if (may_tell) RETURN_IF_ERROR(source_.BeginEvents(call_.events_are_set));
  RETURN_IF_ERROR(PrepareMarked());
  RETURN_IF_ERROR(CopyFunctions());
  RETURN_IF_ERROR(Pass(/*compares=*/false));
  Say("copied " + Keys(copier_->written()));
  if (source_.HasAllEvents()) RETURN_IF_ERROR(CompareAll());
  if (may_tell && !source_.HasAllEvents()) {
    Say("It doesn't tell of all changes, so all keys are compared in the last round. To make that "
        "short, set " +
        std::string(kEventsOption) + " to KA there, and use --events.");
  }
  Say("Stop everything that writes to " + name + ", then press Enter for the last round.");
  while (true) {
    if (isatty(STDIN_FILENO) == 1) tcflush(STDIN_FILENO, TCIFLUSH);  // what was typed before
    RETURN_IF_ERROR(Follow());
    const Result<bool> same = FinishUp();
    RETURN_IF_ERROR(same.status());
    std::fputs(numbers_.c_str(), stdout);
    if (same.value()) {
      RETURN_IF_ERROR(source_.CheckSameSlots());
      for (CopySource::Primary& primary : source_.primaries()) {
        RETURN_IF_ERROR(
            CopyIndexes(call_.source.database, primary.asks.get(), target_.get(), &report_));
      }
      RETURN_IF_ERROR(RemoveMarks());
      NoteKeysOnlyHere();
    }
    if (same.value() || input_ended_) return same;
    Say("Stop it, then press Enter again.");
  }
}

Status CopyRun::CompareAll() {
  copier_->untold().clear();
  RETURN_IF_ERROR(Pass(/*compares=*/true));
  source_.CatchUp(copier_.get());
  if (!copier_->untold().empty()) source_.EndEvents();
  const Result<bool> settled = CopyUntilQuiet();
  RETURN_IF_ERROR(settled.status());
  if (!source_.HasAllEvents()) return Status::Ok();
  const size_t changes = copier_->changed().size();
  Say("compared all keys: both sides are the same" +
      (changes == 0 ? std::string() : " but for " + std::to_string(changes) + " changes") +
      ". What changes from now on is copied.");
  return Status::Ok();
}

Result<std::optional<CopyRun::Libraries>> CopyRun::AskForLibraries() {
  Libraries all;
  for (CopySource::Primary& primary : source_.primaries()) {
    ASSIGN_OR_RETURN(const resp::Reply list, primary.asks->Ask({"FUNCTION", "LIST", "WITHCODE"}));
    if (list.is_error()) {
      const std::string count = At(source_.info(), "number_of_libraries");
      // Redis before 7.0 has none.
      const bool has_none = count.empty() ? list.string.contains("unknown command") : count == "0";
      if (!has_none) function_faults_.push_back("they can't be read: " + list.string);
      return std::optional<Libraries>();
    }
    for (const resp::Reply& library : list.elements) {
      const std::string name = TextIn(library, "library_name");
      const std::string code = TextIn(library, "library_code");
      if (all.emplace(name, code).first->second == code) continue;
      function_faults_.push_back(primary.asks->address() + " has another version of " + name);
    }
  }
  return std::optional(std::move(all));
}

Status CopyRun::CopyFunctions() {
  if (!reads_functions_) return Status::Ok();
  function_faults_.clear();
  ASSIGN_OR_RETURN(const std::optional<Libraries> there, AskForLibraries());
  reads_functions_ = there.has_value();
  if (!reads_functions_) return Status::Ok();
  // First, since another library may have their functions now.
  RETURN_IF_ERROR(DeleteGoneLibraries(*there));
  if (there->empty()) return Status::Ok();
  const Result<resp::Reply> here = target_->Ask({"FUNCTION", "LIST", "WITHCODE"});
  RETURN_IF_ERROR(CheckAnswer(*target_, here));
  std::set<std::string> codes;
  for (const resp::Reply& library : here.value().elements) {
    codes.insert(TextIn(library, "library_code"));
  }
  for (const auto& [name, code] : *there) {
    if (codes.contains(code)) {
      libraries_.insert(name);  // as good as a copy
      continue;
    }
    const Result<resp::Reply> loaded = call_.replaces || libraries_.contains(name)
                                           ? target_->Ask({"FUNCTION", "LOAD", "REPLACE", code})
                                           : target_->Ask({"FUNCTION", "LOAD", code});
    RETURN_IF_ERROR(loaded.status());
    if (loaded.value().is_error()) {
      function_faults_.push_back(loaded.value().string);
    } else {
      libraries_.insert(name);
    }
  }
  return Status::Ok();
}

Status CopyRun::DeleteGoneLibraries(const Libraries& at_source) {
  std::set<std::string> gone = libraries_;
  for (const auto& [name, code] : at_source) gone.erase(name);
  for (const std::string& name : gone) {
    const Result<resp::Reply> reply = target_->Ask({"FUNCTION", "DELETE", name});
    RETURN_IF_ERROR(reply.status());
    if (reply.value().is_error() && !reply.value().string.starts_with("ERR Library not found")) {
      function_faults_.push_back(reply.value().string);
    } else {
      libraries_.erase(name);
    }
  }
  return Status::Ok();
}

Result<CopyRun::Databases> CopyRun::AskForDatabases() {
  ASSIGN_OR_RETURN(Databases databases, source_.CountByInfo());
  redis::ServerClient& node = *source_.primaries().front().asks;
  // Its INFO counts only the partitions of which that node has a copy.
  for (uint64_t database = 0; source_.is_holdfast() && database < data::kLogicalDatabases;
       ++database) {
    if (call_.source.database.value_or(database) != database) continue;
    const Result<resp::Reply> selected = node.Ask({"SELECT", std::to_string(database)});
    if (selected.ok() && selected.value().string.starts_with("NOPERM")) continue;
    if (selected.ok() && selected.value().string.starts_with("ERR") && database > 0) break;
    RETURN_IF_ERROR(CheckAnswer(node, selected));
    const Result<int64_t> keys = source_.Count();
    RETURN_IF_ERROR(keys.status());
    if (keys.value() > 0) databases[database] = static_cast<uint64_t>(keys.value());
  }
  if (const std::optional<uint64_t> only = call_.source.database) {
    databases = {{*only, databases[*only]}};
  }
  for (auto it = databases.lower_bound(databases_); it != databases.end();) {
    too_high_.insert(it->first);
    it = databases.erase(it);
  }
  return databases;
}

std::string CopyRun::MarkOf(uint64_t database) const {
  return call_.source.login.address + "/" + std::to_string(database);
}

Status CopyRun::Prepare(uint64_t database) {
  if (!prepared_.insert(database).second) return Status::Ok();
  RETURN_IF_ERROR(CheckAnswer(*target_, target_->Ask({"SELECT", std::to_string(database)})));
  const std::string from = MarkOf(database);
  const Result<resp::Reply> mark = target_->Ask({"GET", kCopyMark});
  RETURN_IF_ERROR(CheckAnswer(*target_, mark));
  if (const std::string& other = mark.value().string; !other.empty() && other != from) {
    // That one would delete what comes from here when it goes on.
    return Status::IoError("database " + std::to_string(database) + " of " + target_->address() +
                           " has a part of a copy from " + other +
                           ". Finish that one first, or give it up: redis-cli -n " +
                           std::to_string(database) + " DEL " + std::string(kCopyMark));
  }
  const Result<resp::Reply> size = target_->Ask({"DBSIZE"});
  RETURN_IF_ERROR(CheckAnswer(*target_, size));
  if (size.value().integer == 0) {
    RETURN_IF_ERROR(CheckAnswer(*target_, target_->Ask({"SET", kCopyMark, from})));
    marked_.insert(database);
    return Status::Ok();
  }
  not_empty_.insert(database);
  if (mark.value().string == from) {
    marked_.insert(database);
    return Status::Ok();
  }
  KeyLister lister(target_.get(), /*measures=*/false);
  RETURN_IF_ERROR(lister.Begin(database));
  while (true) {
    Result<std::vector<ListedKey>> keys = lister.Next();
    RETURN_IF_ERROR(keys.status());
    if (keys.value().empty()) return Status::Ok();
    for (ListedKey& key : keys.value()) copier_->foreign().emplace(database, std::move(key.name));
  }
}

Status CopyRun::PrepareMarked() {
  for (uint64_t database = 0; database < databases_; ++database) {
    if (call_.source.database.value_or(database) != database) continue;
    RETURN_IF_ERROR(CheckAnswer(*target_, target_->Ask({"SELECT", std::to_string(database)})));
    const Result<resp::Reply> mark = target_->Ask({"GET", kCopyMark});
    RETURN_IF_ERROR(CheckAnswer(*target_, mark));
    if (mark.value().string == MarkOf(database)) RETURN_IF_ERROR(Prepare(database));
  }
  return Status::Ok();
}

Status CopyRun::Pass(bool compares) {
  const Result<Databases> databases = AskForDatabases();
  RETURN_IF_ERROR(databases.status());
  uint64_t all = 0;
  for (const auto& [database, count] : databases.value()) all += count;
  ImportProgress progress;
  uint64_t seen = 0;
  for (const auto& [database, count] : databases.value()) {
    RETURN_IF_ERROR(Prepare(database));
    // Some of them may be gone; the others come again.
    absl::erase_if(copier_->left_out(),
                   [of = database](const auto& entry) { return entry.first.first == of; });
    for (CopySource::Primary& primary : source_.primaries()) {
      RETURN_IF_ERROR(PassOver(&primary, database, compares, [&](size_t keys) {
        seen += keys;
        progress.At(std::min(seen, all), all, seen);
      }));
    }
  }
  progress.End();
  return Status::Ok();
}

Status CopyRun::PassOver(CopySource::Primary* primary, uint64_t database, bool compares,
                         absl::FunctionRef<void(size_t keys)> note) {
  RETURN_IF_ERROR(
      copier_->Begin(primary->values.get(), database, compares || not_empty_.contains(database)));
  KeyLister lister(primary->asks.get(), /*measures=*/true);
  RETURN_IF_ERROR(lister.Begin(database));
  while (true) {
    ASSIGN_OR_RETURN(std::vector<ListedKey> keys, lister.Next());
    if (keys.empty()) return copier_->Finish();
    note(keys.size());
    RETURN_IF_ERROR(copier_->Add(std::move(keys)));
    source_.TakeEvents(copier_.get());
    if (IsKeepAliveDue()) RETURN_IF_ERROR(source_.KeepAlive(/*busy=*/primary));
  }
}

Status CopyRun::CopyChanged() {
  copier_->untold().clear();
  // By database and primary.
  std::map<std::pair<uint64_t, size_t>, std::vector<std::string>> changed;
  for (const auto& [database, name] : std::exchange(copier_->changed(), {})) {
    const bool is_wanted =
        database < databases_ && call_.source.database.value_or(database) == database;
    if (is_wanted) changed[{database, source_.OwnerOf(name)}].push_back(name);
  }
  for (auto& [place, names] : changed) {
    const auto [database, owner] = place;
    const CopySource::Primary& primary = source_.primaries()[owner];
    redis::ServerClient* const asks = primary.asks.get();
    RETURN_IF_ERROR(Prepare(database));
    RETURN_IF_ERROR(CheckAnswer(*asks, asks->Ask({"SELECT", std::to_string(database)})));
    RETURN_IF_ERROR(copier_->Begin(primary.values.get(), database, /*compares=*/true));
    for (size_t at = 0; at < names.size();) {
      std::vector<ListedKey> keys;
      for (; at < names.size() && keys.size() < kKeysOfBatch; ++at) {
        keys.push_back({std::move(names[at])});
      }
      AskForSizes(asks, keys);
      RETURN_IF_ERROR(TakeSizes(asks, &keys));
      RETURN_IF_ERROR(copier_->Add(std::move(keys)));
    }
    RETURN_IF_ERROR(copier_->Finish());
  }
  return Status::Ok();
}

Result<bool> CopyRun::CopyUntilQuiet() {
  for (int round = 0; round < kQuietRounds; ++round) {
    source_.CatchUp(copier_.get());
    if (copier_->changed().empty()) return true;
    RETURN_IF_ERROR(CopyChanged());
  }
  return false;
}

Status CopyRun::FindGone(uint64_t database) {
  RETURN_IF_ERROR(source_.Select(database));
  KeyLister lister(target_.get(), /*measures=*/false);
  RETURN_IF_ERROR(lister.Begin(database));
  absl::flat_hash_set<KeyPlace> foreign;  // that are still there
  const auto owner_of = [this](const KeyPlace& place) -> redis::ServerClient& {
    return *source_.primaries()[source_.OwnerOf(place.second)].asks;
  };
  while (true) {
    Result<std::vector<ListedKey>> keys = lister.Next();
    RETURN_IF_ERROR(keys.status());
    if (keys.value().empty()) break;
    std::vector<KeyPlace> copies;
    for (ListedKey& key : keys.value()) {
      KeyPlace place(database, std::move(key.name));
      if (copier_->foreign().contains(place)) {
        foreign.insert(std::move(place));
      } else if (place.second != kCopyMark) {
        copies.push_back(std::move(place));
      }
    }
    for (const KeyPlace& place : copies) owner_of(place).Send({"EXISTS", place.second});
    for (KeyPlace& place : copies) {
      const Result<resp::Reply> exists = owner_of(place).Receive();
      RETURN_IF_ERROR(CheckAnswer(owner_of(place), exists));
      if (exists.value().integer == 0) copier_->changed().insert(std::move(place));
    }
  }
  absl::erase_if(copier_->foreign(), [&](const KeyPlace& place) {
    return place.first == database && !foreign.contains(place);
  });
  return Status::Ok();
}

void CopyRun::Pause(uint64_t ms) {
  net::Timer pause(&loop_);
  pause.Start(ms, 0, [this] { loop_.Stop(); });
  loop_.Run();
}

Status CopyRun::Follow() {
  const bool is_terminal = isatty(STDERR_FILENO) == 1;
  const uint64_t before = copier_->written();
  uint64_t said = 0;
  while (!LineCame(&input_ended_)) {
    Pause(kFollowPauseMs);
    source_.TakeEvents(copier_.get());
    RETURN_IF_ERROR(CopyChanged());
    if (const uint64_t copied = copier_->written() - before; is_terminal && copied != said) {
      said = copied;
      std::fprintf(stderr, "\r%llu changes copied ", static_cast<unsigned long long>(said));
    }
    if (IsKeepAliveDue() || interrupted_) RETURN_IF_ERROR(KeepAlive());
  }
  return Status::Ok();
}

bool CopyRun::IsKeepAliveDue() {
  const int64_t now_ms = SystemClock()->MonotonicMs();
  if (now_ms - alive_ms_ < kKeepAliveMs) return false;
  alive_ms_ = now_ms;
  return true;
}

Status CopyRun::KeepAlive() {
  RETURN_IF_ERROR(source_.KeepAlive(/*busy=*/nullptr));
  for (redis::ServerClient* client : {target_.get(), target_values_.get(), target_writes_.get()}) {
    RETURN_IF_ERROR(CheckAnswer(*client, client->Ask({"PING"})));
  }
  return Status::Ok();
}

Result<bool> CopyRun::FinishUp() {
  RETURN_IF_ERROR(CopyFunctions());  // that came meanwhile
  for (int round = 0; round < kLastRounds; ++round) {
    const bool follows = source_.HasAllEvents();
    if (!follows || round > 0) {
      Say("comparing all keys");
      RETURN_IF_ERROR(Pass(/*compares=*/true));
      for (const uint64_t database : prepared_) RETURN_IF_ERROR(FindGone(database));
    }
    if (follows) copier_->NoteStreams();
    const Result<bool> settled = CopyUntilQuiet();
    RETURN_IF_ERROR(settled.status());
    const Result<bool> same = settled.value() ? HaveSameNumbers() : settled;
    RETURN_IF_ERROR(same.status());
    if (same.value() && follows) {
      Pause(kQuietMs);
      source_.CatchUp(copier_.get());
      RETURN_IF_ERROR(source_.CheckEvents());
      if (copier_->changed().empty()) {
        copier_->NoteStreams();
        RETURN_IF_ERROR(CopyChanged());  // leaves those that differed
      }
    }
    if (!copier_->changed().empty()) {
      numbers_ = "Something still writes to " + source_.address() + ": ";
      engine::AppendQuoted(copier_->changed().begin()->second, &numbers_);
      numbers_ += " has changed.\n";
      return false;
    }
    // Events may have been lost, or not have told everything.
    if (same.value() && follows == source_.HasAllEvents()) return true;
  }
  numbers_ += "The numbers differ, so something still writes to one of both.\n";
  return false;
}

Result<bool> CopyRun::HaveSameNumbers() {
  numbers_.clear();
  const Result<Databases> databases = AskForDatabases();
  RETURN_IF_ERROR(databases.status());
  bool is_same = true;
  for (const auto& [database, count] : databases.value()) {
    if (!prepared_.contains(database)) return false;
  }
  for (const uint64_t database : prepared_) {
    const Result<bool> same = HasSameNumber(database);
    RETURN_IF_ERROR(same.status());
    is_same &= same.value();
  }
  return is_same;
}

Result<bool> CopyRun::HasSameNumber(uint64_t database) {
  RETURN_IF_ERROR(source_.Select(database));
  RETURN_IF_ERROR(CheckAnswer(*target_, target_->Ask({"SELECT", std::to_string(database)})));
  const auto of_database = [database](const auto& place) { return place.first == database; };
  const int64_t before = std::ranges::count_if(copier_->foreign(), of_database);
  const int64_t left_out = std::ranges::count_if(
      copier_->left_out(), [&](const auto& entry) { return of_database(entry.first); });
  const int64_t only_here = before + (marked_.contains(database) ? 1 : 0);
  const Result<int64_t> at_first = CountKeys(target_.get());
  RETURN_IF_ERROR(at_first.status());
  int64_t there = 0;
  int64_t here = 0;
  bool is_same = false;
  for (const bool again : {false, true}) {
    // Redis counts keys that have expired until it comes across them.
    if (again) RETURN_IF_ERROR(VisitAll(database));
    const Result<int64_t> at_source = source_.Count();
    RETURN_IF_ERROR(at_source.status());
    if (again) Pause(kExpiryPauseMs);
    const Result<int64_t> at_target = CountKeys(target_.get());
    RETURN_IF_ERROR(at_target.status());
    there = at_source.value();
    here = at_target.value();
    // Keys may expire between the questions.
    const int64_t expected = there - left_out + only_here;
    is_same = here <= expected && expected <= at_first.value();
    if (is_same) break;
  }
  numbers_ += "database " + std::to_string(database) + ": " + Keys(there) + " there, " +
              std::to_string(here - only_here + before) + " here";
  if (left_out > 0) numbers_ += "; " + std::to_string(left_out) + " left out";
  if (before > 0) numbers_ += "; " + std::to_string(before) + " were here before, and stay";
  if (is_same && there - left_out != here - only_here) numbers_ += "; some have just expired";
  numbers_ += "\n";
  return is_same;
}

Status CopyRun::VisitAll(uint64_t database) {
  for (CopySource::Primary& primary : source_.primaries()) {
    KeyLister lister(primary.asks.get(), /*measures=*/false);
    RETURN_IF_ERROR(lister.Begin(database));
    while (true) {
      ASSIGN_OR_RETURN(const std::vector<ListedKey> keys, lister.Next());
      if (keys.empty()) break;
    }
  }
  return Status::Ok();
}

Status CopyRun::RemoveMarks() {
  for (const uint64_t database : marked_) {
    RETURN_IF_ERROR(CheckAnswer(*target_, target_->Ask({"SELECT", std::to_string(database)})));
    RETURN_IF_ERROR(CheckAnswer(*target_, target_->Ask({"DEL", kCopyMark})));
  }
  return Status::Ok();
}

// Nothing tells them from copies of an earlier run, which the source may have deleted since.
void CopyRun::NoteKeysOnlyHere() {
  for (const KeyPlace& place : copier_->foreign()) {
    if (copier_->left_out().contains(place)) continue;
    report_.LeftOut(
        "deletions of keys that only the target has; they stay, even if an earlier copy brought "
        "them",
        place.second);
  }
}

ImportReport CopyRun::Report() const {
  ImportReport report = report_;
  if (copier_ == nullptr) return report;
  for (const auto& [place, why] : copier_->left_out()) report.LeftOut(why, place.second);
  for (const KeyPlace& place : copier_->without_times())
    report.LeftOut(kLostElementTimes, place.second);
  for (const uint64_t database : too_high_) {
    report.LeftOut(MissingDatabases(databases_), std::to_string(database));
  }
  for (const std::string& fault : function_faults_) {
    report.LeftOut("libraries of functions: " + fault, {});
  }
  return report;
}

}  // namespace holdfast::server
