// The options that are read and shown by functions of their own.
#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>

#include <algorithm>
#include <charconv>
#include <cstdio>

#include "access/acl_rules.h"
#include "base/numbers.h"
#include "config/config.h"
#include "config/config_forms.h"
#include "config/config_values.h"
#include "data/store/record.h"
#include "net/address.h"
#include "net/url.h"
#include "request/key_events.h"

namespace holdfast::engine {
namespace {

constexpr size_t kMaxBindAddresses = 16;  // as Redis
constexpr size_t kMaxPercentiles = 32;
constexpr size_t kMaxSavePoints = 64;

constexpr size_t kMaxSeeds = 64;

// Sets a bit for each. False, and nothing has changed, when a word is no database's number.
bool ParseDatabaseList(std::string_view value, uint32_t* databases) {
  uint32_t list = 0;
  for (const std::string_view word : SplitWords(value)) {
    uint64_t db;
    if (!ParseUint64(word, &db) || db >= data::kLogicalDatabases) return false;
    list |= 1u << db;
  }
  *databases = list;
  return true;
}

std::string NoDatabaseList() {
  return "argument must be numbers of databases, from 0 to " +
         std::to_string(data::kLogicalDatabases - 1);
}

// Several values may be separated by commas as well.
std::string WithoutCommas(std::string_view value) {
  std::string text(value);
  std::replace(text.begin(), text.end(), ',', ' ');
  return text;
}

Status SetAnnounced(std::string* address, std::string_view value) {
  constexpr size_t kMostBytes = 256;  // what nodes can tell each other (transport/hello.h)
  if (value.size() > kMostBytes) {
    return Status::InvalidArgument("host and port may have 256 bytes together: name a shorter one");
  }
  if (!value.empty()) RETURN_IF_ERROR(net::SplitAddress(std::string(value)).status());
  *address = value;
  return Status::Ok();
}

Status SetNodes(std::vector<std::string>* nodes, std::string_view value) {
  const std::string text = WithoutCommas(value);
  std::vector<std::string> addresses;
  for (const std::string_view word : SplitWords(text)) {
    RETURN_IF_ERROR(net::SplitAddress(std::string(word)).status());
    addresses.emplace_back(word);
  }
  if (addresses.size() > kMaxSeeds) return Status::InvalidArgument("more than 64 addresses");
  *nodes = std::move(addresses);
  return Status::Ok();
}

std::string JoinWords(const std::vector<std::string>& words) {
  std::string out;
  for (const std::string& word : words) out += (out.empty() ? "" : " ") + word;
  return out;
}

constexpr std::string_view kClassNames[kClientClasses] = {"normal", "slave", "pubsub"};

int ClassByName(std::string_view name) {
  if (EqualsIgnoreCase(name, "replica")) return static_cast<int>(ClientClass::kReplica);
  for (size_t i = 0; i < kClientClasses; i++) {
    if (EqualsIgnoreCase(name, kClassNames[i])) return static_cast<int>(i);
  }
  return -1;
}

// What is wrong with a word of `bind`.
Status NoAddress(const std::string& address) {
  std::string why = "'" + address + "' is neither an address nor a name";
  const Result<net::HostPort> split = net::SplitAddress(address);
  if (split.ok()) why += "; leave out ':" + std::to_string(split.value().port) + "', see port";
  return Status::InvalidArgument(why);
}

// `optional`: gets those behind a dash; null: there can't be any.
Result<std::vector<std::string>> ReadAddresses(std::string_view value,
                                               std::vector<std::string>* optional) {
  const std::string text = WithoutCommas(value);
  std::vector<std::string> addresses;
  for (std::string_view word : SplitWords(text)) {
    const bool may_lack = optional != nullptr && word.size() > 1 && word.starts_with('-');
    if (may_lack) word.remove_prefix(1);
    if (word.starts_with('[') && word.ends_with(']')) word = word.substr(1, word.size() - 2);
    // This is how Redis's files say "every IPv4 address" and "every IPv6 address".
    std::string address(word == "*" ? "0.0.0.0" : word == "::*" ? "::" : word);
    const bool numeric = net::ParseHost(address).ok();
    if (!numeric && may_lack) return NoAddress("-" + address);
    if (!numeric && !net::IsHostName(address)) return NoAddress(address);
    if (may_lack) optional->push_back(address);
    addresses.push_back(std::move(address));
  }
  if (addresses.empty()) return Status::InvalidArgument("at least one address is needed");
  if (addresses.size() > kMaxBindAddresses) {
    return Status::InvalidArgument("Too many bind addresses specified.");
  }
  return addresses;
}

}  // namespace

// --- bind, http-bind ----------------------------------------------------------------------------

Status SetBind(Config* config, std::string_view value) {
  std::vector<std::string> optional;
  Result<std::vector<std::string>> addresses = ReadAddresses(value, &optional);
  RETURN_IF_ERROR(addresses.status());
  config->bind = std::move(addresses).value();
  config->bind_if_there = std::move(optional);
  return Status::Ok();
}

std::string GetBind(const Config& config) {
  std::string out;
  for (const std::string& address : config.bind) {
    out += (out.empty() ? "" : " ") + std::string(config.MayLack(address) ? "-" : "") + address;
  }
  return out;
}

Status SetHttpBind(Config* config, std::string_view value) {
  Result<std::vector<std::string>> addresses = ReadAddresses(value, nullptr);
  RETURN_IF_ERROR(addresses.status());
  config->http_bind = std::move(addresses).value();
  return Status::Ok();
}

std::string GetHttpBind(const Config& config) { return absl::StrJoin(config.http_bind, " "); }

Status SetUnixsocketperm(Config* config, std::string_view value) {
  uint32_t mode = 0;
  const auto [end, error] = std::from_chars(value.begin(), value.end(), mode, 8);
  if (error != std::errc() || end != value.end() || mode > 0777) {
    return Status::InvalidArgument("argument must be a mode in octal, from 0 to 777");
  }
  config->unixsocket_mode = mode;
  return Status::Ok();
}

std::string GetUnixsocketperm(const Config& config) {
  return fmt::format("{:o}", config.unixsocket_mode);
}

Status SetEtcdAnnounce(Config* config, std::string_view text) {
  const std::optional<net::Url> url = net::ParseUrl(text);
  const bool is_url = url.has_value() && url->IsHttp() && !url->has_login && url->target.empty() &&
                      net::SplitAddress(std::string(url->authority)).ok();
  if (!text.empty() && !is_url) {
    return Status::InvalidArgument("a URL with a port is expected, such as http://10.0.0.1:2379");
  }
  config->etcd_announce = text;
  return Status::Ok();
}
std::string GetEtcdAnnounce(const Config& config) { return config.etcd_announce; }

Status SetEtcdKeyspaces(Config* config, std::string_view text) {
  constexpr size_t kLongestName = 64;
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.';
  };
  decltype(config->etcd_keyspaces) keyspaces;
  for (const std::string_view found : SplitWords(text)) {
    const std::string word(found);
    const size_t sign = word.rfind('=');
    const std::string name = sign == std::string::npos || sign == 0 ? "" : word.substr(sign + 1);
    if (name.empty() || name.size() > kLongestName || !std::ranges::all_of(name, is_plain)) {
      return Status::InvalidArgument(
          "'" + word +
          "' isn't user=keyspace, with up to 64 letters, digits, - _ and . behind the =");
    }
    if (!keyspaces.emplace(word.substr(0, sign), name).second) {
      return Status::InvalidArgument("the user " + word.substr(0, sign) + " has two keyspaces");
    }
  }
  config->etcd_keyspaces = std::move(keyspaces);
  return Status::Ok();
}
std::string GetEtcdKeyspaces(const Config& config) {
  return absl::StrJoin(config.etcd_keyspaces, " ", absl::PairFormatter("="));
}

// --- dir ----------------------------------------------------------------------------------------

Status SetDir(Config* config, std::string_view value) {
  if (value.empty() || value.find('\0') != std::string_view::npos) {
    return Status::InvalidArgument("argument must be the path of a directory");
  }
  config->dir = value;
  return Status::Ok();
}

std::string GetDir(const Config& config) { return config.dir; }

// --- addresses of other nodes -------------------------------------------------------------------

Status SetClusterAnnounce(Config* config, std::string_view value) {
  return SetAnnounced(&config->cluster_announce, value);
}

std::string GetClusterAnnounce(const Config& config) { return config.cluster_announce; }

Status SetClientAnnounce(Config* config, std::string_view value) {
  return SetAnnounced(&config->client_announce, value);
}

std::string GetClientAnnounce(const Config& config) { return config.client_announce; }

// As Redis allows for the name of a master: blanks would break the messages that have it.
Status SetSentinelMasterName(Config* config, std::string_view value) {
  const bool plain = std::all_of(value.begin(), value.end(), [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || c == '.' ||
           c == '-' || c == '_';
  });
  if (value.empty() || !plain) {
    return Status::InvalidArgument("argument must have letters, digits, '.', '-' and '_' only");
  }
  config->sentinel_master_name = value;
  return Status::Ok();
}

std::string GetSentinelMasterName(const Config& config) { return config.sentinel_master_name; }

Status SetJoin(Config* config, std::string_view value) { return SetNodes(&config->join, value); }

std::string GetJoin(const Config& config) { return JoinWords(config.join); }

Status SetClusterNodes(Config* config, std::string_view value) {
  return SetNodes(&config->cluster_nodes, value);
}

std::string GetClusterNodes(const Config& config) { return JoinWords(config.cluster_nodes); }

// --- standby-zones, no-leader-zones -------------------------------------------------------------

static Status SetZones(std::vector<std::string>* zones, std::string_view value) {
  const std::vector<std::string_view> words = SplitWords(value);
  if (value.find(',') != std::string_view::npos) {
    return Status::InvalidArgument("separate the zones by blanks, not by commas");
  }
  if (words.size() > 64 || value.size() > 4096) {
    return Status::InvalidArgument("at most 64 zones and 4096 bytes are allowed");
  }
  zones->assign(words.begin(), words.end());
  return Status::Ok();
}

Status SetStandbyZones(Config* config, std::string_view value) {
  return SetZones(&config->standby_zones, value);
}

std::string GetStandbyZones(const Config& config) { return JoinWords(config.standby_zones); }

Status SetNoLeaderZones(Config* config, std::string_view value) {
  return SetZones(&config->no_leader_zones, value);
}

std::string GetNoLeaderZones(const Config& config) { return JoinWords(config.no_leader_zones); }

// --- client-output-buffer-limit -----------------------------------------------------------------

// Classes that aren't named keep their limits.
Status SetOutputLimits(Config* config, std::string_view value) {
  const std::vector<std::string_view> words = SplitWords(value);
  if (words.empty() || words.size() % 4 != 0) {
    return Status::InvalidArgument("Wrong number of arguments in buffer limit configuration.");
  }
  auto limits = config->output_limits;
  for (size_t i = 0; i < words.size(); i += 4) {
    const int index = ClassByName(words[i]);
    if (index < 0) {
      return Status::InvalidArgument(
          "Invalid client class specified in buffer limit configuration.");
    }
    OutputLimit& limit = limits[static_cast<size_t>(index)];
    if (!ReadSize(words[i + 1], &limit.hard_bytes) || !ReadSize(words[i + 2], &limit.soft_bytes) ||
        !ParseInt64(words[i + 3], &limit.soft_seconds) || limit.soft_seconds < 0) {
      return Status::InvalidArgument(
          "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
    }
  }
  config->output_limits = limits;
  return Status::Ok();
}

std::string GetOutputLimits(const Config& config) {
  std::string out;
  for (size_t i = 0; i < kClientClasses; i++) {
    const OutputLimit& limit = config.output_limits[i];
    if (i > 0) out += ' ';
    out += std::string(kClassNames[i]) + ' ' + std::to_string(limit.hard_bytes) + ' ' +
           std::to_string(limit.soft_bytes) + ' ' + std::to_string(limit.soft_seconds);
  }
  return out;
}

// --- notify-keyspace-events ---------------------------------------------------------------------

Status SetKeyEvents(Config* config, std::string_view value) {
  if (ParseKeyEvents(value, &config->notify_key_events)) return Status::Ok();
  return Status::InvalidArgument("Invalid event class character. Use 'Ag$lshzxeKEtmdnocSTIV'.");
}

std::string GetKeyEvents(const Config& config) { return FormatKeyEvents(config.notify_key_events); }

// --- latency-tracking-info-percentiles ----------------------------------------------------------

Status SetPercentiles(Config* config, std::string_view value) {
  const std::string text = WithoutCommas(value);
  std::vector<double> percentiles;
  for (std::string_view word : SplitWords(text)) {
    double percentile;
    if (!ParseDouble(word, &percentile) || percentiles.size() == kMaxPercentiles) {
      return Status::InvalidArgument("Invalid latency-tracking-info-percentiles parameters");
    }
    if (!(percentile >= 0.0 && percentile <= 100.0)) {
      return Status::InvalidArgument(
          "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]");
    }
    percentiles.push_back(percentile);
  }
  config->latency_percentiles = std::move(percentiles);
  return Status::Ok();
}

std::string GetPercentiles(const Config& config) {
  std::string out;
  for (double percentile : config.latency_percentiles) {
    // Six digits without trailing zeros, as Redis prints them.
    char text[32];
    std::snprintf(text, sizeof(text), "%f", percentile);
    std::string_view trimmed(text);
    while (trimmed.ends_with('0')) trimmed.remove_suffix(1);
    if (trimmed.ends_with('.')) trimmed.remove_suffix(1);
    if (!out.empty()) out += ' ';
    out += trimmed;
  }
  return out;
}

// --- dbfilename and save ------------------------------------------------------------------------

Status SetDbfilename(Config* config, std::string_view value) {
  if (value.find('/') != std::string_view::npos || value == "." || value == "..") {
    return Status::InvalidArgument("dbfilename can't be a path, just a filename");
  }
  // The system ends a name at a null byte. The others are marks at which the node doesn't start
  // (storage/identity.cc).
  if (value.find('\0') != std::string_view::npos || value == "importing" || value == "recovering" ||
      value == "copied" || value == "founding") {
    return Status::InvalidArgument(
        "dbfilename can't have a null byte, or be importing, recovering, copied or founding");
  }
  config->dbfilename = value;
  return Status::Ok();
}

std::string GetDbfilename(const Config& config) { return config.SnapshotName(); }

Status SetSave(Config* config, std::string_view value) {
  const std::vector<std::string_view> words = SplitWords(value);
  std::vector<std::pair<int64_t, int64_t>> points;
  const Status invalid = Status::InvalidArgument("Invalid save parameters");
  if (words.size() % 2 != 0 || words.size() / 2 > kMaxSavePoints) return invalid;
  for (size_t i = 0; i < words.size(); i += 2) {
    int64_t seconds;
    int64_t changes;
    if (!ParseInt64(words[i], &seconds) || !ParseInt64(words[i + 1], &changes)) return invalid;
    if (seconds < 1 || changes < 0) return invalid;
    points.emplace_back(seconds, changes);
  }
  config->save = std::move(points);
  return Status::Ok();
}

std::string GetSave(const Config& config) {
  std::string out;
  for (const auto& [seconds, changes] : config.save) {
    if (!out.empty()) out += ' ';
    out += std::to_string(seconds) + ' ' + std::to_string(changes);
  }
  return out;
}

Status SetAclPubsubDefault(Config* config, std::string_view value) {
  if (!EqualsIgnoreCase(value, "allchannels") && !EqualsIgnoreCase(value, "resetchannels")) {
    return Status::InvalidArgument(
        "argument(s) must be one of the following: allchannels, resetchannels");
  }
  config->acl_all_channels = EqualsIgnoreCase(value, "allchannels");
  return Status::Ok();
}

std::string GetAclPubsubDefault(const Config& config) {
  return config.acl_all_channels ? "allchannels" : "resetchannels";
}

// Passwords aren't kept as they are; whether the rules are right is found out later, when commands
// are known.
Status SetUsers(Config* config, std::string_view value) {
  std::vector<std::string> words;
  for (const std::string_view word : SplitWords(value)) words.push_back(HideSecret(word));
  config->users = std::move(words);
  return Status::Ok();
}

std::string GetUsers(const Config& config) { return JoinWords(config.users); }

// Which commands there are isn't known here.
Status SetDisabledCommands(Config* config, std::string_view value) {
  config->disabled_commands.clear();
  for (const std::string_view word : SplitWords(value)) {
    config->disabled_commands.push_back(ToLower(word));
  }
  return Status::Ok();
}

std::string GetDisabledCommands(const Config& config) {
  return JoinWords(config.disabled_commands);
}

Status SetMemoryDatabases(Config* config, std::string_view value) {
  const std::vector<std::string_view> words = SplitWords(value);
  const bool is_all = words.size() == 1 && EqualsIgnoreCase(words[0], "all");
  if (!ParseDatabaseList(is_all ? "" : value, &config->memory_databases)) {
    return Status::InvalidArgument(NoDatabaseList() + ", or the word all");
  }
  config->all_databases_in_memory = is_all;
  return Status::Ok();
}

std::string GetMemoryDatabases(const Config& config) {
  return config.all_databases_in_memory ? "all" : DatabaseList(config.memory_databases);
}

Status SetCacheDatabases(Config* config, std::string_view value) {
  return ParseDatabaseList(value, &config->cache_databases)
             ? Status::Ok()
             : Status::InvalidArgument(NoDatabaseList());
}

std::string GetCacheDatabases(const Config& config) { return DatabaseList(config.cache_databases); }

}  // namespace holdfast::engine
