// Which arguments of a request are secrets. MONITOR, SLOWLOG and logs show "(redacted)" for them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "request/command.h"

namespace holdfast::engine {

inline constexpr std::string_view kRedacted = "(redacted)";

// Whether args[i] is a password, or the user name with it.
[[nodiscard]] bool IsSecret(const Command& command, Args args, size_t i);

// Whether args[i] of ACL SETUSER or DELUSER has the form of a password or its hash. One is in the
// place of the name if that was forgotten.
[[nodiscard]] bool IsPasswordRule(Args args, size_t i);

// The arguments as logs show them, secrets apart: cut as Redis's slow log does, to 32 arguments of
// 128 bytes each.
std::vector<std::string> ArgsToShow(const Command& command, Args args);

// Appends `text` in double quotes, with everything unprintable escaped, as MONITOR shows it.
void AppendQuoted(std::string_view text, std::string* out);

}  // namespace holdfast::engine
