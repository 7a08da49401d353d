// An index against its keys, while builds, changes, cold values, splits and merges interleave.
#include "search/index/index.h"

#include <map>
#include <memory>
#include <set>
#include <string>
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

// One or two keyspaces with an index on the field `n` of all hashes.
class IndexedKeys {
 public:
  explicit IndexedKeys(uint64_t seed) : rng(seed) {
    keyspaces_.push_back(NewKeyspace(shares_[0]));
    Define();
  }

  // The index begins anew.
  void Define() {
    data::DatabaseMap map = data::DatabaseMap::Initial();
    const std::string unused = std::to_string(++revision_);
    map.indexes[0] = {
        {"i",
         {"SCHEMA", "n", "NUMERIC", "n", "AS", "t", "TAG", "n", "AS", "w", "TEXT", unused, "GEO"},
         {}}};
    for (const auto& keyspace : keyspaces_) keyspace->SetDatabases(map, revision_);
  }

  void Change() {
    const std::string name = "k" + std::to_string(rng.Below(300));
    data::Keyspace& keyspace = *keyspaces_[shares_[0].slots().Has(KeySlot(name)) ? 0 : 1];
    std::string key;
    data::AppendMetaKey(&key, KeySlot(name), 0, name);
    values.erase(name);
    cold_.erase(name);
    if (rng.Chance(1, 3)) {
      REQUIRE(keyspace.Restore(key, nullptr, nullptr).ok());
      return;
    }
    auto hash = data::NewCollection(data::ObjectType::kHash, {});
    hash->Put("n", values[name] = std::to_string(rng.Below(5)), {});
    std::string record;
    ++revision_;
    data::AppendMeta(&record, {.type = data::ObjectType::kHash,
                               .version = 1,
                               .revision = revision_,
                               .created = revision_});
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
    for (uint64_t steps = rng.Below(10); steps > 0; --steps) index(i).CatchUp();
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

  Index& index(size_t i) { return *static_cast<Index*>(keyspaces_[i]->Logical(0)->FindIndex("i")); }

  void CatchUp() {
    std::set<std::string> cold;
    for (size_t i = 0; i < keyspaces_.size(); ++i) {
      while (index(i).CatchUp()) {
      }
      for (const data::Object* object : index(i).ColdKeys(SIZE_MAX)) cold.emplace(object->key());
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
  std::unique_ptr<data::Keyspace> NewKeyspace(const data::Share& share) {
    data::Keyspace::Options options;
    options.first_slot = share.slots().first;
    options.last_slot = share.slots().last;
    options.clock = &clock_;
    options.make_index = Index::Make;
    return std::make_unique<data::Keyspace>(options);
  }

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
    keys.CatchUp();
    REQUIRE(keys.Search() == keys.values);
  }
}

TEST_CASE("a pinned index keeps its rows and their values until it catches up") {
  IndexedKeys keys(2);
  for (int round = 0; round < 20; ++round) {
    keys.CatchUp();
    const auto before = keys.values;
    const std::shared_ptr<char> pin = keys.index(0).pin();
    for (int i = 0; i < 200; ++i) keys.Change();
    REQUIRE(keys.Search() == before);
    REQUIRE((keys.index(0).pin() == pin));
    keys.index(0).CatchUp();
    REQUIRE((keys.index(0).pin() != pin));
  }
}

}  // namespace
}  // namespace holdfast::search
