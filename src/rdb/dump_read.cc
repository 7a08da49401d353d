#include "rdb/dump_read.h"

#include <cmath>
#include <limits>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/numbers.h"
#include "data/objects/sorted_set_object.h"
#include "data/objects/value_type.h"
#include "data/store/record.h"
#include "rdb/dump_types.h"
#include "rdb/dumped_elements.h"
#include "rdb/expiring_dump.h"
#include "rdb/listpack.h"
#include "rdb/module_dump.h"
#include "rdb/rdb.h"
#include "rdb/redis_packs.h"
#include "rdb/stream_dump.h"

namespace holdfast::data {
namespace {

// ReadListpack, ReadZiplist or another one of that shape.
using ReadPack = bool (*)(std::string_view bytes, TakeElement take);

// A string that holds one of Redis's compact forms.
bool ReadPacked(ByteReader* in, ReadPack read, DumpedElements* elements) {
  std::string bytes;
  return ReadRdbString(in, &bytes) &&
         read(bytes, [elements](std::string_view element) { return elements->Take(element); });
}

// Reads a length n, then n * `each` strings.
bool ReadStrings(ByteReader* in, int each, DumpedElements* elements) {
  uint64_t count;
  std::string text;
  if (!ReadRdbNumber(in, &count)) return false;
  for (; count > 0; --count) {
    for (int i = 0; i < each; ++i) {
      if (!ReadRdbString(in, &text) || !elements->Take(text)) return false;
    }
  }
  return true;
}

// Since Redis 7.0: a number of nodes, each a container (1 plain, 2 packed) and an RDB string that
// is an item or a listpack of items.
bool ReadListOfListpacks(ByteReader* in, DumpedElements* items) {
  uint64_t nodes;
  if (!ReadRdbNumber(in, &nodes)) return false;
  for (; nodes > 0; --nodes) {
    uint64_t container;
    std::string item;
    if (!ReadRdbNumber(in, &container)) return false;
    if (container == 1 ? !ReadRdbString(in, &item) || !items->Take(item)
                       : container != 2 || !ReadPacked(in, ReadListpack, items)) {
      return false;
    }
  }
  return true;
}

// Redis 3.2 to 6.2: a number of nodes, each an RDB string that is a ziplist.
bool ReadListOfZiplists(ByteReader* in, DumpedElements* items) {
  uint64_t nodes;
  if (!ReadRdbNumber(in, &nodes)) return false;
  for (; nodes > 0; --nodes) {
    if (!ReadPacked(in, ReadZiplist, items)) return false;
  }
  return true;
}

// A score as text: its length(byte), or 253 for nan, 254 for inf, 255 for -inf.
bool ReadTextScore(ByteReader* in, double* score) {
  constexpr uint8_t kInfinity = 254;
  constexpr uint8_t kMinusInfinity = 255;
  uint8_t length;
  std::string_view text;
  if (!in->ReadByte(&length)) return false;
  if (length >= kInfinity) {
    *score = std::numeric_limits<double>::infinity() * (length == kMinusInfinity ? -1 : 1);
    return true;
  }
  return in->ReadBytes(length, &text) && ParseDouble(text, score) && !std::isnan(*score);
}

bool ReadSortedSetOfText(ByteReader* in, DumpedElements* members) {
  uint64_t count;
  if (!ReadRdbNumber(in, &count)) return false;
  for (; count > 0; --count) {
    std::string member;
    double score;
    if (!ReadRdbString(in, &member) || !ReadTextScore(in, &score) ||
        !members->Put(member, SortedSetObject::EncodeScore(score))) {
      return false;
    }
  }
  return true;
}

bool ReadSortedSet(ByteReader* in, DumpedElements* members) {
  uint64_t count;
  if (!ReadRdbNumber(in, &count)) return false;
  for (; count > 0; --count) {
    std::string member;
    std::string_view bytes;
    double score;
    if (!ReadRdbString(in, &member) || !in->ReadBytes(sizeof score, &bytes) ||
        !SortedSetObject::DecodeScore(bytes, &score) || !members->Put(member, bytes)) {
      return false;
    }
  }
  return true;
}

bool ReadSingle(uint8_t dump_type, ByteReader* in, DumpedValue* dumped) {
  LockValue lock;
  SequenceValue sequence;
  if (!ReadRdbString(in, &dumped->value)) return false;
  switch (dump_type) {
    case kDumpString:
      dumped->type = ObjectType::kString;
      return true;
    case kDumpLock:
      dumped->type = ObjectType::kLock;
      return DecodeLock(dumped->value, &lock);
    case kDumpSequence:
      dumped->type = ObjectType::kSequence;
      return DecodeSequence(dumped->value, &sequence);
    default:
      return false;
  }
}

// False when the type is none of a list, a set, a hash or a sorted set without expiring elements,
// or `in` has something else.
bool ReadElements(uint8_t type, ByteReader* in, DumpedElements* elements) {
  switch (type) {
    case kDumpList:
    case kDumpSet:
      return ReadStrings(in, 1, elements);
    case kDumpHash:
      return ReadStrings(in, 2, elements);
    case kDumpListOfZiplists:
      return ReadListOfZiplists(in, elements);
    case kDumpListOfListpacks:
      return ReadListOfListpacks(in, elements);
    case kDumpListZiplist:
    case kDumpHashZiplist:
    case kDumpSortedSetZiplist:
      return ReadPacked(in, ReadZiplist, elements);
    case kDumpSetListpack:
    case kDumpHashListpack:
    case kDumpSortedSetListpack:
      return ReadPacked(in, ReadListpack, elements);
    case kDumpIntset:
      return ReadPacked(in, ReadIntset, elements);
    case kDumpZipmap:
      return ReadPacked(in, ReadZipmap, elements);
    case kDumpSortedSetOfText:
      return ReadSortedSetOfText(in, elements);
    case kDumpSortedSet:
      return ReadSortedSet(in, elements);
    default:
      return false;
  }
}

// The rest of `in`: the fields behind a value (dump.h). KeyDB's say when the value was changed
// last, and by pairs which element expires when. `elements` is null for a value without.
bool ReadDumpFields(ByteReader* in, DumpedValue* dumped, DumpedElements* elements) {
  std::optional<std::string> element;  // its time is next
  while (!in->empty()) {
    uint8_t about;
    std::string name;
    std::string value;
    int64_t at_ms;
    if (!in->ReadByte(&about) || about != kAbout || !ReadRdbString(in, &name) ||
        !ReadRdbString(in, &value)) {
      return false;
    }
    if (element.has_value()) {
      if (name != kElementTimeField || !ParseInt64(value, &at_ms)) return false;
      elements->Expire(*element, at_ms);
      element.reset();
    } else if (name == kElementField && elements != nullptr) {
      element = std::move(value);
    } else if (name == kFenceField && elements == nullptr && !HasElements(dumped->type)) {
      if (!ParseUint64(value, &dumped->fence) || dumped->fence > INT64_MAX) return false;
    } else if (name == kRequestsField && elements == nullptr &&
               dumped->type == ObjectType::kStream) {
      if (!ReadStreamRequests(value, dumped)) return false;
    } else if (name != "mvcc-tstamp") {
      return false;
    }
    dumped->step();
  }
  return !element.has_value();
}

bool ReadOfType(uint8_t type, uint16_t version, ByteReader* in, DumpedValue* dumped) {
  if (IsExpiringDump(type, version)) return ReadExpiring(type, version, in, dumped);
  const ObjectType made = TypeOfDump(type, in->rest());
  if (made == ObjectType::kStream) return ReadStream(in, static_cast<DumpType>(type), dumped);
  if (made == ObjectType::kString) return ReadSingle(type, in, dumped);
  DumpedElements elements(made, dumped);
  return ReadElements(type, in, &elements) && ReadDumpFields(in, dumped, &elements) &&
         elements.Finish();
}

// What a value is that can't be read because of its type; empty when its type isn't the reason.
std::string WhatItIs(uint8_t type, uint16_t version) {
  if (type == kDumpModuleBeforeRelease) return "a module's value";
  if (type <= kDumpStream72 && type != 8) return {};
  if (type >= kDumpLock && type <= kDumpSession) return {};
  const bool is_new_stream = type == kDumpStream86 || type == kDumpStream88;
  if ((is_new_stream && version < kValkeyFrom) || IsExpiringDump(type, version)) return {};
  return "a value of type " + std::to_string(type) + ", which only newer servers know";
}

}  // namespace

Status ReadValue(uint8_t type, uint16_t version, std::string_view bytes, DumpedValue* dumped) {
  const std::string what = WhatItIs(type, version);
  if (!what.empty()) return Status::InvalidArgument("Bad data format: it is " + what);
  ByteReader in(bytes);
  dumped->value.clear();
  dumped->elements = {};
  dumped->fence = 0;
  if (type == kDumpModule) {
    const Status read = ReadModuleValue(&in, dumped);
    if (!read.ok()) return Status::InvalidArgument("Bad data format: " + read.message());
  } else if (!ReadOfType(type, version, &in, dumped)) {
    return Status::InvalidArgument("Bad data format");
  }
  if (!ReadDumpFields(&in, dumped, nullptr)) return Status::InvalidArgument("Bad data format");
  return Status::Ok();
}

bool LosesElementTimes(uint8_t type, std::string_view bytes) {
  // KeyDB doesn't compress so short a name.
  return TypeOfDump(type, bytes) == ObjectType::kSortedSet && bytes.contains(kElementField);
}

ObjectType TypeOfDump(uint8_t type, std::string_view bytes) {
  switch (type) {
    case kDumpModule: {
      const ValueType* const row = FindValueType(ModuleTypeName(bytes));
      return row != nullptr ? row->type : ObjectType::kString;
    }
    case kDumpList:
    case kDumpListZiplist:
    case kDumpListOfZiplists:
    case kDumpListOfListpacks:
      return ObjectType::kList;
    case kDumpSet:
    case kDumpIntset:
    case kDumpSetListpack:
    case kDumpExpiringSetListpack:
    case kDumpExpiringSet:
      return ObjectType::kSet;
    case kDumpSortedSetOfText:
    case kDumpSortedSet:
    case kDumpSortedSetZiplist:
    case kDumpSortedSetListpack:
      return ObjectType::kSortedSet;
    case kDumpHash:
    case kDumpZipmap:
    case kDumpHashZiplist:
    case kDumpHashListpack:
    case kDumpExpiringHashEarly:
    case kDumpExpiringHashListpackEarly:
    case kDumpExpiringHash:
    case kDumpExpiringHashListpack:
      return ObjectType::kHash;
    case kDumpStream5:
    case kDumpStream:
    case kDumpStream72:
    case kDumpStream86:
    case kDumpStream88:
      return ObjectType::kStream;
    default:
      return ObjectType::kString;
  }
}

}  // namespace holdfast::data
