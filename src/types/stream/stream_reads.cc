// Streams: XREAD and XREADGROUP.
//
// A request that finds nothing may wait. What it waits for is fixed when it arrives: `$` in an
// XREAD becomes the last id of that moment, which stays when it is tried again. (As a rule the
// client's node has replaced it already, see dispatch/stream_ends.h.) An XREADGROUP always waits
// for entries that its group has not read.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "base/numbers.h"
#include "types/rows.h"
#include "types/stream/stream_args.h"
#include "types/stream/stream_change.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using data::StreamConsumer;
using data::StreamEntry;
using data::StreamGroup;
using data::StreamGroupValue;
using data::StreamId;
using data::StreamObject;
using engine::ExecContext;
using engine::Key;

struct ReadOptions {
  bool of_group = false;  // XREADGROUP
  std::string_view group;
  std::string_view consumer;
  bool has_group = false;
  bool no_ack = false;
  bool may_wait = false;
  int64_t timeout_ms = 0;
  uint64_t count = 0;        // of each stream; 0 = all
  uint64_t max_count = 0;    // of all streams together; 0 = all
  uint64_t max_size = 0;     // bytes after which no further entry is replied; 0 = no limit
  int64_t min_idle_ms = -1;  // CLAIM: takes over what is pending for so long; -1: not given
  size_t first_key = 0;
  size_t streams = 0;
};

// One of the streams, and from where on it is read.
struct StreamRead {
  Key key;
  const StreamGroup* group = nullptr;
  StreamId after;
  bool only_new = false;   // ">"
  bool only_last = false;  // "+"
  // With CLAIM: whether a pending entry is idle enough, or when the first one will be; 0: never.
  bool has_idle = false;
  int64_t next_idle_ms = 0;
};

// How much is still replied. The first entry always is, however large.
class Room {
 public:
  Room(const ExecContext& ctx, const ReadOptions& options)
      : ctx_(ctx), options_(options), mark_(ctx.reply.Mark()) {}
  void BeginStream() { of_stream_ = 0; }
  void Take() {
    ++of_stream_;
    ++taken_;
  }
  size_t of_stream() const { return of_stream_; }
  bool IsFull() const {
    const auto reached = [](size_t now, uint64_t limit) { return limit != 0 && now >= limit; };
    return reached(of_stream_, options_.count) || reached(taken_, options_.max_count) ||
           (taken_ > 0 && reached(ctx_.reply.Mark() - mark_, options_.max_size));
  }

 private:
  const ExecContext& ctx_;
  const ReadOptions& options_;
  const size_t mark_;
  size_t of_stream_ = 0;  // entries
  size_t taken_ = 0;      // of all streams
};

bool ParseBlock(ExecContext& ctx, size_t i, ReadOptions* options) {
  if (!ctx.ParseInt(i, &options->timeout_ms, "ERR timeout is not an integer or out of range")) {
    return false;
  }
  if (options->timeout_ms < 0) {
    ctx.Error("ERR timeout is negative");
    return false;
  }
  if (options->timeout_ms > INT64_MAX - ctx.now_ms()) {
    ctx.Error("ERR timeout is out of range");
    return false;
  }
  options->may_wait = true;
  return true;
}

// MAXCOUNT and MAXSIZE.
bool ParseLimit(ExecContext& ctx, size_t i, std::string_view name, uint64_t* limit) {
  int64_t value;
  if (!ctx.ParseInt(i, &value)) return false;
  if (value <= 0) {
    ctx.Error("ERR " + std::string(name) + " must be a positive integer");
    return false;
  }
  *limit = static_cast<uint64_t>(value);
  return true;
}

// What may stand before STREAMS and is XREADGROUP's only. Leaves *i at its last argument.
engine::Args::size_type GroupOptionSize(std::string_view option) {
  return EqualsIgnoreCase(option, "GROUP") ? 2 : EqualsIgnoreCase(option, "NOACK") ? 0 : SIZE_MAX;
}

bool ParseGroupOption(ExecContext& ctx, size_t i, ReadOptions* options) {
  const bool no_ack = GroupOptionSize(ctx.args[i]) == 0;
  if (!options->of_group) {
    ctx.Error(std::string("ERR The ") + (no_ack ? "NOACK" : "GROUP") +
              " option is only supported by XREADGROUP. You called XREAD instead.");
    return false;
  }
  if (no_ack) {
    options->no_ack = true;
    return true;
  }
  options->has_group = true;
  options->group = ctx.args[i + 1];
  options->consumer = ctx.args[i + 2];
  return true;
}

// For Row::Timeout. The other options have numbers, except for the names behind GROUP.
std::optional<int64_t> BlockMs(engine::Args args) {
  std::optional<int64_t> timeout_ms;
  for (size_t i = 1; i + 1 < args.size() && !EqualsIgnoreCase(args[i], "STREAMS"); ++i) {
    if (EqualsIgnoreCase(args[i], "GROUP")) {
      i += 2;
    } else if (EqualsIgnoreCase(args[i], "BLOCK")) {
      if (!ParseInt64(args[++i], &timeout_ms.emplace()) || *timeout_ms < 0) return std::nullopt;
    }
  }
  return timeout_ms;
}

// Has to find the same keys as engine::FindKeys.
bool ParseRead(ExecContext& ctx, ReadOptions* options) {
  const engine::Args args = ctx.args;
  for (size_t i = 1; i < args.size() && options->first_key == 0; ++i) {
    const size_t more = args.size() - 1 - i;
    const size_t group_size = GroupOptionSize(args[i]);
    if (more > 0 && EqualsIgnoreCase(args[i], "BLOCK")) {
      if (!ParseBlock(ctx, ++i, options)) return false;
    } else if (more > 0 && EqualsIgnoreCase(args[i], "COUNT")) {
      int64_t count;
      if (!ctx.ParseInt(++i, &count)) return false;
      options->count = static_cast<uint64_t>(std::max<int64_t>(count, 0));
    } else if (more > 0 && EqualsIgnoreCase(args[i], "MAXCOUNT")) {
      if (!ParseLimit(ctx, ++i, "MAXCOUNT", &options->max_count)) return false;
    } else if (more > 0 && EqualsIgnoreCase(args[i], "MAXSIZE")) {
      if (!ParseLimit(ctx, ++i, "MAXSIZE", &options->max_size)) return false;
    } else if (options->of_group && more > 0 && EqualsIgnoreCase(args[i], "CLAIM")) {
      constexpr std::string_view kError = "ERR min-idle-time is not an integer or out of range";
      if (!ctx.ParseInt(++i, &options->min_idle_ms, kError)) return false;
      if (options->min_idle_ms < 0) {
        ctx.Error("ERR min-idle-time must be a positive integer");
        return false;
      }
    } else if (more > 0 && EqualsIgnoreCase(args[i], "STREAMS")) {
      options->first_key = i + 1;
      if (more % 2 != 0) {
        ctx.Error(
            "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be "
            "specified.");
        return false;
      }
      options->streams = more / 2;
    } else if (group_size != SIZE_MAX && more >= group_size) {
      if (!ParseGroupOption(ctx, i, options)) return false;
      i += group_size;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  if (options->first_key == 0) {
    ctx.Error(engine::kSyntaxError);
    return false;
  }
  if (options->of_group && !options->has_group) {
    ctx.Error("ERR Missing GROUP option for XREADGROUP");
    return false;
  }
  if (options->max_count != 0 && options->max_count < options->count) {
    ctx.Error("ERR MAXCOUNT must be greater than or equal to COUNT");
    return false;
  }
  return true;
}

// The group that the request reads for; false, with the error replied, when it is gone or never
// was. A request that waits for entries ends with that error as well.
bool FindReadGroup(ExecContext& ctx, const ReadOptions& options, std::string_view name,
                   StreamRead* read) {
  if (read->key) read->group = StreamAt(read->key)->Find(options.group);
  if (read->group != nullptr) return true;
  ctx.Error("NOGROUP No such key '" + std::string(name) + "' or consumer group '" +
            std::string(options.group) + "' in XREADGROUP with GROUP option");
  return false;
}

bool ParseReadId(ExecContext& ctx, const ReadOptions& options, size_t i, StreamRead* read) {
  const std::string_view text = ctx.args[i];
  if (text == "$") {
    if (options.of_group) {
      ctx.Error(
          "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history "
          "of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ "
          "ID would just return an empty result set.");
      return false;
    }
    if (read->key) read->after = StreamAt(read->key)->head().last_id;
    return true;
  }
  if (text == "+") {
    if (options.of_group) {
      ctx.Error(
          "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history "
          "of this consumer by specifying a proper ID, or use the > ID to get new messages. The + "
          "ID would just return an empty result set.");
      return false;
    }
    // Behind all entries but the last one.
    read->only_last = true;
    if (read->key && StreamAt(read->key)->size() > 0) {
      read->after = StreamAt(read->key)->entries().last_id();
      (void)read->after.Decrement();
    }
    return true;
  }
  if (text == ">") {
    if (!options.of_group) {
      ctx.Error(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
          "<consumer> option.");
      return false;
    }
    read->only_new = true;
    return true;
  }
  return ParseStreamId(ctx, i, &read->after);
}

// For how long an entry has been pending. Times may come from a dump (RESTORE), and be any.
int64_t IdleMs(const ExecContext& ctx, int64_t delivered_ms) {
  return ctx.now_ms() - std::max<int64_t>(delivered_ms, 0);
}

// Whether CLAIM has something to take over, or when it will.
void FindIdle(const ExecContext& ctx, const ReadOptions& options, StreamRead* read) {
  for (const auto& [delivered_ms, id] : read->group->by_delivery) {
    if (!StreamAt(read->key)->entries().Contains(id)) continue;  // deleted
    read->has_idle = IdleMs(ctx, delivered_ms) >= options.min_idle_ms;
    int64_t at_ms;
    if (!read->has_idle &&
        !__builtin_add_overflow(std::max<int64_t>(delivered_ms, 0), options.min_idle_ms, &at_ms)) {
      read->next_idle_ms = at_ms;
    }
    return;
  }
}

// Looks the streams up and reads the ids.
bool FindReads(ExecContext& ctx, const ReadOptions& options, std::vector<StreamRead>* reads) {
  for (size_t k = 0; k < options.streams; ++k) {
    const std::string_view name = ctx.args[options.first_key + k];
    StreamRead read;
    read.key = ctx.FindForRead(name);
    const bool waits_already = options.may_wait && ctx.caller.waits_already();
    if (waits_already && !options.of_group && read.key && !read.key.Is(ObjectType::kStream)) {
      // The key was a stream, or missing, when the request began to wait.
      read.key.object = nullptr;
    }
    if (!ctx.IsOrMissing(read.key, ObjectType::kStream)) return false;
    if (options.of_group && !FindReadGroup(ctx, options, name, &read)) return false;
    const size_t id = options.first_key + options.streams + k;
    if (!ParseReadId(ctx, options, id, &read)) return false;
    if (options.min_idle_ms >= 0 && read.only_new) FindIdle(ctx, options, &read);
    reads->push_back(std::move(read));
  }
  return true;
}

// Has `reply` write the entries behind `after` that there is room for.
void ReplyBehind(const StreamObject& stream, StreamId after, Room* room,
                 absl::FunctionRef<void(const StreamEntry& entry)> reply) {
  if (room->IsFull() || !after.Increment()) return;
  stream.entries().Walk(after, StreamId::Max(), false, [&](const StreamEntry& entry) {
    reply(entry);
    room->Take();
    return !room->IsFull();
  });
}

// With CLAIM an entry has two more elements: how long it was idle, and how often it was delivered
// before.
void ReplyWithHistory(ExecContext& ctx, const StreamEntry& entry, int64_t idle_ms,
                      int64_t deliveries) {
  ctx.reply.Array(4);
  ReplyStreamId(ctx, entry.id);
  ctx.reply.Array(entry.fields.size());
  for (const std::string_view part : entry.fields) ctx.reply.Bulk(part);
  ctx.reply.Integer(idle_ms);
  ctx.reply.Integer(deliveries);
}

// Gives the consumer what is idle, as far as there is room, and replies it.
void TakeOver(ExecContext& ctx, const ReadOptions& options, const StreamRead& read, Room* room,
              StreamChange* change) {
  if (!read.has_idle) return;
  for (const auto& [delivered_ms, id] : read.group->by_delivery) {
    const int64_t idle_ms = IdleMs(ctx, delivered_ms);
    if (room->IsFull() || idle_ms < options.min_idle_ms) return;
    const int64_t before = read.group->pending.at(id).deliveries;
    bool is_there = false;
    StreamAt(read.key)->entries().Walk(id, id, false, [&](const StreamEntry& entry) {
      ReplyWithHistory(ctx, entry, std::max<int64_t>(idle_ms, 0), before);
      is_there = true;
      return false;
    });
    if (!is_there) continue;  // deleted
    const int64_t deliveries = std::min(before, INT64_MAX - 1) + 1;
    change->PutPending(id, options.consumer, {ctx.now_ms(), deliveries});
    room->Take();
  }
}

// Replies entries that the group has not read yet, and makes them pending; with CLAIM, behind those
// that are idle.
void DeliverNew(ExecContext& ctx, const ReadOptions& options, StreamRead* read, Room* room) {
  const StreamObject& stream = *StreamAt(read->key);
  StreamChange change(ctx, &read->key, options.group);
  const bool claims = options.min_idle_ms >= 0;
  const size_t mark = ctx.reply.Mark();
  change.PutConsumer(options.consumer, /*is_given=*/!options.no_ack || read->has_idle);
  TakeOver(ctx, options, *read, room, &change);
  StreamGroupValue value{read->group->last_id, read->group->entries_read};
  const auto deliver = [&](const StreamEntry& entry) {
    const StreamId id = entry.id;
    claims ? ReplyWithHistory(ctx, entry, 0, 0) : ReplyStreamEntry(ctx, entry);
    if (value.entries_read != StreamGroupValue::kUnknown && stream.first_id() <= value.last_id &&
        !stream.HasHolesFrom(value.last_id)) {
      if (value.entries_read < INT64_MAX) ++value.entries_read;
    } else if (stream.head().entries_added > 0) {
      value.entries_read = stream.EntriesUpTo(id);
    }
    value.last_id = id;
    // Another consumer may have it, when the group was set back.
    if (!options.no_ack) change.PutPending(id, options.consumer, {ctx.now_ms(), 1});
  };
  ReplyBehind(stream, value.last_id, room, deliver);
  ctx.reply.ArrayAt(mark, room->of_stream());
  change.PutGroup(value);
  change.Emit({});
}

// Replies entries that the consumer has not acknowledged.
void DeliverHistory(ExecContext& ctx, const ReadOptions& options, StreamRead* read, Room* room) {
  const StreamObject& stream = *StreamAt(read->key);
  StreamChange change(ctx, &read->key, options.group);
  change.PutConsumer(options.consumer, /*is_given=*/false);
  const StreamConsumer* consumer = read->group->Find(options.consumer);
  const size_t mark = ctx.reply.Mark();
  if (consumer != nullptr) {
    for (auto it = consumer->pending.upper_bound(read->after);
         it != consumer->pending.end() && !room->IsFull(); ++it) {
      if (ReplyStreamEntryAt(ctx, stream, *it)) {
        const data::StreamPending& pending = read->group->pending.at(*it);
        const int64_t deliveries = std::min(pending.deliveries, INT64_MAX - 1) + 1;
        change.PutPending(*it, consumer->name, {ctx.now_ms(), deliveries});
      } else {
        ctx.reply.Array(2);
        ReplyStreamId(ctx, *it);
        ctx.reply.NullArray();
      }
      room->Take();
    }
  }
  ctx.reply.ArrayAt(mark, room->of_stream());
  change.Emit({});
}

// Whether this stream has something to reply now.
bool IsServed(const ReadOptions& options, const StreamRead& read) {
  if (!read.key) return false;
  if (options.of_group && !read.only_new) return true;
  if (read.has_idle) return true;
  const StreamObject& stream = *StreamAt(read.key);
  const StreamId after = options.of_group ? read.group->last_id : read.after;
  return stream.size() > 0 && stream.entries().last_id() > after;
}

// The request as it was, but with the ids that `$` meant. `+` is the last entry whenever it comes.
std::vector<std::string> ArgsToWait(ExecContext& ctx, const ReadOptions& options,
                                    const std::vector<StreamRead>& reads) {
  std::vector<std::string> args(ctx.args.begin(), ctx.args.end());
  for (size_t k = 0; k < reads.size(); ++k) {
    if (!reads[k].only_last) args[options.first_key + options.streams + k] = reads[k].after.Text();
  }
  return args;
}

void ReadCommand(ExecContext& ctx, bool of_group) {
  // Limits the reply of a request that has waited, since its id may be far behind by now.
  constexpr uint64_t kCountOfWaiter = 1000;
  ReadOptions options;
  options.of_group = of_group;
  std::vector<StreamRead> reads;
  if (!ParseRead(ctx, &options) || !FindReads(ctx, options, &reads)) return;
  if (ctx.caller.retry && options.count == 0) options.count = kCountOfWaiter;
  const size_t mark = ctx.reply.Mark();
  size_t served = 0;
  Room room(ctx, options);
  for (size_t k = 0; k < reads.size(); ++k) {
    room.BeginStream();
    if (room.IsFull()) break;
    if (!IsServed(options, reads[k])) continue;
    // A stream may be named again and again.
    if (ctx.ReplyTooLong(UINT64_MAX)) return;
    ++served;
    ctx.reply.Named();
    ctx.reply.Bulk(ctx.args[options.first_key + k]);
    if (!of_group) {
      const size_t entries = ctx.reply.Mark();
      ReplyBehind(*StreamAt(reads[k].key), reads[k].after, &room,
                  [&ctx](const StreamEntry& entry) { ReplyStreamEntry(ctx, entry); });
      ctx.reply.ArrayAt(entries, room.of_stream());
    } else if (reads[k].only_new) {
      DeliverNew(ctx, options, &reads[k], &room);
    } else {
      DeliverHistory(ctx, options, &reads[k], &room);
    }
  }
  if (served > 0) {
    ctx.reply.NamedAt(mark, served);
  } else if (options.may_wait && !ctx.caller.in_transaction) {
    engine::Wait wait;
    wait.timeout_ms = options.timeout_ms;
    wait.in_line = engine::InLine::kTogether;
    wait.needs_keys = of_group;
    if (options.min_idle_ms >= 0) {
      for (size_t k = 0; k < reads.size(); ++k) {
        wait.due.push_back({ctx.args[options.first_key + k], reads[k].next_idle_ms});
      }
    }
    if (!of_group) wait.args = ArgsToWait(ctx, options, reads);
    ctx.Block(ctx.args.subspan(options.first_key, options.streams), std::move(wait));
  } else {
    ctx.reply.NullArray();
  }
  // Also when it waits: workers are counted by XINFO CONSUMERS.
  for (StreamRead& read : reads) {
    if (of_group) NoteAttempt(ctx, &read.key, options.group, options.consumer);
  }
}

void Xread(ExecContext& ctx) { ReadCommand(ctx, /*of_group=*/false); }
void Xreadgroup(ExecContext& ctx) { ReadCommand(ctx, /*of_group=*/true); }

constexpr Row kStreamReadRows[] = {
    Row("xread", Xread, -4, kReadonly | kBlocking | kMovableKeys,
        StreamKeys(1, kKeyRo | kKeyAccess), "5.0.0",
        "[COUNT count] [MAXCOUNT count] [MAXSIZE bytes] [BLOCK milliseconds] STREAMS key [key ...] "
        "id [id ...]",
        "Reads the entries after an id from each stream, and can wait for some",
        "O(log N + M) for M of N entries, in each stream")
        .Timeout(BlockMs),
    Row("xreadgroup", Xreadgroup, -7, kWrite | kBlocking | kMovableKeys,
        StreamKeys(4, kKeyRo | kKeyAccess), "5.0.0",
        "GROUP group consumer [COUNT count] [MAXCOUNT count] [MAXSIZE bytes] [BLOCK milliseconds] "
        "[CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]",
        "Reads new or pending entries as a consumer of a group, and can wait for some",
        "O(M log N) for M of N entries, in each stream")
        .Traits(kTakesInPlace)
        .Timeout(BlockMs),
};

}  // namespace

Rows StreamReadRows() { return kStreamReadRows; }

}  // namespace holdfast::commands
