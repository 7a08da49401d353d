// Keyspaces as texts, by which states are compared; see node.h.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "data/objects/list_object.h"
#include "data/receipt_blocks.h"
#include "node.h"

namespace holdfast::sim {

std::unique_ptr<data::Keyspace> EmptyKeyspace(SlotRange slots, const Clock* clock,
                                              size_t resident_bytes) {
  data::Keyspace::Options options;
  options.resident_bytes = resident_bytes;
  options.first_slot = slots.first;
  options.last_slot = slots.last;
  options.hash_seed = kHashSeed;
  options.clock = clock;
  return std::make_unique<data::Keyspace>(std::move(options));
}

namespace {

using ColdReader = std::function<std::string(const data::Database&, const data::Object&)>;

// Elements are in the order of their names: that of a collection depends on its history.
std::string DumpCollection(const data::Collection& collection) {
  std::vector<std::string> elements;
  collection.ForEach([&elements](std::string_view element, std::string_view value) {
    elements.push_back(std::string(element) + " " + std::string(value));
  });
  std::sort(elements.begin(), elements.end());
  std::string dump = collection.Head();
  for (const std::string& element : elements) dump += " " + element;
  return dump;
}

std::string NoColdReader(const data::Database&, const data::Object&) {
  CHECK_MSG(false, "a value is not in memory");
  return {};
}

std::string DumpKeyWith(uint32_t db, const data::Database& database, data::Object* object,
                        const ColdReader& read_cold) {
  std::string dump = std::to_string(db) + " " + std::string(object->key()) + " ";
  data::AppendMeta(&dump, data::Keyspace::MetaOf(database, object));
  if (object->cold() || data::MiddleOf(*object) != nullptr) {
    dump += read_cold(database, *object);
  } else if (object->collection() != nullptr) {
    dump += DumpCollection(*object->collection());
  } else {
    dump += object->value();
  }
  return dump + '\n';
}

std::string DumpWith(const data::Keyspace& keyspace, const ColdReader& read_cold) {
  std::vector<std::string> keys;
  ForEachKey(keyspace, [&](uint32_t db, const data::Database& database, data::Object* object) {
    keys.push_back(DumpKeyWith(db, database, object, read_cold));
  });
  // Among keys with the same cursor, the order of a scan depends on the table's history.
  std::ranges::sort(keys);
  std::string dump;
  for (const std::string& key : keys) dump += key;
  return dump;
}

// Whether the receipt may end during a run. Copies differ in which ended ones they still have
// (data/receipt_blocks.h), so Pipelines checks these by their effect.
bool IsBrief(const data::Database& receipts, data::Object* receipt) {
  const data::Meta meta = data::Keyspace::MetaOf(receipts, receipt);
  return meta.expire_at_ms - data::ReceiptMadeMs(meta, 0) < engine::kKeepOnceMs / 2;
}

}  // namespace

void ForEachKey(const data::Keyspace& keyspace, KeyVisitor visit) {
  for (uint32_t db = 0; db <= data::kLogicalDatabases; ++db) {
    const data::Database* database =
        db < data::kLogicalDatabases ? keyspace.Logical(db) : keyspace.receipts();
    if (database->in_memory) continue;  // no log has its keys
    uint64_t cursor = 0;
    do {
      cursor = database->table.Scan(cursor, 1000, [&](data::Object* object) {
        if (db < data::kLogicalDatabases || !IsBrief(*database, object))
          visit(db, *database, object);
      });
    } while (cursor != 0);
  }
}

std::string DumpKey(uint32_t db, const data::Database& database, data::Object* object) {
  return DumpKeyWith(db, database, object, NoColdReader);
}

std::string Dump(const data::Keyspace& keyspace) { return DumpWith(keyspace, NoColdReader); }

std::optional<std::string> Node::DumpOf(uint32_t number) const {
  const Slot& slot = slots_[number];
  const data::Keyspace& keyspace = slot.partition->keyspace();
  if (!keyspace.has_cold()) return Dump(keyspace);
  if (slot.store == nullptr || !slot.jobs.empty()) return std::nullopt;
  bool read = true;
  std::string dump = DumpWith(keyspace, [&](const data::Database& database,
                                            const data::Object& object) {
    std::string key;
    data::AppendMetaKey(&key, KeySlot(object.key()), database.physical, object.key());
    std::vector<data::StoredRecord> records;
    read &=
        data::ReadRecords(slot.store.get(), {key}, keyspace.collection_options(), &records).ok();
    if (!read || !records[0].value.has_value()) return std::string("none");
    if (records[0].collection != nullptr) return DumpCollection(*records[0].collection);
    data::Meta meta;
    std::string_view value;
    if (!data::ParseMeta(*records[0].value, &meta, &value).ok()) return std::string("none");
    return std::string(value);
  });
  // The disk failed: the node will notice.
  if (!read) return std::nullopt;
  return dump;
}

}  // namespace holdfast::sim
