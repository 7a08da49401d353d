// The nodes that a recovery leaves out, and the check that they are lost indeed.
//
// Nodes of the old cluster withdraw when they meet a recovered one. If they are a sound cluster,
// that replaces its data by older data. So the recovery asks them first, and so does each recovered
// node before it serves: they may have returned in between.
//
// Until that start, `<dir>/left-out` has the fields of LeftOut (base/fields.h). Blocks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/status.h"
#include "raft/types.h"
#include "storage/fs/file_system.h"
#include "transport/hello.h"

namespace holdfast::cluster {

// The end of the refusal that a node gives to all others after it has withdrawn.
inline constexpr std::string_view kHasWithdrawn = "no longer belongs to its cluster: stop it";

struct LeftOut {
  uint64_t cluster_id = 0;                                  // the old one
  std::vector<std::pair<raft::NodeId, std::string>> nodes;  // with their cluster addresses
  std::vector<std::vector<raft::NodeId>> voters;            // of the old groups
  static auto Fields(auto& self) { return std::tie(self.cluster_id, self.nodes, self.voters); }
};

// The addresses of the nodes that still run, if they are a majority of some group; else empty.
// Takes two seconds at most. Of `credentials` only secrets and TLS are used. A node shows its
// cluster even if the secret is wrong.
std::string RunningMajority(const LeftOut& left_out, transport::Credentials credentials);

Status StoreLeftOut(storage::FileSystem* fs, const std::string& directory, const LeftOut& left_out);
// Refuses the first start after a recovery while the old cluster runs.
Status CheckOldClusterIsLost(const std::string& directory,
                             const transport::Credentials& credentials);

}  // namespace holdfast::cluster
