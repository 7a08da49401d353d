#include "config/audit.h"

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/numbers.h"
#include "config/redact.h"
#include "net/address.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

constexpr size_t kAuditArgumentBytes = 1024;
constexpr size_t kAuditLineBytes = 8192;

std::atomic<bool> hides_user_data = false;

// "OK", or the code of the error, whose text may quote a secret.
std::string_view OutcomeIn(std::string_view reply) {
  return reply.starts_with('-') ? reply.substr(1, reply.find_first_of(" \r") - 1) : "OK";
}

std::string_view AuditedArgument(const Command& command, Args args, size_t i, bool is_in_doubt) {
  if (command.audited_as != nullptr) return command.audited_as(args, i, is_in_doubt);
  return IsSecret(command, args, i) ? kRedacted : args[i];
}

bool MayBePartlyDone(const Request& request, std::string_view reply) {
  const PartlyDoneHandler partly_done = request.command->partly_done;
  return partly_done != nullptr && partly_done(request.args, reply);
}

// As many as it takes, so that no argument can push another one out.
std::vector<std::string> LinesWithArguments(const std::string& name, const Request& request,
                                            bool is_in_doubt) {
  std::vector<std::string> lines = {name};
  for (size_t i = request.command->parent.empty() ? 1 : 2; i < request.args.size(); ++i) {
    if (lines.back().size() > kAuditLineBytes) lines.push_back(name + " (continued)");
    const std::string_view arg =
        LoggedUserData(AuditedArgument(*request.command, request.args, i, is_in_doubt));
    lines.back() += ' ';
    AppendQuoted(arg.substr(0, kAuditArgumentBytes), &lines.back());
    if (arg.size() > kAuditArgumentBytes) lines.back() += "...";
  }
  return lines;
}

}  // namespace

void HideUserDataFromLog(bool hides) { hides_user_data = hides; }

std::string_view LoggedUserData(std::string_view text) {
  return hides_user_data ? kRedacted : text;
}

void AuditCommand(const Request& request, const Caller& caller, std::string_view reply) {
  const Command& command = *request.command;
  const std::string_view outcome = OutcomeIn(reply);
  const bool is_in_doubt = reply.starts_with('-') && SaysInDoubt(reply.substr(1));
  // What nodes ask of each other are steps of a client's command, or upkeep. But members also come
  // and go without a client.
  const bool is_own = caller.address.empty();
  if (is_own && !(command.has(kChangesMembers) && outcome == "OK")) return;
  std::string text = ToUpper(FullName(command));
  std::ranges::replace(text, '|', ' ');
  const std::string_view user = is_own ? "(a node)" : LoggedUserData(caller.acl_user);
  const LogFields fields = {{"user", std::string(user)},
                            {"address", std::string(caller.address)},
                            {"db", std::to_string(request.db)},
                            {"outcome", std::string(outcome)}};
  if (outcome != "OK" && !is_in_doubt && !MayBePartlyDone(request, reply)) {
    // Only of arguments that were accepted is it known where their secrets are.
    return LogAudit(fmt::format("{} {} {} {}", text, outcome, caller.address, user), fields, text);
  }
  for (std::string& line : LinesWithArguments(text, request, is_in_doubt)) {
    LogAudit({}, fields, std::move(line));
  }
}

void AuditFailedLogin(std::string_view user, std::string_view address, std::string_view means) {
  user = LoggedUserData(user);
  std::string text = "login by " + ToLower(means);
  // Any stranger can cause these, from as many ports as it likes.
  const std::string kind = fmt::format("{} {} {}", text, net::WithoutPort(address), user);
  LogAudit(
      kind,
      {{"user", std::string(user)}, {"address", std::string(address)}, {"outcome", "WRONGPASS"}},
      std::move(text));
}

}  // namespace holdfast::engine
