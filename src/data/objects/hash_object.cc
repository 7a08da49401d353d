#include "data/objects/hash_object.h"

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/tight.h"

namespace holdfast::data {

HashObject::HashObject(const CollectionOptions& options) : options_(options) {}

std::string_view HashObject::encoding() const {
  if (table_ != nullptr) return "hashtable";
  return expiries_ != nullptr ? "listpackex" : "listpack";
}

size_t HashObject::MemoryBytes() const {
  size_t bytes = sizeof *this;
  if (small_.capacity() > std::string().capacity()) bytes += small_.capacity() + 1;
  if (table_ != nullptr) bytes += sizeof *table_ + table_->MemoryBytes();
  if (expiries_ != nullptr) bytes += expiries_->MemoryBytes();
  return bytes;
}

HashObject::PackedField HashObject::At(size_t begin) const {
  PackedField place;
  place.begin = begin;
  ByteReader in(std::string_view(small_).substr(begin));
  CHECK(in.ReadLengthPrefixed(&place.field) && in.ReadLengthPrefixed(&place.value));
  place.end = static_cast<size_t>(place.value.data() + place.value.size() - small_.data());
  return place;
}

bool HashObject::FindSmall(std::string_view field, PackedField* place) const {
  for (ByteReader in(small_); !in.empty();) {
    const size_t begin = small_.size() - in.rest().size();
    std::string_view name;
    std::string_view value;
    CHECK(in.ReadLengthPrefixed(&name) && in.ReadLengthPrefixed(&value));
    // Names often begin alike, and most are told apart without a call.
    if (name.size() != field.size() || (!name.empty() && name.back() != field.back())) continue;
    if (name != field) continue;
    *place = At(begin);
    return true;
  }
  return false;
}

std::optional<std::string_view> HashObject::Find(std::string_view field) const {
  if (table_ != nullptr) {
    const Element* element = table_->Find(field);
    if (element == nullptr) return std::nullopt;
    return element->value();
  }
  PackedField place;
  if (!FindSmall(field, &place)) return std::nullopt;
  return place.value;
}

bool HashObject::FitsSmall(std::string_view field, std::string_view value, bool is_new) const {
  const EncodingLimits& limits = options_.Limits();
  const uint64_t bytes = limits.hash_bytes.load(std::memory_order_relaxed);
  return count_ + (is_new ? 1 : 0) <= limits.hash_entries.load(std::memory_order_relaxed) &&
         field.size() <= bytes && value.size() <= bytes;
}

void HashObject::Put(std::string_view field, std::string_view value) {
  if (table_ == nullptr) {
    PutSmall(field, value);
  } else {
    table_->Put(field, value);
  }
}

void HashObject::PutSmall(std::string_view field, std::string_view value) {
  PackedField place;
  const bool found = FindSmall(field, &place);
  if (!FitsSmall(field, value, !found)) {
    BecomeLarge();
    table_->Put(field, value);
    return;
  }
  std::string entry;
  AppendLengthPrefixed(&entry, field);
  AppendLengthPrefixed(&entry, value);
  if (found) {
    ReplaceTight(&small_, place.begin, place.end - place.begin, entry);
  } else {
    ReplaceTight(&small_, small_.size(), 0, entry);
    ++count_;
  }
}

void HashObject::BecomeLarge() {
  table_ = std::make_unique<ElementTable>(options_.hash_seed);
  for (size_t i = 0; i < small_.size();) {
    const PackedField place = At(i);
    table_->Put(place.field, place.value);
    i = place.end;
  }
  small_ = std::string();
  count_ = 0;
}

bool HashObject::Delete(std::string_view field) {
  if (table_ != nullptr) return table_->Delete(field);
  PackedField place;
  if (!FindSmall(field, &place)) return false;
  ReplaceTight(&small_, place.begin, place.end - place.begin, "");
  --count_;
  return true;
}

void HashObject::ForEach(
    const std::function<void(std::string_view field, std::string_view value)>& visit) const {
  // SIZE_MAX: all in one go.
  Scan(0, SIZE_MAX, visit);
}

uint64_t HashObject::Scan(
    uint64_t cursor, size_t count,
    const std::function<void(std::string_view field, std::string_view value)>& visit) const {
  if (table_ != nullptr) {
    return table_->Scan(
        cursor, count, [&visit](const Element& element) { visit(element.key(), element.value()); });
  }
  for (size_t i = 0; i < small_.size();) {
    const PackedField place = At(i);
    visit(place.field, place.value);
    i = place.end;
  }
  return 0;
}

std::pair<std::string_view, std::string_view> HashObject::Random(Rng* rng) const {
  CHECK(size() > 0);
  if (table_ != nullptr) {
    const Element& element = table_->Random(rng);
    return {element.key(), element.value()};
  }
  PackedField place = At(0);
  for (uint64_t left = rng->Below(count_); left > 0; --left) place = At(place.end);
  return {place.field, place.value};
}

}  // namespace holdfast::data
