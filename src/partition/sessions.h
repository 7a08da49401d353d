// The keys of a partition that end with sessions. Those of a session's own partition end in the
// entry that deletes it, and so do those of other partitions that the request has. Others learn of
// it soon; see partition/sessions_elsewhere.h.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "partition/sessions_elsewhere.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class Sessions {
 public:
  Sessions(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // The session is gone: so are the keys that end with it.
  void EndKeysOf(uint64_t session, int64_t now_ms);
  void EndSession(uint64_t session, int64_t now_ms);  // the same, and others are told
  size_t CountOfSession(uint64_t session) const;      // in all databases
  // Ends keys whose sessions were flushed in another database, of one of these partitions.
  void EndOrphans(std::span<Partition* const> owners, int64_t now_ms);
  // When the lease is over at the earliest, as far as is known here; monotonic. 0: unknown.
  int64_t SessionEndMs(uint64_t session) const;

  // ---- Sessions of other partitions.
  // The partition leads from now on.
  void FindSessionsElsewhere();
  // Ends keys of sessions that are gone, and asks for others.
  void MindSessionsElsewhere();
  // Is told the answers. Partition::Tick has to follow.
  SessionsElsewhere& elsewhere() { return sessions_elsewhere_; }

 private:
  Partition* const partition_;
  PartitionHost* const host_;
  SessionsElsewhere sessions_elsewhere_;
};

}  // namespace holdfast::engine
