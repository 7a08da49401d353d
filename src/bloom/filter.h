// A scalable Bloom filter with Redis's hashes and layout: a series of layers, which Redis calls
// sub-filters. Items go into the last one. When it is full, one with half its error rate follows.
//
// The header is the first chunk of BF.SCANDUMP. Its numbers are little-endian.
//
//   header   items(u64) layers(u32) options(u32) expansion(u32), and for each layer: bytes(u64)
//            bits(u64) items(u64) error(f64) bits_per_item(f64) hashes(u32) capacity(u64) 0(u8)
//   base     the header, and the bytes of all layers
//   edit     kAddItems, and items for the last layer, each after its length(varint); or
//            kLoadChunk offset(varint) bytes, at that offset in the bytes of all layers
//   inverse  kAddItems, the last layer's items(varint), and its bits that were clear(varint); or
//            an edit that loads the old bytes
//
// Sizing a layer takes logarithms, so a new layer comes with a new base, never with an edit.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/status.h"
#include "data/objects/journal.h"

namespace holdfast::bloom {

// Of all layers together. A base is applied without giving way.
inline constexpr uint64_t kMostBytes = uint64_t{64} << 20;
inline constexpr size_t kMostLayers = 1024;

enum EditKind : uint8_t { kAddItems = 1, kLoadChunk = 2 };

// The two values of Redis's `options` that are supported. Others stand for older hashes or sizes.
enum Options : uint8_t { kScaling = 5, kNonScaling = 13 };

struct ItemHash {
  explicit ItemHash(std::string_view item);

  const uint64_t first;
  const uint64_t stride;
};

struct Layer {
  // The bit of one of an item's hashes. The sum wraps at 64 bits.
  uint64_t BitOf(const ItemHash& hash, uint64_t i) const {
    return (hash.first + i * hash.stride) % bits;
  }
  bool IsSet(uint64_t bit) const { return (bytes[bit / 8] >> bit % 8 & 1) != 0; }
  bool Has(const ItemHash& hash) const;
  void Add(const ItemHash& hash);

  uint64_t capacity = 0;
  uint64_t items = 0;
  uint64_t hashes = 0;
  uint64_t bits = 0;
  double error = 0;
  double bits_per_item = 0;  // only kept for Redis
  std::string bytes;
};

// Failures are InvalidArgument, with a text for the client.
struct Filter {
  struct Position {
    size_t layer;
    size_t offset;
  };

  uint64_t Sum(uint64_t Layer::* field) const;
  uint64_t ByteCount() const;
  bool Has(const ItemHash& hash) const;
  // Where a range of the bytes of all layers begins; nullopt: it is empty, or not in one layer.
  std::optional<Position> Locate(uint64_t offset, uint64_t size) const;
  // Checks a filter that came from outside. `items`: the total that it claims.
  Status Validate(uint64_t items) const;
  std::string Header() const;
  std::string Base() const;
  // An empty layer to append, unless that exceeds a limit. REQUIRES: capacity >= 1; 0 <= error < 1.
  Result<Layer> NewLayer(double capacity, double error) const;

  // Makes the layers, with all bits clear. REQUIRES: there are none yet.
  Status ReadHeader(ByteReader* in);
  // False when the edit is damaged.
  [[nodiscard]] bool Apply(std::string_view edit);

  uint64_t options = kScaling;
  uint64_t expansion = 2;  // a layer's capacity, as a multiple of the previous one's
  std::vector<Layer> layers;
};

Status DamagedFilter();

class FilterJournal final : public data::Journal {
 public:
  const Filter& filter() const { return filter_; }

  std::string Base() const override { return filter_.Base(); }
  std::string InverseOf(std::string_view edit) const override;
  size_t MemoryBytes() const override;

 private:
  bool SetBase(std::string_view base) override;
  bool ApplyEdit(std::string_view edit) override { return filter_.Apply(edit); }
  void ApplyInverse(std::string_view inverse) override;

  Filter filter_;
};

extern const data::ValueType kFilterType;

}  // namespace holdfast::bloom
