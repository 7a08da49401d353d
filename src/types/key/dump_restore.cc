// DUMP and RESTORE: values in Redis's own form. A lock has none: its fencing token would lie.
#include <optional>
#include <string>
#include <utility>

#include "base/numbers.h"
#include "base/protocol.h"
#include "config/config.h"
#include "data/objects/value_type.h"
#include "partition/context.h"
#include "partition/partition.h"
#include "rdb/dump.h"
#include "types/element_times.h"
#include "types/key/object.h"
#include "types/options.h"
#include "types/rows.h"
#include "types/whole_collection.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;

// So many bytes of a payload, which may be compressed, take as long as an element.
constexpr size_t kPackedAsElement = 4;

struct RestoreOptions {
  bool replace = false;
  bool absolute = false;
  int64_t idle_s = -1;
  int64_t frequency = -1;
};

bool ParseRestoreOptions(ExecContext& ctx, RestoreOptions* options) {
  for (size_t i = 4; i < ctx.args.size(); ++i) {
    const bool has_value = i + 1 < ctx.args.size();
    if (EqualsIgnoreCase(ctx.args[i], "REPLACE")) {
      options->replace = true;
    } else if (EqualsIgnoreCase(ctx.args[i], "ABSTTL")) {
      options->absolute = true;
    } else if (EqualsIgnoreCase(ctx.args[i], "IDLETIME") && has_value && options->frequency < 0) {
      if (!ctx.ParseInt(++i, &options->idle_s)) return false;
      if (options->idle_s >= 0) continue;
      ctx.Error("ERR Invalid IDLETIME value, must be >= 0");
      return false;
    } else if (EqualsIgnoreCase(ctx.args[i], "FREQ") && has_value && options->idle_s < 0) {
      if (!ctx.ParseInt(++i, &options->frequency)) return false;
      if (options->frequency >= 0 && options->frequency <= 255) continue;
      ctx.Error("ERR Invalid FREQ value, must be >= 0 and <= 255");
      return false;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

// The time to live, or unix time, that RESTORE asks for; 0 = none.
bool ParseRestoreTime(ExecContext& ctx, int64_t* time_ms) {
  if (!ctx.ParseInt(2, time_ms)) return false;
  if (*time_ms >= 0) return true;
  ctx.Error("ERR Invalid TTL value, must be >= 0");
  return false;
}

// Makes a time to live a unix time.
bool ResolveRestoreTime(ExecContext& ctx, bool absolute, int64_t* at_ms) {
  if (*at_ms == 0 || absolute || !__builtin_add_overflow(*at_ms, ctx.now_ms(), at_ms)) return true;
  ErrorExpireTime(ctx);
  return false;
}

// The value that RESTORE is given. False, with the error replied, when it can't be taken.
bool ReadPayload(ExecContext& ctx, data::DumpedValue* dumped) {
  dumped->most_bytes = ctx.most_changes();
  dumped->step = [&ctx] { ctx.GiveWay(); };
  const Status status = data::DecodeDump(ctx.args[3], dumped);
  data::SequenceValue sequence;
  ctx.CheckChanges(dumped->elements);
  if (!status.ok()) {
    ctx.Error("ERR " + status.message());
  } else if (dumped->type == ObjectType::kLock) {
    ctx.Error(engine::kWrongType);
  } else if (dumped->type == ObjectType::kSequence &&
             (!data::DecodeSequence(dumped->value, &sequence) || sequence.increment <= 0)) {
    ctx.Error("ERR Bad data format");
  } else {
    return dumped->fence == 0 || ctx.IsOnDisk(ctx.db());
  }
  return false;
}

void Dump(ExecContext& ctx) {
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!IsNotLock(ctx, key)) return;
  if (!key) {
    ctx.reply.Null();
    return;
  }
  const data::Collection* collection = key.object->collection();
  if (ctx.NeedsTime(collection != nullptr ? collection->records()
                                          : key.object->value_size() / kBytesAsElement)) {
    return;
  }
  const bool with_fields = ctx.partition().host()->AllRead(kProtocolWithWholeCopies);
  ctx.reply.Bulk(data::EncodeDump(*key.object, [&ctx] { ctx.GiveWay(); }, with_fields));
}

void Restore(ExecContext& ctx) {
  RestoreOptions options;
  if (!ParseRestoreOptions(ctx, &options)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (key && !options.replace) {
    ctx.Error("BUSYKEY Target key name already exists.");
    return;
  }
  if (!IsNotLock(ctx, key)) return;
  int64_t at_ms;
  if (!ParseRestoreTime(ctx, &at_ms)) return;
  if (ctx.NeedsTime(ctx.args[3].size() / kPackedAsElement)) return;
  data::DumpedValue dumped;
  if (!ReadPayload(ctx, &dumped) || !ResolveRestoreTime(ctx, options.absolute, &at_ms)) return;
  const bool is_over = at_ms != 0 && ctx.IsOver(at_ms);
  std::optional<WholeCollection> elements;
  if (!is_over && data::HasElements(dumped.type)) {
    elements.emplace(ctx, dumped.type, std::move(dumped.elements));
  }
  // While others ran, its value may have come into memory, and that is another object.
  key = ctx.FindForWrite(ctx.args[1]);
  if (is_over) {
    if (key) DeleteKey(ctx, &key);
    ctx.reply.Ok();
    return;
  }
  const std::optional<ObjectType> before = TypeOf(key);
  if (elements.has_value()) {
    if (key) ctx.Delete(&key);
    elements->Store(&key, dumped.value);
    if (at_ms != 0) ctx.SetExpiry(&key, at_ms);
  } else {
    ctx.Put(&key, dumped.type, dumped.value, at_ms == 0 ? Expiry::Clear() : Expiry::At(at_ms),
            /*raw=*/false, dumped.fence);
  }
  if (before.has_value()) ctx.Notify(key, engine::kNewKeyEvents, "new");
  ctx.Notify(key, engine::kGenericEvents, "restore");
  NotifyOverwritten(ctx, key, before, dumped.type);
  ctx.reply.Ok();
  if (!key) return;  // leadership was lost meanwhile
  if (options.idle_s >= 0) SetIdleSeconds(ctx, key, options.idle_s);
  if (options.frequency >= 0) SetFrequency(ctx, key, static_cast<uint8_t>(options.frequency));
}

constexpr Row kDumpRestoreRows[] = {
    Row("dump", Dump, 2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.6.0", "key",
        "Encodes a value for RESTORE, in the format of Redis", "O(N) for N bytes")
        .Tips("nondeterministic_output"),
    Row("restore", Restore, -4, kWrite | kDenyOom, KeyAt(1, kKeyOw | kKeyUpdate), "2.6.0",
        "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
        "Writes a key from what DUMP has encoded", "O(N) for N bytes; O(N log N) for a sorted set")
        .Acl(kAclKeyspace | kAclDangerous),
};

}  // namespace

Rows DumpRestoreRows() { return kDumpRestoreRows; }

}  // namespace holdfast::commands
