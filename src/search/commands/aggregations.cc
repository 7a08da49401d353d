// FT.AGGREGATE and FT.CURSOR. A part is the words of the definition, since the client's node may
// have no copy of it, and then the collection of the first stage.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>
#include "access/acl_check.h"
#include "dispatch/session_context.h"
#include "engine/client/client_request.h"
#include "search/aggregate/pipeline.h"
#include "search/commands/call.h"
#include "search/commands/cursors.h"
#include "search/commands/habits.h"
#include "search/commands/parts.h"
#include "search/commands/results.h"
#include "search/commands/rows.h"

namespace holdfast::search {
namespace {

void WriteValues(std::span<const Value> values, resp::Writer& reply, Work* work) {
  for (const Value& value : values) {
    work->Step(value.MemoryBytes());
    if (value.is_null()) reply.Null();
    if (value.number() != nullptr) reply.Bulk(NumberText(*value.number()));
    if (value.text() != nullptr) reply.Bulk(*value.text());
    if (value.list() == nullptr) continue;
    reply.Array(value.items().size());
    WriteValues(value.items(), reply, work);
  }
}

void WriteRow(std::span<const Value> row, resp::Writer& reply, Work* work) {
  if (reply.resp3()) {
    reply.Map(2);
    reply.Simple("extra_attributes");
  }
  reply.Map(row.size() / 2);
  WriteValues(row, reply, work);
  if (!reply.resp3()) return;
  reply.Simple("values");
  reply.Array(0);
}

void WriteAllRows(Pipeline* pipeline, resp::Writer& reply, Work* work) {
  std::string rows;
  resp::Writer writer(&rows, reply.protocol());
  size_t count = 0;
  const uint64_t total = pipeline->Finish([&](std::span<const Value> row) {
    WriteRow(row, writer, work);
    work->HoldReply(rows.size());
    ++count;
  });
  WriteResults(total, count, 1, reply, [&] { reply.Raw(rows); });
}

// The cursor's id has to follow.
void WriteNextPage(Cursor* cursor, resp::Writer& reply, Work* work) {
  const std::vector<std::string_view> page = cursor->NextPage();
  reply.Array(2);
  WriteResults(cursor->total, page.size(), 1, reply, [&] {
    for (const std::string_view row : page) {
      ByteReader in(row);
      WriteRow(TakeValues(&in, work), reply, work);
    }
  });
}

std::string UserOf(const engine::Client& client) {
  return client.user == nullptr ? "" : client.user->name();
}

void Aggregate(Call& call) {
  Index& index = call.RequireIndex(call.args[1]);
  const Habits habits = Habits::Of(call.ctx);
  Aggregation parsed = ParseAggregation(call.args.subspan(2), *index.schema(), habits.dialect);
  std::optional<Snapshot> taken = call.Select(&parsed.selection);
  if (!taken.has_value()) return;
  // A reply that is inside another can't be taken apart: it has all rows at once.
  const bool is_paged = parsed.cursor.has_value() && !call.ctx.caller.in_transaction;
  std::string head;
  if (is_paged || call.IsPart())
    AppendFields(&(head = BeginPart(index.definition)), index.definition.words);
  uint64_t& searches = index.searches_by_dialect[static_cast<size_t>(parsed.selection.dialect) - 1];
  auto read = [plan = std::move(parsed), head, habits](const Snapshot& snapshot, resp::Writer& any,
                                                       Work* work) {
    habits.WriteReadably(any, [&](resp::Writer& reply) {
      Pipeline pipeline(plan, work);
      snapshot.FinderFor(plan.selection, work).ForEach([&pipeline](Hit&& hit) {
        pipeline.Add(hit);
      });
      if (std::string part = head; !part.empty()) {
        pipeline.AppendPart(&part);
        return reply.Bulk(part);
      }
      if (plan.cursor.has_value()) reply.Array(2);
      WriteAllRows(&pipeline, reply, work);
      if (plan.cursor.has_value()) reply.Integer(0);
    });
  };
  call.Answer(std::move(*taken), std::move(read));
  if (!call.IsPart() || call.ctx.HasSlot(0)) ++searches;
}

void MergeAggregation(const Merger& merger) {
  std::vector<std::string> words;
  for (ByteReader& part : merger.parts) words = TakeFromPart<std::vector<std::string>>(&part);
  const Schema schema(std::move(words));
  const Habits habits = Habits::Of(merger.client);
  const Aggregation plan = ParseAggregation(merger.args.subspan(2), schema, habits.dialect);
  if (plan.selection.timeout_ms.has_value()) merger.limit_ms = LimitOf(*plan.selection.timeout_ms);
  Pipeline pipeline(plan, merger.work);
  for (ByteReader& part : merger.parts) pipeline.Merge(&part);
  resp::Writer reply = habits.WriterFor(merger.reply);
  if (!plan.cursor.has_value()) return WriteAllRows(&pipeline, reply, merger.work);

  Cursor cursor{UserOf(merger.client), merger.client.db, schema.prefixes, *plan.cursor};
  cursor.total = pipeline.Finish([&](std::span<const Value> row) {
    std::string bytes;
    AppendValues(&bytes, row, merger.work);
    if (bytes.size() > kMostPageBytes)
      throw Error{"ERR a row of a cursor may have 4 MB at most: load less, or drop WITHCURSOR"};
    AppendLengthPrefixed(&cursor.rows, bytes);
    merger.work->HoldOutput(cursor.rows.size());
  });
  WriteNextPage(&cursor, reply, merger.work);
  reply.Integer(cursor.is_over()
                    ? 0
                    : static_cast<int64_t>(KeepCursor(*merger.client.core, std::move(cursor))));
}

// Where WITHCURSOR turns out to be some option's value, the reply is no part, and passes as it is.
bool SendAggregation(engine::Client* client, const engine::Command& command, engine::Args args) {
  if (std::ranges::none_of(
          args, [](std::string_view word) { return EqualsIgnoreCase(word, "WITHCURSOR"); })) {
    return SendWith<MergeAggregation>(client, command, args);
  }
  AskForFewParts(client, command, args, MergeAggregation);
  return true;
}

void ReadOrDeleteCursor(engine::SessionContext& ctx) try {
  Words in(ctx.args.subspan(1), "FT.CURSOR");
  if (!in.TakeAny({"READ", "DEL"})) in.Fail("expected READ or DEL");
  const bool reads = in.option() == "READ";
  in.Next();  // the id says which index it is
  const uint64_t id = in.Number(0, INT64_MAX);
  const uint64_t count = reads && in.Take("COUNT") ? in.Number(0, INT64_MAX) : 0;
  if (!in.empty()) in.FailUnknown();
  const bool is_known = UseCursor(ctx.core, id, UserOf(ctx.client), [&](Cursor& cursor) {
    if (!reads) {
      cursor.read_bytes = cursor.rows.size();
      return ctx.reply.Ok();
    }
    const engine::Caller caller = engine::CallerOf(ctx.client);
    if (ctx.core.access().Judges(caller) &&
        !ctx.core.access().AllowsPrefixes(caller, {&ctx.command, ctx.args, cursor.db},
                                          cursor.prefixes, engine::kMayRead, &ctx.core)) {
      ThrowNoRights(engine::kMayRead);
    }
    if (count > 0) cursor.options.count = count;
    Work work(Work::Never);
    const Habits habits = Habits::Of(ctx.client);
    habits.WriteReadably(ctx.reply, [&, begin = cursor.read_bytes](resp::Writer& reply) {
      cursor.read_bytes = begin;
      WriteNextPage(&cursor, reply, &work);
      reply.Integer(cursor.is_over() ? 0 : static_cast<int64_t>(id));
    });
  });
  if (is_known) return;
  ctx.Error(reads ? "Cursor not found, id: " + std::to_string(id) +
                        ": it has ended, or is another node's or user's"
                  : "Cursor does not exist");
} catch (const Error& error) {
  ctx.Error(error.text);
}

constexpr Row kAggregationRows[] = {
    Row("ft.aggregate", Handler<Aggregate>, -3, kReadonly, IndexName(), "1.1.0",
        "index query [step [step ...]]",
        "Groups, computes and sorts over the keys that match a query", "O(N log N) for N matches")
        .Values(ValueUse::kNever)
        .Send(SendAggregation),
    Row("ft.cursor", ReadOrDeleteCursor, -4, kReadonly | kNoscript, "1.1.0",
        "<READ | DEL> index cursor [COUNT count]",
        "Returns the next rows of an aggregation, or drops the rest", "O(N) for N rows"),
};

}  // namespace

Rows AggregationRows() { return kAggregationRows; }

}  // namespace holdfast::search
