// Replies to requests over several partitions leave when what they stand on is in force
// (txn/resolver.h): they wait for gates on the partitions' cores.
//
// For MultiPartitionRequest::answer, while the partitions are in this thread's hands.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "engine/client/client.h"
#include "partition/txn/local_txn.h"

namespace holdfast::engine {

class CoreState;

using AfterGates = absl::AnyInvocable<void(Client* client, std::string_view error)>;

// Puts the reply behind those that the client has.
void AnswerMultiPartition(Client* client, const LocalTxnResult& result, std::string bytes);
// The same in a place that is reserved for it.
void AnswerMultiPartitionAt(Client* client, uint64_t slot, const LocalTxnResult& result,
                            std::string bytes);
// Calls `then` when a reply might leave, with an empty error, or with the one that takes the
// reply's place. Until then the client's next request isn't taken.
void WhenFinal(Client* client, const LocalTxnResult& result, AfterGates then);
// The same from the thread of core `here`, which has the partitions in its hands, for a client of
// another one. Leaves it to the caller that the client takes no request meanwhile.
void WhenFinalAt(CoreState* here, Core* home, uint64_t client, const LocalTxnResult& result,
                 AfterGates then);

}  // namespace holdfast::engine
