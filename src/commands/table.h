// The command table: joins the rows that stand under the handlers (request/row.h).
#pragma once

#include "request/command.h"

namespace holdfast::commands {

// The whole table. The first call builds it and sets the modules (request/module.h); any thread
// after that.
const engine::CommandTable& Table();

}  // namespace holdfast::commands
