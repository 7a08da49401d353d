#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "data/store/collect.h"
#include "data/store/persist.h"
#include "storage/fs/sim_file_system.h"
#include "world.h"

// Last, because of doctest.
#include "stores.h"

namespace holdfast::data {
namespace {

// A job of one entry, whose payload is overwritten when its last holder lets go of it.
PersistJob VanishingEntry(uint64_t index, std::string payload, int* alive) {
  const auto scribble = [alive](std::string* bytes) {
    for (volatile char& byte : *bytes) byte = '\xee';
    delete bytes;
    --*alive;
  };
  ++*alive;
  PersistJob job;
  job.bytes = job.load = payload.size();
  job.payloads.push_back(
      std::shared_ptr<const std::string>(new std::string(std::move(payload)), scribble));
  job.positions = {{index, 1}};
  job.applied_index = index;
  job.applied_term = 1;
  return job;
}

std::string PayloadOfEffect(const Effect& effect) {
  std::string payload;
  AppendPayloadHeader(&payload);
  AppendEffect(&payload, effect);
  return payload;
}

TEST_CASE("P30 folded entries, written as tables or not, leave the state of their last one") {
  int folds = 0;
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    World world(seed);
    world.flush_chance = seed % 4 * 4;
    Rng* rng = world.rng();
    storage::SimFileSystem fs;
    const auto store = storage::OpenLevelStore(&fs, "/s", {}).value();
    int alive = 0;
    PersistJob pending;
    std::vector<State> states = {world.state()};  // after each entry
    uint64_t stored = 0;
    for (uint64_t index = 1; index <= 150; ++index) {
      std::string payload;
      AppendPayloadHeader(&payload);
      for (uint64_t n = rng->Below(20); n > 0; --n) AppendEffect(&payload, world.Next());
      AppendJob(&pending, VanishingEntry(index, std::move(payload), &alive));
      states.push_back(world.state());
      if (rng->Chance(1, 2)) {
        pending.batch_bytes = rng->Chance(1, 4) ? 3000 : kMaxBatchBytes;
        REQUIRE(FoldEntries(store.get(), &pending).ok());
        REQUIRE(ReadApplied(store.get()).value().index == stored);
        ++folds;
      }
      if (rng->Chance(1, 4)) {
        DeadRecordCollector dead(0, kSlots - 1, ReadDatabases(store.get()).value());
        REQUIRE(dead.Step(store.get(), 1000).ok());
        REQUIRE(GarbageCollector().Step(store.get(), 1000).ok());
      }
      if (!rng->Chance(1, 10)) continue;
      const uint64_t least = std::max(stored + 1, pending.folded.last_index);
      stored = least + rng->Below(index - least + 1);
      PersistJob job = TakeUpTo(&pending, {stored, 1});
      job.piece_bytes = seed % 3 == 0 ? 100 : 0;
      job.may_use_format_6 = (seed + index / 40) % 4 != 0;
      job.table_bytes = rng->Below(2);
      job.batch_bytes = rng->Chance(1, 4) ? 3000 : kMaxBatchBytes;
      REQUIRE(PersistEntries(store.get(), job, /*sync=*/true, nullptr).ok());
      DatabaseMap map;
      REQUIRE(Reload(store.get(), &map) == states[stored]);
      size_t left_bytes = 0;
      for (const SharedBytes& left : pending.payloads) left_bytes += left->size();
      REQUIRE((pending.bytes == left_bytes && pending.load == left_bytes));
    }
  }
  CHECK(folds > 500);
}

TEST_CASE("what is folded grows with the keys, and holds only payloads with large records") {
  WatchedStore store;
  int alive = 0;
  PersistJob job;
  const auto fold = [&](std::string_view key, size_t size) {
    const uint64_t index = job.applied_index + 1;
    const std::string value(size, static_cast<char>('a' + index % 26));
    AppendJob(&job, VanishingEntry(index, PayloadOfEffect(PutOf(key, value, index)), &alive));
    REQUIRE(FoldEntries(&store, &job).ok());
  };
  for (size_t i = 0; i < 1000; ++i) fold("hot", 100 + i % 2 * 100);
  CHECK((alive == 0 && job.folded.batch_bytes < 1000 && job.folded.payload_bytes > 150'000));
  fold("large", 10'000);
  CHECK((alive == 1 && job.payloads.empty()));
  job.batch_bytes = job.folded.batch_bytes;
  fold("beyond the limit", 1);
  CHECK((job.payloads.size() == 1 && job.folded.last_index == 1001 && store.writes == 0));

  REQUIRE(PersistEntries(&store, job, /*sync=*/true, nullptr).ok());
  CHECK(alive == 1);
  std::string values;
  for (const auto& [key, record] : ReadAll(&store)) values += record;
  CHECK(values.find(std::string(200, 'a' + 1000 % 26)) != std::string::npos);
  CHECK(values.find(std::string(10'000, 'a' + 1001 % 26)) != std::string::npos);
}

}  // namespace
}  // namespace holdfast::data
