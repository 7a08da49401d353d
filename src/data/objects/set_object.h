// A set: members without values.
//
// One of integers only is a sorted array while it is small; any other is a table. As in Redis a set
// becomes a table when it gets more members than EncodingLimits say, or one that is no integer, and
// stays so. A table that has always been small is called a listpack, which it would be in Redis.
//
// Members may expire. Their times are apart from them (element_expiries.h), and only a table has
// any: a set of integers becomes one with the first.
#pragma once

#include <absl/functional/function_ref.h>

#include <memory>
#include <string>

#include "base/rng.h"
#include "data/objects/collection.h"
#include "data/objects/element_expiries.h"
#include "data/objects/element_table.h"
#include "data/objects/integer_array.h"

namespace holdfast::data {

class SetObject final : public Collection {
 public:
  explicit SetObject(const CollectionOptions& options) : options_(options) {}

  uint64_t size() const override { return table_ != nullptr ? table_->size() : integers_.size(); }
  size_t MemoryBytes() const override;
  std::string_view encoding() const override {
    if (table_ == nullptr) return "intset";
    return was_large_ ? "hashtable" : expiries() != nullptr ? "listpackex" : "listpack";
  }
  std::string Head() const override { return ElementsHeadAfter(expiries(), size(), {}); }
  void Put(std::string_view member, std::string_view value) override;
  void SetExpiry(std::string_view member, int64_t at_ms) override;
  const ElementExpiries* expiries() const override {
    return table_ == nullptr ? nullptr : table_->expiries.get();
  }
  bool Delete(std::string_view member) override;
  bool Contains(std::string_view member) const override;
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
  void BecomeTable();

  const CollectionOptions options_;
  [[no_unique_address]] IntegerArray integers_;  // the small form
  bool was_large_ = false;  // set-max-listpack-… were exceeded; takes no room behind the array
  std::unique_ptr<Table> table_;  // the other one
};

}  // namespace holdfast::data
