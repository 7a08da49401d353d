// What a leader knows of sessions in other partitions that keys of its own end with.
//
// It asks the partition with the session's slot how much is left of the lease, and later again,
// since the lease may have been renewed or the session closed:
//
//     Note ──▶ TakeDue ──▶ PartitionHost::AskSessions ──▶ Learn ──▶ TakeDue …
//                                                           └─ it is gone ──▶ TakeEnded
//
// A session that is gone never comes back, so its keys may be deleted at any time after that. They
// end late, never early. Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "data/session_keys.h"

namespace holdfast::engine {

class SessionsElsewhere {
 public:
  // A key ends with the session, which lasts until `end_ms` at least; 0: for an unknown time.
  // All times are monotonic milliseconds.
  void Note(const data::SessionId& session, int64_t end_ms, int64_t now_ms);
  // When the lease is over at the earliest; 0: unknown.
  int64_t EndOf(const data::SessionId& session) const;
  // The session may be gone: it is asked for at once. Whether there are keys of it.
  bool AskSoon(const data::SessionId& session);
  // The same for a request that waits for the answer. TakeAnswered has the session when it is
  // there.
  void Await(const data::SessionId& session);
  // Whether there is no answer yet.
  bool IsAwaited(const data::SessionId& session) const;
  std::vector<data::SessionId> TakeAnswered() { return std::exchange(answered_, {}); }
  // At most `most` sessions that are to be asked for now, in the order of their numbers. Learn has
  // to follow for each.
  std::vector<data::SessionId> TakeDue(int64_t now_ms, size_t most);
  // What was left of the lease at `asked_ms` or later; negative: the session is gone. Nothing:
  // there was no answer.
  void Learn(const data::SessionId& session, std::optional<int64_t> left_ms, int64_t asked_ms,
             int64_t now_ms);
  std::vector<data::SessionId> TakeEnded() { return std::exchange(ended_, {}); }
  // There are no keys of it any more.
  void Forget(const data::SessionId& session);
  void Clear();

  // When TakeDue, TakeEnded or TakeAnswered has something; 0: not in sight.
  int64_t next_ms() const;

 private:
  struct Lease {
    int64_t end_ms = 0;
    int64_t ask_ms = 0;  // when it is in due_
    bool is_asked = false;
    bool asks_again = false;  // AskSoon was called meanwhile
    bool is_awaited = false;
  };

  void AskAt(const data::SessionId& session, Lease* lease, int64_t at_ms);

  absl::flat_hash_map<data::SessionId, Lease> leases_;
  std::set<std::pair<int64_t, data::SessionId>> due_;  // by time
  std::vector<data::SessionId> ended_;
  std::vector<data::SessionId> answered_;
};

}  // namespace holdfast::engine
