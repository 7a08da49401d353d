#include "types/element_times.h"

#include <algorithm>
#include <string>

#include "base/numbers.h"
#include "types/counted_change.h"

namespace holdfast::commands {

using engine::ExecContext;
using engine::Key;

namespace {

// Redis's bound, in ms since 1970: the year 4199.
constexpr int64_t kLastExpiryMs = (int64_t{1} << 46) - 1;

// What HEXPIRE, HTTL and HPERSIST answer for an element.
enum class ElementAnswer : int8_t {
  kNoElement = -2,
  kNoTime = -1,
  kNotMet = 0,
  kDone = 1,
  kGone = 2
};

void Reply(ExecContext& ctx, ElementAnswer answer) {
  ctx.reply.Integer(static_cast<int64_t>(answer));
}

// Whether an element that expires at `now_at` (0 = never, which counts as infinitely late) may
// expire at `at_ms` instead.
bool IsMet(ExpireWhen when, int64_t now_at, int64_t at_ms) {
  switch (when) {
    case ExpireWhen::kAlways:
      return true;
    case ExpireWhen::kNx:
      return now_at == 0;
    case ExpireWhen::kXx:
      return now_at != 0;
    case ExpireWhen::kGt:
      return now_at != 0 && at_ms > now_at;
    case ExpireWhen::kLt:
      return now_at == 0 || at_ms < now_at;
  }
  return false;
}

}  // namespace

bool ParseElements(ExecContext& ctx, size_t at, const TimedType& of, std::string_view bad_number,
                   engine::Args* elements) {
  if (at >= ctx.args.size() || !EqualsIgnoreCase(ctx.args[at], of.block)) {
    ctx.Error(of.no_block);
    return false;
  }
  if (at + 1 == ctx.args.size()) {
    ctx.ErrorArity();
    return false;
  }
  int64_t count;
  if (!ctx.ParseInt(at + 1, &count, bad_number)) return false;
  if (count <= 0) {
    ctx.Error(bad_number);
    return false;
  }
  *elements = ctx.args.subspan(at + 2);
  if (static_cast<uint64_t>(count) == elements->size()) return true;
  ctx.Error(of.other_number);
  return false;
}

bool TakeElements(ExecContext& ctx, size_t stride, std::string_view bad_number,
                  std::string_view too_few, size_t* i, engine::Args* elements) {
  int64_t count;
  if (*i + 2 >= ctx.args.size()) {
    ctx.ErrorArity();
  } else if (!ParseInt64(ctx.args[*i + 1], &count) || count <= 0 || count > INT32_MAX) {
    ctx.Error(bad_number);
  } else if (static_cast<uint64_t>(count) * stride > ctx.args.size() - *i - 2) {
    too_few.empty() ? ctx.ErrorArity() : ctx.Error(too_few);
  } else {
    *elements = ctx.args.subspan(*i + 2, static_cast<size_t>(count) * stride);
    *i += 1 + elements->size();
    return true;
  }
  return false;
}

bool ParseElementTime(ExecContext& ctx, size_t at, bool relative, bool seconds, int64_t* at_ms) {
  int64_t time;
  if (!ctx.ParseInt(at, &time)) return false;
  if (time < 0) {
    ctx.Error("ERR invalid expire time, must be >= 0");
    return false;
  }
  const int64_t base_ms = relative ? ctx.now_ms() : 0;
  const int64_t unit_ms = seconds ? 1000 : 1;
  if (time > kLastExpiryMs / unit_ms || time * unit_ms > kLastExpiryMs - base_ms) {
    ErrorExpireTime(ctx);
    return false;
  }
  *at_ms = std::max<int64_t>(time * unit_ms + base_ms, 1);  // 0 would mean never
  return true;
}

bool IsTimeOption(std::string_view word, bool* relative, bool* seconds) {
  *relative = EqualsIgnoreCase(word, "EX") || EqualsIgnoreCase(word, "PX");
  *seconds = EqualsIgnoreCase(word, "EX") || EqualsIgnoreCase(word, "EXAT");
  return *relative || *seconds || EqualsIgnoreCase(word, "PXAT");
}

ExpireWhen ExpireWhenOf(std::string_view word) {
  if (EqualsIgnoreCase(word, "NX")) return ExpireWhen::kNx;
  if (EqualsIgnoreCase(word, "XX")) return ExpireWhen::kXx;
  if (EqualsIgnoreCase(word, "GT")) return ExpireWhen::kGt;
  if (EqualsIgnoreCase(word, "LT")) return ExpireWhen::kLt;
  return ExpireWhen::kAlways;
}

void ExpireElements(ExecContext& ctx, const TimedType& of, Key* key, ExpireWhen when, int64_t at_ms,
                    engine::Args elements) {
  const bool is_over = ctx.IsOver(at_ms);
  CountedChange change(ctx, key, of.type);
  ctx.reply.Array(elements.size());
  for (const std::string_view element : elements) {
    if (!change.IsThere(element)) {
      Reply(ctx, ElementAnswer::kNoElement);
    } else if (!IsMet(when, change.ExpiryOf(element), at_ms)) {
      Reply(ctx, ElementAnswer::kNotMet);
    } else if (is_over) {
      change.Delete(element);
      Reply(ctx, ElementAnswer::kGone);
    } else {
      change.SetExpiry(element, at_ms);
      Reply(ctx, ElementAnswer::kDone);
    }
  }
  change.Emit(is_over ? of.deleted : of.expires);
}

void ReplyElementTimes(ExecContext& ctx, const TimedType& of, bool absolute, bool seconds) {
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsOrMissing(key, of.type)) return;
  engine::Args elements;
  if (!ParseElements(ctx, 2, of, of.bad_number, &elements)) return;
  if (ctx.NeedsTime(elements.size())) return;
  const data::Collection* const all = key ? key.object->collection() : nullptr;
  ctx.reply.Array(elements.size());
  for (const std::string_view element : elements) {
    ctx.GiveWay();
    if (all == nullptr || !all->Contains(element)) {
      Reply(ctx, ElementAnswer::kNoElement);
      continue;
    }
    const int64_t at_ms = all->ExpiryOf(element);
    if (at_ms == 0) {
      Reply(ctx, ElementAnswer::kNoTime);
      continue;
    }
    const int64_t ms = absolute ? at_ms : at_ms - ctx.now_ms();
    ctx.reply.Integer(seconds ? (ms + 999) / 1000 : ms);
  }
}

void PersistElements(ExecContext& ctx, const TimedType& of) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, of.type)) return;
  engine::Args elements;
  if (!ParseElements(ctx, 2, of, of.bad_number, &elements)) return;
  CountedChange change(ctx, &key, of.type);
  ctx.reply.Array(elements.size());
  for (const std::string_view element : elements) {
    if (!change.IsThere(element)) {
      Reply(ctx, ElementAnswer::kNoElement);
    } else if (change.ExpiryOf(element) == 0) {
      Reply(ctx, ElementAnswer::kNoTime);
    } else {
      change.SetExpiry(element, 0);
      Reply(ctx, ElementAnswer::kDone);
    }
  }
  change.Emit(of.persists);
}

Parsed TakeSetexOption(ExecContext& ctx, const TimedType& of, size_t* i, SetexOptions* options) {
  using MustBe = SetexOptions::MustBe;
  const std::string_view word = ctx.args[*i];
  const std::string missing = of.letter + std::string("NX");
  const std::string there = of.letter + std::string("XX");
  const bool must_be_missing = EqualsIgnoreCase(word, missing);
  bool relative;
  bool seconds;
  const bool is_time = IsTimeOption(word, &relative, &seconds);
  if (must_be_missing || EqualsIgnoreCase(word, there)) {
    if (options->must_be != MustBe::kAnything) {
      ctx.Error("ERR Only one of " + there + " or " + missing + " arguments can be specified");
      return Parsed::kError;
    }
    options->must_be = must_be_missing ? MustBe::kMissing : MustBe::kThere;
    return Parsed::kYes;
  }
  if (!is_time && !EqualsIgnoreCase(word, "KEEPTTL")) return Parsed::kNo;
  if (options->has_time || options->keeps_times) {
    ctx.Error("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
    return Parsed::kError;
  }
  options->has_time = is_time;
  options->keeps_times = !is_time;
  if (!is_time) return Parsed::kYes;
  if (++*i == ctx.args.size()) {
    ctx.Error("ERR missing expire time");
    return Parsed::kError;
  }
  return ParseElementTime(ctx, *i, relative, seconds, &options->at_ms) ? Parsed::kYes
                                                                       : Parsed::kError;
}

bool ElementsAreAsWanted(const SetexOptions& options, const Key& key, engine::Args elements,
                         size_t stride) {
  if (options.must_be == SetexOptions::MustBe::kAnything) return true;
  const bool must_be_there = options.must_be == SetexOptions::MustBe::kThere;
  for (size_t i = 0; i < elements.size(); i += stride) {
    const bool is_there = key && key.object->collection()->Contains(elements[i]);
    if (is_there != must_be_there) return false;
  }
  return true;
}

}  // namespace holdfast::commands
