// The built-in modules (request/module.h), as clients learn of them.
#pragma once

#include <span>

#include "admin/info/info_rows.h"
#include "resp/writer.h"

namespace holdfast::commands {

// The reply of MODULE LIST, which is also a part of HELLO's.
void WriteModules(resp::Writer& reply);
std::span<const InfoRow> ModulesInfo();

}  // namespace holdfast::commands
