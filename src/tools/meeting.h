// A meeting brings the drafts (offline/draft.h) of stopped nodes into one process. The same tool
// runs at each node. The first node of the list is the *chair*: it listens at its cluster port, and
// does the work. The others dial it, prove themselves as nodes do (transport/hello.h), serve their
// drafts, and print what it says. Blocks: tools only.
#pragma once

#include <absl/functional/function_ref.h>

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "config/config.h"
#include "offline/draft.h"
#include "transport/hello.h"

namespace holdfast::server {

// The position of this node among the cluster addresses that `flag` names. Also finds what else
// would keep the node from the meeting, before it begins any long work.
Result<size_t> PlaceInMeeting(const engine::Config& config, std::string_view flag,
                              const std::vector<std::string>& addresses);

// How a tool proves itself to nodes. `tls` gets the certificates, and must outlive the result.
Result<transport::Credentials> CredentialsOfTool(const engine::Config& config, net::TlsSlot* tls);

// Prints at every node.
using SayToAll = absl::FunctionRef<Status(const std::string& text)>;
Status SayHere(const std::string& text);

// The drafts are in the order of the addresses.
using Agenda = absl::FunctionRef<Status(offline::Drafts drafts, SayToAll say)>;

// Waits for all nodes, and returns the agenda's result at each. `terms`: what they have to agree
// on, in the operator's words. REQUIRES: PlaceInMeeting is OK.
Status Meet(const engine::Config& config, const std::vector<std::string>& addresses,
            const std::string& terms, offline::Draft* own, Agenda agenda);

}  // namespace holdfast::server
