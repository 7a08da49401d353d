// CLUSTER READY: whether requests through this node are answered, for health checks. Allowed before
// AUTH, as it tells nothing else and a health check has no password.
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "admin/deferred.h"
#include "admin/server_handlers.h"
#include "dispatch/internal_client.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

using engine::Core;
using engine::SessionContext;

// Health checks of others commonly wait for a second or more.
constexpr uint64_t kReadyWaitMs = 900;

// Asks the leaders of all partitions at once. A leader answers when a majority has confirmed that
// it leads. Client's core only.
class ReadyQuestion final : public std::enable_shared_from_this<ReadyQuestion> {
 public:
  explicit ReadyQuestion(std::shared_ptr<Deferred> deferred)
      : deferred_(std::move(deferred)),
        home_(deferred_->home()),
        asker_(std::make_unique<engine::InternalClient>(&home_)) {}

  void Ask() {
    missing_ = home_.engine().map().partitions().size();
    home_.RunAfter(kReadyWaitMs, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) {
        self->Answer("CLUSTERDOWN " + std::to_string(self->missing_) +
                     " partitions have a leader that doesn't answer");
      }
    });
    for (const uint32_t p : home_.engine().map().partition_ids()) {
      // Looks at no key, so that it waits for no write, which a full disk may hold up.
      asker_->Call({"cluster", "wait", std::to_string(p), "0", "1"},
                   [self = shared_from_this()](const resp::Reply& reply) { self->Take(reply); });
    }
  }

 private:
  void Take(const resp::Reply& reply) {
    // A leader that is busy with a script is there, too.
    const bool there =
        !reply.is_error() || reply.string.starts_with("BUSY") || reply.string == engine::kReshaped;
    if (!there && fault_.empty()) fault_ = reply.string;
    if (--missing_ > 0) return;
    // Later: the client that has brought the reply goes away with this object.
    home_.RunAfter(0, [self = shared_from_this()] { self->Answer(self->fault_); });
  }

  // Once; an empty `fault` is good news.
  void Answer(const std::string& fault) {
    if (deferred_ == nullptr) return;
    if (fault.empty()) {
      deferred_->FinishOk();
    } else {
      deferred_->FinishError(fault);
    }
    deferred_ = nullptr;
  }

  std::shared_ptr<Deferred> deferred_;  // null once it is answered
  Core& home_;
  const std::unique_ptr<engine::InternalClient> asker_;
  size_t missing_ = 0;  // partitions without an answer
  std::string fault_;   // the first error
};

}  // namespace

void ClusterReady(SessionContext& ctx) {
  const engine::Engine& engine = ctx.core.engine();
  for (const uint32_t p : engine.map().partition_ids()) {
    if (engine.LeaderOf(p) != raft::kNoNode) continue;
    return ctx.Error("CLUSTERDOWN partition " + std::to_string(engine.map().Get(p).number) +
                     " has no known leader");
  }
  if (!engine.in_cluster()) return ctx.reply.Ok();  // it leads them all
  std::make_shared<ReadyQuestion>(Deferred::Make(ctx))->Ask();
}

}  // namespace holdfast::commands
