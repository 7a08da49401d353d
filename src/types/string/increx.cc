// INCREX: a counter with bounds and a time to live, which makes a rate limiter of one command.
#include <algorithm>
#include <cfloat>
#include <cmath>
#include <string>

#include "base/numbers.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using engine::ExecContext;
using engine::Expiry;
using engine::Key;

struct IncrexOptions {
  bool by_float = false;
  std::string_view by;  // empty: 1
  std::string_view lower;
  std::string_view upper;
  bool saturate = false;
  bool only_new_expiry = false;  // ENX
  ExpiryOption expiry;
};

// Takes the value behind args[*i] for an option that may be given once.
bool TakeValue(ExecContext& ctx, size_t* i, std::string_view* value) {
  if (value->empty() && *i + 1 < ctx.args.size() && !ctx.args[*i + 1].empty()) {
    *value = ctx.args[++*i];
    return true;
  }
  ctx.Error(engine::kSyntaxError);
  return false;
}

bool ParseIncrex(ExecContext& ctx, IncrexOptions* options) {
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    const std::string_view word = ctx.args[i];
    const Parsed parsed = TakeExpiry(ctx, ExpiryOption::Kind::kPersist, &i, &options->expiry);
    if (parsed == Parsed::kError) return false;
    if (parsed == Parsed::kYes) continue;
    if (EqualsIgnoreCase(word, "BYINT") || EqualsIgnoreCase(word, "BYFLOAT")) {
      options->by_float = EqualsIgnoreCase(word, "BYFLOAT");
      if (!TakeValue(ctx, &i, &options->by)) return false;
    } else if (EqualsIgnoreCase(word, "LBOUND")) {
      if (!TakeValue(ctx, &i, &options->lower)) return false;
    } else if (EqualsIgnoreCase(word, "UBOUND")) {
      if (!TakeValue(ctx, &i, &options->upper)) return false;
    } else if (EqualsIgnoreCase(word, "SATURATE") && !options->saturate) {
      options->saturate = true;
    } else if (EqualsIgnoreCase(word, "ENX") && !options->only_new_expiry) {
      options->only_new_expiry = true;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  const ExpiryOption::Kind kind = options->expiry.kind;
  const bool has_time = kind != ExpiryOption::Kind::kNone && kind != ExpiryOption::Kind::kPersist;
  if (!options->only_new_expiry || has_time) return true;
  ctx.Error(engine::kSyntaxError);
  return false;
}

// The numbers of one of the two modes, and what differs between them.
struct Integers {
  using Number = int64_t;
  static constexpr Number kLeast = INT64_MIN;
  static constexpr Number kMost = INT64_MAX;
  static constexpr std::string_view kError = engine::kNotInteger;

  static bool Parse(std::string_view text, Number* number) { return ParseInt64(text, number); }
  static bool ParseBound(std::string_view text, Number* number) { return Parse(text, number); }
  static std::string Format(Number number) { return std::to_string(number); }
  // False when the sum is out of range: then it is beyond the end that `by` leads to.
  static bool Add(Number value, Number by, Number* sum) {
    return !__builtin_add_overflow(value, by, sum);
  }
  static bool Distance(Number from, Number to, Number* distance) {
    return !__builtin_sub_overflow(to, from, distance);
  }
  static void Reply(ExecContext& ctx, Number number) { ctx.reply.Integer(number); }
};

struct Floats {
  using Number = long double;
  static constexpr Number kLeast = -LDBL_MAX;
  static constexpr Number kMost = LDBL_MAX;
  static constexpr std::string_view kError = engine::kNotFloat;

  static bool Parse(std::string_view text, Number* number) {
    return ParseLongDouble(text, number) && std::isfinite(*number);
  }
  static bool ParseBound(std::string_view text, Number* number) {
    return ParseLongDouble(text, number) && !std::isnan(*number);
  }
  static std::string Format(Number number) { return FormatLongDouble(number); }
  static bool Add(Number value, Number by, Number* sum) {
    *sum = value + by;
    return std::isfinite(*sum);
  }
  static bool Distance(Number from, Number to, Number* distance) {
    *distance = to - from;
    return std::isfinite(*distance);
  }
  static void Reply(ExecContext& ctx, Number number) { ctx.reply.HumanDouble(number); }
};

template <typename Mode>
bool ParseBoundOr(ExecContext& ctx, std::string_view text, typename Mode::Number otherwise,
                  typename Mode::Number* number) {
  *number = otherwise;
  if (text.empty() || Mode::ParseBound(text, number)) return true;
  ctx.Error(Mode::kError);
  return false;
}

template <typename Mode>
void Increase(ExecContext& ctx, const IncrexOptions& options, Expiry expiry) {
  using Number = typename Mode::Number;
  Number by = 1;
  Number least;
  Number most;
  if (!options.by.empty() && !Mode::Parse(options.by, &by)) return ctx.Error(Mode::kError);
  if (!ParseBoundOr<Mode>(ctx, options.lower, Mode::kLeast, &least) ||
      !ParseBoundOr<Mode>(ctx, options.upper, Mode::kMost, &most)) {
    return;
  }
  if (least > most) return ctx.Error("ERR LBOUND can't be greater than UBOUND");
  // An infinite one is none.
  least = std::max(least, Mode::kLeast);
  most = std::min(most, Mode::kMost);
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  Number value = 0;
  if (key && !Mode::Parse(key.object->value(), &value)) return ctx.Error(Mode::kError);
  Number sum;
  const bool in_range = Mode::Add(value, by, &sum);
  const bool above = in_range ? sum > most : by > 0;
  const bool below = in_range ? sum < least : by < 0;
  if ((above || below) && !options.saturate) {
    // Nothing changes, the time to live neither.
    ctx.reply.Array(2);
    Mode::Reply(ctx, value);
    Mode::Reply(ctx, 0);
    return;
  }
  if (above) sum = most;
  if (below) sum = least;
  Number added;
  if (!Mode::Distance(value, sum, &added)) {
    return ctx.Error("ERR increment or decrement would overflow");
  }
  if (options.only_new_expiry && key && ctx.ExpireAt(key) != 0) expiry = Expiry::Keep();
  ctx.reply.Array(2);
  Mode::Reply(ctx, sum);
  Mode::Reply(ctx, added);
  StoreString(ctx, &key, Mode::Format(sum), expiry);
}

void Increx(ExecContext& ctx) {
  IncrexOptions options;
  if (!ParseIncrex(ctx, &options)) return;
  Expiry expiry;
  if (!ResolveExpiry(ctx, options.expiry, &expiry)) return;
  if (options.expiry.kind == ExpiryOption::Kind::kNone) expiry = Expiry::Keep();
  if (options.by_float) {
    Increase<Floats>(ctx, options, expiry);
  } else {
    Increase<Integers>(ctx, options, expiry);
  }
}

constexpr Row kIncrexRows[] = {
    Row("increx", Increx, -2, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate),
        "8.8.0",
        "key [BYFLOAT increment | BYINT increment] [LBOUND lowerbound] [UBOUND upperbound] "
        "[SATURATE] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | PERSIST] [ENX]",
        "Adds to a counter within bounds, and can change when it expires",
        "O(1); O(log N) among N keys that expire"),
};

}  // namespace

Rows IncrexRows() { return kIncrexRows; }

}  // namespace holdfast::commands
