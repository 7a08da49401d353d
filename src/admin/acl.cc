// ACL. Changes of users go through core 0 to the meta partition (cluster/meta/users.h); everything
// else is answered from this core's table of users.
#include <absl/strings/escaping.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "access/acl_rules.h"
#include "access/rest_token.h"
#include "admin/command/command_lookup.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/log.h"
#include "base/numbers.h"
#include "base/rng.h"
#include "cluster/meta/acl_file.h"
#include "cluster/meta/own_files.h"
#include "cluster/meta/users.h"
#include "config/redact.h"
#include "engine/client/access_control.h"

namespace holdfast::commands {
namespace {

using engine::AclSelector;
using engine::AclUser;
using engine::Core;
using engine::SessionContext;

constexpr int64_t kMaxPasswordBits = 4096;
constexpr int64_t kDefaultLogEntries = 10;

constexpr std::string_view kNoAclFile =
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users "
    "via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis "
    "configuration file set) in order to store users in the Redis configuration.";

void WriteAclReply(const resp::Reply& reply, resp::Writer& writer) {
  if (reply.is_error()) {
    writer.Error(reply.string);
  } else if (reply.type == resp::ReplyType::kInteger) {
    writer.Integer(reply.integer);
  } else {
    writer.Ok();
  }
}

// Called on core 0: replies to a client of any core.
void FinishFromFirst(Core& first, const std::shared_ptr<Deferred>& deferred, resp::Reply reply) {
  first.Post(deferred->home().number(), [deferred, reply = std::move(reply)] {
    deferred->Finish([&reply](resp::Writer& writer) { WriteAclReply(reply, writer); });
  });
}

void FailFromFirst(Core& first, const std::shared_ptr<Deferred>& deferred, std::string error) {
  resp::Reply reply;
  reply.type = resp::ReplyType::kError;
  reply.string = std::move(error);
  FinishFromFirst(first, deferred, std::move(reply));
}

// Puts the client's own words back into an error that quotes what was sent in their place.
std::string WithOwnWords(std::string error, const std::vector<std::string>& own,
                         const std::vector<std::string>& sent) {
  for (size_t i = 0; i < own.size(); ++i) {
    if (own[i] == sent[i]) continue;
    const std::string quoted = "'" + sent[i] + "'";
    if (const size_t at = error.find(quoted); at != std::string::npos) {
      return error.replace(at, quoted.size(), "'" + own[i] + "'");
    }
  }
  return error;
}

// Has the change made. `own`: the rules as the client wrote them; the last of `args` are what is
// sent in their place.
void ChangeUsers(SessionContext& ctx, std::vector<std::string> args, std::vector<std::string> own) {
  Deferred::InTurn(ctx, [args = std::move(args), own = std::move(own)](
                            Core& first, const std::shared_ptr<Deferred>& deferred) mutable {
    const std::vector<std::string> sent(args.end() - static_cast<std::ptrdiff_t>(own.size()),
                                        args.end());
    ServicesOf(first).users->Change(
        std::move(args), [&first, deferred, own = std::move(own), sent](const resp::Reply& reply) {
          if (reply.is_error()) {
            FailFromFirst(first, deferred, WithOwnWords(reply.string, own, sent));
          } else {
            FinishFromFirst(first, deferred, reply);
          }
        });
  });
}

size_t FieldsOf(const AclSelector& selector) { return selector.all_databases() ? 3 : 4; }

void WriteAclSelector(const engine::CommandTable& table, const AclSelector& selector,
                      resp::Writer& reply) {
  reply.Bulk("commands");
  reply.Bulk(selector.DescribeCommands(table));
  reply.Bulk("keys");
  reply.Bulk(selector.DescribeKeys());
  reply.Bulk("channels");
  reply.Bulk(selector.DescribeChannels());
  if (selector.all_databases()) return;
  reply.Bulk("databases");
  reply.Bulk(selector.DescribeDatabases());
}

std::string UserLine(const engine::CommandTable& table, const AclUser& user) {
  return "user " + user.name() + " " + user.Describe(table);
}

void WriteAclEntry(const engine::AclLogEntry& entry, int64_t now_ms, resp::Writer& reply) {
  reply.Map(10);
  reply.Bulk("count");
  reply.Integer(static_cast<int64_t>(entry.count));
  reply.Bulk("reason");
  reply.Bulk(entry.reason);
  reply.Bulk("context");
  reply.Bulk(entry.context);
  reply.Bulk("object");
  reply.Bulk(entry.object);
  reply.Bulk("username");
  reply.Bulk(entry.username);
  reply.Bulk("age-seconds");
  reply.Double(static_cast<double>(now_ms - entry.at_ms) / 1000);
  reply.Bulk("client-info");
  reply.Bulk(entry.client);
  reply.Bulk("entry-id");
  reply.Integer(static_cast<int64_t>(entry.id));
  reply.Bulk("timestamp-created");
  reply.Integer(entry.created_ms);
  reply.Bulk("timestamp-last-updated");
  reply.Integer(entry.at_ms);
}

// Runs `work` on core 0; then `write` writes the reply from its result.
void OnFirstCore(
    SessionContext& ctx, std::function<std::vector<engine::AclLogEntry>(Core&)> work,
    std::function<void(const std::vector<engine::AclLogEntry>&, resp::Writer&)> write) {
  Deferred::InTurn(ctx, [work = std::move(work), write = std::move(write)](
                            Core& first, const std::shared_ptr<Deferred>& deferred) {
    first.Post(deferred->home().number(), [deferred, write, entries = work(first)] {
      deferred->Finish([&](resp::Writer& reply) { write(entries, reply); });
    });
  });
}

// The file that a background thread reads or writes for ACL LOAD or SAVE.
struct FileWork {
  std::string path;
  std::string text;
  Status status;
  cluster::UserMap users;  // of the text
};

// Replies to ACL LOAD or SAVE, once the next start would know what the file has.
void FinishWithFile(Core& first, const std::shared_ptr<Deferred>& deferred,
                    const cluster::UserMap& users) {
  ServicesOf(first).own_files->NoteUsers(users, [&first, deferred] {
    first.Post(deferred->home().number(), [deferred] { deferred->FinishOk(); });
  });
}

// Runs `work` off the loop and `done` on core 0.
void OnFile(SessionContext& ctx, std::function<void(Core&, FileWork*)> prepare,
            std::function<void(FileWork*)> work,
            std::function<void(Core&, const std::shared_ptr<Deferred>&, FileWork*)> done) {
  if (ctx.core.config().aclfile.empty()) return ctx.Error(kNoAclFile);
  Deferred::InTurn(
      ctx, [prepare = std::move(prepare), work = std::move(work), done = std::move(done)](
               Core& first, const std::shared_ptr<Deferred>& deferred) {
        auto file = std::make_shared<FileWork>();
        file->path = first.config().aclfile;
        prepare(first, file.get());
        const bool begun = ServicesOf(first).users->InBackground(
            [file, work] { work(file.get()); },
            [&first, deferred, file, done] { done(first, deferred, file.get()); });
        if (!begun) {
          FailFromFirst(first, deferred, "ERR Another ACL LOAD or ACL SAVE is under way");
        }
      });
}

void AclWhoami(SessionContext& ctx) {
  if (ctx.client.user == nullptr) {
    ctx.reply.Null();
  } else {
    ctx.reply.Bulk(ctx.client.user->name());
  }
}

// ACL RESTTOKEN username password
void AclResttoken(SessionContext& ctx) {
  const std::string_view name = ctx.args[2];
  const engine::AclUserPtr user =
      ctx.core.access().Verify(ctx.client, name, ctx.args[3], "acl|resttoken");
  if (user == nullptr) return ctx.Error(engine::kWrongPass);
  if (user->nopass()) return ctx.Error(engine::kNoPasswordForHttp);
  ctx.reply.Bulk(engine::MakeRestToken(name, ctx.args[3]));
}

void AclUsers(SessionContext& ctx) {
  const auto users = ctx.core.access().users().All();
  ctx.reply.Array(users.size());
  for (const auto& [name, user] : users) ctx.reply.Bulk(name);
}

void AclList(SessionContext& ctx) {
  const auto users = ctx.core.access().users().All();
  ctx.reply.Array(users.size());
  for (const auto& [name, user] : users) {
    ctx.reply.Bulk(UserLine(ctx.core.engine().commands(), *user));
  }
}

void AclGetuser(SessionContext& ctx) {
  const engine::AclUserPtr user = ctx.core.access().users().Find(ctx.args[2]);
  if (user == nullptr) return ctx.reply.Null();
  const engine::CommandTable& table = ctx.core.engine().commands();
  ctx.reply.Map(3 + FieldsOf(user->selectors().front()));
  ctx.reply.Bulk("flags");
  const auto flags = user->FlagNames();
  ctx.reply.Set(flags.size());
  for (const std::string& flag : flags) ctx.reply.Bulk(flag);
  ctx.reply.Bulk("passwords");
  ctx.reply.Array(user->passwords().size());
  for (const std::string& hash : user->passwords()) ctx.reply.Bulk(hash);
  WriteAclSelector(table, user->selectors().front(), ctx.reply);
  ctx.reply.Bulk("selectors");
  ctx.reply.Array(user->selectors().size() - 1);
  for (size_t i = 1; i < user->selectors().size(); ++i) {
    ctx.reply.Map(FieldsOf(user->selectors()[i]));
    WriteAclSelector(table, user->selectors()[i], ctx.reply);
  }
}

void AclCat(SessionContext& ctx) {
  if (ctx.args.size() > 3) return ctx.ErrorUnknownSubcommand();
  if (ctx.args.size() == 2) {
    ctx.reply.Array(engine::AclCategories().size());
    for (const auto& category : engine::AclCategories()) ctx.reply.Bulk(category.name);
    return;
  }
  const uint32_t bit = engine::FindAclCategoryBit(ctx.args[2]);
  if (bit == 0) {
    return ctx.Error("ERR Unknown category '" + std::string(ctx.args[2].substr(0, 128)) + "'");
  }
  const size_t mark = ctx.reply.Mark();
  size_t count = 0;
  const engine::CommandTable& table = ctx.core.engine().commands();
  for (uint32_t id = 0; id < table.size(); ++id) {
    if ((table.ById(id).acl & bit) == 0) continue;
    ctx.reply.Bulk(FullName(table.ById(id)));
    ++count;
  }
  ctx.reply.ArrayAt(mark, count);
}

void AclGenpass(SessionContext& ctx) {
  if (ctx.args.size() > 3) return ctx.ErrorUnknownSubcommand();
  int64_t bits = 256;
  if (ctx.args.size() == 3 && !ctx.ParseInt(2, &bits)) return;
  if (bits <= 0 || bits > kMaxPasswordBits) {
    return ctx.Error(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
        "number up to 4096");
  }
  const auto digits = static_cast<size_t>((bits + 3) / 4);
  const std::string password = absl::BytesToHexString(RandomBytes((digits + 1) / 2));
  ctx.reply.Bulk(std::string_view(password).substr(0, digits));
}

void AclDryrun(SessionContext& ctx) {
  const engine::AclUserPtr user = ctx.core.access().users().Find(ctx.args[2]);
  if (user == nullptr) {
    return ctx.Error("ERR User '" + std::string(ctx.args[2]) + "' not found");
  }
  engine::Args request = ctx.args.subspan(3);
  const engine::Command* command = LookUp(ctx.core.engine().commands(), &request);
  if (command == nullptr) {
    return ctx.Error("ERR Command '" + std::string(request[0]) + "' not found");
  }
  if (!ArityFits(*command, request.size())) {
    return ctx.Error("ERR wrong number of arguments for '" + FullName(*command) + "' command");
  }
  const engine::AclVerdict verdict = CheckAcl(*user, {command, request, ctx.client.db});
  if (verdict.allowed()) {
    ctx.reply.Ok();
  } else {
    ctx.reply.Bulk(NoPermissionDryRun(verdict, *command, request, user->name()));
  }
}

// ACL LOG [count | RESET]
void AclLogShow(SessionContext& ctx) {
  if (ctx.args.size() > 3) return ctx.ErrorUnknownSubcommand();
  int64_t count = kDefaultLogEntries;
  if (ctx.args.size() == 3 && EqualsIgnoreCase(ctx.args[2], "reset")) {
    OnFirstCore(
        ctx,
        [](Core& first) {
          first.access().log().Clear();
          return std::vector<engine::AclLogEntry>();
        },
        [](const auto&, resp::Writer& reply) { reply.Ok(); });
    return;
  }
  if (ctx.args.size() == 3 && !ctx.ParseInt(2, &count)) return;
  const auto wanted = static_cast<size_t>(std::max<int64_t>(count, 0));
  OnFirstCore(
      ctx,
      [wanted](Core& first) {
        const auto& all = first.access().log().entries();
        const auto shown = static_cast<std::ptrdiff_t>(std::min(wanted, all.size()));
        return std::vector<engine::AclLogEntry>(all.begin(), all.begin() + shown);
      },
      [home = &ctx.core](const auto& entries, resp::Writer& reply) {
        const int64_t now_ms = home->clock().WallUs() / 1000;
        reply.Array(entries.size());
        for (const engine::AclLogEntry& entry : entries) WriteAclEntry(entry, now_ms, reply);
      });
}

void AclSetuser(SessionContext& ctx) {
  if (const auto wrong = engine::WhyBadUserName(ctx.args[2]); !wrong.empty()) {
    return ctx.Error(wrong);
  }
  const engine::Args rules = ctx.args.subspan(3);
  std::vector<std::string> own;
  if (const int open = engine::MergeSelectors(rules, &own); open >= 0) {
    return ctx.Error("ERR Unmatched parenthesis in acl selector starting at '" +
                     std::string(rules[static_cast<size_t>(open)]) + "'.");
  }
  std::vector<std::string> args = {"SET", std::string(ctx.args[2])};
  for (const std::string& rule : own) args.push_back(engine::HideSecret(rule));
  ChangeUsers(ctx, std::move(args), std::move(own));
}

void AclDeluser(SessionContext& ctx) {
  std::vector<std::string> args = {"DEL"};
  args.insert(args.end(), ctx.args.begin() + 2, ctx.args.end());
  ChangeUsers(ctx, std::move(args), {});
}

void AclSave(SessionContext& ctx) {
  OnFile(
      ctx,
      [](Core& first, FileWork* file) {
        file->users = first.access().users().All();
        for (const auto& [name, user] : file->users) {
          file->text += UserLine(first.engine().commands(), *user) + "\n";
        }
      },
      [](FileWork* file) { file->status = cluster::ReplaceAclText(file->path, file->text); },
      [](Core& first, const std::shared_ptr<Deferred>& deferred, FileWork* file) {
        if (file->status.ok()) return FinishWithFile(first, deferred, file->users);
        LogWarning("ACL SAVE: {}", file->status.message());
        FailFromFirst(first, deferred,
                      "ERR There was an error trying to save the ACLs. Please check the server "
                      "logs for more information");
      });
}

void AclLoad(SessionContext& ctx) {
  OnFile(
      ctx, [](Core&, FileWork*) {},
      [](FileWork* file) {
        Result<std::string> text = cluster::ReadAclText(file->path);
        if (text.ok()) {
          file->text = std::move(text).value();
        } else {
          file->status = text.status();
        }
      },
      [](Core& first, const std::shared_ptr<Deferred>& deferred, FileWork* file) {
        if (!file->status.ok()) {
          FailFromFirst(first, deferred,
                        "ERR Error loading ACLs, opening file '" + file->path +
                            "': " + file->status.message());
          return;
        }
        const engine::CommandTable& table = first.engine().commands();
        std::vector<AclUser> users;
        const std::string wrong = engine::ReadAclFile(table, file->path, file->text,
                                                      first.config().acl_all_channels, &users);
        if (!wrong.empty()) return FailFromFirst(first, deferred, "ERR " + wrong);
        std::vector<std::string> args = {"LOAD"};
        for (const AclUser& user : users) {
          args.push_back(user.name());
          args.push_back(user.Describe(table));
          file->users.emplace(user.name(), std::make_shared<const AclUser>(user));
        }
        ServicesOf(first).users->Change(
            std::move(args),
            [&first, deferred, loaded = std::move(file->users)](const resp::Reply& reply) {
              if (reply.is_error()) return FinishFromFirst(first, deferred, reply);
              FinishWithFile(first, deferred, loaded);
            });
      });
}

constexpr std::string_view kAclHelp[] = {
    "CAT [<category>]",
    "    Name the categories, or the commands of one.",
    "DELUSER <username> [<username> ...]",
    "    Drop users at all nodes, and close their connections.",
    "DRYRUN <username> <command> [<arg> ...]",
    "    Check a request against the user's rights, and run nothing.",
    "GETUSER <username>",
    "    Describe one user's password hashes and rights.",
    "GENPASS [<bits>]",
    "    Draw a random password of so many bits (default: 256), in hexadecimal digits.",
    "LIST",
    "    Describe each user, as a line of an aclfile.",
    "LOAD",
    "    Replace the cluster's users by those of this node's aclfile.",
    "LOG [<count> | RESET]",
    "    List or forget the requests and logins that this node has refused.",
    "RESTTOKEN <username> <password>",
    "    Make the token by which programs use the HTTP port as this user.",
    "SAVE",
    "    Write all users to this node's aclfile.",
    "SETUSER <username> <attribute> [<attribute> ...]",
    "    Apply rules to a user at all nodes. A missing user is created.",
    "USERS",
    "    Name all users.",
    "WHOAMI",
    "    Say as which user this connection is logged in.",
};

// ---- What logs may show

// Whether args[i] of ACL SETUSER or DELUSER has the form of a password or its hash. One is in the
// place of the name if that was forgotten.
bool IsPasswordRule(engine::Args args, size_t i) {
  return args[i].substr(0, 1).find_first_of(i == 2 ? ">" : "><#!") == 0;
}

// Whether a word of ACL SETUSER has the form of a rule, or of a selector's part.
bool LooksLikeRule(std::string_view word) {
  constexpr std::string_view kKeywords[] = {"on",
                                            "off",
                                            "nopass",
                                            "resetpass",
                                            "reset",
                                            "allkeys",
                                            "resetkeys",
                                            "allchannels",
                                            "allcommands",
                                            "resetchannels",
                                            "nocommands",
                                            "alldbs",
                                            "resetdbs",
                                            "clearselectors",
                                            "sanitize-payload",
                                            "skip-sanitize-payload"};
  if (word.ends_with(')')) word.remove_suffix(1);
  if (word.find_first_of("+-~%&(") == 0 || EqualsIgnoreCase(word.substr(0, 3), "db=")) return true;
  return std::ranges::any_of(kKeywords, [word](auto one) { return EqualsIgnoreCase(word, one); });
}

// MONITOR and SLOWLOG show no rule, as in Redis. The audit log has to say which rights were given.
std::string_view AuditedRule(engine::Args args, size_t i, bool is_in_doubt) {
  const bool may_be_password = i > 2 && is_in_doubt && !LooksLikeRule(args[i]);
  return IsPasswordRule(args, i) || may_be_password ? engine::kRedacted : args[i];
}

bool IsDeluserSecret(const engine::Command&, engine::Args args, size_t i) {
  return IsPasswordRule(args, i);
}

// ACL RESTTOKEN user password.
bool IsResttokenSecret(const engine::Command&, engine::Args, size_t i) { return i > 2; }

// ACL DRYRUN user command [argument …]. The request may be malformed, so all its arguments count if
// the command or any of its subcommands has secrets.
bool IsDryrunSecret(const engine::Command& dryrun, engine::Args args, size_t i) {
  if (i < 4) return false;
  const engine::Command* const tried = dryrun.table->Find(args[3]);
  if (tried == nullptr) return false;
  const auto has_secrets = [](const engine::Command& one) { return one.is_secret != nullptr; };
  return has_secrets(*tried) || std::ranges::any_of(tried->subcommands, has_secrets);
}

constexpr Row kAclRows[] = {
    Container("acl", "6.0.0", "Manages the cluster's users and their rights", kAclHelp),
    HelpRow("acl|help", "6.0.0"),
    Row("acl|whoami", AclWhoami, 2, kNoscript | kLoading | kStale, "6.0.0", "",
        "Says as which user this connection is logged in", "O(1)"),
    Row("acl|resttoken", AclResttoken, 4, kNoscript | kLoading | kStale, "0.2.0",
        "username password", "Makes the token by which programs use the HTTP port as a user",
        "O(1)")
        .ListedAfter("users")
        .Secrets(IsResttokenSecret),
    Row("acl|users", AclUsers, 2, kAdmin | kNoscript | kLoading | kStale, "6.0.0", "",
        "Names all users", "O(N) for N users"),
    Row("acl|list", AclList, 2, kAdmin | kNoscript | kLoading | kStale, "6.0.0", "",
        "Describes each user, as a line of an aclfile", "O(N) for N users"),
    Row("acl|getuser", AclGetuser, 3, kAdmin | kNoscript | kLoading | kStale, "6.0.0", "username",
        "Describes one user's password hashes and rights", "O(N) for N rules"),
    Row("acl|cat", AclCat, -2, kNoscript | kLoading | kStale, "6.0.0", "[categoryname]",
        "Names the categories, or the commands of one", "O(N) for N commands"),
    Row("acl|genpass", AclGenpass, -2, kNoscript | kLoading | kStale, "6.0.0", "[bits]",
        "Draws a random password, in hexadecimal digits", "O(1)"),
    Row("acl|dryrun", AclDryrun, -4, kAdmin | kNoscript | kLoading | kStale, "7.0.0",
        "username command [arg [arg ...]]",
        "Checks a request against a user's rights, and runs nothing",
        "O(N*M) for N arguments and M rules")
        .Secrets(IsDryrunSecret),
    Row("acl|log", AclLogShow, -2, kAdmin | kNoscript | kLoading | kStale, "6.0.0",
        "[count | RESET]", "Lists or forgets the requests and logins that this node has refused",
        "O(N) for N entries"),
    Row("acl|setuser", AclSetuser, -3,
        kAdmin | kNoscript | kLoading | kStale | kAsksLeaders | kAudited, "6.0.0",
        "username [rule [rule ...]]",
        "Applies rules to a user at all nodes, and creates a missing one", "O(N) for N rules")
        .Secrets(engine::IsAnyArgument)
        .AuditedAs(AuditedRule),
    Row("acl|deluser", AclDeluser, -3,
        kAdmin | kNoscript | kLoading | kStale | kAsksLeaders | kAudited, "6.0.0",
        "username [username ...]", "Drops users at all nodes, and closes their connections",
        "O(N) for N users and connections")
        .Secrets(IsDeluserSecret),
    Row("acl|save", AclSave, 2, kAdmin | kNoscript | kLoading | kStale | kAudited, "6.0.0", "",
        "Writes all users to this node's aclfile", "O(N) for N users"),
    Row("acl|load", AclLoad, 2, kAdmin | kNoscript | kLoading | kStale | kAsksLeaders | kAudited,
        "6.0.0", "", "Replaces the cluster's users by those of this node's aclfile",
        "O(N) for N users"),
};

}  // namespace

Rows AclRows() { return kAclRows; }

}  // namespace holdfast::commands
