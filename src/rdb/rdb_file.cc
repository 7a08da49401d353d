#include "rdb/rdb_file.h"

#include <algorithm>

#include "base/hash.h"
#include "base/numbers.h"
#include "data/store/record.h"
#include "rdb/dump.h"
#include "rdb/dump_types.h"
#include "rdb/module_dump.h"
#include "rdb/rdb.h"

namespace holdfast::data {
namespace {

constexpr size_t kMagicBytes = 9;
constexpr uint16_t kVersionWithSum = 5;

// Here 0 would mean never, and less a session. In a file they are times that are long over.
int64_t AsExpiry(int64_t at_ms) { return std::max<int64_t>(at_ms, 1); }

}  // namespace

// Each function is false when the bytes end (`wanted` then says how many would have been needed) or
// are none of what they should be.
class RdbReader::Walk {
 public:
  explicit Walk(std::string_view bytes) : bytes_(bytes) {}

  size_t at() const { return at_; }
  size_t wanted() const { return wanted_; }
  std::string_view From(size_t begin) const { return bytes_.substr(begin, at_ - begin); }

  bool Skip(uint64_t size) {
    if (size <= bytes_.size() - at_) {
      at_ += size;
      return true;
    }
    wanted_ = size < SIZE_MAX - at_ ? at_ + size : SIZE_MAX;
    return false;
  }
  bool Byte(uint8_t* byte) {
    if (!Skip(1)) return false;
    *byte = static_cast<uint8_t>(bytes_[at_ - 1]);
    return true;
  }
  bool Length(uint64_t* length, bool* special) {
    uint8_t first;
    if (!Byte(&first)) return false;
    size_t more = first >> 6 == 1 ? 1 : 0;
    if (first >> 6 == 2) more = first == 0x81 ? 8 : 4;
    if (!Skip(more)) return false;
    ByteReader in(From(at_ - 1 - more));
    return ReadRdbLength(&in, length, special);
  }
  bool Number(uint64_t* number) {
    bool special;
    return Length(number, &special) && !special;
  }
  bool Numbers(int count) {
    uint64_t number;
    for (; count > 0; --count) {
      if (!Number(&number)) return false;
    }
    return true;
  }
  bool SkipString() {
    constexpr uint64_t kCompressed = 3;
    uint64_t length;
    bool special;
    if (!Length(&length, &special)) return false;
    if (!special) return Skip(length);
    if (length < kCompressed) return Skip(uint64_t{1} << length);
    uint64_t size;
    return length == kCompressed && Number(&length) && Number(&size) && Skip(length);
  }
  bool String(std::string* string) {
    const size_t begin = at_;
    if (!SkipString()) return false;
    ByteReader in(From(begin));
    return ReadRdbString(&in, string);
  }
  // So many times: strings, and bytes that follow them.
  bool SkipStrings(uint64_t count, size_t each, size_t bytes = 0) {
    for (; count > 0; --count) {
      for (size_t i = 0; i < each; ++i) {
        if (!SkipString()) return false;
      }
      if (!Skip(bytes)) return false;
    }
    return true;
  }
  bool SkipValue(uint8_t type, uint16_t version);
  // KeyDB's fields behind a value, which belong to it as they do in a payload.
  bool SkipElementTimes();
  // What a module has written, which says itself where it ends.
  bool SkipModule();

 private:
  bool SkipTextScores(uint64_t count);
  bool SkipPacks(uint64_t count);
  // Elements of so many strings, each behind its time.
  bool SkipWithEnds(uint64_t count, size_t each);
  bool SkipStream(uint8_t type);
  bool SkipGroup(uint8_t type);
  bool SkipRequests();

  const std::string_view bytes_;
  size_t at_ = 0;
  size_t wanted_ = 0;
};

bool RdbReader::Walk::SkipTextScores(uint64_t count) {
  constexpr uint8_t kLongest = 252;
  for (; count > 0; --count) {
    uint8_t length;
    if (!SkipString() || !Byte(&length) || !Skip(length <= kLongest ? length : 0)) return false;
  }
  return true;
}

// Of a list: a container and a string each.
bool RdbReader::Walk::SkipPacks(uint64_t count) {
  for (; count > 0; --count) {
    if (!Numbers(1) || !SkipString()) return false;
  }
  return true;
}

bool RdbReader::Walk::SkipElementTimes() {
  while (true) {
    const size_t begin = at_;
    uint8_t number;
    std::string name;
    if (!Byte(&number) || (number == kAbout && !String(&name))) return false;
    if (name != kElementField && name != kElementTimeField) {
      at_ = begin;
      return true;
    }
    if (!SkipString()) return false;
  }
}

bool RdbReader::Walk::SkipModule() {
  while (true) {
    uint64_t what;
    if (!Number(&what)) return false;
    switch (what) {
      case kModuleEnd:
        return true;
      case kModuleSigned:
      case kModuleUnsigned:
        if (!Numbers(1)) return false;
        break;
      case kModuleFloat:
      case kModuleDouble:
        if (!Skip(what == kModuleFloat ? 4 : 8)) return false;
        break;
      case kModuleString:
        if (!SkipString()) return false;
        break;
      default:
        return false;
    }
  }
}

bool RdbReader::Walk::SkipWithEnds(uint64_t count, size_t each) {
  for (; count > 0; --count) {
    if (!Numbers(1) || !SkipStrings(1, each)) return false;
  }
  return true;
}

bool RdbReader::Walk::SkipGroup(uint8_t type) {
  constexpr size_t kId = 16;
  constexpr size_t kTime = 8;
  uint64_t count;
  if (!SkipString() || !Numbers(type == kDumpStream5 ? 2 : 3) || !Number(&count)) return false;
  for (; count > 0; --count) {
    if (!Skip(kId + kTime) || !Numbers(1)) return false;
  }
  if (!Number(&count)) return false;
  for (; count > 0; --count) {
    uint64_t pending;
    if (!SkipString() || !Skip(type >= kDumpStream72 ? 2 * kTime : kTime) || !Number(&pending)) {
      return false;
    }
    for (; pending > 0; --pending) {
      if (!Skip(kId)) return false;
    }
  }
  if (type < kDumpStream88) return true;
  if (!Number(&count)) return false;
  for (; count > 0; --count) {
    if (!Skip(kId)) return false;
  }
  return true;
}

bool RdbReader::Walk::SkipRequests() {
  uint64_t producers;
  if (!Numbers(2) || !Number(&producers)) return false;
  for (; producers > 0; --producers) {
    uint64_t requests;
    if (!SkipString() || !Number(&requests)) return false;
    for (; requests > 0; --requests) {
      if (!SkipString() || !Numbers(2)) return false;
    }
  }
  return Numbers(2);
}

bool RdbReader::Walk::SkipStream(uint8_t type) {
  uint64_t count;
  if (!Number(&count) || !SkipStrings(count, 2) || !Numbers(type == kDumpStream5 ? 3 : 8) ||
      !Number(&count)) {
    return false;
  }
  for (; count > 0; --count) {
    if (!SkipGroup(type)) return false;
  }
  return type < kDumpStream86 || SkipRequests();
}

bool RdbReader::Walk::SkipValue(uint8_t type, uint16_t version) {
  constexpr size_t kTime = 8;
  uint64_t count;
  switch (type) {
    case kDumpList:
    case kDumpSet:
    case kDumpListOfZiplists:
      return Number(&count) && SkipStrings(count, 1);
    case kDumpHash:
      return Number(&count) && SkipStrings(count, 2);
    case kDumpSortedSet:
      return Number(&count) && SkipStrings(count, 1, sizeof(double));
    case kDumpSortedSetOfText:
      return Number(&count) && SkipTextScores(count);
    case kDumpListOfListpacks:
      return Number(&count) && SkipPacks(count);
    case kDumpModule:
      return Numbers(1) && SkipModule();
    case kDumpExpiringHashEarly:
      if (version >= kValkeyFrom) return Number(&count) && SkipStrings(count, 2, kTime);
      return Number(&count) && SkipWithEnds(count, 2);
    case kDumpExpiringHash:
      return Skip(kTime) && Number(&count) && SkipWithEnds(count, 2);
    case kDumpExpiringSet:
      return Skip(kTime) && Number(&count) && SkipWithEnds(count, 1);
    case kDumpExpiringHashListpack:
    case kDumpExpiringSetListpack:
      return Skip(kTime) && SkipString();
    case kDumpStream5:
    case kDumpStream:
    case kDumpStream72:
    case kDumpStream86:
    case kDumpStream88:
      return SkipStream(type);
    default:
      return SkipString();
  }
}

namespace {

// Whether Walk::SkipValue knows the type.
bool HasKnownLength(uint8_t type, uint16_t version) {
  if (type == 8 || type == kDumpModuleBeforeRelease) return false;
  if (type <= kDumpExpiringHashEarly) return true;
  return version < kValkeyFrom &&
         (type <= kDumpStream88 || type == kDumpExpiringSetListpack || type == kDumpExpiringSet);
}

}  // namespace

Result<RdbReader::Part> RdbReader::Begin(std::string_view bytes, size_t* used) {
  constexpr std::string_view kRedis = "REDIS";
  constexpr std::string_view kValkey = "VALKEY";
  const bool is_valkey = bytes.starts_with(kValkey);
  if (!is_valkey && !kRedis.starts_with(bytes.substr(0, kRedis.size())) &&
      !kValkey.starts_with(bytes.substr(0, kValkey.size()))) {
    return Status::Corruption("it begins with neither REDIS nor VALKEY");
  }
  if (bytes.size() < kMagicBytes) {
    wanted_ = kMagicBytes;
    return Part::kMore;
  }
  of_valkey_ = is_valkey;
  const size_t name = is_valkey ? kValkey.size() : kRedis.size();
  uint64_t version = 0;
  for (const char c : bytes.substr(name, kMagicBytes - name)) {
    if (c < '0' || c > '9') return Status::Corruption("its version isn't a number");
    version = version * 10 + static_cast<uint64_t>(c - '0');
  }
  if (version == 0 || !IsKnownVersion(static_cast<uint16_t>(version))) {
    return Status::Unsupported("it has version " + std::to_string(version) +
                               ", which is newer than this Holdfast");
  }
  version_ = static_cast<uint16_t>(version);
  sum_ = Crc64(0, bytes.substr(0, kMagicBytes));
  *used = kMagicBytes;
  return Part::kOther;
}

bool RdbReader::TakeKey(uint8_t type, Walk* walk) {
  std::string key;
  if (!walk->String(&key)) return false;
  const size_t begin = walk->at();
  if (!walk->SkipValue(type, version_) || !walk->SkipElementTimes()) return false;
  key_ = std::move(key);
  type_ = type;
  value_ = walk->From(begin);
  return true;
}

bool RdbReader::TakeAbout(Walk* walk, Part* part) {
  std::string name;
  std::string value;
  if (!walk->String(&name) || !walk->String(&value)) return false;
  if (name == "redis-ver" && writer_.empty()) writer_ = "Redis " + value;
  // Redis writes -1 for a stream that will begin with a SELECT.
  if (name == "repl-stream-db" && !ParseUint64(value, &stream_database_)) stream_database_ = 0;
  if (name == "valkey-ver") writer_ = "Valkey " + value;
  if (name == "slot-info") is_of_cluster_ = true;  // Valkey's
  if (name == kAboutLosses) losses_ = value;
  if (name == kAboutVersion) writer_ = std::string(kOwnWriter) + value;
  if (name != kAboutIndexes) return true;
  *part = Part::kIndexes;
  return ParseDatabaseMap(value, &databases_).ok();
}

bool RdbReader::TakeSum(Walk* walk) {
  if (version_ < kVersionWithSum) return true;
  const size_t begin = walk->at();
  if (!walk->Skip(sizeof sum_)) return false;
  const uint64_t expected = Crc64(sum_, walk->From(0).substr(0, begin));
  const uint64_t stored = LoadFixed64(walk->From(begin).data());
  wrong_sum_ = stored != 0 && stored != expected;
  return true;
}

// What isn't a key.
bool RdbReader::TakePart(uint8_t number, Walk* walk, Part* part) {
  uint64_t value;
  const size_t begin = walk->at();
  switch (number) {
    case kFunctions:
      *part = Part::kLibrary;
      return walk->String(&library_);
    case kModuleAux:
      // Its id, and when it was written.
      if (!walk->Numbers(3) || !walk->SkipModule()) return false;
      if (ModuleTypeName(walk->From(begin)).starts_with("ft_")) *part = Part::kIndexes;
      return true;
    case kKeyMeta:
      if (of_valkey_) {
        std::string name;
        return walk->String(&name) && walk->Number(&value) && value <= kSlots &&
               walk->Numbers(2 * static_cast<int>(value));
      }
      if (!walk->Number(&value)) return false;
      for (; value > 0; --value) {
        if (!walk->Skip(sizeof(uint32_t)) || !walk->SkipModule()) return false;
      }
      return true;
    case kSlotInfo:
      is_of_cluster_ = true;
      return walk->Numbers(3);
    case kSizes:
      return walk->Numbers(2);
    case kAbout:
      return TakeAbout(walk, part);
    case kIdle:
      return walk->Numbers(1);
    case kFrequency:
      return walk->Skip(1);
    case kEndMs:
      if (!walk->Skip(sizeof value)) return false;
      expire_at_ms_ = AsExpiry(static_cast<int64_t>(LoadFixed64(walk->From(begin).data())));
      return true;
    case kEndSeconds:
      if (!walk->Skip(sizeof(int32_t))) return false;
      expire_at_ms_ =
          AsExpiry(int64_t{1000} * static_cast<int32_t>(LoadFixed32(walk->From(begin).data())));
      return true;
    case kSelect:
      if (!walk->Number(&value)) return false;
      database_ = static_cast<uint32_t>(std::min<uint64_t>(value, UINT32_MAX));
      return true;
    case kEndOfFile:
      *part = Part::kEnd;
      return TakeSum(walk);
    default:
      return false;
  }
}

Result<RdbReader::Part> RdbReader::Next(std::string_view bytes, size_t* used) {
  *used = 0;
  if (version_ == 0) return Begin(bytes, used);
  if (is_key_) expire_at_ms_ = 0;
  Walk walk(bytes);
  uint8_t number = 0;
  Part part = Part::kOther;
  bool taken = walk.Byte(&number);
  is_key_ = false;
  if (taken && number < kKeyMeta) {
    part = Part::kKey;
    if (!HasKnownLength(number, version_)) {
      if (!walk.String(&key_) && walk.wanted() > 0) return More(walk);
      return Status::Unsupported("a key has a value of type " + std::to_string(number) +
                                 ", which this Holdfast doesn't know: the rest can't be read");
    }
    taken = TakeKey(number, &walk);
    is_key_ = taken;
  } else if (taken) {
    taken = TakePart(number, &walk, &part);
  }
  if (!taken && walk.wanted() > 0) return More(walk);
  if (!taken) return Status::Corruption("it is damaged: no part of type " + std::to_string(number));
  if (part == Part::kEnd && wrong_sum_) return Status::Corruption("its checksum is wrong");
  *used = walk.at();
  sum_ = Crc64(sum_, walk.From(0));
  return part;
}

RdbReader::Part RdbReader::More(const Walk& walk) {
  wanted_ = walk.wanted();
  return Part::kMore;
}

std::string RdbReader::Payload() const {
  std::string payload;
  payload.reserve(1 + value_.size() + 10);
  payload.push_back(static_cast<char>(type_));
  payload.append(value_);
  payload.push_back(static_cast<char>(version_));
  payload.push_back(static_cast<char>(version_ >> 8));
  AppendFixed64(&payload, Crc64(0, payload));
  return payload;
}

}  // namespace holdfast::data
