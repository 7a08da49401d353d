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
  RemoteReply(Partition* partition, const ReplyAddress& address, std::string bytes, bool is_write,
              OwnedArgs args)
      : partition_(partition),
        address_(address),
        bytes_(std::move(bytes)),
        args_(std::move(args)),
        is_write_(is_write) {}

  void OnGateOpen() override { partition_->host()->Deliver(address_, std::move(bytes_)); }
  void OnGateUndone() override {
    BlockedRequest request;
    request.address = address_;
    request.args = std::move(args_);
    partition_->host()->Requeue(std::move(request));
  }
  void OnGateLost(bool proposed) override {
    const std::string error(LostReply(is_write_, proposed));
    partition_->host()->Deliver(address_, "-" + error + "\r\n");
  }
  bool IsOfWrite() const override { return is_write_; }
  bool NeedsOwner() const override { return false; }

 private:
  Partition* partition_;
  ReplyAddress address_;
  std::string bytes_;
  OwnedArgs args_;  // of a request that was blocked
  bool is_write_;
};

// The reply to a request that a router has sent.
class ReplyWaiter final : public GateWaiter {
 public:
  using Done = absl::AnyInvocable<void(PeerReply)>;

  ReplyWaiter(PeerReply&& reply, bool is_write, const RetryState::Kind& kind, Done done)
      : reply_(std::move(reply)), is_write_(is_write), kind_(kind), done_(std::move(done)) {}

  void OnGateOpen() override { done_(std::move(reply_)); }
  void OnGateUndone() override { done_(PeerReply::Back(PeerOutcome::kUndone)); }
  void OnGateLost(bool proposed) override { done_(LostAnswer(kind_, is_write_, proposed)); }
  bool IsOfWrite() const override { return is_write_; }

 private:
  PeerReply reply_;
  bool is_write_;
  RetryState::Kind kind_;
  Done done_;
};

// The messages of ExecContext::PublishWhenCommitted.
class CommittedMessages final : public GateWaiter {
 public:
  CommittedMessages(PartitionHost* host, std::vector<transport::Envelope> messages)
      : host_(host), messages_(std::move(messages)) {}

  void OnGateOpen() override {
    for (transport::Envelope& one : messages_) host_->Publish(std::move(one), /*age_ms=*/0);
  }
  void OnGateLost(bool) override {}

 private:
  PartitionHost* host_;
  std::vector<transport::Envelope> messages_;
};

// Tasks that run only if the gate opens.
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
