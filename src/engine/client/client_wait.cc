#include "engine/client/client_wait.h"

#include <utility>

#include "engine/client/client.h"
#include "engine/core.h"

namespace holdfast::engine {
namespace {

// Null: the request has run, and its reply is on its way.
std::shared_ptr<Operation> FindBlocking(const Client& client) {
  Core& core = *client.core;
  return core.forwarding().FindBlocking({core.number(), client.id, client.key_wait.slot});
}

}  // namespace

void KeyWait::Unblock(WaitEnd why, Found done) {
  const bool with_error = why != WaitEnd::kTimeout;
  const std::shared_ptr<Operation> operation = FindBlocking(*client_);
  operation != nullptr ? operation->Unblock(with_error, std::move(done)) : done(false);
}

void KeyWait::Cancel() {
  if (const std::shared_ptr<Operation> operation = FindBlocking(*client_)) operation->Cancel();
}

}  // namespace holdfast::engine
