#include "server/command_line.h"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <span>
#include <string_view>

#include "access/acl_rules.h"
#include "base/numbers.h"
#include "config/config.h"
#include "config/config_forms.h"
#include "config/option_names.h"
#include "server/redis_conf.h"
#include "server/usage.h"

namespace holdfast::server {
namespace {

using engine::FindWrittenOption;
using engine::Option;

// What may end the name of a flag within its word.
constexpr std::string_view kBehindName = "= \t";

Status FlagFault(std::string_view where, const std::string& what) {
  return Status::InvalidArgument(std::string(where) + ": " + what);
}

std::optional<Action> ActionOf(std::string_view flag) {
  if (flag == "--help" || flag == "-h") return Action::kHelp;
  if (flag == "--version" || flag == "-v") return Action::kVersion;
  if (flag == "--check-config") return Action::kCheck;
  if (flag == "--print-config") return Action::kPrint;
  return std::nullopt;
}

bool IsFile(std::string_view word) {
  std::error_code error;
  return word.ends_with(".yaml") || word.ends_with(".yml") || word.ends_with(".conf") ||
         std::filesystem::exists(word, error);
}

// Whether `word`, which follows `value`, is a part of it.
bool GoesOnWith(const Option& option, const std::string& value, std::string_view word) {
  if (word.starts_with("--") || ActionOf(word).has_value() || IsFile(word)) return false;
  const bool several = (option.flags & (engine::kList | engine::kNeeded)) != 0;
  if (several && !word.starts_with('-')) return true;
  const bool number = option.type == engine::OptionType::kInteger ||
                      option.type == engine::OptionType::kMemory ||
                      option.type == engine::OptionType::kMemoryOrPercent;
  if (!several && !number) return false;
  // "2 gb", "10 s", "127.0.0.1 -::1"; but "-x" is a flag, if a wrong one.
  engine::Config scratch;
  return engine::SetOption(&scratch, option, value + " " + std::string(word)).ok();
}

// Whether a directive that is no option takes any number of words.
bool TakesManyWords(std::string_view directive) {
  constexpr std::string_view kNames[] = {
      "user",      "loadmodule",         "oom-score-adj-values", "ignore-warnings",
      "rdma-bind", "shutdown-on-sigint", "shutdown-on-sigterm"};
  return std::ranges::find(kNames, directive) != std::end(kNames);
}

// What a word that isn't a flag may have been meant for, or empty.
std::string WhyNoFile(std::string_view word, bool behind_a_value) {
  if (word.starts_with("\xe2\x80\x93") || word.starts_with("\xe2\x80\x94") ||
      word.starts_with("\xe2\x88\x92")) {
    return "it begins with a long dash, as text programs write it; flags begin with --";
  }
  if (IsFile(word)) return {};
  const std::string_view name = word.substr(0, word.find_first_of("=: "));
  if (FindWrittenOption(name) != nullptr) {
    return "options begin with --, as in --" + std::string(FindWrittenOption(name)->name) + "=…";
  }
  if (!behind_a_value) return {};
  return "it is neither a flag nor a file; a value with blanks goes into quotes";
}

// Whether the word behind --help is meant for it. A file or a flag for a start may stand there,
// too.
bool IsTopic(std::string_view word) {
  return Help(word).ok() || !(IsFile(word) || word.starts_with('-'));
}

bool WantsValue(std::string_view word) {
  const Option* const option = word.starts_with("--") ? FindWrittenOption(word.substr(2)) : nullptr;
  return option != nullptr && option->type != engine::OptionType::kBool;
}

bool NamesTool(std::string_view word) {
  const std::string_view flag = word.substr(0, word.find('='));
  return BeginsAForm(flag) && flag != "--config" && !ActionOf(flag).has_value();
}

// Reads the words one by one.
class Words {
 public:
  Words(int argc, const char* const* argv) : words_(argv + 1, argv + argc) {}

  Result<CommandLine> Read() {
    for (; at_ < words_.size(); ++at_) {
      const std::string_view word = words_[at_];
      if (const std::optional<Action> action = ActionOf(word)) {
        // --help beside anything else is still a question for help.
        if (line_.action != Action::kHelp) line_.action = *action;
      } else if (!word.starts_with("-") || word == "-") {
        RETURN_IF_ERROR(TakeFile("'" + std::string(word) + "'", std::string(word)));
      } else {
        RETURN_IF_ERROR(TakeFlag(word));
      }
    }
    return std::move(line_);
  }

 private:
  Status TakeFile(const std::string& where, const std::string& file) {
    if (line_.file.has_value() && IsFile(file)) {
      return FlagFault(where, "a configuration file was given already");
    }
    if (const std::string why = WhyNoFile(file, !line_.flags.empty()); !why.empty()) {
      return FlagFault(where, why);
    }
    if (line_.file.has_value()) return FlagFault(where, "a configuration file was given already");
    line_.file = file;
    return Status::Ok();
  }

  Status TakeFlag(std::string_view word) {
    const size_t end = std::min(word.find_first_of(kBehindName), word.size());
    const std::string where = "flag " + std::string(word.substr(0, end));
    const std::string_view name = word.substr(0, end).substr(word.starts_with("--") ? 2 : 1);
    if (!word.starts_with("--")) {
      const Option* const meant = FindWrittenOption(name);
      return FlagFault(where,
                       "there is no such flag; " +
                           (meant == nullptr ? "try --help"
                                             : "did you mean --" + std::string(meant->name) + "?"));
    }
    const Option* const option = FindWrittenOption(name);
    GivenFlag flag = {option != nullptr ? std::string(option->name) : ToLower(name), {}};
    // --sentinel asks for another program, and stands alone.
    const bool is_known = name == "config" || (IsDirective(flag.name) && flag.name != "sentinel");
    if (!is_known) {
      const std::string hint =
          engine::HintFor(name, [](std::string_view meant) { return "--" + std::string(meant); });
      return FlagFault(where, "there is no such option; " + (hint.empty() ? "try --help" : hint));
    }
    if (end < word.size()) {
      flag.words = {std::string(word.substr(end + 1))};
    } else if (option != nullptr) {
      flag.words = NextValue(*option);
    } else {
      flag.words = NextWords(flag.name);
    }
    // As in a file, quotes count where one word holds a whole line, or the rest of one.
    const bool is_line = end < word.size() && word[end] != '=';
    if (flag.words.size() == 1 &&
        (is_line || flag.name == "user" || flag.name == "rename-command")) {
      const std::string text = std::move(flag.words.front());
      flag.words.clear();
      if (!engine::SplitRules(text, &flag.words))
        return FlagFault(where, "the quotes aren't closed");
    }
    if (flag.words.empty()) return Missing(where);
    if (name == "config") return TakeConfig(where, flag.words);
    line_.flags.push_back(std::move(flag));
    return Status::Ok();
  }

  // The value of an option as one word, from those that follow; none when it is missing.
  std::vector<std::string> NextValue(const Option& option) {
    if (StandsAlone(option)) return {"yes"};
    // What remains of Redis's --save "" when a shell script drops the empty word.
    if (!HasNext() && option.name == "save") return {""};
    if (!HasNext()) return {};
    std::string value(words_[++at_]);
    while (at_ + 1 < words_.size() && GoesOnWith(option, value, words_[at_ + 1])) {
      value += " " + std::string(words_[++at_]);
    }
    return {value};
  }

  // The words that follow and belong to a flag that is no option.
  std::vector<std::string> NextWords(std::string_view name) {
    if (!HasNext()) return {};
    std::vector<std::string> words = {std::string(words_[++at_])};
    if (name == "rename-command" && words[0].find(' ') == std::string::npos && HasNext()) {
      words.emplace_back(words_[++at_]);
    }
    while (TakesManyWords(name) && HasNext() && !ActionOf(words_[at_ + 1]).has_value() &&
           !IsFile(words_[at_ + 1])) {
      words.emplace_back(words_[++at_]);
    }
    return words;
  }

  Status TakeConfig(const std::string& where, const std::vector<std::string>& files) {
    if (line_.file.has_value() || files.size() > 1) {
      return FlagFault(where, "a configuration file was given already");
    }
    line_.file = files.front();
    return Status::Ok();
  }

  static Status Missing(const std::string& where) {
    return FlagFault(where, "a value is missing (one that begins with -- goes behind an =)");
  }

  bool HasNext() const { return at_ + 1 < words_.size() && !words_[at_ + 1].starts_with("--"); }

  // "--tls-cluster", with nothing behind it but a file or other flags.
  bool StandsAlone(const Option& option) const {
    if (option.type != engine::OptionType::kBool) return false;
    bool yes;
    return !HasNext() || ActionOf(words_[at_ + 1]).has_value() ||
           (!engine::ReadYesNo(words_[at_ + 1], &yes) && IsFile(words_[at_ + 1]));
  }

  const std::vector<std::string_view> words_;
  size_t at_ = 0;
  CommandLine line_;
};

void HideRest(char* text) { std::fill(text, text + std::strlen(text), '*'); }

// Hides the passwords and hashes of --user. `value`: what the flag's own word has behind the name,
// or null. The rest stays readable for --ping --pid.
void HideInUser(char* value, std::span<char*> following) {
  std::vector<char*> words;
  if (value != nullptr) words.push_back(value);
  for (char* word : following) {
    if (value != nullptr || std::string_view(word).starts_with("--")) break;
    words.push_back(word);
  }
  for (char* word : words) {
    const size_t secret = std::strcspn(word, "><#!");
    // A quote that begins before it would lose its end.
    if (word[secret] != '\0') HideRest(word + std::min(secret, std::strcspn(word, "\"'")));
  }
}

}  // namespace

std::optional<std::string_view> HelpTopic(int argc, const char* const* argv) {
  constexpr std::string_view kWithTopic = "--help=";
  const std::vector<std::string_view> words(argv, argv + argc);
  const auto tool = std::ranges::find_if(words, NamesTool);
  for (size_t at = 1; at < words.size(); ++at) {
    if (words[at].starts_with(kWithTopic)) return words[at].substr(kWithTopic.size());
    if (ActionOf(words[at]) != Action::kHelp) continue;
    // It may be a value. Among the words for a start, Words finds that out.
    if (words[at] == "-h" && at > 1 && (tool == words.end() || WantsValue(words[at - 1]))) continue;
    if (at + 2 == words.size() && IsTopic(words.back())) return words.back();
    return tool == words.end() ? "" : tool->substr(0, tool->find('='));
  }
  return std::nullopt;
}

Result<CommandLine> ParseCommandLine(int argc, const char* const* argv) {
  if (const std::optional<std::string_view> topic = HelpTopic(argc, argv)) {
    return CommandLine{Action::kHelp, std::string(*topic), {}, {}};
  }
  return Words(argc, argv).Read();
}

void HideSecrets(int argc, char** argv) {
  for (int i = 1; i < argc; ++i) {
    const std::string_view word(argv[i]);
    // redis://user:password@host
    if (const size_t host = word.rfind('@'), user = word.find("://");
        user < host && host != std::string_view::npos) {
      std::fill(argv[i] + user + 3, argv[i] + host, '*');
    }
    if (!word.starts_with("--")) continue;
    const size_t end = std::min(word.find_first_of(kBehindName), word.size());
    const std::string name = ToLower(word.substr(2, end - 2));
    char* const value = end < word.size() ? argv[i] + end + 1 : nullptr;
    if (name == "user") HideInUser(value, {argv + i + 1, argv + argc});
    const Option* const option = FindWrittenOption(name);
    if (option == nullptr || (option->flags & engine::kSecret) == 0) continue;
    if (value != nullptr) {
      HideRest(value);
      continue;
    }
    const bool several = (option->flags & engine::kList) != 0;
    do {
      if (i + 1 == argc || std::string_view(argv[i + 1]).starts_with("--")) break;
      HideRest(argv[++i]);
    } while (several);
  }
}

}  // namespace holdfast::server
