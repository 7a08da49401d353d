#include "cluster/meta/users.h"

#include <algorithm>
#include <array>
#include <utility>

#include "access/acl_rules.h"
#include "base/check.h"
#include "base/log.h"
#include "base/sha256.h"
#include "cluster/meta/acl_file.h"
#include "cluster/meta/named.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "config/audit.h"
#include "config/config.h"

namespace holdfast::cluster {
namespace {

constexpr std::string_view kUserFormat = "1 ";
// How long a client waits until this node has its change, which is a commit behind at most.
constexpr int64_t kMaxAccessWaitMs = 5000;
constexpr uint64_t kAccessCheckMs = 100;
constexpr uint64_t kCatchUpTickMs = 5;

resp::Reply ErrorReply(std::string_view text) {
  resp::Reply reply;
  reply.type = resp::ReplyType::kError;
  reply.string = text;
  return reply;
}

// "user alice on … user bob on …"
Status ReadConfiguredUsers(const engine::CommandTable& table, const engine::Config& config,
                           UserMap* users) {
  const std::vector<std::string>& words = config.users;
  for (size_t i = 0; i < words.size();) {
    if (words[i] != "user" || i + 1 >= words.size()) {
      return Status::InvalidArgument("users: each begins with the word 'user' and a name");
    }
    const std::string& name = words[i + 1];
    const size_t begin = i + 2;
    for (i = begin; i < words.size() && words[i] != "user";) ++i;
    const std::vector<std::string_view> rules(words.begin() + static_cast<std::ptrdiff_t>(begin),
                                              words.begin() + static_cast<std::ptrdiff_t>(i));
    engine::AclUser user(name, config.acl_all_channels);
    const std::string wrong = engine::ApplyRules(table, rules, config.acl_all_channels, &user);
    if (!wrong.empty()) return Status::InvalidArgument("users: " + name + ": " + wrong);
    if (!users->emplace(name, std::make_shared<const engine::AclUser>(std::move(user))).second) {
      return Status::InvalidArgument("users: '" + name + "' is defined twice");
    }
  }
  return Status::Ok();
}

// Else its store and log end before the node came, and may lack passwords that were set long ago.
bool KnowsOfItsJoin(engine::Engine* engine) {
  const std::string key = NodeKey(engine->identity().node_id);
  return HasMetaRecord(engine->meta().keyspace(), key) ||
         UnappliedRevision(engine->meta(), key) != 0;
}

// By entries that aren't applied yet. The cluster's version counts too, since it says whether users
// are told apart by ONCE, and what else they may ask for.
bool LogChangesUsers(engine::Partition& meta) {
  return std::ranges::any_of(
      std::array{kUsersMark, kUserPrefix, kNamedCommandPrefix, kVersionKey},
      [&meta](std::string_view prefix) { return UnappliedRevision(meta, prefix) != 0; });
}

}  // namespace

std::string UserKey(std::string_view name) { return std::string(kUserPrefix) + std::string(name); }

std::string EncodeUser(const engine::CommandTable& table, const engine::AclUser& user) {
  return std::string(kUserFormat) + user.Describe(table);
}

Result<engine::AclUser> DecodeUser(const engine::CommandTable& table, std::string_view key,
                                   std::string_view record) {
  CHECK(key.starts_with(kUserPrefix));
  engine::AclUser user(std::string(key.substr(kUserPrefix.size())), /*all_channels=*/false);
  if (!record.starts_with(kUserFormat)) {
    if (record.find(' ') == std::string_view::npos) {
      return Status::Corruption("a user's record is damaged");
    }
    return Status::Unsupported("a user's record of a newer format");
  }
  if (!engine::ReadUser(table, record.substr(kUserFormat.size()), &user)) {
    return Status::Corruption("a user's record is damaged");
  }
  return user;
}

Status ReadOwnUsers(const engine::CommandTable& table, const engine::Config& config,
                    UserMap* users) {
  if (config.aclfile.empty()) return ReadConfiguredUsers(table, config, users);
  if (!config.users.empty()) {
    return Status::InvalidArgument(
        "users in the configuration and an aclfile at the same time would contradict each other; "
        "give one of them");
  }
  const Result<std::string> text = ReadAclText(config.aclfile);
  if (!text.ok()) {
    const bool has_content = text.status().code() == Code::kInvalidArgument;
    return Status::InvalidArgument(
        "aclfile: " + text.status().message() +
        (has_content ? "" : ". An empty file will do, if there are no users yet"));
  }
  std::vector<engine::AclUser> read;
  const std::string wrong =
      engine::ReadAclFile(table, config.aclfile, text.value(), config.acl_all_channels, &read);
  if (!wrong.empty()) return Status::InvalidArgument(wrong);
  for (engine::AclUser& user : read) {
    std::string name = user.name();
    users->emplace(std::move(name), std::make_shared<const engine::AclUser>(std::move(user)));
  }
  return Status::Ok();
}

Users::Users(engine::Engine* engine, UserMap own, Settings* settings)
    : WritableMetaTable(engine, "SETUSERS", kMaxAccessWaitMs),
      settings_(settings),
      own_(std::move(own)),
      began_with_last_((settings == nullptr || KnowsOfItsJoin(engine)) &&
                       !engine->meta().replica()->group().is_damaged() &&
                       !LogChangesUsers(engine->meta())) {
  Follow(engine->meta());
}

Users::~Users() {
  if (worker_.joinable()) worker_.join();
}

// ---- What the meta group knows

bool Users::Covers(std::string_view key) const {
  return key == kUsersMark || key.starts_with(kUserPrefix) || key.starts_with(kNamedCommandPrefix);
}

void Users::OnReset(const data::Keyspace&) {
  records_.clear();
  named_commands_.clear();
  marked_ = false;
  changed_ = 0;
}

void Users::OnChange(const MetaChange& change) {
  const std::string_view key = change.key;
  changed_ = std::max(changed_, change.revision);
  if (key == kUsersMark) {
    marked_ |= !change.is_deleted;
    return;
  }
  if (key.starts_with(kNamedCommandPrefix)) {
    named_commands_.erase(std::string(key));
    if (!change.is_deleted && change.value == kIsNamed) named_commands_.emplace(key);
    return;
  }
  if (change.is_deleted) {
    records_.erase(std::string(key.substr(kUserPrefix.size())));
    return;
  }
  Result<engine::AclUser> user = DecodeUser(engine_->commands(), key, change.value);
  // Without the record the user would keep its old rights, or every client the default user's.
  if (!user.ok()) Fatal("user " + std::string(key) + ": " + user.status().message());
  std::string name = user.value().name();
  LogVerbose("access control: user '{}' has changed", engine::LoggedUserData(name));
  records_.insert_or_assign(std::move(name),
                            std::make_shared<const engine::AclUser>(std::move(user).value()));
}

void Users::FillTable(engine::AclTable* table) {
  // Another release may name a command that this one lacks.
  const auto disable = [&](std::string_view name) {
    (void)engine::AddCommand(engine_->commands(), name, &table->disabled);
  };
  for (const std::string& name : core_->config().disabled_commands) disable(name);
  for (const std::string& key : named_commands_) disable(NamedBy(key));
  table->users = marked_ ? records_ : own_;
  auto before = std::exchange(restricted_, {});
  if (std::exchange(disabled_, table->disabled) != table->disabled) before.clear();
  if (disabled_.none()) return;
  for (auto& [name, user] : table->users) {
    engine::AclUserPtr& restricted = before[user];
    if (restricted == nullptr) {
      engine::AclUser copy = *user;
      copy.Disable(disabled_);
      restricted = std::make_shared<const engine::AclUser>(std::move(copy));
    }
    restricted_[user] = restricted;
    user = restricted;
  }
}

void Users::OnRead(const Batch& batch) {
  if (!batch.has_changes) return;
  const auto table = std::make_shared<engine::AclTable>();
  table->revision = batch.is_keyspace ? batch.revision : changed_;
  table->changed = changed_;
  FillTable(table.get());
  Distribute(table->revision, [table](engine::Core& core) { core.access().SetUsers(table); });
}

void Users::OnApplied(uint64_t revision) {
  if (settings_ != nullptr) settings_->NoteApplied(revision);
}

// A node applies only what its own disk has. When that is full or hangs, it still passes its
// clients' requests on, so it has to know what is committed all the same.
void Users::ReadAheadOfDisk() {
  if (stopped()) return;
  engine::Partition& meta = engine_->meta();
  const raft::Group& group = meta.replica()->group();
  // Otherwise entries are on their way to OnCommitted, or a snapshot to OnReplaced.
  if (meta.applied_index() == group.applied_index() && !group.is_damaged()) {
    for (uint64_t i = std::max(read_index(), group.applied_index()) + 1; i <= group.commit_index();
         ++i) {
      // The revision that this node reports stands for its options, too.
      settings_->ReadAhead(group.EntryAt(i));
      ReadAhead(group.EntryAt(i));
    }
  }
  core_->RunAfter(kAccessCheckMs, [this] { ReadAheadOfDisk(); });
}

bool Users::OwnAreInForce() const {
  const engine::CommandTable& commands = engine_->commands();
  const auto lines = [&](const UserMap& users) {
    std::map<std::string, std::string> out;
    const std::string& password = core_->config().requirepass;
    out["default"] = engine::AclUser::Default(commands, password).Describe(commands);
    for (const auto& [name, user] : users) out[name] = user->Describe(commands);
    if (!own_.contains("default")) out.erase("default");
    return out;
  };
  return !marked_ || lines(own_) == lines(records_);
}

void Users::WarnOfPassword() const {
  const std::string& own = core_->config().requirepass;
  const auto user = records_.find("default");
  if (own.empty() || !marked_ || own_.contains("default") || user == records_.end()) return;
  const std::vector<std::string>& in_force = user->second->passwords();
  if (std::find(in_force.begin(), in_force.end(), Sha256Hex(own)) != in_force.end()) return;
  LogWarning(
      "requirepass of the configuration is not used, since {} is stored: CONFIG SET requirepass, "
      "or another one in the configuration, gives all nodes a new one",
      user->second->nopass() ? "'no password'" : "another password");
}

void Users::WarnOfOwn() const {
  WarnOfPassword();
  WarnOfUsers();
  if (settings_ != nullptr) settings_->WarnOfOwn();
}

void Users::WarnOfUsers() const {
  if (own_.empty() || OwnAreInForce()) return;
  const std::string& file = core_->config().aclfile;
  if (file.empty()) {
    LogWarning(
        "the stored users differ from those of the configuration, of which a start applies only "
        "what was edited since the last one: ACL LIST shows them");
  } else {
    LogWarning(
        "the stored users differ from those in {}, of which a start applies only what was edited "
        "since the last one: ACL LOAD puts the file's in their place, ACL SAVE writes the stored "
        "ones to it",
        file);
  }
}

// ---- Changing

void Users::Change(std::vector<std::string> args, Done done) {
  if (is_full()) return done(ErrorReply("ERR too many changes of users are under way"));
  ChangeAndWait(std::move(args), [this, done = std::move(done)](const resp::Reply& reply,
                                                                bool is_applied) mutable {
    if (reply.is_error()) return done(reply);
    if (reply.elements.size() != 2) return done(ErrorReply("ERR the leading node sent no reply"));
    if (!is_applied) {
      return done(
          ErrorReply("INDOUBT users were changed, but this node has not learned of it yet"));
    }
    if (settings_ == nullptr) return done(reply.elements[1]);
    // The change is in force here. Now wait for the other nodes.
    settings_->Await(
        static_cast<uint64_t>(reply.elements[0].integer),
        [answer = reply.elements[1], done = std::move(done)]() mutable { done(answer); });
  });
}

void Users::CatchUp(std::function<void(bool changed)> done) {
  if (settings_ != nullptr) ReadAheadOfDisk();
  AskLeader([this, before = changed_, done = std::move(done)] { done(changed_ != before); });
}

void Users::AskLeader(std::function<void()> done) {
  if (stopped()) return;
  CallLeader({"ASK"}, [this, done = std::move(done)](const resp::Reply& reply) mutable {
    if (reply.type == resp::ReplyType::kInteger) {
      has_heard_leader_ = true;
      AwaitIndex(static_cast<uint64_t>(reply.integer), std::move(done));
    } else {
      core_->RunAfter(kCatchUpTickMs, [this, done = std::move(done)] { AskLeader(done); });
    }
  });
}

void Users::AwaitIndex(uint64_t index, std::function<void()> done) {
  if (stopped()) return;
  if (std::max(read_index(), engine_->meta().applied_index()) < index) {
    core_->RunAfter(kCatchUpTickMs,
                    [this, index, done = std::move(done)] { AwaitIndex(index, done); });
    return;
  }
  // Gather runs on each core behind the changes that were sent to it before.
  engine_->Gather<char>(
      *core_, [](engine::Core&) { return '\0'; },
      [done = std::move(done)](const std::vector<char>&) { done(); });
}

bool Users::InBackground(absl::AnyInvocable<void()> work, absl::AnyInvocable<void()> done) {
  if (worker_.joinable() || stopped()) return false;
  worker_ = std::thread([this, work = std::move(work), done = std::move(done)]() mutable {
    work();
    core_->PostFromAnyThread([this, done = std::move(done)]() mutable {
      if (worker_.joinable()) worker_.join();
      done();
    });
  });
  return true;
}

}  // namespace holdfast::cluster
