// The part of an Operation (engine/route/operation.h) that a router sees.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>

#include "request/caller.h"
#include "request/peer_request.h"
#include "request/retry_state.h"

namespace holdfast::engine {

// Belongs to its client's core. While another core runs an attempt, only that one uses `request`.
struct Routed {
  PeerRequest request;
  RetryState retry;
  // The client's place for the reply, by which partitions know a blocked request. Client 0: the
  // node itself asks.
  ReplyAddress reply;
  std::optional<PeerCancelMode> cancel;  // set once the client has asked for the request to end
  bool has_given_up = false;

  // ---- The router's.
  int64_t deadline_ms = 0;  // held no longer than that; the time that it is outstanding is added
  size_t bytes = 0;
  uint64_t link = 0;  // where it was sent; 0: nowhere

  bool writes() const { return retry.kind().writes; }
  bool blocks() const { return retry.kind().blocks; }

  // Takes an attempt that ended without an answer; see RetryState::End. Returns the request's
  // reply, or nothing if it is to run again.
  std::optional<PeerReply> OnBack(Attempted how, int64_t now_ms, int64_t since_ms);
  // The reply of a request that ends between two attempts. REQUIRES: `cancel`.
  PeerReply GiveUp();
};

// The ids of a connection's last requests that may have run in a partition; 0: none.
struct LastRun {
  uint64_t write = 0;
  uint64_t any = 0;

  void Note(uint64_t id, bool writes) {
    if (id > any) any = id;
    if (writes && id > write) write = id;
  }
};

using RoutedRequests = std::deque<std::shared_ptr<Routed>>;

}  // namespace holdfast::engine
