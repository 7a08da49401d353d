// The gate waiters that a partition itself makes. Loop thread of its core only.
#pragma once

#include <absl/functional/any_invocable.h>

#include <string>
#include <utility>
#include <vector>

#include "partition/partition.h"
#include "partition/reply/gate.h"
#include "request/peer_request.h"
#include "request/retry_state.h"

namespace holdfast::engine {

// A reply that is delivered by its address: its client may be on another core.
class RemoteReply final : public GateWaiter {
 public:
  RemoteReply(PartitionHost* host, const ReplyAddress& address, std::string bytes, bool is_write)
      : host_(host), address_(address), bytes_(std::move(bytes)), is_write_(is_write) {}

  void OnGateOpen() override { host_->Deliver(address_, std::move(bytes_)); }
  void OnGateLost(bool proposed) override {
    host_->Deliver(address_, "-" + std::string(LostReply(is_write_, proposed)) + "\r\n");
  }

 private:
  PartitionHost* host_;
  ReplyAddress address_;
  std::string bytes_;
  bool is_write_;
};

// The reply to a request that a router has sent.
class ReplyWaiter final : public GateWaiter {
 public:
  using Done = absl::AnyInvocable<void(PeerReply)>;

  ReplyWaiter(PeerReply&& reply, bool is_write, const RetryState::Kind& kind, Done done)
      : reply_(std::move(reply)), is_write_(is_write), kind_(kind), done_(std::move(done)) {}

  void OnGateOpen() override { done_(std::move(reply_)); }
  void OnGateLost(bool proposed) override { done_(LostAnswer(kind_, is_write_, proposed)); }

 private:
  PeerReply reply_;
  bool is_write_;
  RetryState::Kind kind_;
  Done done_;
};

// The tasks of ExecContext::WhenCommitted.
class CommittedTasks final : public GateWaiter {
 public:
  explicit CommittedTasks(std::vector<absl::AnyInvocable<void()>> tasks)
      : tasks_(std::move(tasks)) {}

  void OnGateOpen() override {
    for (auto& task : tasks_) task();
  }
  void OnGateLost(bool) override {}

 private:
  std::vector<absl::AnyInvocable<void()>> tasks_;
};

}  // namespace holdfast::engine
