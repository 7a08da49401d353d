// Replies of requests that have run, and wait for gates on any core (engine/route/finality.h).
//
// Loop thread of the client's core, under the partitions' core locks.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string>

#include "engine/client/client.h"
#include "engine/route/finality.h"
#include "partition/exec_result.h"

namespace holdfast::engine {

using AfterGates = absl::AnyInvocable<void(Client* client, const Passage& passage)>;

// Appends the reply to the client's queue of replies.
void AnswerMultiPartition(Client* client, const ExecResult& result, std::string bytes);
// Puts the reply into the place `slot`, which is reserved for it.
void AnswerMultiPartitionAt(Client* client, uint64_t slot, const ExecResult& result,
                            std::string bytes);
// Calls `then` when the reply may leave, or never will. The client's next request waits until then.
// `then` gets null if the client is gone.
void WhenFinal(Client* client, const ExecResult& result, AfterGates then);

}  // namespace holdfast::engine
