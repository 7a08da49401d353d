// The audit log: who has run the commands with kAudited, and who has failed to log in. Its lines
// are part of the server's log (base/log.h), and have no secrets. Any thread.
#pragma once

#include <string_view>

#include "request/caller.h"
#include "request/command.h"

namespace holdfast::engine {

// The option hide-user-data-from-log.
void HideUserDataFromLog(bool hides);
// What any line of the log shows of a text that clients have chosen, or that may quote one.
std::string_view LoggedUserData(std::string_view text);

// The command has run, and answered `reply`. REQUIRES: it has kAudited.
void AuditCommand(const Request& request, const Caller& caller, std::string_view reply);

// `means`: "AUTH", "HTTP", "certificate" ….
void AuditFailedLogin(std::string_view user, std::string_view address, std::string_view means);

}  // namespace holdfast::engine
