#include "config/audit.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/log.h"
#include "base/numbers.h"
#include "config/redact.h"

namespace holdfast::engine {
namespace {

constexpr size_t kMostAuditBytes = 8192;  // of a command's arguments

// "OK", or the code of the error, whose text may quote a secret.
std::string_view OutcomeIn(std::string_view reply) {
  return reply.starts_with('-') ? reply.substr(1, reply.find_first_of(" \r") - 1) : "OK";
}

std::string_view AuditedArgument(const Command& command, Args args, size_t i) {
  const std::string_view arg = args[i];
  if (command.name == "setuser")
    return arg.substr(0, 1).find_first_of("><#!") == 0 ? kRedacted : arg;
  // Code may have secrets. Its first line names the library.
  if (command.name == "restore" && i == 2) return kRedacted;
  if (command.name == "load") return arg.substr(0, arg.find('\n'));
  return IsSecret(command, args, i) ? kRedacted : arg;
}

void AppendAuditedArguments(const Command& command, Args args, std::string* text) {
  for (size_t i = command.parent.empty() ? 1 : 2; i < args.size(); ++i) {
    const std::string_view arg = AuditedArgument(command, args, i);
    if (text->size() + arg.size() > kMostAuditBytes) {
      *text += fmt::format(" ... ({} more arguments)", args.size() - i);
      return;
    }
    *text += ' ';
    AppendQuoted(arg, text);
  }
}

}  // namespace

void AuditCommand(const Request& request, const Caller& caller, std::string_view reply) {
  const Command& command = *request.command;
  const std::string_view outcome = OutcomeIn(reply);
  // What nodes ask of each other are steps of a client's command, or upkeep. But members also come
  // and go without a client.
  const bool is_own = caller.address.empty();
  const bool changes_members = command.name == "addnode" || command.name == "removenode";
  if (is_own && !(changes_members && outcome == "OK")) return;
  std::string text = ToUpper(FullName(command));
  std::ranges::replace(text, '|', ' ');
  // Only of arguments that were accepted is it known where their secrets are.
  if (outcome == "OK") AppendAuditedArguments(command, request.args, &text);
  LogAudit({},
           {{"user", std::string(is_own ? "(a node)" : caller.acl_user)},
            {"address", std::string(caller.address)},
            {"db", std::to_string(request.db)},
            {"outcome", std::string(outcome)}},
           std::move(text));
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
