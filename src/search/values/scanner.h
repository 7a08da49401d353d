// The characters of a query or an expression. Its functions throw Error.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include "search/values/text.h"
#include "search/work.h"

namespace holdfast::search {

using Parameters = absl::flat_hash_map<std::string_view, std::string_view>;

class Scanner {
 protected:
  Scanner(std::string_view text, const Parameters& parameters)
      : text_(text), parameters_(parameters) {
    CountBytes(text.size());
  }

  // ---- These skip blanks first.
  bool AtEnd() {
    while (at_ < text_.size() && absl::ascii_isspace(text_[at_])) ++at_;
    return at_ == text_.size();
  }
  bool Sees(std::string_view token) { return !AtEnd() && Touches(token); }
  bool Take(std::string_view token) { return !AtEnd() && TakeHere(token); }
  void Expect(std::string_view token) {
    if (!Take(token)) Fail("expected " + std::string(token));
  }
  // `may_be_text`: a `$` that names no parameter is no error.
  std::optional<std::string_view> TakeParameter(bool may_be_text = false) {
    if (!Take("$")) return std::nullopt;
    const size_t begin = at_;
    while (at_ < text_.size() && IsWordByte(text_[at_])) ++at_;
    const std::string_view name = text_.substr(begin, at_ - begin);
    if (const auto it = parameters_.find(name); it != parameters_.end()) {
      CountBytes(it->second.size());
      return it->second;
    }
    at_ = begin - 1;
    if (may_be_text) return std::nullopt;
    throw Error{"ERR No such parameter `" + Shown(name) + "`: give it with PARAMS"};
  }

  // ---- These don't.
  bool Touches(std::string_view token) const { return text_.substr(at_).starts_with(token); }
  bool TakeHere(std::string_view token) {
    if (!Touches(token)) return false;
    at_ += token.size();
    return true;
  }
  bool IsWordAt(size_t at) const {
    return at < text_.size() && (IsWordByte(text_[at]) || IsEscape(text_, at));
  }
  char TakeByte() {
    if (IsEscape(text_, at_)) ++at_;
    return text_[at_++];
  }
  std::string TakeName() {
    std::string name;
    while (IsWordAt(at_)) name += TakeByte();
    return name;
  }
  std::string TextUntil(std::string_view ends) {
    std::string text;
    while (at_ < text_.size() && ends.find(text_[at_]) == std::string_view::npos)
      text += TakeByte();
    return text;
  }

  [[noreturn]] void Fail(const std::string& why) const {
    const std::string_view rest = text_.substr(at_);
    throw Error{"Syntax error at offset " + std::to_string(at_) + " near " +
                (rest.empty() ? "the end" : Shown(rest.substr(0, rest.find(' ')))) + ": " + why};
  }

  const std::string_view text_;
  size_t at_ = 0;

 private:
  void CountBytes(size_t bytes) {
    if ((bytes_ += bytes) <= size_t{1} << 20) return;
    throw Error{"ERR a query may have 1 MB at most, with its parameters"};
  }

  const Parameters& parameters_;
  size_t bytes_ = 0;
};

}  // namespace holdfast::search
