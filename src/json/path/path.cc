#include "json/path/path.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/text_file.h"
#include "json/text/number.h"
#include "json/text/parse.h"
#include "json/text/text.h"

namespace holdfast::json {
namespace {

using Op = Expression::Op;

class PathParser {
 public:
  explicit PathParser(std::string_view text) : text_(text), rest_(text) {}

  Path Run() {
    Path path{text_, /*is_legacy=*/true, {}};
    if (text_ == ".") return path;
    // `$id` is an older path, to a member of that name.
    if (text_.size() == 1 || (text_.size() > 1 && !IsNameByte(text_[1]))) {
      path.is_legacy = !Take("$");
    }
    if (rest_.empty() && !path.is_legacy) return path;
    if (!IsUtf8(text_)) throw Error{"invalid JSON path: it isn't UTF-8"};
    if (path.is_legacy && !rest_.starts_with('.') && !rest_.starts_with('[')) {
      path.segments.emplace_back().selectors.push_back(TakeShorthand());
    }
    TakeSegments(&path.segments);
    if (!rest_.empty()) Fail("expected . or [; write other names as [\"name\"]");
    return path;
  }

 private:
  static constexpr size_t kMostParts = 10'000;
  static constexpr size_t kMostNesting = 64;
  // A filter may walk a whole document while the one around it does, on the same stack.
  static constexpr size_t kMostNestedFilters = 8;
  static constexpr size_t kMostPatterns = 32;

  static bool IsNameByte(char c) {
    const auto byte = static_cast<unsigned char>(c);
    return absl::ascii_isalnum(byte) || byte >= 0x80 || c == '_' || c == '-' || c == ':' ||
           c == '$';
  }

  [[noreturn]] void Fail(const std::string& why) const {
    throw Error{"invalid JSON path at offset " + std::to_string(text_.size() - rest_.size()) +
                ": " + why};
  }
  void CountUp(size_t* count, size_t most, const char* what) const {
    if (++*count > most) Fail("a path may have " + std::to_string(most) + " " + what + " at most");
  }
  void CountPart() { CountUp(&parts_, kMostParts, "selectors and operands"); }

  // ---- Tokens

  std::string_view TakeBytes(size_t size) {
    const std::string_view bytes = rest_.substr(0, size);
    rest_.remove_prefix(bytes.size());
    return bytes;
  }
  void SkipBlanks() {
    while (!rest_.empty() && absl::ascii_isspace(static_cast<unsigned char>(rest_[0])))
      TakeBytes(1);
  }
  bool Take(std::string_view token) {
    SkipBlanks();
    return rest_.starts_with(token) && !TakeBytes(token.size()).empty();
  }
  void Expect(std::string_view token) {
    if (!Take(token)) Fail("expected " + std::string(token));
  }
  bool IsAtString() {
    SkipBlanks();
    return rest_.starts_with('"') || rest_.starts_with('\'');
  }

  std::optional<int64_t> TakeInteger() {
    constexpr int64_t kLargest = int64_t{1} << 53;  // beyond every array, and safe to add
    SkipBlanks();
    int64_t value = 0;
    const auto [end, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), value);
    if (error == std::errc::invalid_argument) return std::nullopt;
    if (error != std::errc()) Fail("an index has 64 bits at most");
    TakeBytes(static_cast<size_t>(end - rest_.data()));
    return std::clamp(value, -kLargest, kLargest);
  }

  // As canonical text. An unknown escape keeps its backslash, as patterns need it.
  std::string TakeString() {
    const char stops[] = {TakeBytes(1)[0], '\\', '\0'};
    std::string text = "\"";
    bool has_escapes = false;
    while (true) {
      text.append(Inside(Quote(TakeBytes(rest_.find_first_of(stops)))));
      if (rest_.empty() || rest_ == "\\") Fail("a string lacks its closing quote");
      if (TakeBytes(1) != "\\") break;
      has_escapes = true;
      if (rest_[0] == '\'') {
        text.append(TakeBytes(1));
      } else if (std::string_view("\"\\/bfnrtu").find(rest_[0]) != std::string_view::npos) {
        text.append("\\").append(TakeBytes(1));
      } else {
        text.append("\\\\");
      }
    }
    text.push_back('"');
    if (!has_escapes) return text;
    try {
      Work work;
      return Parse(text, &work).text;
    } catch (const Error&) {
      Fail("a string has a bad \\u escape, or half a surrogate pair");
    }
  }

  // ---- Segments

  void TakeSegments(std::vector<Segment>* segments) {
    while (true) {
      Segment segment;
      segment.descends = Take("..");
      const bool has_dot = segment.descends || Take(".");
      if (Take("[")) {
        do {
          segment.selectors.push_back(TakeSelector());
        } while (Take(","));
        Expect("]");
      } else if (has_dot) {
        segment.selectors.push_back(TakeShorthand());
      } else {
        return;
      }
      segments->push_back(std::move(segment));
    }
  }

  Selector TakeShorthand() {
    CountPart();
    if (Take("*")) return Wildcard();
    const auto size = std::ranges::find_if_not(rest_, IsNameByte) - rest_.begin();
    if (size == 0) Fail("expected a name or *; write other names as [\"name\"]");
    return Quote(TakeBytes(static_cast<size_t>(size)));
  }

  Selector TakeSelector() {
    CountPart();
    if (IsAtString()) return TakeString();
    if (Take("*")) return Wildcard();
    if (Take("?")) {
      CountUp(&filters_, kMostNestedFilters, "filters inside each other");
      auto filter = std::make_unique<Expression>(AsTest(TakeOr()));
      --filters_;
      return filter;
    }
    Slice slice;
    slice.start = TakeInteger();
    if (!Take(":")) {
      if (!slice.start.has_value()) Fail("expected a quoted name, an index, a slice, * or ?");
      return *slice.start;
    }
    slice.end = TakeInteger();
    if (Take(":")) slice.step = TakeInteger().value_or(1);
    return slice;
  }

  // ---- Filters

  template <typename... Operands>
  static Expression Make(Op op, Operands... operands) {
    Expression made{op};
    (made.operands.push_back(std::move(operands)), ...);
    return made;
  }
  Expression AsTest(Expression operand) const {
    if (!operand.is_test()) Fail("expected a comparison");
    return operand;
  }
  Expression AsValue(Expression operand) const {
    if (!operand.has_value()) Fail("a condition has no value");
    if (!std::ranges::all_of(operand.segments, &Segment::is_singular)) {
      Fail("only a path of names and indexes has a value; test several as in @.tags[?@ == 1]");
    }
    return operand;
  }

  Expression TakeChain(Op op, std::string_view token, Expression (PathParser::*take_operand)()) {
    Expression first = (this->*take_operand)();
    if (!Take(token)) return first;
    Expression chain = Make(op, AsTest(std::move(first)));
    do {
      chain.operands.push_back(AsTest((this->*take_operand)()));
    } while (Take(token));
    return chain;
  }
  Expression TakeOr() { return TakeChain(Op::kOr, "||", &PathParser::TakeAnd); }
  Expression TakeAnd() { return TakeChain(Op::kAnd, "&&", &PathParser::TakeComparison); }

  Expression TakeComparison() {
    constexpr std::pair<std::string_view, Op> kComparisons[] = {
        {"==", Op::kEqual}, {"!=", Op::kEqual}, {"<=", Op::kLessOrEqual}, {">=", Op::kLessOrEqual},
        {"<", Op::kLess},   {">", Op::kLess},   {"=~", Op::kPattern}};
    Expression left = TakeOperand();
    for (const auto& [token, op] : kComparisons) {
      if (!Take(token)) continue;
      if (op == Op::kPattern) return TakePattern(std::move(left), Pattern::Use::kOperator);
      Expression made = Make(op, AsValue(std::move(left)), AsValue(TakeOperand()));
      if (token[0] == '>') std::swap(made.operands[0], made.operands[1]);
      return token[0] == '!' ? Make(Op::kNot, std::move(made)) : std::move(made);
    }
    if (rest_.substr(0, 1).find_first_of("+-*/%") == 0) Fail("Holdfast has no arithmetic in paths");
    return left;
  }

  Expression TakePattern(Expression subject, Pattern::Use use) {
    CountUp(&patterns_, kMostPatterns, "patterns");
    Expression made = Make(Op::kPattern, AsValue(std::move(subject)), AsValue(TakeOperand()));
    made.pattern = std::make_unique<Pattern>(use);
    return made;
  }

  Expression TakeOperand() {
    CountPart();
    CountUp(&nesting_, kMostNesting, "levels of nesting");
    Expression operand{Op::kLiteral};
    if (Take("!")) {
      operand = Make(Op::kNot, AsTest(TakeOperand()));
    } else if (Take("(")) {
      operand = TakeOr();
      Expect(")");
    } else if (const bool is_current = Take("@"); is_current || Take("$")) {
      operand.op = is_current ? Op::kFromCurrent : Op::kFromRoot;
      TakeSegments(&operand.segments);
    } else if (IsAtString()) {
      operand.literal = TakeString();
    } else if (const size_t size = ScanNumber(rest_).size; size > 0) {
      operand.literal = Number::Of(TakeBytes(size)).Text();
    } else {
      operand = TakeWord();
    }
    --nesting_;
    return operand;
  }

  // A literal, or the call of a function.
  Expression TakeWord() {
    const std::string word(
        TakeBytes(std::min<size_t>(32, rest_.find_first_not_of("abcdefghijklmnopqrstuvwxyz_"))));
    if (word == "true" || word == "false" || word == "null") {
      return {.op = Op::kLiteral, .literal = word};
    }
    if (word.empty() || !Take("(")) Fail("expected @, $, a literal or a function");
    Expression made = TakeOperand();
    if (word == "match" || word == "search") {
      Expect(",");
      made = TakePattern(std::move(made),
                         word == "match" ? Pattern::Use::kMatch : Pattern::Use::kSearch);
    } else if (word == "length") {
      made = Make(Op::kLength, AsValue(std::move(made)));
    } else if (word == "count" || word == "value") {
      if (!made.is_test() || !made.has_value()) Fail(word + "() takes a path");
      made = Make(word == "count" ? Op::kCount : Op::kValue, std::move(made));
    } else {
      Fail("there is no function " + word + ", only count, length, match, search and value");
    }
    Expect(")");
    return made;
  }

  const std::string_view text_;
  std::string_view rest_;
  size_t parts_ = 0;
  size_t nesting_ = 0;
  size_t filters_ = 0;
  size_t patterns_ = 0;
};

}  // namespace

bool Segment::is_singular() const {
  return !descends && selectors.size() == 1 &&
         (std::holds_alternative<std::string>(selectors[0]) ||
          std::holds_alternative<int64_t>(selectors[0]));
}

Path ParsePath(std::string_view text) {
  if (text.size() > kMostDocumentBytes) throw Error{"a JSON path may have 64 MB at most"};
  return PathParser(text).Run();
}

}  // namespace holdfast::json
