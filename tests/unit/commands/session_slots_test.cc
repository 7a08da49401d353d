// Keys name their session by its slot, and only a partition that has the slot judges it.
#include "partition/partition.h"
#include "tests/unit/commands/bench.h"

#include <doctest/doctest.h>

namespace holdfast::commands {
namespace {

data::SessionId SessionOfKey(Bench* bench, std::string_view key) {
  const data::Keyspace& keyspace = bench->partition().keyspace();
  const data::Database& database = *keyspace.Logical(0);
  return data::SessionId::Of(
      data::Keyspace::MetaOf(database, database.table.Find(keyspace.Hash(key))));
}

// Makes the key as 0.2.0 has stored it.
void ForgetSlotOfSession(Bench* bench, std::string_view key) {
  data::Keyspace& keyspace = bench->partition().keyspace();
  const data::Database& database = *keyspace.Logical(0);
  const data::HashedKey hashed = keyspace.Hash(key);
  data::Object* const object = database.table.Find(hashed);
  const std::string value(object->value());
  data::Effect effect;
  effect.kind = data::EffectKind::kPut;
  effect.slot = hashed.slot;
  effect.hash = hashed.hash;
  effect.database = keyspace.map().physical[0];
  effect.key = key;
  effect.value = value;
  effect.meta = data::Keyspace::MetaOf(database, object);
  effect.meta.session_slot = data::kUnknownSlot;
  keyspace.Apply(effect, object);
}

TEST_CASE("a key keeps its session's slot, whatever is done to it") {
  Bench bench;
  bench.Do("SESSION OPEN s 9000");
  bench.Do("SET a 1 SESSION s");
  bench.Do("LOCK l me SESSION s");
  bench.Do("APPEND a 2");
  bench.Do("SET a 3 KEEPTTL");
  bench.Do("COPY a b");
  bench.Do("RENAME a c");
  for (const char* key : {"b", "c", "l"}) CHECK(SessionOfKey(&bench, key).slot == KeySlot("s"));
  CHECK(bench.FollowerAgrees());
  bench.Do("SESSION CLOSE s");
  CHECK(bench.Do("DBSIZE") == "0");
}

TEST_CASE("keys without the slot of their session end with it as the others do") {
  Bench bench;
  bench.Do("SESSION OPEN s 9000");
  const std::string token = bench.Do("LOCK old me SESSION s");
  ForgetSlotOfSession(&bench, "old");
  CHECK(SessionOfKey(&bench, "old").slot == data::kUnknownSlot);
  bench.Do("SET new 1 SESSION s");
  CHECK(bench.Do("LOCK old me SESSION s") == token);
  CHECK(bench.Do("PTTL old") == bench.Do("PTTL new"));
  CHECK(bench.Ask({"SESSION", "INFO", "s"}).elements.back().elements.size() == 2);
  bench.Advance(9001);
  CHECK(bench.Do("DBSIZE") == "0");
}

TEST_CASE("a partition says that a session is gone only of slots that it has") {
  const uint16_t slot = KeySlot("s");
  Bench bench(slot, slot + 1);
  bench.Do("SESSION OPEN s 9000");
  bench.Do("SET {s}a 1 SESSION s");
  const data::SessionId session = SessionOfKey(&bench, "{s}a");
  const auto ask = [&](int first, int last) {
    const std::string text = std::to_string(session.created()) + ':' + std::to_string(first) + ':' +
                             std::to_string(last);
    return bench.Ask({"SESSION", "LEASES", "0", text}).elements.at(0).integer;
  };
  CHECK(ask(slot, slot) == 9000);
  CHECK(ask(slot, slot + 1) == 9000);
  CHECK(ask(slot + 1, slot + 1) == -1);
  CHECK(ask(slot + 2, slot + 2) == -2);
  CHECK(ask(slot - 1, slot + 1) == -2);
  // The keyspace began as one range, of which this partition has a part.
  CHECK(bench.partition().sessions().Judges(session));
  CHECK_FALSE(bench.partition().sessions().Judges({session.number}));
}

TEST_CASE("sessions of one revision in different slots are different ones") {
  const auto one = data::SessionId::Of(1, 42, 1);
  CHECK_FALSE(one.Matches(data::SessionId::Of(2, 42, 1)));
  CHECK(one.Matches({42}));
  // As 0.2.0 names a session of the last of four partitions.
  CHECK(data::SessionId::Of(16000, 42, 4).number == (uint64_t{3} << 53 | 42));
}

}  // namespace

}  // namespace holdfast::commands
