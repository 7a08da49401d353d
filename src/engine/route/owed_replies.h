// The replies that this core's partitions have made for other nodes, and that are not delivered
// yet. Three kinds of them *hold* their connection, whose further requests then wait in the queues
// of these partitions:
//
//     a large reply, while many bytes wait for its link    until the link has taken it
//     an error that has left no receipt for ONCE           until the sender has acknowledged it
//     PeerOutcome::kHeld                                   the same
//
// The first bounds memory, and slows only the clients that cause it. The others keep the order: a
// sender repeats a request whose reply is lost, and it must not run behind later writes.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "partition/run_request.h"

namespace holdfast::engine {

class OwedReplies final : public ReplyObserver {
 public:
  // Replies up to this size aren't counted. The limits of the sender's router bound them.
  static constexpr size_t kSmallBytes = size_t{4} << 10;
  // What may wait for one link before its connections are held.
  static constexpr size_t kMostBytes = size_t{16} << 20;

  struct Reply {
    size_t bytes = 0;
    bool needs_ack = false;
    std::string held = {};  // the connection that it holds (Origin::Name); empty: none
  };

  void OnReplyMade(const Origin& origin, size_t bytes, bool may_run_again) override;
  // Null: the reply isn't counted.
  const Reply* Find(const ReplyAddress& place) const;
  bool Holds(const Origin& origin) const {
    return !holds_.empty() && holds_.contains(origin.Name());
  }
  // The reply is delivered. Returns the connection that goes on now, if any.
  std::optional<std::string> Remove(const ReplyAddress& place);
  // The link is down.
  void Forget(uint64_t caller);

 private:
  struct Link {
    absl::flat_hash_map<uint64_t, Reply> replies;  // by the request's id
    size_t bytes = 0;                              // of these
  };

  // Returns whether that was the connection's last hold.
  bool EndHold(const std::string& connection);

  absl::flat_hash_map<uint64_t, Link> links_;       // by caller; none is empty
  absl::flat_hash_map<std::string, size_t> holds_;  // by connection; none is 0
};

}  // namespace holdfast::engine
