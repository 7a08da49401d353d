#include "rdb/expiring_dump.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "base/numbers.h"
#include "rdb/dump_types.h"
#include "rdb/dumped_elements.h"
#include "rdb/listpack.h"
#include "rdb/rdb.h"

namespace holdfast::data {
namespace {

// How a type keeps its elements.
struct ExpiringForm {
  enum class Kind : uint8_t { kNone, kTimesFirst, kListpack, kTimesLast };
  Kind kind = Kind::kNone;
  bool has_first = true;  // the first time stands in front
  bool has_values = true;
};

ExpiringForm FormOf(uint8_t type, uint16_t version) {
  using Kind = ExpiringForm::Kind;
  if (version >= kValkeyFrom) {
    return {type == kDumpExpiringHashEarly ? Kind::kTimesLast : Kind::kNone};
  }
  switch (type) {
    case kDumpExpiringHashEarly:
      return {Kind::kTimesFirst, /*has_first=*/false};
    case kDumpExpiringHashListpackEarly:
      return {Kind::kListpack, /*has_first=*/false};
    case kDumpExpiringHash:
      return {Kind::kTimesFirst};
    case kDumpExpiringHashListpack:
      return {Kind::kListpack};
    case kDumpExpiringSetListpack:
      return {Kind::kListpack, true, /*has_values=*/false};
    case kDumpExpiringSet:
      return {Kind::kTimesFirst, true, /*has_values=*/false};
    default:
      return {};
  }
}

bool ReadTimesFirst(const ExpiringForm& form, ByteReader* in, DumpedElements* elements) {
  // Later ones can't be, and times stay far below the end of their type.
  constexpr uint64_t kLatest = uint64_t{1} << 48;
  uint64_t first_ms = 1;
  uint64_t count;
  bool special;
  if ((form.has_first && !in->ReadFixed64(&first_ms)) || first_ms > kLatest ||
      !ReadRdbLength(in, &count, &special) || special) {
    return false;
  }
  for (; count > 0; --count) {
    uint64_t above;
    std::string name;
    std::string value;
    if (!ReadRdbLength(in, &above, &special) || special || above > kLatest ||
        !ReadRdbString(in, &name) || (form.has_values && !ReadRdbString(in, &value)) ||
        !elements->Put(name, value, above == 0 ? 0 : first_ms + above - 1)) {
      return false;
    }
  }
  return true;
}

bool ReadListpackWithTimes(const ExpiringForm& form, ByteReader* in, DumpedElements* elements) {
  uint64_t first_ms;
  std::string bytes;
  if ((form.has_first && !in->ReadFixed64(&first_ms)) || !ReadRdbString(in, &bytes)) return false;
  ListpackReader pack(bytes);
  std::string_view part;
  while (pack.Next(&part)) {
    const std::string name(part);
    std::string value;
    if (form.has_values) {
      if (!pack.Next(&part)) return false;
      value = part;
    }
    uint64_t at_ms;
    if (!pack.Next(&part) || !ParseUint64(part, &at_ms) || !elements->Put(name, value, at_ms)) {
      return false;
    }
  }
  return pack.is_whole();
}

bool ReadTimesLast(ByteReader* in, DumpedElements* elements) {
  uint64_t count;
  bool special;
  if (!ReadRdbLength(in, &count, &special) || special) return false;
  for (; count > 0; --count) {
    std::string name;
    std::string value;
    uint64_t at_ms;
    if (!ReadRdbString(in, &name) || !ReadRdbString(in, &value) || !in->ReadFixed64(&at_ms) ||
        !elements->Put(name, value, at_ms == UINT64_MAX ? 0 : std::max<uint64_t>(at_ms, 1))) {
      return false;
    }
  }
  return true;
}

bool ReadTimed(const ExpiringForm& form, ByteReader* in, DumpedElements* elements) {
  switch (form.kind) {
    case ExpiringForm::Kind::kTimesFirst:
      return ReadTimesFirst(form, in, elements);
    case ExpiringForm::Kind::kListpack:
      return ReadListpackWithTimes(form, in, elements);
    case ExpiringForm::Kind::kTimesLast:
      return ReadTimesLast(in, elements);
    case ExpiringForm::Kind::kNone:
      break;
  }
  return false;
}

}  // namespace

void AppendExpiring(ObjectType type, const Collection& collection, absl::FunctionRef<void()> step,
                    std::string* out) {
  const bool has_values = type == ObjectType::kHash;
  const int64_t first_ms = collection.expiries()->next_ms();
  out->push_back(static_cast<char>(has_values ? kDumpExpiringHash : kDumpExpiringSet));
  AppendFixed64(out, static_cast<uint64_t>(first_ms));
  AppendRdbLength(out, collection.size());
  collection.ForEach([&](std::string_view element, std::string_view value) {
    step();
    const int64_t at_ms = collection.ExpiryOf(element);
    AppendRdbLength(out, at_ms == 0 ? 0 : static_cast<uint64_t>(at_ms - first_ms + 1));
    AppendRdbString(out, element);
    if (has_values) AppendRdbString(out, value);
  });
}

bool IsExpiringDump(uint8_t type, uint16_t version) {
  return FormOf(type, version).kind != ExpiringForm::Kind::kNone;
}

bool ReadExpiring(uint8_t type, uint16_t version, ByteReader* in, DumpedValue* dumped) {
  const ExpiringForm form = FormOf(type, version);
  DumpedElements elements(form.has_values ? ObjectType::kHash : ObjectType::kSet, dumped);
  return ReadTimed(form, in, &elements) && elements.Finish();
}

}  // namespace holdfast::data
