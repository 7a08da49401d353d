#include "server/command_line.h"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <string_view>

#include "config/config.h"
#include "config/config_forms.h"
#include "config/option_names.h"

namespace holdfast::server {
namespace {

using engine::FindWrittenOption;
using engine::Option;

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
    if (const std::string why = WhyNoFile(file, !line_.options.empty()); !why.empty()) {
      return FlagFault(where, why);
    }
    if (line_.file.has_value()) return FlagFault(where, "a configuration file was given already");
    line_.file = file;
    return Status::Ok();
  }

  Status TakeFlag(std::string_view word) {
    const size_t equals = word.find('=');
    const std::string where = "flag " + std::string(word.substr(0, equals));
    const std::string_view name = word.substr(0, equals).substr(word.starts_with("--") ? 2 : 1);
    if (!word.starts_with("--")) {
      const Option* const meant = FindWrittenOption(name);
      return FlagFault(where,
                       "there is no such flag; " +
                           (meant == nullptr ? "try --help"
                                             : "did you mean --" + std::string(meant->name) + "?"));
    }
    if (name == "config") return TakeConfig(where, word);
    const Option* const option = FindWrittenOption(name);
    if (option == nullptr) {
      const std::string hint =
          engine::HintFor(name, [](std::string_view meant) { return "--" + std::string(meant); });
      return FlagFault(where, "there is no such option; " + (hint.empty() ? "try --help" : hint));
    }
    std::string value;
    if (equals != std::string_view::npos) {
      value = word.substr(equals + 1);
    } else if (StandsAlone(*option)) {
      value = "yes";
    } else if (HasNext()) {
      value = words_[++at_];
      while (at_ + 1 < words_.size() && GoesOnWith(*option, value, words_[at_ + 1])) {
        value += " " + std::string(words_[++at_]);
      }
    } else {
      return Missing(where);
    }
    line_.options.emplace_back(option->name, value);
    return Status::Ok();
  }

  Status TakeConfig(const std::string& where, std::string_view word) {
    std::string file;
    if (const size_t equals = word.find('='); equals != std::string_view::npos) {
      file = word.substr(equals + 1);
    } else if (HasNext()) {
      file = words_[++at_];
    } else {
      return Missing(where);
    }
    if (line_.file.has_value()) return FlagFault(where, "a configuration file was given already");
    line_.file = file;
    return Status::Ok();
  }

  static Status Missing(const std::string& where) {
    return FlagFault(where, "a value is missing (one that begins with -- goes behind an =)");
  }

  bool HasNext() const { return at_ + 1 < words_.size() && !words_[at_ + 1].starts_with("--"); }

  // "--bootstrap", with nothing behind it but a file or other flags.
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

}  // namespace

Result<CommandLine> ParseCommandLine(int argc, const char* const* argv) {
  return Words(argc, argv).Read();
}

void HideSecrets(int argc, char** argv) {
  const auto hide = [](char* text) { std::fill(text, text + std::strlen(text), '*'); };
  for (int i = 1; i < argc; ++i) {
    const std::string_view word(argv[i]);
    // redis://user:password@host
    if (const size_t host = word.rfind('@'), user = word.find("://");
        user < host && host != std::string_view::npos) {
      std::fill(argv[i] + user + 3, argv[i] + host, '*');
    }
    const size_t equals = std::min(word.find('='), word.size());
    const Option* const option =
        word.starts_with("--") ? FindWrittenOption(word.substr(2, equals - 2)) : nullptr;
    if (option == nullptr || (option->flags & engine::kSecret) == 0) continue;
    if (equals < word.size()) {
      hide(argv[i] + equals + 1);
      continue;
    }
    const bool several = (option->flags & engine::kList) != 0;
    do {
      if (i + 1 == argc || std::string_view(argv[i + 1]).starts_with("--")) break;
      hide(argv[++i]);
    } while (several);
  }
}

}  // namespace holdfast::server
