#include "search/index/cells.h"

#include <utf8proc.h>

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>
#include <utility>

#include "data/objects/hash_object.h"
#include "json/document/document.h"
#include "json/path/select.h"
#include "json/text/text.h"

namespace holdfast::search {
namespace {

// Of one key, which is indexed without giving way.
constexpr size_t kMostCellBytes = size_t{8} << 20;
constexpr size_t kMostValues = 100'000;
constexpr uint64_t kMostPathSteps = 500'000;

constexpr uint64_t kSignBit = uint64_t{1} << 63;

// std::from_chars is several times quicker than ParseDouble, but takes fewer forms.
bool ReadNumber(std::string_view text, double* number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
  if (error == std::errc() && end == text.data() + text.size()) return !std::isnan(*number);
  return ParseDouble(text, number);
}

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
        if (!(is_array ? match.value.ForEach(add) : AddScalar(field, match.value))) return false;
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
    if (kind == json::Kind::kString && field.type != FieldType::kNumeric) {
      return Add(field, json::Unquote(value.text()));
    }
    if ((kind == json::Kind::kNumber && field.type == FieldType::kNumeric) ||
        (kind == json::Kind::kBoolean && field.type == FieldType::kTag)) {
      return Add(field, value.text());
    }
    return Fail("a " + std::string(NameOf(field.type)) + " field takes no " +
                std::string(json::KindName(kind)));
  }

  bool Add(const Field& field, std::string_view text) {
    if ((bytes_ += text.size()) > kMostCellBytes) {
      return Fail("the indexed values of a key may have 8 MB at most");
    }
    if (field.type == FieldType::kTag && !field.separator.empty()) {
      values_ += static_cast<size_t>(std::ranges::count(text, field.separator[0]));
    }
    if (++values_ > kMostValues) return Fail("a key may have 100,000 indexed values at most");
    if (field.type == FieldType::kGeo) return AddPosition(Trimmed(text));
    if (field.type == FieldType::kTag) {
      AppendLengthPrefixed(&cell, text);
      return true;
    }
    double number;
    if (!ReadNumber(text, &number)) return Fail("Invalid numeric value: '" + Shown(text) + "'");
    AppendFixed64(&cell, NumberKey(number));
    return true;
  }

  bool AddPosition(std::string_view text) {
    const size_t comma = text.find(',');
    const size_t gap = comma != std::string_view::npos ? comma : text.find(' ');
    commands::Position at;
    if (gap == std::string_view::npos || !ReadNumber(Trimmed(text.substr(0, gap)), &at.longitude) ||
        !ReadNumber(Trimmed(text.substr(gap + 1)), &at.latitude) || !IsOnEarth(at)) {
      return Fail("expected a position as longitude,latitude, not '" + Shown(text) + "'");
    }
    AppendFixed64(&cell, commands::ScoreOfPosition(at));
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

json::Work WorkOnDocument() {
  return json::Work([steps = uint64_t{0}](uint64_t more) mutable {
    if ((steps += more) <= kMostPathSteps) return;
    throw json::Error{
        "the paths of an index or a RETURN may take 500,000 steps in a document at most"};
  });
}

uint64_t NumberKey(double number) {
  const auto bits = std::bit_cast<uint64_t>(number == 0 ? 0.0 : number);  // -0 equals 0
  return (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
}

double NumberOfKey(uint64_t key) {
  return std::bit_cast<double>((key & kSignBit) != 0 ? key & ~kSignBit : ~key);
}

bool IsOnEarth(const commands::Position& position) {
  return std::abs(position.longitude) <= commands::kMaxLongitude &&
         std::abs(position.latitude) <= commands::kMaxLatitude;
}

std::string_view Trimmed(std::string_view text) {
  const auto is_blank = [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); };
  while (!text.empty() && is_blank(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_blank(text.back())) text.remove_suffix(1);
  return text;
}

std::string Folded(std::string_view text) {
  if (std::ranges::all_of(text, [](char c) { return (c & 0x80) == 0; })) return ToLower(text);
  std::string folded;
  while (!text.empty()) {
    utf8proc_int32_t character;
    const auto size = utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(text.data()),
                                       std::ssize(text), &character);
    if (size > 0) {
      utf8proc_uint8_t bytes[4];
      folded.append(bytes, bytes + utf8proc_encode_char(utf8proc_tolower(character), bytes));
    } else {
      folded += text[0];
    }
    text.remove_prefix(size > 0 ? static_cast<size_t>(size) : 1);
  }
  return folded;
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
