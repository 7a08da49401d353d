#include "dispatch/gated_reply.h"

#include <utility>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "engine/client/client_request.h"
#include "engine/core.h"

namespace holdfast::engine {
namespace {

void FillWhenFinal(Client* client, uint64_t slot, const std::vector<PartitionGate>& waits,
                   bool is_write, std::string bytes) {
  Core* const home = client->core;
  const ReplyAddress place{home->number(), client->id, slot};
  auto fill = [home, place, bytes = std::move(bytes)](const Passage& passage) mutable {
    if (passage.is_undone && home->forwarding().RunAgain(place)) return;
    const std::string_view error = passage.error;
    home->Deliver(place, error.empty() ? std::move(bytes) : PeerReply::Error(error).TakeBytes());
  };
  WhenGatesOpen(home->forwarding(), home->number(), waits, is_write, std::move(fill));
}

}  // namespace

void AnswerMultiPartition(Client* client, const ExecResult& result, std::string bytes) {
  const std::vector<PartitionGate> waits = GatesOf(client->core->forwarding(), result);
  if (waits.empty() && !IsKeptMuted(*client, result)) {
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
  const std::vector<PartitionGate> waits = GatesOf(client->core->forwarding(), result);
  if (waits.empty()) return client->ReplyArrived(slot, bytes);
  client->replies.NoteRun(slot, bytes.size());
  FillWhenFinal(client, slot, waits, result.is_write, std::move(bytes));
}

void WhenFinal(Client* client, const ExecResult& result, AfterGates then) {
  const std::vector<PartitionGate> waits = GatesOf(client->core->forwarding(), result);
  if (waits.empty()) return then(client, {});
  client->Hold();
  Core* const home = client->core;
  auto go_on = [home, id = client->id, then = std::move(then)](const Passage& passage) mutable {
    Client* const owner = home->FindClient(id);
    if (owner == nullptr) return then(nullptr, passage);
    owner->Release();
    then(owner, passage);
    owner->GateOpened();
  };
  WhenGatesOpen(home->forwarding(), home->number(), waits, result.is_write, std::move(go_on));
}

}  // namespace holdfast::engine
