#include "cluster/placement/plans.h"

#include <algorithm>
#include <functional>

#include "base/numbers.h"

namespace holdfast::cluster {
namespace {

constexpr std::string_view kPlacePrefix = "place/";
constexpr std::string_view kPlanPrefix = "place/plan/";
constexpr std::string_view kPinPrefix = "place/pin/";
constexpr std::string_view kReportPrefix = "place/node/";
constexpr std::string_view kHangsPrefix = "place/hangs/";
constexpr std::string_view kLagsPrefix = "place/lags/";
constexpr std::string_view kBytesPrefix = "place/bytes/";
constexpr std::string_view kBorrowPrefix = "place/borrow/";
constexpr std::string_view kNeededPrefix = "place/needed/";
constexpr std::string_view kRatePrefix = "place/rate/";
constexpr std::string_view kPairPrefix = "place/pair/";

bool Rises(const auto& all) {
  return std::ranges::adjacent_find(all, std::greater_equal<>()) == all.end();
}
bool IsSound(const Plan& plan) { return Rises(plan.voters) && Rises(plan.standbys); }
bool IsSound(const NodeReport& report) { return report.weight > 0 && report.weight <= kMostWeight; }
bool IsSound(const Gathering& gathering) { return Rises(gathering.partitions); }
bool IsSound(const std::vector<uint32_t>& partitions) { return Rises(partitions); }
bool IsSound(const SentinelSeat& seat) { return seat.node != raft::kNoNode || seat.run == 0; }
bool IsSound(uint64_t bytes) { return bytes < uint64_t{1} << 48; }

template <typename Record>
bool ReadPlace(std::string_view value, Record* record) {
  *record = {};
  if (value.empty()) return true;
  ByteReader in(value.substr(1));
  return value[0] == 1 && ReadFields(&in, record) && in.empty() && IsSound(*record);
}

bool ReadPlace(std::string_view value, Plan* plan) {
  if (!value.starts_with('\2')) return ReadPlace<Plan>(value, plan);
  *plan = {};
  ByteReader in(value.substr(1));
  return ReadFields(&in, plan) && ReadFields(&in, &plan->standbys) && in.empty() &&
         !plan->standbys.empty() && IsSound(*plan);
}

template <typename Key, typename Record>
bool ReadPlace(std::string_view number, std::string_view value, std::map<Key, Record>* records) {
  uint64_t key;
  if (!ParseUint64(number, &key) || key != static_cast<Key>(key)) return false;
  if (!value.empty()) return ReadPlace(value, &(*records)[static_cast<Key>(key)]);
  records->erase(static_cast<Key>(key));
  return true;
}

}  // namespace

Status Plans::Take(std::string_view name, std::string_view value) {
  const auto take = [name, value](std::string_view prefix, auto* records) {
    return !name.starts_with(prefix) || ReadPlace(name.substr(prefix.size()), value, records);
  };
  if (name == kApartKey) apart = !value.empty();
  if (name == kNewClusterKey) is_new = !value.empty();
  if (name == kSentinelKey) has_sentinel_clients = !value.empty();
  const bool is_sound = take(kPlanPrefix, &of_partitions) && take(kReportPrefix, &reports) &&
                        take(kBytesPrefix, &bytes) && take(kPinPrefix, &pins) &&
                        take(kBorrowPrefix, &borrowed) && take(kHangsPrefix, &hanging) &&
                        take(kNeededPrefix, &needed) && take(kRatePrefix, &rates) &&
                        take(kPairPrefix, &pairs) && take(kLagsPrefix, &lagging) &&
                        (name != kSentinelKey || ReadPlace(value, &sentinel_seat)) &&
                        (name != kGatherKey || ReadPlace(value, &gathering));
  return is_sound ? Status::Ok() : Status::Corruption("a record of the cluster's plans is damaged");
}

std::string PlaceValue(const Plan& plan) {
  if (plan.standbys.empty()) return PlaceValue(plan.voters, plan.leader);
  return '\2' + PlaceValue(plan, plan.standbys).substr(1);
}

std::string_view Plans::ZoneOf(raft::NodeId node) const {
  const auto it = reports.find(node);
  return it == reports.end() ? std::string_view() : std::string_view(it->second.zone);
}

bool Plans::IsStandby(raft::NodeId node) const {
  return std::ranges::count(roles.standby_zones, ZoneOf(node)) > 0;
}

bool Plans::MayLead(raft::NodeId node) const {
  return !IsStandby(node) && std::ranges::count(roles.no_leader_zones, ZoneOf(node)) == 0;
}

Plan Plans::Lasting(uint32_t partition) const {
  const auto it = of_partitions.find(partition);
  return it == of_partitions.end() ? Plan() : it->second;
}

Plan Plans::Of(uint32_t partition) const {
  Plan plan = Lasting(partition);
  if (!IsGathered(partition)) return plan;
  plan.leader = gathering.node;
  if (!plan.voters.empty() && !std::ranges::binary_search(plan.voters, plan.leader)) {
    // With two of four voters in one zone, the partition wouldn't survive that zone.
    const auto zone_of = [this](raft::NodeId id) { return ZoneOf(id); };
    const std::string_view zone = zone_of(plan.leader);
    const auto neighbour = std::ranges::find(plan.voters, zone, zone_of);
    if (!zone.empty() && plan.voters.size() > 2 && neighbour != plan.voters.end()) {
      plan.voters.erase(neighbour);
    }
    plan.voters.insert(std::ranges::lower_bound(plan.voters, plan.leader), plan.leader);
  }
  return plan;
}

bool Plans::IsGathered(uint32_t partition) const {
  return std::ranges::binary_search(gathering.partitions, partition);
}

bool Plans::StandsBack(raft::NodeId node, uint32_t partition) const {
  return IsGathered(partition) && std::ranges::binary_search(Lasting(partition).voters, node) &&
         !std::ranges::binary_search(Of(partition).voters, node);
}

bool Plans::Borrows(raft::NodeId node, uint32_t partition) const {
  const auto it = borrowed.find(node);
  return it != borrowed.end() && std::ranges::binary_search(it->second, partition);
}

uint64_t Plans::BytesOf(uint32_t partition) const {
  const auto it = bytes.find(partition);
  return it == bytes.end() ? 0 : it->second;
}

uint64_t Plans::MovedMs(uint32_t partition) const {
  const auto it = pins.find(partition);
  return it == pins.end() || it->second == kPinOfMerge ? 0 : it->second;
}

std::pair<std::string, std::string> Plans::IfUnchanged(uint32_t partition) const {
  const auto it = of_partitions.find(partition);
  return {std::string(kIfPrefix) + PlanKey(partition),
          it == of_partitions.end() ? "" : PlaceValue(it->second)};
}

std::string PlanKey(uint32_t partition) {
  return std::string(kPlanPrefix) + std::to_string(partition);
}
std::string PinKey(uint32_t partition) {
  return std::string(kPinPrefix) + std::to_string(partition);
}
std::string ReportKey(raft::NodeId node) {
  return std::string(kReportPrefix) + std::to_string(node);
}
std::string HangsKey(raft::NodeId node) { return std::string(kHangsPrefix) + std::to_string(node); }
std::string LagsKey(raft::NodeId node) { return std::string(kLagsPrefix) + std::to_string(node); }
std::string BytesKey(uint32_t partition) {
  return std::string(kBytesPrefix) + std::to_string(partition);
}
std::string BorrowKey(raft::NodeId node) {
  return std::string(kBorrowPrefix) + std::to_string(node);
}
std::string NeededKey(uint32_t partition) {
  return std::string(kNeededPrefix) + std::to_string(partition);
}

std::string RateKey(raft::NodeId node) { return std::string(kRatePrefix) + std::to_string(node); }

std::string PairKey(uint64_t pair) { return std::string(kPairPrefix) + std::to_string(pair); }

bool IsPlaceKey(std::string_view name) { return name.starts_with(kPlacePrefix); }

}  // namespace holdfast::cluster
