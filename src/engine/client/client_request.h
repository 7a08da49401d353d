// What travels with a client's request: settings, rights, name. Loop thread of the client's core.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "engine/client/client.h"
#include "engine/route/router.h"
#include "request/caller.h"
#include "request/peer_request.h"

namespace holdfast::engine {

// As much of a client's name as others are shown, and as travels with requests: Redis takes names
// of any length, and who reads a list of clients shouldn't have to.
constexpr std::string_view ShownName(std::string_view name) { return name.substr(0, 1024); }

// For a request that runs on this core. Valid as long as the client stays as it is.
Caller CallerOf(const Client& client);
// A request of this client on its way to a partition elsewhere, still without its contents.
std::unique_ptr<Routed> MakeRouted(const Client& client, uint32_t partition, PeerRequestType type);
// The client's request may write in the partition now, without the router. That has to know, if it
// is to repeat an earlier one (RouterHost::LastWrite).
void NoteWriteHere(Client* client, uint32_t partition);
// Who alone gets the answer to a request with ONCE; empty while members don't count that.
std::string_view UserOfOnce(const Client& client);
// Whether, and for how long, the request may be sent again although it may have been done.
void AllowRepeating(const Command& command, Args args, Routed* routed);

}  // namespace holdfast::engine
