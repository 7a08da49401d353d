#include "rdb/dump.h"

#include <algorithm>
#include <string>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "rdb/dump_read.h"
#include "rdb/dump_types.h"
#include "rdb/expiring_dump.h"
#include "rdb/module_dump.h"
#include "rdb/rdb.h"
#include "rdb/stream_dump.h"

namespace holdfast::data {
namespace {

constexpr size_t kFooterBytes = 2 + 8;

uint8_t DumpTypeOf(ObjectType type) {
  switch (type) {
    case ObjectType::kString:
      return kDumpString;
    case ObjectType::kLock:
      return kDumpLock;
    case ObjectType::kSequence:
      return kDumpSequence;
    case ObjectType::kHash:
      return kDumpHash;
    case ObjectType::kSet:
      return kDumpSet;
    case ObjectType::kList:
      return kDumpList;
    case ObjectType::kSortedSet:
      return kDumpSortedSet;
    case ObjectType::kStream:
      return kDumpStream;
    case ObjectType::kSharedLock:
      return kDumpSharedLock;
    case ObjectType::kSession:
      return kDumpSession;
  }
  CHECK_MSG(IsJournal(type), "an object of an unknown type");
  return kDumpModule;
}

void AppendDumpField(std::string* out, std::string_view name, std::string_view value) {
  out->push_back(static_cast<char>(kAbout));
  AppendRdbString(out, name);
  AppendRdbString(out, value);
}

void AppendDumpFields(const Object& object, absl::FunctionRef<void()> step, std::string* out) {
  if (object.type() == ObjectType::kStream) {
    const auto* requests = static_cast<const StreamObject&>(*object.collection()).requests();
    if (requests != nullptr)
      AppendDumpField(out, kRequestsField, DumpStreamRequests(*requests, step));
  }
  if (object.fence() != 0 && !HasElements(object.type())) {
    AppendDumpField(out, kFenceField, std::to_string(object.fence()));
  }
}

}  // namespace

std::string EncodeDump(const Object& object, absl::FunctionRef<void()> step, bool with_fields) {
  std::string out = EncodeDumpBody(object, step);
  if (with_fields) AppendDumpFields(object, step, &out);
  AppendDumpFooter(&out, step);
  return out;
}

std::string EncodeDumpBody(const Object& object, absl::FunctionRef<void()> step) {
  std::string out;
  if (const Collection* collection = ExpiringCollection(object)) {
    AppendExpiring(object.type(), *collection, step, &out);
    return out;
  }
  out.push_back(static_cast<char>(DumpTypeOf(object.type())));
  if (object.type() == ObjectType::kStream) {
    AppendStream(static_cast<const StreamObject&>(*object.collection()), step, &out);
  } else if (IsJournal(object.type())) {
    AppendModuleValue(object, &out);
  } else if (const Collection* collection = object.collection()) {
    AppendRdbLength(&out, collection->size());
    // An item's position is not a part of the value.
    const bool has_names = object.type() != ObjectType::kList;
    const bool has_values = object.type() != ObjectType::kSet;
    const bool has_scores = object.type() == ObjectType::kSortedSet;
    collection->ForEach([&](std::string_view element, std::string_view value) {
      step();
      if (has_names) AppendRdbString(&out, element);
      if (has_scores) {
        out.append(value);  // the score's bytes are the same
      } else if (has_values) {
        AppendRdbString(&out, value);
      }
    });
  } else {
    out.reserve(object.value_size() + 20);
    AppendRdbString(&out, object.value());
  }
  return out;
}

Status DecodeDump(std::string_view payload, DumpedValue* dumped) {
  std::string_view body;
  uint16_t version;
  RETURN_IF_ERROR(CheckDumpFooter(payload, &body, &version));
  if (body.empty()) return Status::InvalidArgument("Bad data format");
  return ReadValue(static_cast<uint8_t>(body[0]), version, body.substr(1), dumped);
}

void AppendDumpString(std::string* out, std::string_view value) { AppendRdbString(out, value); }

bool TakeDumpString(std::string_view* in, std::string* value) {
  ByteReader reader(*in);
  if (!ReadRdbString(&reader, value)) return false;
  *in = reader.rest();
  return true;
}

void AppendDumpFooter(std::string* out, absl::FunctionRef<void()> step) {
  constexpr size_t kBytesPerStep = 64;
  out->push_back(static_cast<char>(kDumpVersion & 0xff));
  out->push_back(static_cast<char>(kDumpVersion >> 8));
  uint64_t crc = 0;
  for (std::string_view rest = *out; !rest.empty();) {
    step();
    crc = Crc64(crc, rest.substr(0, kBytesPerStep));
    rest.remove_prefix(std::min(rest.size(), kBytesPerStep));
  }
  AppendFixed64(out, crc);
}

Status CheckDumpFooter(std::string_view payload, std::string_view* body, uint16_t* version) {
  const std::string wrong = "DUMP payload version or checksum are wrong";
  if (payload.size() < kFooterBytes) return Status::InvalidArgument(wrong);
  const size_t size = payload.size() - kFooterBytes;
  const auto written = static_cast<uint16_t>(static_cast<uint8_t>(payload[size]) |
                                             static_cast<uint8_t>(payload[size + 1]) << 8);
  if (LoadFixed64(payload.data() + size + 2) != Crc64(0, payload.substr(0, size + 2))) {
    return Status::InvalidArgument(wrong);
  }
  if (!IsKnownVersion(written)) {
    return Status::InvalidArgument(wrong + ": version " + std::to_string(written) +
                                   " is newer than this Holdfast");
  }
  *body = payload.substr(0, size);
  if (version != nullptr) *version = written;
  return Status::Ok();
}

}  // namespace holdfast::data
