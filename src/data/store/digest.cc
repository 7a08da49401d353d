#include "data/store/digest.h"

#include <xxhash.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "data/objects/collection.h"

namespace holdfast::data {

DigestReader::DigestReader(std::shared_ptr<storage::Store> store)
    : store_(std::move(store)),
      keys_(store_->NewIterator()),
      others_(store_->NewIterator()),
      element_records_(store_->NewIterator()),
      elements_(element_records_.get()),
      digest_(kSlots / kDigestSlots) {}

Status DigestReader::Advance(auto* records, Pace pace) {
  constexpr uint64_t kPortionBytes = 256 << 10;
  unpaced_bytes_ += records->key().size() + records->value().size();
  records->Next();
  return unpaced_bytes_ < kPortionBytes ? Status::Ok() : pace(std::exchange(unpaced_bytes_, 0));
}

Status DigestReader::AddRecords(auto* records, std::string_view prefix, Pace pace) {
  uint64_t& sum = digest_.at(LoadFixed16BE(&prefix[1]) / kDigestSlots);
  while (records->Valid() && records->key().starts_with(prefix)) {
    sum += Hash64(records->key(), Hash64(records->value()));
    RETURN_IF_ERROR(Advance(records, pace));
  }
  return records->status();
}

Result<Digest> DigestReader::Read(Pace pace) {
  // Their elements are read in the order of the store, which saves most seeks.
  constexpr size_t kCollectionsAtOnce = 16'384;
  DatabaseMap map = DatabaseMap::Initial();
  keys_->Seek(kDatabasesRecord);
  if (keys_->Valid() && keys_->key() == kDatabasesRecord) {
    RETURN_IF_ERROR(ParseDatabaseMap(keys_->value(), &map));
  }
  std::string databases;
  AppendDatabaseMap(&databases, map);
  std::ranges::fill(digest_, Hash64(databases));
  uint16_t slot;
  uint32_t database;
  std::string_view name;
  for (keys_->Seek("m"); keys_->Valid() && ParseMetaKey(keys_->key(), &slot, &database, &name);) {
    if (map.IsLive(database) && database != kReceiptsDatabase) {
      RETURN_IF_ERROR(AddKey(slot, database, pace));
    }
    if (prefixes_.size() >= kCollectionsAtOnce) RETURN_IF_ERROR(AddElements(pace));
    RETURN_IF_ERROR(Advance(keys_.get(), pace));
  }
  RETURN_IF_ERROR(keys_->status());
  RETURN_IF_ERROR(AddElements(pace));
  return std::move(digest_);
}

Status DigestReader::AddKey(uint16_t slot, uint32_t database, Pace pace) {
  Meta meta;
  std::string_view value;
  std::optional<ValuePieces> pieces;
  RETURN_IF_ERROR(ParseStoredMeta(keys_->value(), &meta, &value, &pieces));
  Result<uint64_t> hash = Hash64(value);
  if (pieces.has_value()) {
    std::string prefix;
    AppendElementPrefix(&prefix, slot, database, pieces->generation);
    hash = HashPieces(prefix, pace);
    RETURN_IF_ERROR(hash.status());
  }
  char head[kMostMetaBytes];
  digest_.at(slot / kDigestSlots) +=
      Hash64(keys_->key(), Hash64(std::string_view(head, PutMeta(head, meta)), hash.value()));
  if (!HasElements(meta.type)) return Status::Ok();
  if (SomeExpire(meta.type, value)) {
    AppendExpiryPrefix(&prefixes_.emplace_back(), slot, database, meta.created);
  }
  std::string prefix;
  AppendElementPrefix(&prefix, slot, database, meta.created);
  const ElementForms forms = FormsOf(keys_->value());
  if (forms.has_records()) {
    prefixes_.push_back(std::move(prefix));
    return Status::Ok();
  }
  ElementWalk elements(keys_.get(), prefix, forms);
  elements.Seek();
  return AddRecords(&elements, prefix, pace);
}

Status DigestReader::AddElements(Pace pace) {
  std::ranges::sort(prefixes_);
  for (const std::string& prefix : prefixes_) {
    const auto is_there = [&prefix](const auto& records) {
      return records.Valid() && records.key().starts_with(prefix);
    };
    if (prefix.starts_with(kElementRecords)) {
      if (!is_there(elements_)) elements_.Seek(prefix.substr(kElementRecords.size()));
      RETURN_IF_ERROR(AddRecords(&elements_, prefix, pace));
    } else {
      if (!is_there(*others_)) others_->Seek(prefix);
      RETURN_IF_ERROR(AddRecords(others_.get(), prefix, pace));
    }
  }
  prefixes_.clear();
  return Status::Ok();
}

// As Hash64 of the whole value.
Result<uint64_t> DigestReader::HashPieces(const std::string& prefix, Pace pace) {
  const std::unique_ptr<XXH3_state_t, decltype(&XXH3_freeState)> state(XXH3_createState(),
                                                                       XXH3_freeState);
  CHECK(XXH3_64bits_reset(state.get()) == XXH_OK);
  for (others_->Seek(prefix); others_->Valid() && others_->key().starts_with(prefix);) {
    const std::string_view piece = others_->value();
    CHECK(XXH3_64bits_update(state.get(), piece.data(), piece.size()) == XXH_OK);
    RETURN_IF_ERROR(Advance(others_.get(), pace));
  }
  RETURN_IF_ERROR(others_->status());
  return uint64_t{XXH3_64bits_digest(state.get())};
}

}  // namespace holdfast::data
