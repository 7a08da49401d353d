#include "types/blocking.h"

#include <cmath>

#include "base/numbers.h"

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
    ctx.Error("ERR numkeys should be greater than 0");
    return false;
  }
  if (static_cast<uint64_t>(keys) > ctx.args.size() - at - 2) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  options->first = at + 1;
  options->end_at = options->first + static_cast<size_t>(keys);
  const std::string_view end = ctx.args[options->end_at];
  options->from_back = EqualsIgnoreCase(end, back);
  const size_t count_at = options->end_at + 1;
  options->due =
      takes_due && count_at < ctx.args.size() && EqualsIgnoreCase(ctx.args.back(), "DUE");
  const size_t end_of_count = ctx.args.size() - (options->due ? 1 : 0);
  const bool has_count =
      count_at + 1 < end_of_count && EqualsIgnoreCase(ctx.args[count_at], "COUNT");
  if ((!options->from_back && !EqualsIgnoreCase(end, front)) ||
      (!has_count && count_at != end_of_count)) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  if (!has_count) return true;
  int64_t count;
  if (!ParseInt64(ctx.args[count_at + 1], &count) || count <= 0) {
    ctx.Error("ERR count should be greater than 0");
    return false;
  }
  options->count = static_cast<uint64_t>(count);
  if (count_at + 2 == end_of_count) return true;
  ctx.Error(engine::kSyntaxError);
  return false;
}

}  // namespace holdfast::commands
