// What `holdfast` can be started for. --help, the manual page and completion are made of this
// table. Any thread.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast::server {

struct Form {
  std::string_view purpose;  // empty: about serving
  std::string_view syntax;   // the words behind `holdfast`
  std::string_view meaning;
};

// Forms of one purpose stand together.
std::span<const Form> Forms();

// Whether a form begins with this flag, as with "--backup".
bool BeginsAForm(std::string_view flag);

// What --help prints. Without a topic that is one screen; a topic is "all", or the name of an
// option or of a tool's flag, with or without its dashes. For a part of options' names it lists
// these.
Result<std::string> Help(std::string_view topic);

std::string Joined(std::span<const std::string_view> words, std::string_view between);

}  // namespace holdfast::server
