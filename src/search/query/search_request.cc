#include "search/query/search_request.h"

#include <utility>

namespace holdfast::search {
namespace {

// Of the options, which are parsed without giving way.
constexpr size_t kMostOptionWords = 200'000;
constexpr size_t kMostOptionBytes = size_t{8} << 20;
constexpr size_t kMostReturnedBytes = size_t{1} << 20;

Words OptionsOf(Words::Span args) {
  size_t bytes = 0;
  for (const std::string_view word : args.subspan(1)) bytes += word.size();
  if (args.size() <= kMostOptionWords && bytes <= kMostOptionBytes) return Words(args.subspan(1));
  throw Error{"ERR the options of a search may have 200,000 arguments and 8 MB at most"};
}

void TakeParameters(Words* in, Parameters* parameters) {
  const Words::Span list = in->List(kMostOptionWords);
  if (list.size() % 2 != 0) in->Fail("expected pairs of a name and a value");
  for (size_t i = 0; i < list.size(); i += 2) {
    if (!parameters->emplace(list[i], list[i + 1]).second) {
      in->Fail("`" + Shown(list[i]) + "` is given twice");
    }
  }
}

Query AnyKeyOf(Words::Span names) {
  std::vector<Query> keys;
  for (const std::string_view name : names)
    keys.push_back({Query::Op::kKey, nullptr, std::string(name)});
  return Join(Query::Op::kOr, std::move(keys));
}

class SearchParser {
 public:
  SearchParser(Words options, const Schema& schema) : in_(options), schema_(schema) {}

  SearchRequest Parse(std::string_view query) {
    while (!in_.empty()) {
      in_.RefuseAny({"HIGHLIGHT", "SUMMARIZE", "WITHPAYLOADS", "PAYLOAD", "EXPANDER", "SCORER",
                     "EXPLAINSCORE", "FORMAT"});
      if (!TakeForReply() && !TakeForQuery()) in_.FailUnknown();
    }
    conditions_.push_back(ParseQuery(query, schema_, parameters_, request_.dialect));
    request_.query = Join(Query::Op::kAnd, std::move(conditions_));
    if (!has_return_) {
      if (const Field* const field = request_.order.field) Return(field->name, field->name);
      if (schema_.is_json()) request_.returned.push_back({"$", {}, {}});
      request_.returns_whole_hash = !schema_.is_json();
    }
    return std::move(request_);
  }

 private:
  bool TakeForReply() {
    if (in_.Take("LIMIT")) {
      request_.offset = in_.Number(0, kMostResults);
      request_.count = in_.Number(0, kMostResults);
      if (request_.offset + request_.count > kMostResults) {
        in_.Fail("offset and count together may be 1000000 at most");
      }
    } else if (in_.Take("SORTBY")) {
      if (request_.order.field != nullptr) in_.Fail("a search sorts by one field only");
      request_.order.field = &TakeField();
      request_.order.descends = in_.TakeAny({"ASC", "DESC"}) && in_.option() == "DESC";
    } else if (in_.Take("RETURN")) {
      TakeReturned();
    } else if (in_.Take("NOCONTENT")) {
      request_.has_content = false;
    } else if (in_.Take("WITHSCORES")) {
      request_.has_scores = true;
    } else if (in_.Take("WITHSORTKEYS")) {
      request_.has_sort_keys = true;
    } else {
      return in_.TakeAny({"WITHCOUNT", "WITHOUTCOUNT"});  // the count is always exact
    }
    return true;
  }

  bool TakeForQuery() {
    if (in_.Take("DIALECT")) {
      request_.dialect = static_cast<int>(in_.Number(1, 4));
    } else if (in_.Take("PARAMS")) {
      TakeParameters(&in_, &parameters_);
    } else if (in_.Take("TIMEOUT")) {
      request_.timeout_ms = static_cast<int64_t>(in_.Number(0, INT32_MAX));
    } else if (in_.TakeAny({"FILTER", "GEOFILTER"})) {
      const Field& field = TakeField();
      conditions_.push_back(RangeOrCircle(field, in_.Next(in_.option() == "FILTER" ? 2 : 4)));
    } else if (in_.Take("INKEYS")) {
      conditions_.push_back(AnyKeyOf(in_.List(kMostOptionWords)));
    } else if (in_.Take("INFIELDS")) {  // this and the rest concern text, which is refused
      in_.List(kMostFields);
    } else if (in_.TakeAny({"SLOP", "LANGUAGE"})) {
      in_.Next();
    } else {
      return in_.TakeAny({"VERBATIM", "NOSTOPWORDS", "INORDER"});
    }
    return true;
  }

  const Field& TakeField() {
    const std::string_view name = in_.Next();
    const Field* field = schema_.Find(name);
    if (field == nullptr && name.starts_with('@')) field = schema_.Find(name.substr(1));
    if (field == nullptr) throw Error{"Property `" + Shown(name) + "` not loaded nor in schema"};
    return *field;
  }

  void TakeReturned() {
    if (std::exchange(has_return_, true)) in_.Fail("it may be given only once");
    Words list(in_.List(3 * kMostFields));
    request_.has_content &= !list.empty();
    while (!list.empty()) {
      const std::string_view source = list.Next();
      Return(source, list.Take("AS") ? list.Next() : source);
    }
  }

  void Return(std::string_view source, std::string_view name) {
    for (const Returned& earlier : request_.returned) {
      if (earlier.name == name) return;
    }
    const Field* const field = schema_.Find(source);
    if (field != nullptr) source = field->identifier;
    if ((returned_bytes_ += source.size() + name.size()) > kMostReturnedBytes) {
      in_.Fail("its names and paths may have 1 MB at most");
    }
    if (!schema_.is_json()) {
      request_.returned.push_back({std::string(name), std::string(source), {}});
    } else if (field != nullptr || source.starts_with('$')) {
      request_.returned.push_back({std::string(name), {}, ParseJsonPath(source).segments});
    }
  }

  Words in_;
  const Schema& schema_;
  SearchRequest request_;
  Parameters parameters_;
  std::vector<Query> conditions_;
  bool has_return_ = false;
  size_t returned_bytes_ = 0;
};

}  // namespace

SearchRequest ParseSearch(Words::Span args, const Schema& schema) {
  return SearchParser(OptionsOf(args), schema).Parse(args[0]);
}

Query ParseIfNone(Words::Span args, const Schema& schema) {
  Parameters parameters;
  std::vector<std::string_view> excepted;
  for (Words in = OptionsOf(args); !in.empty();) {
    if (in.Take("EXCEPT")) {
      excepted.push_back(in.Next());
    } else if (in.Take("PARAMS")) {
      TakeParameters(&in, &parameters);
    } else {
      in.FailUnknown();
    }
  }
  return Excluding(ParseQuery(args[0], schema, parameters, /*dialect=*/2), excepted);
}

Query Excluding(Query query, Words::Span names) {
  if (names.empty()) return query;
  std::vector<Query> both;
  both.push_back(std::move(query));
  both.push_back(Not(AnyKeyOf(names)));
  return Join(Query::Op::kAnd, std::move(both));
}

}  // namespace holdfast::search
