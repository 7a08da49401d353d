#include "json/path/pattern.h"

#include <re2/re2.h>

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

}  // namespace

Pattern::Pattern(Use use) : use_(use) {}
Pattern::~Pattern() = default;

void Pattern::Compile(std::string_view pattern, Work* work) {
  constexpr size_t kMostPatternBytes = 4096;
  constexpr size_t kBytesPerInstruction = 512;  // as much time as compiling one takes
  const std::string text = Unquote(pattern);
  if (text.size() > kMostPatternBytes) throw Error{"a pattern may have 4096 bytes at most"};
  RE2::Options options;
  options.set_log_errors(false);
  options.set_never_capture(true);
  options.set_max_mem(1 << 20);
  compiled_ = std::make_unique<RE2>(use_ == Use::kOperator ? text : FromIRegexp(text), options);
  if (compiled_->error_code() == RE2::ErrorPatternTooLarge ||
      compiled_->error_code() == RE2::ErrorRepeatSize) {
    throw Error{"a pattern may take 1 MB when compiled, and repeat a part 1000 times at most"};
  }
  source_ = pattern;
  const size_t instructions = compiled_->ok() ? static_cast<size_t>(compiled_->ProgramSize()) : 0;
  work->Step((text.size() + instructions) * kBytesPerInstruction);
}

bool Pattern::Matches(std::string_view subject, std::string_view pattern, Work* work) {
  if (pattern != source_) Compile(pattern, work);
  if (!compiled_->ok()) return false;
  // At worst each byte meets a good part of the program.
  work->Step(subject.size() * (1 + static_cast<size_t>(compiled_->ProgramSize()) / 4));
  const std::string text = Unquote(subject);
  return use_ == Use::kMatch ? RE2::FullMatch(text, *compiled_)
                             : RE2::PartialMatch(text, *compiled_);
}

}  // namespace holdfast::json
