// Transactions over several partitions at a simulated node, as dispatch/multi_partition.cc and
// engine/core.cc do it.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/hash.h"
#include "commands.h"
#include "distributed.h"
#include "node.h"
#include "partition/txn/local_txn.h"
#include "request/errors.h"

namespace holdfast::sim {
namespace {

// A reply that waits for gates of several partitions.
struct Waiting {
  engine::ReplyAddress address;
  std::string reply;
  bool is_write = false;
  size_t missing = 0;
};

class MultiPartitionGate final : public engine::GateWaiter {
 public:
  MultiPartitionGate(engine::PartitionHost* host, std::shared_ptr<Waiting> waiting)
      : host_(host), waiting_(std::move(waiting)) {}
  void OnGateOpen() override { Count(); }
  void OnGateLost(bool proposed) override {
    waiting_->reply = "-" + std::string(engine::LostReply(waiting_->is_write, proposed)) + "\r\n";
    Count();
  }

 private:
  void Count() {
    if (--waiting_->missing == 0) host_->Deliver(waiting_->address, std::move(waiting_->reply));
  }

  engine::PartitionHost* const host_;
  const std::shared_ptr<Waiting> waiting_;
};

void AnswerAll(engine::PartitionHost* host, const engine::ReplyAddress& address,
               const engine::ExecResult& result, const std::vector<std::string>& replies) {
  auto waiting = std::make_shared<Waiting>();
  waiting->address = address;
  waiting->reply = JoinReplies(result, replies);
  waiting->is_write = result.is_write;
  std::vector<engine::PartitionGate> waits = result.ClosedGates();
  // Final in one partition is final in all.
  if (result.is_write && waits.size() > 1) waits.resize(1);
  if (waits.empty()) return host->Deliver(address, std::move(waiting->reply));
  waiting->missing = waits.size();
  for (const engine::PartitionGate& wait : waits) {
    wait.partition->WaitAt(wait.gate, std::make_unique<MultiPartitionGate>(host, waiting));
  }
}

}  // namespace

Status Node::RestoreTerms(uint32_t partition, storage::Store* store, raft::LogPosition applied) {
  if (board_ == nullptr) return Status::Ok();
  const Result<std::string> terms = data::ReadTerms(store);
  RETURN_IF_ERROR(terms.status());
  const bool forgets = mutant_ == Mutant::kTermsForgotten;
  return board_->Restore(partition, forgets ? "" : terms.value(), applied.index, applied.term);
}

void Node::WaitsForOthers(engine::Partition* partition) {
  if (std::find(resolving_.begin(), resolving_.end(), partition) == resolving_.end()) {
    resolving_.push_back(partition);
  }
}

void Node::ResolveMore() {
  if (mutant_ == Mutant::kPartsCountEarly && board_ != nullptr) {
    for (const Slot& slot : slots_) {
      board_->NoteCommit(slot.partition->id(), slot.partition->replica()->last_index());
      tells_waiting_ = true;
    }
  }
  if (!std::exchange(tells_waiting_, false)) return;
  for (engine::Partition* const partition : std::exchange(resolving_, {})) {
    partition->apply_queue().Resolve();
  }
}

bool Node::ColocateLeaders(bool) {
  if (options_.has_moves) return true;  // plans do that
  const raft::NodeId first = group(map().first().id).leader();
  if (first == raft::kNoNode || first == options_.id) return true;
  for (const Slot& slot : slots_) {
    // Refused when it doesn't lead, or does this already.
    if (slot.partition->ready()) (void)slot.partition->replica()->Transfer(first);
  }
  return true;
}

void Node::SendTxnMessage(uint32_t partition, engine::TxnMessage message,
                          absl::AnyInvocable<void(engine::PeerReply)> done) {
  distributed_->Send(partition, std::move(message), std::move(done));
}

void Node::ServeMultiPartition(uint32_t db, const std::vector<std::vector<std::string>>& commands,
                               const engine::ReplyAddress& address) {
  std::vector<std::vector<std::string_view>> views;
  std::vector<engine::Request> requests;
  std::vector<engine::Partition*> involved;
  for (const auto& command : commands) views.emplace_back(command.begin(), command.end());
  for (const auto& view : views) {
    requests.push_back({RowOf(view), view, db});
    for (const engine::SlotMap::Row& row : map().partitions()) {
      engine::Partition* const partition = slots_[row.id].partition.get();
      const bool known = std::find(involved.begin(), involved.end(), partition) != involved.end();
      const bool is_needed =
          requests.back().command->needs_every_partition || partition->Owns(KeySlot(view[1]));
      if (!known && is_needed) involved.push_back(partition);
    }
  }
  const bool is_local = std::ranges::all_of(involved, &engine::Partition::ready);
  if (distributed_ != nullptr && distributed_->Run(db, commands, {}, address, /*must=*/!is_local)) {
    return;
  }
  for (engine::Partition* const partition : involved) {
    const engine::Admission admission = partition->Admit({address, {}}, requests, false);
    if (admission.runs() && partition->ready()) continue;
    return Deliver(address, "-" + std::string(engine::kTryAgain) + "\r\n");
  }
  engine::Caller caller;
  caller.in_transaction = true;
  std::vector<std::string> replies;
  engine::Partition* const home = involved.front();
  const engine::ExecResult result = home->ExecuteTransaction(
      requests, caller, {}, &replies, std::make_shared<engine::LocalTxn>(involved, home));
  if (!result.suspended) return AnswerAll(this, address, result, replies);
  home->runs().WhenOver([this, address](const engine::ExecResult& late,
                                        const std::vector<std::string>& late_replies) {
    AnswerAll(this, address, late, late_replies);
  });
}

}  // namespace holdfast::sim
