// A hash: fields and their values.
//
// A small one is a single run of bytes in the order in which fields came, which is searched from
// the front; a large one is a hash table (data/table.h), which grows and shrinks without a stall
// and has positions for HSCAN. As in Redis a hash becomes large when it has more fields, or a
// longer one, than EncodingLimits say, and stays so.
//
// Fields may expire. Their times are apart from them (element_expiries.h), so that a hash without
// such fields pays nothing for that.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/rng.h"
#include "data/objects/collection.h"
#include "data/objects/element_expiries.h"
#include "data/objects/element_table.h"
#include "data/objects/packed_entries.h"

namespace holdfast::data {

class HashObject final : public Collection {
 public:
  uint64_t size() const override { return table() != nullptr ? table()->size() : small().count(); }
  size_t MemoryBytes() const override;
  std::string_view encoding() const override;
  std::string Head() const override { return ElementsHeadAfter(expiries(), size(), {}); }
  // The field goes on expiring when it did.
  void Put(std::string_view field, std::string_view value,
           const CollectionOptions& options) override;
  void SetExpiry(std::string_view field, int64_t at_ms, const CollectionOptions& options) override;
  const ElementExpiries* expiries() const override {
    return form_.extended() ? form_.extended()->expiries.get() : nullptr;
  }
  bool Delete(std::string_view field) override;
  bool Contains(std::string_view field) const override { return Find(field).has_value(); }
  const ElementTable* element_table() const override { return table(); }
  void ForEach(const std::function<void(std::string_view field, std::string_view value)>& visit)
      const override;

  // The value, or nothing. Valid until the next change.
  std::optional<std::string_view> Find(std::string_view field) const;
  // Visits fields from `cursor` (0 = the beginning), about `count` of them; returns the cursor to
  // go on from, 0 at the end. A small hash is visited as a whole.
  uint64_t Scan(
      uint64_t cursor, size_t count,
      const std::function<void(std::string_view field, std::string_view value)>& visit) const;
  // One of the fields. REQUIRES: size() > 0.
  std::pair<std::string_view, std::string_view> Random(Rng* rng) const;

 private:
  struct PackedField {
    size_t begin = 0;  // where the field's length begins
    size_t end = 0;
    std::string_view field;
    std::string_view value;
  };
  // A hash that is large, or has had a field that expires.
  struct Extended {
    PackedEntries small;
    std::unique_ptr<ElementTable> table = {};
    std::unique_ptr<ElementExpiries> expiries = {};
  };

  // Each entry: length field length value.
  const PackedEntries& small() const {
    return form_.extended() ? form_.extended()->small : form_.packed();
  }
  PackedEntries& small() { return form_.extended() ? form_.extended()->small : form_.packed(); }
  // The large form; null for the small one.
  ElementTable* table() const { return form_.extended() ? form_.extended()->table.get() : nullptr; }
  Extended& Extend();
  // The field that begins at `begin` of the small form.
  static PackedField At(std::string_view bytes, size_t begin);
  bool FindSmall(std::string_view field, PackedField* place) const;
  // False, and nothing changes, if the limits don't allow it.
  bool PutSmall(std::string_view field, std::string_view value, const EncodingLimits& limits);
  void BecomeLarge(uint64_t hash_seed);

  PackedOr<Extended> form_;
};

}  // namespace holdfast::data
