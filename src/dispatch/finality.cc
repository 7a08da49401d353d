#include "dispatch/finality.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// Waits for gates of several partitions, on their cores, and then tells the client's core.
struct Gates {
  Core* home = nullptr;
  uint64_t client = 0;
  bool is_write = false;
  size_t missing = 0;  // on the home core only, as all below
  std::string_view error = {};
  AfterGates then;

  void Opened(std::string_view lost) {
    if (!lost.empty()) error = lost;
    if (--missing > 0) return;
    if (Client* const owner = home->FindClient(client)) then(owner, error);
  }
};

class MultiPartitionGate final : public GateWaiter {
 public:
  MultiPartitionGate(CoreState* core, std::shared_ptr<Gates> gates)
      : core_(core), gates_(std::move(gates)) {}

  void OnGateOpen() override { Tell({}); }
  void OnGateLost(bool proposed) override { Tell(LostReply(gates_->is_write, proposed)); }

 private:
  void Tell(std::string_view error) {
    const uint32_t home = gates_->home->number();
    core_->Post(home, [gates = std::move(gates_), error] { gates->Opened(error); });
  }

  CoreState* const core_;  // of the partition
  std::shared_ptr<Gates> gates_;
};

void WaitForGates(Core* home, uint64_t client, const std::vector<PartitionGate>& waits,
                  bool is_write, AfterGates then) {
  auto gates = std::make_shared<Gates>();
  gates->home = home;
  gates->client = client;
  gates->is_write = is_write;
  gates->missing = waits.size();
  gates->then = std::move(then);
  for (const PartitionGate& wait : waits) {
    wait.partition->WaitAt(
        wait.gate, std::make_unique<MultiPartitionGate>(wait.partition->host()->core(), gates));
  }
}

// A transaction that writes is final everywhere when it is in one partition. A client that listens
// to changes has to hear of all of them before the one that wrote does. One that writes in memory
// only has rounds instead of entries, and a round tells of its own partition only.
std::vector<PartitionGate> WaitsOf(const Client& client, const ExecResult& result) {
  const Engine& engine = client.core->engine();
  const auto has_round = [](const PartitionGate& wait) { return wait.gate.round != 0; };
  std::vector<PartitionGate> waits = result.ClosedGates();
  if (!result.is_write || waits.size() < 2 || std::ranges::any_of(waits, has_round) ||
      engine.counters().tracking_clients.load() > 0 ||
      client.core->config().notify_key_events != 0) {
    return waits;
  }
  const auto here = std::ranges::find_if(waits, [&client](const PartitionGate& wait) {
    return wait.partition->host() == client.core;
  });
  if (here != waits.end()) waits.front() = *here;
  waits.resize(1);
  return waits;
}

void FillWhenFinal(Client* client, uint64_t slot, const std::vector<PartitionGate>& waits,
                   bool is_write, std::string bytes) {
  WaitForGates(client->core, client->id, waits, is_write,
               [slot, bytes = std::move(bytes)](Client* owner, std::string_view error) {
                 owner->ReplyArrived(slot,
                                     error.empty() ? bytes : "-" + std::string(error) + "\r\n");
               });
}

}  // namespace

void AnswerMultiPartition(Client* client, const ExecResult& result, std::string bytes) {
  const std::vector<PartitionGate> waits = WaitsOf(*client, result);
  if (waits.empty()) {
    client->replies.Begin(nullptr)->append(bytes);
    FinishReply(client);
    return;
  }
  if (waits.size() == 1 && waits[0].partition->host() == client->core) {
    ExecResult own;
    own.gate = waits[0].gate;
    own.is_write = result.is_write;
    client->replies.Begin(waits[0].partition)->append(bytes);
    FinishReply(client, waits[0].partition, own);
    return;
  }
  const uint64_t slot = client->replies.ReserveFor(bytes.size());
  NoteReserved(client, slot);
  FillWhenFinal(client, slot, waits, result.is_write, std::move(bytes));
}

void AnswerMultiPartitionAt(Client* client, uint64_t slot, const ExecResult& result,
                            std::string bytes) {
  const std::vector<PartitionGate> waits = WaitsOf(*client, result);
  if (waits.empty()) return client->ReplyArrived(slot, bytes);
  FillWhenFinal(client, slot, waits, result.is_write, std::move(bytes));
}

void WhenFinal(Client* client, const ExecResult& result, AfterGates then) {
  const std::vector<PartitionGate> waits = WaitsOf(*client, result);
  if (waits.empty()) return then(client, {});
  client->Hold();
  WaitForGates(client->core, client->id, waits, result.is_write,
               [then = std::move(then)](Client* owner, std::string_view error) mutable {
                 owner->Release();
                 then(owner, error);
                 owner->GateOpened();
               });
}

void WhenFinalAt(CoreState* here, Core* home, uint64_t client, const ExecResult& result,
                 AfterGates then) {
  const std::vector<PartitionGate> waits = result.ClosedGates();
  if (!waits.empty()) return WaitForGates(home, client, waits, result.is_write, std::move(then));
  here->Post(home->number(), [home, client, then = std::move(then)]() mutable {
    if (Client* const owner = home->FindClient(client)) then(owner, {});
  });
}

}  // namespace holdfast::engine
