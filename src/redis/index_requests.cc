#include "redis/index_requests.h"

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

namespace holdfast::redis {
namespace {

const data::IndexDefinition* FindSame(const data::IndexDefinitions& all,
                                      const data::IndexDefinition& one) {
  const auto it = std::ranges::find(all, one.name, &data::IndexDefinition::name);
  return it != all.end() && it->words == one.words ? &*it : nullptr;
}

bool HasAlias(const data::IndexDefinition* index, const std::string& alias) {
  return index != nullptr && std::ranges::count(index->aliases, alias) > 0;
}

void AppendStrings(const resp::Reply* list, std::vector<std::string>* words) {
  if (list == nullptr) return;
  for (const resp::Reply& one : list->elements) words->push_back(one.string);
}

void AppendCounted(const char* option, const resp::Reply* list, std::vector<std::string>* words) {
  if (list == nullptr) return;
  words->insert(words->end(), {option, std::to_string(list->elements.size())});
  AppendStrings(list, words);
}

// algorithm A, pairs of options, and perhaps a flag.
void AppendVectorOptions(std::span<const resp::Reply> shown, std::vector<std::string>* words) {
  std::vector<std::string> options;
  size_t at = 2;
  for (; at + 1 < shown.size(); at += 2) {
    const resp::Reply& value = shown[at + 1];
    options.push_back(shown[at].string == "data_type" ? "TYPE" : shown[at].string);
    options.push_back(value.string.empty() ? std::to_string(value.integer) : value.string);
  }
  words->insert(words->end(), {"VECTOR", shown[1].string, std::to_string(options.size())});
  words->insert(words->end(), options.begin(), options.end());
  if (at < shown.size()) words->push_back(shown[at].string);
}

// identifier I attribute A type T, and the options.
void AppendIndexField(std::span<const resp::Reply> shown, std::vector<std::string>* words) {
  if (shown.size() < 6) return;
  words->insert(words->end(), {shown[1].string, "AS", shown[3].string});
  if (shown.size() > 7 && shown[6].string == "algorithm")
    return AppendVectorOptions(shown.subspan(6), words);
  for (const resp::Reply& word : shown.subspan(5)) {
    word.string.empty() && words->back() == "SEPARATOR" ? words->pop_back()
                                                        : words->push_back(word.string);
  }
}

// ---- Valkey Search shows pairs throughout. The words are put in the order in which Holdfast shows
// them, so that a second --copy recognizes the index.

// Empty: there is no such pair.
std::string ShownValue(const resp::Reply& pairs, std::string_view name) {
  const resp::Reply* const value = pairs.Find(name);
  if (value == nullptr) return {};
  return value->type == resp::ReplyType::kInteger ? std::to_string(value->integer) : value->string;
}

// The options of its graph are left out, since they change nothing here.
void AppendValkeysVector(const resp::Reply& index, std::vector<std::string>* words) {
  const resp::Reply* const algorithm = index.Find("algorithm");
  words->push_back(algorithm == nullptr ? "" : ShownValue(*algorithm, "name"));
  words->insert(words->end(), {"6", "TYPE", ShownValue(index, "data_type")});
  words->insert(words->end(), {"dim", ShownValue(index, "dimensions")});
  words->insert(words->end(), {"distance_metric", ShownValue(index, "distance_metric")});
}

void AppendValkeysField(const resp::Reply& field, std::vector<std::string>* words) {
  constexpr std::pair<std::string_view, const char*> kFlags[] = {
      {"CASESENSITIVE", "CASESENSITIVE"},
      {"SORTABLE", "SORTABLE"},
      {"UNF", "UNF"},
      {"NO_STEM", "NOSTEM"},
      {"WITH_SUFFIX_TRIE", "WITHSUFFIXTRIE"}};
  const std::string type = ShownValue(field, "type");
  words->insert(words->end(),
                {ShownValue(field, "identifier"), "AS", ShownValue(field, "attribute"), type});
  if (const resp::Reply* const index = field.Find("index")) AppendValkeysVector(*index, words);
  if (type == "TAG") words->insert(words->end(), {"SEPARATOR", ShownValue(field, "SEPARATOR")});
  if (type == "TEXT") {
    const std::string weight = ShownValue(field, "WEIGHT");
    words->insert(words->end(), {"WEIGHT", weight.empty() ? "1" : weight});
  }
  for (const auto& [shown, flag] : kFlags) {
    if (ShownValue(field, shown) == "1") words->emplace_back(flag);
  }
}

// An index without TEXT fields shows none of these.
void AppendValkeysTextOptions(const resp::Reply& info, std::vector<std::string>* words) {
  // Some versions add a question mark.
  constexpr std::string_view kUsualPunctuation = R"(,.<>{}[]"':;!@#$%^&*()-+=~/\|)";
  if (info.Find("punctuation") == nullptr) return;
  const std::string punctuation = ShownValue(info, "punctuation");
  if (punctuation != kUsualPunctuation && punctuation != std::string(kUsualPunctuation) + "?")
    words->insert(words->end(), {"PUNCTUATION", punctuation});
  const std::string stem_size = ShownValue(info, "min_stem_size");
  if (!stem_size.empty() && stem_size != "4")
    words->insert(words->end(), {"MINSTEMSIZE", stem_size});
  AppendCounted("STOPWORDS", info.Find("stop_words"), words);
}

}  // namespace

std::vector<std::vector<std::string>> IndexRequests(const data::IndexDefinitions& from,
                                                    const data::IndexDefinitions& to) {
  std::vector<std::vector<std::string>> requests;
  for (const data::IndexDefinition& old : from) {
    const data::IndexDefinition* const same = FindSame(to, old);
    for (const std::string& alias : old.aliases) {
      if (!HasAlias(same, alias)) requests.push_back({"FT.ALIASDEL", alias});
    }
    if (same == nullptr) requests.push_back({"FT.DROPINDEX", old.name});
  }
  for (const data::IndexDefinition& next : to) {
    const data::IndexDefinition* const same = FindSame(from, next);
    if (same == nullptr) {
      requests.push_back({"FT.CREATE", next.name});
      requests.back().insert(requests.back().end(), next.words.begin(), next.words.end());
    }
    for (const std::string& alias : next.aliases) {
      if (!HasAlias(same, alias)) requests.push_back({"FT.ALIASADD", alias, next.name});
    }
  }
  return requests;
}

data::IndexDefinition DefinitionFromInfo(std::string name, const resp::Reply& info) {
  constexpr std::pair<std::string_view, const char*> kOptions[] = {
      {"key_type", "ON"},
      {"filter", "FILTER"},
      {"default_language", "LANGUAGE"},
      {"default_score", "SCORE"},
      {"score_field", "SCORE_FIELD"},
      {"language_field", "LANGUAGE_FIELD"},
      {"payload_field", "PAYLOAD_FIELD"}};
  const bool is_valkeys =
      info.Find("backfill_in_progress") != nullptr && info.Find("index_options") == nullptr;
  data::IndexDefinition index{std::move(name), {}, {}};
  if (const resp::Reply* const definition = info.Find("index_definition")) {
    for (const auto& [shown, option] : kOptions) {
      const bool is_outside = is_valkeys && shown == "default_language";
      const resp::Reply* const value = is_outside ? info.Find("language") : definition->Find(shown);
      // Valkey shows a score_field that isn't set as empty.
      if (value == nullptr || (is_valkeys && value->string.empty())) continue;
      index.words.insert(index.words.end(), {option, value->string});
    }
    AppendCounted("PREFIX", definition->Find("prefixes"), &index.words);
  }
  AppendStrings(info.Find("index_options"), &index.words);
  AppendCounted("STOPWORDS", info.Find("stopwords_list"), &index.words);
  if (is_valkeys) AppendValkeysTextOptions(info, &index.words);
  index.words.emplace_back("SCHEMA");
  if (const resp::Reply* const fields = info.Find("attributes")) {
    for (const resp::Reply& field : fields->elements) {
      is_valkeys ? AppendValkeysField(field, &index.words)
                 : AppendIndexField(field.elements, &index.words);
    }
  }
  AppendStrings(info.Find("aliases"), &index.aliases);
  return index;
}

}  // namespace holdfast::redis
