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
    "    Return the kind of internal representation used in order to store the value",
    "    associated with a <key>.",
    "FREQ <key>",
    "    Return the access frequency index of the <key>. The returned integer is",
    "    proportional to the logarithm of the recent access frequency of the key.",
    "IDLETIME <key>",
    "    Return the idle time of the <key>, that is the approximated number of",
    "    seconds elapsed since the last access to the key.",
    "REFCOUNT <key>",
    "    Return the number of references of the value associated with the specified",
    "    <key>.",
    "REVISION <key>",
    "    Return the revision of the last change of <key>, whatever its type.",
};

constexpr Row kObjectRows[] = {
    Container("object", "2.2.3", "A container for object introspection commands", kObjectHelp),
    HelpRow("object|help", "6.2.0").ListedAfter("revision"),
    Row("object|encoding", ObjectEncoding, 3, kReadonly, KeyAt(2, kKeyRo), "2.2.3", "key",
        "Inspect the internal encoding of a Redis object", "O(1)")
        .Tips("nondeterministic_output"),
    Row("object|freq", ObjectFreq, 3, kReadonly, KeyAt(2, kKeyRo), "4.0.0", "key",
        "Get the logarithmic access frequency counter of a Redis object", "O(1)")
        .Tips("nondeterministic_output"),
    Row("object|revision", ObjectRevision, 3, kReadonly, KeyAt(2, kKeyRo), "0.2.0", "key",
        "Returns the revision of the last change of a key of any type.", "O(1)"),
    Row("object|idletime", ObjectIdletime, 3, kReadonly, KeyAt(2, kKeyRo), "2.2.3", "key",
        "Get the time since a Redis object was last accessed", "O(1)")
        .Tips("nondeterministic_output"),
    Row("object|refcount", ObjectRefcount, 3, kReadonly, KeyAt(2, kKeyRo), "2.2.3", "key",
        "Get the number of references to the value of the key", "O(1)")
        .Tips("nondeterministic_output"),
    Row("memory|usage", MemoryUsage, -3, kReadonly, KeyAt(2, kKeyRo), "4.0.0",
        "key [SAMPLES count]", "Estimate the memory usage of a key",
        "O(N) where N is the number of samples."),
};

}  // namespace

Rows ObjectRows() { return kObjectRows; }

}  // namespace holdfast::commands
