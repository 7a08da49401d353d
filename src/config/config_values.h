// Internal to the sources of this folder.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast::engine {

struct Config;

// Redis's reasons why a value is refused.
inline constexpr std::string_view kImmutable = "can't set immutable config";
inline constexpr std::string_view kNoInteger = "argument couldn't be parsed into an integer";
inline constexpr std::string_view kNoMemory = "argument must be a memory value";
inline constexpr std::string_view kNoMemoryOrPercent = "argument must be a memory or percent value";

// The words of `text`, which blanks, tabs and line ends separate. They point into `text`.
std::vector<std::string_view> SplitWords(std::string_view text);

// ---- config_special.cc: options as SpecialField has them.
Status SetBind(Config* config, std::string_view value);
std::string GetBind(const Config& config);
Status SetUnixsocketperm(Config* config, std::string_view value);
std::string GetUnixsocketperm(const Config& config);
Status SetEtcdAnnounce(Config* config, std::string_view text);
std::string GetEtcdAnnounce(const Config& config);
Status SetEtcdKeyspaces(Config* config, std::string_view text);
std::string GetEtcdKeyspaces(const Config& config);
Status SetHttpBind(Config* config, std::string_view value);
std::string GetHttpBind(const Config& config);
Status SetDir(Config* config, std::string_view value);
std::string GetDir(const Config& config);
Status SetClusterAnnounce(Config* config, std::string_view value);
std::string GetClusterAnnounce(const Config& config);
Status SetClientAnnounce(Config* config, std::string_view value);
std::string GetClientAnnounce(const Config& config);
Status SetSentinelMasterName(Config* config, std::string_view value);
std::string GetSentinelMasterName(const Config& config);
Status SetJoin(Config* config, std::string_view value);
std::string GetJoin(const Config& config);
Status SetClusterNodes(Config* config, std::string_view value);
std::string GetClusterNodes(const Config& config);
Status SetStandbyZones(Config* config, std::string_view value);
std::string GetStandbyZones(const Config& config);
Status SetNoLeaderZones(Config* config, std::string_view value);
std::string GetNoLeaderZones(const Config& config);
Status SetOutputLimits(Config* config, std::string_view value);
std::string GetOutputLimits(const Config& config);
Status SetKeyEvents(Config* config, std::string_view value);
std::string GetKeyEvents(const Config& config);
Status SetPercentiles(Config* config, std::string_view value);
std::string GetPercentiles(const Config& config);
Status SetDbfilename(Config* config, std::string_view value);
std::string GetDbfilename(const Config& config);
Status SetSave(Config* config, std::string_view value);
std::string GetSave(const Config& config);
Status SetAclPubsubDefault(Config* config, std::string_view value);
std::string GetAclPubsubDefault(const Config& config);
Status SetUsers(Config* config, std::string_view value);
std::string GetUsers(const Config& config);
Status SetDisabledCommands(Config* config, std::string_view value);
std::string GetDisabledCommands(const Config& config);
Status SetMemoryDatabases(Config* config, std::string_view value);
std::string GetMemoryDatabases(const Config& config);
Status SetCacheDatabases(Config* config, std::string_view value);
std::string GetCacheDatabases(const Config& config);

}  // namespace holdfast::engine
