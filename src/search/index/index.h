// One partition's part of an index: it follows the keys of a database with a segment for each side.
//
// While it is pinned it is a snapshot. Changed keys stay pending, and the first change of each
// leaves a copy of its old value here. The same thread as its database.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/index/indexes.h"
#include "data/objects/collection.h"
#include "search/index/schema.h"
#include "search/index/segment.h"

namespace holdfast::search {

class Index final : public data::Index {
 public:
  // A data::MakeIndex.
  static std::unique_ptr<data::Index> Make(const data::Database& database,
                                           const data::IndexDefinition& definition);
  Index(const data::Database& database, std::shared_ptr<const Schema> schema);

  const std::shared_ptr<const Schema>& schema() const { return schema_; }
  // Null for a side without keys.
  const std::array<std::unique_ptr<Segment>, 2>& segments() const { return segments_; }
  // The index is pinned for as long as the result lives, or until BreakPins.
  // REQUIRES: backlog() == 0.
  std::shared_ptr<char> Pin();
  // Whether this result of Pin still pins the index.
  bool IsPinnedBy(const std::shared_ptr<char>& pin) const { return pin == pin_; }
  // The value that an indexed row was made from. Valid until another request runs.
  const data::Collection& ValueOf(const Segment& segment, RowId row) const;

  // The numbers of keys that the index has, and that it may yet get.
  uint64_t CountIndexed() const;
  uint64_t CountAwaited() const;
  // From 0 to 1.
  double Progress() const;
  std::array<uint64_t, 4> searches_by_dialect{};

  // ---- data::Index
  data::ObjectType key_type() const override { return schema_->key_type; }
  const std::vector<std::string>& prefixes() const override { return schema_->prefixes; }
  bool has_cold_keys() const override;
  std::vector<const data::Object*> NextColdKeys(size_t most) override;
  void Improve() override;
  bool may_improve() const override;
  std::vector<std::string> SuggestCommand(int64_t now_ms) override;
  bool is_pinned() const override { return pin_.use_count() > 1; }
  void BreakPins() override;
  size_t MemoryBytes() const override;
  void CheckInvariants() const override;

 private:
  // When a field's vectors were last sampled for a better centre.
  struct Sampled {
    const Field* field;
    uint64_t vectors = 0;  // that it had then
    uint64_t updates = 0;  // updates_ then
    int64_t at_ms = 0;
    std::optional<std::string> replaced = {};  // the centre for which it found a better one
    int64_t retry_ms = 0;                      // how long that may take to arrive
  };

  // ---- data::Index
  bool Touch(const data::Object& object) override;
  void TakeWalked(std::span<const data::Object* const> objects) override;
  bool Step() override;
  uint64_t pending() const override;
  uint64_t put_off() const override;
  void TakeSide(data::Index* from, size_t side) override;
  void OnDefined() override;

  // REQUIRES: the segment of this side has a pending row.
  void UpdateRow(size_t side);
  // Up to `most` of the field's `count` vectors, evenly spread over the rows.
  std::vector<std::string_view> SampleVectors(const Field& field, uint64_t count,
                                              uint64_t most) const;
  Segment& SegmentOf(const data::Object& object);
  const data::Object* FindKey(std::string_view name) const;
  void KeepOldValue(const data::Object& object);
  // The key's row in the segment of this side, if there is one.
  std::optional<RowId> FindRow(size_t side, std::string_view name) const;
  uint64_t Sum(absl::FunctionRef<uint64_t(const Segment&)> count) const;

  const data::Database& database_;
  const std::shared_ptr<const Schema> schema_;
  std::array<std::unique_ptr<Segment>, 2> segments_;
  // Where NextColdKeys goes on.
  size_t cold_side_ = 0;
  RowId cold_row_ = 0;
  uint64_t updates_ = 0;          // of rows
  std::vector<Sampled> sampled_;  // for each field with sketches
  std::shared_ptr<char> pin_ = std::make_shared<char>();
  // The values that pinned rows were made from, by name. Only a pending row has one, which is freed
  // when the row catches up.
  absl::flat_hash_map<std::string, std::unique_ptr<data::Collection>> old_values_;
  size_t old_bytes_ = 0;  // since it was pinned
};

}  // namespace holdfast::search
