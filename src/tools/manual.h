// The manual pages and docs/reference, made of the tables of options, of commands and of what the
// program can be started for. Any thread.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "request/command.h"

namespace holdfast::server {

// The pages by the names of their files: "holdfast.1" ….
std::span<const std::string_view> ManualPages();

// The source of a page, as man(7) describes it, or Markdown for a name with ".md".
// REQUIRES: `name` is one of ManualPages().
std::string ManualPage(std::string_view name, const engine::CommandTable& commands);

}  // namespace holdfast::server
