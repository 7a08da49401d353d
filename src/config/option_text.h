// The table of options as people read it: the configuration file, --help, and what manual pages are
// made of. Any thread.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/config.h"

namespace holdfast::engine {

// `text` in lines of at most 100 characters, each behind `prefix`.
std::string Wrap(std::string_view text, std::string_view prefix);

// The meaning and, in parentheses, the rest of the table's row: unit, bounds, CONFIG SET.
std::string Explanation(const Option& option);

// The rest of the table's row as a reference shows it: a label and its text for the default, the
// values that it takes, what CONFIG SET does, and its other name.
std::vector<std::pair<std::string_view, std::string>> FactsOf(const Option& option);

// A whole configuration file with every option, its unit and meaning, and the values of `config`.
// conf/holdfast.yaml is DocumentedFile(Config()).
std::string DocumentedFile(const Config& config);

// The options as `--help all` lists them.
std::string HelpText();

// What `--help NAME` says of an option.
std::string HelpText(const Option& option);

}  // namespace holdfast::engine
