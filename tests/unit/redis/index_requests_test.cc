#include "redis/index_requests.h"

#include <absl/strings/str_join.h>
#include <doctest/doctest.h>

#include <sstream>
#include <string>

namespace holdfast::redis {
namespace {

// Words between blanks. `(` and `)` enclose an array, `:2` is an integer, and `_` is empty.
resp::Reply ReadOutline(std::istream& in) {
  resp::Reply array;
  array.type = resp::ReplyType::kArray;
  for (std::string word; in >> word && word != ")";) {
    resp::Reply& next = array.elements.emplace_back();
    if (word == "(") {
      next = ReadOutline(in);
    } else if (word.starts_with(':')) {
      next.type = resp::ReplyType::kInteger;
      next.integer = std::stoi(word.substr(1));
    } else {
      next.type = resp::ReplyType::kBulk;
      next.string = word == "_" ? "" : word;
    }
  }
  return array;
}

std::string DefinitionOfOutline(const std::string& outline) {
  std::istringstream in(outline);
  return absl::StrJoin(DefinitionFromInfo("i", ReadOutline(in)).words, " ");
}

TEST_CASE("an index of Valkey gets the words that its copy shows") {
  const std::string at_valkey = DefinitionOfOutline(R"outline(
      index_definition ( key_type HASH prefixes ( k: ) default_score 1 score_field _ )
      attributes (
        ( identifier c attribute color user_indexed_memory :9 type TAG SEPARATOR | CASESENSITIVE 1
          size 2 )
        ( identifier n attribute n type NUMERIC size 2 SORTABLE 1 )
        ( identifier t attribute t type TEXT WITH_SUFFIX_TRIE 0 NO_STEM 1 )
        ( identifier v attribute v type VECTOR index ( capacity :10 dimensions :3
          distance_metric L2 size 2 data_type FLOAT32 algorithm ( name HNSW m :16 ) ) ) )
      backfill_in_progress 0 punctuation ,.<>{}[]"':;!@#$%^&*()-+=~/\| stop_words ( a an )
      min_stem_size :4 language english)outline");
  CHECK(at_valkey ==
        "ON HASH LANGUAGE english SCORE 1 PREFIX 1 k: STOPWORDS 2 a an SCHEMA "
        "c AS color TAG SEPARATOR | CASESENSITIVE n AS n NUMERIC SORTABLE "
        "t AS t TEXT WEIGHT 1 NOSTEM v AS v VECTOR HNSW 6 TYPE FLOAT32 dim 3 distance_metric L2");
  CHECK(at_valkey == DefinitionOfOutline(R"outline(
      index_options ( )
      index_definition ( key_type HASH prefixes ( k: ) default_language english default_score 1 )
      attributes (
        ( identifier c attribute color type TAG SEPARATOR | CASESENSITIVE )
        ( identifier n attribute n type NUMERIC SORTABLE )
        ( identifier t attribute t type TEXT WEIGHT 1 NOSTEM )
        ( identifier v attribute v type VECTOR algorithm HNSW data_type FLOAT32 dim :3
          distance_metric L2 ) )
      stopwords_list ( a an ))outline"));
}

TEST_CASE("Valkey's options that FT.CREATE refuses stay in a definition") {
  CHECK(DefinitionOfOutline("backfill_in_progress 0 punctuation ,. min_stem_size :6") ==
        "PUNCTUATION ,. MINSTEMSIZE 6 SCHEMA");
}

}  // namespace
}  // namespace holdfast::redis
