#include "data/store/record.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cstdlib>
#include <cstring>
#include <span>

#include "base/bytes.h"
#include "base/check.h"
#include "base/fields.h"
#include "base/hash.h"
#include "data/objects/value_type.h"

namespace holdfast::data {
namespace {

enum MetaFlags : uint8_t {
  kHasExpiry = 1,
  kHasFence = 2,
  kIsRaw = 4,
  kHasSession = 8,  // in the place of an expiry
  kIsBlessed = 16,
  kHasSessionSlot = 32,
  kInHistory = 64,
  kKnownFlags = 127
};

}  // namespace

char* PutMetaKeyPrefix(char* at, uint16_t slot, uint32_t database) {
  const uint16_t slot_bytes = std::byteswap(slot);
  const uint32_t database_bytes = std::byteswap(database);
  at[0] = 'm';
  std::memcpy(at + 1, &slot_bytes, sizeof slot_bytes);
  std::memcpy(at + 3, &database_bytes, sizeof database_bytes);
  return at + kMetaKeyPrefix;
}

void AppendMetaKey(std::string* out, uint16_t slot, uint32_t database, std::string_view key) {
  char prefix[kMetaKeyPrefix];
  AppendUpTo(out, prefix, PutMetaKeyPrefix(prefix, slot, database));
  out->append(key);
}

bool ParseMetaKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                  std::string_view* key) {
  if (record_key.size() < kMetaKeyPrefix || record_key[0] != 'm') return false;
  *slot = LoadFixed16BE(record_key.data() + 1);
  *database = LoadFixed32BE(record_key.data() + 3);
  *key = record_key.substr(kMetaKeyPrefix);
  return *slot < kSlots;
}

namespace {

// type slot database generation

void AppendGeneration(std::string* out, char type, uint16_t slot, uint32_t database,
                      uint64_t generation) {
  char bytes[kGenerationPrefix];
  const uint64_t generation_bytes = std::byteswap(generation);
  std::memcpy(PutMetaKeyPrefix(bytes, slot, database), &generation_bytes, sizeof generation_bytes);
  bytes[0] = type;
  out->append(bytes, sizeof bytes);
}

bool ParseGeneration(std::string_view record_key, char type, uint16_t* slot, uint32_t* database,
                     uint64_t* generation) {
  if (record_key.size() < kGenerationPrefix || record_key[0] != type) return false;
  *slot = LoadFixed16BE(record_key.data() + 1);
  *database = LoadFixed32BE(record_key.data() + 3);
  *generation = LoadFixed64BE(record_key.data() + kMetaKeyPrefix);
  return *slot < kSlots;
}

}  // namespace

void AppendElementPrefix(std::string* out, uint16_t slot, uint32_t database, uint64_t generation) {
  AppendGeneration(out, 'e', slot, database, generation);
}

bool ParseElementKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                     uint64_t* generation, std::string_view* element) {
  if (!ParseGeneration(record_key, 'e', slot, database, generation)) return false;
  *element = record_key.substr(kGenerationPrefix);
  return true;
}

void AppendExpiryPrefix(std::string* out, uint16_t slot, uint32_t database, uint64_t generation) {
  AppendGeneration(out, 'x', slot, database, generation);
}

bool ParseExpiryKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                    uint64_t* generation, std::string_view* element) {
  if (!ParseGeneration(record_key, 'x', slot, database, generation)) return false;
  *element = record_key.substr(kGenerationPrefix);
  return true;
}

std::string EncodeExpiry(int64_t at_ms) {
  CHECK(at_ms > 0);
  std::string out;
  AppendFixed64(&out, static_cast<uint64_t>(at_ms));
  return out;
}

bool DecodeExpiry(std::string_view value, int64_t* at_ms) {
  ByteReader in(value);
  uint64_t at;
  if (!in.ReadFixed64(&at) || !in.empty() || at == 0 || at > INT64_MAX) return false;
  *at_ms = static_cast<int64_t>(at);
  return true;
}

void AppendGarbageKey(std::string* out, uint16_t slot, uint32_t database, uint64_t generation) {
  AppendGeneration(out, 'g', slot, database, generation);
}

bool ParseGarbageKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                     uint64_t* generation) {
  return record_key.size() == kGenerationPrefix &&
         ParseGeneration(record_key, 'g', slot, database, generation);
}

void AppendLargeKey(std::string* out, std::string_view record_key) {
  CHECK(record_key.starts_with('m'));
  out->push_back('l');
  out->append(record_key.substr(1));
}

char* PutMeta(char* at, const Meta& meta) {
  // What ParseMeta would refuse must not reach a log or a store.
  CHECK(meta.version > 0 && meta.created <= meta.revision);
  CHECK(!HasLease(meta.type) || meta.expire_at_ms <= 0);
  const bool has_slot = meta.expire_at_ms < 0 && meta.session_slot != kUnknownSlot;
  const uint8_t flags = static_cast<uint8_t>(
      (meta.expire_at_ms > 0 ? kHasExpiry : 0) | (meta.expire_at_ms < 0 ? kHasSession : 0) |
      (meta.fence != 0 ? kHasFence : 0) | (meta.raw ? kIsRaw : 0) |
      (meta.blessed ? kIsBlessed : 0) | (has_slot ? kHasSessionSlot : 0) |
      (meta.in_history ? kInHistory : 0));
  *at++ = static_cast<char>(kRecordFormat);
  *at++ = static_cast<char>(meta.type);
  *at++ = static_cast<char>(flags);
  std::memcpy(at, &meta.revision, sizeof meta.revision);
  at = PutVarint(at + sizeof meta.revision, meta.revision - meta.created);
  at = PutVarint(at, meta.version);
  // Its sign is a flag.
  if (meta.expire_at_ms != 0)
    at = PutVarint(at, static_cast<uint64_t>(std::abs(meta.expire_at_ms)));
  if (has_slot) at = PutVarint(at, meta.session_slot);
  return meta.fence != 0 ? PutVarint(at, meta.fence) : at;
}

void AppendMeta(std::string* out, const Meta& meta) {
  char bytes[kMostMetaBytes];
  AppendUpTo(out, bytes, PutMeta(bytes, meta));
}

namespace {

Status ParseMetaBehindFormat(std::string_view record, Meta* meta, std::string_view* value) {
  ByteReader in(record);
  uint8_t type;
  uint8_t flags;
  uint64_t age;
  uint64_t version;
  if (!in.ReadByte(&type) || !in.ReadByte(&flags) || !in.ReadFixed64(&meta->revision) ||
      !in.ReadVarint(&age) || !in.ReadVarint(&version)) {
    return Status::Corruption("meta record is cut short");
  }
  meta->type = static_cast<ObjectType>(type);
  const bool is_known = meta->type <= ObjectType::kSession || FindValueType(meta->type) != nullptr;
  if (!is_known || (flags & ~kKnownFlags) != 0 || age > meta->revision || version == 0 ||
      version > UINT32_MAX) {
    return Status::Corruption("meta record has impossible fields");
  }
  meta->raw = (flags & kIsRaw) != 0;
  meta->blessed = (flags & kIsBlessed) != 0;
  meta->in_history = (flags & kInHistory) != 0;
  if (meta->in_history && meta->type != ObjectType::kString) {
    return Status::Corruption("meta record of a history has no string");
  }
  meta->created = meta->revision - age;
  meta->version = static_cast<uint32_t>(version);
  meta->expire_at_ms = 0;
  meta->fence = 0;
  meta->session_slot = kUnknownSlot;
  if ((flags & (kHasExpiry | kHasSession)) != 0) {
    uint64_t at;
    if (!in.ReadVarint(&at) || at == 0 || at > INT64_MAX) {
      return Status::Corruption("meta record has an impossible expiry");
    }
    const bool in_session = (flags & kHasSession) != 0;
    if ((in_session && (flags & kHasExpiry) != 0) || (!in_session && HasLease(meta->type))) {
      return Status::Corruption("meta record has an expiry that it can't have");
    }
    meta->expire_at_ms = in_session ? -static_cast<int64_t>(at) : static_cast<int64_t>(at);
  }
  if ((flags & kHasSessionSlot) != 0) {
    uint64_t slot;
    if ((flags & kHasSession) == 0 || !in.ReadVarint(&slot) || slot >= kSlots) {
      return Status::Corruption("meta record has an impossible slot of its session");
    }
    meta->session_slot = static_cast<uint16_t>(slot);
  }
  if ((flags & kHasFence) != 0 && (!in.ReadVarint(&meta->fence) || meta->fence == 0)) {
    return Status::Corruption("meta record has an impossible fence");
  }
  *value = in.rest();
  return Status::Ok();
}

bool HasFormsFormat(std::string_view record) {
  return !record.empty() && record[0] >= kInlineFormat && record[0] <= kRunsAndSinglesFormat;
}

// REQUIRES: HasFormsFormat.
Status ParseMetaWithForms(std::string_view record, Meta* meta, std::string_view* head,
                          ElementForms* forms) {
  RETURN_IF_ERROR(ParseMetaBehindFormat(record.substr(1), meta, head));
  if (!HasElements(meta->type)) return Status::Corruption("elements of a value that has none");
  forms->has_singles = record[0] == kRunsAndSinglesFormat;
  forms->has_runs = record[0] != kInlineFormat;
  if (forms->has_runs) return Status::Ok();
  ByteReader in(*head);
  if (!in.ReadLengthPrefixed(&forms->inline_elements) || forms->inline_elements.empty()) {
    return Status::Corruption("meta record with inline elements is damaged");
  }
  *head = in.rest();
  return Status::Ok();
}

}  // namespace

Status ParseMeta(std::string_view record, Meta* meta, std::string_view* value) {
  if (record.empty()) return Status::Corruption("empty meta record");
  const auto format = static_cast<uint8_t>(record[0]);
  if (format != kRecordFormat) {
    return Status::Unsupported("meta record of format " + std::to_string(format) +
                               "; this holdfast reads format " + std::to_string(kRecordFormat));
  }
  return ParseMetaBehindFormat(record.substr(1), meta, value);
}

void AppendMetaInPieces(std::string* out, const Meta& meta, const ValuePieces& pieces) {
  CHECK(meta.type == ObjectType::kString);
  const size_t begin = out->size();
  AppendMeta(out, meta);
  (*out)[begin] = static_cast<char>(kPiecesFormat);
  AppendVarint(out, pieces.size);
  AppendFixed64(out, pieces.generation);
}

void AppendStoredMeta(std::string* out, const Meta& meta, std::string_view value,
                      const ElementForms& forms) {
  const size_t begin = out->size();
  AppendMeta(out, meta);
  if (!forms.inline_elements.empty()) {
    (*out)[begin] = static_cast<char>(kInlineFormat);
    AppendLengthPrefixed(out, forms.inline_elements);
  } else if (forms.has_runs) {
    (*out)[begin] = static_cast<char>(forms.has_singles ? kRunsAndSinglesFormat : kRunsFormat);
  }
  CHECK((*out)[begin] == kRecordFormat || HasElements(meta.type));
  out->append(value);
}

ElementForms FormsOf(std::string_view record) {
  ElementForms forms;
  if (!HasFormsFormat(record)) return forms;
  Meta meta;
  std::string_view head;
  CHECK(ParseMetaWithForms(record, &meta, &head, &forms).ok());
  return forms;
}

Status ParseStoredMeta(std::string_view record, Meta* meta, std::string_view* value,
                       std::optional<ValuePieces>* pieces) {
  pieces->reset();
  if (HasFormsFormat(record)) {
    ElementForms forms;
    return ParseMetaWithForms(record, meta, value, &forms);
  }
  if (!record.starts_with(static_cast<char>(kPiecesFormat))) return ParseMeta(record, meta, value);
  RETURN_IF_ERROR(ParseMetaBehindFormat(record.substr(1), meta, value));
  ByteReader in(*value);
  *value = {};
  ValuePieces found;
  if (!in.ReadVarint(&found.size) || !in.ReadFixed64(&found.generation) || !in.empty() ||
      meta->type != ObjectType::kString || found.size > UINT32_MAX) {
    return Status::Corruption("meta record of a value in pieces is damaged");
  }
  *pieces = found;
  return Status::Ok();
}

bool ParseRunHead(std::string_view run, std::string_view* name, std::string_view* rest) {
  ByteReader in(run);
  uint8_t kind;
  if (!in.ReadByte(&kind) || !in.ReadLengthPrefixed(name)) return false;
  *rest = in.rest();
  return true;
}

std::optional<size_t> HeadBytesOfRecord(std::string_view record_key, std::string_view record) {
  // Only lists and streams have such runs, which are written once, and trimmed without a read.
  constexpr size_t kLongRunBytes = 3000;
  if (record_key.starts_with(kElementRecords)) return 0;
  if (record_key.starts_with(kRunRecords)) {
    std::string_view name;
    std::string_view body;
    if (record.size() < kLongRunBytes || !ParseRunHead(record, &name, &body)) return std::nullopt;
    return record.size() - body.size();
  }
  Meta meta;
  std::string_view value;
  if (!record_key.starts_with('m') || !ParseMeta(record, &meta, &value).ok()) return std::nullopt;
  return record.size() - value.size();
}

std::string EncodeLarge(uint64_t generation) {
  std::string out(1, static_cast<char>(kRecordFormat));
  AppendFixed64(&out, generation);
  return out;
}

bool DecodeLarge(std::string_view value, uint64_t* generation) {
  ByteReader in(value);
  uint8_t format;
  return in.ReadByte(&format) && format == kRecordFormat && in.ReadFixed64(generation) &&
         in.empty();
}

uint32_t SlotIn(uint32_t database, std::string_view key) {
  if (database < kOwnDatabase) return KeySlot(key);
  return key.size() < 2 ? kSlots : LoadFixed16BE(key.data());
}

DatabaseMap DatabaseMap::Initial() {
  DatabaseMap map;
  for (uint32_t i = 0; i < kLogicalDatabases; ++i) map.physical[i] = InitialPhysical(i);
  return map;
}

bool DatabaseMap::IsLive(uint32_t database) const {
  return database >= kOwnDatabase ||
         std::find(physical.begin(), physical.end(), database) != physical.end();
}

bool DatabaseMap::HasIndexes() const {
  return std::ranges::any_of(indexes, [](const IndexDefinitions& some) { return !some.empty(); });
}

bool DatabaseMap::HasCentres() const {
  return std::ranges::any_of(indexes, [](const IndexDefinitions& some) {
    return std::ranges::any_of(some, [](const auto& index) { return !index.centres.empty(); });
  });
}

bool DatabaseMap::IsWide() const {
  for (uint32_t i = kDefaultDatabases; i < kLogicalDatabases; ++i) {
    if (physical[i] != InitialPhysical(i) || IsInMemory(i) || !indexes[i].empty() ||
        histories.HasAnyIn(i))
      return true;
  }
  return false;
}

void AppendDatabaseMap(std::string* out, const DatabaseMap& map) {
  const uint8_t format = map.HasCentres()         ? kCentresFormat
                         : map.IsWide()           ? kWideFormat
                         : map.HasIndexes()       ? kIndexesFormat
                         : !map.histories.empty() ? kHistoriesFormat
                         : map.in_memory != 0     ? kInMemoryFormat
                                                  : kRecordFormat;
  out->push_back(static_cast<char>(format));
  const uint32_t count = format >= kWideFormat ? kLogicalDatabases : kDefaultDatabases;
  for (uint32_t i = 0; i < count; ++i) AppendVarint(out, map.physical[i]);
  AppendVarint(out, map.next);
  if (format >= kInMemoryFormat) AppendVarint(out, map.in_memory);
  if (format >= kHistoriesFormat) AppendHistoryTable(out, map.histories);
  if (format < kIndexesFormat) return;
  for (uint32_t i = 0; i < count; ++i) AppendFields(out, map.indexes[i]);
  if (format < kCentresFormat) return;
  for (const IndexDefinitions& definitions : map.indexes) {
    for (const IndexDefinition& index : definitions) AppendFields(out, index.centres);
  }
}

Status ParseDatabaseMap(std::string_view bytes, DatabaseMap* map) {
  ByteReader in(bytes);
  uint8_t format;
  if (!in.ReadByte(&format)) return Status::Corruption("empty databases record");
  if (format < kRecordFormat || format > kCentresFormat)
    return Status::Unsupported("databases record of a newer format");
  uint64_t number;
  const uint32_t count = format >= kWideFormat ? kLogicalDatabases : kDefaultDatabases;
  *map = DatabaseMap::Initial();
  for (uint32_t& physical : std::span(map->physical).first(count)) {
    if (!in.ReadVarint(&number) || number >= kOwnDatabase) {
      return Status::Corruption("databases record is damaged");
    }
    physical = static_cast<uint32_t>(number);
  }
  uint64_t in_memory = 0;
  const auto read = [&in](IndexDefinitions& definitions) { return ReadFields(&in, &definitions); };
  const auto read_centres = [&in](IndexDefinitions& definitions) {
    return std::ranges::all_of(definitions,
                               [&in](auto& index) { return ReadFields(&in, &index.centres); });
  };
  if (!in.ReadVarint(&number) || number >= kOwnDatabase ||
      (format >= kInMemoryFormat && !in.ReadVarint(&in_memory)) ||
      (format == kInMemoryFormat && in_memory == 0) ||
      (format >= kHistoriesFormat && !ReadHistoryTable(&in, &map->histories)) ||
      (format == kHistoriesFormat && map->histories.empty()) ||
      (format >= kIndexesFormat &&
       !std::ranges::all_of(std::span(map->indexes).first(count), read)) ||
      (format == kCentresFormat &&
       !(std::ranges::all_of(map->indexes, read_centres) && map->HasCentres())) ||
      (format == kIndexesFormat && !map->HasIndexes()) || in_memory >> count != 0 || !in.empty()) {
    return Status::Corruption("databases record is damaged");
  }
  map->in_memory = static_cast<uint32_t>(in_memory);
  map->next = static_cast<uint32_t>(number);
  if (format < kCentresFormat && map->IsWide() != (format == kWideFormat))
    return Status::Corruption("databases record is damaged");
  for (auto at = map->physical.begin(); at != map->physical.end(); ++at) {
    if (!map->WasIssued(*at) || std::find(map->physical.begin(), at, *at) != at) {
      return Status::Corruption("databases record is damaged");
    }
  }
  return Status::Ok();
}

std::string EncodeLock(const LockValue& lock) {
  std::string out;
  AppendVarint(&out, lock.lease_ms);
  out.append(lock.owner);
  return out;
}

bool DecodeLock(std::string_view bytes, LockValue* lock) {
  ByteReader in(bytes);
  if (!in.ReadVarint(&lock->lease_ms) || lock->lease_ms > kMaxLeaseMs) return false;
  lock->owner = in.rest();
  return true;
}

uint64_t ChosenNumberOf(std::string_view name, std::string_view value) {
  LockValue lease;
  if (!DecodeLock(value, &lease) || !name.ends_with(lease.owner)) return 0;
  uint64_t number = 0;
  std::from_chars(lease.owner.data(), lease.owner.data() + lease.owner.size(), number, 16);
  return number <= INT64_MAX ? number : 0;
}

std::string EncodeSequence(const SequenceValue& sequence) {
  std::string out;
  AppendFixed64(&out, static_cast<uint64_t>(sequence.next));
  AppendFixed64(&out, static_cast<uint64_t>(sequence.increment));
  AppendFixed64(&out, static_cast<uint64_t>(sequence.max));
  return out;
}

bool DecodeSequence(std::string_view bytes, SequenceValue* sequence) {
  ByteReader in(bytes);
  uint64_t next;
  uint64_t increment;
  uint64_t max;
  if (!in.ReadFixed64(&next) || !in.ReadFixed64(&increment) || !in.ReadFixed64(&max) ||
      !in.empty()) {
    return false;
  }
  sequence->next = static_cast<int64_t>(next);
  sequence->increment = static_cast<int64_t>(increment);
  sequence->max = static_cast<int64_t>(max);
  return true;
}

}  // namespace holdfast::data
