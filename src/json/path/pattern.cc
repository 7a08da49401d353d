#include "json/path/pattern.h"

#include <re2/re2.h>

#include <algorithm>
#include <charconv>

#include "json/text/text.h"

namespace holdfast::json {
namespace {

// In I-Regexp a dot doesn't match a carriage return, either.
std::string FromIRegexp(std::string_view pattern) {
  std::string translated;
  bool is_in_class = false;
  for (size_t i = 0; i < pattern.size(); ++i) {
    const char c = pattern[i];
    if (c == '\\') {
      translated.append(pattern.substr(i++, 2));
    } else if (c == '.' && !is_in_class) {
      translated.append("[^\\n\\r]");
    } else {
      is_in_class = c == '[' || (is_in_class && c != ']');
      translated.push_back(c);
    }
  }
  return translated;
}

// Compiling takes time in the square of a pattern's length with its repetitions written out. This
// overestimates that length: a repeated group counts as all that precedes it. Throws Error at
// the limit.
size_t WrittenOutLength(std::string_view pattern) {
  constexpr size_t kMostLength = 8000;
  constexpr size_t kMostCount = 1000;  // of RE2; a larger number is a character's code
  const char* const end = pattern.data() + pattern.size();
  size_t length = 0;
  for (size_t i = 0; i < pattern.size(); ++i, ++length) {
    if (pattern[i] != '{') continue;
    size_t count = 1;
    const char* const after = std::from_chars(&pattern[i] + 1, end, count).ptr;
    if (after != end && *after == ',') std::from_chars(after + 1, end, count);
    if (count == 0 || count > kMostCount) continue;
    const std::string_view before = pattern.substr(0, i);
    length = before.ends_with(')') || before.ends_with("\\E") ? length * count : length + count;
    if (length > kMostLength) {
      throw Error{"a pattern may have 8000 bytes with its repetitions written out: use * or +"};
    }
  }
  return length;
}

// The factors are fitted to RE2's slowest cases, for steps of about 100 ns. A Unicode class takes
// long to parse even if it adds no instruction, above all when a flag asks to fold its case.
uint64_t CompileSteps(std::string_view pattern, uint64_t instructions, uint64_t length) {
  const uint64_t class_steps = pattern.find("(?") == std::string_view::npos ? 300 : 3000;
  uint64_t steps = 50 + 8 * (pattern.size() + instructions) + length * length / 32;
  for (size_t i = 1; i < pattern.size(); ++i) {
    if (pattern[i - 1] == '\\' && (pattern[i] == 'p' || pattern[i] == 'P')) steps += class_steps;
  }
  return steps;
}

// About how many places of the pattern each byte of a subject meets. `length`: written out.
size_t MatchWidth(std::string_view pattern, size_t length, bool is_anchored) {
  const auto count = [pattern](std::string_view set) {
    return static_cast<size_t>(std::ranges::count_if(
        pattern, [set](char c) { return set.find(c) != std::string_view::npos; }));
  };
  // Words and lists of them have few states, which RE2 caches. Only operators multiply those.
  const size_t operators = count("\\.[(*+?{");
  // A match is at only one copy of a repeated part if that is entered at a fixed offset.
  const bool is_entered_once = is_anchored && count("(|") == 0 && count("*+?{") <= 1;
  return operators + (is_entered_once ? 0 : length - pattern.size());
}

}  // namespace

Pattern::Pattern(Use use) : use_(use) {}
Pattern::~Pattern() = default;

void Pattern::Compile(std::string_view pattern) {
  constexpr size_t kMostPatternBytes = 1024;
  const std::string text = Unquote(pattern);
  if (text.size() > kMostPatternBytes) throw Error{"a pattern may have 1024 bytes at most"};
  const size_t length = WrittenOutLength(text);
  RE2::Options options;
  options.set_log_errors(false);
  options.set_never_capture(true);
  options.set_max_mem(4 << 20);
  source_.clear();
  compiled_ = std::make_unique<RE2>(use_ == Use::kOperator ? text : FromIRegexp(text), options);
  if (compiled_->error_code() == RE2::ErrorPatternTooLarge ||
      compiled_->error_code() == RE2::ErrorRepeatSize) {
    throw Error{"a pattern may take 4 MB when compiled, and repeat a part 1000 times at most"};
  }
  source_ = pattern;
  const auto instructions = static_cast<size_t>(std::max(0, compiled_->ProgramSize()));
  width_ = std::min(instructions,
                    MatchWidth(text, length, use_ == Use::kMatch || text.starts_with('^')));
  compile_steps_ = CompileSteps(text, instructions, std::min(length, instructions));
}

bool Pattern::Matches(std::string_view subject, std::string_view pattern, Work* work) {
  const bool is_new = pattern != source_;
  if (is_new) Compile(pattern);
  if (work->IsFirstUse(this) || is_new) work->Add(compile_steps_);
  if (!compiled_->ok()) return false;
  // At worst each byte meets each instruction, and a match can't give way.
  constexpr size_t kMostMeetings = 50'000'000;
  constexpr size_t kMeetingsPerStep = 8;
  const auto instructions = static_cast<size_t>(compiled_->ProgramSize());
  if (subject.size() * instructions > kMostMeetings) {
    throw Error{"this pattern may be tried on strings of " +
                std::to_string(kMostMeetings / instructions) + " bytes at most: use a simpler one"};
  }
  const std::string text = Unquote(subject);
  work->Add(1 + text.size() * (1 + width_) / kMeetingsPerStep);
  return use_ == Use::kMatch ? RE2::FullMatch(text, *compiled_)
                             : RE2::PartialMatch(text, *compiled_);
}

}  // namespace holdfast::json
