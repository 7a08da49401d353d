#include "redis/effect_requests.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/hash.h"
#include "data/objects/hash_object.h"
#include "data/store/record.h"
#include "resp/request_parser.h"

#include <doctest/doctest.h>

namespace holdfast::redis {
namespace {

using data::Effect;
using data::EffectKind;
using data::ObjectType;

Effect Of(EffectKind kind, ObjectType type, std::string_view value) {
  Effect effect;
  effect.kind = kind;
  effect.key = "key";
  effect.slot = KeySlot("key");
  effect.value = value;
  effect.meta.type = type;
  effect.meta.version = 2;
  effect.meta.created = 5;
  effect.meta.revision = 9;
  return effect;
}

txn::MergedLog::Piece PieceOf(uint32_t partition, const std::vector<Effect>& effects) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  for (const Effect& effect : effects) data::AppendEffect(&payload, effect);
  return {partition, std::make_shared<const std::string>(std::move(payload))};
}

// "SELECT 0 | SET key value"
std::string Show(EffectRequests* requests, const txn::MergedLog::Step& step) {
  std::string bytes;
  REQUIRE(requests->Append(step, 1000, &bytes).ok());
  std::string text;
  resp::RequestParser parser;
  for (std::string_view rest = bytes; !rest.empty(); rest.remove_prefix(parser.consumed())) {
    REQUIRE(parser.Next(rest, {}) == resp::ParseOutcome::kRequest);
    if (!text.empty()) text += " | ";
    for (const std::string_view word : parser.args()) {
      text += std::string(word.substr(0, 20)) + " ";
    }
    text.pop_back();
  }
  return text;
}

std::string Show(EffectRequests* requests, const std::vector<Effect>& effects) {
  return Show(requests, txn::MergedLog::Step{PieceOf(0, effects)});
}

TEST_CASE("an entry is one request, or one transaction") {
  EffectRequests requests({{0, data::DatabaseMap::Initial()}});
  Effect put = Of(EffectKind::kPut, ObjectType::kString, "value");
  CHECK(Show(&requests, {put}) == "MULTI | SELECT 0 | SET key value | EXEC");
  put.meta.expire_at_ms = 77;
  CHECK(Show(&requests, {put}) == "SET key value PXAT 77");
  Effect patch = Of(EffectKind::kPatch, ObjectType::kString, "xy");
  patch.offset = 3;
  patch.new_size = 5;
  CHECK(Show(&requests, {patch, Of(EffectKind::kDelete, ObjectType::kString, {})}) ==
        "MULTI | SETRANGE key 3 xy | DEL key | EXEC");
  Effect other = put;
  other.database = 3;
  CHECK(Show(&requests, {other}) == "MULTI | SELECT 3 | SET key value PXAT 77 | EXEC");
}

TEST_CASE("what is no client's isn't told") {
  EffectRequests requests({{0, data::DatabaseMap::Initial()}});
  Effect receipt = Of(EffectKind::kPut, ObjectType::kString, "value");
  receipt.database = data::kReceiptsDatabase;
  receipt.key = std::string_view("\1\1 name", 7);
  receipt.slot = static_cast<uint16_t>(data::SlotIn(receipt.database, receipt.key));
  CHECK(Show(&requests, {receipt}).empty());
}

TEST_CASE("databases are exchanged and emptied") {
  EffectRequests requests({{0, data::DatabaseMap::Initial()}});
  data::DatabaseMap map = data::DatabaseMap::Initial();
  std::swap(map.physical[2], map.physical[7]);
  std::string encoded;
  data::AppendDatabaseMap(&encoded, map);
  Effect change;
  change.kind = EffectKind::kDatabases;
  change.value = encoded;
  change.meta.revision = 9;
  CHECK(Show(&requests, {change}) == "SWAPDB 2 7");
  map.physical[2] = map.next++;
  encoded.clear();
  data::AppendDatabaseMap(&encoded, map);
  change.value = encoded;
  CHECK(Show(&requests, {change}) == "MULTI | SELECT 2 | FLUSHDB | EXEC");
}

TEST_CASE("databases of all partitions change at once") {
  const data::DatabaseMap initial = data::DatabaseMap::Initial();
  EffectRequests requests({{0, initial}, {1, initial}});
  // The second partition has nothing in database 0, so its number stays.
  data::DatabaseMap map = initial;
  map.physical[0] = map.next++;
  std::string emptied;
  std::string same;
  data::AppendDatabaseMap(&emptied, map);
  data::AppendDatabaseMap(&same, initial);
  const auto change = [](std::string_view encoded) {
    Effect effect;
    effect.kind = EffectKind::kDatabases;
    effect.value = encoded;
    return effect;
  };
  const auto put = [](std::string_view key, uint32_t database) {
    Effect effect = Of(EffectKind::kPut, ObjectType::kString, "x");
    effect.key = key;
    effect.database = database;
    return effect;
  };
  CHECK(Show(&requests, {PieceOf(0, {put("a", 0), change(emptied), put("c", map.physical[0])}),
                         PieceOf(1, {put("b", 0), change(same), put("d", 0)})}) ==
        "MULTI | SELECT 0 | SET a x | SET b x | FLUSHDB | SET c x | SET d x | EXEC");
  std::string bytes;
  CHECK((requests.Append({PieceOf(1, {change(same)})}, 1000, &bytes).ok() && bytes.empty()));
  CHECK_FALSE(requests.Append({PieceOf(1, {change(emptied)})}, 1000, &bytes).ok());
}

TEST_CASE("a field that expires goes on doing so") {
  EffectRequests requests({{0, data::DatabaseMap::Initial()}});
  data::ElementChanges changes;
  changes.Put("a", "1");
  const std::string plain = data::EncodeElementsHead({3, 0, 0});
  const std::string expiring = data::EncodeElementsHead({3, 1, 500});
  Effect effect = Of(EffectKind::kElements, ObjectType::kHash, plain);
  effect.changes = changes.bytes();
  CHECK(Show(&requests, {effect}) == "MULTI | SELECT 0 | HSET key a 1 | EXEC");
  effect.value = expiring;
  // The script asks for the time first.
  CHECK(Show(&requests, {effect}) == "EVAL local t=redis.pcall( 1 key a 1");
  changes.SetExpiry("a", 500);
  effect.changes = changes.bytes();
  // By a script, since one unknown command would undo the transaction.
  CHECK(Show(&requests, {effect}) ==
        "MULTI | HSET key a 1 | EVAL redis.pcall(ARGV[1], 1 key HPEXPIREAT 500 FIELDS 1 a | EXEC");
}

TEST_CASE("a member that expires is told by a script, and goes with its time") {
  EffectRequests requests({{0, data::DatabaseMap::Initial()}});
  data::ElementChanges changes;
  changes.Put("a", "");
  changes.SetExpiry("a", 500);
  changes.SetExpiry("b", 0);
  changes.SetExpiry("c", 0);
  changes.Delete("c");
  const std::string head = data::EncodeElementsHead({3, 1, 500});
  Effect effect = Of(EffectKind::kElements, ObjectType::kSet, head);
  effect.changes = changes.bytes();
  CHECK(Show(&requests, {effect}) ==
        "MULTI | SELECT 0 | SADD key a | EVAL redis.pcall(ARGV[1], 1 key SPEXPIREAT 500 MEMBERS 1 "
        "a | "
        "EVAL redis.pcall(ARGV[1], 1 key SPERSIST MEMBERS 1 b | SREM key c | EXEC");
}

TEST_CASE("an entry of a partition that the snapshot lacks ends the stream") {
  EffectRequests requests({{2, data::DatabaseMap::Initial()}});
  const txn::MergedLog::Step step{PieceOf(0, {Of(EffectKind::kPut, ObjectType::kString, "v")})};
  std::string bytes;
  CHECK(requests.Append(step, 1000, &bytes).code() == Code::kUnsupported);
  CHECK(bytes.empty());
}

TEST_CASE("items in the middle of a list are found by their index") {
  EffectRequests requests({{0, data::DatabaseMap::Initial()}});
  const auto at = [](int64_t index) {
    return data::ListObject::EncodePosition(index * data::ListObject::kGap);
  };
  data::ElementChanges pushes;
  for (int i = 0; i < 4; ++i) pushes.Put(at(i), std::to_string(i));
  const std::string head = data::EncodeCount(4);
  Effect effect = Of(EffectKind::kElements, ObjectType::kList, head);
  effect.changes = pushes.bytes();
  CHECK(Show(&requests, {effect}) == "MULTI | SELECT 0 | RPUSH key 0 1 2 3 | EXEC");
  data::ElementChanges changes;
  changes.Delete(at(2));
  changes.Delete(at(0));
  changes.Put(at(3), "new");
  effect.changes = changes.bytes();
  CHECK(Show(&requests, {effect}) ==
        "MULTI | LSET key 2 holdfast:8f3c1e5a-77 | LREM key 1 holdfast:8f3c1e5a-77 | LPOP key | "
        "LSET key 1 new | EXEC");
}

}  // namespace
}  // namespace holdfast::redis
