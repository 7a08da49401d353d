#include "search/values/expression.h"

#include <absl/container/inlined_vector.h>
#include <charconv>
#include <string>
#include <utility>
#include "base/numbers.h"

namespace holdfast::search {
namespace {

// These bound the recursion.
constexpr size_t kMostOperands = 1024;
constexpr size_t kMostExpressionLevels = 128;

// With their precedence. None begins with an earlier one.
constexpr std::pair<std::string_view, int> kOperators[] = {
    {"||", 1}, {"&&", 2}, {"==", 3}, {"!=", 3}, {"<=", 3}, {">=", 3}, {"<", 3},
    {">", 3},  {"+", 4},  {"-", 4},  {"*", 5},  {"/", 5},  {"%", 5},  {"^", 6}};

class ExpressionParser : Scanner {
 public:
  ExpressionParser(std::string_view text, const Parameters& parameters,
                   absl::FunctionRef<size_t(std::string_view)> slot_of)
      : Scanner(text, parameters), slot_of_(slot_of) {}

  Expression Parse() {
    Expression expression = Operation(0);
    if (!AtEnd()) Fail("expected an operator");
    return expression;
  }

 private:
  static constexpr int kUnary = 7;

  // Of operators with at least this precedence.
  Expression Operation(int least) {
    if (++levels_ > kMostExpressionLevels || ++operands_ > kMostOperands) {
      throw Error{"ERR an expression may have 1,024 operands and 128 levels at most"};
    }
    Expression left = Operand();
    while (true) {
      const auto* const next =
          std::ranges::find_if(kOperators, [this](const auto& one) { return Sees(one.first); });
      if (next == std::end(kOperators) || next->second < least) break;
      Expect(next->first);
      left = Apply(next->first, std::move(left),
                   Operation(next->second + (next->first == "^" ? 0 : 1)));
    }
    --levels_;
    return left;
  }

  Expression Operand() {
    if (Take("!")) return Apply("!", Operation(kUnary));
    if (Take("-")) return Apply("-", Expression{.constant = Value(0.0)}, Operation(kUnary));
    if (Take("+")) return Operation(kUnary);
    if (Take("@")) return {.op = Expression::Op::kProperty, .slot = slot_of_(TakeName())};
    if (const auto value = TakeParameter()) return {.constant = Value(*value)};
    for (const std::string_view quote : {"\"", "'"}) {
      if (!Take(quote)) continue;
      Expression text{.constant = Value(TextUntil(quote))};
      Expect(quote);
      return text;
    }
    if (Take("(")) {
      Expression inner = Operation(0);
      Expect(")");
      return inner;
    }
    double number;
    const auto [end, error] =
        std::from_chars(text_.data() + at_, text_.data() + text_.size(), number);
    if (error != std::errc()) return Named();
    at_ = static_cast<size_t>(end - text_.data());
    return {.constant = Value(number)};
  }

  Expression Named() {
    const std::string name = ToLower(TakeName());
    if (name == "null") return {};
    if (name.empty() || !Take("("))
      Fail("expected @property, a number, a string in quotes or a function");
    std::vector<Expression> operands;
    while (operands.empty() ? !Sees(")") : Take(",")) operands.push_back(Operation(0));
    Expect(")");
    return CallOf(name, std::move(operands));
  }

  template <typename... Operands>
  static Expression Apply(std::string_view name, Operands... each) {
    std::vector<Expression> operands;
    (operands.push_back(std::move(each)), ...);
    return CallOf(name, std::move(operands));
  }

  static Expression CallOf(std::string_view name, std::vector<Expression> operands) {
    using enum Expression::Op;
    Expression call{.op = name == "&&"     ? kAnd
                          : name == "||"   ? kOr
                          : name == "case" ? kCase
                                           : kCall,
                    .operands = std::move(operands)};
    if (call.op == kCall) call.function = &FindFunction(name, call.operands.size());
    if (call.op == kCase && call.operands.size() != 3)
      throw Error{"ERR the function case takes 3 arguments"};
    return call;
  }

  const absl::FunctionRef<size_t(std::string_view)> slot_of_;
  size_t levels_ = 0;
  size_t operands_ = 0;
};

}  // namespace

Value Expression::Evaluate(std::span<const Value> slots, Work* work) const {
  const auto operand = [&](size_t i) {
    Value value = operands[i].Evaluate(slots, work);
    work->Step(value.MemoryBytes());
    return value;
  };
  switch (op) {
    case Op::kConstant:
      return constant;
    case Op::kProperty:
      return slots[slot];
    case Op::kAnd:
      return Truth(operand(0).IsTrue() && operand(1).IsTrue());
    case Op::kOr:
      return Truth(operand(0).IsTrue() || operand(1).IsTrue());
    case Op::kCase:
      return operand(operand(0).IsTrue() ? 1 : 2);
    case Op::kCall:
      break;
  }
  absl::InlinedVector<Value, 2> values;
  for (size_t i = 0; i < operands.size(); ++i)
    work->Hold(values.emplace_back(operand(i)).MemoryBytes());
  work->Free(search::MemoryBytes(values));
  return CallFunction(*function, values);
}

size_t Expression::MemoryBytes() const {
  size_t bytes = sizeof *this + constant.MemoryBytes();
  for (const Expression& operand : operands) bytes += operand.MemoryBytes();
  return bytes;
}

Expression ParseExpression(std::string_view text, const Parameters& parameters,
                           absl::FunctionRef<size_t(std::string_view name)> slot_of) {
  return ExpressionParser(text, parameters, slot_of).Parse();
}

}  // namespace holdfast::search
