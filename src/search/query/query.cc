#include "search/query/query.h"

#include <absl/strings/ascii.h>

#include <cmath>
#include <optional>
#include <utility>

#include "search/index/cells.h"

namespace holdfast::search {
namespace {

using Op = Query::Op;

constexpr size_t kMostQueryBytes = size_t{1} << 20;
constexpr size_t kMostQueryLevels = 1024;
constexpr size_t kMostTerms = 65'536;

bool IsNameByte(char c) { return absl::ascii_isalnum(c) || c == '_' || (c & 0x80) != 0; }

double ToNumber(std::string_view word) {
  double number;
  if (ParseDouble(word, &number)) return number;
  throw Error{"Syntax error: expected a number, not '" + Shown(word) + "'"};
}

// `inwards`: 1 for a lower bound, -1 for an upper one.
uint64_t ToBound(std::string_view word, int inwards) {
  const bool is_open = word.starts_with('(');
  return NumberKey(ToNumber(word.substr(is_open ? 1 : 0))) +
         static_cast<uint64_t>(is_open ? inwards : 0);
}

double MetresOf(std::string_view unit) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"m", 1}, {"km", 1000}, {"mi", 1609.34}, {"ft", 0.3048}};
  for (const auto& [name, metres] : kUnits) {
    if (EqualsIgnoreCase(unit, name)) return metres;
  }
  throw Error{"Syntax error: the unit of a radius is m, km, mi or ft, not '" + Shown(unit) + "'"};
}

class QueryParser {
 public:
  QueryParser(std::string_view text, const Schema& schema, const Parameters& parameters,
              int dialect)
      : text_(text), schema_(schema), parameters_(parameters), dialect_(dialect) {}

  Query Parse() {
    CountBytes(text_.size());
    Query query = Expression();
    if (!AtEnd()) Fail("no ( is open");
    return query;
  }

 private:
  // ---- Structure

  // In dialect 1 `|` binds tighter than a blank, in the others less tightly.
  Query Expression() {
    const Op loose = dialect_ == 1 ? Op::kAnd : Op::kOr;
    const Op tight = dialect_ == 1 ? Op::kOr : Op::kAnd;
    std::vector<Query> groups;
    std::vector<Query> group;
    for (bool ends = false; !ends;) {
      group.push_back(Operand());
      if (Take("=>")) ThrowUnsupported(Sees("[") ? "KNN" : "query attributes (=>)");
      ends = AtEnd() || Sees(")");
      if (!ends && (Take("|") ? Op::kOr : Op::kAnd) == tight) continue;
      groups.push_back(Join(tight, std::exchange(group, {})));
    }
    return Join(loose, std::move(groups));
  }

  Query Operand() {
    const bool negates = Take("-");
    if (!negates && !Take("(")) return Condition();
    if (++levels_ > kMostQueryLevels)
      throw Error{"ERR a query may be nested 1024 levels deep at most"};
    CountTerm();
    Query query = negates ? Not(Operand()) : Expression();
    if (!negates) Expect(")");
    --levels_;
    return query;
  }

  // Not inlined, so that the recursion takes little stack.
  [[gnu::noinline]] Query Condition() {
    CountTerm();
    if (Take("*")) return {};
    if (Take("~")) ThrowUnsupported("optional terms (~)");
    if (Take("ismissing")) return Missing();
    if (!Sees("@")) Fail("expected @field, since Holdfast doesn't support TEXT");
    const Field& field = TakeField();
    if (field.type == FieldType::kNumeric && !Sees(":")) return Comparison(field);
    Expect(":");
    const bool is_tag = field.type == FieldType::kTag;
    if (!Take(is_tag ? "{" : "[")) {
      Fail("a " + std::string(NameOf(field.type)) + " field takes " + (is_tag ? "{ }" : "[ ]"));
    }
    return is_tag ? Tags(field) : Brackets(field);
  }

  const Field& TakeField() {
    Expect("@");
    const size_t offset = at_ - 1;
    std::string name;
    while (at_ < text_.size() && (IsNameByte(text_[at_]) || AtEscape())) name += TakeByte();
    if (const Field* const field = schema_.Find(name)) return *field;
    throw Error{"Unknown field at offset " + std::to_string(offset) + " near " + Shown(name)};
  }

  Query Missing() {
    Expect("(");
    const Field& field = TakeField();
    Expect(")");
    if (field.indexes_missing) return {Op::kMissing, &field};
    throw Error{"ERR 'ismissing' requires field '" + Shown(field.name) +
                "' to be defined with 'INDEXMISSING'"};
  }

  // ---- Tags

  Query Tags(const Field& field) {
    std::vector<Query> tags;
    do {
      CountTerm();
      tags.push_back(dialect_ > 1 && Take("w'") ? Wildcards(field) : Tag(field));
    } while (Take("|"));
    Expect("}");
    return Join(Op::kOr, std::move(tags));
  }

  Query Tag(const Field& field) {
    const bool is_suffix = Take("*");
    std::string tag = TagOf(field, TagText());
    const bool is_prefix = Take("*");
    if (!is_suffix && !is_prefix) {
      if (!tag.empty() || field.indexes_empty) return {Op::kTag, &field, std::move(tag)};
      throw Error{"ERR Use `INDEXEMPTY` in field creation to search for an empty tag"};
    }
    TagPattern pattern;
    if (is_suffix) pattern.AddAnyText();
    pattern.AddText(tag);
    if (is_prefix) pattern.AddAnyText();
    return {Op::kPattern, &field, std::move(pattern)};
  }

  std::string TagText() {
    if (const std::optional<std::string_view> value = TakeParameter()) return std::string(*value);
    for (const std::string_view quote : {"\"", "'"}) {
      if ((quote == "'" && dialect_ == 1) || !Take(quote)) continue;
      std::string text = TextUntil(quote);
      Expect(quote);
      return text;
    }
    std::string text = TextUntil("|{}*");
    if (text.empty()) Fail("expected a tag");
    return text;
  }

  Query Wildcards(const Field& field) {
    TagPattern pattern;
    do {
      // A parameter's stars are no wildcards.
      const auto value = text_.substr(at_).starts_with('$') ? TakeParameter() : std::nullopt;
      const std::string text = std::string(value.value_or("")) + TextUntil("'*?");
      pattern.AddText(field.is_case_sensitive ? text : Folded(text));
      if (AtEnd()) Fail("expected '");
      if (text_[at_] == '*') pattern.AddAnyText();
      if (text_[at_] == '?') pattern.AddAnyCharacter();
    } while (text_[at_++] != '\'');
    return {Op::kPattern, &field, std::move(pattern)};
  }

  // ---- Numbers and positions

  Query Brackets(const Field& field) {
    std::vector<std::string> words;
    while (words.size() < 4 && !AtEnd() && !Sees("]")) {
      words.emplace_back(Take("(") ? "(" : "");
      words.back() += NumberText();
      Take(",");
    }
    Expect("]");
    return RangeOrCircle(field, std::vector<std::string_view>(words.begin(), words.end()));
  }

  Query Comparison(const Field& field) {
    for (const std::string_view sign : {"==", "!=", ">=", "<=", ">", "<"}) {
      if (!Take(sign)) continue;
      const std::string bound = (sign.size() == 1 ? "(" : "") + NumberText();
      std::string_view bounds[] = {bound, bound};
      if (sign[0] == '<') bounds[0] = "-inf";
      if (sign[0] == '>') bounds[1] = "inf";
      Query range = RangeOrCircle(field, bounds);
      return sign[0] == '!' ? Not(std::move(range)) : std::move(range);
    }
    Fail("expected : or a comparison");
  }

  // A number, or a unit.
  std::string NumberText() {
    const bool negates = Sees("-$");
    if (negates || Sees("+$")) ++at_;
    if (const std::optional<std::string_view> value = TakeParameter()) {
      // ToNumber refuses a parameter that would make its bound an open one.
      if (!negates && !value->starts_with('(')) return std::string(*value);
      return FormatDouble(-ToNumber(*value));
    }
    std::string text = TextUntil(" \t\r\n,()[]|@");
    if (text.empty()) Fail("expected a number");
    return text;
  }

  // ---- Characters

  // In dialect 1 a `$` that names no parameter is text.
  std::optional<std::string_view> TakeParameter() {
    if (!Sees("$")) return std::nullopt;
    size_t end = at_ + 1;
    while (end < text_.size() && IsNameByte(text_[end])) ++end;
    const std::string_view name = text_.substr(at_ + 1, end - at_ - 1);
    const auto it = parameters_.find(name);
    if (it == parameters_.end()) {
      if (dialect_ == 1) return std::nullopt;
      throw Error{"ERR No such parameter `" + Shown(name) + "`: give it with PARAMS"};
    }
    at_ = end;
    CountBytes(it->second.size());
    return it->second;
  }

  std::string TextUntil(std::string_view ends) {
    std::string text;
    while (at_ < text_.size() && ends.find(text_[at_]) == std::string_view::npos)
      text += TakeByte();
    return text;
  }

  bool AtEscape() const {
    return text_[at_] == '\\' && at_ + 1 < text_.size() &&
           (absl::ascii_ispunct(text_[at_ + 1]) || absl::ascii_isspace(text_[at_ + 1]));
  }
  char TakeByte() {
    if (AtEscape()) ++at_;
    return text_[at_++];
  }

  // These skip blanks.
  bool AtEnd() {
    while (at_ < text_.size() && absl::ascii_isspace(text_[at_])) ++at_;
    return at_ == text_.size();
  }
  bool Sees(std::string_view token) { return !AtEnd() && text_.substr(at_).starts_with(token); }
  bool Take(std::string_view token) {
    if (!Sees(token)) return false;
    at_ += token.size();
    return true;
  }
  void Expect(std::string_view token) {
    if (!Take(token)) Fail("expected " + std::string(token));
  }

  void CountBytes(size_t bytes) {
    if ((bytes_ += bytes) <= kMostQueryBytes) return;
    throw Error{"ERR a query may have 1 MB at most, with its parameters"};
  }
  void CountTerm() {
    if (++terms_ > kMostTerms) throw Error{"ERR a query may have 65,536 terms at most"};
  }
  [[noreturn]] void Fail(const std::string& why) const {
    const std::string_view rest = text_.substr(at_);
    throw Error{"Syntax error at offset " + std::to_string(at_) + " near " +
                (rest.empty() ? "the end" : Shown(rest.substr(0, rest.find(' ')))) + ": " + why};
  }

  const std::string_view text_;
  const Schema& schema_;
  const Parameters& parameters_;
  const int dialect_;
  size_t at_ = 0;
  size_t levels_ = 0;
  size_t terms_ = 0;
  size_t bytes_ = 0;
};

}  // namespace

Query Not(Query operand) {
  Query query{Op::kNot};
  query.operands.push_back(std::move(operand));
  return query;
}

Query Join(Op op, std::vector<Query> operands) {
  if (operands.size() == 1) return std::move(operands[0]);
  return {.op = op, .operands = std::move(operands)};
}

Query ParseQuery(std::string_view text, const Schema& schema, const Parameters& parameters,
                 int dialect) {
  return QueryParser(text, schema, parameters, dialect).Parse();
}

Query RangeOrCircle(const Field& field, Words::Span words) {
  if (field.type == FieldType::kNumeric && words.size() == 1) {
    const uint64_t key = NumberKey(ToNumber(words[0]));
    return {Op::kRange, &field, Range{key, key}};
  }
  if (field.type == FieldType::kNumeric && words.size() == 2) {
    return {Op::kRange, &field, Range{ToBound(words[0], 1), ToBound(words[1], -1)}};
  }
  if (field.type != FieldType::kGeo || words.size() != 4) {
    throw Error{"Syntax error at field " + Shown(field.name) +
                ": a NUMERIC field takes [min max], a GEO field [longitude latitude radius unit]"};
  }
  commands::GeoArea circle;
  circle.center = {ToNumber(words[0]), ToNumber(words[1])};
  circle.radius = ToNumber(words[2]) * MetresOf(words[3]);
  if (!IsOnEarth(circle.center) || circle.radius < 0 || std::isinf(circle.radius)) {
    throw Error{
        "ERR a circle needs a longitude up to 180, a latitude up to 85.05 and a radius from 0 on"};
  }
  return {Op::kCircle, &field, circle};
}

}  // namespace holdfast::search
