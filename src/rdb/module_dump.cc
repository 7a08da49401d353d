#include "rdb/module_dump.h"

#include <bit>
#include <utility>

#include "base/check.h"
#include "data/objects/journal.h"
#include "rdb/dump_types.h"
#include "rdb/rdb.h"

namespace holdfast::data {
namespace {

constexpr std::string_view kIdCharacters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr size_t kTypeNameLength = 9;
constexpr int kVersionBits = 10;
constexpr size_t kMostModuleFields = 65536;

bool ReadModuleFields(ByteReader* in, std::vector<ModuleDump::Field>* fields) {
  uint64_t kind;
  uint64_t bytes = 0;  // strings may be compressed, so the input doesn't bound them
  while (fields->size() <= kMostModuleFields && ReadRdbNumber(in, &kind)) {
    uint64_t number;
    std::string string;
    if (kind == kModuleUnsigned && ReadRdbNumber(in, &number)) {
      fields->emplace_back(number);
    } else if (kind == kModuleDouble && in->ReadFixed64(&number)) {
      fields->emplace_back(std::bit_cast<double>(number));
    } else if (kind == kModuleString && ReadRdbString(in, &string)) {
      if ((bytes += string.size()) > kMaxDumpValue) return false;
      fields->emplace_back(std::move(string));
    } else {
      return kind == kModuleEnd;
    }
  }
  return false;
}

void AppendJournal(const ValueType& type, const Journal& journal, std::string* out) {
  const ModuleDump dump = type.dump(journal);
  CHECK(type.name.size() == kTypeNameLength);
  uint64_t id = 0;
  for (const char c : type.name) id = id << 6 | kIdCharacters.find(c);
  AppendRdbLength(out, id << kVersionBits | dump.version);
  for (const ModuleDump::Field& field : dump.fields) {
    if (const auto* const number = std::get_if<uint64_t>(&field)) {
      AppendRdbLength(out, kModuleUnsigned);
      AppendRdbLength(out, *number);
    } else if (const auto* const real = std::get_if<double>(&field)) {
      AppendRdbLength(out, kModuleDouble);
      AppendFixed64(out, std::bit_cast<uint64_t>(*real));
    } else {
      AppendRdbLength(out, kModuleString);
      AppendRdbString(out, std::get<std::string>(field));
    }
  }
  AppendRdbLength(out, kModuleEnd);
}

}  // namespace

void AppendModuleValue(const Object& object, std::string* out) {
  AppendJournal(*FindValueType(object.type()), static_cast<const Journal&>(*object.collection()),
                out);
}

std::string DumpOfBase(const ValueType& type, std::string_view base) {
  JournalChange change(type, nullptr);
  change.Replace(std::string(base));
  std::string payload(1, static_cast<char>(kDumpModule));
  AppendJournal(type, *change.Preview([](size_t) {}), &payload);
  AppendDumpFooter(&payload);
  return payload;
}

std::string ModuleTypeName(std::string_view bytes) {
  ByteReader in(bytes);
  uint64_t id;
  if (!ReadRdbNumber(&in, &id)) return {};
  std::string name(kTypeNameLength, ' ');
  id >>= kVersionBits;
  for (size_t i = name.size(); i-- > 0; id >>= 6) name[i] = kIdCharacters[id & 63];
  return name;
}

Status ReadModuleValue(ByteReader* in, DumpedValue* dumped) {
  const std::string name = ModuleTypeName(in->rest());
  uint64_t id;
  if (!ReadRdbNumber(in, &id)) return Status::InvalidArgument("it is a module's value");
  const ValueType* const type = FindValueType(name);
  if (type == nullptr) {
    return Status::InvalidArgument("it is a value of the module " + name +
                                   ", which Holdfast doesn't have");
  }
  ModuleDump dump;
  dump.version = static_cast<uint32_t>(id % (1 << kVersionBits));
  if (!ReadModuleFields(in, &dump.fields)) {
    return Status::InvalidArgument("it is a damaged value of the module " + name);
  }
  Result<std::string> base = type->restore(dump, dumped->step);
  RETURN_IF_ERROR(base.status());
  const size_t bytes = base.value().size();
  JournalChange change(*type, nullptr);
  change.Replace(std::move(base).value());
  auto [changes, head] = std::move(change).Finish(bytes, [](size_t) {});
  dumped->type = type->type;
  dumped->elements = std::move(changes);
  dumped->value = std::move(head);
  return Status::Ok();
}

}  // namespace holdfast::data
