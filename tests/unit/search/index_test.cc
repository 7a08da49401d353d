// An index against its keys, while builds, changes, cold values, splits and merges interleave.
#include "search/index/index.h"

#include <absl/strings/str_cat.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "base/rng.h"
#include "data/keyspace.h"
#include "data/objects/hash_object.h"
#include "data/split/inheritance.h"
#include "search/query/matches.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::search {
namespace {

using Facts = std::multiset<std::string>;

// All that searches can learn from a segment, with the names of keys in place of their rows.
void AddFacts(const Schema& schema, const Segment& segment, Facts* facts) {
  const auto add_rows = [&](const std::string& what, const RowSet& rows) {
    rows.ForEach([&](RowId row) {
      facts->insert(absl::StrCat(std::string(segment.NameOf(row)), " ", what));
      return true;
    });
  };
  const auto add_numbers = [&](const std::string& what, const data::NumberTree& numbers) {
    if (numbers.size() == 0) return;
    numbers.Walk(0, /*backwards=*/false, [&](const data::NumberEntry& entry) {
      const uint64_t number = entry.number;
      facts->insert(absl::StrCat(std::string(segment.NameOf(entry.row)), " ", what, " ", number));
      return true;
    });
  };
  add_rows("is indexed", segment.indexed());
  add_rows("is cold", segment.cold());
  add_numbers("was created at", segment.by_creation());
  for (const Field& field : schema.fields) {
    const Column& column = segment.column(field);
    const std::string in = absl::StrCat("in field ", field.position);
    add_rows(in + " has a value", column.with_values);
    add_rows(in + " has none", column.missing);
    add_rows(in + " doesn't fit", column.misfits);
    for (const auto& [tag, rows] : column.tags) add_rows(absl::StrCat(in, " has ", tag), rows);
    if (column.numbers != nullptr) add_numbers(in + " has", *column.numbers);
    if (column.words != nullptr) {
      for (const auto& [word, id] : column.words->in_order()) {
        add_rows(absl::StrCat(in, " has ", std::string(word)), column.words->RowsOf(id));
      }
      facts->insert(absl::StrCat(in, " are ", column.words->occurrences(), " words"));
      continue;  // its cells have the ids of words, which depend on the order of arrival
    }
    segment.indexed().ForEach([&](RowId row) {
      facts->insert(absl::StrCat(std::string(segment.NameOf(row)), " ", in, " has the cell ",
                                 std::string(segment.CellOf(row, field))));
      return true;
    });
  }
}

std::array<Facts, 2> FactsBySide(const Index& index) {
  std::array<Facts, 2> facts;
  for (size_t side = 0; side < facts.size(); ++side) {
    const Segment* const segment = index.segments()[side].get();
    if (segment != nullptr) AddFacts(*index.schema(), *segment, &facts[side]);
  }
  return facts;
}

// One or two keyspaces with two indexes. "i" is on the field `n` of all hashes. "some" has a
// prefix, a filter, and fields whose values may be missing or unfit.
class IndexedKeys {
 public:
  explicit IndexedKeys(uint64_t seed, uint64_t names = 300) : rng(seed), names_(names) {
    keyspaces_.push_back(NewKeyspace(shares_[0]));
    Define();
  }

  // The index "i" begins anew, and joins the walk wherever that is.
  void Define() {
    data::DatabaseMap map = data::DatabaseMap::Initial();
    const std::string unused = std::to_string(++revision_);
    map.indexes[0] = {
        {"i",
         {"SCHEMA", "n", "NUMERIC", "n", "AS", "t", "TAG", "n", "AS", "w", "TEXT", unused, "GEO"},
         {}},
        {"some",
         absl::StrSplit("PREFIX 1 k1 FILTER @n!=3 SCHEMA n NUMERIC price NUMERIC INDEXMISSING "
                        "tags TAG INDEXMISSING text TEXT point VECTOR FLAT 6 TYPE INT8 DIM 2 "
                        "DISTANCE_METRIC L2",
                        ' '),
         {}}};
    for (const auto& keyspace : keyspaces_) keyspace->SetDatabases(map, revision_);
  }

  void Change() {
    const std::string name = "k" + std::to_string(rng.Below(names_));
    data::Keyspace& keyspace = *keyspaces_[shares_[0].slots().Has(KeySlot(name)) ? 0 : 1];
    std::string key;
    data::AppendMetaKey(&key, KeySlot(name), 0, name);
    const data::Object* const old = keyspace.Logical(0)->table.Find(keyspace.Hash(name));
    // A key that keeps its generation keeps its row, where only the changed cells are replaced.
    const uint64_t kept_generation = old != nullptr && rng.Chance(1, 2) ? old->created() : 0;
    values.erase(name);
    cold_.erase(name);
    if (rng.Chance(1, 3)) {
      REQUIRE(keyspace.Restore(key, nullptr, nullptr).ok());
      return;
    }
    auto hash = data::NewCollection(data::ObjectType::kHash, {});
    hash->Put("n", values[name] = std::to_string(rng.Below(5)), {});
    PutOneOf(hash.get(), "price", {"1", "2.5", "-7", "1", "2.5", "unfit"});
    PutOneOf(hash.get(), "tags", {"a", "a,b", "b,c,b", "", "a long tag of " + name, name});
    PutOneOf(hash.get(), "text", {"red apples", "an apple, a red apple", "the", "pears"});
    PutOneOf(hash.get(), "point", {"ab", "cd", "ab", "cd", "too long"});
    std::string record;
    ++revision_;
    data::AppendMeta(&record, {.type = data::ObjectType::kHash,
                               .version = 1,
                               .revision = revision_,
                               .created = kept_generation != 0 ? kept_generation : revision_});
    record += hash->Head();
    REQUIRE(keyspace.Restore(key, &record, std::move(hash)).ok());
    if (!rng.Chance(1, 20)) return;
    keyspace.Drop(keyspace.Logical(0), keyspace.Logical(0)->table.Find(keyspace.Hash(name)));
    values.erase(name);
    cold_.insert(name);
  }

  void WorkALittle() {
    const size_t i = rng.Below(keyspaces_.size());
    if (rng.Chance(1, 20)) keyspaces_[i]->SetBoundary(rng.Below(kSlots));
    keyspaces_[i]->Divide(rng.Below(20));
    for (uint64_t steps = rng.Below(10); steps > 0; --steps) {
      index(i).CatchUp();
      index(i, "some").CatchUp();
    }
    keyspaces_[i]->Logical(0)->indexes->Recount();
  }

  void SplitOrMerge() {
    const auto slot = static_cast<uint16_t>(1 + rng.Below(kSlots - 1));
    data::SealRecord seal;
    seal.revision = ++revision_;
    seal.receipts_ms.resize(shares_.size());
    seal.repartition.parents = shares_;
    shares_ = {{0, 0}};
    if (keyspaces_.size() == 1)
      shares_ = {{1, 0, 0, static_cast<uint16_t>(slot - 1)}, {2, 1, slot}};
    seal.repartition.children = shares_;
    std::vector<std::unique_ptr<data::Keyspace>> children;
    for (const data::Share& share : shares_) children.push_back(NewKeyspace(share));
    data::InheritKeyspaces(seal, keyspaces_, children);
    keyspaces_ = std::move(children);
  }

  Index& index(size_t i, std::string_view name = "i") {
    return *static_cast<Index*>(keyspaces_[i]->Logical(0)->FindIndex(name));
  }

  void CheckInvariants() const {
    for (const auto& keyspace : keyspaces_) keyspace->Logical(0)->indexes->CheckInvariants();
  }

  // Lets each index catch up, and compares it with a new one over the same keys.
  void CompareWithNewIndexes() {
    for (size_t i = 0; i < keyspaces_.size(); ++i) {
      const data::Database& database = *keyspaces_[i]->Logical(0);
      data::Indexes new_ones(database);
      new_ones.Define(keyspaces_[i]->map().indexes[0], Index::Make, /*by_command=*/false);
      for (Index* const kept : {&index(i), &index(i, "some")}) {
        auto* const anew = static_cast<Index*>(new_ones.Find(kept->definition.name));
        for (Index* const one : {kept, anew}) {
          while (one->CatchUp()) {
          }
          one->CheckInvariants();
        }
        REQUIRE((FactsBySide(*kept) == FactsBySide(*anew)));
      }
    }
  }

  void CatchUp() {
    std::set<std::string> cold;
    for (size_t i = 0; i < keyspaces_.size(); ++i) {
      while (index(i).CatchUp()) {
      }
      for (auto some = index(i).NextColdKeys(3); !some.empty(); some = index(i).NextColdKeys(3)) {
        for (const data::Object* object : some) REQUIRE(cold.emplace(object->key()).second);
      }
    }
    REQUIRE(cold == cold_);
  }

  // The keys, each with the value by which all three fields find it.
  std::map<std::string, std::string> Search() {
    Work work(Work::Never);
    std::map<std::string, std::string> found;
    uint64_t entries = 0;
    for (size_t i = 0; i < keyspaces_.size(); ++i) {
      for (const auto& segment : index(i).segments()) {
        if (segment == nullptr) continue;
        entries += segment->CountEntries();
        for (const std::string value : {"0", "1", "2", "3", "4"}) {
          const ParsedQuery query =
              ParseQuery("@n==$v @t:{$v} @w:$v", *index(i).schema(), {2, {{"v", value}}});
          Matches(query.root, *segment, &work).ForEach([&](RowId row) {
            REQUIRE(found.emplace(segment->NameOf(row), value).second);
            const auto& hash =
                static_cast<const data::HashObject&>(index(i).ValueOf(*segment, row));
            REQUIRE(std::string(hash.Find("n").value()) == value);
            return true;
          });
        }
      }
    }
    REQUIRE(entries == 3 * found.size());
    return found;
  }

  Rng rng;
  std::map<std::string, std::string> values;  // of the keys in memory

 private:
  // Leaves the field out now and then.
  void PutOneOf(data::Collection* hash, std::string_view field,
                const std::vector<std::string_view>& choices) {
    if (!rng.Chance(1, 5)) hash->Put(field, choices[rng.Below(choices.size())], {});
  }

  std::unique_ptr<data::Keyspace> NewKeyspace(const data::Share& share) {
    data::Keyspace::Options options;
    options.first_slot = share.slots().first;
    options.last_slot = share.slots().last;
    options.clock = &clock_;
    options.make_index = Index::Make;
    return std::make_unique<data::Keyspace>(options);
  }

  const uint64_t names_;
  ManualClock clock_{1000};
  uint64_t revision_ = 0;
  std::vector<data::Share> shares_ = {{0, 0}};
  std::vector<std::unique_ptr<data::Keyspace>> keyspaces_;
  std::set<std::string> cold_;
};

TEST_CASE("a stored definition without TEXT may name a language that has no stemmer") {
  CHECK(WhyInvalid({"LANGUAGE", "chinese", "SCHEMA", "t", "TAG"}).empty());
}

TEST_CASE("an index has exactly its keys, wherever a split or merge interrupts its upkeep") {
  IndexedKeys keys(1);
  for (int i = 0; i < 30'000; ++i) {
    keys.Change();
    if (keys.rng.Chance(1, 5)) keys.WorkALittle();
    if (keys.rng.Chance(1, 100)) keys.Define();
    if (keys.rng.Chance(1, 40)) keys.SplitOrMerge();
    if (!keys.rng.Chance(1, 60)) continue;
    keys.CheckInvariants();
    keys.CatchUp();
    REQUIRE(keys.Search() == keys.values);
  }
}

TEST_CASE("an index that has followed its keys equals one that is built anew from them") {
  IndexedKeys keys(3);
  for (int i = 0; i < 10'000; ++i) {
    keys.Change();
    if (keys.rng.Chance(1, 5)) keys.WorkALittle();
    if (keys.rng.Chance(1, 200)) keys.SplitOrMerge();
    if (keys.rng.Chance(1, 20)) keys.CheckInvariants();
    if (keys.rng.Chance(1, 100)) keys.CompareWithNewIndexes();
  }
}

TEST_CASE("a large index has exactly its keys, though its build puts changes off") {
  IndexedKeys keys(4, /*names=*/20'000);
  for (int i = 0; i < 40'000; ++i) keys.Change();
  bool has_put_off = false;
  while (keys.index(0).backlog() > 0) {
    keys.Change();
    keys.WorkALittle();
    for (const auto& segment : keys.index(0).segments()) {
      has_put_off |= segment != nullptr && !segment->put_off().empty();
    }
  }
  REQUIRE(has_put_off);
  keys.CheckInvariants();
  REQUIRE(keys.Search() == keys.values);
}

TEST_CASE("changes that were put off come in the order of their keys, and then of their arrival") {
  using Seen = std::tuple<uint16_t, std::string, uint64_t, RowId>;
  Rng rng(1);
  TreeChanges changes;
  std::vector<Seen> expected;
  for (RowId arrival = 0; arrival < 5000; ++arrival) {
    const auto tree = static_cast<uint16_t>(rng.Below(3));
    const uint64_t number = tree == 0 ? rng.Below(100) : 0;
    const std::string prefix = tree == 1 ? "t" : "a long common prefix ";
    const std::string tag = tree == 0 ? "" : prefix + std::to_string(rng.Below(100));
    changes.Add({.tree = tree, .number = number, .tag = tag, .row = arrival});
    expected.emplace_back(tree, tag, number, arrival);
  }
  std::ranges::sort(expected);
  std::vector<Seen> seen;
  while (!changes.empty()) {
    changes.TakeFirst([&](const TreeChange& one) {
      seen.emplace_back(one.tree, one.tag, one.tree == 0 ? one.number : 0, one.row);
    });
  }
  CHECK((seen == expected));
  CHECK(changes.MemoryBytes() == 0);
}

TEST_CASE("a pinned index keeps its rows and their values until it catches up") {
  IndexedKeys keys(2);
  for (int round = 0; round < 20; ++round) {
    keys.CatchUp();
    const auto before = keys.values;
    const std::shared_ptr<char> pin = keys.index(0).Pin();
    for (int i = 0; i < 200; ++i) keys.Change();
    REQUIRE(keys.Search() == before);
    REQUIRE(keys.index(0).IsPinnedBy(pin));
    keys.CheckInvariants();
    keys.index(0).CatchUp();
    REQUIRE(!keys.index(0).IsPinnedBy(pin));
    keys.CheckInvariants();
  }
}

}  // namespace
}  // namespace holdfast::search
