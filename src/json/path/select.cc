#include "json/path/select.h"

#include <algorithm>
#include <optional>

#include "json/text/number.h"

namespace holdfast::json {
namespace {

using Segments = std::span<const Segment>;

// Evaluates filters in one document.
class Evaluator {
 public:
  Evaluator(Value root, Work* work) : root_(root), work_(work) {}

  bool Holds(const Expression& test, Value current) const;
  Work* work() const { return work_; }

 private:
  using Op = Expression::Op;

  // A computed number is kept in `storage`.
  std::optional<Value> ValueOf(const Expression& operand, Value current,
                               std::string* storage) const;
  // Counts a query's matches, up to `most`.
  size_t Count(const Expression& query, Value current, size_t most,
               std::optional<Value>* last) const;
  std::optional<size_t> LengthOf(Value value) const;
  bool Compare(const Expression& test, Value current) const;
  bool IsLess(Value a, Value b) const;

  const Value root_;
  Work* const work_;
};

// A depth-first walk along a query. Its functions return whether to go on.
class Walk {
 public:
  // The steps that have led to a value, as a list on the stack; nullptr: none.
  struct Trail {
    const Trail* parent;
    const Step& step;
  };
  using Found = absl::FunctionRef<bool(Value value, const Trail* trail)>;

  Walk(const Evaluator& evaluator, Found found) : evaluator_(evaluator), found_(found) {}

  bool From(Value value, Segments segments, const Trail* trail = nullptr) const {
    evaluator_.work()->Step(trail == nullptr ? 0 : trail->step.name.size());
    if (segments.empty()) return found_(value, trail);
    if (!value.is_container()) return true;
    const auto go_on = [this, trail](Segments rest) {
      return [this, trail, rest](const Step& step, Value child) {
        const Trail longer{trail, step};
        return From(child, rest, &longer);
      };
    };
    for (const Selector& selector : segments[0].selectors) {
      evaluator_.work()->Step(value.lookup_bytes());
      if (!Choose(value, selector, go_on(segments.subspan(1)))) return false;
    }
    return !segments[0].descends || value.ForEach(go_on(segments));
  }

 private:
  static bool VisitChild(Value value, const Step& step, Value::Visit visit) {
    const std::optional<Value> child = value.Child(step);
    return !child.has_value() || visit(step, *child);
  }

  bool Choose(Value value, const Selector& selector, Value::Visit visit) const {
    if (const auto* const name = std::get_if<std::string>(&selector)) {
      evaluator_.work()->Step(name->size());
      return VisitChild(value, {.name = *name}, visit);
    }
    if (std::holds_alternative<Wildcard>(selector)) return value.ForEach(visit);
    if (const auto* const filter = std::get_if<Filter>(&selector)) {
      return value.ForEach([&](const Step& step, Value child) {
        evaluator_.work()->Step(step.name.size());
        return !evaluator_.Holds(**filter, child) || visit(step, child);
      });
    }
    if (value.kind() != Kind::kArray) return true;
    if (const auto* const slice = std::get_if<Slice>(&selector)) {
      return ChooseSlice(value, *slice, visit);
    }
    int64_t index = std::get<int64_t>(selector);
    if (index < 0) index += static_cast<int64_t>(value.size());
    return index < 0 || VisitChild(value, {.index = static_cast<size_t>(index)}, visit);
  }

  bool ChooseSlice(Value array, const Slice& slice, Value::Visit visit) const {
    const auto size = static_cast<int64_t>(array.size());
    const int64_t lowest = slice.step < 0 ? -1 : 0;
    const auto bound = [&](std::optional<int64_t> given, bool is_upper) {
      if (!given.has_value()) return is_upper ? size + lowest : lowest;
      return std::clamp(*given < 0 ? *given + size : *given, lowest, size + lowest);
    };
    const int64_t start = bound(slice.start, slice.step < 0);
    const int64_t end = bound(slice.end, slice.step > 0);
    if (slice.step == 0) return true;
    bool goes_on = true;
    if (slice.step == 1) {
      const auto until_end = [&](const Step& step, Value item) {
        return step.index < static_cast<size_t>(end) && (goes_on = visit(step, item));
      };
      array.ForEach(until_end, static_cast<size_t>(start));
      return goes_on;
    }
    for (int64_t i = start; goes_on && (slice.step > 0 ? i < end : i > end); i += slice.step) {
      evaluator_.work()->Step(array.lookup_bytes());
      goes_on = VisitChild(array, {.index = static_cast<size_t>(i)}, visit);
    }
    return goes_on;
  }

  const Evaluator& evaluator_;
  const Found found_;
};

bool Evaluator::Holds(const Expression& test, Value current) const {
  work_->Step();
  const auto holds = [&](const Expression& operand) { return Holds(operand, current); };
  if (test.op == Op::kOr) return std::ranges::any_of(test.operands, holds);
  if (test.op == Op::kAnd) return std::ranges::all_of(test.operands, holds);
  if (test.op == Op::kNot) return !holds(test.operands[0]);
  std::optional<Value> match;
  return test.has_value() ? Count(test, current, 1, &match) > 0 : Compare(test, current);
}

bool Evaluator::Compare(const Expression& test, Value current) const {
  std::string storage[2];
  const std::optional<Value> a = ValueOf(test.operands[0], current, &storage[0]);
  const std::optional<Value> b = ValueOf(test.operands[1], current, &storage[1]);
  const bool may_equal = test.op == Op::kEqual || test.op == Op::kLessOrEqual;
  if (!a.has_value() || !b.has_value()) return may_equal && a.has_value() == b.has_value();
  if (a->kind() != b->kind()) return false;
  if (test.op == Op::kPattern) {
    return a->kind() == Kind::kString && test.pattern->Matches(a->text(), b->text(), work_);
  }
  return (test.op != Op::kEqual && IsLess(*a, *b)) ||
         (may_equal && AreEqual(*a, *b, Numbers::kByValue, work_));
}

bool Evaluator::IsLess(Value a, Value b) const {
  if (a.kind() == Kind::kNumber) {
    return std::is_lt(Number::Of(a.text()).Compare(Number::Of(b.text())));
  }
  if (a.kind() != Kind::kString) return false;
  work_->Step(a.bytes() + b.bytes());
  return Unquote(a.text()) < Unquote(b.text());
}

size_t Evaluator::Count(const Expression& query, Value current, size_t most,
                        std::optional<Value>* last) const {
  size_t count = 0;
  const auto note = [&](Value value, const Walk::Trail* /*trail*/) {
    *last = value;
    return ++count < most;
  };
  Walk(*this, note).From(query.op == Op::kFromRoot ? root_ : current, query.segments);
  return count;
}

std::optional<size_t> Evaluator::LengthOf(Value value) const {
  work_->Step(value.text().size());
  if (value.is_container()) return value.size();
  if (value.kind() != Kind::kString) return std::nullopt;
  const auto continues = [](char c) { return (static_cast<uint8_t>(c) & 0xc0) == 0x80; };
  return UnquotedSize(value.text()) -
         static_cast<size_t>(std::ranges::count_if(value.text(), continues));
}

std::optional<Value> Evaluator::ValueOf(const Expression& operand, Value current,
                                        std::string* storage) const {
  if (operand.op == Op::kLiteral) return Value(operand.literal);
  std::optional<Value> value;
  if (operand.is_test()) return Count(operand, current, 2, &value) == 1 ? value : std::nullopt;
  std::optional<size_t> number;
  if (operand.op == Op::kCount) {
    number = Count(operand.operands[0], current, SIZE_MAX, &value);
  } else {
    value = ValueOf(operand.operands[0], current, storage);
    if (operand.op == Op::kValue || !value.has_value()) return value;
    number = LengthOf(*value);
  }
  if (!number.has_value()) return std::nullopt;
  return Value(*storage = std::to_string(*number));
}

void AddTrail(const Walk::Trail* trail, Match* match) {
  if (trail == nullptr) return;
  AddTrail(trail->parent, match);
  trail->step.AppendTo(&match->location);
  ++match->levels;
}

Matches Collect(Value root, Segments segments, bool with_locations, Work* work) {
  constexpr size_t kMostLocationBytes = size_t{128} << 20;
  Matches matches;
  size_t location_bytes = 0;
  const auto add = [&](Value value, const Walk::Trail* trail) {
    if (matches.size() == kMostMatches) throw Error{"a path may match 1000000 values at most"};
    Match& match = matches.emplace_back(Match{value});
    if (!with_locations) return true;
    AddTrail(trail, &match);
    work->Step(match.location.size());
    if ((location_bytes += match.location.size()) > kMostLocationBytes) {
      throw Error{"the paths of the values that a command changes may have 128 MB at most"};
    }
    return true;
  };
  Walk(Evaluator(root, work), add).From(root, segments);
  return matches;
}

}  // namespace

Matches Select(Value root, Segments segments, Work* work) {
  return Collect(root, segments, /*with_locations=*/false, work);
}

Matches Locate(Value root, Segments segments, Work* work) {
  return Collect(root, segments, /*with_locations=*/true, work);
}

}  // namespace holdfast::json
