#include "transport/liveness.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"

namespace holdfast::transport {
namespace {

constexpr uint8_t kSignsVersion = 1;

}  // namespace

std::string EncodeSigns(const std::vector<GroupSign>& signs) {
  std::string bytes(1, static_cast<char>(kSignsVersion));
  for (const GroupSign& sign : signs) {
    AppendVarint(&bytes, sign.group);
    AppendVarint(&bytes, sign.leads);
  }
  return bytes;
}

Status DecodeSigns(std::string_view bytes, std::vector<GroupSign>* signs) {
  ByteReader reader(bytes);
  uint8_t version;
  if (!reader.ReadByte(&version)) return Status::Corruption("signs of life: they are empty");
  if (version != kSignsVersion) {
    return Status::Unsupported("signs of life: format version " + std::to_string(version));
  }
  signs->clear();
  while (!reader.empty()) {
    uint64_t group;
    GroupSign sign;
    if (!reader.ReadVarint(&group) || group > UINT32_MAX || !reader.ReadVarint(&sign.leads)) {
      return Status::Corruption("signs of life: malformed");
    }
    sign.group = static_cast<uint32_t>(group);
    signs->push_back(sign);
  }
  return Status::Ok();
}

SignsOfLife::SignsOfLife(uint32_t cores, int64_t stall_limit_ms)
    : stall_limit_ms_(stall_limit_ms), cores_(cores) {}

void SignsOfLife::Tell(uint32_t core, int64_t now_ms, std::vector<GroupSign> groups,
                       std::vector<raft::NodeId> linked) {
  const std::lock_guard<std::mutex> lock(mutex_);
  cores_[core] = {now_ms, std::move(groups), std::move(linked)};
}

void SignsOfLife::Take(uint32_t core,
                       absl::FunctionRef<void(raft::NodeId from, const GroupSign& sign)> show) {
  std::vector<std::pair<raft::NodeId, std::shared_ptr<const std::vector<GroupSign>>>> fresh;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    for (auto& [id, node] : nodes_) {
      if (node.taken[core]) continue;
      node.taken[core] = true;
      fresh.emplace_back(id, node.signs);
    }
  }
  for (const auto& [id, signs] : fresh) {
    for (const GroupSign& sign : *signs) show(id, sign);
  }
}

bool SignsOfLife::IsLinked(uint32_t core, raft::NodeId node) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return std::ranges::find(cores_[core].linked, node) != cores_[core].linked.end();
}

std::vector<GroupSign> SignsOfLife::For(raft::NodeId node, int64_t now_ms) const {
  std::vector<GroupSign> signs;
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const Core& core : cores_) {
    if (now_ms - core.told_ms > stall_limit_ms_) continue;
    if (std::find(core.linked.begin(), core.linked.end(), node) == core.linked.end()) continue;
    signs.insert(signs.end(), core.groups.begin(), core.groups.end());
  }
  return signs;
}

void SignsOfLife::Heard(raft::NodeId from, uint64_t run, int64_t now_ms,
                        std::vector<GroupSign> signs) {
  auto shared = std::make_shared<const std::vector<GroupSign>>(std::move(signs));
  const std::lock_guard<std::mutex> lock(mutex_);
  nodes_[from] = {run, now_ms, std::move(shared), std::vector<bool>(cores_.size())};
}

bool SignsOfLife::Lives(raft::NodeId node, uint64_t run, int64_t now_ms, int64_t ms) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = nodes_.find(node);
  return found != nodes_.end() && found->second.run == run && now_ms - found->second.heard_ms <= ms;
}

}  // namespace holdfast::transport
