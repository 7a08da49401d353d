#include "json/path/pattern.h"

#include <re2/re2.h>

#include <charconv>

#include "base/processors.h"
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
// overestimates that length: a repeated group counts as all that precedes it.
void CheckRepetitions(std::string_view pattern) {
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
}

// The thread's CPU time, in steps. What RE2 takes for a large pattern is between a step and
// millions, and no formula predicts it.
uint64_t CpuSteps() {
  constexpr uint64_t kStepNs = 100;
  return static_cast<uint64_t>(ThreadCpuNs()) / kStepNs;
}

}  // namespace

Pattern::Pattern(Use use) : use_(use) {}
Pattern::~Pattern() = default;

void Pattern::Compile(std::string_view pattern, Work* work) {
  constexpr size_t kMostPatternBytes = 1024;
  const uint64_t begin = CpuSteps();
  const std::string text = Unquote(pattern);
  if (text.size() > kMostPatternBytes) throw Error{"a pattern may have 1024 bytes at most"};
  CheckRepetitions(text);
  RE2::Options options;
  options.set_log_errors(false);
  options.set_never_capture(true);
  options.set_max_mem(4 << 20);
  compiled_ = std::make_unique<RE2>(use_ == Use::kOperator ? text : FromIRegexp(text), options);
  if (compiled_->error_code() == RE2::ErrorPatternTooLarge ||
      compiled_->error_code() == RE2::ErrorRepeatSize) {
    throw Error{"a pattern may take 4 MB when compiled, and repeat a part 1000 times at most"};
  }
  source_ = pattern;
  work->Add(CpuSteps() - begin);
}

bool Pattern::Matches(std::string_view subject, std::string_view pattern, Work* work) {
  if (pattern != source_) Compile(pattern, work);
  if (!compiled_->ok()) return false;
  // At worst each byte meets each instruction, and a match can't give way.
  constexpr size_t kMostMeetings = 50'000'000;
  constexpr size_t kTimedFromMeetings = 1000;
  const auto instructions = static_cast<size_t>(compiled_->ProgramSize());
  if (subject.size() * instructions > kMostMeetings) {
    throw Error{"this pattern may be tried on strings of " +
                std::to_string(kMostMeetings / instructions) + " bytes at most: use a simpler one"};
  }
  const bool is_timed = subject.size() * instructions >= kTimedFromMeetings;
  const uint64_t begin = is_timed ? CpuSteps() : 0;
  const std::string text = Unquote(subject);
  const bool matches =
      use_ == Use::kMatch ? RE2::FullMatch(text, *compiled_) : RE2::PartialMatch(text, *compiled_);
  work->Add(is_timed ? CpuSteps() - begin : 1);
  return matches;
}

}  // namespace holdfast::json
