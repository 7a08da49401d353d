// The part of --copy that makes the source's search indexes at the target.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/status.h"
#include "redis/server_client.h"
#include "server/import/import_report.h"

namespace holdfast::server {

// Those of the database `only`, or of all. Indexes that the target has already stay as they are.
// `report` gets those that can't be made. Any database is selected afterwards.
Status CopyIndexes(std::optional<uint64_t> only, redis::ServerClient* source,
                   redis::ServerClient* target, ImportReport* report);

}  // namespace holdfast::server
