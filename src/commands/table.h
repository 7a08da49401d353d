// The command table: joins the rows that stand under the handlers (request/row.h).
#pragma once

#include "request/command.h"

namespace holdfast::commands {

// The whole table. Built at the first call; any thread after that.
const engine::CommandTable& Table();

}  // namespace holdfast::commands
