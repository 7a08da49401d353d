#include "bloom/filter.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numbers>

#include "base/check.h"
#include "base/murmur.h"

namespace holdfast::bloom {
namespace {

constexpr uint64_t kFirstSeed = 0xc6a4a7935bd1e995;
// What the smallest double needs as an error rate.
constexpr uint64_t kMostHashes = 1075;
// Of a layer, so that sums fit an integer reply.
constexpr uint64_t kMostItems = uint64_t{1} << 52;

Status TooLarge() {
  return Status::InvalidArgument("a Bloom filter may have 64 MB in 1024 sub-filters at most");
}

bool IsValid(const Layer& layer) {
  return layer.capacity >= 1 && layer.capacity <= kMostItems && layer.items <= kMostItems &&
         layer.hashes >= 1 && layer.hashes <= kMostHashes && layer.bits >= 1 &&
         layer.bits <= 8 * layer.bytes.size() && layer.error > 0 && layer.error < 1 &&
         layer.bits_per_item > 0 && std::isfinite(layer.bits_per_item);
}

bool Read32(ByteReader* in, uint64_t* value) {
  uint32_t narrow;
  if (!in->ReadFixed32(&narrow)) return false;
  *value = narrow;
  return true;
}

bool ReadDouble(ByteReader* in, double* value) {
  uint64_t bits;
  if (!in->ReadFixed64(&bits)) return false;
  *value = std::bit_cast<double>(bits);
  return true;
}

}  // namespace

Status DamagedFilter() { return Status::InvalidArgument("it is a damaged Bloom filter"); }

ItemHash::ItemHash(std::string_view item)
    : first(MurmurHash64A(item, kFirstSeed)), stride(MurmurHash64A(item, first)) {}

bool Layer::Has(const ItemHash& hash) const {
  for (uint64_t i = 0; i < hashes; ++i) {
    if (!IsSet(BitOf(hash, i))) return false;
  }
  return true;
}

void Layer::Add(const ItemHash& hash) {
  for (uint64_t i = 0; i < hashes; ++i) {
    const uint64_t bit = BitOf(hash, i);
    bytes[bit / 8] |= static_cast<char>(1 << bit % 8);
  }
  ++items;
}

uint64_t Filter::Sum(uint64_t Layer::* field) const {
  uint64_t sum = 0;
  for (const Layer& layer : layers) sum += layer.*field;
  return sum;
}

uint64_t Filter::ByteCount() const {
  uint64_t sum = 0;
  for (const Layer& layer : layers) sum += layer.bytes.size();
  return sum;
}

bool Filter::Has(const ItemHash& hash) const {
  // Most items are in the later layers.
  return std::any_of(layers.rbegin(), layers.rend(),
                     [&hash](const Layer& layer) { return layer.Has(hash); });
}

std::optional<Filter::Position> Filter::Locate(uint64_t offset, uint64_t size) const {
  size_t i = 0;
  while (i < layers.size() && offset >= layers[i].bytes.size()) offset -= layers[i++].bytes.size();
  if (i == layers.size() || size == 0 || size > layers[i].bytes.size() - offset) return {};
  return Position{i, offset};
}

Status Filter::Validate(uint64_t items) const {
  if (layers.size() > kMostLayers || ByteCount() > kMostBytes) return TooLarge();
  if (options != kScaling && options != kNonScaling) {
    return Status::InvalidArgument("it is a Bloom filter with the options " +
                                   std::to_string(options) + ", and Holdfast reads 5 and 13");
  }
  const bool is_valid = !layers.empty() && std::ranges::all_of(layers, IsValid) &&
                        items == Sum(&Layer::items) && expansion <= UINT32_MAX &&
                        (expansion >= 1 || options == kNonScaling);
  return is_valid ? Status::Ok() : DamagedFilter();
}

std::string Filter::Header() const {
  std::string out;
  AppendFixed64(&out, Sum(&Layer::items));
  AppendFixed32(&out, static_cast<uint32_t>(layers.size()));
  AppendFixed32(&out, static_cast<uint32_t>(options));
  AppendFixed32(&out, static_cast<uint32_t>(expansion));
  for (const Layer& layer : layers) {
    AppendFixed64(&out, layer.bytes.size());
    AppendFixed64(&out, layer.bits);
    AppendFixed64(&out, layer.items);
    AppendFixed64(&out, std::bit_cast<uint64_t>(layer.error));
    AppendFixed64(&out, std::bit_cast<uint64_t>(layer.bits_per_item));
    AppendFixed32(&out, static_cast<uint32_t>(layer.hashes));
    AppendFixed64(&out, layer.capacity);
    out.push_back(0);
  }
  return out;
}

std::string Filter::Base() const {
  std::string out = Header();
  out.reserve(out.size() + ByteCount());
  for (const Layer& layer : layers) out += layer.bytes;
  return out;
}

Result<Layer> Filter::NewLayer(double capacity, double error) const {
  // Rounded to 15 places, which reproduces the header in Redis's manual to the last bit.
  constexpr double kLn2Squared = 0.480453013918201;
  if (error == 0) return Status::InvalidArgument("the error rate is too small to be halved");
  const double bits_per_item = -std::log(error) / kLn2Squared;
  const double words = std::max(1.0, std::ceil(std::floor(capacity * bits_per_item) / 64));
  if (layers.size() == kMostLayers || capacity > static_cast<double>(kMostItems) ||
      8 * words > static_cast<double>(kMostBytes - ByteCount())) {
    return TooLarge();
  }
  const uint64_t bits = 64 * static_cast<uint64_t>(words);
  return Layer{.capacity = static_cast<uint64_t>(capacity),
               .hashes = static_cast<uint64_t>(std::ceil(std::numbers::ln2 * bits_per_item)),
               .bits = bits,
               .error = error,
               .bits_per_item = bits_per_item,
               .bytes = std::string(bits / 8, '\0')};
}

Status Filter::ReadHeader(ByteReader* in) {
  uint64_t items;
  uint64_t count;
  if (!in->ReadFixed64(&items) || !Read32(in, &count) || !Read32(in, &options) ||
      !Read32(in, &expansion) || count > in->rest().size()) {
    return DamagedFilter();
  }
  if (count > kMostLayers) return TooLarge();
  layers.resize(count);
  uint64_t room = kMostBytes;
  for (Layer& layer : layers) {
    uint64_t size;
    uint8_t zero;
    if (!in->ReadFixed64(&size) || !in->ReadFixed64(&layer.bits) ||
        !in->ReadFixed64(&layer.items) || !ReadDouble(in, &layer.error) ||
        !ReadDouble(in, &layer.bits_per_item) || !Read32(in, &layer.hashes) ||
        !in->ReadFixed64(&layer.capacity) || !in->ReadByte(&zero) || zero != 0) {
      return DamagedFilter();
    }
    if (size > room) return TooLarge();
    room -= size;
    layer.bytes.resize(size);
  }
  return Validate(items);
}

bool Filter::Apply(std::string_view edit) {
  ByteReader in(edit);
  uint8_t kind;
  if (!in.ReadByte(&kind)) return false;
  if (kind == kAddItems) {
    for (std::string_view item; !in.empty();) {
      if (!in.ReadLengthPrefixed(&item)) return false;
      layers.back().Add(ItemHash(item));
    }
    return true;
  }
  uint64_t offset;
  if (kind != kLoadChunk || !in.ReadVarint(&offset)) return false;
  const std::optional<Position> at = Locate(offset, in.rest().size());
  if (at.has_value()) std::ranges::copy(in.rest(), &layers[at->layer].bytes[at->offset]);
  return at.has_value();
}

std::string FilterJournal::InverseOf(std::string_view edit) const {
  std::string inverse(1, edit[0]);
  ByteReader in(edit.substr(1));
  if (edit[0] == kLoadChunk) {
    uint64_t offset;
    CHECK(in.ReadVarint(&offset));
    const Filter::Position at = filter_.Locate(offset, in.rest().size()).value();
    AppendVarint(&inverse, offset);
    inverse.append(filter_.layers[at.layer].bytes, at.offset, in.rest().size());
    return inverse;
  }
  const Layer& layer = filter_.layers.back();
  AppendVarint(&inverse, layer.items);
  for (std::string_view item; in.ReadLengthPrefixed(&item);) {
    const ItemHash hash(item);
    for (uint64_t i = 0; i < layer.hashes; ++i) {
      const uint64_t bit = layer.BitOf(hash, i);
      if (!layer.IsSet(bit)) AppendVarint(&inverse, bit);
    }
  }
  return inverse;
}

void FilterJournal::ApplyInverse(std::string_view inverse) {
  if (inverse[0] == kLoadChunk) {
    CHECK(filter_.Apply(inverse));
    return;
  }
  Layer& layer = filter_.layers.back();
  ByteReader in(inverse.substr(1));
  CHECK(in.ReadVarint(&layer.items));
  for (uint64_t bit; in.ReadVarint(&bit);) {
    layer.bytes[bit / 8] = static_cast<char>(layer.bytes[bit / 8] & ~(1 << bit % 8));
  }
}

size_t FilterJournal::MemoryBytes() const {
  return sizeof *this + filter_.layers.size() * sizeof(Layer) + filter_.ByteCount();
}

bool FilterJournal::SetBase(std::string_view base) {
  filter_ = {};
  ByteReader in(base);
  if (!filter_.ReadHeader(&in).ok()) return false;
  for (Layer& layer : filter_.layers) {
    std::string_view bytes;
    if (!in.ReadBytes(layer.bytes.size(), &bytes)) return false;
    layer.bytes = bytes;
  }
  return in.empty();
}

}  // namespace holdfast::bloom
