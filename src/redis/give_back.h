// FAILOVER: a Redis that follows this server takes over from it, and nothing is lost. Writes are
// refused from the first step on, on all nodes, so that there is a last one.
//
//   CLUSTER SOURCE GIVE        writes are refused; what waits is answered
//      ─▶ all that came before is in the replica's stream, and it has acknowledged that
//         (GIVING says meanwhile that somebody sees to it), and lets this server log in
//   CLUSTER SOURCE GIVEN       where the stream has ended
//      ─▶ the follower (source_follower.h) asks for what comes behind: PSYNC … FAILOVER
//
// Until the last step it can be called off: then clients write here again. It is, when the replica
// doesn't keep up in time, or when this node is lost: nothing is heard of it then, and the follower
// ends it.
//
// The replica gets only plain keys (rdb/plain_value.h), also if it is another Holdfast. So it
// doesn't take over if locks, fences, ONCE or the like are in use. That is checked before the first
// step, and again before the last one.
//
// Loop thread of core 0, on the node that the Redis follows.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "net/event_loop.h"
#include "redis/replica_feed.h"
#include "redis/server_client.h"

namespace holdfast::redis {

// So often GIVING is said, and after such a silence it is called off.
inline constexpr int64_t kGiveSignMs = 2000;
inline constexpr int64_t kGiveSilenceMs = 10'000;

class GiveBack {
 public:
  // Gets an error, or an empty text when writes are refused and the rest goes on by itself.
  using Done = absl::AnyInvocable<void(std::string_view error)>;

  GiveBack(engine::Engine* engine, ReplicaFeeds* feeds, const net::TlsSlot* tls);

  // No host: the only replica. `timeout_ms` 0: it has all the time that it needs.
  // `plain`: the replica may take over whatever it lacks.
  void Begin(std::string host, uint16_t port, int64_t timeout_ms, bool plain, Done done);
  // Calls it off, if that is possible.
  void Abort(Done done);
  void Stop() {
    timer_.Stop();
    query_.reset();
  }

 private:
  void Ask(std::vector<std::string> words, absl::AnyInvocable<void(const resp::Reply&)> done);
  void StopWrites(const std::string& host, uint16_t port, int64_t timeout_ms, bool plain,
                  Done done);
  void Look();
  void SaySign();
  // Whether the Redis lets this server in, and knows PSYNC … FAILOVER. Else nobody would lead.
  void TryLogin(uint64_t patience_ms);
  void CallOff(std::string_view why);

  engine::Engine* const engine_;
  const net::TlsSlot* const tls_;
  engine::Core* const core_;
  ReplicaFeeds* const feeds_;
  const std::unique_ptr<engine::InternalClient> self_;
  net::Timer timer_;  // runs from the first step to the last
  bool looking_ = false;
  std::string host_;
  uint16_t port_ = 0;
  int64_t ends_ms_ = 0;     // monotonic; 0: never
  int64_t sign_at_ms_ = 0;  // when GIVING is said next
  // Tells this failover from others, also on nodes that haven't heard yet how those have ended.
  uint64_t link_ = 0;
  std::unique_ptr<ServerClient> query_;
  bool plain_ = false;
  bool has_libraries_ = false;  // the stream has them as they were when writes had stopped
  bool may_take_over_ = false;  // the Redis has answered as it should
  std::string modules_;         // its answer to INFO modules
};

}  // namespace holdfast::redis
