#include "engine/client/client_request.h"

#include "base/protocol.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

data::Author AuthorOf(const Client& client) {
  if (client.tracking == nullptr || !client.tracking->options.no_loop) return {};
  return {client.core->engine().author_node(), client.id};
}

}  // namespace

Caller CallerOf(const Client& client) {
  Caller caller;
  caller.protocol = client.protocol;
  caller.no_touch = client.no_touch;
  caller.unconfirmed =
      client.core->config().reads == Reads::kLocal || client.core->MayAnswerReadsEarly();
  if (client.tracking != nullptr) {
    if (Tracking::Remembers(client)) caller.reader = client.id;
    caller.author = AuthorOf(client);
  }
  caller.address = client.address;
  caller.name = ShownName(client.name);
  caller.client = client.id;
  caller.client_core = client.core->number();
  caller.once = client.once;
  if (client.user != nullptr) {
    caller.acl_allowed_all = client.unrestricted;
    caller.acl_user = client.user->name();
    caller.acl_revision = client.core->access().users().changed();
  }
  return caller;
}

std::string_view UserOfOnce(const Client& client) {
  const bool counts = client.core->AllRead(kProtocolWithUserInOnce);
  return client.user == nullptr || !counts ? std::string_view() : client.user->name();
}

void NoteRunHere(Client* client, uint32_t partition, bool writes) {
  if (client->replies.open_slots() == 0) return;
  client->core->forwarding().NoteRun(client->id, partition, writes);
}

std::shared_ptr<Operation> NewOperation(const Client& client, uint32_t partition,
                                        PeerRequestType type) {
  auto operation = std::make_shared<Operation>(&client.core->forwarding(), client.id);
  const Caller caller = CallerOf(client);
  operation->request.SetCaller(caller);
  operation->request.partition = partition;
  operation->request.type = type;
  operation->tracks_reads = caller.reader != 0;
  operation->reads_unconfirmed = caller.unconfirmed;
  // An InternalClient may bypass the dispatcher. A caching client's invalidations depend on when
  // its requests are dispatched.
  operation->is_pipelined = client.fd >= 0 && client.tracking == nullptr &&
                            client.core->engine().in_cluster() &&
                            client.core->AllRead(kProtocolWithSharedTxns);
  return operation;
}

std::shared_ptr<Operation> NewOperation(const Client& client, uint32_t partition,
                                        PeerCommand command, uint64_t slot) {
  auto operation = NewOperation(client, partition, PeerRequestType::kCommand);
  operation->request.commands.push_back(std::move(command));
  operation->reply.slot = slot;
  return operation;
}

void HoldFor(Client* client, Operation* operation) {
  operation->holds_client = !operation->is_answered();
  if (operation->holds_client) client->Hold();
}

bool GoOnOrHold(Client* client, Operation* operation) {
  constexpr size_t kMostSeriesBytes = size_t{2} << 20;
  if (operation->is_answered()) return false;
  if (client->series_bytes < kMostSeriesBytes && operation->LetsClientGoOn()) {
    client->series_bytes += operation->request.MemoryBytes();
    return true;
  }
  HoldFor(client, operation);
  return false;
}

void ForwardFollowerRead(Client* client, uint32_t partition, BlockedRequest read) {
  if (!client->TakeFollowerSlot(read.address.slot)) return;
  const auto operation = NewOperation(
      *client, partition, {read.command, read.db, std::move(read.args)}, read.address.slot);
  operation->request.no_touch = read.caller.no_touch;
  operation->request.protocol = read.caller.protocol;
  operation->tracks_reads = false;  // done when the client asked
  operation->Start();
}

}  // namespace holdfast::engine
