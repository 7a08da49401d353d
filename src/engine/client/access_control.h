// Access control on one core: which users its clients are, and what they may do. The rules are in
// access/acl_user.h; cluster/meta/users.h brings them to all nodes.
//
//   request ──▶ Client::unrestricted? ──yes──▶ on its way, as without any of this
//                   └─no─▶ Allows: logged in? may this user run it, on these keys and channels?
//
// A request is judged on its client's core, when it arrives and once more when EXEC runs it. What a
// script calls is judged where the script runs: the request names its user and the revision of the
// rules that this node knows, and waits there until they are known, too (Caller::acl_user).
//
// When rules change, a connection has the new ones with its next request. A client that waits in a
// blocking command which its user may not run any more is answered NOPERM. A client that listens to
// what it may not hear any more is closed, and so is one whose user is gone.
//
// Loop thread of the core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "access/acl_check.h"
#include "access/acl_log.h"
#include "access/acl_table.h"
#include "request/command.h"
#include "request/peer_request.h"

namespace holdfast::net {
class TlsStream;
}

namespace holdfast::engine {

class Client;
class Core;
struct Config;

// The error for clients that protected-mode keeps out, with its end of line.
extern const std::string_view kDeniedByProtectedMode;

// Whether "127.0.0.1:4711" or "[::1]:4711" is on this machine's loopback interface, or no address
// of a network at all.
[[nodiscard]] bool IsLoopback(std::string_view address);

class AccessControl {
 public:
  explicit AccessControl(Core* core);

  const AclUsers& users() const { return users_; }
  // Before the core runs, too.
  void SetUsers(std::shared_ptr<const AclTable> table);
  // Options may have changed: requirepass is the default user's password.
  void ConfigChanged();

  // ---- A node that has started, and hasn't heard from the meta group's leader yet, lets clients
  // in by users that may be out of date. What they ask of leaders waits until that is known.
  bool doubts_users() const { return doubts_users_; }
  void DoubtUsers() { doubts_users_ = true; }
  // Has the client resumed when the doubt ends, or after cluster-retry-timeout. False: that time is
  // over.
  bool HoldForUsers(Client* client);
  // `were_old`: all clients are closed, since any of them may have used an old password.
  void EndDoubt(bool were_old);
  void Tick();

  // ---- Clients
  // A connection begins, or begins anew (RESET): as the default user, perhaps before AUTH.
  void Admit(Client* client) const;
  // It has logged in, or not, on another core before, or by other means than AUTH.
  void TakeOver(Client* client, AclUserPtr user, bool authenticated);
  // Whether protected-mode keeps connections from this address out.
  bool IsProtectedFrom(std::string_view address) const;
  // AUTH, or HELLO with AUTH. False: name or password was wrong, and ACL LOG shows it. `command`:
  // which of the two commands it was.
  bool Authenticate(Client* client, std::string_view name, std::string_view password,
                    std::string_view command);
  // The user of that name, if this is his password; null, and ACL LOG shows it, if it isn't.
  // `client` asks by `command`.
  AclUserPtr Verify(const Client& client, std::string_view name, std::string_view password,
                    std::string_view command);
  // The user that the client's certificate logs in. Null: none; ACL LOG shows it if it has a name.
  AclUserPtr VerifyCertificate(const Client& client, const net::TlsStream& tls);
  // The names in the client's certificate that tls-auth-clients-user asks for.
  std::vector<std::string> NamesIn(const net::TlsStream& tls) const;
  // The first of these users that exists and is on, or null.
  AclUserPtr FirstUserOf(std::span<const std::string> names) const;
  // Has ACL LOG show that the user was refused something that is no command.
  void LogRefusal(const Client& client, std::string_view user, std::string_view object);
  // Whether the client has to log in first.
  bool MustAuthenticate(const Client& client) const;
  // Why the client may not run the request: the error that it gets; empty: it may. REQUIRES: the
  // arity fits.
  std::string WhyRefused(Client* client, const Command& command, Args args);
  // EXEC runs it now: empty, or the error that stands in its place.
  std::string WhyRefusedAtExec(Client* client, const Request& request);

  // Why a request that was let through when the rules were of this revision may not run any more;
  // empty: it may. No user: it may do everything.
  std::string WhyRevoked(std::string_view user, uint64_t revision,
                         std::span<const PeerCommand> commands) const;

  // ---- Scripts
  // Whether what `caller`'s script calls has to be judged.
  bool Judges(const Caller& caller) const {
    return !caller.acl_user.empty() &&
           (!caller.acl_allowed_all || users_.changed() > caller.acl_revision);
  }
  // Why `caller`'s script may not call this command: the error for the script. Empty: it may.
  // `at_work`: the core whose thread runs the script, which notes the refusal.
  std::string WhyRefusedInScript(const Caller& caller, const Request& request, Core& at_work) const;
  // Whether it may, without an entry in ACL LOG.
  bool AllowsInScript(const Caller& caller, const Request& request) const;

  // ---- Search indexes, whose prefixes only partitions know
  // Whether `caller` may run the command on all keys with these prefixes. `access`: bits of
  // AclAccess. `at_work`: as above; null: ACL LOG gets no entry. REQUIRES: Judges(caller).
  bool AllowsPrefixes(const Caller& caller, const Request& request,
                      std::span<const std::string> prefixes, uint8_t access, Core* at_work) const;

  // ---- The node's log; on core 0.
  AclLog& log() { return log_; }

 private:
  void Refresh(Client* client);
  // Closes the client, after the reply that it waits for. It hears no more messages.
  static void Dismiss(Client* client, std::string_view why);
  void CheckSubscriptions(Client* client) const;
  void CheckBlocked(Client* client) const;
  // Puts the entry into the node's log, which is on core 0.
  void Log(AclLogEntry entry);
  void LogFailedLogin(const Client& client, std::string_view reason, std::string_view name,
                      std::string_view means);
  // Counts a refusal; its entry lacks the client.
  AclLogEntry Denial(const AclVerdict& verdict, std::string_view context, const Command& command,
                     Args args, std::string_view user);
  void LogDenial(const AclVerdict& verdict, std::string_view context, const Command& command,
                 Args args, const Client& client);
  void LogDenial(const AclVerdict& verdict, std::string_view context, const Command& command,
                 Args args, const Caller& caller);

  Core* const core_;
  AclUsers users_;
  AclLog log_;
  bool doubts_users_ = false;
  struct HeldClient {
    int64_t until_ms;  // monotonic
    bool is_overdue = false;
  };
  absl::flat_hash_map<uint64_t, HeldClient> held_;  // by client id; see HoldForUsers
};

}  // namespace holdfast::engine
