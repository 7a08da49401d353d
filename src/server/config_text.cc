#include "server/config_text.h"

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <utility>
#include <vector>

#include "config/config.h"
#include "config/option_names.h"

namespace holdfast::server {
namespace {

using engine::FindWrittenOption;
using engine::Option;

constexpr std::string_view kWide = "\xc2\xa0";  // the blank that doesn't break lines
constexpr size_t kHashDigits = 64;              // of a password in a user's rules, behind its '#'

bool IsBlankChar(char c) { return c == ' ' || c == '\t'; }

size_t IndentOf(std::string_view line) {
  return static_cast<size_t>(std::find_if_not(line.begin(), line.end(), IsBlankChar) -
                             line.begin());
}

std::string_view WithoutEnd(std::string_view text) {
  while (!text.empty() && (IsBlankChar(text.back()) || text.back() == '\r')) text.remove_suffix(1);
  return text;
}

bool IsPasswordHash(std::string_view word) {
  if (!word.starts_with('#') || word.size() <= kHashDigits) return false;
  const std::string_view digits = word.substr(1, kHashDigits);
  return std::all_of(digits.begin(), digits.end(),
                     [](unsigned char c) { return std::isxdigit(c) != 0; }) &&
         (word.size() == kHashDigits + 1 || IsBlankChar(word[kHashDigits + 1]));
}

// "- value"
bool IsItem(std::string_view content) {
  return content.starts_with('-') && (content.size() == 1 || IsBlankChar(content[1]));
}

// "|", ">-", "|2": the value is in the next lines.
bool IsBlockHeader(std::string_view text) {
  return (text[0] == '|' || text[0] == '>') && text.size() <= 3 &&
         text.find_first_not_of("+-123456789", 1) == std::string_view::npos;
}

// What YAML takes for no value at all.
bool IsNull(std::string_view text) {
  return text == "~" || text == "null" || text == "Null" || text == "NULL";
}

// Whether the quotes that `text` begins with are closed before a line without indentation: yaml-cpp
// would go on to the next quote or the end of the file, and swallow all lines between.
bool QuotesClosed(std::string_view text) {
  const char quote = text.front();
  for (size_t i = 1; i < text.size(); i++) {
    // An escaped character, or a quote that is doubled to stand for itself.
    if (quote == '"' ? text[i] == '\\' : text.substr(i).starts_with("''")) {
      i++;
    } else if (text[i] == quote) {
      return true;
    } else if (text[i] == '\n' && text.find_first_of(" \t\r\n", i + 1) != i + 1) {
      return false;
    }
  }
  return false;
}

// The length of the name that `text` begins with.
size_t NameLength(std::string_view text) {
  return static_cast<size_t>(std::find_if_not(text.begin(), text.end(),
                                              [](unsigned char c) {
                                                return std::isalnum(c) != 0 || c == '-' || c == '_';
                                              }) -
                             text.begin());
}

// Whether a blank that YAML doesn't take for one stands before the line's value, as in text from a
// web page. Inside of a value it may be meant.
bool HasWideBlankBeforeValue(std::string_view content) {
  if (!content.contains(kWide)) return false;
  std::string_view name = WithoutEnd(content.substr(0, content.find(kWide)));
  if (name.ends_with(':')) name = WithoutEnd(name.substr(0, name.size() - 1));
  return NameLength(name) == name.size();
}

// Goes through the lines once. All that it knows of YAML is where a value begins and ends.
class ValueQuoter {
 public:
  ValueQuoter(std::string_view text, const std::string& file) : file_(file), text_(text) {
    while (true) {
      const size_t end = text.find('\n');
      lines_.push_back(text.substr(0, end));
      if (end == std::string_view::npos) break;
      text.remove_prefix(end + 1);
    }
  }

  Result<std::string> Run() {
    for (at_ = 0; at_ < lines_.size(); ++at_) {
      RETURN_IF_ERROR(TakeLine());
      if (at_ + 1 < lines_.size()) out_ += '\n';
    }
    return std::move(out_);
  }

 private:
  static constexpr size_t kNone = SIZE_MAX;

  Status TakeLine() {
    const std::string_view line = lines_[at_];
    const size_t indent = IndentOf(line);
    const std::string_view content = WithoutEnd(line.substr(indent));
    if (HasWideBlankBeforeValue(content)) {
      return Status::InvalidArgument(
          file_ + ":" + std::to_string(at_ + 1) +
          ": a no-break space (U+00A0) is no blank to YAML; type an ordinary blank, or put the "
          "value in quotes ('...') if the space is part of it");
    }
    if (!content.empty() && (left_below_ == kNone || indent <= left_below_)) {
      left_below_ = kNone;
      // Around an example that was copied from a page of Markdown.
      if (content.starts_with("```")) {
        out_ += '#';
        return Status::Ok();
      }
      if (const size_t value = ValueOfEntry(line); value != kNone) {
        if (value == 0) return Fault("a blank is missing behind '", "and its colon");
        return TakeValue(value, indent);
      }
      if (value_follows_ && content[0] != '#' && content != "-") {
        if (IsItem(content)) {
          return TakeValue(indent + 1 + IndentOf(line.substr(indent + 1)), indent);
        }
        if (indent > entry_indent_) return TakeValue(indent, entry_indent_);
      }
      RETURN_IF_ERROR(CheckForEntry(line));
    } else if (folded_ && content.find('#') != std::string_view::npos) {
      const size_t comment = FindComment(content, /*hashes_too=*/true);
      const bool whole_line = comment == 0 && !IsPasswordHash(content);
      if (!whole_line && IsDoubtful(content, comment)) return Doubt();
    }
    out_ += line;
    return Status::Ok();
  }

  // Where the value of a line "name: value" begins, whose option is the current one from then on;
  // kNone for other lines, 0 for "name:value".
  size_t ValueOfEntry(std::string_view line) {
    const size_t indent = IndentOf(line);
    if (entry_indent_ != kNone && indent != entry_indent_) return kNone;
    const size_t end = indent + NameLength(line.substr(indent));
    const size_t colon = end + IndentOf(line.substr(end));
    if (end == indent || colon >= line.size() || line[colon] != ':') return kNone;
    const std::string_view behind = line.substr(colon + 1);
    const Option* const option = FindWrittenOption(line.substr(indent, end - indent));
    const bool is_separate = WithoutEnd(behind).empty() || IsBlankChar(behind[0]);
    if (!is_separate && option == nullptr) return kNone;
    entry_indent_ = indent;
    option_ = option;
    value_follows_ = false;
    if (!is_separate) return 0;
    return colon + 1 + IndentOf(behind);
  }

  // Takes the value that begins at `begin` of this line. Lines that are indented deeper than
  // `below` belong to it.
  Status TakeValue(size_t begin, size_t below) {
    const std::string_view line = lines_[at_];
    const std::string_view value = WithoutEnd(line.substr(begin));
    const size_t comment = FindComment(value, /*hashes_too=*/false);
    const std::string_view text = WithoutEnd(value.substr(0, comment));
    const auto leave = [&](bool folded) {
      left_below_ = below;
      folded_ = folded;
      out_ += line;
      return Status::Ok();
    };
    if (option_ == nullptr) return leave(false);
    if (text.empty()) {
      if (!GoesOn(below, Comments::kSkipped) && IsDoubtful(value, comment)) return Doubt();
      value_follows_ = true;
      out_ += line;
      return Status::Ok();
    }
    if ((text[0] == '"' || text[0] == '\'') &&
        !QuotesClosed(text_.substr(static_cast<size_t>(text.data() - text_.data())))) {
      return Fault("the quotes of the value of '", "aren't closed");
    }
    if (text.find_first_of("\"'[{") == 0) return leave(false);
    if (IsBlockHeader(text) && GoesOn(below, Comments::kText)) return leave(false);
    if (IsDoubtful(value, comment)) return Doubt();
    if (at_ + 1 < lines_.size() && IndentOf(lines_[at_ + 1]) > below) {
      const Option* const option = option_;
      ++at_;
      RETURN_IF_ERROR(CheckForEntry(lines_[at_]));
      --at_;
      option_ = option;
    }
    const bool goes_on = GoesOn(below, Comments::kEnd);
    const bool is_property = text[0] == '!' || text[0] == '&';
    if (is_property && (goes_on || text.find_first_of(" \t") != std::string_view::npos)) {
      return Fault("the value of '",
                   std::string("begins with ") + (text[0] == '!' ? "!, a tag" : "&, an anchor") +
                       " to YAML; put it in quotes ('...') if that is text, or leave it out");
    }
    if (goes_on && FindComment(value, /*hashes_too=*/true) != comment) return Doubt();
    if (goes_on) return leave(true);
    if (IsNull(text)) return leave(false);
    out_ += line.substr(0, begin);
    out_ += '\'';
    for (const char c : text) out_.append(c == '\'' ? 2 : 1, c);
    out_ += '\'';
    out_ += line.substr(begin + text.size());
    return Status::Ok();
  }

  // Whether `line`, which isn't taken for "name: value", was meant as that.
  Status CheckForEntry(std::string_view line) {
    const size_t indent = IndentOf(line);
    const std::string_view content = WithoutEnd(line.substr(indent));
    const size_t end = NameLength(content);
    const Option* const option = FindWrittenOption(content.substr(0, end));
    if (option == nullptr) return Status::Ok();
    const std::string_view behind = content.substr(end + IndentOf(content.substr(end)));
    option_ = option;
    if (behind.starts_with(':') && (behind.size() == 1 || IsBlankChar(behind[1]))) {
      return Fault("'",
                   "begins in another column than the names above; begin all in the first one");
    }
    const bool deeper = entry_indent_ != kNone && indent > entry_indent_;
    if (deeper || behind.empty()) return Status::Ok();
    return Fault("a colon and a blank are missing behind '", "");
  }

  // What a line of comment means between the lines of a value: its end, nothing, or a part of it.
  enum class Comments : uint8_t { kEnd, kSkipped, kText };

  // Whether the value of this line has more lines.
  bool GoesOn(size_t below, Comments comments) const {
    for (size_t i = at_ + 1; i < lines_.size(); ++i) {
      const size_t indent = IndentOf(lines_[i]);
      const std::string_view content = WithoutEnd(lines_[i].substr(indent));
      if (content.empty()) continue;
      if (content[0] == '#' && comments != Comments::kText && !IsPasswordHash(content)) {
        if (comments == Comments::kEnd) return false;
        continue;
      }
      // The items of a list may stand right below the name.
      return indent > below || (indent == below && below == entry_indent_ &&
                                !lines_[at_].substr(below).starts_with('-') && IsItem(content));
    }
    return false;
  }

  // The '#' of the comment behind a value, or kNone. `hashes_too`: passwords' hashes are taken for
  // comments, as YAML does.
  size_t FindComment(std::string_view value, bool hashes_too) const {
    const bool rules = option_ != nullptr && option_->name == "users" && !hashes_too;
    for (size_t i = 0; i < value.size(); ++i) {
      if (value[i] != '#' || (i > 0 && !IsBlankChar(value[i - 1]))) continue;
      if (!rules || !IsPasswordHash(value.substr(i))) return i;
    }
    return kNone;
  }

  // "pa #ss" may be a whole password, "secret # of the clients" is none.
  bool IsDoubtful(std::string_view value, size_t comment) const {
    return comment != kNone && option_ != nullptr && (option_->flags & engine::kSecret) != 0 &&
           comment + 1 < value.size() && !IsBlankChar(value[comment + 1]);
  }

  Status Doubt() const {
    return Fault("the value of '",
                 "has a # behind a blank; put the value in quotes ('...') if the # is part of it, "
                 "or a blank behind the # of a comment");
  }

  // An error that doesn't show the value, which may be secret.
  Status Fault(const std::string& subject, const std::string& what) const {
    return Status::InvalidArgument(file_ + ":" + std::to_string(at_ + 1) + ": " + subject +
                                   std::string(option_->name) + "'" + (what.empty() ? "" : " ") +
                                   what);
  }

  const std::string& file_;
  const std::string_view text_;
  std::vector<std::string_view> lines_;
  std::string out_;
  size_t at_ = 0;                   // the current line
  size_t entry_indent_ = kNone;     // of all lines with names
  const Option* option_ = nullptr;  // of the last name; null: unknown, or none yet
  bool value_follows_ = false;      // nothing stood behind the name
  size_t left_below_ = kNone;       // lines that are indented deeper belong to a value left to YAML
  bool folded_ = false;             // and are text without quotes
};

}  // namespace

Result<std::string> TextForYaml(std::string_view text, const std::string& file) {
  return ValueQuoter(text, file).Run();
}

}  // namespace holdfast::server
