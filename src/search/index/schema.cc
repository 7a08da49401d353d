#include "search/index/schema.h"

#include <algorithm>
#include <utility>

#include "json/document/document_type.h"
#include "json/work.h"
#include "search/index/sketches.h"

namespace holdfast::search {
namespace {

constexpr size_t kMostPrefixes = 1024;
constexpr size_t kMostStopWords = 1024;
constexpr size_t kMostDimensions = 32'768;

constexpr std::string_view kTypeNames[] = {"TAG", "NUMERIC", "GEO", "TEXT", "VECTOR"};
constexpr std::string_view kEnglishStopWords[] = {
    "a",   "an",    "and",  "are",   "as",    "at",   "be",   "but", "by",  "for",  "if",
    "in",  "into",  "is",   "it",    "no",    "not",  "of",   "on",  "or",  "such", "that",
    "the", "their", "then", "there", "these", "they", "this", "to",  "was", "will", "with"};

constexpr unsigned BitOf(FieldType type) { return 1U << static_cast<unsigned>(type); }
constexpr unsigned kForStrings = BitOf(FieldType::kTag) | BitOf(FieldType::kText);

struct FieldFlag {
  std::string_view name;
  bool Field::* is_set;
  unsigned types = ~BitOf(FieldType::kVector);
};
// In the order of FT.INFO.
constexpr FieldFlag kFieldFlags[] = {
    {"CASESENSITIVE", &Field::is_case_sensitive, BitOf(FieldType::kTag)},
    {"SORTABLE", &Field::is_sortable},
    {"UNF", &Field::sorts_unfolded},
    {"NOSTEM", &Field::has_no_stems, BitOf(FieldType::kText)},
    {"NOINDEX", &Field::is_unindexed},
    {"WITHSUFFIXTRIE", &Field::has_suffix_trie, kForStrings},
    {"INDEXEMPTY", &Field::indexes_empty, kForStrings},
    {"INDEXMISSING", &Field::indexes_missing, ~0U},
};

json::Path ParseJsonPath(std::string_view text) {
  try {
    return json::ParsePath(text);
  } catch (const json::Error& error) {
    throw Error{"ERR Invalid JSONPath '" + Shown(text) + "': " + error.text};
  }
}

FieldType TakeType(std::string_view name, Words* in) {
  for (size_t i = 0; i < std::size(kTypeNames); ++i) {
    if (in->Take(kTypeNames[i])) return static_cast<FieldType>(i);
  }
  const std::string remedy = ": use TEXT, TAG, NUMERIC, GEO or VECTOR";
  if (in->Take("GEOSHAPE")) ThrowUnsupported("GEOSHAPE fields" + remedy);
  throw Error{"ERR Invalid field type for field `" + Shown(name) + "`" + remedy};
}

void TakeVectorOptions(Words* outer, Field* field) {
  if (!outer->TakeAny({"FLAT", "HNSW", "SVS-VAMANA"}))
    outer->Fail("expected FLAT, HNSW or SVS-VAMANA");
  field->algorithm = outer->option();
  VectorSpace& space = field->space;
  bool has_metric = false;
  for (Words in(outer->List(64)); !in.empty();) {
    const auto takes = [&in](std::string_view name) { return in.Take(name); };
    if (in.Take("DIM")) {
      space.dimensions = in.Number(1, kMostDimensions);
    } else if (in.Take("TYPE")) {
      const auto type = std::ranges::find_if(NumberTypes(), takes, &NumberType::name);
      if (type == NumberTypes().end())
        in.Fail("expected FLOAT32, FLOAT64, FLOAT16, BFLOAT16, INT8 or UINT8");
      space.type = &*type;
    } else if (in.Take("DISTANCE_METRIC")) {
      const auto* const name = std::ranges::find_if(kMetricNames, takes);
      if (name == std::end(kMetricNames)) in.Fail("expected L2, IP or COSINE");
      space.metric = static_cast<Metric>(name - kMetricNames);
      has_metric = true;
    } else if (in.TakeAny({"M", "initial_cap", "block_size", "ef_construction", "ef_runtime",
                           "epsilon", "compression", "construction_window_size", "graph_max_degree",
                           "search_window_size", "training_threshold", "reduce"})) {
      field->vector_hints.emplace_back(in.option(), in.Next());
    } else {
      in.FailUnknown();
    }
  }
  if (space.type == nullptr || space.dimensions == 0 || !has_metric)
    outer->Fail("a VECTOR field needs TYPE, DIM and DISTANCE_METRIC");
}

bool TakeFieldOption(Words* in, Field* field) {
  if (field->type == FieldType::kTag && in->Take("SEPARATOR")) {
    field->separator = in->Next();
    if (field->separator.size() != 1) in->Fail("expected a single character");
    return true;
  }
  if (field->type == FieldType::kText) {
    // A field may have an option's name, as in `name TEXT weight NUMERIC`.
    Words ahead = *in;
    if (ahead.Take("WEIGHT") && !ahead.TakeAny({"AS", "TAG", "NUMERIC", "GEO", "TEXT", "VECTOR"})) {
      field->weight = (*in = ahead).Real(0, kMostWeight);
      return true;
    }
    in->RefuseAny({"PHONETIC"});
  }
  for (const FieldFlag& flag : kFieldFlags) {
    if ((flag.types & BitOf(field->type)) != 0 && in->Take(flag.name))
      return field->*flag.is_set = true;
  }
  return false;
}

// Except for NOSTOPWORDS, the options that these two skip ask for what is done anyway, or concern
// Valkey's own structures.
void SkipValkeysIndexOption(Words* in) {
  if (in->TakeAny({"WITHOFFSETS", "NOSTOPWORDS"})) return;
  if (in->Take("PUNCTUATION"))
    ThrowUnsupported("PUNCTUATION: a word ends at all ASCII punctuation but _, so leave it out");
  if (in->Take("MINSTEMSIZE") && in->Next() != "4")
    ThrowUnsupported("a MINSTEMSIZE other than 4: leave it out, or use NOSTEM");
}

void SkipValkeysFieldOption(Words* in, const Field& field) {
  if (field.type == FieldType::kText) in->Take("NOSUFFIXTRIE");
  if (field.type == FieldType::kVector && in->Take("SORTABLE")) in->Take("UNF");
}

}  // namespace

std::string_view NameOf(FieldType type) { return kTypeNames[static_cast<size_t>(type)]; }

bool Field::has_sketches() const {
  return space.dimensions >= kLeastSketchedDimensions && algorithm != "FLAT";
}

std::vector<std::string_view> Field::Flags() const {
  std::vector<std::string_view> names;
  for (const FieldFlag& flag : kFieldFlags) {
    if (this->*flag.is_set) names.push_back(flag.name);
  }
  return names;
}

std::vector<std::string> Schema::Portable(std::vector<std::string> words, size_t kept) {
  // A field may have the name of one of these options.
  if (WhyInvalid(words).empty()) return words;
  const Schema schema(std::move(words), kept);
  std::vector<std::string> portable;
  for (size_t i = 0; i < schema.words.size(); ++i) {
    if (!schema.valkeys_positions_.contains(i)) {
      portable.push_back(schema.words[i]);
    } else if (EqualsIgnoreCase(schema.words[i], "NOSTOPWORDS")) {
      portable.insert(portable.end(), {"STOPWORDS", "0"});
    }
  }
  return portable;
}

Schema::Schema(std::vector<std::string> the_words, size_t valkeys_from)
    : words(std::move(the_words)), valkeys_from_(valkeys_from) {
  const std::vector<std::string_view> views(words.begin(), words.end());
  Words in(views);
  while (!in.empty() && !in.Take("SCHEMA")) ParseOption(&in);
  if (in.empty()) throw Error{"ERR Fields arguments are missing: list them after SCHEMA"};
  while (!in.empty()) ParseField(&in);
  if (prefixes.empty()) prefixes.emplace_back();
  PrepareTexts();
  if (!given.filter.has_value()) return;
  filter = ParseExpression(*given.filter, {},
                           [this](std::string_view name) { return SlotInFilter(name); });
}

void Schema::PrepareTexts() {
  for (const Field& field : fields) {
    if (field.type == FieldType::kText && !field.is_unindexed) texts.push_back(&field);
  }
  if (texts.empty()) return;
  if (!given.language.empty()) language = Language(given.language);
  if (!given.stop_words.has_value())
    return stop_words.insert(std::begin(kEnglishStopWords), std::end(kEnglishStopWords));
  for (const std::string_view word : *given.stop_words)
    own_stop_words_.push_back(FoldedWords(word));
  stop_words.insert(own_stop_words_.begin(), own_stop_words_.end());
}

size_t Schema::SlotInFilter(std::string_view name) {
  if (name == "__key") return 0;
  std::optional<Source> source = SourceOf(name);
  if (!source.has_value()) ThrowUnknownProperty(name);
  filtered.push_back(std::move(*source));
  return filtered.size();
}

bool Schema::TakeValkeysOption(Words* in, const Field* field) {
  const size_t begin = words.size() - in->size();
  if (begin < valkeys_from_) return false;
  field == nullptr ? SkipValkeysIndexOption(in) : SkipValkeysFieldOption(in, *field);
  const size_t end = words.size() - in->size();
  for (size_t i = begin; i < end; ++i) valkeys_positions_.insert(i);
  return end > begin;
}

void Schema::ParseOption(Words* in) {
  if (TakeValkeysOption(in, /*field=*/nullptr)) return;
  in->RefuseAny({"LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD", "TEMPORARY", "SKIPINITIALSCAN",
                 "INDEXALL"});
  if (in->Take("ON")) {
    if (!in->TakeAny({"HASH", "JSON"})) in->Fail("expected HASH or JSON");
    key_type = in->option() == "JSON" ? json::kDocumentType.type : data::ObjectType::kHash;
  } else if (in->Take("PREFIX")) {
    for (const std::string_view prefix : in->List(kMostPrefixes - prefixes.size())) {
      prefixes.emplace_back(prefix);
    }
  } else if (in->Take("SCORE")) {
    score = in->Real(0, 1);
  } else if (in->Take("FILTER")) {
    if (given.filter.has_value()) in->Fail("it may be given only once: join conditions with &&");
    given.filter = in->Next();
  } else if (in->Take("LANGUAGE")) {
    given.language = in->Next();
  } else if (in->Take("STOPWORDS")) {
    const Words::Span list = in->List(kMostStopWords);
    given.stop_words.emplace(list.begin(), list.end());
  } else if (in->TakeAny({"NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS", "MAXTEXTFIELDS"})) {
    given.hints.push_back(in->option());
  } else {
    in->FailUnknown();
  }
}

void Schema::ParseField(Words* in) {
  if (fields.size() == kMostFields) throw Error{"ERR an index may have 1024 fields at most"};
  Field field;
  field.position = fields.size();
  field.identifier = in->Next();
  field.name = in->Take("AS") ? in->Next() : field.identifier;
  field.type = TakeType(field.name, in);
  if (field.type == FieldType::kVector) TakeVectorOptions(in, &field);
  if (is_json()) {
    field.path = ParseJsonPath(field.identifier);
  } else {
    field.separator = ",";
  }
  while (TakeFieldOption(in, &field) || TakeValkeysOption(in, &field)) {
  }
  if (!by_name_.emplace(field.name, field.position).second) {
    throw Error{"Duplicate field in schema - " + Shown(field.name)};
  }
  fields.push_back(std::move(field));
}

const Field* Schema::Find(std::string_view name) const {
  const auto it = by_name_.find(name);
  return it == by_name_.end() ? nullptr : &fields[it->second];
}

std::optional<Source> Schema::SourceOf(std::string_view name) const {
  if (const Field* const field = Find(name)) return Source{field};
  if (!is_json()) return Source{.hash_field = std::string(name)};
  if (name.starts_with('$')) return Source{.path = ParseJsonPath(name).segments};
  return std::nullopt;
}

std::string WhyInvalid(std::vector<std::string> words) {
  try {
    const Schema schema(std::move(words));
    return {};
  } catch (const Error& error) {
    return error.text;
  }
}

}  // namespace holdfast::search
