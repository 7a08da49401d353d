// The node itself as a client: runs commands the way a connection does, wherever their partition
// is led. Loop thread of its core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "engine/client/client.h"
#include "engine/task.h"
#include "resp/reply_parser.h"

namespace holdfast::engine {

class InternalClient final : public Client {
 public:
  explicit InternalClient(Core* the_core);
  ~InternalClient() override;

  // Runs the command; `done` gets its reply, later or at once. Calls are answered in their order.
  void Call(std::vector<std::string> args, absl::AnyInvocable<void(const resp::Reply&)> done);
  // The same with the command's data handler on this partition, whatever the command's route is; on
  // all together if the command needs them.
  void CallOn(uint32_t partition, const Command& command, std::vector<std::string> args,
              absl::AnyInvocable<void(const resp::Reply&)> done);
  // Call and CallOn, for a task.
  Task<resp::Reply> Ask(std::vector<std::string> args);
  Task<resp::Reply> AskOn(uint32_t partition, const Command& command,
                          std::vector<std::string> args);
  // Calls without an answer yet.
  size_t pending() const { return calls_.size(); }

  // It works for a client: its calls wait while the core is overloaded.
  bool heeds_load = false;
  // For one that has feeds. They rest while much is unread of what it has passed on.
  absl::AnyInvocable<void(const resp::Reply&)> on_push;
  absl::AnyInvocable<size_t() const> unread_bytes;

  // ---- Client
  void Flush() override;
  // Forgets the calls that have no answer yet. REQUIRES: the core ends.
  void Close(std::string_view) override;
  void Resume() override { Run(); }
  size_t input_bytes() const override { return 0; }
  size_t output_bytes() const override {
    return replies.bytes() + replies_.size() + (unread_bytes ? unread_bytes() : 0);
  }

 private:
  struct PendingCall {
    std::vector<std::string> args;
    absl::AnyInvocable<void(const resp::Reply&)> done;
    // Set by CallOn.
    const Command* command = nullptr;
    uint32_t partition = 0;
  };
  // Hands calls to the dispatcher until one has to wait.
  void Run();

  std::deque<PendingCall> calls_;
  size_t started_ = 0;  // how many of calls_ the dispatcher has taken
  std::string replies_;
  resp::ReplyParser parser_{resp::ReplyLimits::OfOwn()};
};

}  // namespace holdfast::engine
