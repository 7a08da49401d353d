#include "engine/client/access_control.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "config/audit.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "net/address.h"
#include "net/tls.h"
#include "partition/context.h"

namespace holdfast::engine {
namespace {

// For so long a client whose request has waited for the users in vain isn't held again: the
// requests of a pipeline have waited together.
constexpr int64_t kRefusesMs = 100;

std::string_view ReasonOf(AclDenial denial) {
  switch (denial) {
    case AclDenial::kDatabase:
      return "database";
    case AclDenial::kKey:
      return "key";
    case AclDenial::kChannel:
      return "channel";
    default:
      return "command";
  }
}

// Anybody may send it; of ONCE the command behind it is judged.
bool IsFree(const Command& command) { return (command.flags & (kNoAuth | kPrefix)) != 0; }

// What MONITOR and PSYNC have begun goes on by itself, with all that others write: false when the
// client might not begin it now.
bool MayStillSee(const Client& client) {
  const auto may_run = [&client](std::string_view name) {
    const Command* const command = client.core->engine().commands().Find(name);
    return CheckAcl(*client.user, {command, {&name, 1}, client.db}).allowed();
  };
  if (client.monitor && !may_run("monitor")) return false;
  return !client.is_fed() || may_run("psync") || may_run("sync");
}

std::string LineOf(const Client& client) { return client.core->engine().host().Describe(client); }

}  // namespace

// Programs recognize this refusal by the words before the colon.
const std::string_view kDeniedByProtectedMode =
    "-DENIED Redis is running in protected mode: this Holdfast serves only loopback addresses "
    "while its default user needs no password. To let other machines in, set the option "
    "requirepass. Where the network keeps strangers out, you can set protected-mode to no instead. "
    "Both work in the configuration file, as flags, and by CONFIG SET from the server's own "
    "machine.\r\n";

bool IsLoopback(std::string_view address) {
  if (address.starts_with("[::ffff:")) address.remove_prefix(8);
  return address.starts_with("127.") || address.starts_with("[::1]") || net::IsSocketPath(address);
}

AccessControl::AccessControl(Core* core) : core_(core), users_(core->engine().commands()) {
  users_.SetPassword(core->config().requirepass);
}

// ---- Rules that change

void AccessControl::SetUsers(std::shared_ptr<const AclTable> table) {
  users_.Set(std::move(table), core_->config().requirepass);
  std::vector<Client*> clients;
  for (const auto& [id, client] : core_->clients()) clients.push_back(client);
  for (Client* client : clients) Refresh(client);
  ++core_->engine().counters().users_version;
}

void AccessControl::ConfigChanged() {
  const AclUserPtr before = users_.default_user();
  users_.SetPassword(core_->config().requirepass);
  if (users_.default_user() == before) return;
  for (const auto& [id, client] : core_->clients()) Refresh(client);
  ++core_->engine().counters().users_version;
}

bool AccessControl::HoldForUsers(Client* client) {
  const int64_t now_ms = core_->clock().MonotonicMs();
  const HeldClient first{now_ms + core_->config().cluster_retry_timeout_ms};
  const HeldClient& held = held_.try_emplace(client->id, first).first->second;
  return !held.is_overdue && now_ms < held.until_ms;
}

void AccessControl::EndDoubt(bool were_old) {
  doubts_users_ = false;
  std::vector<Client*> clients;
  for (const auto& [id, client] : core_->clients()) {
    if (client->user != nullptr && !client->closing) clients.push_back(client);
  }
  for (Client* const client : clients) {
    if (were_old) {
      Dismiss(client, "it has logged in before the users were known");
    } else if (held_.contains(client->id)) {
      core_->ResumeLater(client);
    }
  }
  held_.clear();
}

void AccessControl::Tick() {
  if (held_.empty()) return;
  const int64_t now_ms = core_->clock().MonotonicMs();
  absl::erase_if(held_, [now_ms](const auto& one) {
    return one.second.is_overdue && now_ms >= one.second.until_ms + kRefusesMs;
  });
  for (auto& [id, held] : held_) {
    if (held.is_overdue || (now_ms < held.until_ms && !core_->draining())) continue;
    held = {now_ms, /*is_overdue=*/true};
    if (Client* const client = core_->FindClient(id)) core_->ResumeLater(client);
  }
}

void AccessControl::Refresh(Client* client) {
  if (client->user == nullptr || client->closing) return;
  AclUserPtr now = users_.Find(client->user->name());
  const bool gone = now == nullptr;
  const bool changed = now != client->user;
  if (gone) {
    client->authenticated = false;
    // What it has begun goes on until it is closed, and may do nothing.
    now = std::make_shared<const AclUser>(client->user->name(), /*all_channels=*/false);
  }
  client->user = std::move(now);
  client->unrestricted = !MustAuthenticate(*client) && client->user->unrestricted();
  if (gone) {
    Dismiss(client, "its user was deleted");
  } else if (changed && !client->unrestricted) {
    if (MayStillSee(*client)) {
      CheckSubscriptions(client);
      CheckBlocked(client);
    } else {
      Dismiss(client, "its user may not see any more what it is sent");
    }
  }
}

void AccessControl::Dismiss(Client* client, std::string_view why) {
  // A client that has changed or deleted its own user still gets the answer to that. So does one
  // in WAIT, which has the replies to its writes to come.
  if (client->is_held() && (client->wait() == nullptr || client->wait()->is_brief)) {
    client->close_after_reply = client->dismissed = true;
    client->MarkDirty();
  } else {
    client->Close(why);
  }
}

void AccessControl::CheckSubscriptions(Client* client) const {
  if (!client->subscribed()) return;
  for (const SubscriptionKind kind :
       {SubscriptionKind::kChannel, SubscriptionKind::kPattern, SubscriptionKind::kShardChannel}) {
    for (const std::string& name : client->subscriptions->names(kind)) {
      if (MayListen(*client->user, name, kind == SubscriptionKind::kPattern)) continue;
      Dismiss(client, "its user may not listen any more to what it listens to");
      return;
    }
  }
}

void AccessControl::CheckBlocked(Client* client) const {
  if (client->wait() == nullptr || client->last_command == nullptr) return;
  const Command& command = *client->last_command;
  const AclVerdict verdict =
      CheckAcl(*client->user, {&command, client->wait()->args(), client->db});
  if (verdict.allowed()) return;
  client->RevokeWait(NoPermission(verdict, command, client->user->name()));
}

// ---- Clients

void AccessControl::Admit(Client* client) const {
  client->user = users_.default_user();
  client->authenticated = client->user->LetsAnybodyIn();
  client->unrestricted = client->authenticated && client->user->unrestricted();
}

void AccessControl::TakeOver(Client* client, AclUserPtr user, bool authenticated) {
  client->user = std::move(user);
  client->authenticated = authenticated;
  Refresh(client);
}

bool AccessControl::IsProtectedFrom(std::string_view address) const {
  return core_->config().protected_mode && users_.default_user()->nopass() && !IsLoopback(address);
}

bool AccessControl::MustAuthenticate(const Client& client) const {
  return !client.authenticated && !users_.default_user()->LetsAnybodyIn();
}

AclUserPtr AccessControl::Verify(const Client& client, std::string_view name,
                                 std::string_view password, std::string_view command) {
  AclUserPtr user = users_.Find(name);
  // A user that doesn't exist takes as long to be refused.
  if (user == nullptr) (void)users_.default_user()->Accepts(password);
  if (user != nullptr && user->Accepts(password)) return user;
  ++core_->stats()->acl_denied_logins;
  LogFailedLogin(client, "auth", name, command);
  return nullptr;
}

AclUserPtr AccessControl::VerifyCertificate(const Client& client, const net::TlsStream& tls) {
  const std::vector<std::string> names = NamesIn(tls);
  AclUserPtr user = FirstUserOf(names);
  if (user != nullptr || names.empty()) return user;
  ++core_->stats()->acl_denied_certificates;
  LogFailedLogin(client, "tls-cert", names.front(), "certificate");
  return nullptr;
}

std::vector<std::string> AccessControl::NamesIn(const net::TlsStream& tls) const {
  const TlsUserName which = core_->config().tls_auth_clients_user;
  if (which == TlsUserName::kOff) return {};
  return which == TlsUserName::kUri ? tls.PeerUris() : tls.PeerCommonNames();
}

AclUserPtr AccessControl::FirstUserOf(std::span<const std::string> names) const {
  for (const std::string& name : names) {
    if (AclUserPtr user = users_.Find(name); user != nullptr && user->on()) return user;
  }
  return nullptr;
}

void AccessControl::LogFailedLogin(const Client& client, std::string_view reason,
                                   std::string_view name, std::string_view means) {
  if (users_.Find(name) != nullptr) {
    AuditFailedLogin(name, client.address, means);
  } else if (reason == "auth") {
    AuditFailedLogin("(no such user)", client.address, means);  // the name may be a password
  } else if (!IsLoopback(client.address)) {  // health checks show the node's own certificate
    AuditFailedLogin(name, client.address, means);
  }
  AclLogEntry entry;
  entry.reason = reason;
  entry.context = client.in_multi ? "multi" : "toplevel";
  entry.object = means;
  entry.username = name;
  entry.client = LineOf(client);
  Log(std::move(entry));
}

void AccessControl::LogRefusal(const Client& client, std::string_view user,
                               std::string_view object) {
  ++core_->stats()->acl_denied_commands;
  AclLogEntry entry;
  entry.reason = "command";
  entry.context = "toplevel";
  entry.object = object;
  entry.username = user;
  entry.client = LineOf(client);
  Log(std::move(entry));
}

bool AccessControl::Authenticate(Client* client, std::string_view name, std::string_view password,
                                 std::string_view command) {
  const AclUserPtr user = Verify(*client, name, password, command);
  if (user == nullptr) return false;
  client->user = user;
  client->authenticated = true;
  client->unrestricted = user->unrestricted();
  // From now on only this user's rights can end what another one has begun.
  if (!MayStillSee(*client)) {
    client->close_after_reply = client->dismissed = true;
    client->MarkDirty();
  }
  return true;
}

std::string AccessControl::WhyRefused(Client* client, const Command& command, Args args) {
  if (client->user == nullptr || IsFree(command)) return {};
  if (MustAuthenticate(*client)) return "NOAUTH Authentication required.";
  const Request request{&command, args, client->next_db()};
  const AclVerdict verdict = CheckAcl(*client->user, request);
  if (!verdict.allowed()) {
    client->last_command = &command;
    LogDenial(verdict, client->in_multi ? "multi" : "toplevel", command, args, *client);
    return NoPermission(verdict, command, client->user->name());
  }
  if (!command.reads_other_keys) return {};
  return std::string(CheckSortAcl(*client->user, request));
}

std::string AccessControl::WhyRefusedAtExec(Client* client, const Request& request) {
  const Command& command = *request.command;
  if (client->unrestricted || client->user == nullptr || IsFree(command)) return {};
  const AclVerdict verdict = CheckAcl(*client->user, request);
  if (!verdict.allowed()) {
    LogDenial(verdict, "multi", command, request.args, *client);
    return NoPermissionAtExec(verdict);
  }
  if (!command.reads_other_keys) return {};
  return std::string(CheckSortAcl(*client->user, request));
}

std::string AccessControl::WhyRevoked(std::string_view user, uint64_t revision,
                                      std::span<const PeerCommand> commands) const {
  if (user.empty() || users_.changed() <= revision) return {};
  const AclUserPtr found = users_.Find(user);
  if (found != nullptr && found->unrestricted()) return {};
  for (const PeerCommand& one : commands) {
    const Request request{one.command, one.args.args(), one.db};
    const AclVerdict verdict =
        found == nullptr ? AclVerdict{AclDenial::kCommand, 0} : CheckAcl(*found, request);
    if (!verdict.allowed()) return NoPermission(verdict, *one.command, user);
    if (!one.command->reads_other_keys) continue;
    const std::string_view wrong = CheckSortAcl(*found, request);
    if (!wrong.empty()) return std::string(wrong);
  }
  return {};
}

// ---- Scripts

std::string AccessControl::WhyRefusedInScript(const Caller& caller, const Request& request,
                                              Core& at_work) const {
  if (!Judges(caller)) return {};
  const Command& command = *request.command;
  const AclUserPtr user = users_.Find(caller.acl_user);
  const AclVerdict verdict =
      user == nullptr ? AclVerdict{AclDenial::kCommand, 0} : CheckAcl(*user, request);
  if (!verdict.allowed()) {
    at_work.access().LogDenial(verdict, "lua", command, request.args, caller);
    return NoPermissionInScript(verdict, command, caller.acl_user);
  }
  if (!command.reads_other_keys) return {};
  const std::string_view wrong = CheckSortAcl(*user, request);
  return wrong.empty() ? std::string() : "-" + std::string(wrong);
}

bool AccessControl::AllowsInScript(const Caller& caller, const Request& request) const {
  if (!Judges(caller)) return true;
  const AclUserPtr user = users_.Find(caller.acl_user);
  return user != nullptr && CheckAcl(*user, request).allowed();
}

bool AccessControl::AllowsPrefixes(const Caller& caller, const Request& request,
                                   std::span<const std::string> prefixes, uint8_t access,
                                   Core* at_work) const {
  const auto allows = [&](const AclSelector& selector) {
    const auto has = [&](const std::string& one) { return selector.AllowsPrefix(one, access); };
    return selector.AllowsCommand(*request.command, request.args) &&
           selector.AllowsDatabase(request.db) && std::ranges::all_of(prefixes, has);
  };
  const AclUserPtr user = users_.Find(caller.acl_user);
  if (user != nullptr && std::ranges::any_of(user->selectors(), allows)) return true;
  if (at_work != nullptr) {
    const char* const context = caller.in_script        ? "lua"
                                : caller.in_transaction ? "multi"
                                                        : "toplevel";
    at_work->access().LogDenial({AclDenial::kKey, 1}, context, *request.command, request.args,
                                caller);
  }
  return false;
}

// ---- The log

AclLogEntry AccessControl::Denial(const AclVerdict& verdict, std::string_view context,
                                  const Command& command, Args args, std::string_view user) {
  switch (verdict.denial) {
    case AclDenial::kDatabase:
      ++core_->stats()->acl_denied_databases;
      break;
    case AclDenial::kKey:
      ++core_->stats()->acl_denied_keys;
      break;
    case AclDenial::kChannel:
      ++core_->stats()->acl_denied_channels;
      break;
    default:
      ++core_->stats()->acl_denied_commands;
  }
  AclLogEntry entry;
  entry.reason = ReasonOf(verdict.denial);
  entry.context = context;
  entry.object = verdict.arg == 0 ? FullName(command) : std::string(args[verdict.arg]);
  entry.username = user;
  return entry;
}

void AccessControl::LogDenial(const AclVerdict& verdict, std::string_view context,
                              const Command& command, Args args, const Client& client) {
  AclLogEntry entry = Denial(verdict, context, command, args, client.user->name());
  entry.client = LineOf(client);
  Log(std::move(entry));
}

void AccessControl::LogDenial(const AclVerdict& verdict, std::string_view context,
                              const Command& command, Args args, const Caller& caller) {
  AclLogEntry entry = Denial(verdict, context, command, args, caller.acl_user);
  // What is known of a client of another node, or of one that is gone.
  entry.client = "addr=" + std::string(caller.address) + " name=" + std::string(caller.name) +
                 " user=" + std::string(caller.acl_user);
  if (caller.client == 0) return Log(std::move(entry));
  Core* home = &core_->engine().core(caller.client_core);
  auto log = [home, id = caller.client, entry = std::move(entry)]() mutable {
    const Client* client = home->FindClient(id);
    if (client != nullptr) entry.client = LineOf(*client);
    home->access().Log(std::move(entry));
  };
  // At once, if possible: the client's next request changes what is told of it.
  if (core_ == home) return log();
  core_->Post(caller.client_core, std::move(log));
}

void AccessControl::Log(AclLogEntry entry) {
  entry.at_ms = core_->clock().WallUs() / 1000;
  const auto max = static_cast<size_t>(core_->config().acllog_max_len);
  if (core_->number() == 0) {
    log_.Add(std::move(entry), max);
    return;
  }
  Engine* engine = &core_->engine();
  core_->Post(0, [engine, entry = std::move(entry), max]() mutable {
    engine->core(0).access().log().Add(std::move(entry), max);
  });
}

}  // namespace holdfast::engine
