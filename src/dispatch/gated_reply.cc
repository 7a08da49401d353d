#include "dispatch/gated_reply.h"

#include <utility>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "engine/core.h"
#include "engine/route/finality.h"

namespace holdfast::engine {
namespace {

void WaitForGates(const Client& client, const std::vector<PartitionGate>& waits, bool is_write,
                  AfterGates then) {
  Core* const home = client.core;
  WhenGatesOpen(home->forwarding(), home->number(), waits, is_write,
                [home, id = client.id, then = std::move(then)](std::string_view lost) mutable {
                  if (Client* const owner = home->FindClient(id)) then(owner, lost);
                });
}

void FillWhenFinal(Client* client, uint64_t slot, const std::vector<PartitionGate>& waits,
                   bool is_write, std::string bytes) {
  WaitForGates(*client, waits, is_write,
               [slot, bytes = std::move(bytes)](Client* owner, std::string_view error) {
                 owner->ReplyArrived(slot,
                                     error.empty() ? bytes : "-" + std::string(error) + "\r\n");
               });
}

}  // namespace

void AnswerMultiPartition(Client* client, const ExecResult& result, std::string bytes) {
  const std::vector<PartitionGate> waits = GatesOf(client->core->forwarding(), result);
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
  const std::vector<PartitionGate> waits = GatesOf(client->core->forwarding(), result);
  if (waits.empty()) return client->ReplyArrived(slot, bytes);
  client->replies.NoteRun(slot, bytes.size());
  FillWhenFinal(client, slot, waits, result.is_write, std::move(bytes));
}

void WhenFinal(Client* client, const ExecResult& result, AfterGates then) {
  const std::vector<PartitionGate> waits = GatesOf(client->core->forwarding(), result);
  if (waits.empty()) return then(client, {});
  client->Hold();
  WaitForGates(*client, waits, result.is_write,
               [then = std::move(then)](Client* owner, std::string_view error) mutable {
                 owner->Release();
                 then(owner, error);
                 owner->GateOpened();
               });
}

}  // namespace holdfast::engine
