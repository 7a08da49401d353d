// Requests that run on several partitions. Loop thread of the client's core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/session_context.h"
#include "dispatch/way.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/route/destination.h"
#include "partition/partition.h"

namespace holdfast::engine {

// Runs a command that concerns the whole keyspace, and merges the replies as command.merge says.
// A read sees one moment (moment_rounds.h), unless it goes by a cursor.
void RunOnEachPartition(Client* client, const Command& command, Args args);

// Answers a read such as MGET from this node's copies of its partitions, at one moment and however
// old they are. False, and nothing is answered, if a leader is needed. REQUIRES: the command's
// route is kMultiPartition.
[[nodiscard]] bool ReadFromCopies(Client* client, const Command& command, Args args);

// Runs the command on each partition by itself; a read sees one moment. `then` gets their replies,
// or one error, unless the client is gone. The client's next request waits until it has returned.
using OnParts =
    absl::AnyInvocable<void(Client* client, Args args, std::vector<std::string> replies)>;
void AskEachPartition(Client* client, const Command& command, Args args, OnParts then);
// The same with one reply, of all partitions that the command needs together. A search that finds
// several leaders gets none.
void AskTogether(Client* client, const Command& command, Args args, OnParts then);

// ---- Parts of Dispatch that other files of this folder use, and a Command::send.

// Runs a session command and replies. `in_transaction`, `behind`: see SessionContext.
void RunSession(Client* client, const Command& command, Args args, bool in_transaction = false,
                const TransactionGate* behind = nullptr);
// Ends the reply begun with client->replies.Begin, minding CLIENT REPLY.
void FinishReply(Client* client);
void FinishReply(Client* client, Partition* partition, const ExecResult& result);
// Remembers whether CLIENT REPLY mutes this slot: the mode may change before the reply arrives.
void NoteReserved(Client* client, uint64_t slot);
// Reserves the place of a reply that comes later, minding CLIENT REPLY.
uint64_t ReserveReply(Client* client);
// Whether the user's rules let the request run. A refusal isn't logged.
bool IsAllowed(const Client& client, const Request& request);
// Counts a request that runs, or is queued.
void NoteTaken(Client* client, const Command& command, Args args);
// Puts the next request off until the connection's earlier ones have run, or are settled.
Dispatched AwaitEarlierRequests(Client* client);
// Takes a request whose command is known: all of Dispatch but finding that.
Dispatched DispatchTo(Client* client, const Command& command, Args args);
// The same for ONCE, with the command that stands behind it.
Dispatched DispatchOnce(Client* client, const Command& once, Args args);
// Finds the row of a request; rejects the request and returns nullptr when there is none.
const Command* Resolve(Client* client, Args args);
// CLIENT REPLY SKIP covers exactly one request, CLIENT CACHING one or a transaction. `command`
// null: there was none.
void AfterRequest(Client* client, const Command* command);
// Replies an error that refuses a request before it runs. Inside MULTI it spoils the transaction.
// `command` may be null.
void Reject(Client* client, const Command* command, std::string_view error);
// The same for a request that may be EXEC: as in Redis, an EXEC that can't run ends its
// transaction.
void Refuse(Client* client, const Command& command, std::string_view error);
// The reply to an EXEC that is refused as a whole.
std::string ErrorOfExec(std::string_view why);
// Whether the client's own node answers the request from a history; see Command::reads_past.
bool ReadsPast(const Client& client, const Command& command, Args args);
// Runs a command that the dispatcher has let through, on the way that ChooseWay names. `failed`:
// see there.
void RunCommand(Client* client, const Command& command, Args args, const Destination& where,
                std::optional<Way> failed = {});
// The same with the command's data handler on this partition, whatever the command's route is; on
// all together if the command needs them.
void RunOn(Client* client, const Command& command, Args args, uint32_t partition);
// Runs the command atomically on these partitions. The client's next request waits until it has.
// `when_apart`: takes over a search that finds several leaders.
void RunMultiPartitionCommand(Client* client, const Command& command, Args args,
                              std::vector<uint32_t> partitions,
                              void (*when_apart)(Client*, const Command&, Args) = nullptr);

}  // namespace holdfast::engine
