#include "rdb/rdb_writer.h"

#include <algorithm>
#include <optional>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "data/objects/element_expiries.h"
#include "data/objects/list_object.h"
#include "data/objects/lock_holders.h"
#include "data/objects/stream_object.h"
#include "rdb/dump.h"
#include "rdb/dump_types.h"
#include "rdb/plain_value.h"
#include "rdb/rdb.h"
#include "rdb/rdb_file.h"
#include "resp/request_writer.h"

namespace holdfast::data {
namespace {

constexpr std::string_view kMagic = "REDIS0009";
constexpr std::string_view kMagicWithElementTimes = "REDIS0012";

void AppendNumber(std::string* out, PartNumber number) {
  out->push_back(static_cast<char>(number));
}

void AppendAbout(std::string* out, std::string_view name, std::string_view value) {
  AppendNumber(out, kAbout);
  AppendRdbString(out, name);
  AppendRdbString(out, value);
}

bool RemembersRequests(const Collection& stream) {
  const StreamRequests* requests = static_cast<const StreamObject&>(stream).requests();
  return requests != nullptr && requests->size() > 0;
}

}  // namespace

// What ReadRecords needs of a store, as it was at one moment. One reader at a time.
class RdbWriter::Part::View final : public storage::Store {
 public:
  explicit View(storage::Store* store) : records_(store->NewIterator()) {}

  Status Get(std::string_view key, std::string* value) override {
    records_->Seek(key);
    RETURN_IF_ERROR(records_->status());
    if (!records_->Valid() || records_->key() != key) return Status::NotFound("no such record");
    value->assign(records_->value());
    return Status::Ok();
  }
  std::unique_ptr<storage::StoreIterator> NewIterator() override {
    return std::make_unique<Borrowed>(records_.get());
  }
  Status Scan(std::string_view, std::string_view,
              absl::FunctionRef<bool(std::string_view, std::string_view)>) override {
    return Refused();
  }
  Status Write(const storage::StoreBatch&, bool) override { return Refused(); }
  Status Sync() override { return Refused(); }
  uint64_t ApproximateBytes(std::string_view, std::string_view) override { return 0; }
  Status CompactRange(std::string_view, std::string_view) override { return Refused(); }
  Status status() const override { return records_->status(); }

 private:
  class Borrowed final : public storage::StoreIterator {
   public:
    explicit Borrowed(storage::StoreIterator* records) : records_(records) {}
    void Seek(std::string_view key) override { records_->Seek(key); }
    void SeekBefore(std::string_view key) override { records_->SeekBefore(key); }
    void Next() override { records_->Next(); }
    bool Valid() const override { return records_->Valid(); }
    std::string_view key() const override { return records_->key(); }
    std::string_view value() const override { return records_->value(); }
    Status status() const override { return records_->status(); }

   private:
    storage::StoreIterator* const records_;
  };
  static Status Refused() { return Status::Unsupported("a view of a store can only be read"); }

  const std::unique_ptr<storage::StoreIterator> records_;
};

RdbWriter::Part::Part() = default;
RdbWriter::Part::Part(Part&& other) noexcept = default;
RdbWriter::Part::~Part() = default;

// Two iterators, one for the keys and one for their elements.
Result<RdbWriter::Part> RdbWriter::Part::See(std::shared_ptr<storage::Store> store) {
  Part part;
  part.store_ = std::move(store);
  part.keys_at_ = part.store_->NewIterator();
  part.view_ = std::make_unique<View>(part.store_.get());
  std::string record;
  RETURN_IF_ERROR(part.view_->Get(kAppliedRecord, &record));
  RETURN_IF_ERROR(DecodeApplied(record, &part.applied_));
  part.databases_ = DatabaseMap::Initial();
  const Status found = part.view_->Get(kDatabasesRecord, &record);
  if (found.code() == Code::kNotFound) return part;
  RETURN_IF_ERROR(found);
  RETURN_IF_ERROR(ParseDatabaseMap(record, &part.databases_));
  return part;
}

RdbWriter::RdbWriter(std::vector<Part> parts, Options options)
    : options_(std::move(options)), parts_(std::move(parts)) {
  CHECK(!parts_.empty());
  Rewind(/*element_times=*/false);
}

void RdbWriter::Rewind(bool element_times) {
  element_times_ = element_times;
  for (const Part& part : parts_) part.keys_at_->Seek("m");
  part_ = 0;
  begun_ = false;
  list_ = {};
  sum_ = keys_ = plain_keys_ = 0;
  db_ = requests_db_ = UINT32_MAX;
  requests_.clear();
}

void RdbWriter::AppendBeginning(std::string* out) const {
  out->append(element_times_ ? kMagicWithElementTimes : kMagic);
  auto about = options_.about;
  if (databases(0).HasIndexes()) {
    // The reader finds centres of its own.
    data::DatabaseMap map = databases(0);
    for (data::IndexDefinitions& definitions : map.indexes) {
      for (data::IndexDefinition& index : definitions) index.centres.clear();
    }
    AppendDatabaseMap(&about.emplace_back(kAboutIndexes, "").second, map);
  }
  for (const auto& [name, value] : about) AppendAbout(out, name, value);
  out->append(options_.libraries);
}

Result<bool> RdbWriter::FindKey() {
  while (!parts_[part_].AtKey()) {
    RETURN_IF_ERROR(parts_[part_].keys_at_->status());
    if (part_ + 1 == parts_.size()) return false;
    ++part_;
  }
  return true;
}

Result<bool> RdbWriter::Next(size_t bytes, std::string* out) {
  const size_t begin = out->size();
  if (!std::exchange(begun_, true)) AppendBeginning(out);
  Result<bool> more = FindKey();
  while (more.ok() && more.value() && out->size() - begin < bytes) {
    RETURN_IF_ERROR(list_.is_open() ? AppendItem(out) : AppendKey(parts_[part_], out));
    if (list_.is_open()) continue;
    parts_[part_].keys_at_->Next();
    more = FindKey();
  }
  RETURN_IF_ERROR(more.status());
  if (!more.value() && losses_ != 0) AppendAbout(out, kAboutLosses, NamesOfLosses(losses_));
  if (!more.value()) AppendNumber(out, kEndOfFile);
  sum_ = Crc64(sum_, std::string_view(*out).substr(begin));
  if (!more.value()) AppendFixed64(out, sum_);
  return more;
}

Status RdbWriter::AppendKey(const Part& part, std::string* out) {
  uint16_t slot;
  uint32_t physical;
  std::string_view name;
  if (!ParseMetaKey(part.keys_at_->key(), &slot, &physical, &name)) {
    return Status::Corruption("a record with a damaged key");
  }
  const auto& all = part.databases_.physical;
  const auto db = std::find(all.begin(), all.end(), physical);
  if (db == all.end()) return Status::Ok();  // of a database that was flushed, or no client's
  Meta meta;
  std::string_view head;
  std::optional<ValuePieces> pieces;
  const std::string_view record = part.keys_at_->value();
  RETURN_IF_ERROR(ParseStoredMeta(record, &meta, &head, &pieces));
  if (meta.type == ObjectType::kList) {
    RETURN_IF_ERROR(CheckHead(meta.type, head));
    list_ = {part.view_->NewIterator(), {}, {slot, meta.created}};
    CHECK(DecodeCount(head, &list_.size));
    std::string prefix;
    AppendElementPrefix(&prefix, slot, physical, meta.created);
    list_.items = std::make_unique<ElementWalk>(list_.records.get(), prefix, FormsOf(record));
    losses_ |= LossesOf(meta);
    AppendHead(static_cast<uint32_t>(db - all.begin()), meta.expire_at_ms, kDumpList, name, out);
    AppendRdbLength(out, list_.size);
    return Status::Ok();
  }
  std::vector<StoredRecord> records;
  RETURN_IF_ERROR(ReadRecords(part.view_.get(), {std::string(part.keys_at_->key())}, {}, &records));
  RETURN_IF_ERROR(records[0].status);
  if (!records[0].value.has_value()) return Status::Corruption("a record has vanished");
  return AppendValue(std::move(records[0]), name, static_cast<uint32_t>(db - all.begin()), out);
}

Status RdbWriter::AppendItem(std::string* out) {
  ElementWalk& items = *list_.items;
  const bool is_first = list_.written++ == 0;
  is_first ? items.Seek() : items.Next();
  int64_t position;
  if (!items.Valid() || !ListObject::DecodePosition(items.name(), &position)) {
    RETURN_IF_ERROR(items.status());
    return Status::Corruption("a list's items are not those that it had");
  }
  if (options_.see_item) options_.see_item(part_, db_, list_.generation, position, is_first);
  AppendRdbString(out, items.value());
  return Status::Ok();
}

void RdbWriter::AppendHead(uint32_t db, int64_t expire_at_ms, uint8_t type, std::string_view name,
                           std::string* out) {
  ++keys_;
  if (std::exchange(db_, db) != db) {
    AppendNumber(out, kSelect);
    AppendRdbLength(out, db);
  }
  if (expire_at_ms > 0) {
    AppendNumber(out, kEndMs);
    AppendFixed64(out, static_cast<uint64_t>(expire_at_ms));
  }
  out->push_back(static_cast<char>(type));
  AppendRdbString(out, name);
}

// Makes requests of the times of a collection's elements.
void RdbWriter::TakeTimes(ObjectType type, std::string_view name, uint32_t db,
                          Collection* collection) {
  if (collection->expiries() == nullptr) return;
  std::vector<std::pair<std::string, int64_t>> ends;
  collection->expiries()->VisitUntil(INT64_MAX, [&ends](std::string_view element, int64_t at_ms) {
    ends.emplace_back(element, at_ms);
    return true;
  });
  const bool is_set = type == ObjectType::kSet;
  for (const auto& [element, at_ms] : ends) {
    if (std::exchange(requests_db_, db) != db) {
      resp::AppendRequest(&requests_, {"SELECT", std::to_string(db)});
    }
    resp::AppendRequest(&requests_,
                        {is_set ? "SPEXPIREAT" : "HPEXPIREAT", name, std::to_string(at_ms),
                         is_set ? "MEMBERS" : "FIELDS", "1", element});
    collection->SetExpiry(element, 0, {});
  }
}

Status RdbWriter::AppendValue(StoredRecord record, std::string_view name, uint32_t db,
                              std::string* out) {
  Meta meta;
  std::string_view value;
  RETURN_IF_ERROR(ParseMeta(*record.value, &meta, &value));
  losses_ |= LossesOf(meta);
  if (!RedisHas(meta.type)) {
    PlainValue plain;
    if (meta.type == ObjectType::kSharedLock) {
      int64_t latest_ms = 0;
      record.collection->ForEach([&](std::string_view element, std::string_view holder) {
        PlainValue one = HolderToPlainValue(element, holder, options_.now_ms);
        const int64_t end_ms = one.expire_at_ms == 0 ? INT64_MAX : one.expire_at_ms;
        if (end_ms < latest_ms) return;
        latest_ms = end_ms;
        plain = std::move(one);
      });
    } else {
      plain = ToPlainValue(meta, value, options_.now_ms);
    }
    ++plain_keys_;
    AppendHead(db, plain.expire_at_ms, kDumpString, name, out);
    AppendRdbString(out, plain.text);
    return Status::Ok();
  }
  if (record.collection == nullptr) {
    AppendHead(db, meta.expire_at_ms, kDumpString, name, out);
    AppendRdbString(out, value);
    return Status::Ok();
  }
  std::unique_ptr<Collection> collection = std::move(record.collection);
  if (meta.type == ObjectType::kStream && RemembersRequests(*collection)) losses_ |= kLosesRequests;
  if (!element_times_) TakeTimes(meta.type, name, db, collection.get());
  Object* object = Object::CreateCollection(name, meta, std::move(collection));
  const std::string body = EncodeDumpBody(*object);
  Object::Free(object);
  AppendHead(db, meta.expire_at_ms, static_cast<uint8_t>(body[0]), name, out);
  out->append(body, 1);
  return Status::Ok();
}

}  // namespace holdfast::data
