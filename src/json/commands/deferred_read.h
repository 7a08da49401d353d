// A JSON read that takes long is a deferred reply (partition/fiber/deferred_replies.h). Its handler
// runs again on the contents that its keys had, and holds up no other request.
#pragma once

#include <cstddef>

#include "json/commands/call.h"
#include "partition/context.h"

namespace holdfast::json {

// `looked_up`: how many of its keys the command has read already, which count as a hit or miss only
// once. False: there is no room for it, or its snapshot would take long. REQUIRES: ctx.MayDefer().
[[nodiscard]] bool DeferRead(engine::ExecContext& ctx, ReadCall::Handler handler, size_t looked_up);

}  // namespace holdfast::json
