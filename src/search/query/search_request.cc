#include "search/query/search_request.h"

#include <algorithm>
#include <utility>

namespace holdfast::search {
namespace {

// Of the options, which are parsed without giving way.
constexpr size_t kMostOptionWords = 200'000;
constexpr size_t kMostOptionBytes = size_t{8} << 20;
constexpr size_t kMostReturnedBytes = size_t{1} << 20;

constexpr std::pair<std::string_view, Formula> kFormulas[] = {
    {"BM25STD", Formula::kBm25},
    {"BM25", Formula::kBm25},
    {"BM25STD.TANH", Formula::kBm25Tanh},
    {"TFIDF", Formula::kTfIdf},
    {"TFIDF.DOCNORM", Formula::kTfIdfByLength},
    {"DISMAX", Formula::kDisMax},
    {"DOCSCORE", Formula::kConstant}};

Formula TakeFormula(Words* in) {
  for (const auto& [name, formula] : kFormulas) {
    if (in->Take(name)) return formula;
  }
  ThrowUnsupported("SCORER " + Shown(in->Next()) +
                   ": use BM25STD, BM25STD.TANH, TFIDF, TFIDF.DOCNORM, DISMAX or DOCSCORE");
}

const Field& FieldNamed(const Schema& schema, std::string_view name) {
  const Field* field = schema.Find(name);
  if (field == nullptr && name.starts_with('@')) field = schema.Find(name.substr(1));
  if (field == nullptr) ThrowUnknownProperty(name);
  return *field;
}

FieldList TakeTextFields(const Schema& schema, Words* in) {
  const Words::Span names = in->List(kMostFields);
  if (names.empty()) return nullptr;
  auto fields = std::make_shared<std::vector<const Field*>>();
  for (const std::string_view name : names) {
    const Field* const field = &FieldNamed(schema, name);
    if (std::ranges::binary_search(schema.texts, field)) fields->push_back(field);
  }
  std::ranges::sort(*fields);
  return fields;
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
  SearchParser(Words options, const Schema& schema, int default_dialect)
      : in_(options), schema_(schema), options_(schema, default_dialect) {}

  SearchRequest Parse(std::string_view query) {
    while (!in_.empty()) {
      if (!TakeForReply() && !TakeCondition() && !options_.Take(&in_)) in_.FailUnknown();
    }
    request_.selection = options_.Select(query);
    if (!conditions_.empty()) {
      conditions_.push_back(std::move(parsed().root));
      parsed().root = Join(Query::Op::kAnd, std::move(conditions_));
    }
    ChooseOrder();
    ChooseContent();
    return std::move(request_);
  }

 private:
  ParsedQuery& parsed() { return request_.selection.query; }

  bool TakeForReply() {
    if (in_.Take("LIMIT")) {
      request_.offset = in_.Number(0, kMostResults);
      request_.count = in_.Number(0, kMostResults);
      if (request_.offset + request_.count > kMostResults) {
        in_.Fail("offset and count together may be 1000000 at most");
      }
    } else if (in_.Take("SORTBY")) {
      if (sorted_by_.has_value()) in_.Fail("a search sorts by one field only");
      sorted_by_ = in_.Next();
      request_.order.descends = in_.TakeAny({"ASC", "DESC"}) && in_.option() == "DESC";
    } else if (in_.Take("RETURN")) {
      if (returned_.has_value()) in_.Fail("it may be given only once");
      returned_ = in_.List(3 * kMostFields);
    } else if (in_.Take("NOCONTENT")) {
      request_.has_content = false;
    } else if (in_.Take("WITHSCORES")) {
      request_.has_scores = true;
    } else if (in_.Take("WITHSORTKEYS")) {
      request_.has_sort_keys = true;
    } else {
      return false;
    }
    return true;
  }

  bool TakeCondition() {
    if (in_.TakeAny({"FILTER", "GEOFILTER"})) {
      const Field& field = FieldNamed(schema_, in_.Next());
      conditions_.push_back(RangeOrCircle(field, in_.Next(in_.option() == "FILTER" ? 2 : 4)));
      return true;
    }
    if (!in_.Take("INKEYS")) return false;
    conditions_.push_back(AnyKeyOf(in_.List(kMostOptionWords)));
    return true;
  }

  void ChooseOrder() {
    Order& order = request_.order;
    if (sorted_by_.has_value()) {
      order.distance =
          parsed().FindDistance(sorted_by_->substr(sorted_by_->starts_with('@') ? 1 : 0));
      if (order.distance == nullptr) order.field = &FieldNamed(schema_, *sorted_by_);
      if (order.field != nullptr && order.field->type == FieldType::kVector) {
        throw Error{"ERR a VECTOR field has no order: sort by the distance of KNN or VECTOR_RANGE"};
      }
    } else if (parsed().nearest != nullptr || !request_.selection.scores()) {
      order.distance =
          parsed().probes.empty() ? nullptr : parsed().FindDistance(parsed().probes.back()->name);
    } else {
      order.is_by_score = request_.count > 0;
    }
    if (!order.is_by_score && !request_.has_scores) request_.selection.formula = Formula::kConstant;
  }

  void ChooseContent() {
    if (returned_.has_value()) {
      request_.has_content &= !returned_->empty();
      for (Words list(*returned_); !list.empty();) {
        const std::string_view source = list.Next();
        Return(source, list.Take("AS") ? list.Next() : source);
      }
      return;
    }
    for (const auto& probe : parsed().probes) {
      if (!probe->name.empty()) Return(probe->name, probe->name);
    }
    if (const Field* const field = request_.order.field) Return(field->name, field->name);
    if (schema_.is_json()) request_.returned.push_back({"$", {}});
    request_.returns_whole_hash = !schema_.is_json();
  }

  void Return(std::string_view from, std::string_view name) {
    if (std::ranges::count(request_.returned, name, &Returned::name) > 0) return;
    if ((returned_bytes_ += from.size() + name.size()) > kMostReturnedBytes) {
      throw Error{"ERR Bad arguments for RETURN: its names and paths may have 1 MB at most"};
    }
    if (const Probe* const distance = parsed().FindDistance(from)) {
      request_.returned.push_back({std::string(name), {}, distance});
    } else if (std::optional<Source> source = schema_.SourceOf(from)) {
      request_.returned.push_back({std::string(name), std::move(*source)});
    }
  }

  Words in_;
  const Schema& schema_;
  QueryOptions options_;
  SearchRequest request_;
  std::vector<Query> conditions_;
  // These may name a distance, so they are looked at after the query.
  std::optional<std::string_view> sorted_by_;
  std::optional<Words::Span> returned_;
  size_t returned_bytes_ = 0;
};

}  // namespace

Words OptionsOf(Words::Span args) {
  size_t bytes = 0;
  for (const std::string_view word : args.subspan(1)) bytes += word.size();
  if (args.size() <= kMostOptionWords && bytes <= kMostOptionBytes) return Words(args.subspan(1));
  throw Error{"ERR the options of a search may have 200,000 arguments and 8 MB at most"};
}

bool TakeShardOption(Words* in) {
  return in->TakeAny({"ALLSHARDS", "SOMESHARDS", "CONSISTENT", "INCONSISTENT"});
}

bool QueryOptions::Take(Words* in) {
  if (in->Take("DIALECT")) {
    settings_.dialect = static_cast<int>(in->Number(1, 4));
  } else if (in->Take("PARAMS")) {
    TakeParameters(in, &settings_.parameters);
  } else if (in->Take("TIMEOUT")) {
    selection_.timeout_ms = static_cast<int64_t>(in->Number(0, INT32_MAX));
  } else if (in->Take("SCORER")) {
    selection_.formula = TakeFormula(in);
  } else if (in->Take("INFIELDS")) {
    settings_.fields = TakeTextFields(schema_, in);
  } else if (in->Take("LANGUAGE")) {
    settings_.language.emplace(in->Next());
  } else if (in->Take("SLOP")) {
    settings_.proximity.slop = TakeSlop(in);
  } else if (in->Take("INORDER")) {
    settings_.proximity.in_order = true;
  } else if (in->Take("VERBATIM")) {
    settings_.is_verbatim = true;
  } else if (in->Take("NOSTOPWORDS")) {
    settings_.keeps_stop_words = true;
  } else if (in->Take(kFrequenciesOption)) {
    ByteReader sum(in->Next());
    selection_.frequencies_of = TakeFromPart<uint64_t>(&sum);
    selection_.frequencies = TakeFromPart<Frequencies>(&sum);
  } else {
    in->RefuseAny({"HIGHLIGHT", "SUMMARIZE", "WITHPAYLOADS", "PAYLOAD", "EXPANDER", "EXPLAINSCORE",
                   "FORMAT", "WITHSCHEMA", "BM25STD_TANH_FACTOR"});
    // The count is always exact.
    return in->TakeAny({"WITHCOUNT", "WITHOUTCOUNT"}) || TakeShardOption(in);
  }
  return true;
}

Selection QueryOptions::Select(std::string_view query) {
  selection_.dialect = settings_.dialect;
  selection_.query = ParseQuery(query, schema_, settings_);
  return std::move(selection_);
}

SearchRequest ParseSearch(Words::Span args, const Schema& schema, int default_dialect) {
  return SearchParser(OptionsOf(args), schema, default_dialect).Parse(args[0]);
}

ParsedQuery ParseIfNone(Words::Span args, const Schema& schema) {
  QuerySettings settings{.dialect = 2, .is_guard = true};
  std::vector<std::string_view> excepted;
  for (Words in = OptionsOf(args); !in.empty();) {
    if (in.Take("EXCEPT")) {
      excepted.push_back(in.Next());
    } else if (in.Take("PARAMS")) {
      TakeParameters(&in, &settings.parameters);
    } else {
      in.FailUnknown();
    }
  }
  ParsedQuery query = ParseQuery(args[0], schema, settings);
  if (query.nearest != nullptr) throw Error{"ERR IFNONE takes no KNN: use VECTOR_RANGE"};
  for (const auto& probe : query.probes) probe->uses_sketches = false;
  query.root = Excluding(std::move(query.root), excepted);
  return query;
}

Query Excluding(Query query, Words::Span names) {
  if (names.empty()) return query;
  std::vector<Query> both;
  both.push_back(std::move(query));
  both.push_back(Not(AnyKeyOf(names)));
  return Join(Query::Op::kAnd, std::move(both));
}

}  // namespace holdfast::search
