// A session command whose reply comes after its handler returned: from other cores, a timer or the
// disk. It counts for statistics and slow log when it is over, as a whole.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "dispatch/session_context.h"
#include "engine/engine.h"
#include "request/owned_args.h"
#include "resp/writer.h"

namespace holdfast::commands {

// Made on the client's core, which may hand it around; Finish only there.
class Deferred {
 public:
  // Reserves the reply's place. The client takes no further request until Finish.
  static std::shared_ptr<Deferred> Make(engine::SessionContext& ctx);

  // Makes one, and runs `work` with it: on the client's core, or on core 0. Session commands of a
  // transaction all begin at once; those that come here, such as changes of options and users, run
  // one after the other.
  using Work = std::function<void(engine::Core& here, const std::shared_ptr<Deferred>& deferred)>;
  static void InTurnAtHome(engine::SessionContext& ctx, Work work);
  static void InTurn(engine::SessionContext& ctx, Work work);

  engine::Core& home() const { return *home_; }
  const engine::OwnedArgs& args() const { return args_; }
  uint64_t client_id() const { return address_.client; }
  uint64_t slot() const { return address_.slot; }
  // The client as of now; nullptr when it is gone.
  engine::Client* client() const { return home_->FindClient(address_.client); }

  // Replies what `write` writes. Once.
  void Finish(const std::function<void(resp::Writer&)>& write);
  void FinishOk() {
    Finish([](resp::Writer& reply) { reply.Ok(); });
  }
  void FinishError(std::string_view error) {
    Finish([error](resp::Writer& reply) { reply.Error(error); });
  }

 private:
  using Line = std::deque<std::pair<std::shared_ptr<Deferred>, Work>>;

  explicit Deferred(engine::SessionContext& ctx);
  static void BeginNext(std::shared_ptr<Line> line);

  engine::Core* const home_;
  const engine::Command* const command_;
  const engine::OwnedArgs args_;
  const engine::ReplyAddress address_;
  const int protocol_;
  const uint32_t db_;
  const std::string client_address_;
  const std::string client_name_;
  const std::string user_;
  const int64_t begin_ns_;
  std::shared_ptr<Line> behind_;  // while it has its turn
};

// Runs `work` on every core; then `answer` writes the reply from the results (one a core, in the
// cores' order) on the client's core.
template <typename T>
void GatherReply(engine::SessionContext& ctx, std::function<T(engine::Core&)> work,
                 std::function<void(std::vector<T>&, resp::Writer&)> answer) {
  std::shared_ptr<Deferred> deferred = Deferred::Make(ctx);
  engine::Core& home = deferred->home();
  home.engine().Gather<T>(
      home, std::move(work),
      [deferred = std::move(deferred), answer = std::move(answer)](std::vector<T> results) {
        deferred->Finish([&results, &answer](resp::Writer& reply) { answer(results, reply); });
      });
}

// Runs `work` on every core and replies OK.
void OnAllCores(engine::SessionContext& ctx, std::function<void(engine::Core&)> work);

// Runs `work` on every core, then `done` on `home`.
void OnAllCores(engine::Core& home, std::function<void(engine::Core&)> work,
                std::function<void()> done);

}  // namespace holdfast::commands
