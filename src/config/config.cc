#include "config/config.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <bitset>
#include <cctype>
#include <cstdio>
#include <type_traits>

#include "base/glob.h"
#include "base/numbers.h"
#include "base/processors.h"
#include "config/config_forms.h"
#include "config/config_values.h"
#include "config/redact.h"

namespace holdfast::engine {
namespace {

Status OutOfRange(const Option& option) {
  return Status::InvalidArgument("argument must be between " + std::to_string(option.min) +
                                 " and " + std::to_string(option.max) + " inclusive");
}

Status ParseInteger(const Option& option, std::string_view text, int64_t* value) {
  uint64_t bytes = 0;
  if (ParseInt64(text, value)) {
    // A number of the option's unit.
  } else if (IsTimeUnit(option.unit)) {
    const TimeForm form = ReadTime(text, option.unit, value);
    if (form == TimeForm::kNotWhole) {
      return Status::InvalidArgument("argument must be a whole number of " +
                                     std::string(option.unit));
    }
    if (form == TimeForm::kNoTime) return Status::InvalidArgument(std::string(kNoInteger));
  } else if (option.unit == "bytes" && ReadSize(text, &bytes) && bytes <= uint64_t{INT64_MAX}) {
    *value = static_cast<int64_t>(bytes);
  } else {
    return Status::InvalidArgument(std::string(kNoInteger));
  }
  return *value < option.min || *value > option.max ? OutOfRange(option) : Status::Ok();
}

Status ParseMemory(const Option& option, std::string_view text, uint64_t* value) {
  if (!ReadSize(text, value)) return Status::InvalidArgument(std::string(kNoMemory));
  const bool is_in_range =
      *value >= static_cast<uint64_t>(option.min) && *value <= static_cast<uint64_t>(option.max);
  return is_in_range ? Status::Ok() : OutOfRange(option);
}

// Bytes as they are, percent as a negative number.
Status ParseMemoryOrPercent(const Option& option, std::string_view text, int64_t* value) {
  uint64_t bytes;
  if (ReadSize(text, &bytes)) {
    if (bytes > static_cast<uint64_t>(option.max)) {
      return Status::InvalidArgument("argument must be between 0 and " +
                                     std::to_string(option.max) + " inclusive");
    }
    *value = static_cast<int64_t>(bytes);
    return Status::Ok();
  }
  int64_t percent;
  const std::string_view number = text.substr(0, text.find_last_not_of("% ") + 1);
  if (!text.ends_with('%') || text.find('%') != text.size() - 1 || !ParseInt64(number, &percent) ||
      percent < 0) {
    return Status::InvalidArgument(std::string(kNoMemoryOrPercent));
  }
  if (-percent < option.min) {
    return Status::InvalidArgument("percentage argument must be less or equal to " +
                                   std::to_string(-option.min));
  }
  *value = -percent;
  return Status::Ok();
}

Status ParseBool(std::string_view text, bool* value) {
  if (ReadYesNo(text, value)) return Status::Ok();
  return Status::InvalidArgument("argument must be 'yes' or 'no'");
}

template <typename Enum>
Status ParseEnum(const Option& option, std::string_view text, Enum* value) {
  std::string names;
  bool yes;
  const std::string_view known = !ReadYesNo(text, &yes) ? text : yes ? "yes" : "no";
  for (size_t i = 0; i < option.choices.size(); i++) {
    if (EqualsIgnoreCase(known, option.choices[i]) || EqualsIgnoreCase(text, option.choices[i])) {
      *value = static_cast<Enum>(i);
      return Status::Ok();
    }
    names += (i == 0 ? "" : ", ");
    names += option.choices[i];
  }
  return Status::InvalidArgument("argument(s) must be one of the following: " + names);
}

// Those who turn Redis's log off want a cache, and are told how to get one.
std::string WhyImmutable(const Option& option) {
  const std::string reason(kImmutable);
  return option.name == "appendonly" ? reason + ". " + std::string(option.meaning) : reason;
}

// Whether a pattern of CONFIG GET has to be compared with every name.
bool IsPattern(std::string_view text) {
  return text.find_first_of("[*?") != std::string_view::npos;
}

bool Matches(std::span<const std::string_view> patterns, const Option& option,
             std::string_view name) {
  return std::any_of(patterns.begin(), patterns.end(), [&](std::string_view pattern) {
    if (!IsPattern(pattern)) return EqualsIgnoreCase(pattern, name);
    return (option.flags & kHidden) == 0 && GlobMatch(pattern, name, /*ignore_case=*/true);
  });
}

}  // namespace

std::vector<std::string_view> SplitWords(std::string_view text) {
  constexpr std::string_view kBetween = " \t\r\n";
  std::vector<std::string_view> words;
  size_t at = 0;
  while ((at = text.find_first_not_of(kBetween, at)) != std::string_view::npos) {
    const size_t end = std::min(text.find_first_of(kBetween, at), text.size());
    words.push_back(text.substr(at, end - at));
    at = end;
  }
  return words;
}

uint64_t OutputLimit::HardBytes() const {
  return hard_bytes == 0 ? kOutputBufferCeiling : std::min(hard_bytes, kOutputBufferCeiling);
}

Config::Config() {
  for (const Option& option : Options()) {
    const Status status = SetOption(this, option, option.default_value);
    CHECK_MSG(status.ok(), "the table of options has a default that its own row refuses");
  }
}

bool Config::MayLack(const std::string& address) const {
  return std::find(bind_if_there.begin(), bind_if_there.end(), address) != bind_if_there.end();
}

uint64_t Config::MaxmemoryClientsBytes() const {
  if (maxmemory_clients >= 0) return static_cast<uint64_t>(maxmemory_clients);
  // The percentage is at most 100, so dividing first only rounds, where multiplying could overflow.
  return maxmemory_bytes / 100 * static_cast<uint64_t>(-maxmemory_clients);
}

int64_t Config::CoreCount() const { return cores > 0 ? cores : UsableProcessors(); }

uint32_t Config::NewPartitions() const {
  return partitions != 0 ? static_cast<uint32_t>(partitions) : 1;
}

std::string Config::SnapshotName() const { return dbfilename.empty() ? "dump.rdb" : dbfilename; }

uint32_t Config::MemoryDatabases() const {
  return all_databases_in_memory ? static_cast<uint32_t>((uint64_t{1} << databases) - 1)
                                 : memory_databases;
}

bool Config::Evicts() const {
  const auto evicts = [this](EvictionRank rank) {
    return PolicyOf(rank) != MaxmemoryPolicy::kNoEviction;
  };
  return evicts(EvictionRank::kOther) || evicts(EvictionRank::kMemory) ||
         (cache_databases != 0 && evicts(EvictionRank::kCache));
}

uint64_t Config::MostReplyBytes(bool no_evict) const {
  const uint64_t hard = output_limits[static_cast<size_t>(ClientClass::kNormal)].HardBytes();
  const uint64_t all = MaxmemoryClientsBytes();
  return all == 0 || no_evict ? hard : std::min(hard, all);
}

const Option* FindOption(std::string_view name) {
  if (name.empty()) return nullptr;
  for (const Option& option : Options()) {
    if (EqualsIgnoreCase(name, option.name) || EqualsIgnoreCase(name, option.alias)) return &option;
  }
  return nullptr;
}

Status SetOption(Config* config, const Option& option, std::string_view value) {
  return std::visit(
      [&](const auto& field) -> Status {
        using Field = std::decay_t<decltype(field)>;
        if constexpr (std::is_same_v<Field, SpecialField>) {
          if (field.set != nullptr) return field.set(config, value);
          const std::string only = field.get(*config);
          bool wanted;
          bool is;
          if (EqualsIgnoreCase(value, only)) return Status::Ok();
          if (ReadYesNo(only, &is) && ReadYesNo(value, &wanted) && is == wanted) {
            return Status::Ok();
          }
          return Status::InvalidArgument(std::string(kImmutable));
        } else if constexpr (std::is_same_v<Field, std::string Config::*>) {
          config->*field = value;
          return Status::Ok();
        } else {
          auto parsed = config->*field;
          using Value = decltype(parsed);
          if constexpr (std::is_same_v<Value, bool>) {
            RETURN_IF_ERROR(ParseBool(value, &parsed));
          } else if constexpr (std::is_same_v<Value, uint64_t>) {
            RETURN_IF_ERROR(ParseMemory(option, value, &parsed));
          } else if constexpr (std::is_same_v<Value, int64_t>) {
            RETURN_IF_ERROR(option.type == OptionType::kMemoryOrPercent
                                ? ParseMemoryOrPercent(option, value, &parsed)
                                : ParseInteger(option, value, &parsed));
          } else {
            RETURN_IF_ERROR(ParseEnum(option, value, &parsed));
          }
          config->*field = parsed;
          return Status::Ok();
        }
      },
      option.field);
}

std::string GetOption(const Config& config, const Option& option) {
  return std::visit(
      [&](const auto& field) -> std::string {
        using Field = std::decay_t<decltype(field)>;
        if constexpr (std::is_same_v<Field, SpecialField>) {
          return field.get(config);
        } else if constexpr (std::is_same_v<Field, std::string Config::*>) {
          return config.*field;
        } else if constexpr (std::is_same_v<Field, bool Config::*>) {
          return config.*field ? "yes" : "no";
        } else if constexpr (std::is_same_v<Field, uint64_t Config::*>) {
          return std::to_string(config.*field);
        } else if constexpr (std::is_same_v<Field, int64_t Config::*>) {
          const int64_t value = config.*field;
          if (option.type != OptionType::kMemoryOrPercent || value >= 0) {
            return std::to_string(value);
          }
          return std::to_string(-value) + "%";
        } else {
          return std::string(option.choices[static_cast<size_t>(config.*field)]);
        }
      },
      option.field);
}

std::string FileValue(const Config& config, const Option& option) {
  std::string value = GetOption(config, option);
  uint64_t bytes;
  const bool memory =
      option.type == OptionType::kMemory || option.type == OptionType::kMemoryOrPercent;
  return memory && ReadSize(value, &bytes) ? WithUnit(bytes) : value;
}

std::vector<std::pair<std::string, std::string>> MatchOptions(
    const Config& config, std::span<const std::string_view> patterns) {
  std::vector<std::pair<std::string, std::string>> found;
  for (const Option& option : Options()) {
    for (std::string_view name : {option.name, option.alias}) {
      if (name.empty() || !Matches(patterns, option, name)) continue;
      const std::string value = GetOption(config, option);
      const bool is_kept_back = (option.flags & kUnreadable) != 0 && !value.empty();
      found.emplace_back(name, is_kept_back ? kRedacted : std::string_view(value));
    }
  }
  return found;
}

Result<Config> ChangeOptions(const Config& now, std::span<const std::string_view> arguments) {
  CHECK(arguments.size() % 2 == 0);
  // As in Redis, an unknown name anywhere is reported before any other fault.
  std::vector<const Option*> options;
  for (size_t i = 0; i < arguments.size(); i += 2) {
    const Option* option = FindOption(arguments[i]);
    if (option == nullptr) {
      return Status::InvalidArgument(
          "ERR Unknown option or number of arguments for CONFIG SET - '" +
          std::string(arguments[i]) + "'");
    }
    options.push_back(option);
  }
  Config changed = now;
  for (size_t i = 0; i < options.size(); i++) {
    const Option& option = *options[i];
    const std::string_view name = arguments[2 * i];
    if (std::find(options.begin(), options.begin() + static_cast<ptrdiff_t>(i), &option) !=
        options.begin() + static_cast<ptrdiff_t>(i)) {
      return Status::InvalidArgument(ConfigSetFailed(name, "duplicate parameter"));
    }
    if (option.name == "dbfilename" && !now.enable_protected_configs) {
      return Status::InvalidArgument(ConfigSetFailed(name, "can't set protected config"));
    }
    // Only a new value is refused, so that what CONFIG GET * answered can be set back as a whole.
    if ((option.flags & kRuntime) == 0) {
      Config scratch = now;
      if (!SetOption(&scratch, option, arguments[2 * i + 1]).ok() ||
          GetOption(scratch, option) != GetOption(now, option)) {
        return Status::InvalidArgument(ConfigSetFailed(name, WhyImmutable(option)));
      }
    }
  }
  for (size_t i = 0; i < options.size(); i++) {
    const Status status = SetOption(&changed, *options[i], arguments[2 * i + 1]);
    if (!status.ok()) {
      return Status::InvalidArgument(ConfigSetFailed(options[i]->name, status.message()));
    }
  }
  if (changed.cache_databases != now.cache_databases) {
    const Status status = CheckDatabaseLists(changed);
    if (!status.ok()) {
      return Status::InvalidArgument(ConfigSetFailed("cache-databases", status.message()));
    }
  }
  return changed;
}

Status CheckDatabaseLists(const Config& config) {
  const std::pair<const char*, uint32_t> lists[] = {{"memory-databases", config.memory_databases},
                                                    {"cache-databases", config.cache_databases}};
  for (const auto& [name, list] : lists) {
    const int highest = static_cast<int>(std::bit_width(list)) - 1;
    if (highest < config.databases) continue;
    return Status::InvalidArgument(
        fmt::format("{} has {}, and databases are from 0 to {}: raise the option databases", name,
                    highest, config.databases - 1));
  }
  const uint32_t in_both = config.MemoryDatabases() & config.cache_databases;
  if (in_both == 0) return Status::Ok();
  return Status::InvalidArgument(
      fmt::format("database {} can't be both in memory only and a durable cache: take it out of "
                  "memory-databases or of cache-databases",
                  std::countr_zero(in_both)));
}

std::string DatabaseList(uint32_t databases) {
  std::string list;
  for (; databases != 0; databases &= databases - 1) {
    list += (list.empty() ? "" : " ") + std::to_string(std::countr_zero(databases));
  }
  return list;
}

bool SameTlsOptions(const Config& a, const Config& b) {
  const auto options = Options();
  return std::all_of(options.begin(), options.end(), [&](const Option& option) {
    return (option.flags & kTls) == 0 || GetOption(a, option) == GetOption(b, option);
  });
}

std::string ConfigSetFailed(std::string_view name, std::string_view reason) {
  return "ERR CONFIG SET failed (possibly related to argument '" + std::string(name) + "') - " +
         std::string(reason);
}

std::string VariableName(std::string_view option_name) {
  std::string name = "HOLDFAST_" + ToUpper(option_name);
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

std::string YamlScalar(std::string_view value) {
  const auto plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '.' || c == '/' || c == '_' ||
           c == '-' || c == '%' || c == ' ';
  };
  const bool safe_ends = !value.empty() && value.front() != ' ' && value.back() != ' ' &&
                         value.front() != '%' && (value.front() != '-' || value.size() > 1) &&
                         !value.starts_with("- ") && !value.starts_with("--") &&
                         !EqualsIgnoreCase(value, "null");
  if (safe_ends && std::all_of(value.begin(), value.end(), plain)) return std::string(value);
  std::string out = "\"";
  for (char c : value) {
    if (c == '"' || c == '\\') {
      out += '\\';
      out += c;
    } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
      char escape[8];
      std::snprintf(escape, sizeof(escape), "\\x%02x", static_cast<unsigned char>(c));
      out += escape;
    } else {
      out += c;
    }
  }
  return out + '"';
}

}  // namespace holdfast::engine
