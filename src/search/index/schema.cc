#include "search/index/schema.h"

#include <algorithm>
#include <utility>

#include "json/document/document_type.h"
#include "json/work.h"

namespace holdfast::search {
namespace {

constexpr size_t kMostPrefixes = 1024;
constexpr size_t kMostStopWords = 1024;

struct FieldFlag {
  std::string_view name;
  bool Field::*is_set;
  bool is_for_tags = false;
};
// In the order of FT.INFO.
constexpr FieldFlag kFieldFlags[] = {
    {"CASESENSITIVE", &Field::is_case_sensitive, true},
    {"SORTABLE", &Field::is_sortable},
    {"UNF", &Field::sorts_unfolded},
    {"NOINDEX", &Field::is_unindexed},
    {"WITHSUFFIXTRIE", &Field::has_suffix_trie, true},
    {"INDEXEMPTY", &Field::indexes_empty, true},
    {"INDEXMISSING", &Field::indexes_missing},
};

FieldType TakeType(std::string_view name, Words* in) {
  for (const FieldType type : {FieldType::kTag, FieldType::kNumeric, FieldType::kGeo}) {
    if (in->Take(NameOf(type))) return type;
  }
  if (in->TakeAny({"TEXT", "VECTOR", "GEOSHAPE"})) {
    ThrowUnsupported(std::string(in->option()) + " fields: use TAG, NUMERIC or GEO");
  }
  throw Error{"ERR Invalid field type for field `" + Shown(name) + "`: use TAG, NUMERIC or GEO"};
}

bool TakeFieldOption(Words* in, Field* field) {
  const bool is_tag = field->type == FieldType::kTag;
  if (is_tag && in->Take("SEPARATOR")) {
    field->separator = in->Next();
    if (field->separator.size() != 1) in->Fail("expected a single character");
    return true;
  }
  for (const FieldFlag& flag : kFieldFlags) {
    if ((is_tag || !flag.is_for_tags) && in->Take(flag.name)) return field->*flag.is_set = true;
  }
  return false;
}

}  // namespace

std::string_view NameOf(FieldType type) {
  return type == FieldType::kTag ? "TAG" : type == FieldType::kNumeric ? "NUMERIC" : "GEO";
}

std::vector<std::string_view> Field::Flags() const {
  std::vector<std::string_view> names;
  for (const FieldFlag& flag : kFieldFlags) {
    if (this->*flag.is_set) names.push_back(flag.name);
  }
  return names;
}

Schema::Schema(std::vector<std::string> the_words) : words(std::move(the_words)) {
  const std::vector<std::string_view> views(words.begin(), words.end());
  Words in(views);
  while (!in.empty() && !in.Take("SCHEMA")) ParseOption(&in);
  if (in.empty()) throw Error{"ERR Fields arguments are missing: list them after SCHEMA"};
  while (!in.empty()) ParseField(&in);
  if (prefixes.empty()) prefixes.emplace_back();
}

void Schema::ParseOption(Words* in) {
  in->RefuseAny({"FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD", "TEMPORARY",
                 "SKIPINITIALSCAN", "INDEXALL"});
  if (in->Take("ON")) {
    if (!in->TakeAny({"HASH", "JSON"})) in->Fail("expected HASH or JSON");
    key_type = in->option() == "JSON" ? json::kDocumentType.type : data::ObjectType::kHash;
  } else if (in->Take("PREFIX")) {
    for (const std::string_view prefix : in->List(kMostPrefixes - prefixes.size())) {
      prefixes.emplace_back(prefix);
    }
  } else if (in->Take("SCORE")) {
    if (!ParseDouble(in->Next(), &score) || score < 0 || score > 1) {
      in->Fail("expected a number from 0 to 1");
    }
  } else if (in->Take("LANGUAGE")) {
    language = in->Next();
  } else if (in->Take("STOPWORDS")) {
    const Words::Span list = in->List(kMostStopWords);
    stop_words.emplace(list.begin(), list.end());
  } else if (in->TakeAny({"NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS", "MAXTEXTFIELDS"})) {
    hints.push_back(in->option());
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
  if (is_json()) {
    field.path = ParseJsonPath(field.identifier);
  } else {
    field.separator = ",";
  }
  while (TakeFieldOption(in, &field)) {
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

std::string WhyInvalid(std::vector<std::string> words) {
  try {
    const Schema schema(std::move(words));
    return {};
  } catch (const Error& error) {
    return error.text;
  }
}

json::Path ParseJsonPath(std::string_view text) {
  try {
    return json::ParsePath(text);
  } catch (const json::Error& error) {
    throw Error{"ERR Invalid JSONPath '" + Shown(text) + "': " + error.text};
  }
}

}  // namespace holdfast::search
