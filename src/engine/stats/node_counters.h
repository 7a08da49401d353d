// Numbers that all cores of a node keep together. Any thread.
#pragma once

#include <atomic>
#include <cstdint>

namespace holdfast::engine {

struct NodeCounters {
  // Clients.
  std::atomic<int64_t> monitors{0};  // in MONITOR
  std::atomic<size_t> cores_with_clients{0};
  std::atomic<int64_t> blocked_clients{0};
  std::atomic<int64_t> throttled_clients{0};     // that have taken more than their users may
  std::atomic<int64_t> tracking_clients{0};      // in CLIENT TRACKING
  std::atomic<int64_t> tracked_keys{0};          // that they have read (engine/notify/tracking.h)
  std::atomic<uint64_t> tracked_bytes{0};        // of the tables with these keys
  std::atomic<int64_t> history_feeds{0};         // history/readers.h
  std::atomic<int64_t> history_feeds_behind{0};  // that rest, or read from the stores
  std::atomic<uint64_t> http_rejected{0};        // connections for which the HTTP port had no room

  // This node has the function libraries that were committed up to this revision of the meta
  // partition; see script/libraries.h.
  std::atomic<uint64_t> functions_revision{0};
  // Grows with each core that has got other users, or another requirepass.
  std::atomic<uint64_t> users_version{0};

  // From the start until the meta partition has caught up: what its log has, and its store lacks.
  std::atomic<bool> maxmemory_in_log{false};  // a change of the limit or of its policy
  std::atomic<uint64_t> functions_in_log{0};  // the revision of the last change of a library

  // CLUSTER READY has found this node's copies up to date since its start.
  std::atomic<bool> has_caught_up{false};

  std::atomic<uint64_t> peak_memory{0};
};

}  // namespace holdfast::engine
