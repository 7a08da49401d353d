#include "data/objects/hash_object.h"

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::data {

HashObject::Extended& HashObject::Extend() {
  if (form_.extended() == nullptr)
    form_.Extend(std::make_unique<Extended>(Extended{std::move(form_.packed())}));
  return *form_.extended();
}

std::string_view HashObject::encoding() const {
  if (table() != nullptr) return "hashtable";
  return expiries() != nullptr ? "listpackex" : "listpack";
}

size_t HashObject::MemoryBytes() const {
  size_t bytes = sizeof *this + small().MemoryBytes();
  if (form_.extended() == nullptr) return bytes;
  bytes += sizeof(Extended);
  if (table() != nullptr) bytes += sizeof *table() + table()->MemoryBytes();
  if (expiries() != nullptr) bytes += expiries()->MemoryBytes();
  return bytes;
}

HashObject::PackedField HashObject::At(std::string_view bytes, size_t begin) {
  PackedField place;
  place.begin = begin;
  ByteReader in(bytes.substr(begin));
  CHECK(in.ReadLengthPrefixed(&place.field) && in.ReadLengthPrefixed(&place.value));
  place.end = static_cast<size_t>(place.value.data() + place.value.size() - bytes.data());
  return place;
}

bool HashObject::FindSmall(std::string_view field, PackedField* place) const {
  const std::string_view bytes = small().bytes();
  for (ByteReader in(bytes); !in.empty();) {
    const size_t begin = bytes.size() - in.rest().size();
    std::string_view name;
    std::string_view value;
    CHECK(in.ReadLengthPrefixed(&name) && in.ReadLengthPrefixed(&value));
    if (!IsSameName(name, field)) continue;
    *place = At(bytes, begin);
    return true;
  }
  return false;
}

std::optional<std::string_view> HashObject::Find(std::string_view field) const {
  if (table() != nullptr) {
    const Element* element = table()->Find(field);
    if (element == nullptr) return std::nullopt;
    return element->value();
  }
  PackedField place;
  if (!FindSmall(field, &place)) return std::nullopt;
  return place.value;
}

void HashObject::Put(std::string_view field, std::string_view value,
                     const CollectionOptions& options) {
  if (table() == nullptr) {
    if (PutSmall(field, value, options.Limits())) return;
    BecomeLarge(options.hash_seed);
  }
  table()->Put(field, value);
}

void HashObject::SetExpiry(std::string_view field, int64_t at_ms,
                           const CollectionOptions& options) {
  if (at_ms == 0 && expiries() == nullptr) return;
  SetExpiryIn(&Extend().expiries, options.hash_seed, field, at_ms);
}

bool HashObject::PutSmall(std::string_view field, std::string_view value,
                          const EncodingLimits& limits) {
  PackedField place;
  const bool found = FindSmall(field, &place);
  if (small().count() + (found ? 0 : 1) > limits.hash_entries.load(std::memory_order_relaxed) ||
      std::max(field.size(), value.size()) > limits.hash_bytes.load(std::memory_order_relaxed)) {
    return false;
  }
  if (!found) place.begin = place.end = small().bytes().size();
  std::string entry;
  AppendLengthPrefixed(&entry, field);
  AppendLengthPrefixed(&entry, value);
  small().Replace(place.begin, place.end, entry);
  return true;
}

void HashObject::BecomeLarge(uint64_t hash_seed) {
  auto large = std::make_unique<ElementTable>(hash_seed);
  ForEach([&large](std::string_view field, std::string_view value) { large->Put(field, value); });
  const PackedEntries freed = std::move(small());
  Extend().table = std::move(large);
}

bool HashObject::Delete(std::string_view field) {
  if (table() != nullptr) return table()->Delete(field);
  PackedField place;
  if (!FindSmall(field, &place)) return false;
  small().Replace(place.begin, place.end, {});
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
  if (table() != nullptr) {
    return table()->Scan(
        cursor, count, [&visit](const Element& element) { visit(element.key(), element.value()); });
  }
  const std::string_view bytes = small().bytes();
  for (size_t i = 0; i < bytes.size();) {
    const PackedField place = At(bytes, i);
    visit(place.field, place.value);
    i = place.end;
  }
  return 0;
}

std::pair<std::string_view, std::string_view> HashObject::Random(Rng* rng) const {
  CHECK(size() > 0);
  if (table() != nullptr) {
    const Element& element = table()->Random(rng);
    return {element.key(), element.value()};
  }
  const std::string_view bytes = small().bytes();
  PackedField place = At(bytes, 0);
  for (uint64_t left = rng->Below(small().count()); left > 0; --left) place = At(bytes, place.end);
  return {place.field, place.value};
}

}  // namespace holdfast::data
