#include "search/aggregate/reducers.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>
#include "base/rng.h"
#include "search/values/functions.h"

namespace holdfast::search {
namespace {

using Kind = Reducer::Kind;

constexpr std::pair<std::string_view, Reducer> kReducers[] = {
    {"COUNT", {Kind::kCount}},
    {"COUNT_DISTINCT", {Kind::kDistinct}},
    {"COUNT_DISTINCTISH", {Kind::kDistinct}},
    {"TOLIST", {Kind::kList}},
    {"FIRST_VALUE", {Kind::kFirst, false, 1}},
    {"RANDOM_SAMPLE", {Kind::kSample}},
    {"SUM", {Kind::kSum}},
    {"AVG", {Kind::kMean}},
    {"STDDEV", {Kind::kDeviation}},
    {"MIN", {Kind::kExtreme, false, 1}},
    {"MAX", {Kind::kExtreme, true, 1}},
    {"QUANTILE", {Kind::kQuantile}},
};

// What rounding takes from a + b.
double ErrorOfSum(double a, double b) {
  return std::abs(a) >= std::abs(b) ? b - ((a + b) - a) : a - ((a + b) - b);
}

// A list that orders as FIRST_VALUE or RANDOM_SAMPLE prefers the record, and ends with its value.
Value Candidate(const Reducer& reducer, const Record& record) {
  thread_local Rng rng(RandomSeed());
  const Value& value = record.values[reducer.slot];
  if (reducer.kind == Kind::kSample)
    return Value(std::vector{Value(static_cast<double>(rng.Next())), value});
  const Value by = reducer.by.has_value() ? record.values[*reducer.by] : Value();
  const uint64_t number = reducer.descends ? ~record.number : record.number;
  return Value(std::vector{Truth(by.is_null() != reducer.descends), by,
                           Value(static_cast<double>(number >> 32)),
                           Value(static_cast<uint32_t>(number)), Value(record.name), value});
}

}  // namespace

Reducer ParseReducer(std::string_view name, Words::Span args,
                     absl::FunctionRef<size_t(std::string_view property)> slot_of) {
  const auto* const found = std::ranges::find_if(
      kReducers, [name](const auto& one) { return EqualsIgnoreCase(one.first, name); });
  if (found == std::end(kReducers)) ThrowUnsupported("the reducer " + Shown(name));
  Reducer reducer = found->second;
  Words in(args, found->first);
  if (reducer.kind != Kind::kCount) reducer.slot = slot_of(in.Next());
  if (reducer.kind == Kind::kSample) reducer.kept = in.Number(1, kMostResults);
  if (reducer.kind == Kind::kQuantile) reducer.quantile = in.Real(0, 1);
  if (reducer.kind == Kind::kFirst && in.Take("BY")) {
    reducer.by = slot_of(in.Next());
    reducer.descends = in.TakeAny({"ASC", "DESC"}) && in.option() == "DESC";
  }
  if (!in.empty()) in.Fail("there are too many");
  return reducer;
}

// ---- Sums

void ExactSum::Add(double number) {
  size_t kept = 0;
  for (const double part : parts) {
    if (const double error = ErrorOfSum(number, part); error != 0) parts[kept++] = error;
    number += part;
  }
  parts.resize(std::isfinite(number) ? kept : 0);
  parts.push_back(number);
}

void ExactSum::AddProduct(double a, double b) {
  Add(a * b);
  Add(std::fma(a, b, -(a * b)));
}

double ExactSum::Rounded() const {
  double sum = 0;
  for (size_t left = parts.size(); left-- > 0;) {
    const double error = ErrorOfSum(sum, parts[left]);
    sum += parts[left];
    if (error == 0) continue;
    // If that was a tie, the parts that are left decide it.
    const bool is_beyond = left > 0 && (error < 0) == (parts[left - 1] < 0);
    return is_beyond && ErrorOfSum(sum, 2 * error) == 0 ? sum + 2 * error : sum;
  }
  return sum;
}

// ---- States

void Reduction::Add(const Reducer& reducer, const Record& record, Work* work) {
  if (reducer.kind == Kind::kCount) {
    ++count_;
    return;
  }
  const Value& value = record.values[reducer.slot];
  if (value.is_null() && reducer.kind != Kind::kFirst) return;
  if (reducer.kind == Kind::kFirst || reducer.kind == Kind::kSample)
    return Keep(reducer, Candidate(reducer, record), 1, work);
  for (const Value& item : value.items()) {
    work->Step(item.MemoryBytes());
    if (reducer.kind == Kind::kDistinct || reducer.kind == Kind::kList) {
      Keep(reducer, item, 1, work);
    } else if (const std::optional<double> number = item.ToNumber()) {
      ++count_;
      reducer.kind >= Kind::kExtreme ? Keep(reducer, Value(*number), 1, work) : sum_.Add(*number);
      if (reducer.kind == Kind::kDeviation) squares_.AddProduct(*number, *number);
    }
  }
}

void Reduction::Keep(const Reducer& reducer, const Value& value, uint64_t times, Work* work) {
  work->Step(128 + value.MemoryBytes());
  const auto [entry, is_new] = values_.try_emplace(value, 0);
  entry->second += times;
  if (is_new) work->Hold(value.MemoryBytes());
  if (values_.size() <= reducer.kept) return;
  const auto worst = reducer.descends ? values_.begin() : std::prev(values_.end());
  work->Free(worst->first.MemoryBytes());
  values_.erase(worst);
}

void Reduction::AppendTo(std::string* part, Work* work) const {
  AppendFields(part, count_);
  for (const ExactSum* const sum : {&sum_, &squares_}) {
    AppendFields(part, sum->parts.size());
    for (const double number : sum->parts) AppendFields(part, std::bit_cast<uint64_t>(number));
  }
  AppendFields(part, values_.size());
  for (const auto& [value, times] : values_) {
    AppendFields(part, times);
    AppendValues(part, {&value, 1}, work);
  }
}

void Reduction::Merge(const Reducer& reducer, ByteReader* part, Work* work) {
  count_ += TakeFromPart<uint64_t>(part);
  for (ExactSum* const sum : {&sum_, &squares_}) {
    for (const uint64_t bits : TakeFromPart<std::vector<uint64_t>>(part))
      sum->Add(std::bit_cast<double>(bits));
  }
  for (auto left = TakeFromPart<uint64_t>(part); left > 0; --left) {
    const auto times = TakeFromPart<uint64_t>(part);
    for (const Value& value : TakeValues(part, work)) Keep(reducer, value, times, work);
  }
}

// Of a sample: from n times the sum of squares, less the square of the sum.
double Reduction::Deviation() const {
  if (count_ < 2) return 0;
  const auto count = static_cast<double>(count_);
  ExactSum spread;
  for (const double square : squares_.parts) spread.AddProduct(square, count);
  for (const double a : sum_.parts) {
    for (const double b : sum_.parts) spread.AddProduct(-a, b);
  }
  return std::sqrt(std::abs(spread.Rounded()) / count / (count - 1));
}

Value Reduction::TakeResult(const Reducer& reducer, Work* work) {
  const auto count = static_cast<double>(count_);
  const auto distinct = static_cast<double>(values_.size());
  const bool is_list = reducer.kind == Kind::kList || reducer.kind == Kind::kSample;
  const bool has_candidates = reducer.kind == Kind::kFirst || reducer.kind == Kind::kSample;
  std::vector<Value> chosen;
  if (is_list) chosen.reserve(values_.size());
  for (uint64_t seen = 0; !values_.empty(); values_.erase(values_.begin())) {
    const auto& [value, times] = *values_.begin();
    if (has_candidates && value.items().empty()) ThrowDamagedPart();
    if (is_list || (chosen.empty() && Ratio(seen += times, count_) >= reducer.quantile)) {
      chosen.push_back(has_candidates ? value.items().back() : value);
    }
    work->Step(value.MemoryBytes());
    work->Free(value.MemoryBytes());
  }
  switch (reducer.kind) {
    case Kind::kCount:
      return Value(count);
    case Kind::kDistinct:
      return Value(distinct);
    case Kind::kSum:
      return Value(sum_.Rounded());
    case Kind::kMean:
      return count_ > 0 ? Value(sum_.Rounded() / count) : Value();
    case Kind::kDeviation:
      return Value(Deviation());
    default:
      return is_list ? Value(std::move(chosen)) : chosen.empty() ? Value() : chosen[0];
  }
}

}  // namespace holdfast::search
