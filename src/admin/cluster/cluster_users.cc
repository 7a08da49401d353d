// CLUSTER SETUSERS: how ACL's subcommands change the records of users (cluster/meta/users.h), on
// the meta partition. Their replies are [revision, reply]. CLUSTER SETNAMED does the same for the
// records of cluster/meta/named.h.
#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "access/acl_rules.h"
#include "admin/cluster/cluster_users.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/check.h"
#include "base/numbers.h"
#include "cluster/meta/meta_table.h"
#include "cluster/meta/named.h"
#include "cluster/meta/users.h"
#include "config/redact.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/partition.h"

namespace holdfast::commands {
namespace {

using cluster::UserMap;
using engine::AclUser;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;

constexpr std::string_view kTooManyRules = "ERR The user would have too many rules";

const engine::CommandTable& TableOf(ExecContext& ctx) {
  return ctx.partition().host()->core()->engine().commands();
}

const UserMap& OwnUsers(ExecContext& ctx) {
  static const UserMap kNone;
  const cluster::Users* users = ServicesOf(*ctx.partition().host()->core()).users;
  return users == nullptr ? kNone : users->own();
}

uint64_t PutMetaKey(ExecContext& ctx, std::string_view key_name, std::string_view record) {
  Key key = ctx.FindForWriteIn(0, key_name);
  if (key && key.object->value() == record) return key.object->revision();
  return ctx.Put(&key, data::ObjectType::kString, record, Expiry::Clear());
}

uint64_t PutUser(ExecContext& ctx, const AclUser& user) {
  return PutMetaKey(ctx, cluster::UserKey(user.name()), cluster::EncodeUser(TableOf(ctx), user));
}

// Whether users are records. An uncommitted mark counts, too: the reply waits for its commit.
bool AreRecords(ExecContext& ctx) {
  return static_cast<bool>(ctx.FindForWriteIn(0, cluster::kUsersMark));
}

// Makes this node's own users records, the first time that anything is changed.
void MakeRecords(ExecContext& ctx) {
  if (AreRecords(ctx)) return;
  (void)PutMetaKey(ctx, cluster::kUsersMark, cluster::kUsersMarkValue);
  for (const auto& [name, user] : OwnUsers(ctx)) (void)PutUser(ctx, *user);
}

// The same in front of a client's change.
void MakeRecordsOfClients(ExecContext& ctx) {
  MakeRecords(ctx);
  Key mark = ctx.FindForWriteIn(0, cluster::kUsersOfFilesMark);
  if (mark) (void)ctx.Delete(&mark);
}

void ReplyRevision(ExecContext& ctx, uint64_t revision) {
  ctx.reply.Array(2);
  ctx.reply.Integer(static_cast<int64_t>(revision));
  ctx.reply.Ok();
}

// The user's record; while there are no records, the user from this node's files.
std::optional<AclUser> FindUser(ExecContext& ctx, std::string_view name) {
  if (!AreRecords(ctx)) {
    const auto it = OwnUsers(ctx).find(name);
    return it == OwnUsers(ctx).end() ? std::nullopt : std::optional<AclUser>(*it->second);
  }
  const std::string key_name = cluster::UserKey(name);
  const Key key = ctx.FindForWriteIn(0, key_name);
  if (!key) return std::nullopt;
  Result<AclUser> user = cluster::DecodeUser(TableOf(ctx), key_name, key.object->value());
  CHECK(user.ok());
  return std::move(user).value();
}

std::vector<std::string> NamesOfRecords(ExecContext& ctx) {
  std::vector<std::string> names;
  (void)cluster::ForEachMetaRecord(ctx.partition().keyspace(), [&names](const auto& record) {
    if (record.key.starts_with(cluster::kUserPrefix)) {
      names.emplace_back(record.key.substr(cluster::kUserPrefix.size()));
    }
    return Status::Ok();
  });
  return names;
}

AclUser NewUser(ExecContext& ctx, std::string_view name) {
  if (name == "default") {
    return *ctx.partition().host()->core()->access().users().default_user();
  }
  return {std::string(name), ctx.config().acl_all_channels};
}

// SET name rule […]
void SetOne(ExecContext& ctx) {
  const std::string_view name = ctx.args[3];
  if (const auto wrong = engine::WhyBadUserName(name); !wrong.empty()) return ctx.Error(wrong);
  if (name.size() > cluster::kMaxUserNameBytes) return ctx.Error("ERR Usernames can't be so long");
  const std::optional<AclUser> present = FindUser(ctx, name);
  AclUser user = present ? *present : NewUser(ctx, name);
  const std::string wrong =
      engine::ApplyRules(TableOf(ctx), ctx.args.subspan(4), ctx.config().acl_all_channels, &user);
  if (!wrong.empty()) return ctx.Error("ERR " + wrong);
  if (user.Describe(TableOf(ctx)).size() > cluster::kMaxUserBytes) {
    return ctx.Error(kTooManyRules);
  }
  if (!present && ctx.partition().keyspace().Logical(0)->table.size() >= cluster::kMaxUsers) {
    return ctx.Error("ERR There are too many users");
  }
  MakeRecordsOfClients(ctx);
  ReplyRevision(ctx, PutUser(ctx, user));
}

// DEL name […]
void DeleteSome(ExecContext& ctx) {
  const engine::Args names = ctx.args.subspan(3);
  if (std::find(names.begin(), names.end(), "default") != names.end()) {
    return ctx.Error("ERR The 'default' user cannot be removed");
  }
  MakeRecordsOfClients(ctx);
  uint64_t revision = 0;
  int64_t deleted = 0;
  for (const std::string_view name : names) {
    const uint64_t at = DeleteUser(ctx, name);
    revision = std::max(revision, at);
    deleted += at == 0 ? 0 : 1;
  }
  ctx.reply.Array(2);
  ctx.reply.Integer(static_cast<int64_t>(revision));
  ctx.reply.Integer(deleted);
}

// The default user after a file without a line for it. As in Redis it may do everything again, but
// a file that doesn't name its passwords takes none away.
AclUser WithoutRules(ExecContext& ctx, const AclUser& present) {
  AclUser user = AclUser::Default(TableOf(ctx), {});
  for (const std::string& hash : present.passwords()) {
    const std::string rule = "#" + hash;
    const std::string_view rules[] = {rule};
    CHECK(engine::ApplyRules(TableOf(ctx), rules, /*all_channels=*/true, &user).empty());
  }
  return user;
}

using UsersByName = std::map<std::string, AclUser, std::less<>>;

// Reads names and canonical texts from ctx.args[first] on. With `deleted`, a text may be empty. If
// they are wrong, the error is replied.
[[nodiscard]] bool ParseUsers(ExecContext& ctx, size_t first, UsersByName* users,
                              std::vector<std::string_view>* deleted = nullptr) {
  const auto refuse = [&ctx](std::string_view error) {
    ctx.Error(error);
    return false;
  };
  if (ctx.args.size() < first || (ctx.args.size() - first) % 2 != 0) {
    return refuse(engine::kSyntaxError);
  }
  for (size_t i = first; i < ctx.args.size(); i += 2) {
    if (deleted != nullptr && ctx.args[i + 1].empty()) {
      deleted->push_back(ctx.args[i]);
      continue;
    }
    if (ctx.args[i + 1].size() > cluster::kMaxUserBytes) return refuse(kTooManyRules);
    AclUser user(std::string(ctx.args[i]), /*all_channels=*/false);
    if (!engine::WhyBadUserName(ctx.args[i]).empty() ||
        ctx.args[i].size() > cluster::kMaxUserNameBytes ||
        !engine::ReadUser(TableOf(ctx), ctx.args[i + 1], &user)) {
      return refuse(engine::kSyntaxError);
    }
    users->insert_or_assign(std::string(ctx.args[i]), std::move(user));
  }
  return users->size() <= cluster::kMaxUsers || refuse("ERR There are too many users");
}

// LOAD [name rules […]]: these and no others, each with its canonical text.
void Replace(ExecContext& ctx) {
  UsersByName users;
  if (!ParseUsers(ctx, 3, &users)) return;
  // Without a record it goes by the configuration.
  const std::optional<AclUser> present = FindUser(ctx, "default");
  if (present.has_value() && !present->passwords().empty()) {
    users.emplace("default", WithoutRules(ctx, *present));
  }
  MakeRecordsOfClients(ctx);
  uint64_t revision = PutMetaKey(ctx, cluster::kUsersMark, cluster::kUsersMarkValue);
  for (const std::string& name : NamesOfRecords(ctx)) {
    if (!users.contains(name)) revision = std::max(revision, DeleteUser(ctx, name));
  }
  for (const auto& [name, user] : users) revision = std::max(revision, PutUser(ctx, user));
  ReplyRevision(ctx, revision);
}

// TAKE <EDITED | FIRST | LACKING> hash [name rules […]]: what a node's files say
// (cluster/meta/own_files.h). `hash` is that of requirepass, or empty.
//
//   EDITED   replaces these users, deletes those without rules, and replaces the password
//   FIRST    the files may be outdated: adds users, unless any was ever deleted, and closes a
//            default user that lets anybody in
//   LACKING  the same, but leaves every record as it is
void Take(ExecContext& ctx) {
  UsersByName users;
  std::vector<std::string_view> deleted;
  if (!ParseUsers(ctx, 5, &users, &deleted)) return;
  const bool is_edited = ctx.args[3] == "EDITED";
  const bool closes = ctx.args[3] == "FIRST";
  const std::string hash(ctx.args[4]);
  const std::string password = "#" + hash;
  const std::string_view new_password[] = {"resetpass", password};
  AclUser plain = AclUser::Default(TableOf(ctx), {});
  if (!hash.empty() && !engine::ApplyRules(TableOf(ctx), new_password, true, &plain).empty()) {
    return ctx.Error(engine::kSyntaxError);
  }
  if (!AreRecords(ctx)) (void)PutMetaKey(ctx, cluster::kUsersOfFilesMark, cluster::kUsersMarkValue);
  MakeRecords(ctx);
  uint64_t revision = PutMetaKey(ctx, cluster::kUsersMark, cluster::kUsersMarkValue);
  const bool has_deleted_any = ctx.FindForWriteIn(0, cluster::kUsersMark).object->version() > 1;
  const auto takes = [&](const AclUser& user) {
    if (is_edited) return true;
    const std::optional<AclUser> present = FindUser(ctx, user.name());
    if (user.name() != "default") return !present && !has_deleted_any;
    return !present || (closes && present->LetsAnybodyIn() && !user.LetsAnybodyIn());
  };
  for (const std::string_view name : deleted) revision = std::max(revision, DeleteUser(ctx, name));
  for (const auto& [name, user] : users) {
    if (takes(user)) revision = std::max(revision, PutUser(ctx, user));
  }
  if (!hash.empty() && takes(plain)) {
    AclUser user = FindUser(ctx, "default").value_or(plain);
    // A client may have added it beside the old one, which it will remove when it is time.
    if (!std::ranges::contains(user.passwords(), hash)) {
      CHECK(engine::ApplyRules(TableOf(ctx), new_password, true, &user).empty());
    }
    revision = std::max(revision, PutUser(ctx, user));
  }
  ReplyRevision(ctx, revision);
}

// ASK: the index of the log at which a node knows every change that was acknowledged so far.
void AskIndex(ExecContext& ctx) {
  ctx.DependsOnAll();
  ctx.reply.Integer(static_cast<int64_t>(ctx.partition().replica()->group().last_index()));
}

}  // namespace

uint64_t DeleteUser(ExecContext& ctx, std::string_view name) {
  const std::string key_name = cluster::UserKey(name);
  Key key = ctx.FindForWriteIn(0, key_name);
  if (!key) return 0;
  (void)ctx.Delete(&key);
  // A node that starts tells by the records that are left when users were changed last.
  Key mark = ctx.FindForWriteIn(0, cluster::kUsersMark);
  return ctx.Put(&mark, data::ObjectType::kString, cluster::kUsersMarkValue, Expiry::Clear());
}

namespace {

void ClusterSetusers(ExecContext& ctx) {
  const std::string_view what = ctx.args[2];
  if (EqualsIgnoreCase(what, "SET") && ctx.args.size() >= 4) return SetOne(ctx);
  if (EqualsIgnoreCase(what, "DEL") && ctx.args.size() >= 4) return DeleteSome(ctx);
  if (EqualsIgnoreCase(what, "LOAD")) return Replace(ctx);
  if (EqualsIgnoreCase(what, "TAKE")) return Take(ctx);
  if (EqualsIgnoreCase(what, "ASK")) return AskIndex(ctx);
  ctx.Error(engine::kSyntaxError);
}

// CLUSTER SETNAMED key value […]. An empty value deletes. The reply is the revision.
void ClusterSetnamed(ExecContext& ctx) {
  if (ctx.args.size() % 2 != 0) return ctx.Error(engine::kSyntaxError);
  for (size_t i = 2; i < ctx.args.size(); i += 2) {
    if (!ctx.args[i].starts_with(cluster::kNamedPrefix)) return ctx.Error(engine::kSyntaxError);
  }
  uint64_t revision = 0;
  for (size_t i = 2; i < ctx.args.size(); i += 2) {
    if (!ctx.args[i + 1].empty()) {
      revision = std::max(revision, PutMetaKey(ctx, ctx.args[i], ctx.args[i + 1]));
    } else if (Key key = ctx.FindForWriteIn(0, ctx.args[i])) {
      revision = std::max(revision, ctx.Delete(&key));
    }
  }
  ctx.reply.Integer(static_cast<int64_t>(revision));
}

constexpr Row kClusterUserRows[] = {
    Row("cluster|setusers", ClusterSetusers, -3, kWrite | kAdmin | kNoscript | kNoMulti | kInternal,
        "0.1.0",
        "<SET username rule [rule ...] | DEL username [username ...] | LOAD [username rules "
        "[username rules ...]] | TAKE how hash [username rules [username rules ...]] | ASK>",
        "Changes users of the whole cluster; ACL sends this", "O(N) for N rules")
        .RunsOn(Route::kMeta)
        .Secrets(engine::IsAnyArgument),
    Row("cluster|setnamed", ClusterSetnamed, -4, kWrite | kAdmin | kNoscript | kNoMulti | kInternal,
        "0.6.0", "key value [key value ...]",
        "Records what the configurations of nodes name; a start sends this", "O(N) for N records")
        .RunsOn(Route::kMeta),
};

}  // namespace

Rows ClusterUserRows() { return kClusterUserRows; }

}  // namespace holdfast::commands
