// Large strings in the store.
#include "data/store/value_pieces.h"

#include <memory>
#include <string>
#include <vector>

#include "data/store/collect.h"
#include "data/store/persist.h"
#include "storage/store/mem_store.h"
#include "world.h"

// Last, because of doctest.
#include "stores.h"

namespace holdfast::data {
namespace {

constexpr size_t kPiece = 10;

std::string Long(char c, size_t size = 95) { return std::string(size, c) + "end"; }

// Writes the effects with small pieces; the store's batches.
int Persist(WatchedStore* store, uint64_t index, const std::vector<Effect>& effects,
            PersistStats* stats = nullptr) {
  PersistJob job = JobOf(index, effects);
  job.piece_bytes = kPiece;
  const int before = store->writes;
  REQUIRE(PersistEntries(store, job, true, stats).ok());
  return store->writes - before;
}

size_t Count(storage::Store* store, char kind) {
  size_t count = 0;
  for (const auto& item : ReadAll(store)) count += item.first[0] == kind ? 1 : 0;
  return count;
}

void Collect(storage::Store* store) {
  GarbageCollector garbage;
  while (!garbage.Step(store, 3).value()) {
  }
}

std::string ValueOf(storage::Store* store, const std::string& key) {
  DatabaseMap map;
  const State state = Reload(store, &map);
  std::vector<StoredRecord> records;
  REQUIRE(ReadRecords(store, {RecordKey(key)}, {}, &records).ok());
  Meta meta;
  std::string_view value;
  REQUIRE(ParseMeta(*records[0].value, &meta, &value).ok());
  CHECK(state.at({0, key}).value == value);
  return std::string(value);
}

TEST_CASE("a large string is stored in pieces, and what replaces it leaves none") {
  WatchedStore store;
  Persist(&store, 1, {PutOf("k", Long('a'), 5), PutOf("small", "value", 6)});
  CHECK(Count(&store, 'e') == 10);
  CHECK(Count(&store, 'l') == 1);
  CHECK(Count(&store, 'g') == 0);
  CHECK(ValueOf(&store, "k") == Long('a'));
  CHECK(ValueOf(&store, "small") == "value");

  PersistStats stats;
  Persist(&store, 2, {PutOf("k", Long('b', 45), 7)}, &stats);
  CHECK(stats.removed == 1);
  CHECK(ValueOf(&store, "k") == Long('b', 45));
  CHECK(Count(&store, 'g') == 1);
  Collect(&store);
  CHECK(Count(&store, 'e') == 5);
  CHECK(ValueOf(&store, "k") == Long('b', 45));

  SUBCASE("a small one") { Persist(&store, 3, {PutOf("k", "x", 8)}); }
  SUBCASE("a deletion") { Persist(&store, 3, {DeleteOf("k", 8)}); }
  Collect(&store);
  CHECK(Count(&store, 'e') == 0);
  CHECK(Count(&store, 'l') == 0);
  CHECK(Count(&store, 'g') == 0);
}

TEST_CASE("a new expiry time of a large string costs one small record") {
  WatchedStore store;
  Persist(&store, 1, {PutOf("k", Long('a'), 5)});
  PersistStats stats;
  CHECK(Persist(&store, 2, {MetaEffectOf("k", 4711)}, &stats) == 1);
  CHECK(stats.bytes_written < 50);
  CHECK(stats.removed == 0);
  CHECK(ValueOf(&store, "k") == Long('a'));
  DatabaseMap map;
  CHECK(Reload(&store, &map).at({0, "k"}).meta.expire_at_ms == 4711);
}

TEST_CASE("a small change of a large string writes the pieces that it touches") {
  WatchedStore store;
  Persist(&store, 1, {PutOf("k", Long('a'), 5)});
  std::string expected = Long('a');
  PersistStats stats;
  SUBCASE("in the middle") {
    CHECK(Persist(&store, 2, {PatchOf("k", "xyz", 39, 98)}, &stats) == 1);
    expected.replace(39, 3, "xyz");
  }
  SUBCASE("at the end") {
    CHECK(Persist(&store, 2, {PatchOf("k", "more", 98, 102)}, &stats) == 1);
    expected += "more";
  }
  SUBCASE("behind the end") {
    CHECK(Persist(&store, 2, {PatchOf("k", "x", 109, 110)}, &stats) == 1);
    expected += std::string(11, '\0') + "x";
  }
  CHECK(stats.removed == 0);
  CHECK(stats.bytes_written < 100);
  CHECK(ValueOf(&store, "k") == expected);
  // What replaces the value still finds all of its pieces.
  Persist(&store, 3, {PutOf("k", "small", 50)});
  Collect(&store);
  CHECK(Count(&store, 'e') == 0);
}

TEST_CASE("an empty string can grow, however small pieces are") {
  WatchedStore store;
  PersistJob job = data::JobOf(1, {PutOf("k", "", 5)});
  job.piece_bytes = 2;  // the meta alone is longer than kMaxWholePieces of them
  REQUIRE(PersistEntries(&store, job, true, nullptr).ok());
  CHECK(Count(&store, 'l') == 0);
  Persist(&store, 2, {PatchOf("k", "more", 0, 4)});
  CHECK(ValueOf(&store, "k") == "more");
}

TEST_CASE("changes of a large string, however they come, leave the same value") {
  Rng rng(4);
  WatchedStore store;
  std::string expected = Long('a', 300);
  uint64_t revision = 100;
  Persist(&store, 1, {PutOf("k", expected, revision)});
  for (uint64_t job = 2; job < 400; ++job) {
    std::vector<Effect> effects;
    std::vector<std::string> texts(1 + rng.Below(4));
    for (std::string& text : texts) {
      text.assign(1 + rng.Below(rng.Chance(1, 10) ? 200 : 25), static_cast<char>('a' + job % 26));
      // Now and then the rest goes, which writes all of it anew.
      const bool cuts = rng.Chance(1, 20);
      const size_t offset = rng.Below(expected.size() + (cuts ? 1 : 15));
      const size_t end = offset + text.size();
      expected.resize(cuts ? end : std::max(expected.size(), end));
      expected.replace(offset, text.size(), text);
      effects.push_back(PatchOf("k", text, offset, expected.size()));
      effects.back().meta.revision = ++revision;
    }
    if (rng.Chance(1, 20)) {
      expected = Long('n', 100 + rng.Below(300));
      effects.push_back(PutOf("k", expected, ++revision));
    }
    Persist(&store, job, effects);
    REQUIRE(ValueOf(&store, "k") == expected);
  }
}

TEST_CASE("pieces that no key has got are collected after a crash") {
  WatchedStore store;
  Persist(&store, 1, {PutOf("k", "small", 5)});
  // Everything but the last batch, which has the key, is written.
  REQUIRE(WritePieces(&store, KeySlot("k"), 0, 6, Long('a'), kPiece).ok());
  CHECK(ValueOf(&store, "k") == "small");
  SUBCASE("the entry is replayed") {
    Persist(&store, 2, {PutOf("k", Long('a'), 6)});
    Collect(&store);
    CHECK(ValueOf(&store, "k") == Long('a'));
  }
  SUBCASE("it is replayed together with what replaced the value") {
    Persist(&store, 2, {PutOf("k", Long('a'), 6), PutOf("k", "last", 7)});
    Collect(&store);
    CHECK(ValueOf(&store, "k") == "last");
    CHECK(Count(&store, 'e') == 0);
  }
  CHECK(Count(&store, 'g') == 0);
}

TEST_CASE("missing, foreign and superfluous pieces are found") {
  const std::string prefix = [] {
    std::string key;
    AppendElementPrefix(&key, KeySlot("k"), 0, 5);
    return key;
  }();
  const auto damaged = [&prefix](uint32_t piece, const char* value) {
    WatchedStore store;
    Persist(&store, 1, {PutOf("k", Long('a'), 5)});
    std::string key;
    AppendPieceKey(&key, KeySlot("k"), 0, 5, piece);
    REQUIRE(key.starts_with(prefix));
    storage::StoreBatch batch;
    value == nullptr ? batch.Delete(key) : batch.Put(key, value);
    REQUIRE(store.Write(batch, false).ok());
    ManualClock clock(1);
    Keyspace::Options options;
    options.clock = &clock;
    Keyspace keyspace(options);
    const Code loaded = LoadKeyspace(&store, &keyspace, nullptr).code();
    std::vector<StoredRecord> records;
    REQUIRE(ReadRecords(&store, {RecordKey("k")}, {}, &records).ok());
    CHECK(records[0].status.code() == loaded);
    return loaded;
  };
  CHECK(damaged(0, "aaaaaaaaaa") == Code::kOk);
  CHECK(damaged(0, nullptr) == Code::kCorruption);
  CHECK(damaged(4, nullptr) == Code::kCorruption);
  CHECK(damaged(9, nullptr) == Code::kCorruption);
  CHECK(damaged(9, "x") == Code::kCorruption);
  CHECK(damaged(9, "much too long") == Code::kCorruption);
  CHECK(damaged(10, "x") == Code::kCorruption);
}

TEST_CASE("the records of large strings") {
  Meta meta;
  meta.version = 3;
  meta.created = 10;
  meta.revision = 20;
  meta.expire_at_ms = 99;
  std::string record;
  AppendMetaInPieces(&record, meta, {1'000'000, 15});
  Meta back;
  std::string_view value;
  std::optional<ValuePieces> pieces;
  REQUIRE(ParseStoredMeta(record, &back, &value, &pieces).ok());
  CHECK(pieces == ValuePieces{1'000'000, 15});
  CHECK(value.empty());
  CHECK(back.revision == 20);
  CHECK(back.expire_at_ms == 99);
  for (size_t n = 0; n < record.size(); ++n) {
    CHECK_FALSE(ParseStoredMeta(record.substr(0, n), &back, &value, &pieces).ok());
  }
  CHECK_FALSE(ParseStoredMeta(record + "x", &back, &value, &pieces).ok());
  // Neither in entries nor for earlier releases.
  CHECK(ParseMeta(record, &back, &value).code() == Code::kUnsupported);
  uint64_t generation;
  CHECK(DecodeLarge(EncodeLarge(77), &generation));
  CHECK(generation == 77);
  CHECK_FALSE(DecodeLarge(EncodeLarge(77) + "x", &generation));
  CHECK_FALSE(DecodeLarge("", &generation));
}

}  // namespace
}  // namespace holdfast::data
