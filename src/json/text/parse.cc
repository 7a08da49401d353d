#include "json/text/parse.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <bit>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/simdjson.h"
#include "json/text/number.h"
#include "json/text/text.h"

namespace holdfast::json {
namespace {

namespace ondemand = simdjson::ondemand;

[[noreturn]] void ThrowInvalidAt(size_t offset, std::string_view why) {
  throw Error{"invalid JSON near offset " + std::to_string(offset) + ": " + std::string(why)};
}

// What people and other programs write in the place of JSON, by how it begins.
constexpr std::pair<std::string_view, std::string_view> kForeignTokens[] = {
    {"\xef\xbb\xbf", "it has a byte-order mark: remove these three bytes"},
    {"NaN", "JSON has no NaN: write null or a string"},
    {"Infinity", "JSON has no Infinity: write null or a string"},
    {"-Infinity", "JSON has no Infinity: write null or a string"},
    {"//", "JSON has no comments: remove them"},
    {"/*", "JSON has no comments: remove them"},
    {"```", "it has a Markdown fence: send only the text inside"}};

// The size of the string, number or literal that begins `text`; 0: none does.
size_t SizeOfScalar(std::string_view text) {
  if (text.starts_with('"')) return SkipString(text, 0);
  for (const std::string_view literal : {"true", "false", "null"}) {
    if (text.starts_with(literal)) return literal.size();
  }
  return ScanNumber(text).size;
}

// For an input that the parser has refused, which tells only what it expected. Throws Error if the
// cause is a common one.
void ThrowIfCommonMistake(std::string_view input, Work* work) {
  constexpr std::string_view kBlanks = " \t\r\n";
  const std::string_view head = input.substr(0, 2);
  if (head == "\xff\xfe" || head == "\xfe\xff" || head.find('\0') != std::string_view::npos) {
    throw Error{"invalid JSON: it seems to be UTF-16 or UTF-32: convert it to UTF-8"};
  }
  char last = 0;  // the first byte of the previous token
  size_t at = input.find_first_not_of(kBlanks);
  while (at != std::string_view::npos) {
    const std::string_view rest = input.substr(at);
    if (last == ',' && (rest[0] == ']' || rest[0] == '}')) {
      ThrowInvalidAt(at, "JSON has no trailing commas: remove the one before this bracket");
    }
    const bool is_punctuation = std::string_view("[]{},:").find(rest[0]) != std::string_view::npos;
    const size_t size = is_punctuation ? 1 : SizeOfScalar(rest);
    if (size == 0) {
      for (const auto& [token, why] : kForeignTokens) {
        if (rest.starts_with(token)) ThrowInvalidAt(at, why);
      }
      return;
    }
    work->Step(size);
    last = rest[0];
    at = input.find_first_not_of(kBlanks, at + size);
  }
}

class Canonicalizer {
 public:
  Parsed Run(std::string_view input, Work* work) {
    // In brackets, a scalar at the root is no special case.
    input_.reserve(input.size() + 2 + simdjson::SIMDJSON_PADDING);
    input_.assign("[").append(input).append("]").append(simdjson::SIMDJSON_PADDING, ' ');
    copied_ = seen_ = input_.data() + 1;
    has_escapes_ = input.find('\\') != std::string_view::npos;
    work_ = work;
    given_ = input;
    out_ = {};
    out_.text.reserve(input.size());
    ondemand::document document;
    if (const auto error =
            parser_.iterate(input_.data(), input.size() + 2, input_.size()).get(document)) {
      ThrowIfCommonMistake(given_, work_);
      throw Error{"invalid JSON: " + std::string(Describe(error))};
    }
    bool has_value = false;
    for (auto item : Get(document.get_array())) {
      if (std::exchange(has_value, true)) Fail("text after the value");
      AddValue(Get(item), 0);
    }
    if (!has_value) Fail("expected a value");
    if (document.current_location().error() == simdjson::SUCCESS) Fail("text after the value");
    Flush();
    return std::move(out_);
  }

 private:
  static std::string_view Describe(simdjson::error_code error) {
    switch (error) {
      case simdjson::UTF8_ERROR:
        return "it isn't UTF-8";
      case simdjson::UNCLOSED_STRING:
        return "a string lacks its closing quote";
      case simdjson::UNESCAPED_CHARS:
        return "a control character in a string has to be escaped";
      case simdjson::STRING_ERROR:
        return "a string has a bad escape, or half a surrogate pair";
      default:
        return "a value, quote, comma, colon or bracket is missing or misplaced";
    }
  }

  [[noreturn]] void Fail(std::string_view why) const {
    ThrowIfCommonMistake(given_, work_);
    ThrowInvalidAt(static_cast<size_t>(seen_ - input_.data() - 1), why);
  }

  // A reference: to copy what simdjson has just written stalls the processor.
  template <typename T>
  T& Get(simdjson::simdjson_result<T>& result) const {
    if (result.error() != simdjson::SUCCESS) Fail(Describe(result.error()));
    T&& value = std::move(result).value_unsafe();  // moves nothing; the other overload is const
    return static_cast<T&>(value);
  }
  template <typename T>
  T Get(simdjson::simdjson_result<T>&& result) const {
    return Get(result);
  }

  // ---- Output. Most input is canonical for long stretches, each of which is copied at once.

  void Flush() {
    out_.text.append(copied_, static_cast<size_t>(seen_ - copied_));
    copied_ = seen_;
  }
  static bool IsBlank(char c) {
    return static_cast<uint8_t>(c) <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t');
  }
  void SkipBlanks() {
    if (IsBlank(*seen_)) DropBlanks();
  }
  void DropBlanks() {
    Flush();
    while (IsBlank(*seen_)) ++seen_;
    copied_ = seen_;
  }
  // Takes the next token, which the parser has accepted, as it is.
  void Keep(size_t bytes) {
    SkipBlanks();
    seen_ += bytes;
  }
  // Leaves it out, so that the caller can append another form.
  void Drop(size_t bytes) {
    SkipBlanks();
    Flush();
    copied_ = seen_ += bytes;
  }

  // ---- Values

  void AddValue(ondemand::value& value, size_t levels) {
    std::string_view token = value.raw_json_token();
    while (!token.empty() && IsBlank(token.back())) token.remove_suffix(1);
    work_->Step(token.size());
    if (token == "[" || token == "{") {
      CheckLevels(++levels);
      out_.levels = std::max(out_.levels, levels);
      token == "[" ? AddArray(Get(value.get_array()), levels)
                   : AddObject(Get(value.get_object()), levels);
    } else if (!token.starts_with('"')) {
      AddWord(token);
    } else if (!has_escapes_ || token.find('\\') == std::string_view::npos) {
      Get(value.get_raw_json_string());
      Keep(token.size());
    } else {
      const std::string_view bytes = Get(value.get_string());
      Drop(token.size());
      AppendQuoted(&out_.text, bytes);
    }
  }

  void AddWord(std::string_view token) {
    if (token == "true" || token == "false" || token == "null") return Keep(token.size());
    const NumberToken number = ScanNumber(token);
    if (number.size == 0 || number.size != token.size()) {
      Fail("expected a value; a string needs double quotes");
    }
    if (number.is_canonical) return Keep(token.size());
    Drop(token.size());
    out_.text.append(Number::Of(token).Text());
  }

  void AddArray(ondemand::array array, size_t levels) {
    Keep(1);
    bool is_first = true;
    for (auto item : array) {
      ondemand::value& value = Get(item);
      if (!std::exchange(is_first, false)) Keep(1);
      AddValue(value, levels);
    }
    Keep(1);
  }

  void AddObject(ondemand::object object, size_t levels) {
    const size_t begin = out_.text.size() + static_cast<size_t>(seen_ - copied_);
    const size_t first = names_.size();
    Keep(1);
    for (auto member : object) {
      ondemand::field& field = Get(member);
      if (names_.size() > first) Keep(1);
      AddName(&field);
      Keep(1);
      AddValue(field.value(), levels);
    }
    Keep(1);
    if (MayRepeat(std::span(names_).subspan(first))) MergeEqualNames(begin);
    names_.resize(first);
  }

  void AddName(ondemand::field* field) {
    const char* const begin = field->key().raw();
    const char* end = begin;
    while (*end != '"' && *end != '\\') ++end;
    if (*end == '"') return Keep(names_.emplace_back(begin, end).size() + 2);
    names_.push_back(Get(field->unescaped_key()));
    const size_t quote = static_cast<size_t>(begin - input_.data()) - 1;
    Drop(SkipString(input_, quote) - quote);
    AppendQuoted(&out_.text, names_.back());
  }

  // False only if all names differ.
  bool MayRepeat(std::span<const std::string_view> names) {
    constexpr size_t kMostProbes = 64;
    constexpr size_t kComparedInPairs = 16;
    if (names.size() <= kComparedInPairs) {
      for (auto name = names.begin(); name != names.end(); ++name) {
        if (std::find(names.begin(), name, *name) != name) return true;
      }
      return false;
    }
    slots_.assign(std::bit_ceil(3 * names.size()), 0);
    const size_t mask = slots_.size() - 1;
    for (uint32_t i = 0; i < names.size(); ++i) {
      work_->Step();
      size_t slot = absl::Hash<std::string_view>()(names[i]) & mask;
      for (size_t probes = 0; slots_[slot] != 0; slot = (slot + 1) & mask) {
        if (names[slots_[slot] - 1] == names[i] || ++probes == kMostProbes) return true;
      }
      slots_[slot] = i + 1;
    }
    return false;
  }

  // Rewrites the object that ends the output.
  void MergeEqualNames(size_t begin) {
    Flush();
    const std::string object = out_.text.substr(begin);
    absl::flat_hash_map<std::string_view, std::string_view> last;
    for (Children member(object); member.Next();) {
      work_->Step(member.value().size());
      last[member.name()] = member.value();
    }
    out_.text.resize(begin + 1);
    for (Children member(object); member.Next();) {
      work_->Step(member.value().size());
      if (const auto kept = last.extract(member.name())) {
        out_.text.append(kept.key()).append(":").append(kept.mapped()).append(",");
      }
    }
    out_.text.back() = '}';
  }

  ondemand::parser parser_;
  std::string_view given_;  // during Run
  std::string input_;       // the same in brackets, and padded
  // The input from copied_ to seen_ is canonical, and not in the output yet.
  const char* copied_ = nullptr;
  const char* seen_ = nullptr;
  bool has_escapes_ = false;
  Parsed out_;
  std::vector<std::string_view> names_;  // of the open objects, unescaped
  std::vector<uint32_t> slots_;          // MayRepeat's hash table: an index plus one, or 0
  Work* work_ = nullptr;
};

// Keeps one for this thread, so that its buffers are used again. A command that has given way may
// go on in another thread. So this must not be inlined: its caller would keep the first thread's
// address, or skip the initialization in the second.
[[gnu::noinline]] std::unique_ptr<Canonicalizer> SwapSpare(std::unique_ptr<Canonicalizer> next) {
  thread_local std::unique_ptr<Canonicalizer> spare;
  return std::exchange(spare, std::move(next));
}

}  // namespace

Parsed Parse(std::string_view input, Work* work) {
  constexpr size_t kMostKeptBytes = size_t{256} << 10;
  CheckDocumentBytes(input.size());
  work->Allow(input.size());
  work->Step(input.size());
  // It is taken out meanwhile, since `work` may let other commands in.
  std::unique_ptr<Canonicalizer> canonicalizer = SwapSpare(nullptr);
  if (canonicalizer == nullptr) canonicalizer = std::make_unique<Canonicalizer>();
  Parsed parsed = canonicalizer->Run(input, work);
  if (input.size() <= kMostKeptBytes) SwapSpare(std::move(canonicalizer));
  CheckDocumentBytes(parsed.text.size());
  return parsed;
}

}  // namespace holdfast::json
