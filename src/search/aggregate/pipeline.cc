#include "search/aggregate/pipeline.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>
#include "search/index/content.h"
#include "search/query/neighbours.h"

namespace holdfast::search {

// Runs one stage.
class Pipeline::Collector {
 public:
  Collector(const Stage& stage, Work* work)
      : stage_(stage),
        work_(*work),
        wanted_(stage.count == 0 ? 0 : stage.offset + stage.count.value_or(UINT32_MAX)),
        first_(std::min(wanted_, kMostResults), {&stage, work}, work) {}

  uint64_t seen() const { return seen_; }

  // May move from the item.
  void Add(Item* item) {
    if (!Compute(&item->record.values)) return;
    Count(1);
    if (!stage_.groups) return Keep(item);
    key_.resize(stage_.keys.size());
    AddToGroups(item->record, 0);
  }

  void Merge(ByteReader* part) {
    Count(TakeFromPart<uint64_t>(part));
    while (!part->empty()) {
      std::vector<Value> values = TakeValues(part, &work_);
      if (values.size() != (stage_.groups ? stage_.keys.size() : stage_.width)) ThrowDamagedPart();
      if (stage_.groups) {
        std::vector<Reduction>& group = GroupOf(values);
        for (size_t i = 0; i < group.size(); ++i) group[i].Merge(stage_.reducers[i], part, &work_);
      } else {
        Item item{
            {TakeFromPart<uint64_t>(part), TakeFromPart<std::string>(part), std::move(values)}};
        Keep(&item);
      }
    }
  }

  // ---- These free its memory bit by bit.
  void AppendPart(std::string* part, absl::FunctionRef<void(Item*)> complete) {
    AppendFields(part, seen_);
    for (; !groups_.empty(); groups_.erase(groups_.begin())) {
      AppendValues(part, groups_.begin()->first, &work_);
      for (const Reduction& one : groups_.begin()->second) one.AppendTo(part, &work_);
    }
    Drain(0, [&](Item* item) {
      complete(item);
      AppendValues(part, item->record.values, &work_);
      AppendFields(part, std::pair(item->record.number, item->record.name));
      work_.HoldOutput(part->size());
    });
  }

  void Drain(uint64_t skipped, absl::FunctionRef<void(Item*)> visit) {
    for (; !groups_.empty(); groups_.erase(groups_.begin())) {
      auto& [key, group] = *groups_.begin();
      Item item{{0, {}, key}};
      for (size_t i = 0; i < group.size(); ++i)
        item.record.values.push_back(group[i].TakeResult(stage_.reducers[i], &work_));
      work_.Free(GroupBytes(key));
      visit(&item);
    }
    for (uint64_t rank = 0; Item & kept : first_.Take()) {
      Item item = std::move(kept);
      work_.Free(item.record.MemoryBytes());
      work_.Step();
      if (rank++ >= skipped) visit(&item);
    }
  }

 private:
  // Null comes last in both directions.
  struct IsEarlier {
    const Stage* stage;
    Work* work;

    bool operator()(const Item& a, const Item& b) const {
      for (const auto& [slot, descends] : stage->keys) {
        const Value& x = a.record.values[slot];
        const Value& y = b.record.values[slot];
        work->Step(x.MemoryBytes());
        if (const auto order = x <=> y; order != 0)
          return (order < 0) != (descends && !x.is_null() && !y.is_null());
      }
      return std::tie(a.record.number, a.record.name) < std::tie(b.record.number, b.record.name);
    }
  };

  bool Compute(std::vector<Value>* values) {
    values->resize(stage_.width);
    size_t bytes = MemoryBytes(*values);
    work_.Step(bytes);
    for (const auto& [expression, slot] : stage_.computations) {
      Value value = expression.Evaluate(*values, &work_);
      work_.Step(value.MemoryBytes());
      if (slot.has_value()) {
        CheckReplyBytes(bytes += value.MemoryBytes());
        (*values)[*slot] = std::move(value);
      } else if (!value.IsTrue()) {
        return false;
      }
    }
    return true;
  }

  void Count(uint64_t records) {
    if (std::min(seen_ += records, wanted_) <= kMostResults || stage_.groups) return;
    throw Error{
        "ERR an aggregation may keep 1,000,000 rows at most: use LIMIT, GROUPBY or a narrower "
        "query"};
  }

  void Keep(Item* item) {
    if (!first_.Wants(*item)) return;
    if (first_.last() != nullptr) work_.Free(first_.last()->record.MemoryBytes());
    work_.Hold(item->record.MemoryBytes());
    first_.Offer(std::move(*item));
  }

  // A list counts for the group of each of its items.
  void AddToGroups(const Record& record, size_t known) {
    if (known == key_.size()) {
      std::vector<Reduction>& group = GroupOf(key_);
      for (size_t i = 0; i < group.size(); ++i) group[i].Add(stage_.reducers[i], record, &work_);
      return;
    }
    const Value null;
    const std::span<const Value> items = record.values[stage_.keys[known].slot].items();
    for (const Value& item : items.empty() ? null.items() : items) {
      key_[known] = item;
      AddToGroups(record, known + 1);
    }
  }

  size_t GroupBytes(const std::vector<Value>& key) const {
    return 64 + MemoryBytes(key) + stage_.reducers.size() * (sizeof(Reduction) + 32);
  }

  std::vector<Reduction>& GroupOf(const std::vector<Value>& key) {
    work_.Step(GroupBytes(key));
    const auto [entry, is_new] = groups_.try_emplace(key, stage_.reducers.size());
    if (is_new) work_.Hold(GroupBytes(key));
    return entry->second;
  }

  const Stage& stage_;
  Work& work_;
  const uint64_t wanted_;
  uint64_t seen_ = 0;
  Top<Item, IsEarlier> first_;
  absl::btree_map<std::vector<Value>, std::vector<Reduction>> groups_;
  std::vector<Value> key_;
};

Pipeline::Pipeline(const Aggregation& plan, Work* work)
    : plan_(plan), work_(*work), collector_(std::make_unique<Collector>(plan.stages[0], work)) {}

Pipeline::~Pipeline() = default;

void Pipeline::Add(const Hit& hit) {
  Record& record = item_.record;
  std::tie(item_.index, item_.segment, item_.row) = std::tie(hit.index, hit.segment, hit.row);
  record.number = hit.segment->CreationOf(hit.row);
  record.name = hit.name();
  record.values.assign(plan_.stages[0].width, {});
  for (const Load& load : plan_.loads) {
    Value& value = record.values[load.slot];
    if (load.kind == Load::Kind::kScore) value = Value(hit.score);
    if (load.kind == Load::Kind::kRemoteness) value = Value(NumberOfKey(hit.remoteness));
    if (load.kind != Load::Kind::kDistance) continue;
    if (const auto distance = DistanceOf(*load.probe, *hit.segment, hit.row, &work_))
      value = Value(*distance);
  }
  LoadContent(&item_, /*shown_only=*/false);
  collector_->Add(&item_);
}

void Pipeline::LoadContent(Item* item, bool shown_only) {
  if (item->index == nullptr) return;
  const Schema& schema = *item->index->schema();
  std::optional<Content> opened;
  const auto content = [&]() -> Content& {
    return opened.has_value()
               ? *opened
               : opened.emplace(schema, item->index->ValueOf(*item->segment, item->row));
  };
  size_t bytes = 0;
  size_t shown_bytes = 0;
  for (const Load& load : plan_.loads) {
    if (load.kind < Load::Kind::kName || (load.kind >= Load::Kind::kText) != shown_only) continue;
    Value& value = item->record.values[load.slot];
    const Field* const field = load.source.field;
    if (load.kind == Load::Kind::kName) {
      value = Value(item->record.name);
    } else if (load.kind == Load::Kind::kText) {
      if (const auto text = content().TextOf(load.source, plan_.selection.dialect >= 3))
        value = Value(*text);
    } else if (load.kind == Load::Kind::kWholeHash) {
      CheckReplyBytes(content().hash().MemoryBytes());
      if (content().hash().size() > 100'000)
        throw Error{"ERR LOAD * takes hashes of 100,000 fields at most: name the fields"};
      std::vector<Value> pairs;
      content().hash().ForEach([&pairs](std::string_view name, std::string_view text) {
        pairs.emplace_back(name);
        pairs.emplace_back(text);
      });
      value = Value(std::move(pairs));
    } else if (field != nullptr && (field->type == FieldType::kNumeric ||
                                    (field->type == FieldType::kTag && !schema.is_json()))) {
      // The row has these, which is quicker than the key.
      std::string_view cell = item->segment->CellOf(item->row, *field);
      if (!cell.empty())
        value =
            field->has_strings() ? Value(TakeItem(&cell)) : Value(NumberOfKey(NumberAt(cell, 0)));
    } else {
      value = content().ValueOf(load.source);
    }
    if (load.kind == Load::Kind::kFoldedValue && value.text() != nullptr)
      value = Value(Folded(*value.text()));
    CheckReplyBytes(bytes += value.MemoryBytes());
    if (shown_only && value.text() != nullptr) {
      shown_bytes += value.text()->size();
      work_.HoldReply(shown_bytes);
    }
  }
  if (opened.has_value()) work_.Add(opened->steps());
}

void Pipeline::Merge(ByteReader* part) { collector_->Merge(part); }

void Pipeline::AppendPart(std::string* part) {
  collector_->AppendPart(part, [this](Item* item) { LoadContent(item, /*shown_only=*/true); });
}

uint64_t Pipeline::Finish(absl::FunctionRef<void(std::span<const Value> row)> visit) {
  uint64_t total = 0;
  for (const Stage& stage : plan_.stages) {
    if (stage.sets_total) total = collector_->seen();
    auto next =
        &stage == &plan_.stages.back() ? nullptr : std::make_unique<Collector>((&stage)[1], &work_);
    uint64_t rank = 0;
    collector_->Drain(stage.offset, [&](Item* item) {
      item->record.number = rank++;
      if (next != nullptr) return next->Add(item);
      LoadContent(item, /*shown_only=*/true);
      visit(RowOf(&item->record));
    });
    collector_ = std::move(next);
  }
  return total;
}

std::vector<Value> Pipeline::RowOf(Record* record) const {
  std::vector<Value> row;
  for (const auto& [name, slot, shows_null] : plan_.outputs) {
    if (record->values[slot].is_null() && !shows_null) continue;
    row.emplace_back(name);
    row.push_back(std::move(record->values[slot]));
  }
  if (!plan_.whole_hash.has_value()) return row;
  for (auto pairs = record->values[*plan_.whole_hash].items(); pairs.size() >= 2;
       pairs = pairs.subspan(2)) {
    if (pairs[0].text() == nullptr) ThrowDamagedPart();
    work_.Step(plan_.outputs.size());
    if (std::ranges::count(plan_.outputs, *pairs[0].text(), &Aggregation::Output::name) == 0)
      row.insert(row.end(), pairs.begin(), pairs.begin() + 2);
  }
  return row;
}

}  // namespace holdfast::search
