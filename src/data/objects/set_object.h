// A set: members without values.
//
// A small one is a sorted array while all members are integers, and otherwise one run of bytes in
// the order in which they came. As in Redis a set becomes a table when it has more members, or a
// longer one, than EncodingLimits say, and stays so.
//
// Members may expire. Their times are apart from them (element_expiries.h), and only a table has
// any: a small set becomes one with the first, but is still called a listpack.
#pragma once

#include <absl/functional/function_ref.h>

#include <memory>
#include <string>

#include "base/rng.h"
#include "data/objects/collection.h"
#include "data/objects/element_expiries.h"
#include "data/objects/element_table.h"
#include "data/objects/integer_array.h"
#include "data/objects/packed_entries.h"

namespace holdfast::data {

class SetObject final : public Collection {
 public:
  uint64_t size() const override {
    return table() != nullptr ? table()->size() : integers_.size() + form_.packed().count();
  }
  size_t MemoryBytes() const override;
  std::string_view encoding() const override {
    if (is_array_) return "intset";
    return was_large_ ? "hashtable" : expiries() != nullptr ? "listpackex" : "listpack";
  }
  std::string Head() const override { return ElementsHeadAfter(expiries(), size(), {}); }
  void Put(std::string_view member, std::string_view value,
           const CollectionOptions& options) override;
  void SetExpiry(std::string_view member, int64_t at_ms, const CollectionOptions& options) override;
  const ElementExpiries* expiries() const override {
    return table() == nullptr ? nullptr : table()->expiries.get();
  }
  bool Delete(std::string_view member) override;
  bool Contains(std::string_view member) const override;
  const ElementTable* element_table() const override { return table(); }
  void ForEach(const std::function<void(std::string_view member, std::string_view value)>& visit)
      const override;

  // Visits members from `cursor` (0 = the beginning), about `count` of them; returns the cursor to
  // go on from, 0 at the end. The small form is visited as a whole. The views are valid during the
  // visit only.
  uint64_t Scan(uint64_t cursor, size_t count,
                absl::FunctionRef<void(std::string_view member)> visit) const;
  // One of the members. REQUIRES: size() > 0.
  std::string Random(Rng* rng) const;

 private:
  struct Table : ElementTable {
    using ElementTable::ElementTable;
    std::unique_ptr<ElementExpiries> expiries;
  };
  Table* table() const { return form_.extended(); }
  // The bytes [begin, end) of the member's packed entry; both are at the end if it is missing.
  std::pair<size_t, size_t> FindPacked(std::string_view member) const;
  void PutPacked(std::string_view member);
  void BecomeTable(uint64_t hash_seed);

  [[no_unique_address]] IntegerArray integers_;  // the two flags fit into its padding
  bool is_array_ = true;
  bool was_large_ = false;  // set-max-listpack-… were exceeded
  PackedOr<Table> form_;    // unless is_array_; each entry: length member
};

}  // namespace holdfast::data
