#include "cluster/meta/own_files.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/log.h"
#include "base/protocol.h"
#include "base/sha256.h"
#include "cluster/cluster.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "request/errors.h"

namespace holdfast::cluster {
namespace {

constexpr uint64_t kTellAgainMs = 100;
constexpr uint64_t kStoreAgainMs = 5;

// A leader deletes everybody's keys by these, so no node may have values of its own.
constexpr std::string_view kOptionsOfEviction[] = {"maxmemory-policy", "memory-databases-policy",
                                                   "cache-databases", "cache-policy"};

// Repeats a change until the meta group has taken or refused it. `send` passes on the whole error,
// or an empty text.
engine::Task<Status> TellMetaGroup(engine::Core& core,
                                   std::function<void(std::function<void(std::string)>)> send) {
  while (true) {
    const std::string error = co_await engine::Await<std::string>(core, send);
    if (error.empty()) co_return Status::Ok();
    if (!engine::SaysUndone(error) && !engine::SaysInDoubt(error)) {
      co_return Status::InvalidArgument("the configuration can't be applied: " + error);
    }
    co_await engine::Sleep(core, kTellAgainMs);
  }
}

}  // namespace

OwnFiles::OwnFiles(engine::Engine* engine, const engine::Config& config, Users* users,
                   Cluster* cluster)
    : engine_(engine),
      core_(&engine->core(0)),
      users_(users),
      cluster_(cluster),
      own_(config),
      password_(config.requirepass.empty() ? "" : Sha256Hex(config.requirepass)),
      reading_(engine->commands(), config, users->own()),
      stored_(Reading::StoredIn(engine->directory())) {
  if (const std::optional<Reading> last = stored_; last.has_value()) {
    FindEditedUsers(*last);
    FindEditedOptions(*last);
    return;
  }
  // A restored backup has what the files of other nodes said. This node's take their place.
  if (HasRecord(kUsersOfFilesMark)) {
    FindEditedUsers(Reading(engine->commands(), engine::Config(), {}));
  }
  if (HasRecord(NodeKey(engine->identity().node_id))) return;
  Reading without_eviction = reading_;
  for (const std::string_view name : kOptionsOfEviction) {
    if (HasRecord(SettingKey(name))) without_eviction.Forget(SettingKey(name));
  }
  FindEditedOptions(without_eviction);
}

// ---- What has been edited

void OwnFiles::FindEditedUsers(const Reading& last) {
  const engine::CommandTable& table = engine_->commands();
  const UserMap& own = users_->own();
  const auto is_edited = [&](std::string_view key) {
    return last.DigestOf(key) != reading_.DigestOf(key);
  };
  for (const auto& [name, user] : own) {
    if (is_edited(UserKey(name)))
      new_lines_.insert(new_lines_.end(), {name, user->Describe(table)});
  }
  for (const auto& [key, digest] : last.digests()) {
    if (!key.starts_with(kUserPrefix) || !reading_.DigestOf(key).empty()) continue;
    if (key != kDefaultUserKey) {
      new_lines_.insert(new_lines_.end(), {key.substr(kUserPrefix.size()), ""});
    } else if (!password_.empty()) {
      const auto plain = engine::AclUser::Default(table, own_.requirepass);
      new_lines_.insert(new_lines_.end(), {plain.name(), plain.Describe(table)});
    }
  }
  const auto line = own.find("default");
  const bool counts =
      line == own.end() || std::ranges::contains(line->second->passwords(), password_);
  if (counts && is_edited(SettingKey("requirepass"))) new_password_ = password_;
  knows_edits_ = true;
  has_edited_users_ = !new_lines_.empty() || !new_password_.empty();
}

void OwnFiles::FindEditedOptions(const Reading& last) {
  for (const engine::Option& option : engine::Options()) {
    // A restart must not undo a switch of regions, after which the files are outdated.
    if ((option.flags & (engine::kShared | engine::kFounding)) != engine::kShared) continue;
    const std::string key = SettingKey(option.name);
    if (last.DigestOf(key) != reading_.DigestOf(key)) new_options_.push_back(&option);
  }
}

// ---- Telling the meta group

bool OwnFiles::MayTell() const {
  if (core_->AllRead(kProtocolWithSharedAccess)) return true;
  // A founder's password has to be there before the first node that joins.
  const View& view = cluster_->view(*core_);
  return engine_->meta().ready() && view.nodes.size() < 2 && view.stored_version == 0;
}

bool OwnFiles::HasRecord(std::string_view key) const {
  return HasMetaRecord(engine_->meta().keyspace(), key);
}

std::vector<std::string> OwnFiles::AllLines() const {
  std::vector<std::string> lines;
  for (const auto& [name, user] : users_->own()) {
    lines.insert(lines.end(), {name, user->Describe(engine_->commands())});
  }
  return lines;
}

engine::Task<Status> OwnFiles::Begin() {
  Status status;
  if (MayTell()) {
    status = co_await Apply();
  } else {
    users_->WarnOfOwn();
  }
  if (status.ok() && cluster_ != nullptr) core_->Spawn(Keep());
  co_return status;
}

engine::Task<Status> OwnFiles::Apply() {
  Status status;
  if (cluster_ != nullptr || users_->are_records()) {
    std::string password = knows_edits_ ? new_password_ : password_;
    if (cluster_ == nullptr && !users_->has_default_record()) password.clear();
    std::vector<std::string> lines = knows_edits_ ? new_lines_ : AllLines();
    if (!password.empty() || !lines.empty()) {
      status = co_await TellUsers(knows_edits_ ? "EDITED" : "FIRST", password, std::move(lines));
    }
  }
  std::vector<std::string> pairs;
  for (const engine::Option* const option : new_options_) {
    if (cluster_ == nullptr || !HasRecord(SettingKey(option->name))) continue;
    pairs.insert(pairs.end(), {std::string(option->name), engine::GetOption(own_, *option)});
  }
  if (status.ok() && !pairs.empty()) status = co_await TellOptions(std::move(pairs));
  if (status.ok() && cluster_ != nullptr) status = co_await SupplyLacking();
  if (!status.ok()) co_return status;
  is_applied_ = true;
  users_->WarnOfOwn();
  co_await Store(nullptr);
  co_return status;
}

engine::Task<Status> OwnFiles::SupplyLacking() {
  const bool lacks_users = !users_->are_records() && !users_->own().empty();
  if (lacks_users || (!users_->has_default_record() && !password_.empty())) {
    std::vector<std::string> lines = lacks_users ? AllLines() : std::vector<std::string>();
    const Status status = co_await TellUsers("LACKING", password_, std::move(lines));
    if (!status.ok()) co_return status;
  }
  std::vector<std::string> pairs;
  for (const std::string_view name : kOptionsOfEviction) {
    if (!engine_->meta().ready() || HasRecord(SettingKey(name))) continue;
    pairs.insert(pairs.end(),
                 {std::string(name), engine::GetOption(own_, *engine::FindOption(name))});
  }
  if (pairs.empty()) co_return Status::Ok();
  co_return co_await TellOptions(std::move(pairs));
}

// CONFIG FORGET and ACL LOAD may delete records at any time.
engine::Task<> OwnFiles::Keep() {
  Status status;
  while (status.ok()) {
    co_await engine::Sleep(*core_, kTellAgainMs);
    if (!is_applied_ && !MayTell()) continue;
    status = co_await (is_applied_ ? SupplyLacking() : Apply());
  }
  LogWarning("{}", status.message());
}

engine::Task<Status> OwnFiles::TellUsers(std::string how, std::string password,
                                         std::vector<std::string> lines) {
  lines.insert(lines.begin(), {"TAKE", std::move(how), std::move(password)});
  return TellMetaGroup(*core_, [this, args = std::move(lines)](const auto& give) {
    users_->Change(args, [give](const resp::Reply& reply) {
      give(reply.is_error() ? reply.string : std::string());
    });
  });
}

engine::Task<Status> OwnFiles::TellOptions(std::vector<std::string> pairs) {
  return TellMetaGroup(*core_, [this, args = std::move(pairs)](const auto& give) {
    cluster_->settings().Change(args, give);
  });
}

// ---- The stored reading

void OwnFiles::NoteUsers(const UserMap& users, absl::AnyInvocable<void()> done) {
  reading_.SetUsers(engine_->commands(), users);
  core_->Spawn(Store(std::move(done)));
}

void OwnFiles::NoteOptions(const engine::Config& config, absl::AnyInvocable<void()> done) {
  reading_.SetOptions(config);
  core_->Spawn(Store(std::move(done)));
}

engine::Task<std::optional<Status>> OwnFiles::TryToStore(const Reading& reading) {
  return engine::Await<std::optional<Status>>(*core_, [&](const auto& give) {
    const auto status = std::make_shared<Status>();
    const auto write = [status, reading, directory = engine_->directory(),
                        node = engine_->identity().node_id] {
      *status = reading.StoreIn(directory, node);
    };
    if (!users_->InBackground(write, [give, status] { give(*status); })) give(std::nullopt);
  });
}

engine::Task<> OwnFiles::Store(absl::AnyInvocable<void()> done) {
  while (is_applied_ && stored_ != reading_) {
    const Reading reading = reading_;
    const std::optional<Status> status = co_await TryToStore(reading);
    if (!status.has_value()) {
      co_await engine::Sleep(*core_, kStoreAgainMs);
    } else if (status->ok()) {
      stored_ = reading;
    } else {
      LogWarning("{}: the next start applies the configuration's changes again", status->message());
      break;
    }
  }
  if (done != nullptr) done();
}

}  // namespace holdfast::cluster
