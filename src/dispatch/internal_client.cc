#include "dispatch/internal_client.h"

#include <utility>

#include "base/check.h"
#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {

InternalClient::InternalClient(Core* the_core)
    : Client(the_core, the_core->engine().NextClientId()) {
  authenticated = true;
  core->AddInternalClient(this);
}

InternalClient::~InternalClient() { core->RemoveClient(this); }

void InternalClient::Call(std::vector<std::string> args,
                          absl::AnyInvocable<void(const resp::Reply&)> done) {
  calls_.push_back({std::move(args), std::move(done)});
  Run();
}

void InternalClient::CallOn(uint32_t partition, const Command& command,
                            std::vector<std::string> args,
                            absl::AnyInvocable<void(const resp::Reply&)> done) {
  CHECK(command.data != nullptr && ArityFits(command, args.size()));
  calls_.push_back({std::move(args), std::move(done), &command, partition});
  Run();
}

Task<resp::Reply> InternalClient::Ask(std::vector<std::string> args) {
  return Await<resp::Reply>(*core, [&](auto give) { Call(std::move(args), std::move(give)); });
}

Task<resp::Reply> InternalClient::AskOn(uint32_t partition, const Command& command,
                                        std::vector<std::string> args) {
  return Await<resp::Reply>(
      *core, [&](auto give) { CallOn(partition, command, std::move(args), std::move(give)); });
}

void InternalClient::Run() {
  while (!is_held() && started_ < calls_.size()) {
    const PendingCall& call = calls_[started_];
    const std::vector<std::string_view> args(call.args.begin(), call.args.end());
    if (heeds_load && core->HoldsBack(this, args, /*has_held=*/true)) return;
    if (call.command != nullptr) {
      RunOn(this, *call.command, args, call.partition);
    } else if (Dispatch(this, args) == Dispatched::kTryLater) {
      return;
    }
    ++started_;
  }
  MarkDirty();
}

// A call may hold the object that owns this client, which then goes with it.
void InternalClient::Close(std::string_view) { (void)std::exchange(calls_, {}); }

void InternalClient::Flush() {
  while (const SharedBytes value = replies.TakeReady(&replies_)) {
    replies_.append(*value).append("\r\n");
  }
  while (!replies_.empty() && parser_.Next(replies_) == resp::ParseOutcome::kRequest) {
    replies_.erase(0, parser_.consumed());
    if (parser_.reply().type == resp::ReplyType::kPush) {
      on_push(parser_.reply());
      continue;
    }
    CHECK(started_ > 0);
    PendingCall call = std::move(calls_.front());
    calls_.pop_front();
    --started_;
    call.done(parser_.reply());
  }
  // There may be thousands of these clients, which wait for long behind a large reply.
  constexpr size_t kKeptBytes = size_t{16} << 10;
  if (replies_.empty() && replies_.capacity() > kKeptBytes) {
    std::string().swap(replies_);
    (void)std::exchange(parser_.reply(), {});
  }
  FlushWhenOpen();
}

}  // namespace holdfast::engine
