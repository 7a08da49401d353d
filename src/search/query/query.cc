#include "search/query/query.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "search/index/cells.h"
#include "search/top.h"

namespace holdfast::search {
namespace {

using Op = Query::Op;

constexpr size_t kMostQueryLevels = 1024;
constexpr size_t kMostTerms = 65'536;
constexpr size_t kMostProbes = 64;
constexpr size_t kLongestNearWord = 256;
// The punctuation that means nothing in a query. It parts words, as in a text.
constexpr std::string_view kPlainPunctuation = ".,;!?#&+/^<=>`\\";

// What stop words leave. It is dropped from what surrounds it, and finds nothing by itself.
Query Void() { return {Op::kOr}; }
bool IsVoid(const Query& query) { return query.op == Op::kOr && query.operands.empty(); }

// ---- For a guard with a condition that no key can meet, so that it would always pass.

[[noreturn]] void ThrowNoTextField() {
  throw Error{"ERR the query has a word, but no indexed TEXT field for it"};
}

[[noreturn]] void ThrowNoWord() {
  throw Error{
      "ERR IFNONE can't look for a text that has only stop words or punctuation: use a TAG field, "
      "or an index with STOPWORDS 0"};
}

// ---- Numbers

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
  if (const std::optional<double> metres = commands::MetresOfUnit(unit)) return *metres;
  throw Error{"Syntax error: the unit of a radius is m, km, mi or ft, not '" + Shown(unit) + "'"};
}

class QueryParser : Scanner {
 public:
  QueryParser(std::string_view text, const Schema& schema, const QuerySettings& settings)
      : Scanner(text, settings.parameters),
        schema_(schema),
        settings_(settings),
        dialect_(settings.dialect),
        fields_(settings.fields != nullptr ? settings.fields
                                           : FieldList(FieldList(), &schema.texts)) {}

  ParsedQuery Parse() {
    parsed_.root = Sequence();
    CheckNotVoid(parsed_.root);
    if (Take("=>")) Nearest();
    if (!AtEnd()) Fail(Sees(")") ? "no ( is open" : "KNN has to end the query");
    for (const auto& probe : parsed_.probes) {
      if (probe->name.empty() || (parsed_.FindDistance(probe->name) == probe.get() &&
                                  schema_.Find(probe->name) == nullptr))
        continue;
      throw Error{"ERR Property `" + Shown(probe->name) +
                  "` already exists: give the distance another name"};
    }
    return std::move(parsed_);
  }

 private:
  // ---- Structure

  // In dialect 1 `|` binds tighter than a blank, in the others less tightly.
  Query Sequence(bool of_words = false) {
    const Op loose = dialect_ == 1 ? Op::kAnd : Op::kOr;
    const Op tight = dialect_ == 1 ? Op::kOr : Op::kAnd;
    std::vector<Query> groups;
    std::vector<Query> group;
    for (bool ends = false; !ends;) {
      group.push_back(Operand());
      if (TakeArrow()) Attributes(&group.back());
      const size_t end = at_;
      const Op op = Take("|") ? Op::kOr : Op::kAnd;
      ends = of_words ? !SeesText() : op == Op::kAnd && (AtEnd() || Sees(")") || Sees("=>"));
      if (ends) at_ = end;
      if (ends && groups.empty()) return Combine(tight, std::move(group));
      if (ends || op != tight) groups.push_back(Combine(tight, std::exchange(group, {})));
    }
    return Combine(loose, std::move(groups));
  }

  Query Combine(Op op, std::vector<Query> operands) const {
    if (op == Op::kOr && operands.size() > 1) {
      for (const Query& operand : operands) CheckNotVoid(operand);
    }
    std::erase_if(operands, IsVoid);
    if (operands.size() < 2) return operands.empty() ? Void() : std::move(operands[0]);
    Query query = Join(op, std::move(operands));
    if (op == Op::kAnd) query.value = settings_.proximity;
    return query;
  }

  // A guard may drop a stop word that stands beside others, but not a whole condition.
  void CheckNotVoid(const Query& query) const {
    if (settings_.is_guard && IsVoid(query)) ThrowNoWord();
  }

  Query Operand() {
    if (++levels_ > kMostQueryLevels + 1)
      throw Error{"ERR a query may be nested 1024 levels deep at most"};
    CountTerm();
    Query query;
    if (Take("(")) {
      query = Sequence();
      Expect(")");
    } else if (Sees("-") || Sees("~")) {
      query.op = text_[at_++] == '-' ? Op::kNot : Op::kOptional;
      query.scores = query.operands.emplace_back(Reach()).scores && query.op == Op::kOptional;
      if (IsVoid(query.operands[0])) query = Void();
    } else if (const Field* const field = Sees("@") ? &TakeField() : nullptr;
               field != nullptr && field->type == FieldType::kText) {
      const FieldList outer = std::exchange(fields_, TextFields(field));
      const bool was_in_field = std::exchange(is_in_field_, true);
      query = Reach();
      CheckNotVoid(query);
      is_in_field_ = was_in_field;
      fields_ = outer;
    } else {
      query = Condition(field);
    }
    --levels_;
    return query;
  }

  // What `-`, `~` or `@field:` applies to: in dialect 1, all words that follow.
  Query Reach() { return dialect_ == 1 && SeesText() ? Sequence(/*of_words=*/true) : Operand(); }

  // Not inlined, so that the recursion takes little stack.
  [[gnu::noinline]] Query Condition(const Field* field) {
    if (field == nullptr) {
      if (SeesText()) return Text();
      if (Take("*")) return is_in_field_ ? AnyText() : Query();
      if (Take("ismissing")) return Missing();
      Fail("expected a word, @field or (");
    }
    if (field->type == FieldType::kNumeric && !Sees(":")) return Comparison(*field);
    Expect(":");
    const bool is_tag = field->type == FieldType::kTag;
    if (!Take(is_tag ? "{" : "[")) {
      Fail("a " + std::string(NameOf(field->type)) + " field takes " + (is_tag ? "{ }" : "[ ]"));
    }
    if (field->type == FieldType::kVector) return VectorRange(*field);
    return is_tag ? Tags(*field) : Brackets(*field);
  }

  const Field& TakeField(bool needs_at = true) {
    if (!Take("@") && needs_at) Fail("expected @");
    const size_t offset = at_ - 1;
    const std::string name = TakeName();
    const Field* const field = schema_.Find(name);
    if (field == nullptr) {
      throw Error{"Unknown field at offset " + std::to_string(offset) + " near " + Shown(name)};
    }
    if (settings_.is_guard && field->is_unindexed) {
      throw Error{"ERR IFNONE can't look into the field `" + Shown(name) +
                  "`: make the index without its NOINDEX"};
    }
    return *field;
  }

  Query Missing() {
    Expect("(");
    const Field& field = TakeField();
    Expect(")");
    if (field.indexes_missing) return {Op::kMissing, &field};
    throw Error{"ERR 'ismissing' requires field '" + Shown(field.name) +
                "' to be defined with 'INDEXMISSING'"};
  }

  // ---- Attributes

  // Takes `=>{`, but not the arrow of KNN.
  bool TakeArrow() {
    const size_t begin = at_;
    if (Take("=>") && Take("{")) return true;
    at_ = begin;
    return false;
  }

  std::string Setting() {
    if (const std::optional<std::string_view> value = Parameter()) return std::string(*value);
    std::string text = TextUntil(" \t\r\n;]}@$");
    if (text.empty()) Fail("expected a value");
    return text;
  }

  [[gnu::noinline]] void Attributes(Query* query) {
    for (; Take("$"); Take(";")) {
      const std::string name = TakeName();
      Expect(":");
      Set(query, name, Setting());
    }
    Expect("}");
  }

  // Of an AND, or of each among alternatives.
  template <typename T>
  void SetProximity(Query* query, T Proximity::* member, T value) {
    for (Query& one : query->op == Op::kOr ? std::span(query->operands) : std::span(query, 1)) {
      CountTerm();
      if (one.op == Op::kAnd) std::get<Proximity>(one.value).*member = value;
    }
  }

  void Set(Query* query, std::string_view name, std::string_view value) {
    const std::string_view words[] = {name, value};
    Words in(words);
    const auto is_true = [&in] {
      if (!in.TakeAny({"true", "false", "1", "0"})) in.Fail("expected true or false");
      return in.option() == "true" || in.option() == "1";
    };
    if (query->op == Op::kAnyVector) return SetForVector(std::get<Probe*>(query->value), &in);
    if (in.Take("weight")) {
      query->weight *= in.Real(0, kMostWeight);
      query->scores = true;
    } else if (in.Take("slop")) {
      SetProximity(query, &Proximity::slop, TakeSlop(&in));
    } else if (in.Take("inorder")) {
      SetProximity(query, &Proximity::in_order, is_true());
    } else if (in.Take("phonetic")) {
      if (is_true()) ThrowUnsupported("PHONETIC");
    } else if (Probe** const probe = std::get_if<Probe*>(&query->value)) {
      SetForVector(*probe, &in);
    } else {
      in.FailUnknown();
    }
  }

  // ---- Text

  // After the first field of `@a|b:`. Returns those that the enclosing fields and INFIELDS allow.
  [[gnu::noinline]] FieldList TextFields(const Field* field) {
    auto fields = std::make_shared<std::vector<const Field*>>();
    for (; field != nullptr; field = Take("|") ? &TakeField(/*needs_at=*/false) : nullptr) {
      CountTerm();
      if (field->type != FieldType::kText) Fail("only TEXT fields can be listed together");
      if (std::ranges::binary_search(*fields_, field)) fields->push_back(field);
    }
    Expect(":");
    if (Sees("{") || Sees("[")) Fail("a TEXT field takes words");
    std::ranges::sort(*fields);
    return fields;
  }

  Query AnyText() {
    if (settings_.is_guard && fields_->empty()) ThrowNoTextField();
    if (fields_->empty()) return Not(Query());
    std::vector<Query> fields;
    for (const Field* const field : *fields_) {
      if (!fields.empty()) CountTerm();
      fields.push_back({Op::kAnyText, field});
    }
    return Join(Op::kOr, std::move(fields));
  }

  bool IsTextAt(size_t at) const {
    return IsWordAt(at) || (at < text_.size() && !text_.substr(at).starts_with("=>") &&
                            (kPlainPunctuation.find(text_[at]) != std::string_view::npos ||
                             text_[at] == '\'' || text_[at] == '$'));
  }

  bool SeesText() {
    const size_t begin = at_;
    const bool is_function = Take("ismissing") && Take("(");
    at_ = begin;
    return !is_function && (Sees("\"") || Sees("%") || IsTextAt(at_ + (Touches("*") ? 1 : 0)));
  }

  Query Text() {
    if (dialect_ > 1 && Take("w'")) return NewTerm({.pattern = Wildcards(/*tags=*/nullptr)});
    if (Sees("\"") || (dialect_ > 1 && Sees("'"))) return Phrase();
    size_t edits = 0;
    while (edits < kMostEdits && Take("%")) ++edits;
    const bool is_suffix = edits == 0 && Take("*");
    const std::optional<std::string_view> parameter = Parameter();
    const size_t begin = at_;
    while (!parameter.has_value() && IsTextAt(at_)) TakeByte();
    std::vector<std::string> words = WordsOf(parameter.value_or(text_.substr(begin, at_ - begin)));
    const bool is_prefix = edits == 0 && TakeHere("*");
    for (size_t i = 0; i < edits; ++i) Expect("%");

    std::vector<Query> terms;
    for (const std::string& word : words) {
      const bool opens = is_suffix && &word == &words.front();
      const bool goes_on = is_prefix && &word == &words.back();
      if (opens || goes_on) {
        terms.push_back(NewTerm({.pattern = Affix(opens, word, goes_on)}));
      } else if (edits > 0) {
        if (word.size() > kLongestNearWord) Fail("a word between % may have 256 bytes at most");
        terms.push_back(NewTerm({.word = word, .edits = edits}));
      } else if (!IsDropped(word)) {
        terms.push_back(
            NewTerm({.word = word,
                     .stem = settings_.is_verbatim
                                 ? ""
                                 : settings_.language.value_or(schema_.language).Stem(word)}));
      }
    }
    if (terms.empty() && parameter.has_value()) return WithoutWords(*parameter);
    return Combine(Op::kAnd, std::move(terms));
  }

  Query Phrase() {
    const std::string_view quote = text_.substr(at_++, 1);
    const size_t begin = at_;
    TextUntil(quote);
    const std::string_view text = text_.substr(begin, at_ - begin);
    Expect(quote);
    if (text.empty()) {
      if (std::ranges::any_of(*fields_, &Field::indexes_empty)) return NewTerm({});
      throw Error{"ERR Use `INDEXEMPTY` in field creation to search for an empty text"};
    }
    std::vector<Query> terms;
    for (std::string& word : WordsOf(text)) {
      if (!IsDropped(word)) terms.push_back(NewTerm({.word = std::move(word)}));
    }
    if (terms.empty()) return WithoutWords(text);
    Query phrase = Combine(Op::kAnd, std::move(terms));
    if (phrase.op == Op::kAnd) phrase.value = Proximity{0, true};
    return phrase;
  }

  // For a phrase or parameter of stop words and punctuation. Either may be a user's input, which
  // mustn't be able to remove a condition.
  Query WithoutWords(std::string_view text) {
    const bool may_match = text.empty() && std::ranges::any_of(*fields_, &Field::indexes_empty);
    if (settings_.is_guard && !may_match) ThrowNoWord();
    return NewTerm({.word = Folded(text)});
  }

  std::vector<std::string> WordsOf(std::string_view text) {
    std::vector<std::string> words;
    ForEachWord(text, [&](std::string_view word) {
      if (!words.empty()) CountTerm();
      words.emplace_back(word);
    });
    return words;
  }

  bool IsDropped(std::string_view word) const {
    return !settings_.keeps_stop_words && schema_.stop_words.contains(word);
  }

  Query NewTerm(Term term) {
    if (settings_.is_guard && fields_->empty()) ThrowNoTextField();
    term.number = static_cast<uint32_t>(parsed_.terms.size());
    term.fields = fields_;
    return {.op = Op::kTerm,
            .value = parsed_.terms.emplace_back(std::make_unique<Term>(std::move(term))).get(),
            .scores = true};
  }

  // ---- Vectors

  Probe* NewProbe(const Field& field) {
    if (field.type != FieldType::kVector) Fail("expected a VECTOR field");
    if (parsed_.probes.size() == kMostProbes)
      throw Error{"ERR a query may have 64 vectors at most"};
    const std::optional<std::string_view> blob = TakeParameter();
    if (!blob.has_value()) Fail("expected a vector as a $parameter");
    Probe* const probe = parsed_.probes.emplace_back(std::make_unique<Probe>()).get();
    probe->field = &field;
    const std::string why = field.space.AppendBlob(*blob, &probe->vector);
    if (!why.empty()) throw Error{"Error parsing vector similarity query: query " + why};
    probe->uses_sketches = field.has_sketches();
    return probe;
  }

  static void SetForVector(Probe* probe, Words* in) {
    if (in->TakeAny({"AS", "YIELD_DISTANCE_AS"})) {
      probe->name = in->Next();
    } else if (in->Take("HYBRID_POLICY")) {
      if (!in->TakeAny({"ADHOC_BF", "BATCHES"})) in->Fail("expected ADHOC_BF or BATCHES");
      if (in->option() == "ADHOC_BF") probe->uses_sketches = false;
    } else if (!in->TakeAny({"EF_RUNTIME", "EPSILON", "BATCH_SIZE", "SHARD_K_RATIO",
                             "SEARCH_WINDOW_SIZE", "USE_SEARCH_HISTORY",
                             "SEARCH_BUFFER_CAPACITY"})) {  // hints for Redis's graphs
      in->FailUnknown();
    }
  }

  Query VectorRange(const Field& field) {
    if (!EqualsIgnoreCase(Setting(), "VECTOR_RANGE"))
      Fail("a VECTOR field takes [VECTOR_RANGE radius $vector]");
    const double radius = ToNumber(Setting());
    if (radius < 0 && field.space.metric != Metric::kInnerProduct)
      Fail("a radius can't be negative");
    Probe* const probe = NewProbe(field);
    probe->radius = static_cast<float>(radius);
    Expect("]");
    return {Op::kVectorRange, &field, probe};
  }

  void Nearest() {
    uint64_t count;
    if (!Take("[") || !EqualsIgnoreCase(Setting(), "KNN") || !ParseUint64(Setting(), &count) ||
        count > kMostResults) {
      Fail("expected [KNN count @field $vector], with a count up to 1000000");
    }
    Probe* const probe = NewProbe(TakeField());
    probe->count = count;
    probe->name = "__" + std::string(probe->field->name) + "_score";
    std::vector<Query> both(2);
    both[0] = std::move(parsed_.root);
    both[1] = {Op::kAnyVector, probe->field, probe};
    while (!Take("]")) {
      const std::string name = Setting();
      Set(&both[1], name, Setting());
    }
    if (TakeArrow()) Attributes(&both[1]);
    if (probe->name.empty()) Fail("the distance needs a name");
    parsed_.nearest = probe;
    parsed_.root = Join(Op::kAnd, std::move(both));
  }

  // ---- Tags

  Query Tags(const Field& field) {
    std::vector<Query> tags;
    do {
      CountTerm();
      tags.push_back(dialect_ > 1 && Take("w'") ? Query{Op::kPattern, &field, Wildcards(&field)}
                                                : Tag(field));
    } while (Take("|"));
    Expect("}");
    return Join(Op::kOr, std::move(tags));
  }

  Query Tag(const Field& field) {
    const bool is_suffix = Take("*");
    const std::string text = TagText();
    const bool is_prefix = Take("*");
    if (is_suffix || is_prefix) {
      CheckNoSeparator(field, text);
      return {Op::kPattern, &field, Affix(is_suffix, TagOf(field, text), is_prefix)};
    }
    if (settings_.is_guard) return AnyPartOf(field, text);
    std::string tag = TagOf(field, text);
    if (tag.empty() && !field.indexes_empty) ThrowEmptyTag();
    return {Op::kTag, &field, std::move(tag)};
  }

  // The tags that a key with this value would have.
  Query AnyPartOf(const Field& field, std::string_view text) {
    std::string cell;
    AppendLengthPrefixed(&cell, text);
    std::vector<Query> parts;
    ForEachTag(field, cell, [&](std::string&& tag) {
      if (!parts.empty()) CountTerm();
      parts.push_back({Op::kTag, &field, std::move(tag)});
    });
    if (parts.empty()) ThrowEmptyTag();
    return Join(Op::kOr, std::move(parts));
  }

  void CheckNoSeparator(const Field& field, std::string_view pattern) const {
    if (!settings_.is_guard || pattern.find_first_of(field.separator) == pattern.npos) return;
    throw Error{"ERR IFNONE can't look for a pattern with the SEPARATOR of the field `" +
                Shown(field.name) + "`, which no tag has: ask for whole tags"};
  }

  [[noreturn]] static void ThrowEmptyTag() {
    throw Error{"ERR Use `INDEXEMPTY` in field creation to search for an empty tag"};
  }

  static TagPattern Affix(bool is_suffix, std::string_view text, bool is_prefix) {
    TagPattern pattern;
    if (is_suffix) pattern.AddAnyText();
    pattern.AddText(text);
    if (is_prefix) pattern.AddAnyText();
    return pattern;
  }

  std::string TagText() {
    if (const std::optional<std::string_view> value = Parameter()) return std::string(*value);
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

  // `tags`: the field; null: the pattern is for words.
  TagPattern Wildcards(const Field* tags) {
    TagPattern pattern;
    do {
      // A parameter's stars are no wildcards.
      const auto value = Touches("$") ? Parameter() : std::nullopt;
      const std::string text = std::string(value.value_or("")) + TextUntil("'*?");
      if (tags == nullptr) {
        pattern.AddText(FoldedWords(text));
      } else {
        CheckNoSeparator(*tags, text);
        pattern.AddText(tags->is_case_sensitive ? text : Folded(text));
      }
      if (AtEnd()) Fail("expected '");
      if (text_[at_] == '*') pattern.AddAnyText();
      if (text_[at_] == '?') pattern.AddAnyCharacter();
    } while (text_[at_++] != '\'');
    return pattern;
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
    if (const std::optional<std::string_view> value = Parameter()) {
      // ToNumber refuses a parameter that would make its bound an open one.
      if (!negates && !value->starts_with('(')) return std::string(*value);
      return FormatDouble(-ToNumber(*value));
    }
    std::string text = TextUntil(" \t\r\n,()[]|@=");
    if (text.empty()) Fail("expected a number");
    return text;
  }

  std::optional<std::string_view> Parameter() {
    return TakeParameter(/*may_be_text=*/dialect_ == 1);
  }
  void CountTerm() {
    if (++terms_ > kMostTerms) throw Error{"ERR a query may have 65,536 terms at most"};
  }

  const Schema& schema_;
  const QuerySettings& settings_;
  const int dialect_;
  FieldList fields_;          // that words are looked for in, here
  bool is_in_field_ = false;  // after `@field:`
  ParsedQuery parsed_;
  size_t levels_ = 0;
  size_t terms_ = 0;
};

}  // namespace

Query Not(Query operand) {
  Query query{Op::kNot};
  query.operands.push_back(std::move(operand));
  return query;
}

Query Join(Op op, std::vector<Query> operands) {
  if (operands.size() == 1) return std::move(operands[0]);
  const bool scores = std::ranges::any_of(operands, &Query::scores);
  return {.op = op, .operands = std::move(operands), .scores = scores};
}

const Probe* ParsedQuery::FindDistance(std::string_view name) const {
  const auto it = std::ranges::find(probes, name, &Probe::name);
  return it == probes.end() || name.empty() ? nullptr : it->get();
}

ParsedQuery ParseQuery(std::string_view text, const Schema& schema, const QuerySettings& settings) {
  return QueryParser(text, schema, settings).Parse();
}

uint32_t TakeSlop(Words* in) {
  return in->Take("-1") ? Proximity::kAnySlop
                        : static_cast<uint32_t>(in->Number(0, Proximity::kAnySlop));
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
