// A filter as Redis takes it. The fields of a dump are items, layers, options and expansion, and
// for each layer: capacity, error, hashes, bits_per_item, bits, 0, bytes, items.
#include "base/check.h"
#include "bloom/filter.h"

namespace holdfast::bloom {
namespace {

constexpr uint32_t kDumpEncoding = 4;

std::unique_ptr<data::Journal> MakeJournal() { return std::make_unique<FilterJournal>(); }

data::ModuleDump DumpFilter(const data::Journal& journal) {
  const Filter& filter = static_cast<const FilterJournal&>(journal).filter();
  data::ModuleDump dump{kDumpEncoding, {}};
  const auto append = [&dump](const auto&... fields) { (dump.fields.emplace_back(fields), ...); };
  append(filter.Sum(&Layer::items), uint64_t{filter.layers.size()}, filter.options,
         filter.expansion);
  for (const Layer& layer : filter.layers) {
    append(layer.capacity, layer.error, layer.hashes, layer.bits_per_item, layer.bits, uint64_t{0},
           layer.bytes, layer.items);
  }
  return dump;
}

Result<std::string> RestoreFilter(const data::ModuleDump& dump, absl::FunctionRef<void()> step) {
  if (dump.version != kDumpEncoding) {
    return Status::InvalidArgument("it is a Bloom filter of encoding " +
                                   std::to_string(dump.version) + ", and Holdfast reads 4");
  }
  size_t next = 0;
  const auto take = [&]<typename T>(T* value) {
    const T* field = next < dump.fields.size() ? std::get_if<T>(&dump.fields[next++]) : nullptr;
    if (field != nullptr) *value = *field;
    return field != nullptr;
  };
  Filter filter;
  uint64_t items = 0;
  uint64_t count = 0;
  bool fits = take(&items) && take(&count) && take(&filter.options) && take(&filter.expansion);
  while (fits && filter.layers.size() < count) {
    Layer& layer = filter.layers.emplace_back();
    uint64_t zero = 0;
    fits = take(&layer.capacity) && take(&layer.error) && take(&layer.hashes) &&
           take(&layer.bits_per_item) && take(&layer.bits) && take(&zero) && zero == 0 &&
           take(&layer.bytes) && take(&layer.items);
    step();
  }
  if (!fits || next != dump.fields.size()) return DamagedFilter();
  RETURN_IF_ERROR(filter.Validate(items));
  return filter.Base();
}

data::ValueType::Words RequestForEdit(std::string_view key, std::string_view edit) {
  ByteReader in(edit.substr(1));
  if (edit[0] == kLoadChunk) {
    uint64_t offset;
    CHECK(in.ReadVarint(&offset));
    return {"BF.LOADCHUNK", std::string(key), std::to_string(1 + offset + in.rest().size()),
            std::string(in.rest())};
  }
  data::ValueType::Words words = {"BF.MADD", std::string(key)};
  for (std::string_view item; in.ReadLengthPrefixed(&item);) words.emplace_back(item);
  return words;
}

}  // namespace

constinit const data::ValueType kFilterType = {
    .type = data::ObjectType{17},
    .name = "MBbloom--",
    .make = MakeJournal,
    .dump = DumpFilter,
    .restore = RestoreFilter,
    .request_for_base = nullptr,
    .request_for_edit = RequestForEdit,
};

}  // namespace holdfast::bloom
