// Which arguments of a request are secrets. MONITOR, SLOWLOG and logs show "(redacted)" for them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "request/command.h"

namespace holdfast::engine {

inline constexpr std::string_view kRedacted = "(redacted)";

// Whether args[i] is a password, or the user name with it. The command's row says.
[[nodiscard]] bool IsSecret(const Command& command, Args args, size_t i);

// For Row::Secrets: all that follows the command's name.
[[nodiscard]] bool IsAnyArgument(const Command& command, Args args, size_t i);

// For Row::Secrets of a subcommand that takes "name value [name value …]". An option that isn't
// known may be a secret one with a slip in its name, or one of Redis's.
[[nodiscard]] bool IsValueOfSecretOption(const Command& command, Args args, size_t i);

// The arguments as logs show them, secrets apart: cut as Redis's slow log does, to 32 arguments of
// 128 bytes each.
std::vector<std::string> ArgsToShow(const Command& command, Args args);

// Appends `text` in double quotes, with everything unprintable escaped, as MONITOR shows it.
void AppendQuoted(std::string_view text, std::string* out);

}  // namespace holdfast::engine
