// Sessions: leases for many locks and keys, which end together.
#pragma once

#include <cstdint>
#include <string_view>

#include "partition/context.h"

namespace holdfast::commands {

// The session that a lock or key shall end with. False, with the error
// replied, when there is none of this name, or it has as many keys as it may have.
[[nodiscard]] bool FindSession(engine::ExecContext& ctx, std::string_view id,
                               data::SessionId* session);

}  // namespace holdfast::commands
