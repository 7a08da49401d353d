#include "cluster/meta/users.h"

#include <algorithm>
#include <array>
#include <utility>

#include "access/acl_rules.h"
#include "base/check.h"
#include "base/log.h"
#include "base/sha256.h"
#include "cluster/meta/acl_file.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "config/config.h"
#include "data/effect.h"

namespace holdfast::cluster {
namespace {

constexpr std::string_view kUserFormat = "1 ";
// How long a client waits until this node has its change, which is a commit behind at most.
constexpr int64_t kMaxAccessWaitMs = 5000;
constexpr uint64_t kAccessCheckMs = 100;
constexpr uint64_t kCatchUpTickMs = 5;
constexpr size_t kMaxAccessChanges = 1024;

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

bool IsOfUsers(std::string_view key) { return key == kUsersMark || key.starts_with(kUserPrefix); }

// Else its store and log end before the node came, and may lack passwords that were set long ago.
bool KnowsOfItsJoin(engine::Engine* engine) {
  const data::Keyspace& keyspace = engine->meta().keyspace();
  const std::string key = NodeKey(engine->identity().node_id);
  return keyspace.Logical(0)->table.Find(keyspace.Hash(key)) != nullptr ||
         UnappliedRevision(engine->meta(), key) != 0;
}

// By entries that aren't applied yet. The cluster's version counts too, since it says whether users
// are told apart by ONCE, and what else they may ask for.
bool LogChangesUsers(engine::Partition& meta) {
  return std::ranges::any_of(
      std::array{kUsersMark, kUserPrefix, kVersionKey},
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
    return Status::InvalidArgument("aclfile: " + text.status().message() +
                                   ". An empty file will do, if there are no users yet");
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
    : engine_(engine),
      settings_(settings),
      core_(&engine->core(0)),
      own_(std::move(own)),
      self_(std::make_unique<engine::InternalClient>(core_)),
      change_(engine->commands().FindSubcommand(*engine->commands().Find("cluster"), "setusers")),
      began_with_last_((settings == nullptr || KnowsOfItsJoin(engine)) &&
                       !LogChangesUsers(engine->meta())) {
  CHECK(change_ != nullptr);
  engine->meta().Listen(this);
  OnReplaced(engine->meta().keyspace());
  running_ = true;
}

Users::~Users() {
  if (worker_.joinable()) worker_.join();
}

// ---- What the meta group knows

void Users::Take(std::string_view key, std::string_view record) {
  if (key == kUsersMark) marked_ = true;
  if (!key.starts_with(kUserPrefix)) return;
  Result<engine::AclUser> user = DecodeUser(engine_->commands(), key, record);
  // Without the record the user would keep its old rights, or every client the default user's.
  if (!user.ok()) Fatal("user " + std::string(key) + ": " + user.status().message());
  std::string name = user.value().name();
  LogVerbose("access control: user '{}' has changed", name);
  records_.insert_or_assign(std::move(name),
                            std::make_shared<const engine::AclUser>(std::move(user).value()));
}

void Users::OnCommitted(const engine::Committed& entry) {
  Learn(entry.position.entry, *entry.payload);
}

// A node applies only what its own disk has. When that is full or hangs, it still passes its
// clients' requests on, so it has to know what is committed all the same.
void Users::ReadAheadOfDisk() {
  if (stopped_) return;
  engine::Partition& meta = engine_->meta();
  const raft::Group& group = meta.replica()->group();
  // Otherwise entries are on their way to OnCommitted, or a snapshot to OnReplaced.
  if (meta.applied_index() == group.applied_index()) {
    for (uint64_t i = std::max(learned_, group.applied_index()) + 1; i <= group.commit_index();
         ++i) {
      const raft::Entry& entry = group.EntryAt(i);
      if (entry.kind == raft::EntryKind::kData) {
        // The revision that this node reports stands for its options, too.
        settings_->Learn(i, *entry.payload);
        Learn(i, *entry.payload);
      }
      learned_ = i;
    }
  }
  core_->RunAfter(kAccessCheckMs, [this] { ReadAheadOfDisk(); });
}

void Users::Learn(uint64_t index, std::string_view payload) {
  if (index <= learned_) return;
  learned_ = index;
  uint64_t revision = 0;
  const Status status = data::ForEachEffect(payload, [&](const data::Effect& effect) {
    if (!IsOfUsers(effect.key)) return Status::Ok();
    if (effect.kind == data::EffectKind::kPut) {
      Take(effect.key, effect.value);
    } else if (effect.kind == data::EffectKind::kDelete) {
      records_.erase(std::string(effect.key.substr(kUserPrefix.size())));
    }
    revision = std::max(revision, effect.meta.revision);
    return Status::Ok();
  });
  if (!status.ok()) Fatal(status.message());
  changed_ = std::max(changed_, revision);
  if (revision != 0) Publish(revision);
}

void Users::OnReplaced(const data::Keyspace& keyspace) {
  records_.clear();
  marked_ = false;
  changed_ = 0;
  learned_ = 0;
  uint64_t cursor = 0;
  do {
    cursor = keyspace.Logical(0)->table.Scan(cursor, 1000, [this](data::Object* object) {
      if (IsOfUsers(object->key())) {
        Take(object->key(), object->value());
        changed_ = std::max(changed_, object->revision());
      }
    });
  } while (cursor != 0);
  Publish(keyspace.max_revision());
}

void Users::Publish(uint64_t revision) {
  auto table = std::make_shared<engine::AclTable>();
  table->revision = revision;
  table->changed = changed_;
  table->users = marked_ ? records_ : own_;
  const std::shared_ptr<const engine::AclTable> shared = std::move(table);
  if (!running_) {
    for (uint32_t i = 0; i < engine_->cores(); ++i) engine_->core(i).access().SetUsers(shared);
    applied_ = revision;
    return;
  }
  core_->access().SetUsers(shared);
  engine_->Gather<char>(
      *core_,
      [shared](engine::Core& core) {
        // Core 0 has it, or a newer one, already.
        if (core.number() != 0) core.access().SetUsers(shared);
        return '\0';
      },
      [this, revision](const std::vector<char>&) { Applied(revision); });
}

void Users::Applied(uint64_t revision) {
  applied_ = std::max(applied_, revision);
  if (settings_ != nullptr) settings_->Applied(revision);
  Answer();
}

bool Users::OwnAreInForce() const {
  const engine::CommandTable& commands = engine_->commands();
  const auto lines = [&](const UserMap& users) {
    std::map<std::string, std::string> out;
    const engine::Config& config = core_->config();
    out["default"] =
        engine::AclUser::Default(commands, config.requirepass, config.disabled_commands)
            .Describe(commands);
    for (const auto& [name, user] : users) out[name] = user->Describe(commands);
    return out;
  };
  return !marked_ || lines(own_) == lines(records_);
}

// A password that was changed in the file alone, as after a leak, changes nothing.
void Users::WarnOfPassword() const {
  const std::string& own = core_->config().requirepass;
  const auto user = records_.find("default");
  if (own.empty() || !marked_ || own_.contains("default") || user == records_.end()) return;
  const std::vector<std::string>& in_force = user->second->passwords();
  if (std::find(in_force.begin(), in_force.end(), Sha256Hex(own)) != in_force.end()) return;
  LogWarning(
      "requirepass of the configuration is not used, since {} was set by a client: CONFIG SET "
      "requirepass gives all nodes a new one, CONFIG FORGET requirepass lets the configuration "
      "count",
      user->second->nopass() ? "'no password'" : "another password");
}

void Users::WarnOfOwn() const {
  WarnOfPassword();
  if (own_.empty() || OwnAreInForce()) return;
  const std::string& file = core_->config().aclfile;
  if (file.empty()) {
    LogWarning(
        "the users in the configuration are not used, since the cluster remembers others: change "
        "them by ACL SETUSER, or move them to an aclfile, which ACL LOAD reads");
  } else {
    LogWarning(
        "the users in {} are not used, since the cluster remembers others: ACL LOAD puts those of "
        "the file in their place, ACL SAVE writes the present ones to it",
        file);
  }
}

// ---- Changing

void Users::Change(std::vector<std::string> args, Done done) {
  if (waiting_.size() + self_->pending() >= kMaxAccessChanges) {
    done(ErrorReply("ERR too many changes of users are under way"));
    return;
  }
  args.insert(args.begin(), {"CLUSTER", "SETUSERS"});
  self_->CallOn(engine_->map().meta().id, *change_, args,
                [this, done = std::move(done)](const resp::Reply& reply) mutable {
                  if (reply.is_error()) {
                    done(reply);
                  } else if (reply.elements.size() != 2) {
                    done(ErrorReply("ERR the leading node sent no reply"));
                  } else {
                    waiting_.push_back({static_cast<uint64_t>(reply.elements[0].integer),
                                        core_->clock().MonotonicMs() + kMaxAccessWaitMs,
                                        reply.elements[1], std::move(done)});
                    Answer();
                  }
                });
}

void Users::Answer() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  std::vector<Waiting> over;
  for (size_t i = 0; i < waiting_.size();) {
    if (!stopped_ && applied_ < waiting_[i].revision && waiting_[i].until_ms > now_ms) {
      ++i;
      continue;
    }
    over.push_back(std::move(waiting_[i]));
    waiting_.erase(waiting_.begin() + static_cast<std::ptrdiff_t>(i));
  }
  for (Waiting& change : over) {
    if (applied_ < change.revision) {
      change.done(
          ErrorReply("INDOUBT users were changed, but this node has not learned of it yet"));
    } else if (settings_ == nullptr) {
      change.done(change.reply);
    } else {
      // The change is in force here. Now wait for the other nodes.
      settings_->Await(change.revision,
                       [reply = std::move(change.reply), done = std::move(change.done)](
                           const std::string&) mutable { done(reply); });
    }
  }
  if (waiting_.empty() || std::exchange(checking_, true)) return;
  core_->RunAfter(kAccessCheckMs, [this] {
    checking_ = false;
    Answer();
  });
}

void Users::CatchUp(std::function<void(bool changed)> done) {
  if (settings_ != nullptr) ReadAheadOfDisk();
  AskLeader([this, before = changed_, done = std::move(done)] { done(changed_ != before); });
}

void Users::AskLeader(std::function<void()> done) {
  if (stopped_) return;
  self_->CallOn(engine_->map().meta().id, *change_, {"CLUSTER", "SETUSERS", "ASK"},
                [this, done = std::move(done)](const resp::Reply& reply) mutable {
                  if (reply.type == resp::ReplyType::kInteger) {
                    has_heard_leader_ = true;
                    AwaitIndex(static_cast<uint64_t>(reply.integer), std::move(done));
                  } else {
                    core_->RunAfter(kCatchUpTickMs,
                                    [this, done = std::move(done)] { AskLeader(done); });
                  }
                });
}

void Users::AwaitIndex(uint64_t index, std::function<void()> done) {
  if (stopped_) return;
  if (std::max(learned_, engine_->meta().applied_index()) < index) {
    core_->RunAfter(kCatchUpTickMs,
                    [this, index, done = std::move(done)] { AwaitIndex(index, done); });
    return;
  }
  // Gather runs on each core behind the changes that were sent to it before.
  engine_->Gather<char>(
      *core_, [](engine::Core&) { return '\0'; },
      [this, done = std::move(done)](const std::vector<char>&) {
        WarnOfOwn();
        if (settings_ != nullptr) settings_->WarnOfOwn();
        done();
      });
}

bool Users::InBackground(absl::AnyInvocable<void()> work, absl::AnyInvocable<void()> done) {
  if (worker_.joinable() || stopped_) return false;
  worker_ = std::thread([this, work = std::move(work), done = std::move(done)]() mutable {
    work();
    core_->PostFromAnyThread([this, done = std::move(done)]() mutable {
      if (worker_.joinable()) worker_.join();
      done();
    });
  });
  return true;
}

void Users::Stop() {
  stopped_ = true;
  Answer();
}

}  // namespace holdfast::cluster
