#include "data/receipt_blocks.h"

#include <algorithm>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/hlc.h"
#include "base/rng.h"

// Last, because of doctest.
#include "stores.h"

namespace holdfast::data {
namespace {

constexpr int64_t kBeginMs = kRevisionEpochMs + 1'000'000;

uint64_t RevisionAt(int64_t ms) {
  return static_cast<uint64_t>(ms - kRevisionEpochMs) << kRevisionLogicalBits;
}

Effect ReceiptOf(std::string_view name, std::string_view value, uint64_t revision, int64_t end_ms) {
  Effect effect = PutOf(name, value, revision, kReceiptsDatabase);
  effect.slot = static_cast<uint16_t>(SlotIn(kReceiptsDatabase, name));
  effect.meta.expire_at_ms = end_ms;
  return effect;
}

std::unique_ptr<Keyspace> LoadAll(storage::Store* store) {
  static ManualClock clock(kBeginMs);
  Keyspace::Options options;
  options.clock = &clock;
  options.resident_bytes = 1;  // receipts are in memory nevertheless
  auto keyspace = std::make_unique<Keyspace>(options);
  REQUIRE(LoadKeyspace(store, keyspace.get(), nullptr).ok());
  return keyspace;
}

PersistJob JobOf(std::string payload, uint64_t index) {
  PersistJob job;
  job.payloads.push_back(std::make_shared<const std::string>(std::move(payload)));
  job.applied_index = index;
  job.applied_term = 1;
  return job;
}

size_t CountBlocks(storage::Store* store) {
  size_t blocks = 0;
  for (const auto& [key, value] : ReadAll(store)) blocks += key[0] == 'o' ? 1 : 0;
  return blocks;
}

TEST_CASE("receipts come back from the store, but for those whose time is over") {
  WatchedStore store;
  Rng rng(7);
  std::map<std::string, std::pair<int64_t, std::string>> receipts;
  uint64_t revision = 0;
  for (int64_t now_ms = kBeginMs; now_ms < kBeginMs + 60'000; now_ms += 1000) {
    std::string payload;
    AppendPayloadHeader(&payload);
    for (int i = 0; i < 50; ++i) {
      std::string name(16, 'n');
      name[0] = static_cast<char>(rng.Below(64));
      for (size_t at = 1; at < name.size(); ++at) name[at] = static_cast<char>(rng.Below(256));
      revision = std::max(revision + 1, RevisionAt(now_ms));
      const int64_t end_ms = now_ms + static_cast<int64_t>(1 + rng.Below(30'000));
      const std::string value(rng.Below(100) == 0 ? 100'000 : rng.Below(30), 'v');
      AppendEffect(&payload, ReceiptOf(name, value, revision, end_ms));
      receipts[name] = {end_ms, value};
    }
    // The leader deletes what is over.
    for (auto it = receipts.begin(); it != receipts.end();) {
      if (it->second.first > now_ms) {
        ++it;
        continue;
      }
      Effect gone = ReceiptOf(it->first, "", ++revision, 0);
      gone.kind = EffectKind::kDelete;
      AppendEffect(&payload, gone);
      it = receipts.erase(it);
    }
    REQUIRE(PersistEntries(&store, JobOf(std::move(payload), revision), true, nullptr).ok());
  }
  const std::unique_ptr<Keyspace> loaded = LoadAll(&store);
  CHECK(loaded->receipts()->table.size() == receipts.size());
  for (const auto& [name, receipt] : receipts) {
    const Object* object = loaded->receipts()->table.Find(loaded->HashReceipt(name));
    REQUIRE(object != nullptr);
    CHECK(object->value() == receipt.second);
    CHECK(Keyspace::ExpireAt(*loaded->receipts(), object) == receipt.first);
  }
  CHECK(loaded->Logical(0)->table.size() == 0);
  // Few blocks, and none is left when all are over.
  CHECK(CountBlocks(&store) < 200);
  std::string payload;
  AppendPayloadHeader(&payload);
  Effect gone = ReceiptOf("\1\1 name", "", RevisionAt(kBeginMs + 100'000), 0);
  gone.kind = EffectKind::kDelete;
  AppendEffect(&payload, gone);
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), revision + 1), true, nullptr).ok());
  CHECK(CountBlocks(&store) == 0);
}

TEST_CASE("a clock that is set to another time ends no receipt early") {
  constexpr int64_t kHourMs = 3'600'000;
  WatchedStore store;
  ManualClock clock(kBeginMs);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace keyspace(options);
  // Another node's clock was an hour ahead, and revisions never go back.
  Effect receipt = ReceiptOf("\1\1 name", "value", RevisionAt(kBeginMs + kHourMs), 0);
  DateReceipt(&receipt.meta, keyspace.ReceiptsMs(clock.WallMs()), 600'000);
  std::string payload;
  AppendPayloadHeader(&payload);
  AppendEffect(&payload, receipt);
  REQUIRE(keyspace.ApplyPayload(payload).ok());
  clock.AdvanceMs(1000);
  clock.JumpWallMs(kHourMs);
  CHECK(keyspace.ReceiptsMs(clock.WallMs()) == kBeginMs + 1000);
  clock.JumpWallMs(-2 * kHourMs);
  CHECK(keyspace.ReceiptsMs(clock.WallMs()) == kBeginMs + 1000);
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), 1), true, nullptr).ok());
  const std::unique_ptr<Keyspace> loaded = LoadAll(&store);
  CHECK(loaded->receipts()->table.size() == 1);
  CHECK(loaded->ReceiptsMs(kBeginMs + kHourMs) == kBeginMs);
  // Release 0.2.0 took the revision for the time.
  receipt.meta.version = 1;
  Keyspace upgraded(options);
  upgraded.Apply(receipt, nullptr);
  CHECK(upgraded.ReceiptsMs(kBeginMs) == kBeginMs);
}

TEST_CASE("a clock that was ahead ends no receipt that comes after all others are over") {
  constexpr int64_t kHourMs = 3'600'000;
  WatchedStore store;
  ManualClock clock(kBeginMs + kHourMs);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace keyspace(options);
  uint64_t revision = RevisionAt(clock.WallMs());
  const auto write = [&](const Effect& effect) {
    std::string payload;
    AppendPayloadHeader(&payload);
    AppendEffect(&payload, effect);
    REQUIRE(keyspace.ApplyPayload(payload).ok());
    REQUIRE(PersistEntries(&store, JobOf(std::move(payload), revision), true, nullptr).ok());
  };
  const auto make = [&](std::string_view name) {
    Effect receipt = ReceiptOf(name, "value", ++revision, 0);
    DateReceipt(&receipt.meta, keyspace.ReceiptsMs(clock.WallMs()), 600'000);
    write(receipt);
  };
  make("\1\1 old");
  clock.JumpWallMs(-kHourMs);
  clock.AdvanceMs(601'000);
  Effect gone = ReceiptOf("\1\1 old", "", ++revision, 0);  // which doesn't go back
  gone.kind = EffectKind::kDelete;
  write(gone);
  CHECK(keyspace.receipts()->table.size() == 0);
  make("\1\1 new");
  const std::unique_ptr<Keyspace> loaded = LoadAll(&store);
  CHECK(loaded->receipts()->table.Find(loaded->HashReceipt("\1\1 new")) != nullptr);
  // A node that has restarted goes on from there, though revisions have stood still.
  CHECK(loaded->ReceiptsMs(clock.WallMs()) == keyspace.ReceiptsMs(clock.WallMs()));
}

TEST_CASE("the last receipt of the log tells the time, also when that has gone back") {
  WatchedStore store;
  ManualClock clock(kBeginMs);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace keyspace(options);
  std::string payload;
  AppendPayloadHeader(&payload);
  uint64_t revision = RevisionAt(kBeginMs);
  const auto dated = [&revision](std::string_view name, int64_t made_ms, int64_t keep_ms) {
    Effect receipt = ReceiptOf(name, "value", ++revision, 0);
    DateReceipt(&receipt.meta, made_ms, keep_ms);
    return receipt;
  };
  AppendEffect(&payload, dated("\1\1 long", kBeginMs, 600'000));
  AppendEffect(&payload, dated("\1\1 short", kBeginMs + 60'000, 1000));
  // Of a leader whose store had only the first one when it started.
  AppendEffect(&payload, dated("\1\1 last", kBeginMs + 5, 10'000));
  // This node has made one as leader, which was never committed.
  keyspace.Apply(dated("\1\1 lost", kBeginMs + 70'000, 1000), nullptr);
  REQUIRE(keyspace.ApplyPayload(payload).ok());
  CHECK(keyspace.ReceiptsMs(clock.WallMs()) == kBeginMs + 5);
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), 1), true, nullptr).ok());
  const std::unique_ptr<Keyspace> loaded = LoadAll(&store);
  CHECK(loaded->ReceiptsMs(clock.WallMs()) == kBeginMs + 5);
  CHECK(loaded->receipts()->table.Find(loaded->HashReceipt("\1\1 last")) != nullptr);
}

TEST_CASE("a receipt of 0.2.0 tells its time, also when revisions are less ahead than it is kept") {
  constexpr int64_t kDayMs = 86'400'000;
  const Effect receipt =
      ReceiptOf("\1\1 name", "value", RevisionAt(kBeginMs + kDayMs), kBeginMs + 7 * kDayMs);
  CHECK(ReceiptMadeMs(receipt.meta, /*ahead_ms=*/kDayMs) == kBeginMs);
}

TEST_CASE("a receipt tells when it was made, however long it is kept") {
  for (const int64_t keep_ms :
       {int64_t{1}, int64_t{10}, int64_t{12'345}, int64_t{366} * 86'400'000}) {
    Meta meta;
    DateReceipt(&meta, kBeginMs, keep_ms);
    CHECK(ReceiptMadeMs(meta, /*ahead_ms=*/86'400'000) == kBeginMs);
    CHECK(meta.expire_at_ms >= kBeginMs + keep_ms);
    CHECK(meta.expire_at_ms < kBeginMs + keep_ms + 10);
  }
}

TEST_CASE("a clock that says 1970 and is set right ends no receipt") {
  ManualClock clock(1000);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace keyspace(options);
  Effect receipt = ReceiptOf("\1\1 name", "value", 1, 0);
  DateReceipt(&receipt.meta, keyspace.ReceiptsMs(clock.WallMs()), 600'000);
  keyspace.Apply(receipt, nullptr);
  clock.JumpWallMs(kBeginMs);
  CHECK(keyspace.ReceiptsMs(clock.WallMs()) == receipt.meta.expire_at_ms - 600'000);
}

TEST_CASE("blocks go in time also when revisions are ahead of the clock, as behind a recovery") {
  constexpr int64_t kDayMs = 86'400'000;
  WatchedStore store;
  REQUIRE(WriteAhead(&store, kDayMs).ok());
  uint64_t revision = RevisionAt(kBeginMs + kDayMs);
  std::string payload;
  AppendPayloadHeader(&payload);
  for (const int64_t kept_ms : {int64_t{60'000}, kDayMs / 2}) {
    const std::string name = "\1\1 " + std::to_string(kept_ms);
    Effect receipt = ReceiptOf(name, "v", ++revision, 0);
    DateReceipt(&receipt.meta, kBeginMs, kept_ms);
    AppendEffect(&payload, receipt);
  }
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), 1), true, nullptr).ok());
  CHECK(CountBlocks(&store) == 2);
  payload.clear();
  AppendPayloadHeader(&payload);
  Effect gone = ReceiptOf("\1\1 60000", "", RevisionAt(kBeginMs + kDayMs + 61'000), 0);
  gone.kind = EffectKind::kDelete;
  AppendEffect(&payload, gone);
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), 2), true, nullptr).ok());
  CHECK(CountBlocks(&store) == 1);
}

TEST_CASE("a flush of all databases leaves receipts") {
  WatchedStore store;
  std::string payload;
  AppendPayloadHeader(&payload);
  AppendEffect(&payload, ReceiptOf("\1\1 name", "value", RevisionAt(kBeginMs), kBeginMs + 5000));
  DatabaseMap map = DatabaseMap::Initial();
  for (uint32_t& physical : map.physical) physical = map.next++;
  std::string encoded;
  AppendDatabaseMap(&encoded, map);
  Effect flush;
  flush.kind = EffectKind::kDatabases;
  flush.value = encoded;
  flush.meta.revision = RevisionAt(kBeginMs) + 1;
  AppendEffect(&payload, flush);
  ManualClock clock(kBeginMs);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace applied(options);
  REQUIRE(applied.ApplyPayload(payload).ok());
  CHECK(applied.receipts()->table.size() == 1);
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), 1), true, nullptr).ok());
  CHECK(LoadAll(&store)->receipts()->table.size() == 1);
}

TEST_CASE("a damaged block is refused") {
  WatchedStore store;
  std::string payload;
  AppendPayloadHeader(&payload);
  AppendEffect(&payload, ReceiptOf("\1\1 name", "value", RevisionAt(kBeginMs), kBeginMs + 5000));
  REQUIRE(PersistEntries(&store, JobOf(std::move(payload), 1), true, nullptr).ok());
  for (const auto& [key, value] : ReadAll(&store)) {
    if (key[0] != 'o') continue;
    storage::StoreBatch batch;
    batch.Put(key, std::string_view(value).substr(0, value.size() - 1));
    REQUIRE(store.Write(batch, true).ok());
  }
  ManualClock clock(kBeginMs);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace keyspace(options);
  CHECK(LoadKeyspace(&store, &keyspace, nullptr).code() == Code::kCorruption);
}

}  // namespace
}  // namespace holdfast::data
