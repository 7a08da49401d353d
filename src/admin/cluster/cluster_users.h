// The records of users, for handlers that run on the meta partition.
#pragma once

#include <cstdint>
#include <string_view>

namespace holdfast::engine {
class ExecContext;
}  // namespace holdfast::engine

namespace holdfast::commands {

// Returns the revision of the change; 0: the user has no record.
uint64_t DeleteUser(engine::ExecContext& ctx, std::string_view name);

}  // namespace holdfast::commands
