// The rows of JSON.*, one function for each file.
#pragma once

#include "request/row.h"

namespace holdfast::json {

using commands::KeyAt;
using commands::KeysFrom;
using commands::Row;
using enum engine::CommandFlag;
using enum engine::KeyFlag;

inline constexpr engine::KeySpec kReadsKey = KeyAt(1, kKeyRo | kKeyAccess);
// Through its filters and its reply, every write can tell what the document has.
inline constexpr engine::KeySpec kChangesKey = KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate);

commands::Rows ReadRows();
commands::Rows WriteRows();
commands::Rows ScalarRows();
commands::Rows ArrayRows();

}  // namespace holdfast::json
