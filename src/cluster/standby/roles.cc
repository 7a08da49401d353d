#include "cluster/standby/roles.h"

#include <algorithm>
#include <set>

#include "base/log.h"
#include "cluster/meta/settings.h"

namespace holdfast::cluster {
namespace {

// Fewer survive the loss of no node.
constexpr size_t kLeastElectors = 3;

std::string_view WhyNotPromote(const View& view, const engine::SlotMap& map, raft::NodeId node,
                               bool is_reached) {
  if (!is_reached) return "can't be reached: start it, or CLUSTER REMOVENODE it";
  if (view.plans.lagging.contains(node)) return "lags: wait until its standby_lag_ms is low";
  for (const uint32_t id : map.partition_ids()) {
    if (Contains(view.plans.Lasting(id).standbys, node) && !HasFullCopy(view, node, id)) {
      return "is still getting its copies: wait until CLUSTER INFO has cluster_rebalancing:0";
    }
  }
  return {};
}

}  // namespace

void TakeRole(std::string_view key, std::string_view record, Roles* roles) {
  if (!key.starts_with(kSettingPrefix)) return;
  const engine::Option* const option = engine::FindOption(key.substr(kSettingPrefix.size()));
  if (option == nullptr || (option->flags & engine::kFounding) == 0) return;
  engine::Config config;
  std::string_view value;
  // Settings warns of a record that can't be read.
  if (DecodeSetting(record, &value).ok()) (void)engine::SetOption(&config, *option, value);
  if (option->name == kStandbyZonesOption) roles->standby_zones = config.standby_zones;
  if (option->name == "no-leader-zones") roles->no_leader_zones = config.no_leader_zones;
  if (option->name == "standby-copies") roles->copies = static_cast<size_t>(config.standby_copies);
}

size_t CountElectors(const View& view) {
  std::set<std::string_view> addresses;
  for (const auto& [id, record] : view.nodes) {
    const bool is_known = record.state == NodeState::kMember || view.plans.reports.contains(id);
    if (record.present() && is_known && !view.plans.IsStandby(id)) {
      addresses.insert(record.cluster_address);
    }
  }
  return addresses.size();
}

bool HasFullCopy(const View& view, raft::NodeId node, uint32_t partition) {
  const PartitionRecord& record = view.RecordOf(partition);
  return Contains(record.ready, node) || Contains(record.voters, node);
}

std::string WhyNotRoles(const View& view, const engine::SlotMap& map, const Roles& wanted,
                        absl::FunctionRef<bool(raft::NodeId)> reaches) {
  if (view.nodes.empty() || wanted == view.plans.roles) return {};
  View next = view;
  next.plans.roles = wanted;
  const size_t least = std::min(kLeastElectors, CountElectors(view));
  if (CountElectors(next) < least) {
    return fmt::format(
        "{} nodes would be left to vote, and {} are needed: add nodes in other zones, or name "
        "fewer zones",
        CountElectors(next), least);
  }
  bool has_leader = false;
  bool promotes = false;
  std::set<std::string_view> zones;
  for (const auto& [id, record] : view.nodes) {
    if (!record.present()) continue;
    zones.insert(view.plans.ZoneOf(id));
    has_leader |= next.plans.MayLead(id);
    if (!view.plans.IsStandby(id) || next.plans.IsStandby(id)) continue;
    promotes = true;
    if (const std::string_view why = WhyNotPromote(view, map, id, reaches(id)); !why.empty()) {
      return fmt::format("node {} at {} would vote, and {}", FormatId(id), record.cluster_address,
                         why);
    }
  }
  if (!has_leader) return "no node would be left to lead: take a zone out of no-leader-zones";
  // A zone may be named before its nodes join. But in a switch a misspelled one would leave voters
  // in both regions.
  for (const std::string& zone : wanted.standby_zones) {
    const bool is_new = std::ranges::count(view.plans.roles.standby_zones, zone) == 0;
    if (promotes && is_new && !zones.contains(zone)) {
      return fmt::format("no node is in zone '{}': correct the name, or add it after the switch",
                         zone);
    }
  }
  return {};
}

std::vector<std::string> FoundingOptions(const engine::Config& own, const data::Keyspace& meta) {
  std::vector<std::string> words;
  for (const engine::Option& option : engine::Options()) {
    if ((option.flags & engine::kFounding) == 0) continue;
    const std::string value = engine::GetOption(own, option);
    if (value == option.default_value || HasMetaRecord(meta, SettingKey(option.name))) continue;
    words.insert(words.end(), {std::string(option.name), value});
  }
  return words;
}

}  // namespace holdfast::cluster
