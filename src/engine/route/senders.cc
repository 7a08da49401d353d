#include "engine/route/senders.h"

#include "request/retry_state.h"

namespace holdfast::engine {

void Sender::NoteLosses(uint64_t count) {
  uint64_t known = losses.load();
  while (known < count && !losses.compare_exchange_weak(known, count)) {
  }
}

bool IsLate(const PeerRequest& request) {
  return request.sender != nullptr && request.losses < request.sender->losses.load() &&
         RetryState::Kind::Of(request).writes;
}

std::shared_ptr<Sender> Senders::Find(const PeerCore& core, uint64_t new_id,
                                      absl::FunctionRef<void(uint64_t id)> forget) {
  // A process that doesn't name itself can't be told from its successor, which counts anew.
  if (core.run == 0) return std::make_shared<Sender>(new_id, core);
  const std::lock_guard lock(mutex_);
  if (const auto known = senders_.find(core); known != senders_.end()) return known->second;
  std::erase_if(senders_, [&](const auto& one) {
    const auto& [name, sender] = one;
    if (name.node != core.node || name.run == core.run || sender.use_count() > 1) return false;
    forget(sender->id);
    return true;
  });
  const auto sender = std::make_shared<Sender>(new_id, core);
  senders_.emplace(core, sender);
  return sender;
}

}  // namespace holdfast::engine
