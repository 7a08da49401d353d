// The commands that change definitions: FT.CREATE, FT.ALTER, FT.DROPINDEX and those of aliases.
#include <algorithm>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/fields.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "partition/partition.h"
#include "search/commands/call.h"
#include "search/commands/deletion.h"
#include "search/commands/rows.h"

namespace holdfast::search {
namespace {

using data::IndexDefinition;
using data::IndexDefinitions;

// Of all databases together, since each change logs them all.
constexpr size_t kMostIndexes = 1024;
constexpr size_t kMostDefinitionBytes = size_t{1} << 20;
// Apart from those, so that a centre never makes a client's command fail.
constexpr size_t kMostCentreBytes = size_t{1} << 20;

constexpr std::string_view kUnknownIndex = "Unknown index name";

void CheckLimits(size_t indexes, size_t bytes) {
  if (indexes <= kMostIndexes && bytes <= kMostDefinitionBytes) return;
  throw Error{"ERR there may be 1024 indexes at most, with 1 MB of definitions in all"};
}

// A local transaction runs the command once for each partition. The first run does it for all, so
// that it can't succeed in some only.
template <void (*kChange)(Call&, IndexDefinitions*)>
void Define(Call& call) {
  engine::ExecContext& ctx = call.ctx;
  if (!ctx.HasAllKeys()) ctx.Fail(engine::kTryAgain);
  if (&ctx.partition() != call.partitions.front()) return ctx.reply.Ok();
  size_t argument_bytes = 0;
  for (const std::string_view word : call.args) argument_bytes += word.size() + 1;
  CheckLimits(0, argument_bytes);

  auto all = ctx.partition().keyspace().map().indexes;
  kChange(call, &all[ctx.db()]);
  size_t count = 0;
  std::string encoded;
  for (const IndexDefinitions& definitions : all) {
    count += definitions.size();
    AppendFields(&encoded, definitions);
  }
  CheckLimits(count, encoded.size());
  for (engine::Partition* const partition : call.partitions) {
    data::DatabaseMap map = partition->keyspace().map();
    map.indexes = all;
    ctx.DependsOn(partition);
    ctx.SetDatabases(map, /*affected=*/0);
  }
  ctx.reply.Ok();
}

IndexDefinition& DefinitionOf(const Index& index, IndexDefinitions* all) {
  return *std::ranges::find(*all, index.definition.name, &IndexDefinition::name);
}

// A search by a name with a hash tag asks only the partition of that slot.
void CheckHashTag(std::string_view name, const Schema& schema) {
  const auto is_there = [name](const std::string& prefix) {
    return data::HasHashTag(prefix) && HashTag(prefix) == HashTag(name);
  };
  if (!data::HasHashTag(name) || std::ranges::all_of(schema.prefixes, is_there)) return;
  throw Error{"ERR a name with a hash tag needs that tag in each PREFIX of the index"};
}

void Create(Call& call, IndexDefinitions* all) {
  if (call.FindIndex(call.args[1]) != nullptr) throw Error{"Index already exists"};
  const Schema schema(Schema::Portable({call.args.begin() + 2, call.args.end()}));
  // Schema checks this only with TEXT, since a stored definition without it may name any language.
  if (!schema.given.language.empty()) std::ignore = Language(schema.given.language);
  CheckHashTag(call.args[1], schema);
  call.CheckRights(schema);
  all->push_back({std::string(call.args[1]), schema.words, {}, call.ctx.NewToken()});
}

void Alter(Call& call, IndexDefinitions* all) {
  const Index& index = call.RequireIndex(call.args[1], kUnknownIndex);
  Words in(call.args.subspan(2));
  in.RefuseAny({"SKIPINITIALSCAN"});
  if (!in.Take("SCHEMA") || !in.Take("ADD")) throw Error{"ERR expected SCHEMA ADD after the index"};
  std::vector<std::string>& words = DefinitionOf(index, all).words;
  words.insert(words.end(), call.args.begin() + 4, call.args.end());
  // The first new word mustn't pass for an option of the last old field.
  words = Schema::Portable(std::move(words), /*kept=*/index.definition.words.size() + 1);
  const Schema altered(words);
  const size_t first = index.schema()->fields.size();
  const std::string& word = altered.words[index.definition.words.size()];
  if (altered.fields.size() > first && altered.fields[first].identifier.data() == word.data())
    return;
  throw Error{"ERR expected a field after SCHEMA ADD, not the option " + word};
}

// CLUSTER CENTRE index id field old new
//
// Gives the field at this position a new centre (index/sketches.h), if the index has this id and
// the field the old centre. Leaders send it (Index::SuggestCommand).
void SetCentre(Call& call, IndexDefinitions* all) {
  const engine::Args args = call.args.subspan(1);
  const Index& index = call.RequireIndex(args[1], kUnknownIndex);
  const std::vector<Field>& fields = index.schema()->fields;
  uint64_t position = 0;
  if (!ParseUint64(args[3], &position) || position >= fields.size() ||
      !fields[position].has_sketches() || !IsCentre(fields[position].space, args[5])) {
    throw Error{"ERR this is no centre for that field"};
  }
  if (args[2] != std::to_string(index.definition.id) ||
      args[4] != index.definition.CentreOf(position)) {
    throw Error{"ERR the index or its centre has changed"};
  }
  size_t bytes = args[5].size() + position - args[4].size();
  for (const IndexDefinitions& definitions : call.ctx.partition().keyspace().map().indexes) {
    for (const IndexDefinition& one : definitions) {
      for (const std::string& centre : one.centres) bytes += centre.size() + 1;
    }
  }
  if (bytes > kMostCentreBytes) throw Error{"ERR the centres of all indexes may have 1 MB at most"};
  std::vector<std::string>& centres = DefinitionOf(index, all).centres;
  centres.resize(std::max<size_t>(centres.size(), position + 1));
  centres[position] = args[5];
}

// ---- Aliases

void AddAlias(Call& call, IndexDefinitions* all) {
  const Index& index = call.RequireIndex(call.args[2], kUnknownIndex);
  const std::string_view alias = call.args[1];
  for (const IndexDefinition& one : *all) {
    if (one.name == alias) throw Error{"ERR an index has this name: choose another alias"};
    if (std::ranges::count(one.aliases, alias) > 0) throw Error{"Alias already exists"};
  }
  CheckHashTag(alias, *index.schema());
  DefinitionOf(index, all).aliases.emplace_back(alias);
}

bool RemoveAlias(Call& call, IndexDefinitions* all) {
  const std::string_view alias = call.args[1];
  if (call.FindIndex(alias) == nullptr) return false;
  return std::erase(DefinitionOf(call.RequireIndex(alias), all).aliases, alias) > 0;
}

void DeleteAlias(Call& call, IndexDefinitions* all) {
  if (!RemoveAlias(call, all)) throw Error{"Alias does not exist"};
}

void UpdateAlias(Call& call, IndexDefinitions* all) {
  RemoveAlias(call, all);
  AddAlias(call, all);
}

// ---- FT.DROPINDEX

void Drop(Call& call, IndexDefinitions* all) {
  const std::string name = FindDropped(call).definition.name;
  if (engine::ReadsIndex(call.ctx.command, call.args)) DeleteAllKeys(call);
  std::erase_if(*all, [&name](const IndexDefinition& one) { return one.name == name; });
}

void DropIndex(Call& call) {
  const bool is_step =
      !call.ctx.caller.in_transaction && engine::ReadsIndex(call.ctx.command, call.args);
  is_step ? RunDeletionStep(call) : Define<Drop>(call);
}

bool DropsKeysToo(engine::Args args) { return args.size() >= 3 && EqualsIgnoreCase(args[2], "DD"); }

constexpr Row DefinitionRow(std::string_view name, engine::DataHandler handler, int arity,
                            std::string_view syntax, std::string_view summary) {
  return Row(name, handler, arity, kWrite, "1.0.0", syntax, summary,
             "O(N) for N partitions and indexes")
      .RunsOn(Route::kEveryPartition, Merge::kFirstOk)
      .RunsInEach()
      .Values(ValueUse::kNever);
}

constexpr Row kDefinitionRows[] = {
    DefinitionRow(
        "ft.create", Handler<Define<Create>>, -2,
        "index [ON type] [PREFIX count prefix [prefix ...]] [FILTER expression] [LANGUAGE "
        "language] [STOPWORDS count word [word ...]] SCHEMA definition [definition ...]",
        "Makes an index on fields of hashes or documents")
        .Flags(kDenyOom),
    DefinitionRow("ft.alter", Handler<Define<Alter>>, -5,
                  "index SCHEMA ADD definition [definition ...]", "Adds fields to an index")
        .Flags(kDenyOom),
    DefinitionRow("cluster|centre", Handler<Define<SetCentre>>, 7, "index id field old new",
                  "Gives the sketches of a vector field a centre; leaders send this")
        .Flags(kAdmin | kInternal | kNoscript | kNoMulti),
    DefinitionRow("ft.dropindex", Handler<DropIndex>, -2, "index [DD]",
                  "Removes an index, and with DD its keys")
        .Send(SendDrop)
        .ReadsIndexIf(DropsKeysToo),
    DefinitionRow("ft.aliasadd", Handler<Define<AddAlias>>, 3, "alias index",
                  "Gives an index another name"),
    DefinitionRow("ft.aliasupdate", Handler<Define<UpdateAlias>>, 3, "alias index",
                  "Points an alias at an index, in one step"),
    DefinitionRow("ft.aliasdel", Handler<Define<DeleteAlias>>, 2, "alias", "Removes an alias"),
};

}  // namespace

Rows DefinitionRows() { return kDefinitionRows; }

}  // namespace holdfast::search
