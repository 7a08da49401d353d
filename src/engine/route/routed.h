// The part of an Operation (engine/route/operation.h) that a router sees.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "request/caller.h"
#include "request/peer_request.h"
#include "request/retry_state.h"

namespace holdfast::engine {

// The places of a connection's last requests that may have run, in an order in which later requests
// have higher numbers; 0: none.
struct LastRun {
  uint64_t write = 0;
  uint64_t any = 0;

  void Note(uint64_t place, bool writes) {
    if (place > any) any = place;
    if (writes && place > write) write = place;
  }
};

// A connection's requests in one lane, by their ids.
struct LaneOrder {
  LastRun last_run;
  // Of its attempts at other nodes: the last ones that have left, and how many have no reply yet.
  uint64_t last_sent = 0;
  uint64_t last_sent_write = 0;
  size_t unanswered = 0;
  // The first one of that epoch which has come back or was lost.
  uint64_t returned = 0;
  uint64_t returned_epoch = 0;
};

// Belongs to its client's core. While another core runs an attempt, only that one uses `request`.
struct Routed {
  Routed() = default;
  Routed(PeerRequest&& the_request, const ReplyAddress& the_reply)
      : request(std::move(the_request)), reply(the_reply) {}

  PeerRequest request;
  RetryState retry;
  // The client's place for the reply, by which partitions know a blocked request. Client 0: the
  // node itself asks.
  ReplyAddress reply;
  std::optional<PeerCancelMode> cancel;  // set once the client has asked for the request to end
  bool has_given_up = false;             // its reply is that of GiveUp

  // ---- The router's.
  // An earlier request of its connection may run again. If this one is held, it leaves its lane.
  bool is_set_back : 1 = false;
  bool is_named : 1 = false;  // the attempt that it has sent last; see request/named_attempt.h
  bool may_ask_leader : 1 = false;  // all copies keep the note of that one
  bool is_renewed : 1 = false;      // its leader was asked to give it back; see Router::Renew
  uint32_t attempt_home = 0;
  uint64_t attempt_term = 0;  // that of the leader which it went to
  int64_t deadline_ms = 0;    // held no longer than that; the time that it is outstanding is added
  size_t bytes = 0;           // what it counts in the load of its lane
  uint64_t link = 0;          // where it was sent; 0: nowhere

  bool writes() const { return retry.kind().writes; }
  bool blocks() const { return retry.kind().blocks; }

  // The reply of a blocking request whose own timeout has ended.
  PeerReply TimedOut() const;
  // Notes that an attempt begins; see RetryState::Begin.
  void BeginAttempt(int64_t now_ms);
  // Whether the request has changed nothing so far, and may not run any more: it would run behind a
  // later write of its connection, or see a newer state than a later read has. `place`: its own
  // number in the order that `last` goes by.
  bool IsOvertaken(uint64_t place, const LastRun& last) const;
  // Takes an attempt that ended without an answer; see RetryState::End. Returns the request's
  // reply, or nothing if it is to run again.
  std::optional<PeerReply> OnBack(Attempted how, int64_t now_ms, int64_t since_ms);
  // The reply of a request that ends between two attempts. REQUIRES: `cancel`.
  PeerReply GiveUp();
};

using RoutedRequests = std::deque<std::shared_ptr<Routed>>;

}  // namespace holdfast::engine
