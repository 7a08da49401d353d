// From a parsed request to the place where it runs: the checks that come before every command,
// MULTI queueing, and the way to the partition of its keys, here or on another core.
//
// Loop thread of the client's core only.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "dispatch/look_ahead.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "request/command.h"

namespace holdfast::engine {

enum class Dispatched : uint8_t {
  kDone,     // taken: its reply is in the client's queue, or will be
  kTryLater  // not taken (CLIENT PAUSE, overload): to be sent again after Client::Resume
};

// Takes one request. `args` is not empty.
Dispatched Dispatch(Client* client, Args args);

// ---- Simple requests, as most are: a command on one key, for which Dispatch has no step of its
// own. Their partition is known from the key's hash.
bool MayBeSimple(const Command& command);
// REQUIRES: MayBeSimple.
inline bool IsSimple(const Command& command, Args args) {
  return ArityFits(command, args.size()) && HasOneKeyFirst(command, args);
}
struct Taken {
  uint32_t requests = 0;
  size_t bytes = 0;  // of the input
};
// Simple requests that are taken together end when their replies have so many bytes.
inline constexpr size_t kMostRunReplyBytes = size_t{16} << 10;
// Decides how the simple requests at the front of `ahead` go on, with which `input` begins.
//
//     nullopt      they are for DispatchSimple
//     kTryLater    they wait for a copy (copy_reads.h), or for earlier requests
//     kDone        `ahead` is empty, and the input is to be read anew when the client isn't held;
//                  from Client::answered_bytes on, if it has got a bundle (bundles.h)
std::optional<Dispatched> PrepareSimple(Client* client, LookAhead* ahead, std::string_view input,
                                        const resp::ParserLimits& limits);
// Takes simple requests from the front of `ahead`, up to `most`, with the same effects as Dispatch
// for each. What concerns the client and its core is asked once for all. If it takes none, the
// first one is for Dispatch. It returns early enough for the caller's limits on time and replies.
// REQUIRES: the first one is simple.
Taken DispatchSimple(Client* client, LookAhead* ahead, uint32_t most);

// Runs what MULTI queued as one transaction: all that EXEC does after its checks. Clears the
// client's transaction state.
void RunTransaction(Client* client);
// Whether commands of a transaction run on the client's core, while its reply is put together.
bool HasSessionCommands(const std::vector<QueuedCommand>& queued);
// Ends MULTI and forgets what was queued (not WATCH).
void ResetTransaction(Client* client);
// WATCH for the keys args[1…]; replies.
void WatchKeys(Client* client, Args args);
// Forgets all watched keys.
void UnwatchAll(Client* client);

// Sends the command to every client in MONITOR; `who`: the client's address, or "lua" for a script.
void FeedMonitors(Core* core, uint32_t db, std::string_view who, const Command& command, Args args);
// Whether MONITOR shows the command before those that it calls: EVAL and its kin.
bool ShowsItselfEarly(const Command& command);

}  // namespace holdfast::engine
