// The keys of a partition that end with sessions. Those of a session's own partition end in the
// entry that deletes it, and so do those of other partitions that the request has. Others learn of
// it soon; see partition/expiry/sessions_elsewhere.h.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>

#include "partition/expiry/sessions_elsewhere.h"

namespace holdfast::engine {

class Expirer;
class Partition;
class PartitionHost;

// What one session may have in one partition. They end in one entry.
inline constexpr size_t kMaxSessionKeys = 10'000;

class Sessions {
 public:
  // `founded`: see SlotMap::founded.
  Sessions(Partition* partition, PartitionHost* host, Expirer* expirer, uint32_t founded)
      : partition_(partition), host_(host), expirer_(expirer), founded_(founded) {}

  // Of a session whose key is in this partition.
  data::SessionId IdOf(const data::Object& session) const {
    return data::SessionId::Of(session.key(), session.value(), session.created(), founded_);
  }
  // Whether this partition has all slots where the session's key may be, and so knows whether it is
  // over.
  bool Judges(const data::SessionId& session) const;

  // The session is gone: so are the keys that end with it, when no distributed transaction keeps
  // them.
  void EndKeysOf(const data::SessionId& session, int64_t now_ms);
  void EndSession(const data::SessionId& session, int64_t now_ms);  // the same, and others are told
  size_t CountOfSession(const data::SessionId& session) const;      // in all databases
  bool IsInHistories(const data::SessionId& session) const;         // any of its keys
  // Ends keys that distributed transactions kept when their sessions went.
  void EndLeftKeys();
  // Ends keys whose sessions were flushed in another database, of one of these partitions.
  void EndOrphans(std::span<Partition* const> owners, int64_t now_ms);
  // A distributed transaction has made a key that ends with it.
  void NoteKeyOf(const data::SessionId& session);
  // When the lease is over at the earliest, as far as is known here; monotonic. 0: unknown.
  int64_t SessionEndMs(const data::SessionId& session) const;

  // ---- Sessions of other partitions.
  // The partition leads from now on.
  void FindSessionsElsewhere();
  // Ends keys of sessions that are gone, and asks for others.
  void MindSessionsElsewhere();
  // Only asks, which changes no key.
  void AskForSessions();
  // Is told the answers. Partition::Tick has to follow.
  SessionsElsewhere& elsewhere() { return sessions_elsewhere_; }

 private:
  // Null: it isn't here.
  const data::Object* Find(const data::SessionId& session) const;

  Partition* const partition_;
  PartitionHost* const host_;
  Expirer* const expirer_;
  const uint32_t founded_;
  SessionsElsewhere sessions_elsewhere_;
  std::set<data::SessionId> gone_;  // and some of their keys are left
};

}  // namespace holdfast::engine
