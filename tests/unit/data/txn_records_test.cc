#include "data/txn_records.h"

#include <memory>

#include "base/bytes.h"
#include "data/store/persist.h"
#include "storage/store/mem_store.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

// An empty value deletes it.
Effect OwnEffect(const std::string& name, const std::string& value, uint64_t revision) {
  Effect effect;
  effect.kind = value.empty() ? EffectKind::kDelete : EffectKind::kPut;
  effect.slot = LoadFixed16BE(name.data());
  effect.database = kOwnDatabase;
  effect.key = name;
  effect.meta = {.version = 1, .revision = revision, .created = revision};
  effect.value = value;
  return effect;
}

void WriteOwn(storage::Store* store, const std::string& name, const std::string& value) {
  std::string payload;
  AppendPayloadHeader(&payload);
  AppendEffect(&payload, OwnEffect(name, value, 100));
  PersistJob job;
  job.payloads = {std::make_shared<const std::string>(payload)};
  job.applied_index = job.applied_term = 1;
  REQUIRE(PersistEntries(store, job, /*sync=*/false, nullptr).ok());
}

WriteSet PartThatSets(std::string_view key) {
  Effect effect;
  effect.slot = KeySlot(key);
  effect.key = key;
  effect.meta = {.version = 1, .revision = 50, .created = 50};
  effect.value = "value";
  WriteSet write_set;
  AppendPayloadHeader(&write_set.effects);
  AppendEffect(&write_set.effects, effect);
  return write_set;
}

bool StoreHas(storage::Store* store, uint16_t slot, uint32_t database, std::string_view name) {
  std::string key;
  std::string value;
  AppendMetaKey(&key, slot, database, name);
  return store->Get(key, &value).ok();
}

TEST_CASE("records of distributed transactions have these bytes") {
  using std::string_literals::operator""s;
  CHECK(CommitRecordName(0x0102, {3, 4}) == "\1\2decided\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0\4"s);
  CHECK(DependencyName(0, 5) == "\0\0stands on\0\0\0\5"s);
  CHECK(EncodeCommitRecord({9, {1, 2}}) == "\1\11\2\1\2");
  CHECK(EncodeIntent({1, 9, {7}}, {"e", {{0, "k", 2, 3}}, {}, 5}) ==
        "\1\1\11\1\7\1e\1\0\1k\2\3\0\5"s);
  CHECK(!IsSoundTxnRecord(IntentName(0, {3, 4}), "\1\1\11"));
}

TEST_CASE(
    "a slot is prepared for as long as the record is there, in whichever order they are read") {
  TxnRecords records;
  records.Note(OwnEffect(IntentName(0, {2, 1}), EncodeIntent({0, 10, {7, 8}}, {}), 20));
  // The leader steps down: the later one goes, and the one that it had ended comes back.
  records.Note(OwnEffect(IntentName(0, {1, 1}), EncodeIntent({0, 5, {7}}, {}), 6));
  records.Note(OwnEffect(IntentName(0, {2, 1}), "", 0));
  REQUIRE(records.IntentIn(7) != nullptr);
  CHECK(*records.IntentIn(7) == TxnId(1, 1));
  CHECK(records.IntentIn(8) == nullptr);
}

TEST_CASE("late effects count as stored when the record behind them is") {
  TxnRecords records;
  for (uint64_t i = 1; i <= 200; ++i) {
    records.Note(
        OwnEffect(CommitRecordName(0, {i, 1}), EncodeCommitRecord({i * 100, {}}), i * 100 + 50));
  }
  CHECK(records.StoredUpTo(90) == 90);
  CHECK(records.StoredUpTo(140) == 100);
  CHECK(records.StoredUpTo(150) == 150);
  CHECK(records.StoredUpTo(20'040) <= 20'000);
  records.ForgetStored(20'050);
  CHECK(records.StoredUpTo(20'050) == 20'050);
}

TEST_CASE("at the end of a cluster committed intents are applied, and the others are dropped") {
  storage::MemStoreDisk disk;
  const std::unique_ptr<storage::Store> primary = disk.Open("0").value();
  const std::unique_ptr<storage::Store> other = disk.Open("1").value();
  WriteOwn(primary.get(), CommitRecordName(0, {1, 1}), EncodeCommitRecord({10, {1}}));
  WriteOwn(primary.get(), DependencyName(0, 1), EncodeDependency(77));
  WriteOwn(other.get(), IntentName(1, {1, 1}), EncodeIntent({0, 10, {}}, PartThatSets("yes")));
  WriteOwn(other.get(), IntentName(1, {1, 2}), EncodeIntent({0, 10, {}}, PartThatSets("no")));
  const StoredTxns known = ReadTxns(primary.get()).value();
  CHECK(known.dependencies == std::vector<Dependency>{{1, 77}});
  CHECK(ReadTxns(other.get()).value().prepared.at({1, 2}).keys == std::vector<std::string>{"no"});
  for (int run = 0; run < 2; ++run) {
    REQUIRE(ResolveIntents(primary.get(), known.committed).ok());
    REQUIRE(ResolveIntents(other.get(), known.committed).ok());
    CHECK(StoreHas(other.get(), KeySlot("yes"), 0, "yes"));
    CHECK(!StoreHas(other.get(), KeySlot("no"), 0, "no"));
    CHECK(!StoreHas(other.get(), 1, kOwnDatabase, IntentName(1, {1, 1})));
    CHECK(!StoreHas(other.get(), 1, kOwnDatabase, IntentName(1, {1, 2})));
    CHECK(ReadTxns(primary.get()).value().dependencies.empty());
  }
}

TEST_CASE("a trace tells of a commit, and has only the start of a long name") {
  storage::MemStoreDisk disk;
  const std::unique_ptr<storage::Store> store = disk.Open("0").value();
  const std::string name(1000, 'k');
  WriteOwn(store.get(), TraceName(0, 300, 63),
           EncodeTrace({1, 1}, {300, 7}, 5, PartThatSets(name)));
  const StoredTxns known = ReadTxns(store.get()).value();
  CHECK(known.committed == std::set<TxnId>{{1, 1}});
  CHECK(known.traces.at(0).other == Dependency(300, 7));
  CHECK(known.traces[0].keys == std::vector{name.substr(0, 256)});
  CHECK(known.traces[0].has_more_keys);
}

}  // namespace
}  // namespace holdfast::data
