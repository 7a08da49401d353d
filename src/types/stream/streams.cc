// Streams: their entries.
#include <algorithm>
#include <string>
#include <vector>

#include "base/numbers.h"
#include "config/config.h"
#include "types/rows.h"
#include "types/stream/stream_args.h"
#include "types/stream/stream_change.h"
#include "types/stream/stream_requests.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using data::StreamEntry;
using data::StreamId;
using data::StreamObject;
using engine::ExecContext;
using engine::Key;

constexpr std::string_view kTwoStrategies =
    "ERR syntax error, MAXLEN and MINID options at the same time are not compatible";

// How a stream is to be made shorter.
struct StreamTrim {
  enum class By : uint8_t { kNothing, kLength, kId };
  By by = By::kNothing;
  bool whole_nodes = false;  // "~": whole nodes only
  uint64_t max_length = 0;
  StreamId min_id;
  uint64_t limit = 0;  // of entries that are deleted; 0 = none
  StreamReferences references = StreamReferences::kKeep;
};

struct XaddOptions {
  StreamTrim trim;
  bool only_if_there = false;
  StreamRequest request;
  NewStreamId id;
  size_t first_field = 0;
};

// How many entries are deleted at most without a LIMIT, when nodes are.
uint64_t DefaultLimit(ExecContext& ctx) {
  constexpr uint64_t kNodes = 100;
  constexpr uint64_t kMost = 1'000'000;
  const auto entries = static_cast<uint64_t>(ctx.config().stream_node_max_entries);
  return entries == 0 ? 10'000 : std::min(entries, kMost / kNodes) * kNodes;
}

// MAXLEN or MINID at args[*i]; leaves *i at its last argument.
bool ParseStrategy(ExecContext& ctx, size_t* i, StreamTrim* trim) {
  if (trim->by != StreamTrim::By::kNothing) {
    ctx.Error(kTwoStrategies);
    return false;
  }
  const bool by_length = EqualsIgnoreCase(ctx.args[*i], "MAXLEN");
  trim->by = by_length ? StreamTrim::By::kLength : StreamTrim::By::kId;
  ++*i;
  trim->whole_nodes = false;
  if (*i + 1 < ctx.args.size() && (ctx.args[*i] == "~" || ctx.args[*i] == "=")) {
    trim->whole_nodes = ctx.args[*i] == "~";
    ++*i;
  }
  if (!by_length) return ParseStreamId(ctx, *i, &trim->min_id);
  int64_t length;
  if (!ctx.ParseInt(*i, &length)) return false;
  if (length < 0) {
    ctx.Error("ERR The MAXLEN argument must be >= 0.");
    return false;
  }
  trim->max_length = static_cast<uint64_t>(length);
  return true;
}

bool ParseTrimLimit(ExecContext& ctx, size_t i, uint64_t* limit) {
  int64_t value;
  if (!ctx.ParseInt(i, &value)) return false;
  if (value < 0) {
    ctx.Error("ERR The LIMIT argument must be >= 0.");
    return false;
  }
  *limit = static_cast<uint64_t>(value);
  return true;
}

// Whether the options suit each other; sets the limit that applies without LIMIT.
bool CheckTrim(ExecContext& ctx, bool has_limit, bool is_xtrim, StreamTrim* trim) {
  if (trim->limit > 0 && trim->by == StreamTrim::By::kNothing) {
    ctx.Error("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
    return false;
  }
  if (is_xtrim && trim->by == StreamTrim::By::kNothing) {
    ctx.Error("ERR syntax error, XTRIM must be called with a trimming strategy");
    return false;
  }
  if (has_limit && !trim->whole_nodes) {
    ctx.Error("ERR syntax error, LIMIT cannot be used without the special ~ option");
    return false;
  }
  if (!has_limit) trim->limit = trim->whole_nodes ? DefaultLimit(ctx) : 0;
  return true;
}

// The options of XADD up to the id, or those of XTRIM.
bool ParseAddOrTrim(ExecContext& ctx, bool is_xtrim, XaddOptions* options) {
  StreamTrim* trim = &options->trim;
  bool has_limit = false;
  bool has_references = false;
  size_t i = 2;
  for (; i < ctx.args.size(); ++i) {
    const std::string_view option = ctx.args[i];
    const bool has_more = i + 1 < ctx.args.size();
    if (!is_xtrim && option == "*") break;
    if (has_more && (EqualsIgnoreCase(option, "MAXLEN") || EqualsIgnoreCase(option, "MINID"))) {
      if (!ParseStrategy(ctx, &i, trim)) return false;
    } else if (has_more && EqualsIgnoreCase(option, "LIMIT")) {
      if (!ParseTrimLimit(ctx, ++i, &trim->limit)) return false;
      has_limit = true;
    } else if (!has_references && ParseStreamReferences(option, &trim->references)) {
      has_references = true;
    } else if (!is_xtrim && ((i + 2 < ctx.args.size() && EqualsIgnoreCase(option, "IDMP")) ||
                             (has_more && EqualsIgnoreCase(option, "IDMPAUTO")))) {
      if (!ParseStreamRequest(ctx, &i, &options->request)) return false;
    } else if (!is_xtrim && EqualsIgnoreCase(option, "NOMKSTREAM")) {
      options->only_if_there = true;
    } else if (!is_xtrim) {
      if (!ParseNewStreamId(ctx, i, &options->id)) return false;
      break;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  options->first_field = i + 1;
  return CheckTrim(ctx, has_limit, is_xtrim, trim);
}

// An entry that is added by the same change.
struct AddedEntry {
  StreamId id;
  size_t bytes = 0;
};

// The nodes of a stream as they will be with one more entry.
class NodesToBe {
 public:
  NodesToBe(const StreamObject* stream, const AddedEntry* added) : stream_(stream), added_(added) {
    old_ = stream != nullptr ? stream->entries().nodes() : 0;
    const bool begins_node =
        added != nullptr && (old_ == 0 || stream->entries().BeginsNode(added->bytes));
    count_ = old_ + (begins_node ? 1 : 0);
  }

  const StreamObject* stream() const { return stream_; }  // nullptr: it is missing
  size_t count() const { return count_; }
  uint64_t Entries(size_t node) const {
    return (node < old_ ? stream_->entries().NodeEntries(node) : 0) + (HasAdded(node) ? 1 : 0);
  }
  StreamId LastId(size_t node) const {
    return HasAdded(node) ? added_->id : stream_->entries().NodeLastId(node);
  }
  void Walk(size_t node, absl::FunctionRef<bool(StreamId id)> visit) const {
    bool goes_on = true;
    if (node < old_) {
      stream_->entries().WalkNode(node, [&](StreamId id) { return goes_on = visit(id); });
    }
    if (goes_on && HasAdded(node)) visit(added_->id);
  }

 private:
  bool HasAdded(size_t node) const { return added_ != nullptr && node + 1 == count_; }

  const StreamObject* stream_;
  const AddedEntry* added_;
  size_t old_;
  size_t count_;
};

// Deletes entries from the front; returns how many.
int64_t Trim(const StreamTrim& trim, const NodesToBe& nodes, StreamChange* change) {
  if (trim.by == StreamTrim::By::kNothing) return 0;
  const bool by_length = trim.by == StreamTrim::By::kLength;
  const bool only_acked = trim.references == StreamReferences::kAcked;
  // What lies behind stays anyway.
  const StreamId read = only_acked ? change->ReadByAll() : StreamId::Max();
  const StreamObject* const stream = only_acked ? nodes.stream() : nullptr;
  StreamId looked_at;
  bool has_kept = false;
  uint64_t length = change->head().entries;
  uint64_t deleted = 0;
  for (size_t node = 0; node < nodes.count(); ++node) {
    if (by_length && length <= trim.max_length) break;
    if (node > 0 && nodes.LastId(node - 1) >= read) break;
    const uint64_t entries = nodes.Entries(node);
    if (trim.limit > 0 && deleted + entries > trim.limit) break;
    const bool whole =
        by_length ? length - entries >= trim.max_length : nodes.LastId(node) < trim.min_id;
    if (!whole && trim.whole_nodes) break;
    if (stream != nullptr && nodes.LastId(node) < stream->referenced_below()) {
      has_kept = true;
      continue;
    }
    nodes.Walk(node, [&](StreamId id) {
      if (!whole && (by_length ? length <= trim.max_length : id >= trim.min_id)) return false;
      // Not behind what is deleted: the change may yet be refused.
      if (deleted == 0) looked_at = id;
      if (only_acked && change->IsReferenced(id)) return has_kept = true;
      if (trim.references == StreamReferences::kDelete) change->DeleteReferences(id);
      only_acked ? change->DropEntry(id) : change->TrimEntry(id);
      // A hole, as XDEL makes them.
      if (has_kept && change->head().max_deleted < id) change->SetMaxDeleted(id);
      --length;
      ++deleted;
      return true;
    });
    // What had to stay may leave too many entries.
    if (!whole && !(by_length && only_acked)) break;
  }
  if (stream != nullptr) stream->NoteReferenced(std::min(looked_at, read));
  return static_cast<int64_t>(deleted);
}

// The id of an entry that comes after `last`; false when there is none that suits.
bool ResolveId(const NewStreamId& wanted, StreamId last, int64_t now_ms, StreamId* id) {
  *id = wanted.id;
  if (wanted.has_ms && wanted.has_seq) return *id > last;
  if (!wanted.has_ms) id->ms = static_cast<uint64_t>(now_ms);
  if (id->ms > last.ms) return true;
  if (wanted.has_ms && id->ms < last.ms) return false;
  // `*` goes on in the millisecond of the last one when the clock is behind it.
  *id = last;
  return id->Increment() && (!wanted.has_ms || id->ms == wanted.id.ms);
}

void RangeCommand(ExecContext& ctx, bool backwards) {
  StreamId start;
  StreamId end;
  if (!ParseRangeStart(ctx, backwards ? 3 : 2, &start)) return;
  if (!ParseRangeEnd(ctx, backwards ? 2 : 3, &end)) return;
  int64_t count = -1;
  for (size_t i = 4; i < ctx.args.size(); i += 2) {
    if (!EqualsIgnoreCase(ctx.args[i], "COUNT") || i + 1 == ctx.args.size()) {
      ctx.Error(engine::kSyntaxError);
      return;
    }
    if (!ctx.ParseInt(i + 1, &count)) return;
    count = std::max<int64_t>(count, 0);
  }
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kStream)) return;
  const StreamObject* stream = StreamAt(key);
  if (stream == nullptr) {
    ctx.reply.Array(0);
    return;
  }
  if (count == 0) {
    ctx.reply.NullArray();
    return;
  }
  if (ctx.NeedsTime(std::min(stream->size(), static_cast<uint64_t>(count)))) return;
  const size_t mark = ctx.reply.Mark();
  size_t visited = 0;
  stream->entries().Walk(start, end, backwards, [&](const StreamEntry& entry) {
    ReplyStreamEntry(ctx, entry);
    ctx.GiveWay();
    return ++visited != static_cast<size_t>(count);
  });
  ctx.reply.ArrayAt(mark, visited);
}

void Xadd(ExecContext& ctx) {
  XaddOptions options;
  if (!ParseAddOrTrim(ctx, /*is_xtrim=*/false, &options)) return;
  if (options.first_field + 2 > ctx.args.size() ||
      (ctx.args.size() - options.first_field) % 2 != 0) {
    ctx.ErrorArity();
    return;
  }
  if (options.request.is_named() && options.id.has_ms) {
    return ctx.Error("ERR IDMP/IDMPAUTO can be used only with auto-generated IDs");
  }
  if (options.id.has_ms && options.id.has_seq && options.id.id.is_zero()) {
    ctx.Error("ERR The ID specified in XADD must be greater than 0-0");
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kStream)) return;
  if (!key && options.only_if_there) {
    ctx.reply.Null();
    return;
  }
  const engine::Args fields = ctx.args.subspan(options.first_field);
  StreamChange change(ctx, &key);
  std::string request;
  if (options.request.is_named()) {
    request = NameOf(options.request, fields);
    if (const auto id = FindAdded(ctx, StreamAt(key), request, &change)) {
      change.Emit({});
      return ReplyStreamId(ctx, *id);
    }
  }
  if (change.head().last_id == StreamId::Max()) {
    ctx.Error("ERR The stream has exhausted the last possible ID, unable to add more items");
    return;
  }
  AddedEntry added;
  if (!ResolveId(options.id, change.head().last_id, ctx.now_ms(), &added.id)) {
    ctx.Error("ERR The ID specified in XADD is equal or smaller than the target stream top item");
    return;
  }
  uint64_t bytes = 0;
  // What stands before each of them in the record takes five bytes at most.
  for (const std::string_view field : fields) bytes += field.size() + 5;
  if (bytes > data::kMaxStreamEntry) {
    ctx.Error("ERR Elements are too large to be stored");
    return;
  }
  added.bytes = change.AddEntry(added.id, fields);
  if (!request.empty()) NoteAdded(ctx, StreamAt(key), request, added.id, &change);
  const int64_t trimmed = Trim(options.trim, NodesToBe(StreamAt(key), &added), &change);
  change.Emit("xadd");
  if (trimmed > 0) ctx.Notify(key, engine::kStreamEvents, "xtrim");
  ReplyStreamId(ctx, added.id);
}

void Xtrim(ExecContext& ctx) {
  XaddOptions options;
  if (!ParseAddOrTrim(ctx, /*is_xtrim=*/true, &options)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kStream)) return;
  int64_t deleted = 0;
  if (key) {
    StreamChange change(ctx, &key);
    deleted = Trim(options.trim, NodesToBe(StreamAt(key), nullptr), &change);
    change.Emit("xtrim");
  }
  ctx.reply.Integer(deleted);
}

void Xlen(ExecContext& ctx) {
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kStream)) return;
  ctx.reply.Integer(key ? static_cast<int64_t>(key.object->collection()->size()) : 0);
}

void Xrange(ExecContext& ctx) { RangeCommand(ctx, /*backwards=*/false); }
void Xrevrange(ExecContext& ctx) { RangeCommand(ctx, /*backwards=*/true); }

void Xdel(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kStream)) return;
  if (!key) {
    ctx.reply.Integer(0);
    return;
  }
  std::vector<StreamId> ids(ctx.args.size() - 2);
  for (size_t i = 0; i < ids.size(); ++i) {
    if (!ParseStreamId(ctx, i + 2, &ids[i])) return;
  }
  StreamChange change(ctx, &key);
  int64_t deleted = 0;
  for (const StreamId id : ids) {
    if (!change.DeleteEntry(id)) continue;
    ++deleted;
    if (change.head().max_deleted < id) change.SetMaxDeleted(id);
  }
  change.Emit("xdel");
  ctx.reply.Integer(deleted);
}

void Xsetid(ExecContext& ctx) {
  StreamId id;
  if (!ParseStreamId(ctx, 2, &id)) return;
  StreamId max_deleted;
  int64_t added = -1;
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
    const bool has_more = i + 1 < ctx.args.size();
    if (has_more && EqualsIgnoreCase(ctx.args[i], "ENTRIESADDED")) {
      if (!ctx.ParseInt(i + 1, &added)) return;
      if (added < 0) {
        ctx.Error("ERR entries_added must be positive");
        return;
      }
    } else if (has_more && EqualsIgnoreCase(ctx.args[i], "MAXDELETEDID")) {
      if (!ParseStreamId(ctx, i + 1, &max_deleted)) return;
      if (id < max_deleted) {
        ctx.Error(
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
        return;
      }
    } else {
      ctx.Error(engine::kSyntaxError);
      return;
    }
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!key) {
    ctx.Error(engine::kNoSuchKey);
    return;
  }
  if (!ctx.IsOrMissing(key, ObjectType::kStream)) return;
  const StreamObject* stream = StreamAt(key);
  if (id < stream->head().max_deleted) {
    ctx.Error("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
    return;
  }
  if (stream->size() > 0 && id < stream->entries().last_id()) {
    ctx.Error("ERR The ID specified in XSETID is smaller than the target stream top item");
    return;
  }
  if (stream->size() > 0 && added != -1 && static_cast<uint64_t>(added) < stream->size()) {
    ctx.Error("ERR The entries_added specified in XSETID is smaller than the target stream length");
    return;
  }
  StreamChange change(ctx, &key);
  change.SetLastId(id);
  if (added != -1) change.SetEntriesAdded(static_cast<uint64_t>(added));
  if (!max_deleted.is_zero()) change.SetMaxDeleted(max_deleted);
  change.Emit("xsetid");
  ctx.reply.Ok();
}

constexpr Row kStreamRows[] = {
    Row("xadd", Xadd, -5, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "5.0.0",
        "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer | IDMP producer id] "
        "[<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value [field value ...]",
        "Puts an entry at the end of a stream, and can trim its start",
        "O(1), and O(N) for N entries trimmed")
        .Tips("nondeterministic_output"),
    Row("xtrim", Xtrim, -4, kWrite, KeyAt(1, kKeyRw | kKeyDelete), "5.0.0",
        "key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]",
        "Deletes a stream's oldest entries, by length or by id", "O(N) for N entries deleted")
        .Tips("nondeterministic_output"),
    Row("xlen", Xlen, 2, kReadonly | kFast, KeyAt(1, kKeyRo), "5.0.0", "key",
        "Counts the entries of a stream", "O(1)"),
    Row("xrange", Xrange, -4, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "5.0.0",
        "key start end [COUNT count]", "Reads the entries between two ids, oldest first",
        "O(log N + M) for M of N entries"),
    Row("xrevrange", Xrevrange, -4, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "5.0.0",
        "key end start [COUNT count]", "Reads the entries between two ids, newest first",
        "O(log N + M) for M of N entries"),
    Row("xdel", Xdel, -3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyDelete), "5.0.0", "key id [id ...]",
        "Deletes entries of a stream by their ids", "O(M log N) for M of N entries"),
    Row("xsetid", Xsetid, -3, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "5.0.0",
        "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-entry-id]",
        "Overwrites the last id and the counters of a stream", "O(1)"),
};

}  // namespace

Rows StreamRows() { return kStreamRows; }

}  // namespace holdfast::commands
