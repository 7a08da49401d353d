// Runs a handler that ends early by an exception, as those of JSON, Bloom filters and search do.
// They find bad input, limits and long work deep in a recursion, and perhaps after they have begun
// to reply. Such a handler changes keys last, after all that may throw.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>

#include "partition/context.h"

namespace holdfast::engine {

// Ends a handler whose work is done elsewhere: it runs again where it can give way
// (ExecContext::NeedsTime), or its reply is deferred.
struct StartsOver {};

// Calls `handler`. If that throws StartsOver or an `Error`, what it has replied is discarded.
// Error::Reply() is the command's error then, with its code in front.
template <typename Error>
void RunThrowingHandler(ExecContext& ctx, absl::FunctionRef<void()> handler) {
  const size_t reply_begin = ctx.reply.Mark();
  try {
    handler();
  } catch (const StartsOver&) {
    ctx.reply.out()->resize(reply_begin);
  } catch (const Error& error) {
    ctx.reply.out()->resize(reply_begin);
    ctx.Error(error.Reply());
  }
}

}  // namespace holdfast::engine
