#include "transport/liveness.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"

namespace holdfast::transport {
namespace {

constexpr uint8_t kLivenessVersion = 1;
constexpr uint8_t kLivenessVersionWithIndexes = 2;

uint8_t VersionFor(const std::vector<GroupLiveness>& liveness) {
  return std::ranges::any_of(liveness, &GroupLiveness::lacks_indexes) ? kLivenessVersionWithIndexes
                                                                      : kLivenessVersion;
}

}  // namespace

std::string EncodeLiveness(const std::vector<GroupLiveness>& liveness) {
  const uint8_t version = VersionFor(liveness);
  std::string bytes(1, static_cast<char>(version));
  for (const GroupLiveness& role : liveness) {
    AppendVarint(&bytes, role.group);
    AppendVarint(&bytes, role.leads);
    if (version == kLivenessVersionWithIndexes) bytes.push_back(role.lacks_indexes ? 1 : 0);
  }
  return bytes;
}

Status DecodeLiveness(std::string_view bytes, std::vector<GroupLiveness>* liveness) {
  ByteReader reader(bytes);
  uint8_t version;
  if (!reader.ReadByte(&version)) return Status::Corruption("signs of life: they are empty");
  if (version != kLivenessVersion && version != kLivenessVersionWithIndexes) {
    return Status::Unsupported("signs of life: format version " + std::to_string(version));
  }
  liveness->clear();
  while (!reader.empty()) {
    uint64_t group;
    GroupLiveness role;
    if (!reader.ReadVarint(&group) || group > UINT32_MAX || !reader.ReadVarint(&role.leads)) {
      return Status::Corruption("signs of life: malformed");
    }
    uint8_t lacks = 0;
    if (version == kLivenessVersionWithIndexes && (!reader.ReadByte(&lacks) || lacks > 1)) {
      return Status::Corruption("signs of life: malformed");
    }
    role.group = static_cast<uint32_t>(group);
    role.lacks_indexes = lacks == 1;
    liveness->push_back(role);
  }
  if (version != VersionFor(*liveness)) return Status::Corruption("signs of life: malformed");
  return Status::Ok();
}

Liveness::Liveness(uint32_t cores, int64_t stall_limit_ms)
    : stall_limit_ms_(stall_limit_ms), cores_(cores) {}

void Liveness::Tell(uint32_t core, int64_t now_ms, std::vector<GroupLiveness> groups,
                    std::vector<raft::NodeId> linked) {
  const std::lock_guard<std::mutex> lock(mutex_);
  cores_[core] = {now_ms, std::move(groups), std::move(linked)};
}

void Liveness::Take(uint32_t core,
                    absl::FunctionRef<void(raft::NodeId from, const GroupLiveness& role)> show) {
  std::vector<std::pair<raft::NodeId, std::shared_ptr<const std::vector<GroupLiveness>>>> fresh;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    for (auto& [id, node] : nodes_) {
      if (node.taken[core]) continue;
      node.taken[core] = true;
      fresh.emplace_back(id, node.liveness);
    }
  }
  for (const auto& [id, liveness] : fresh) {
    for (const GroupLiveness& role : *liveness) show(id, role);
  }
}

bool Liveness::IsLinked(uint32_t core, raft::NodeId node) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return std::ranges::find(cores_[core].linked, node) != cores_[core].linked.end();
}

std::vector<GroupLiveness> Liveness::For(raft::NodeId node, int64_t now_ms) const {
  std::vector<GroupLiveness> liveness;
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const Core& core : cores_) {
    if (now_ms - core.told_ms > stall_limit_ms_) continue;
    if (std::find(core.linked.begin(), core.linked.end(), node) == core.linked.end()) continue;
    liveness.insert(liveness.end(), core.groups.begin(), core.groups.end());
  }
  return liveness;
}

void Liveness::Heard(raft::NodeId from, uint64_t run, int64_t now_ms,
                     std::vector<GroupLiveness> liveness) {
  auto shared = std::make_shared<const std::vector<GroupLiveness>>(std::move(liveness));
  const std::lock_guard<std::mutex> lock(mutex_);
  nodes_[from] = {run, now_ms, std::move(shared), std::vector<bool>(cores_.size())};
}

bool Liveness::Lives(raft::NodeId node, uint64_t run, int64_t now_ms, int64_t ms) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = nodes_.find(node);
  return found != nodes_.end() && found->second.run == run && now_ms - found->second.heard_ms <= ms;
}

}  // namespace holdfast::transport
