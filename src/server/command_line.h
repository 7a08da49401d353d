// The words that follow `holdfast`. Main thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast::server {

enum class Action : uint8_t { kServe, kHelp, kVersion, kCheck, kPrint };

// A flag as the line of a redis.conf that says the same.
struct GivenFlag {
  std::string name;  // of an option, or of a directive of Redis in lower case
  std::vector<std::string> words;
};

struct CommandLine {
  Action action = Action::kServe;
  std::string help_topic;  // see Help
  std::optional<std::string> file;
  std::vector<GivenFlag> flags;  // in order
};

// What the words ask help about, as by "--help NAME" or "--backup … --help": empty for nothing in
// particular, nullopt if they don't ask. Only ParseCommandLine finds a -h amid the words for a
// start.
std::optional<std::string_view> HelpTopic(int argc, const char* const* argv);

// Reads the flags; config_loader.h has their syntax. As in Redis a value may go on in the next
// words ("--maxmemory 2 gb", "--save 900 1"), where that makes sense for the option, and a name and
// its value may be one word with blanks in it.
Result<CommandLine> ParseCommandLine(int argc, const char* const* argv);

// Overwrites passwords, which others on this machine could read in the list of processes.
void HideSecrets(int argc, char** argv);

}  // namespace holdfast::server
