#include "types/blocking.h"

#include <cmath>

#include "base/numbers.h"
#include "types/limits.h"

namespace holdfast::commands {

using engine::ExecContext;
using engine::Key;

namespace {

// Returns the error; empty: there is none.
std::string_view ReadTimeout(std::string_view text, int64_t* timeout_ms) {
  long double seconds;
  if (!ParseLongDouble(text, &seconds)) return "ERR timeout is not a float or out of range";
  const long double ms = std::ceil(seconds * 1000);
  // So that adding it to the present time can't overflow.
  constexpr auto kMost = static_cast<long double>(INT64_MAX / 2);
  if (ms > kMost) return "ERR timeout is out of range";
  if (ms < 0) return "ERR timeout is negative";
  *timeout_ms = static_cast<int64_t>(ms);
  return {};
}

bool Reject(ExecContext& ctx, std::string_view error) {
  ctx.Error(error);
  return false;
}

}  // namespace

bool ParseTimeoutSeconds(ExecContext& ctx, size_t i, int64_t* timeout_ms) {
  const std::string_view error = ReadTimeout(ctx.args[i], timeout_ms);
  if (!error.empty()) ctx.Error(error);
  return error.empty();
}

std::optional<int64_t> TimeoutIn(std::string_view seconds) {
  int64_t timeout_ms = 0;
  return ReadTimeout(seconds, &timeout_ms).empty() ? std::optional(timeout_ms) : std::nullopt;
}

FirstKey FindFirst(ExecContext& ctx, size_t first, size_t end, data::ObjectType type,
                   absl::FunctionRef<bool(const Key& key)> has) {
  FirstKey result;
  for (size_t i = first; i < end; ++i) {
    const Key key = ctx.FindForRead(ctx.args[i]);
    if (!key) continue;
    if (!key.Is(type)) {
      if (!ctx.caller.waits_already()) {
        ctx.Error(engine::kWrongType);
        result.found = FirstKey::Found::kReplied;
        return result;
      }
      // Who lines up anew does so in turn.
      result.others_may_take = ctx.caller.retry;
      continue;
    }
    if (!has(key)) continue;
    result.found = FirstKey::Found::kYes;
    result.key = key;
    result.at = i;
    return result;
  }
  return result;
}

void WaitForKeys(ExecContext& ctx, size_t first, size_t end, int64_t timeout_ms,
                 const FirstKey& none, engine::Wait wait) {
  if (ctx.caller.in_transaction) {
    ctx.reply.NullArray();
    return;
  }
  wait.timeout_ms = timeout_ms;
  if (none.others_may_take) wait.in_line = engine::InLine::kTogether;
  ctx.Block(ctx.args.subspan(first, end - first), std::move(wait));
}

bool ParsePopFromKeys(ExecContext& ctx, size_t at, std::string_view front, std::string_view back,
                      PopFromKeys* options, bool takes_due) {
  int64_t keys;
  if (!ParseInt64(ctx.args[at], &keys) || keys <= 0) {
    return Reject(ctx, "ERR numkeys should be greater than 0");
  }
  if (static_cast<uint64_t>(keys) > ctx.args.size() - at - 2) {
    return Reject(ctx, engine::kSyntaxError);
  }
  options->first = at + 1;
  options->end_at = options->first + static_cast<size_t>(keys);
  const std::string_view end = ctx.args[options->end_at];
  options->from_back = EqualsIgnoreCase(end, back);
  if (!options->from_back && !EqualsIgnoreCase(end, front))
    return Reject(ctx, engine::kSyntaxError);
  size_t next = options->end_at + 1;
  const auto follows = [&ctx, &next](std::string_view word, size_t values) {
    return next + values < ctx.args.size() && EqualsIgnoreCase(ctx.args[next], word);
  };
  if (follows("COUNT", 1)) {
    int64_t count;
    if (!ParseInt64(ctx.args[next + 1], &count) || count <= 0) {
      return Reject(ctx, "ERR count should be greater than 0");
    }
    options->count = static_cast<uint64_t>(count);
    next += 2;
  }
  options->due = takes_due && follows("DUE", 0);
  if (options->due) ++next;
  if (takes_due && follows("LEASE", 1)) {
    if (!options->due)
      return Reject(ctx, "ERR LEASE needs DUE before it: only due jobs are leased");
    int64_t& lease_ms = options->lease_ms;
    if (!ParseInt64(ctx.args[next + 1], &lease_ms) || lease_ms <= 0 || lease_ms > kLongestLeaseMs) {
      return Reject(ctx, "ERR invalid lease time: give milliseconds, from 1 up to ten years");
    }
    next += 2;
  }
  return next == ctx.args.size() || Reject(ctx, engine::kSyntaxError);
}

}  // namespace holdfast::commands
