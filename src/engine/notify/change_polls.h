// No log tells a node of the changes in a partition that it has no copy of. While its clients cache
// keys, it asks the leader for their names instead (engine/notify/changed_keys.h): at each
// heartbeat, and when a reply has to wait for that. Without an answer, everything counts as
// changed.
//
// Loop thread of the partitions' core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <vector>

#include "request/peer_request.h"

namespace holdfast::engine {

class Core;

class ChangePolls {
 public:
  explicit ChangePolls(Core* core) : core_(core) {}

  // As ReadRounds::CatchUp.
  void CatchUp(uint32_t partition, absl::AnyInvocable<void()> then);
  void Tick(int64_t now_ms);

 private:
  using Waiters = std::vector<absl::AnyInvocable<void()>>;
  struct Poll {
    uint64_t index = 0;  // caches have heard of all up to this entry
    int64_t asked_ms = 0;
    bool is_asked = false;
    bool is_late = false;
    Waiters waiting;  // for the question that is under way
    Waiters next;     // for the one behind it
  };

  void Ask(uint32_t partition);
  void TakeAnswer(uint32_t partition, PeerReply reply);

  Core* const core_;
  std::map<uint32_t, Poll> polls_;  // by partition
};

}  // namespace holdfast::engine
