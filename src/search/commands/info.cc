// The commands that describe indexes: FT.INFO, FT._LIST and FT.CONFIG.
#include <algorithm>
#include <numeric>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/glob.h"
#include "dispatch/session_context.h"
#include "partition/partition.h"
#include "search/commands/call.h"
#include "search/commands/habits.h"
#include "search/commands/parts.h"
#include "search/commands/rows.h"
#include "search/query/matches.h"
#include "search/query/search_request.h"

namespace holdfast::search {
namespace {

// The keys that are left out, and one of them.
struct Failures {
  uint64_t count = 0;
  std::string why = "N/A";
  std::string key = "N/A";

  void Add(const Failures& more) {
    if (more.count > 0) *this = {count + more.count, more.why, more.key};
  }
  static auto Fields(auto& self) { return std::tie(self.count, self.why, self.key); }
};

// Of some partitions. A part is the definition and these.
struct Figures {
  uint64_t keys = 0;
  uint64_t words = 0;  // counted in each field and segment
  uint64_t vector_bytes = 0;
  uint64_t entries = 0;
  uint64_t entry_bytes = 0;
  uint64_t bytes = 0;
  uint64_t percent_indexed = 100;  // of the slowest
  std::vector<uint64_t> searches;  // by dialect
  std::vector<Failures> failures;  // by field
  // In a part these follow the other fields, and only as far as they aren't empty.
  bool is_paused = false;            // the build waits for memory
  std::vector<std::string> centred;  // the names of the fields with a centre

  void Add(const Figures& more) {
    keys += more.keys;
    words += more.words;
    vector_bytes += more.vector_bytes;
    entries += more.entries;
    entry_bytes += more.entry_bytes;
    bytes += more.bytes;
    percent_indexed = std::min(percent_indexed, more.percent_indexed);
    searches.resize(more.searches.size());
    for (size_t i = 0; i < searches.size(); ++i) searches[i] += more.searches[i];
    failures.resize(more.failures.size());
    for (size_t i = 0; i < failures.size(); ++i) failures[i].Add(more.failures[i]);
  }
  static auto Fields(auto& self) {
    return std::tie(self.keys, self.words, self.vector_bytes, self.entries, self.entry_bytes,
                    self.bytes, self.percent_indexed, self.searches, self.failures);
  }
};

// Some programs name new keys by the count, so it includes those that may yet be indexed.
Figures FiguresOf(const Index& index, const Query& visible) {
  Work work(Work::Never);
  Figures figures;
  figures.keys = index.CountAwaited();
  figures.bytes = index.MemoryBytes();
  figures.percent_indexed = static_cast<uint64_t>(index.Progress() * 100);
  figures.searches.assign(index.searches_by_dialect.begin(), index.searches_by_dialect.end());
  figures.failures.resize(index.schema()->fields.size());
  for (const std::unique_ptr<Segment>& segment : index.segments()) {
    if (segment == nullptr) continue;
    figures.keys += Matches(visible, *segment, &work).size();
    figures.entries += segment->CountEntries();
    figures.entry_bytes += segment->EntryBytes();
    for (const Field& field : index.schema()->fields) {
      const Column& column = segment->column(field);
      if (column.words != nullptr) figures.words += column.words->in_order().size();
      figures.vector_bytes += column.with_values.size() * field.space.vector_bytes();
      const RowSet& misfits = column.misfits;
      misfits.ForEach([&](RowId row) {
        figures.failures[field.position].Add(
            {misfits.size(), segment->WhyLeftOut(row), std::string(segment->NameOf(row))});
        return false;
      });
    }
  }
  return figures;
}

// A map that counts its names. Each is followed by one reply.
class MapWriter {
 public:
  explicit MapWriter(resp::Writer& reply) : reply_(reply), begin_(reply.Mark()) {}

  resp::Writer& operator[](std::string_view name) {
    ++size_;
    reply_.Simple(name);
    return reply_;
  }
  void Count(std::string_view name, uint64_t count) {
    (*this)[name].Integer(static_cast<int64_t>(count));
  }
  void Megabytes(std::string_view name, uint64_t bytes) {
    (*this)[name].Double(Ratio(bytes, 1 << 20));
  }
  // For the figures of structures that only Redis has.
  void Zeros(Words::Names names) {
    for (const std::string_view name : names) (*this)[name].Double(0);
  }
  template <typename Strings>
  void List(std::string_view name, const Strings& strings) {
    (*this)[name].Array(strings.size());
    for (const auto& one : strings) reply_.Bulk(one);
  }
  void End() { reply_.MapAt(begin_, size_); }
  // In RESP2 the flags follow the pairs.
  void EndWithFlags(const std::vector<std::string_view>& flags) {
    if (reply_.resp3()) {
      List("flags", flags);
      return End();
    }
    for (const std::string_view flag : flags) reply_.Simple(flag);
    reply_.ArrayAt(begin_, 2 * size_ + flags.size());
  }

 private:
  resp::Writer& reply_;
  const size_t begin_;
  size_t size_ = 0;
};

MapWriter BeginField(const Field& field, resp::Writer& reply) {
  MapWriter map(reply);
  map["identifier"].Bulk(field.identifier);
  map["attribute"].Bulk(field.name);
  return map;
}

void WriteVectorOptions(const Field& field, MapWriter& map) {
  map["algorithm"].Simple(field.algorithm);
  map["data_type"].Simple(field.space.type->name);
  map.Count("dim", field.space.dimensions);
  map["distance_metric"].Simple(kMetricNames[static_cast<size_t>(field.space.metric)]);
  for (const auto& [name, value] : field.vector_hints) {
    int64_t number;
    ParseInt64(value, &number) ? map[name].Integer(number) : map[name].Bulk(value);
  }
}

void WriteSchema(const Schema& schema, MapWriter& info) {
  info.List("index_options", schema.given.hints);
  MapWriter definition(info["index_definition"]);
  definition["key_type"].Simple(schema.is_json() ? "JSON" : "HASH");
  definition.List("prefixes", schema.prefixes);
  if (schema.given.filter.has_value()) definition["filter"].Bulk(*schema.given.filter);
  if (!schema.given.language.empty()) definition["default_language"].Bulk(schema.given.language);
  definition["default_score"].Double(schema.score);
  definition.End();
  resp::Writer& reply = info["attributes"];
  reply.Array(schema.fields.size());
  for (const Field& field : schema.fields) {
    MapWriter map = BeginField(field, reply);
    map["type"].Simple(NameOf(field.type));
    if (field.type == FieldType::kTag) map["SEPARATOR"].Bulk(field.separator);
    if (field.type == FieldType::kText) map["WEIGHT"].NumberText(NumberText(field.weight));
    if (field.type == FieldType::kVector) WriteVectorOptions(field, map);
    map.EndWithFlags(field.Flags());
  }
}

void WriteFailures(const Failures& failures, MapWriter& outer) {
  MapWriter map(outer["Index Errors"]);
  map.Count("indexing failures", failures.count);
  map["last indexing error"].Bulk(failures.why);
  map["last indexing error key"].Bulk(failures.key);
  map.End();
}

void WriteSizes(const Figures& figures, MapWriter& info) {
  info.Count("num_docs", figures.keys);
  info.Count("max_doc_id", figures.keys);
  info.Count("num_terms", figures.words);
  info.Count("num_records", figures.entries);
  info.Megabytes("inverted_sz_mb", figures.entry_bytes);
  info.Megabytes("vector_index_sz_mb", figures.vector_bytes);
  info.Count("total_inverted_index_blocks", 0);
  info.Zeros({"offset_vectors_sz_mb"});
  info.Megabytes(
      "doc_table_size_mb",
      figures.bytes - std::min(figures.bytes, figures.entry_bytes + figures.vector_bytes));
  info.Zeros({"sortable_values_size_mb", "key_table_size_mb", "tag_overhead_sz_mb",
              "text_overhead_sz_mb"});
  info.Megabytes("total_index_memory_sz_mb", figures.bytes);
  info.Zeros({"geoshapes_sz_mb"});
  info["records_per_doc_avg"].Double(Ratio(figures.entries, figures.keys));
  info["bytes_per_record_avg"].Double(Ratio(figures.entry_bytes, figures.entries));
  info.Zeros({"offsets_per_term_avg", "offset_bits_per_record_avg"});
}

// What programs for Valkey ask until an index is built. All three are strings there.
void WriteValkeysProgress(const Figures& figures, MapWriter& info) {
  const bool is_built = figures.percent_indexed == 100;
  info["backfill_in_progress"].Bulk(is_built ? "0" : "1");
  info["backfill_complete_percent"].Bulk(NumberText(Ratio(figures.percent_indexed, 100)));
  if (figures.is_paused) return info["state"].Bulk("backfill_paused_by_oom");
  info["state"].Bulk(is_built ? "ready" : "backfill_in_progress");
}

// Only Valkey has options, which choose the nodes to ask. Here the leaders always answer.
bool IsAskedAsAtValkey(engine::Args args, const Habits& habits) {
  for (Words in(args.subspan(2)); !in.empty();) {
    if (!in.TakeAny({"LOCAL", "PRIMARY", "CLUSTER"}) && !TakeShardOption(&in)) in.FailUnknown();
  }
  return args.size() > 2 || habits.is_for_valkey;
}

// All of Redis's names, in its order: some clients read by position.
void WriteInfo(const data::IndexDefinition& definition, const Schema& schema,
               const Figures& figures, bool as_at_valkey, resp::Writer& reply) {
  Failures failures;
  for (const Failures& some : figures.failures) failures.Add(some);
  MapWriter info(reply);
  info["index_name"].Bulk(definition.name);
  WriteSchema(schema, info);
  WriteSizes(figures, info);
  info.Count("hash_indexing_failures", failures.count);
  info.Zeros({"total_indexing_time"});
  info.Count("indexing", figures.percent_indexed < 100 ? 1 : 0);
  info["percent_indexed"].Double(Ratio(figures.percent_indexed, 100));
  info.Count("number_of_uses", std::reduce(figures.searches.begin(), figures.searches.end()));
  info.Count("cleaning", 0);
  MapWriter collector(info["gc_stats"]);
  collector.Zeros({"bytes_collected", "total_ms_run", "total_cycles", "average_cycle_time_ms",
                   "last_run_time_ms", "gc_numeric_trees_missed", "gc_blocks_denied"});
  collector.End();
  MapWriter cursors(info["cursor_stats"]);
  for (const char* name : {"global_idle", "global_total", "index_capacity", "index_total"}) {
    cursors.Count(name, 0);
  }
  cursors.End();
  if (schema.given.stop_words.has_value()) info.List("stopwords_list", *schema.given.stop_words);
  MapWriter dialects(info["dialect_stats"]);
  for (size_t i = 0; i < figures.searches.size(); ++i) {
    dialects.Count("dialect_" + std::to_string(i + 1), figures.searches[i]);
  }
  dialects.End();
  WriteFailures(failures, info);
  info["field statistics"].Array(schema.fields.size());
  for (const Field& field : schema.fields) {
    MapWriter map = BeginField(field, reply);
    WriteFailures(figures.failures[field.position], map);
    map.End();
  }
  info.List("aliases", definition.aliases);
  if (as_at_valkey) WriteValkeysProgress(figures, info);
  if (!figures.centred.empty()) info.List("centred", figures.centred);
  if (figures.is_paused) info["paused"].Simple("maxmemory");
  info.End();
}

void Info(Call& call) {
  const Habits habits = Habits::Of(call.ctx);
  const bool as_at_valkey = IsAskedAsAtValkey(call.args, habits);
  // mem0 creates its index only after an error with Valkey's words.
  const Index& index = call.RequireIndex(
      call.args[1], as_at_valkey ? "Unknown index name: not found" : "Unknown index name");
  const Query visible = call.IsOverdue() ? Query() : call.TakeSnapshot().Visible({});
  Figures figures;
  for (const engine::Partition* const partition : call.partitions) {
    figures.Add(FiguresOf(*IndexIn(*partition, call.ctx.db(), call.args[1]), visible));
  }
  figures.is_paused = call.IsPaused();
  for (const Field& field : index.schema()->fields) {
    if (!index.definition.CentreOf(field.position).empty())
      figures.centred.emplace_back(field.name);
  }
  if (call.IsPart()) {
    std::string part = BeginPart(index.definition);
    AppendFields(&part, index.definition);
    AppendFields(&part, figures);
    if (figures.is_paused || !figures.centred.empty()) AppendFields(&part, figures.is_paused);
    if (!figures.centred.empty()) AppendFields(&part, figures.centred);
    return call.ctx.reply.Bulk(part);
  }
  habits.WriteReadably(call.ctx.reply, [&](resp::Writer& reply) {
    WriteInfo(index.definition, *index.schema(), figures, as_at_valkey, reply);
  });
}

void MergeInfo(const Merger& merger) {
  data::IndexDefinition definition;
  Figures figures;
  for (ByteReader& part : merger.parts) {
    definition = TakeFromPart<data::IndexDefinition>(&part);
    figures.Add(TakeFromPart<Figures>(&part));
    if (!part.empty()) figures.is_paused |= TakeFromPart<bool>(&part);
    if (!part.empty()) figures.centred = TakeFromPart<std::vector<std::string>>(&part);
  }
  const Schema schema(definition.words);
  figures.failures.resize(schema.fields.size());
  const Habits habits = Habits::Of(merger.client);
  resp::Writer reply = habits.WriterFor(merger.reply);
  WriteInfo(definition, schema, figures, IsAskedAsAtValkey(merger.args, habits), reply);
}

void List(Call& call) {
  resp::Writer& reply = call.ctx.reply;
  const size_t begin = reply.Mark();
  size_t count = 0;
  for (const auto& definition : call.ctx.partition().keyspace().map().indexes[call.ctx.db()]) {
    if (!call.MayRead(*call.FindIndex(definition.name)->schema())) continue;
    reply.Bulk(definition.name);
    ++count;
  }
  reply.SetAt(begin, count);
}

void Config(engine::SessionContext& ctx) {
  if (!EqualsIgnoreCase(ctx.args[1], "GET")) {
    return ctx.Error("ERR Holdfast doesn't support FT.CONFIG " + Shown(ctx.args[1]) +
                     ": use FT.CONFIG GET, or CONFIG SET query-timeout or default-dialect");
  }
  if (ctx.args.size() != 3) return ctx.ErrorArity();
  const std::pair<std::string_view, std::string> options[] = {
      {"TIMEOUT", std::to_string(ctx.core.config().query_timeout_ms)},
      {"ON_TIMEOUT", "fail"},
      {"DEFAULT_DIALECT", std::to_string(Habits::Of(ctx.client).dialect)},
      {"MAXSEARCHRESULTS", std::to_string(kMostResults)},
      {"MAXAGGREGATERESULTS", std::to_string(kMostResults)},
      {"MINPREFIX", "1"}};
  const size_t begin = ctx.reply.Mark();
  size_t count = 0;
  for (const auto& [name, value] : options) {
    if (!GlobMatch(ctx.args[2], name, /*ignore_case=*/true)) continue;
    ctx.reply.Named();
    ctx.reply.Simple(name);
    ctx.reply.Bulk(value);
    ++count;
  }
  ctx.reply.NamedAt(begin, count);
}

constexpr Row kInfoRows[] = {
    Row("ft.info", Handler<Info>, -2, kReadonly, IndexName(), "1.0.0",
        "index [LOCAL | PRIMARY | CLUSTER] [ALLSHARDS | SOMESHARDS] [CONSISTENT | INCONSISTENT]",
        "Shows the definition, size and failures of an index", "O(N) for N partitions and fields")
        .Values(ValueUse::kNever)
        .Send(SendWith<MergeInfo>),
    Row("ft._list", Handler<List>, 1, kReadonly, "1.0.0", "",
        "Lists this database's indexes that the user may search",
        "O(N) for N partitions and indexes")
        .RunsOn(Route::kEveryPartition, Merge::kFirstOk),
    Row("ft.config", Config, -2, kNoscript | kLoading | kStale, "1.0.0", "GET option",
        "Shows the settings of searches under Redis's names", "O(1)"),
};

}  // namespace

Rows InfoRows() { return kInfoRows; }

}  // namespace holdfast::search
