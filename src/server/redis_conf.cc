#include "server/redis_conf.h"

#include <glob.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "access/acl_rules.h"
#include "base/numbers.h"
#include "base/text_file.h"
#include "commands/table.h"
#include "config/config_forms.h"
#include "config/config_start.h"
#include "config/option_names.h"
#include "server/config_file.h"

namespace holdfast::server {
namespace {

constexpr int kMaxIncludes = 16;  // one within the other
constexpr std::string_view kDebugDirective = "enable-debug-command";
constexpr std::string_view kAroundWords = " \t\r";

std::string_view Trim(std::string_view line) {
  const size_t begin = line.find_first_not_of(kAroundWords);
  if (begin == std::string_view::npos) return {};
  return line.substr(begin, line.find_last_not_of(kAroundWords) - begin + 1);
}

// Takes the next line that says something off `text`, and counts those that it passes. Empty: there
// is none.
std::string_view NextLine(std::string_view* text, size_t* number) {
  while (!text->empty()) {
    const size_t end = text->find('\n');
    const std::string_view line = Trim(text->substr(0, end));
    text->remove_prefix(end == std::string_view::npos ? text->size() : end + 1);
    ++*number;
    if (!line.empty() && !line.starts_with('#')) return line;
  }
  return {};
}

Result<std::vector<std::string>> FilesOf(const std::string& pattern) {
  glob_t found{};
  const int failed = ::glob(pattern.c_str(), GLOB_NOMAGIC, nullptr, &found);
  std::vector<std::string> files(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  ::globfree(&found);
  if (failed != 0 && failed != GLOB_NOMATCH) {
    return Status::IoError("include " + pattern + ": can't be read");
  }
  return files;
}

class RedisConf {
 public:
  RedisConf(engine::Config* config, Faults* faults) : config_(config), faults_(faults) {}

  Status Take(std::string_view text, const std::string& file, int depth) {
    size_t number = 0;
    for (auto line = NextLine(&text, &number); !line.empty(); line = NextLine(&text, &number)) {
      RETURN_IF_ERROR(faults_->Note(TakeLine(line, file + ":" + std::to_string(number), depth)));
    }
    return Status::Ok();
  }

  Status TakeFlag(const GivenFlag& flag) {
    return faults_->Note(TakeDirective(flag.name, flag.words, "flag --" + flag.name, 0));
  }

  // Behind the last line: what several lines say together.
  Status Finish(const std::string& file) {
    if (!denies_debug_at_.empty()) RETURN_IF_ERROR(Disable("debug", denies_debug_at_));
    for (const auto& [name, said] : collected_) {
      const std::string value = Join({Join(KeptOf(name)), said.value});
      RETURN_IF_ERROR(faults_->Note(Set(said.where, *engine::FindOption(name), value)));
    }
    if (absent_.empty()) return Status::Ok();
    std::string remark = file + ": these directives have no effect: ";
    for (size_t i = 0; i < absent_.size(); ++i) {
      remark += (i == 0 ? "" : "; ") + absent_[i].second + " (" + absent_[i].first + ")";
    }
    faults_->Remark(std::move(remark));
    return Status::Ok();
  }

 private:
  struct Collected {
    std::string value;
    std::string where;  // the first line
  };

  Status TakeLine(std::string_view line, const std::string& where, int depth) {
    std::vector<std::string> words;
    if (!engine::SplitRules(line, &words)) {
      return Status::InvalidArgument(where + ": the quotes aren't closed");
    }
    const std::string name = ToLower(words.front());
    words.erase(words.begin());
    return TakeDirective(name, std::move(words), where, depth);
  }

  Status TakeDirective(const std::string& name, std::vector<std::string> words,
                       const std::string& where, int depth) {
    const auto fault = [&where](const std::string& what) {
      return Status::InvalidArgument(where + ": " + what);
    };
    if (name == "include") return Include(words, where, depth);
    if (name == "user") {
      // A password may hold blanks; its hash doesn't.
      for (std::string& word : words) word = engine::HideSecret(word);
      if (!words.empty()) users_.insert(words.front());
      return Collect("users", "user " + Join(words), where);
    }
    if (name == "rename-command") return Rename(words, where);
    if (name == kDebugDirective) return EnableDebug(Join(words), where);
    const engine::Option* const option = engine::FindOption(name);
    if (option == nullptr) {
      if (!engine::InsteadOf(name).empty()) return TakeAbsent(name, Join(words), where);
      const std::string hint = engine::HintFor(
          name, [](std::string_view meant) { return "'" + std::string(meant) + "'"; });
      return fault("unknown directive '" + name + "'" + (hint.empty() ? "" : "; " + hint));
    }
    if (words.empty()) return fault("'" + name + "' has no value (\"\" is the empty one)");
    if (words.size() > 1 && std::any_of(words.begin() + 1, words.end(),
                                        [](const auto& word) { return word.starts_with('#'); })) {
      return fault("a comment has to stand on a line of its own");
    }
    if (words.size() > 1 && option->type == engine::OptionType::kString) {
      return fault("'" + name + "' has several values; put one with blanks into quotes");
    }
    // Each line adds to those before it, and an empty one forgets them.
    if (name == "save" && words.front().empty()) collected_.erase(name);
    if (name == "save") return Collect(name, Join(words), where);
    return Set(where, *option, Join(words));
  }

  Status Include(const std::vector<std::string>& patterns, const std::string& where, int depth) {
    if (depth == kMaxIncludes) {
      return Status::InvalidArgument(where + ": files include each other without an end");
    }
    for (const std::string& pattern : patterns) {
      const Result<std::vector<std::string>> files = FilesOf(pattern);
      RETURN_IF_ERROR(files.status());
      for (const std::string& file : files.value()) {
        const Result<std::string> text = ReadConfigFile(file);
        if (!text.ok()) return Status::InvalidArgument(where + ": " + text.status().message());
        ASSIGN_OR_RETURN(const std::string plain, PlainText(text.value(), file));
        RETURN_IF_ERROR(Take(plain, file, depth + 1));
      }
    }
    return Status::Ok();
  }

  Status Rename(const std::vector<std::string>& words, const std::string& where) {
    if (words.size() != 2) {
      return Status::InvalidArgument(where + ": 'rename-command' needs a command and its new name");
    }
    if (commands::Table().Find(words[0]) == nullptr) return Status::Ok();
    if (words[1].empty()) return Disable(ToLower(words[0]), where);
    return Status::InvalidArgument(fmt::format(
        "{0}: commands have no second names. To take {1} from everybody, rename it to "
        "\"\". To keep it for some, remove this, and give the other users the rule -{1}",
        where, ToLower(words[0])));
  }

  Status EnableDebug(const std::string& value, const std::string& where) {
    bool is_enabled = false;
    if (!engine::ReadYesNo(value, &is_enabled)) {
      return Status::InvalidArgument(
          where + ": 'enable-debug-command' can only be 'yes' or 'no'. To keep DEBUG for some, " +
          "give the other users the rule -debug");
    }
    // A flag overrides the file.
    if (faults_->Given(kDebugDirective) == "no" && denies_debug_at_.empty()) {
      std::erase(config_->disabled_commands, "debug");
    }
    faults_->NoteGiven(kDebugDirective, is_enabled ? "yes" : "no");
    denies_debug_at_ = is_enabled ? "" : where;
    return Status::Ok();
  }

  Status Disable(const std::string& command, const std::string& where) {
    if (!renamed_.insert(command).second) return Status::Ok();
    return Collect("disabled-commands", command, where);
  }

  // The words of an option's earlier value that stay. A flag --user or --rename-command adds to
  // those of the file, and replaces only the one of the same name.
  std::vector<std::string> KeptOf(std::string_view option) const {
    std::vector<std::string> kept;
    if (option == "disabled-commands") {
      for (const std::string& command : config_->disabled_commands) {
        if (!renamed_.contains(command)) kept.push_back(command);
      }
    } else if (option == "users") {
      const std::vector<std::string>& words = config_->users;
      bool stays = true;
      for (size_t i = 0; i < words.size(); ++i) {
        if (words[i] == "user" && i + 1 < words.size()) stays = !users_.contains(words[i + 1]);
        if (stays) kept.push_back(words[i]);
      }
    }
    return kept;
  }

  Status TakeAbsent(const std::string& name, const std::string& value, const std::string& where) {
    const std::string instead(engine::InsteadOf(name));
    const std::string only(engine::OnlyValueOf(name));
    if (!only.empty() && !EqualsIgnoreCase(value, only)) {
      return Status::InvalidArgument(where + ": '" + name + "' can only be '" + only + "'. Here " +
                                     instead);
    }
    NoteAbsent(name, instead);
    return Status::Ok();
  }

  Status Set(const std::string& where, const engine::Option& option, const std::string& value) {
    return ApplyOption(config_, where, option, value, faults_);
  }

  Status Collect(const std::string& name, const std::string& value, const std::string& where) {
    Collected& said = collected_.try_emplace(name, Collected{"", where}).first->second;
    said.value += (said.value.empty() || value.empty() ? "" : " ") + value;
    return Status::Ok();
  }

  void NoteAbsent(const std::string& name, const std::string& instead) {
    if (!named_.insert(name).second) return;
    for (auto& [known, names] : absent_) {
      if (known != instead) continue;
      names += ", " + name;
      return;
    }
    absent_.emplace_back(instead, name);
  }

  static std::string Join(const std::vector<std::string>& words) {
    std::string out;
    for (const std::string& word : words) out += (out.empty() ? "" : " ") + word;
    return out;
  }

  engine::Config* const config_;
  Faults* const faults_;
  std::map<std::string, Collected> collected_;
  std::vector<std::pair<std::string, std::string>> absent_;  // what to use instead; the names
  std::set<std::string> named_;
  std::set<std::string> users_;    // that lines have defined
  std::set<std::string> renamed_;  // commands, in lower case
  std::string denies_debug_at_;    // where enable-debug-command is no; empty: nowhere
};

}  // namespace

bool IsDirective(std::string_view name) {
  return engine::FindOption(name) != nullptr || !engine::InsteadOf(name).empty() ||
         EqualsIgnoreCase(name, "rename-command") || EqualsIgnoreCase(name, "user") ||
         EqualsIgnoreCase(name, "include");
}

bool IsRedisConf(std::string_view text) {
  size_t number = 0;
  for (auto line = NextLine(&text, &number); !line.empty(); line = NextLine(&text, &number)) {
    const std::string_view name = line.substr(0, line.find_first_of(" \t"));
    const std::string_view rest = Trim(line.substr(name.size()));
    const bool has_colon = rest.starts_with(':') && !rest.starts_with("::");  // not "bind ::1"
    if (rest.empty() || has_colon || rest[0] == '=' ||
        name.find_first_of(":=") != std::string_view::npos) {
      return false;
    }
    if (IsDirective(name)) return true;
  }
  return false;
}

Status ApplyRedisConf(std::string_view text, const std::string& file, engine::Config* config,
                      Faults* faults) {
  RedisConf conf(config, faults);
  RETURN_IF_ERROR(conf.Take(text, file, 0));
  return conf.Finish(file);
}

Status ApplyFlags(std::span<const GivenFlag> flags, engine::Config* config, Faults* faults) {
  RedisConf conf(config, faults);
  for (const GivenFlag& flag : flags) RETURN_IF_ERROR(conf.TakeFlag(flag));
  return conf.Finish("command line");
}

}  // namespace holdfast::server
