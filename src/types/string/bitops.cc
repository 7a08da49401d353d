// Strings as bitmaps.
#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "base/numbers.h"
#include "config/config.h"
#include "partition/context.h"
#include "types/options.h"
#include "types/rows.h"
#include "types/string/bits.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;

// SETBIT's and GETBIT's offset, in bits.
bool ParseBitOffset(ExecContext& ctx, size_t i, uint64_t* offset) {
  static constexpr std::string_view kError = "ERR bit offset is not an integer or out of range";
  int64_t value;
  if (!ctx.ParseInt(i, &value, kError)) return false;
  *offset = static_cast<uint64_t>(value);
  if (value >= 0 && *offset >> 3 < ctx.config().max_bulk_bytes) return true;
  ctx.Error(kError);
  return false;
}

bool BitAt(std::string_view value, uint64_t offset) {
  const uint64_t byte = offset >> 3;
  return byte < value.size() && ((value[byte] >> (7 - (offset & 7))) & 1) != 0;
}

// The bits that BITCOUNT and BITPOS look at.
struct BitRange {
  bool empty = true;
  uint64_t first = 0;
  uint64_t last = 0;
};

// BYTE or BIT at args[i], if it is there. False, with the error replied, for another word.
bool ParseUnit(ExecContext& ctx, size_t i, bool* in_bits) {
  *in_bits = false;
  if (i >= ctx.args.size()) return true;
  *in_bits = EqualsIgnoreCase(ctx.args[i], "BIT");
  if (*in_bits || EqualsIgnoreCase(ctx.args[i], "BYTE")) return true;
  ctx.Error(engine::kSyntaxError);
  return false;
}

// `start` and `end` count units, from the end of the string where they are negative.
BitRange MakeRange(size_t value_size, bool in_bits, int64_t start, int64_t end) {
  const auto size = static_cast<int64_t>(value_size) * (in_bits ? 8 : 1);
  if (start < 0) start = std::max<int64_t>(size + start, 0);
  if (end < 0) end = std::max<int64_t>(size + end, 0);
  end = std::min(end, size - 1);
  if (start > end) return {};
  const auto first = static_cast<uint64_t>(start);
  const auto last = static_cast<uint64_t>(end);
  if (in_bits) return {false, first, last};
  return {false, first * 8, last * 8 + 7};
}

// BITOP's operations. X is the first source, Y are the others.
enum class Combination : uint8_t {
  kAnd,
  kOr,
  kXor,
  kNot,
  kDiff,   // in X, and in no Y
  kDiff1,  // in a Y, and not in X
  kAndor,  // in X and in a Y
  kOne,    // in exactly one source
};

bool ParseCombination(std::string_view name, Combination* combination) {
  static constexpr std::pair<std::string_view, Combination> kCombinations[] = {
      {"AND", Combination::kAnd},     {"OR", Combination::kOr},     {"XOR", Combination::kXor},
      {"NOT", Combination::kNot},     {"DIFF", Combination::kDiff}, {"DIFF1", Combination::kDiff1},
      {"ANDOR", Combination::kAndor}, {"ONE", Combination::kOne},
  };
  for (const auto& [word, value] : kCombinations) {
    if (!EqualsIgnoreCase(word, name)) continue;
    *combination = value;
    return true;
  }
  return false;
}

bool HasTwoSources(Combination combination) {
  return combination == Combination::kDiff || combination == Combination::kDiff1 ||
         combination == Combination::kAndor;
}

// The values of the keys args[first] on. False, with the error replied, when one is no string, and
// when it takes so long to combine them that the command has to run again.
bool ReadStrings(ExecContext& ctx, size_t first, std::vector<std::string_view>* values) {
  size_t longest = 0;
  for (size_t i = first; i < ctx.args.size(); ++i) {
    const Key key = ctx.FindForRead(ctx.args[i]);
    if (!ctx.IsStringOrMissing(key)) return false;
    values->push_back(key ? key.object->value() : std::string_view());
    longest = std::max(longest, values->back().size());
  }
  // A short source may cost as much as the longest: AND and ONE go over the whole result.
  return !ctx.NeedsTime(values->size() * longest / kBytesAsElement);
}

// Combines sources as they come.
class BitCombiner {
 public:
  explicit BitCombiner(Combination combination) : combination_(combination) {}

  void Add(std::string_view source) {
    if (first_) {
      result_ = source;
      if (combination_ == Combination::kNot) CombineBits(BitOperation::kNot, {}, &result_);
    } else if (HasTwoSources(combination_)) {
      CombineBits(BitOperation::kOr, source, &others_);
    } else if (combination_ == Combination::kOne) {
      // `others_`: bits that were there more than once.
      std::string again = result_;
      CombineBits(BitOperation::kAnd, source, &again);
      CombineBits(BitOperation::kOr, again, &others_);
      CombineBits(BitOperation::kOr, source, &result_);
    } else {
      const BitOperation operation = combination_ == Combination::kAnd  ? BitOperation::kAnd
                                     : combination_ == Combination::kOr ? BitOperation::kOr
                                                                        : BitOperation::kXor;
      CombineBits(operation, source, &result_);
    }
    first_ = false;
  }

  size_t size() const { return result_.size(); }
  std::string Take() {
    if (combination_ == Combination::kDiff1) result_.swap(others_);
    if (combination_ == Combination::kAndor) {
      CombineBits(BitOperation::kAnd, others_, &result_);
    } else if (!others_.empty() || combination_ == Combination::kDiff1) {
      CombineBits(BitOperation::kAndNot, others_, &result_);
    }
    return std::move(result_);
  }

 private:
  const Combination combination_;
  bool first_ = true;
  std::string result_;
  std::string others_;
};

void Setbit(ExecContext& ctx) {
  static constexpr std::string_view kBitError = "ERR bit is not an integer or out of range";
  uint64_t offset;
  int64_t bit;
  if (!ParseBitOffset(ctx, 2, &offset) || !ctx.ParseInt(3, &bit, kBitError)) return;
  if (bit != 0 && bit != 1) {
    ctx.Error(kBitError);
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  const uint64_t at = offset >> 3;
  const size_t old_size = key ? key.object->value_size() : 0;
  const std::string_view value = key ? key.object->value() : std::string_view();
  const bool old_bit = BitAt(value, offset);
  const int mask = 1 << (7 - (offset & 7));
  const int old_byte = at < old_size ? value[at] : 0;
  // A bit that is set already is no change, unless the string grows.
  if (at >= old_size || old_bit != (bit == 1)) {
    const char byte = static_cast<char>(bit == 1 ? old_byte | mask : old_byte & ~mask);
    WriteBytes(ctx, &key, at, {&byte, 1}, std::max<size_t>(old_size, at + 1));
    ctx.Notify(key, engine::kStringEvents, "setbit");
  }
  ctx.reply.Integer(old_bit ? 1 : 0);
}

void Getbit(ExecContext& ctx) {
  uint64_t offset;
  if (!ParseBitOffset(ctx, 2, &offset)) return;
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  ctx.reply.Integer(key && BitAt(key.object->value(), offset) ? 1 : 0);
}

void Bitcount(ExecContext& ctx) {
  const size_t argc = ctx.args.size();
  int64_t start = 0;
  int64_t end = -1;
  bool in_bits = false;
  if (argc == 3 || argc > 5) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (argc > 2 && (!ctx.ParseInt(2, &start) || !ctx.ParseInt(3, &end))) return;
  if (!ParseUnit(ctx, 4, &in_bits)) return;
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  if (!key) {
    ctx.reply.Integer(0);
    return;
  }
  const std::string_view value = key.object->value();
  // Two negative numbers in the wrong order: nothing, even where both would be cut to the first.
  const bool backwards = start < 0 && end < 0 && start > end;
  const BitRange range = MakeRange(value.size(), in_bits, start, end);
  const bool none = backwards || range.empty;
  ctx.reply.Integer(none ? 0 : CountOnes(value, range.first, range.last));
}

void Bitpos(ExecContext& ctx) {
  const size_t argc = ctx.args.size();
  int64_t bit;
  if (!ctx.ParseInt(2, &bit)) return;
  if (bit != 0 && bit != 1) {
    ctx.Error("ERR The bit argument must be 1 or 0.");
    return;
  }
  if (argc > 6) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  int64_t start = 0;
  int64_t end = -1;
  bool in_bits;
  if (argc > 3 && !ctx.ParseInt(3, &start)) return;
  if (!ParseUnit(ctx, 5, &in_bits)) return;
  if (argc > 4 && !ctx.ParseInt(4, &end)) return;
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  if (!key) {
    // A missing key is zeros without end.
    ctx.reply.Integer(bit == 1 ? -1 : 0);
    return;
  }
  const std::string_view value = key.object->value();
  const BitRange range = MakeRange(value.size(), in_bits, start, end);
  if (range.empty) {
    ctx.reply.Integer(-1);
    return;
  }
  const int64_t found = FindBit(value, bit == 1, range.first, range.last);
  // Without an end the string counts as followed by zeros.
  const bool open_end = found < 0 && bit == 0 && argc <= 4;
  ctx.reply.Integer(open_end ? static_cast<int64_t>(value.size()) * 8 : found);
}

void Bitop(ExecContext& ctx) {
  Combination combination;
  if (!ParseCombination(ctx.args[1], &combination)) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (combination == Combination::kNot && ctx.args.size() != 4) {
    ctx.Error("ERR BITOP NOT must be called with a single source key.");
    return;
  }
  if (HasTwoSources(combination) && ctx.args.size() < 5) {
    ctx.Error("ERR BITOP " + ToUpper(ctx.args[1]) +
              " must be called with at least two source keys.");
    return;
  }
  std::vector<std::string_view> sources;
  if (!ReadStrings(ctx, 3, &sources)) return;
  BitCombiner combiner(combination);
  for (const std::string_view source : sources) {
    combiner.Add(source);
    ctx.GiveWay(std::max(source.size(), combiner.size()) / kBytesAsElement + 1);
  }
  const std::string result = combiner.Take();
  Key target = ctx.FindForWrite(ctx.args[2]);
  if (!MayBeReplaced(ctx, target)) return;
  if (!result.empty()) {
    const std::optional<ObjectType> before = TypeOf(target);
    ctx.Put(&target, ObjectType::kString, result, Expiry::Clear(), true);
    NotifyOverwritten(ctx, target, before, ObjectType::kString);
    ctx.Notify(target, engine::kStringEvents, "set");
  } else if (target) {
    DeleteKey(ctx, &target);
  }
  ctx.reply.Integer(static_cast<int64_t>(result.size()));
}

constexpr Row kBitopRows[] = {
    Row("setbit", Setbit, 4, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "2.2.0",
        "key offset value", "Writes one bit of a string, and returns the old one",
        "O(1), unless the string grows"),
    Row("getbit", Getbit, 3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "2.2.0",
        "key offset", "Reads one bit of a string", "O(1)"),
    Row("bitcount", Bitcount, -2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.6.0",
        "key [start end [BYTE | BIT]]", "Counts the 1 bits of a string, or of a part of it",
        "O(N) for N bytes"),
    Row("bitpos", Bitpos, -3, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.8.7",
        "key bit [start [end [BYTE | BIT]]]", "Finds where a string has its first 0 or 1 bit",
        "O(N) for N bytes"),
    Row("bitop", Bitop, -4, kWrite | kDenyOom, KeyAt(2, kKeyOw | kKeyUpdate), "2.6.0",
        "operation destkey key [key ...]", "Combines strings bit by bit, and stores the result",
        "O(N*K) for K strings of up to N bytes")
        .MoreKeys(KeysFrom(3, -1, 1, kKeyRo | kKeyAccess)),
};

}  // namespace

Rows BitopRows() { return kBitopRows; }

}  // namespace holdfast::commands
