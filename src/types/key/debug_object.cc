// DEBUG OBJECT, on the partition of the key.
#include "base/log.h"
#include "partition/partition.h"
#include "rdb/dump.h"
#include "types/key/object.h"
#include "types/rows.h"

namespace holdfast::commands {

void DebugObject(engine::ExecContext& ctx) {
  const engine::Key key = ctx.Peek(ctx.args[2]);
  if (!key) {
    ctx.Error(engine::kNoSuchKey);
    return;
  }
  // The length is that of the value in a snapshot file, without the byte of its type.
  const std::string serialized = data::EncodeDumpBody(*key.object);
  ctx.reply.Simple(fmt::format(
      "Value at:{} refcount:1 encoding:{} serializedlength:{} lru:{} lru_seconds_idle:{}",
      static_cast<const void*>(key.object), EncodingOf(*key.object), serialized.size() - 1,
      LastUseSeconds(ctx, key) & 0xffffff, IdleSeconds(ctx, key)));
}

}  // namespace holdfast::commands
