#include "search/aggregate/plan.h"

#include <algorithm>
#include <map>
#include <utility>

namespace holdfast::search {
namespace {

// A plan is made without giving way.
constexpr size_t kMostClauses = 1024;
constexpr size_t kMostProperties = 4096;
constexpr size_t kMostPlanBytes = size_t{4} << 20;
constexpr uint64_t kSortedByDefault = 10;

std::string_view WithoutAt(std::string_view name) {
  return name.substr(name.starts_with('@') ? 1 : 0);
}

class Planner {
 public:
  Planner(const Schema& schema, int default_dialect)
      : schema_(schema), options_(schema, default_dialect) {}

  Aggregation Parse(Words::Span args) {
    // Steps need the query's distances and the parameters, which may come after them.
    for (Words in = OptionsOf(args); !in.empty();) {
      if (!TakeClause(&in) && !TakeOption(&in) && !options_.Take(&in)) in.FailUnknown();
      if (clauses_.size() > kMostClauses)
        throw Error{"ERR an aggregation may have 1,024 steps at most"};
    }
    plan_.selection = options_.Select(args[0]);
    Begin();
    for (const Clause& clause : clauses_) {
      Words in(clause.words, clause.option);
      if (clause.option == "LOAD") AddLoads(clause, &in);
      if (clause.option == "APPLY" || clause.option == "FILTER") AddComputation(clause);
      if (clause.option == "GROUPBY") AddGroups(clause, &in);
      if (clause.option == "SORTBY") AddSort(clause, &in);
      if (clause.option == "LIMIT") AddLimit(&in);
    }
    if (!FollowsSort()) EndStage();
    if (unlimited_sort_.has_value()) plan_.stages[*unlimited_sort_].count = kSortedByDefault;
    SetWidths();
    return std::move(plan_);
  }

 private:
  struct Clause {
    std::string_view option;
    std::string_view head = {};  // an expression, a reducer, or LOAD's star
    Words::Span words = {};
    std::optional<std::string_view> alias = {};
    std::optional<uint64_t> most = {};
  };
  struct Property {
    std::optional<size_t> slot;  // none: it is loaded once a step uses it
    std::string source = {};     // empty: no LOAD has named it
    bool is_folded = false;
  };

  // ---- Words

  bool TakeClause(Words* in) {
    const bool may_reduce = !clauses_.empty() && (clauses_.back().option == "GROUPBY" ||
                                                  clauses_.back().option == "REDUCE");
    if (!in->TakeAny({"LOAD", "APPLY", "FILTER", "GROUPBY", "REDUCE", "SORTBY", "LIMIT"}))
      return false;
    Clause& clause = clauses_.emplace_back(Clause{in->option()});
    const std::string_view option = clause.option;
    if (option == "REDUCE" && !may_reduce) in->Fail("it has to follow GROUPBY");
    if (option == "APPLY" || option == "FILTER" || option == "REDUCE") clause.head = in->Next();
    if (option == "LOAD" && in->Take("*")) {
      clause.head = "*";
    } else if (option != "APPLY" && option != "FILTER") {
      clause.words = option == "LIMIT" ? in->Next(2) : in->List(3 * kMostFields);
    }
    if ((option == "APPLY" || option == "REDUCE") && in->Take("AS")) clause.alias = in->Next();
    if (option == "SORTBY" && in->Take("MAX")) clause.most = in->Number(0, UINT64_MAX);
    return true;
  }

  bool TakeOption(Words* in) {
    if (in->Take("ADDSCORES")) return adds_scores_ = true;
    if (!in->Take("WITHCURSOR")) return false;
    Aggregation::Cursor& cursor = plan_.cursor.emplace(Aggregation::Cursor{});
    while (in->TakeAny({"COUNT", "MAXIDLE"})) {
      (in->option() == "COUNT" ? cursor.count : cursor.most_idle_ms) = in->Number(1, INT64_MAX);
    }
    return true;
  }

  // ---- Properties

  void CountBytes(size_t bytes) {
    if ((bytes_ += bytes) <= kMostPlanBytes && width_ <= kMostProperties) return;
    throw Error{
        "ERR an aggregation may have 4,096 properties, and 4 MB of them and of parsed expressions, "
        "at most"};
  }

  size_t AddLoad(Load load) {
    load.slot = width_;
    plan_.loads.push_back(std::move(load));
    return width_++;
  }

  Property& Define(std::string_view name, size_t slot, bool shows_null) {
    CountBytes(128 + name.size());
    const auto [entry, is_new] = properties_.insert_or_assign(std::string(name), Property{slot});
    Aggregation::Output& output =
        is_new ? plan_.outputs.emplace_back()
               : *std::ranges::find(plan_.outputs, name, &Aggregation::Output::name);
    output = {entry->first, slot, shows_null};
    return entry->second;
  }

  // A field of the schema needs no LOAD.
  size_t SlotOf(std::string_view name) {
    if (const auto it = properties_.find(name); it != properties_.end()) {
      Property& known = it->second;
      if (!known.slot.has_value()) {
        std::optional<Source> source = schema_.SourceOf(known.source);
        known.slot = source.has_value()
                         ? AddLoad({.kind = Load::Kind::kValue, .source = std::move(*source)})
                         : width_++;
      }
      return *known.slot;
    }
    const Field* const field = schema_.Find(name);
    if (is_grouped_ || (field == nullptr && name != "__key" && !plan_.whole_hash.has_value()))
      ThrowUnknownProperty(name);
    if (name == "__key") return *Define(name, AddLoad({Load::Kind::kName}), false).slot;
    if (plan_.whole_hash.has_value()) {
      LoadAs(name, name);
      return SlotOf(name);
    }
    // Redis has the lower case of these at hand, and programs expect that.
    const bool folds =
        field->is_sortable && schema_.SortsFolded(*field) && !field->is_case_sensitive;
    const size_t slot =
        AddLoad({.kind = folds ? Load::Kind::kFoldedValue : Load::Kind::kValue, .source = {field}});
    Define(name, slot, false).is_folded = folds;
    return slot;
  }

  void LoadAs(std::string_view from, std::string_view name) {
    if (const auto it = properties_.find(name); it != properties_.end() && !it->second.is_folded) {
      if (from == name || from == it->second.source) return;
      throw Error{"ERR Bad arguments for LOAD: the property `" + Shown(name) + "` is given twice"};
    }
    CountBytes(4 * from.size());
    const Probe* const probe = plan_.selection.query.FindDistance(from);
    if (from == "__key" || probe != nullptr) {
      Define(name,
             AddLoad({.kind = probe != nullptr ? Load::Kind::kDistance : Load::Kind::kName,
                      .probe = probe}),
             false);
      return;
    }
    std::optional<Source> source = schema_.SourceOf(from);
    const size_t slot = source.has_value()
                            ? AddLoad({.kind = Load::Kind::kText, .source = std::move(*source)})
                            : width_++;
    Define(name, slot, false) = {std::nullopt, std::string(from)};
  }

  // ---- Steps

  void Begin() {
    const ParsedQuery& query = plan_.selection.query;
    for (const auto& probe : query.probes) {
      if (!probe->name.empty()) LoadAs(probe->name, probe->name);
    }
    if (adds_scores_) Define("__score", AddLoad({Load::Kind::kScore}), false);
    if (!adds_scores_) plan_.selection.formula = Formula::kConstant;
    if (query.nearest != nullptr) {
      open_.keys = {{AddLoad({Load::Kind::kRemoteness})}};
      EndStage().count = query.nearest->count;
      open_.keys = {{SlotOf(query.nearest->name)}};
      EndStage();
      first_own_ = plan_.stages.size();
    }
    open_.sets_total = true;
  }

  Stage& EndStage() { return plan_.stages.emplace_back(std::exchange(open_, {})); }
  // Whether the last step was SORTBY or LIMIT.
  bool FollowsSort() const {
    return plan_.stages.size() > first_own_ && open_.computations.empty();
  }
  void SetWidths() {
    for (; with_width_ < plan_.stages.size(); ++with_width_)
      plan_.stages[with_width_].width = width_;
  }

  void AddLoads(const Clause& clause, Words* in) {
    if (is_grouped_) in->Fail("it has to come before GROUPBY");
    for (const auto& [name, property] : properties_) {
      if (clause.head == "*" && property.is_folded) LoadAs(name, name);
    }
    if (clause.head == "*" && schema_.is_json()) LoadAs("$", "$");
    if (clause.head == "*" && !schema_.is_json() && !plan_.whole_hash.has_value())
      plan_.whole_hash = AddLoad({Load::Kind::kWholeHash});
    while (!in->empty()) {
      const std::string_view from = WithoutAt(in->Next());
      LoadAs(from, in->Take("AS") ? in->Next() : from);
    }
  }

  void AddComputation(const Clause& clause) {
    Expression expression = ParseExpression(clause.head, options_.parameters(),
                                            [this](std::string_view name) { return SlotOf(name); });
    CountBytes(expression.MemoryBytes());
    const bool filters = clause.option == "FILTER";
    open_.sets_total |= filters;
    open_.computations.push_back(
        {std::move(expression),
         filters ? std::nullopt : Define(clause.alias.value_or(clause.head), width_++, true).slot});
  }

  void AddGroups(const Clause& clause, Words* in) {
    const auto slot_of = [this](std::string_view name) { return SlotOf(WithoutAt(name)); };
    std::vector<std::string> names;
    while (!in->empty()) open_.keys.push_back({SlotOf(names.emplace_back(WithoutAt(in->Next())))});
    for (const Clause* one = &clause; one != &clauses_.back() && (++one)->option == "REDUCE";) {
      open_.reducers.push_back(ParseReducer(one->head, one->words, slot_of));
      std::string generated = "__generated_alias" + std::string(one->head);
      for (size_t i = 0; i < one->words.size(); ++i)
        generated.append(i > 0 ? "," : "").append(WithoutAt(one->words[i]));
      names.emplace_back(one->alias.value_or(ToLower(generated)));
    }
    EndStage().groups = is_grouped_ = true;
    SetWidths();
    first_own_ = plan_.stages.size();
    open_.sets_total = true;
    width_ = 0;
    properties_.clear();
    plan_.outputs.clear();
    plan_.whole_hash.reset();
    std::erase_if(plan_.loads, [](const Load& load) { return load.kind >= Load::Kind::kText; });
    unlimited_sort_.reset();
    has_limit_ = false;
    for (const std::string& name : names) {
      if (properties_.contains(name)) in->Fail("the property `" + Shown(name) + "` is given twice");
      Define(name, width_++, true);
    }
  }

  // As in Redis, a LIMIT right in front applies to the sorted records.
  void AddSort(const Clause& clause, Words* in) {
    Stage& stage =
        FollowsSort() && plan_.stages.back().keys.empty() ? plan_.stages.back() : EndStage();
    while (!in->empty()) {
      stage.keys.push_back(
          {SlotOf(WithoutAt(in->Next())), in->TakeAny({"ASC", "DESC"}) && in->option() == "DESC"});
    }
    unlimited_sort_.reset();
    if (clause.most.value_or(0) > 0) {
      Narrow(&stage, 0, *clause.most - std::min(*clause.most, stage.offset));
    } else if (!has_limit_) {
      unlimited_sort_ = plan_.stages.size() - 1;
    }
  }

  void AddLimit(Words* in) {
    const uint64_t offset = in->Number(0, kMostResults);
    const bool joins =
        plan_.stages.size() > first_own_ && !open_.sets_total;  // no filter is between
    Narrow(joins ? &plan_.stages.back() : &EndStage(), offset, in->Number(0, UINT64_MAX));
    unlimited_sort_.reset();
    has_limit_ = true;
  }

  static void Narrow(Stage* stage, uint64_t offset, uint64_t count) {
    const uint64_t before = stage->count.value_or(UINT32_MAX);
    stage->offset += offset;
    stage->count = std::min(count, before - std::min(before, offset));
  }

  const Schema& schema_;
  QueryOptions options_;
  std::vector<Clause> clauses_;
  bool adds_scores_ = false;
  size_t bytes_ = 0;

  Aggregation plan_;
  Stage open_;  // has no collection yet
  bool is_grouped_ = false;
  size_t with_width_ = 0;  // stages
  // Since the last GROUPBY.
  std::map<std::string, Property, std::less<>> properties_;
  size_t width_ = 0;
  size_t first_own_ = 0;  // the first stage that a SORTBY or LIMIT has made
  std::optional<size_t> unlimited_sort_;
  bool has_limit_ = false;
};

}  // namespace

Aggregation ParseAggregation(Words::Span args, const Schema& schema, int default_dialect) {
  return Planner(schema, default_dialect).Parse(args);
}

}  // namespace holdfast::search
