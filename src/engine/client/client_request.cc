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

void NoteWriteHere(Client* client, uint32_t partition) {
  if (client->replies.open_slots() == 0) return;
  client->last_writes[partition] = client->core->router().next_id();
}

std::unique_ptr<Routed> MakeRouted(const Client& client, uint32_t partition, PeerRequestType type) {
  auto routed = std::make_unique<Routed>();
  routed->request.partition = partition;
  routed->request.type = type;
  routed->request.no_touch = client.no_touch;
  routed->request.protocol = client.protocol;
  routed->request.author = AuthorOf(client);
  routed->request.address = client.address;
  routed->request.name = ShownName(client.name);
  routed->request.client = client.id;
  routed->request.client_core = client.core->number();
  if (client.user != nullptr) {
    routed->request.acl_allowed_all = client.unrestricted;
    routed->request.acl_user = client.user->name();
    routed->request.acl_revision = client.core->access().users().changed();
  }
  routed->reply = {client.core->number(), client.id, 0};
  if (client.once != nullptr) {
    routed->request.once = *client.once;
    routed->repeatable = true;
    routed->repeat_for_ms = client.once->keep_ms;
  }
  return routed;
}

void AllowRepeating(const Command& command, Args args, Routed* routed) {
  const std::optional<Once>& once = routed->request.once;
  routed->repeat_for_ms = once.has_value() ? once->keep_ms : SafeToRepeatMs(command, args);
  routed->repeatable = routed->repeat_for_ms > 0;
}

}  // namespace holdfast::engine
