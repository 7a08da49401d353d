// OBJECT and MEMORY USAGE: what is known of a key besides its value.
#include "types/key/object.h"

#include <algorithm>
#include <string>

#include "base/numbers.h"
#include "partition/memory/key_use.h"
#include "partition/partition.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::Object;
using data::ObjectType;
using engine::ExecContext;
using engine::Key;

// The unit of engine::LruClockAt.
constexpr int64_t kTicksPerSecond = 10;
constexpr int64_t kTickMs = 1000 / kTicksPerSecond;
// The longest string that Redis keeps in one allocation with its header.
constexpr size_t kMaxEmbedded = 44;
// What a key takes of the table: its word in a segment, and the segment's free room.
constexpr size_t kTableBytesPerKey = 16;

int64_t NowNs(ExecContext& ctx) { return ctx.partition().host()->clock().MonotonicNs(); }

bool TracksFrequency(ExecContext& ctx) { return engine::IsLfu(ctx.partition().PolicyOf(ctx.db())); }

// The key that OBJECT is about, or null replied.
Key FindOrNull(ExecContext& ctx) {
  const Key key = ctx.Peek(ctx.args[2]);
  if (!key) ctx.reply.Null();
  return key;
}

}  // namespace

std::string_view EncodingOf(const Object& object) {
  if (const data::Collection* collection = object.collection()) return collection->encoding();
  if (object.type() != ObjectType::kString) return data::TypeName(object.type());
  if (object.raw()) return "raw";
  int64_t number;
  if (ParseInt64(object.value(), &number)) return "int";
  return object.value_size() <= kMaxEmbedded ? "embstr" : "raw";
}

int64_t IdleSeconds(ExecContext& ctx, const Key& key) {
  return (engine::LruClockAt(NowNs(ctx)) - key.object->accessed) / kTicksPerSecond;
}

int64_t LastUseSeconds(ExecContext& ctx, const Key& key) {
  const int64_t now_ns = NowNs(ctx);
  const int64_t ticks = engine::LruClockAt(now_ns) - key.object->accessed;
  // With what has passed of this tick, so that the answer is the same whenever it is asked.
  const int64_t idle_ms = ticks * kTickMs + now_ns / 1'000'000 % kTickMs;
  return (ctx.now_ms() - idle_ms) / 1000;
}

void SetIdleSeconds(ExecContext& ctx, const Key& key, int64_t seconds) {
  if (TracksFrequency(ctx)) return;
  const uint32_t now = engine::LruClockAt(NowNs(ctx));
  const int64_t ticks = std::min<int64_t>(seconds, now / kTicksPerSecond) * kTicksPerSecond;
  key.object->accessed = now - static_cast<uint32_t>(ticks);
}

void SetFrequency(ExecContext& ctx, const Key& key, uint8_t frequency) {
  if (TracksFrequency(ctx)) key.object->accessed = engine::LfuAccess(frequency, NowNs(ctx));
}

namespace {

void ObjectEncoding(ExecContext& ctx) {
  if (const Key key = FindOrNull(ctx)) ctx.reply.Bulk(EncodingOf(*key.object));
}

void ObjectFreq(ExecContext& ctx) {
  const Key key = FindOrNull(ctx);
  if (!key) return;
  if (TracksFrequency(ctx)) {
    ctx.reply.Integer(engine::LfuCounter(key.object->accessed, NowNs(ctx), ctx.config()));
    return;
  }
  ctx.Error(
      "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
      "when switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

void ObjectRevision(ExecContext& ctx) {
  const Key key = FindOrNull(ctx);
  if (key) ctx.reply.Integer(static_cast<int64_t>(key.object->revision()));
}

void ObjectIdletime(ExecContext& ctx) {
  const Key key = FindOrNull(ctx);
  if (!key) return;
  if (!TracksFrequency(ctx)) {
    ctx.reply.Integer(IdleSeconds(ctx, key));
    return;
  }
  ctx.Error(
      "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when "
      "switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

void ObjectRefcount(ExecContext& ctx) {
  // Values are never shared between keys here.
  if (FindOrNull(ctx)) ctx.reply.Integer(1);
}

void MemoryUsage(ExecContext& ctx) {
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
    if (!EqualsIgnoreCase(ctx.args[i], "SAMPLES") || i + 1 >= ctx.args.size()) {
      ctx.Error(engine::kSyntaxError);
      return;
    }
    int64_t samples;  // there is nothing inside a value to take samples of
    if (!ctx.ParseInt(i + 1, &samples)) return;
    if (samples < 0) {
      ctx.Error(engine::kSyntaxError);
      return;
    }
  }
  if (const Key key = FindOrNull(ctx)) {
    ctx.reply.Integer(static_cast<int64_t>(key.object->MemoryBytes() + kTableBytesPerKey));
  }
}

constexpr std::string_view kObjectHelp[] = {
    "ENCODING <key>",
    "    Name the form in which Redis would keep the value. Holdfast's own may differ.",
    "FREQ <key>",
    "    Say how often the key is used, on a logarithmic scale. Needs an LFU maxmemory-policy.",
    "IDLETIME <key>",
    "    Say for how many seconds the key has been unused. Fails under an LFU maxmemory-policy.",
    "REFCOUNT <key>",
    "    Answer 1 for any key, since keys share no values.",
    "REVISION <key>",
    "    Read the revision of the key's last change, whatever its type.",
};

constexpr Row kObjectRows[] = {
    Container("object", "2.2.3", "Tells what is known of a key besides its value", kObjectHelp)
        .Traits(kDescribesKey),
    HelpRow("object|help", "6.2.0").ListedAfter("revision"),
    Row("object|encoding", ObjectEncoding, 3, kReadonly, KeyAt(2, kKeyRo), "2.2.3", "key",
        "Names the form in which Redis would keep a value", "O(1)")
        .Tips("nondeterministic_output"),
    Row("object|freq", ObjectFreq, 3, kReadonly, KeyAt(2, kKeyRo), "4.0.0", "key",
        "Says how often a key is used, as LFU eviction counts it", "O(1)")
        .Tips("nondeterministic_output"),
    Row("object|revision", ObjectRevision, 3, kReadonly, KeyAt(2, kKeyRo), "0.2.0", "key",
        "Reads the revision of the last change of a key of any type", "O(1)"),
    Row("object|idletime", ObjectIdletime, 3, kReadonly, KeyAt(2, kKeyRo), "2.2.3", "key",
        "Says for how many seconds a key has been unused", "O(1)")
        .Tips("nondeterministic_output"),
    Row("object|refcount", ObjectRefcount, 3, kReadonly, KeyAt(2, kKeyRo), "2.2.3", "key",
        "Answers 1 for any key, since keys share no values", "O(1)")
        .Tips("nondeterministic_output"),
    Row("memory|usage", MemoryUsage, -3, kReadonly, KeyAt(2, kKeyRo), "4.0.0",
        "key [SAMPLES count]", "Says how many bytes of memory a key takes", "O(1)")
        .Traits(kDescribesKey),
};

}  // namespace

Rows ObjectRows() { return kObjectRows; }

}  // namespace holdfast::commands
