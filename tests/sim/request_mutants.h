// What mutants do to requests. The server's code has no switch for them, so they change what goes
// into it, or what comes out.
#pragma once

#include <string>
#include <string_view>

#include "engine/route/forwarding.h"
#include "mutants.h"

namespace holdfast::sim {

// An item on a link.
std::string DistortItem(Mutant mutant, transport::ItemKind kind, std::string_view bytes);
// An operation that has just started.
void DistortOperation(Mutant mutant, engine::Operation* operation);
// The gate of a request that has run at once.
engine::Gate DistortGate(Mutant mutant, const engine::ExecResult& result);
// Forwarding::SendTxnMessage.
void SendDistorted(Mutant mutant, engine::Forwarding* forwarding, uint32_t partition,
                   engine::TxnMessage message, engine::Forwarding::Done done);

}  // namespace holdfast::sim
