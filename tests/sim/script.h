// EVAL without Lua, whose machines belong to a real core. A script is a list of commands. To
// partitions and operations it is like any other: it runs on a fiber, may be suspended, and may
// come to keys that it hasn't declared.
#pragma once

#include <string>
#include <vector>

#include "commands.h"

namespace holdfast::sim {

const engine::Command* ScriptRow();

// The request for a script that answers the array of its commands' replies. `pauses`: it is
// suspended after each command. REQUIRES: no word has a space or a semicolon.
Command ScriptOf(const std::vector<Command>& commands, const std::vector<std::string>& declared,
                 bool pauses);

}  // namespace holdfast::sim
