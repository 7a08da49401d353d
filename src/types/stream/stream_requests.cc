#include "types/stream/stream_requests.h"

#include <set>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "types/rows.h"
#include "types/stream/stream_args.h"

namespace holdfast::commands {
namespace {

using data::StreamId;
using data::StreamObject;
using data::StreamSettings;
using engine::ExecContext;
using engine::Key;

constexpr int64_t kMostSeconds = 86'400;
constexpr int64_t kMostRequests = 10'000;
// Each request that is remembered has so many others looked at, twice. So they go as quickly as
// they come, also those of producers that are gone.
constexpr size_t kLookedAt = 2;
// XADD takes any ids, and goes on behind them. Where they are more than a day ahead of the clock,
// requests don't get old: so many of a stream are enough.
constexpr size_t kMostAhead = 10'000;

StreamSettings SettingsOf(const StreamObject* stream) {
  const bool has_any = stream != nullptr && stream->requests() != nullptr;
  return has_any ? stream->requests()->settings : StreamSettings();
}

// An id tells when its entry was added.
bool IsOver(ExecContext& ctx, const StreamSettings& settings, StreamId id) {
  const auto now_ms = static_cast<uint64_t>(ctx.now_ms());
  return id.ms <= now_ms && now_ms - id.ms >= settings.duration_s * 1000;
}

bool ParseSetting(ExecContext& ctx, size_t i, int64_t most, uint64_t* setting) {
  int64_t value;
  if (!ctx.ParseInt(i, &value)) return false;
  if (value < 1 || value > most) {
    ctx.Error("ERR " + ToUpper(ctx.args[i - 1]) + " must be between 1 and " + std::to_string(most));
    return false;
  }
  *setting = static_cast<uint64_t>(value);
  return true;
}

}  // namespace

bool ParseStreamRequest(ExecContext& ctx, size_t* i, StreamRequest* request) {
  if (request->is_named()) {
    ctx.Error("ERR IDMP/IDMPAUTO specified multiple times");
    return false;
  }
  request->by_fields = EqualsIgnoreCase(ctx.args[*i], "IDMPAUTO");
  request->producer = ctx.args[++*i];
  if (request->producer.empty()) {
    ctx.Error(request->by_fields ? "ERR IDMPAUTO requires a non-empty producer ID"
                                 : "ERR IDMP requires a non-empty producer ID");
    return false;
  }
  if (request->by_fields) return true;
  request->name = ctx.args[++*i];
  if (request->name.empty()) ctx.Error("ERR IDMP requires a non-empty idempotent ID");
  return !request->name.empty();
}

std::string NameOf(const StreamRequest& request, engine::Args fields) {
  if (!request.by_fields) return data::StreamRequestName(request.producer, request.name);
  // Fields in another order are the same.
  uint64_t sums[2] = {fields.size(), fields.size()};
  for (size_t i = 0; i < fields.size(); i += 2) {
    std::string pair;
    AppendLengthPrefixed(&pair, fields[i]);
    pair.append(fields[i + 1]);
    for (uint64_t seed = 0; seed < 2; ++seed) sums[seed] += Hash64(pair, seed);
  }
  return data::StreamRequestName(request.producer,
                                 {reinterpret_cast<const char*>(sums), sizeof sums});
}

std::optional<StreamId> FindAdded(ExecContext& ctx, const StreamObject* stream,
                                  const std::string& name, StreamChange* change) {
  if (stream == nullptr || stream->requests() == nullptr) return std::nullopt;
  StreamSettings settings = SettingsOf(stream);
  const std::optional<StreamId> id = stream->requests()->Find(name);
  if (!id.has_value() || IsOver(ctx, settings, *id)) return std::nullopt;
  ++settings.repeated;
  change->PutSettings(settings);
  return id;
}

void NoteAdded(ExecContext& ctx, const StreamObject* stream, const std::string& name, StreamId id,
               StreamChange* change) {
  StreamSettings settings = SettingsOf(stream);
  ++settings.added;
  change->PutSettings(settings);
  change->PutRequest(name, id);
  if (stream == nullptr || stream->requests() == nullptr) return;
  const data::StreamRequests& requests = *stream->requests();
  const bool is_fresh = !requests.Find(name).has_value();
  size_t count = requests.CountOf(name) + (is_fresh ? 1 : 0);
  const std::string_view producer = std::string_view(name).substr(0, data::kStreamProducerBytes);
  std::set<std::string> forgotten;
  requests.VisitOldest(name, kLookedAt, [&](std::string_view other, StreamId added) {
    const bool is_ahead = added.ms > static_cast<uint64_t>(ctx.now_ms() + kMostSeconds * 1000);
    const bool is_too_much = (count > settings.most && other.starts_with(producer)) ||
                             (is_ahead && requests.size() > kMostAhead);
    if (other == name || !(is_too_much || IsOver(ctx, settings, added))) return;
    if (!forgotten.emplace(other).second) return;  // there is one producer only
    change->PutRequest(other, std::nullopt);
    --count;
  });
}

namespace {

void Xcfgset(ExecContext& ctx) {
  if (ctx.args.size() == 2) return ctx.Error("ERR At least one parameter must be specified");
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, data::ObjectType::kStream)) return;
  StreamSettings settings = SettingsOf(StreamAt(key));
  const StreamSettings before = settings;
  for (size_t i = 2; i < ctx.args.size(); i += 2) {
    const bool has_more = i + 1 < ctx.args.size();
    if (has_more && EqualsIgnoreCase(ctx.args[i], "IDMP-DURATION")) {
      if (!ParseSetting(ctx, i + 1, kMostSeconds, &settings.duration_s)) return;
    } else if (has_more && EqualsIgnoreCase(ctx.args[i], "IDMP-MAXSIZE")) {
      if (!ParseSetting(ctx, i + 1, kMostRequests, &settings.most)) return;
    } else {
      return ctx.Error(engine::kSyntaxError);
    }
  }
  if (!key) return ctx.Error(engine::kNoSuchKey);
  if (settings.duration_s != before.duration_s || settings.most != before.most) {
    StreamChange change(ctx, &key);
    change.PutSettings(settings);
    if (StreamAt(key)->requests() != nullptr) {
      StreamAt(key)->requests()->ForEach(
          [&change](std::string_view name, StreamId) { change.PutRequest(name, std::nullopt); });
    }
    change.Emit("xcfgset");
  }
  ctx.reply.Ok();
}

// As the append-only file of a Redis tells what a stream remembers.
void Xidmprecord(ExecContext& ctx) {
  StreamId id;
  if (!ParseStreamId(ctx, 4, &id)) return;
  if (ctx.args[2].empty()) return ctx.Error("ERR producer ID must be non-empty");
  if (ctx.args[3].empty()) return ctx.Error("ERR idempotent ID must be non-empty");
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, data::ObjectType::kStream)) return;
  if (!key) return ctx.Error(engine::kNoSuchKey);
  StreamChange change(ctx, &key);
  NoteAdded(ctx, StreamAt(key), data::StreamRequestName(ctx.args[2], ctx.args[3]), id, &change);
  change.Emit({});
  ctx.reply.Ok();
}

constexpr Row kStreamRequestRows[] = {
    Row("xcfgset", Xcfgset, -2, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.6.0",
        "key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]",
        "Sets how many XADD requests a stream remembers, and for how long", "O(1)"),
    Row("xidmprecord", Xidmprecord, 5, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate),
        "8.6.2", "key producer id entry",
        "Notes which entry an XADD request has added, as append-only files do", "O(1)"),
};

}  // namespace

Rows StreamRequestRows() { return kStreamRequestRows; }

}  // namespace holdfast::commands
