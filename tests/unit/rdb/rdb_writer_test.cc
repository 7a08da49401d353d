#include "rdb/rdb_writer.h"

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/hash.h"
#include "data/effect.h"
#include "data/objects/hash_object.h"
#include "rdb/dump_read.h"
#include "rdb/dump_types.h"
#include "rdb/rdb_file.h"
#include "storage/store/mem_store.h"

#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

Effect PutInto(uint32_t database, std::string_view key, ObjectType type, std::string_view value) {
  static uint64_t revision = 0;
  Effect effect;
  effect.slot = KeySlot(key);
  effect.database = database;
  effect.key = key;
  effect.value = value;
  effect.meta.type = type;
  effect.meta.version = 1;
  effect.meta.created = effect.meta.revision = ++revision;
  return effect;
}

// All parts of the file, as RdbReader finds them.
std::map<std::pair<uint32_t, std::string>, std::string> Read(std::string_view file) {
  std::map<std::pair<uint32_t, std::string>, std::string> keys;
  RdbReader reader;
  while (true) {
    size_t used = 0;
    const Result<RdbReader::Part> part = reader.Next(file, &used);
    REQUIRE(part.ok());
    REQUIRE(part.value() != RdbReader::Part::kMore);
    if (part.value() == RdbReader::Part::kKey) {
      DumpedValue value;
      REQUIRE(ReadValue(reader.type(), reader.version(), reader.value(), &value).ok());
      keys[{reader.database(), reader.key()}] =
          value.value + (reader.expire_at_ms() == 0 ? "" : "@") +
          (reader.expire_at_ms() == 0 ? "" : std::to_string(reader.expire_at_ms()));
    }
    file.remove_prefix(used);
    if (part.value() == RdbReader::Part::kEnd) break;
  }
  CHECK(file.empty());
  return keys;
}

std::string WriteAll(RdbWriter* writer, size_t bytes) {
  std::string file;
  while (true) {
    const Result<bool> more = writer->Next(bytes, &file);
    REQUIRE(more.ok());
    if (!more.value()) return file;
  }
}

TEST_CASE("a store becomes a snapshot file that has its live keys") {
  storage::MemStoreDisk disk;
  const std::shared_ptr<storage::Store> store = disk.Open("store").value();
  Effect ends = PutInto(0, "ends", ObjectType::kString, "later");
  ends.meta.expire_at_ms = 5000;
  ElementChanges changes;
  changes.Put("field", "value");
  changes.SetExpiry("field", 9000);
  const std::string head = EncodeElementsHead({1, 1, 9000});
  Effect hash = PutInto(0, "hash", ObjectType::kHash, head);
  hash.kind = EffectKind::kElements;
  hash.changes = changes.bytes();
  ElementChanges members;
  members.Put("member", "");
  members.SetExpiry("member", 9000);
  Effect set = PutInto(0, "set", ObjectType::kSet, head);
  set.kind = EffectKind::kElements;
  set.changes = members.bytes();
  const std::string large(100'000, 'x');
  const std::string sequence = EncodeSequence({12, 2, 100});
  const std::string lock = EncodeLock({700, "ann"});
  std::string payload;
  AppendPayloadHeader(&payload);
  for (const Effect& effect :
       {PutInto(0, "text", ObjectType::kString, "a value"),
        PutInto(3, "text", ObjectType::kString, large),
        PutInto(99, "text", ObjectType::kString, "of a database that was flushed"), ends, hash, set,
        PutInto(0, "numbers", ObjectType::kSequence, sequence),
        PutInto(0, "lock", ObjectType::kLock, lock)}) {
    AppendEffect(&payload, effect);
  }
  PersistJob job;
  job.payloads.push_back(std::make_shared<const std::string>(std::move(payload)));
  job.applied_index = 8;
  job.applied_term = 1;
  REQUIRE(PersistEntries(store.get(), job, true, nullptr).ok());

  RdbWriter::Options options;
  options.about = {{"redis-ver", "7.4.0"}};
  options.now_ms = 1000;
  Result<RdbWriter::Part> part = RdbWriter::Part::See(store);
  REQUIRE(part.ok());
  std::vector<RdbWriter::Part> parts;
  parts.push_back(std::move(part).value());
  RdbWriter writer(std::move(parts), options);
  CHECK(writer.applied(0).index == 8);
  const std::string file = WriteAll(&writer, 10);
  const auto keys = Read(file);
  CHECK(keys.size() == 7);
  CHECK(keys.at({0, "text"}) == "a value");
  CHECK(keys.at({3, "text"}).size() == 100'000);
  CHECK(keys.at({0, "ends"}) == "later@5000");
  CHECK(keys.at({0, "numbers"}) == "10");
  CHECK(keys.at({0, "lock"}) == "ann@1700");
  CHECK(writer.plain_keys() == 2);
  CHECK(writer.requests().find("HPEXPIREAT") != std::string::npos);
  CHECK(writer.requests().find("SPEXPIREAT") != std::string::npos);

  // What is written meanwhile isn't seen, and the same bytes come again.
  job.payloads.clear();
  job.applied_index = 9;
  REQUIRE(PersistEntries(store.get(), job, true, nullptr).ok());
  writer.Rewind(false);
  CHECK(WriteAll(&writer, size_t{1} << 20) == file);
}

}  // namespace
}  // namespace holdfast::data
