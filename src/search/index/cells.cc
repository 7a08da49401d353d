#include "search/index/cells.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "data/objects/hash_object.h"
#include "json/document/document.h"
#include "json/path/select.h"
#include "json/text/text.h"
#include "search/index/content.h"

namespace holdfast::search {
namespace {

// Of one key, which is indexed without giving way.
constexpr size_t kMostCellBytes = size_t{8} << 20;
constexpr size_t kMostValues = 100'000;
constexpr uint64_t kMostPathSteps = 500'000;
constexpr uint64_t kMostFilterSteps = 131'072;
constexpr size_t kMostTextBytes = size_t{2} << 20;
constexpr size_t kMostWords = 50'000;  // different ones, beyond the first kShortTextBytes
constexpr size_t kShortTextBytes = 65'536;

// Its functions return false for a value that doesn't fit.
class CellReader {
 public:
  bool FromHash(const Field& field, const data::HashObject& hash) {
    const std::optional<std::string_view> text = hash.Find(field.identifier);
    return !text.has_value() || Add(field, *text);
  }

  bool FromDocument(const Field& field, json::Value root) {
    const auto add = [&](const json::Step&, json::Value one) { return AddScalar(field, one); };
    try {
      for (const json::Match& match : json::Select(root, field.path.segments, &work_)) {
        const bool is_array = match.value.kind() == json::Kind::kArray;
        const bool fits = !is_array                          ? AddScalar(field, match.value)
                          : field.type == FieldType::kVector ? AddVector(field, match.value)
                                                             : match.value.ForEach(add);
        if (!fits) return false;
      }
    } catch (const json::Error& error) {
      return Fail(error.text);
    }
    return true;
  }

  std::string cell;
  std::string why;

 private:
  bool AddScalar(const Field& field, json::Value value) {
    const json::Kind kind = value.kind();
    work_.Step();
    if (kind == json::Kind::kNull) return true;
    if (kind == json::Kind::kString && (field.has_strings() || field.type == FieldType::kGeo)) {
      return Add(field, json::Unquote(value.text()));
    }
    if (kind == json::Kind::kString && field.type == FieldType::kVector) {
      return AddVectorInString(field, value.text());
    }
    if ((kind == json::Kind::kNumber && field.type == FieldType::kNumeric) ||
        (kind == json::Kind::kBoolean && field.type == FieldType::kTag)) {
      return Add(field, value.text());
    }
    return Fail("a " + std::string(NameOf(field.type)) + " field takes no " +
                std::string(json::KindName(kind)));
  }

  bool AddVector(const Field& field, json::Value array) {
    std::vector<double> numbers;
    const bool are_numbers = array.ForEach([&](const json::Step&, json::Value one) {
      if (one.kind() != json::Kind::kNumber) return false;
      numbers.push_back(ReadNumber(one.text()).value_or(0));
      return numbers.size() <= field.space.dimensions;
    });
    if (!are_numbers) numbers.clear();
    return AddNumbers(field, numbers);
  }

  // Valkey's form, such as "[1.0, 0.5]". As there, needless commas don't count.
  bool AddVectorInString(const Field& field, std::string_view quoted) {
    if (!CountBytes(quoted.size())) return false;
    const std::string text = json::Unquote(quoted);
    std::string_view rest = Trimmed(text);
    if (!rest.starts_with('[') || !rest.ends_with(']'))
      return Fail("a VECTOR field takes no string other than numbers in brackets");
    rest = rest.substr(1, rest.size() - 2);
    std::vector<double> numbers;
    while (!rest.empty() && numbers.size() <= field.space.dimensions) {
      const std::string_view padded = rest.substr(0, rest.find(','));
      rest.remove_prefix(std::min(padded.size() + 1, rest.size()));
      const std::string_view item = Trimmed(padded);
      if (item.empty()) continue;
      const std::optional<double> number = ReadNumber(item);
      if (!number.has_value())
        return Fail("expected a number in a vector, not '" + Shown(item) + "'");
      numbers.push_back(*number);
    }
    return AddNumbers(field, numbers);
  }

  bool AddNumbers(const Field& field, std::span<const double> numbers) {
    return CountBytes(field.space.vector_bytes()) &&
           (why = field.space.Append(numbers, &cell)).empty();
  }

  bool CountBytes(size_t bytes) {
    return (bytes_ += bytes) <= kMostCellBytes ||
           Fail("the indexed values of a key may have 8 MB at most");
  }

  bool Add(const Field& field, std::string_view text) {
    if (field.type == FieldType::kVector) {
      return CountBytes(field.space.vector_bytes()) &&
             (why = field.space.AppendBlob(text, &cell)).empty();
    }
    if (!CountBytes(text.size())) return false;
    if (field.type == FieldType::kTag && !field.separator.empty()) {
      values_ += static_cast<size_t>(std::ranges::count(text, field.separator[0]));
    }
    if (++values_ > kMostValues) return Fail("a key may have 100,000 indexed values at most");
    if (field.type == FieldType::kGeo) return AddPosition(text);
    if (field.has_strings()) {
      AppendLengthPrefixed(&cell, text);
      return true;
    }
    const std::optional<double> number = ReadNumber(text);
    if (!number.has_value()) return Fail("Invalid numeric value: '" + Shown(text) + "'");
    AppendFixed64(&cell, NumberKey(*number));
    return true;
  }

  bool AddPosition(std::string_view text) {
    const std::optional<commands::Position> at = ReadPosition(text);
    if (!at.has_value()) {
      return Fail("expected a position as longitude,latitude, not '" + Shown(text) + "'");
    }
    AppendFixed64(&cell, commands::ScoreOfPosition(*at));
    return true;
  }

  bool Fail(std::string reason) {
    why = std::move(reason);
    return false;
  }

  json::Work work_ = WorkOnDocument();
  size_t bytes_ = 0;
  size_t values_ = 0;
};

}  // namespace

std::optional<Misfit> ReadCells(const Schema& schema, const data::Collection& value,
                                std::string* cells) {
  cells->clear();
  CellReader reader;
  for (const Field& field : schema.fields) {
    reader.cell.clear();
    const bool fits =
        schema.is_json()
            ? reader.FromDocument(field, static_cast<const json::Document&>(value).root())
            : reader.FromHash(field, static_cast<const data::HashObject&>(value));
    if (!fits) return Misfit{field.position, std::move(reader.why)};
    AppendLengthPrefixed(cells, reader.cell);
  }
  return std::nullopt;
}

std::optional<Misfit> CountWords(const Schema& schema, std::string_view cells) {
  if (cells.size() <= kShortTextBytes) return std::nullopt;
  size_t bytes = 0;
  absl::flat_hash_set<uint64_t> words;
  for (const Field& field : schema.fields) {
    std::string_view cell = TakeItem(&cells);
    while (field.type == FieldType::kText && !cell.empty()) {
      const std::string_view text = TakeItem(&cell);
      bytes += text.size();
      if (bytes <= kShortTextBytes) continue;
      const auto count = [&](std::string_view word) { words.insert(Hash64(word, field.position)); };
      if (bytes <= kMostTextBytes) ForEachWord(text, count);
      if (bytes <= kMostTextBytes && words.size() <= kMostWords) continue;
      return Misfit{field.position,
                    "the TEXT fields of a key may have 2 MB and 50,000 different words at most"};
    }
  }
  return std::nullopt;
}

json::Work WorkOnDocument() {
  return json::Work([steps = uint64_t{0}](uint64_t more) mutable {
    if ((steps += more) <= kMostPathSteps) return;
    throw json::Error{
        "the paths of an index or a RETURN may take 500,000 steps in a document at most"};
  });
}

bool PassesFilter(const Schema& schema, const data::Object& object) {
  if (!schema.filter.has_value()) return true;
  const auto look = [](uint64_t steps) {
    if (steps > kMostFilterSteps)
      throw Error{"the FILTER of an index may read 4 MB of a key at most"};
  };
  Work work(look);
  Content content(schema, *object.collection());
  std::vector<Value> slots;
  slots.emplace_back(object.key());
  for (const Source& source : schema.filtered)
    work.Step(slots.emplace_back(content.ValueOf(source)).MemoryBytes());
  return schema.filter->Evaluate(slots, &work).IsTrue();
}

std::string TagOf(const Field& field, std::string_view text) {
  return field.is_case_sensitive ? std::string(Trimmed(text)) : Folded(Trimmed(text));
}

void ForEachTag(const Field& field, std::string_view cell,
                absl::FunctionRef<void(std::string&& tag)> visit) {
  while (!cell.empty()) {
    const std::string_view text = TakeItem(&cell);
    for (size_t begin = 0, end = 0; end != std::string_view::npos; begin = end + 1) {
      end = field.separator.empty() ? std::string_view::npos : text.find(field.separator[0], begin);
      std::string tag = TagOf(field, text.substr(begin, end - begin));
      if (!tag.empty() || field.indexes_empty) visit(std::move(tag));
    }
  }
}

}  // namespace holdfast::search
