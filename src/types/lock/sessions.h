// Sessions: leases for many locks and keys, which end together.
#pragma once

#include <cstdint>
#include <string_view>

#include "partition/context.h"

namespace holdfast::commands {

// The session that the lock or key `name` shall end with. False, with the error replied, when there
// is no such session, or it is full and that key isn't in it.
[[nodiscard]] bool FindSession(engine::ExecContext& ctx, std::string_view id, std::string_view name,
                               data::SessionId* session);

}  // namespace holdfast::commands
