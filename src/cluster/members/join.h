// How a new node joins a cluster: it asks any node of the cluster, over the cluster port. That node
// has the meta group record the new one, and answers with the values that are the same on all
// nodes.
//
//   kJoin       varint length, cluster address | varint length, client address
//   kJoinReply  u8 0 = welcome, 1 = not now | u64 cluster | u64 member | u32 partitions |
//               u64 hash seed | varint length, reason
//
// The new node's id is the one of the handshake. Asking again is harmless.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "engine/engine.h"

namespace holdfast::cluster {

// A process that died is unlinked after two seconds of silence. A node that says for this long that
// it runs has heard from it meanwhile: then the own data directory is a copy.
inline constexpr uint64_t kCopiedMs = 5000;

struct JoinRequest {
  std::string cluster_address;
  std::string client_address;
};
std::string EncodeJoin(const JoinRequest& request);
Status DecodeJoin(std::string_view bytes, JoinRequest* request);

struct JoinReply {
  bool welcome = false;
  engine::ClusterEntry entry;  // when welcome
  std::string reason;          // when not
};
std::string EncodeJoinReply(const JoinReply& reply);
Status DecodeJoinReply(std::string_view bytes, JoinReply* reply);

}  // namespace holdfast::cluster
