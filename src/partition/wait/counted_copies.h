// Which members count as copies for WAIT. Usually all do. But with standby zones, a number above
// that of the other voters has to mean that a standby has the write. So the copies that the voters'
// region has for a while are left out: those of learners, and of a voter that gathers partitions.
#pragma once

#include <algorithm>
#include <cstddef>

#include "partition/partition_host.h"

namespace holdfast::engine {

inline bool HasStandbyZones(const PartitionHost& host) {
  return !host.config().standby_zones.empty() || !host.standbys().empty();
}

// How many of so many other voters count, none of which is a standby.
inline size_t CountedVoters(const PartitionHost& host, size_t voters) {
  const auto factor = static_cast<size_t>(host.config().replication_factor);
  return factor != 0 && HasStandbyZones(host) ? std::min(voters, factor - 1) : voters;
}

// How many members count. `has`: whether a member has what is asked for; false for the leader.
template <typename Ids, typename Has>
size_t CountCopies(const PartitionHost& host, const Ids& voters, const Ids& learners, Has has) {
  const auto is_standby = [&host](raft::NodeId id) {
    return std::ranges::count(host.standbys(), id) > 0;
  };
  size_t ordinary_voters = 0;
  size_t others = 0;
  for (const raft::NodeId id : voters) {
    if (has(id)) ++(is_standby(id) ? others : ordinary_voters);
  }
  for (const raft::NodeId id : learners) {
    if (has(id) && (is_standby(id) || !HasStandbyZones(host))) ++others;
  }
  return CountedVoters(host, ordinary_voters) + others;
}

}  // namespace holdfast::engine
