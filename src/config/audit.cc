#include "config/audit.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/numbers.h"
#include "config/config.h"
#include "config/redact.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

constexpr size_t kAuditArgumentBytes = 1024;
constexpr size_t kAuditLineBytes = 8192;

// "OK", or the code of the error, whose text may quote a secret.
std::string_view OutcomeIn(std::string_view reply) {
  return reply.starts_with('-') ? reply.substr(1, reply.find_first_of(" \r") - 1) : "OK";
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

// CONFIG SET changes the cluster's options, the node's, and the password one after the other. So it
// may fail after it has set some, but only if all names and values are valid.
bool MayHaveSetSomeOptions(const Request& request, std::string_view reply) {
  const Command& command = *request.command;
  if (command.parent != "config" || command.name != "set") return false;
  const Args pairs = request.args.subspan(2);
  if (pairs.size() < 4 || pairs.size() % 2 != 0) return false;
  Config scratch;
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const Option* const option = FindOption(pairs[i]);
    if (option == nullptr || !SetOption(&scratch, *option, pairs[i + 1]).ok()) return false;
  }
  // Whether an immutable option would change depends on the node's options, so the reply tells.
  return ChangeOptions(scratch, pairs).ok() && reply.find("immutable") == std::string_view::npos;
}

// `is_in_doubt`: the leader, which checks the rules of a user, may never have seen them.
std::string_view AuditedArgument(const Command& command, Args args, size_t i, bool is_in_doubt) {
  const std::string_view arg = args[i];
  if (command.name == "setuser") {
    if (IsPasswordRule(args, i)) return kRedacted;
    return i > 2 && is_in_doubt && !LooksLikeRule(arg) ? kRedacted : arg;
  }
  // Code may have secrets. Its first line names the library.
  if (command.name == "restore" && i == 2) return kRedacted;
  if (command.name == "load") return arg.substr(0, arg.find('\n'));
  return IsSecret(command, args, i) ? kRedacted : arg;
}

// As many as it takes, so that no argument can push another one out.
std::vector<std::string> LinesWithArguments(const std::string& name, const Request& request,
                                            bool is_in_doubt) {
  std::vector<std::string> lines = {name};
  for (size_t i = request.command->parent.empty() ? 1 : 2; i < request.args.size(); ++i) {
    if (lines.back().size() > kAuditLineBytes) lines.push_back(name + " (continued)");
    const std::string_view arg = AuditedArgument(*request.command, request.args, i, is_in_doubt);
    lines.back() += ' ';
    AppendQuoted(arg.substr(0, kAuditArgumentBytes), &lines.back());
    if (arg.size() > kAuditArgumentBytes) lines.back() += "...";
  }
  return lines;
}

}  // namespace

void AuditCommand(const Request& request, const Caller& caller, std::string_view reply) {
  const Command& command = *request.command;
  const std::string_view outcome = OutcomeIn(reply);
  const bool is_in_doubt = reply.starts_with('-') && SaysInDoubt(reply.substr(1));
  // What nodes ask of each other are steps of a client's command, or upkeep. But members also come
  // and go without a client.
  const bool is_own = caller.address.empty();
  const bool changes_members = command.name == "addnode" || command.name == "removenode";
  if (is_own && !(changes_members && outcome == "OK")) return;
  std::string text = ToUpper(FullName(command));
  std::ranges::replace(text, '|', ' ');
  const LogFields fields = {{"user", std::string(is_own ? "(a node)" : caller.acl_user)},
                            {"address", std::string(caller.address)},
                            {"db", std::to_string(request.db)},
                            {"outcome", std::string(outcome)}};
  if (outcome != "OK" && !is_in_doubt && !MayHaveSetSomeOptions(request, reply)) {
    // Only of arguments that were accepted is it known where their secrets are.
    return LogAudit(fmt::format("{} {} {} {}", text, outcome, caller.address, caller.acl_user),
                    fields, text);
  }
  for (std::string& line : LinesWithArguments(text, request, is_in_doubt)) {
    LogAudit({}, fields, std::move(line));
  }
}

void AuditFailedLogin(std::string_view user, std::string_view address, std::string_view means) {
  std::string text = "login by " + ToLower(means);
  // Any stranger can cause these, from as many ports as it likes.
  const std::string kind =
      fmt::format("{} {} {}", text, address.substr(0, address.rfind(':')), user);
  LogAudit(
      kind,
      {{"user", std::string(user)}, {"address", std::string(address)}, {"outcome", "WRONGPASS"}},
      std::move(text));
}

}  // namespace holdfast::engine
