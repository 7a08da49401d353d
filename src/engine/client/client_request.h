// What travels with a client's request: settings, rights, name. Loop thread of the client's core.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/route/operation.h"
#include "request/caller.h"
#include "request/peer_request.h"

namespace holdfast::engine {

// As much of a client's name as others are shown, and as travels with requests: Redis takes names
// of any length, and who reads a list of clients shouldn't have to.
constexpr std::string_view ShownName(std::string_view name) { return name.substr(0, 1024); }

// For a request that runs on this core. Valid as long as the client stays as it is.
Caller CallerOf(const Client& client);
// The description of an operation of this client, still without its commands.
Operation::Description Describe(const Client& client, uint32_t partition, PeerRequestType type);
// The same for one command, whose reply goes to the client's place `slot`.
Operation::Description Describe(const Client& client, uint32_t partition, PeerCommand&& command,
                                uint64_t slot);
// The same for a command that has run before, still without its slot.
Operation::Description DescribeAgain(const Client& client, PeerCommand&& command,
                                     KeptRequests::Setting setting,
                                     const std::optional<Once>& once);
// Whether the request's reply needs a place although it is muted, since the request is kept.
inline bool IsKeptMuted(const Client& client, const ExecResult& result) {
  return client.reply_mode != ReplyMode::kOn && result.has_points();
}
// Keeps a request that has just run (engine/client/kept_requests.h). `bytes`: what `describe`
// holds. `slot`: that of its reply; 0: it is the client's last. REQUIRES: ExecResult::has_points.
void KeepRequest(Client* client, KeptRequests::Describer describe, size_t bytes, uint64_t slot = 0);
// The same for a command with Core::large_argument, which isn't copied.
void KeepLargeCommand(Client* client, const Request& request, KeptRequests::Setting setting);
// The same for any command.
[[gnu::always_inline]] inline void KeepCommand(Client* client, const Request& request,
                                               uint32_t partition, bool is_multi_partition) {
  const KeptRequests::Setting setting{partition, is_multi_partition};
  if (client->core->large_argument.buffer != nullptr)
    return KeepLargeCommand(client, request, setting);
  client->replies.kept().Keep(client->replies.last_place(), request, setting, client->once);
}
// An operation on the client's core, not yet started.
std::shared_ptr<Operation> NewOperation(const Client& client, Operation::Description&& description);
// Holds the client until the operation, which has started, is answered.
void HoldFor(Client* client, Operation* operation);
// The same, unless the client's next requests may queue behind the operation. Returns true if they
// may, so that the operation needs a place for its reply.
bool GoOnOrHold(Client* client, Operation* operation);
// See Operation::Description, for both. `command`: null for a transaction.
bool IsPipelined(const Client& client);
bool IsLoose(const Client& client, const Command* command);
// See Operation::Description::after; for the request that is being run.
std::vector<uint32_t> PartitionsToCover(const Client& client);
// Notes a local transaction that has just run for the client, under the core locks.
void NoteLocalTxn(Client* client, const ExecResult& result);
// See Forwarding::NoteRun.
void NoteRunHere(Client* client, uint32_t partition, bool writes);
// Who alone gets the answer to a request with ONCE; empty while members don't count that.
std::string_view UserOfOnce(const Client& client);

}  // namespace holdfast::engine
