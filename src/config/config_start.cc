#include "config/config_start.h"

#include "base/check.h"
#include "base/numbers.h"
#include "config/config_forms.h"
#include "config/config_values.h"

namespace holdfast::engine {
namespace {

// A number or a word: blanks and quotes around it mean nothing. Text may want them.
bool IsPlainType(OptionType type) {
  return type != OptionType::kString && type != OptionType::kSpecial;
}

// Files of variables may keep quotes and the ends of lines.
std::string_view Bare(std::string_view value) {
  constexpr std::string_view kAround = " \t\r\n";
  const auto trim = [&] {
    const size_t begin = value.find_first_not_of(kAround);
    if (begin == std::string_view::npos) {
      value = {};
    } else {
      value = value.substr(begin, value.find_last_not_of(kAround) - begin + 1);
    }
  };
  trim();
  const bool quoted = value.size() >= 2 && value.front() == value.back() &&
                      (value.front() == '"' || value.front() == '\'');
  if (!quoted) return value;
  value = value.substr(1, value.size() - 2);
  trim();
  return value;
}

// What to write instead of a value that was refused for `reason`, with a semicolon before it.
std::string Remedy(const Option& option, std::string_view value, std::string_view reason) {
  if (value.empty()) return "; it is empty: leave the option out, or give it a value";
  if (reason == kNoMemory) return "; write bytes, or a size such as 100mb or 1.5gb";
  if (reason == kNoMemoryOrPercent) return "; write a size such as 100mb, or 5%";
  if (reason != kNoInteger) return {};
  if (!IsTimeUnit(option.unit)) return "; write a whole number";
  return "; write a number of " + std::string(option.unit) + ", or a time such as 500ms or 10s";
}

// The table's explanation, as the end of a line of the log.
std::string WhyFixed(const Option& option) {
  return std::string(option.meaning.substr(0, option.meaning.rfind('.')));
}

std::string WithoutEffect(const Option& option, std::string_view value) {
  return std::string(option.name) + " '" + std::string(value) + "' has no effect. " +
         WhyFixed(option);
}

// Redis's name for durability. False: `value` is none of its values.
bool TakeAppendfsync(Config* config, std::string_view value, std::string* note) {
  if (EqualsIgnoreCase(value, "everysec")) {
    *note =
        "appendfsync 'everysec' is taken as 'always'. Use durability: os for writes that don't "
        "wait for the disk";
    config->durability = Durability::kFsync;
    return true;
  }
  bool yes;
  if (ReadYesNo(value, &yes) && !yes) {
    *note = "appendfsync 'no' is taken as durability: os. Writes don't wait for the disk";
    config->durability = Durability::kOs;
    return true;
  }
  if (!EqualsIgnoreCase(value, "always")) return false;
  if (config->durability != Durability::kFsync) {
    *note = "appendfsync 'always' is taken as durability: fsync, and wins over durability: os";
  }
  config->durability = Durability::kFsync;
  return true;
}

}  // namespace

Status TakeOption(Config* config, const Option& option, std::string_view value, std::string* note) {
  note->clear();
  if (IsPlainType(option.type)) value = Bare(value);
  if (option.name == "appendfsync") {
    if (TakeAppendfsync(config, value, note)) return Status::Ok();
    return Status::InvalidArgument(
        "argument(s) must be one of the following: always, everysec, no");
  }
  const Status status = SetOption(config, option, value);
  if (status.ok()) {
    const bool inert = (option.flags & kInert) != 0;
    if (inert && GetOption(*config, option) != GetOption(Config(), option)) {
      *note = WithoutEffect(option, value);
    }
    return status;
  }
  if (status.message() != kImmutable) {
    return Status::InvalidArgument(status.message() + Remedy(option, value, status.message()));
  }
  if ((option.flags & kNeeded) != 0) {
    if (EqualsIgnoreCase(value, "no one")) return Status::Ok();  // Redis's word for none
    return Status::InvalidArgument("not possible. " + WhyFixed(option));
  }
  *note = WithoutEffect(option, value);
  return Status::Ok();
}

}  // namespace holdfast::engine
