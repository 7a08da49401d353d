// Runs requests of other cores and nodes on their partition. Loop thread of the partition's core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <string>
#include <vector>

#include "partition/partition.h"
#include "request/peer_request.h"

namespace holdfast::engine {

// Learns of a reply when the request has run: before the reply waits for its gate, and before the
// connection's next request runs.
class ReplyObserver {
 public:
  // `may_run_again`: the request has left no receipt, so that its repetition would run.
  virtual void OnReplyMade(const Origin& origin, size_t bytes, bool may_run_again) = 0;

 protected:
  ~ReplyObserver() = default;
};

// Runs a request on its partition. `done` gets the outcome, on this core, when its gate is open or
// lost, which may be at once. If the request blocks, `done` is never called: the reply is delivered
// to `origin.place`, or the request goes back by PartitionHost::Requeue. `observer` may be null.
// REQUIRES: the partition is ready.
void RunRequest(Partition* partition, const PeerRequest& request, const Origin& origin,
                ReplyObserver* observer, absl::AnyInvocable<void(PeerReply)> done);

// The outcome of a request, as it travels to the core of its client.
PeerReply OutcomeOf(const ExecResult& result, std::vector<std::string> replies);

}  // namespace holdfast::engine
