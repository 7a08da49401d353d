#include "engine/client/client_request.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "engine/core.h"
#include "engine/engine.h"
#include "partition/txn/workspace.h"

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
  caller.no_evict = client.no_evict;
  caller.library = client.library;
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
  return client.user == nullptr ? std::string_view() : client.user->name();
}

// An InternalClient may bypass the dispatcher. A caching client's invalidations depend on when its
// requests are dispatched.
bool IsPipelined(const Client& client) {
  return client.fd >= 0 && client.tracking == nullptr && client.core->engine().in_cluster();
}

// The node's own clients wait where they need an order. The operations of a request that runs alone
// are its parts.
bool IsLoose(const Client& client, const Command* command) {
  if (client.user == nullptr || client.asked_slots || client.open.runs_alone) return true;
  return client.core->config().reads == Reads::kLocal && command != nullptr && IsKeyRead(*command);
}

std::vector<uint32_t> PartitionsToCover(const Client& client) {
  if (client.turn != Turn::kCovers) return {};
  return {std::from_range, client.open.partitions.ids()};
}

void NoteLocalTxn(Client* client, const ExecResult& result) {
  client->open.partitions.NoteRun(result, *client->core);
  client->open.has_run_here = true;
}

void NoteRunHere(Client* client, uint32_t partition, bool writes) {
  if (client->replies.open_slots() == 0) return;
  client->core->forwarding().NoteRun(client->id, partition, writes);
}

Operation::Description Describe(const Client& client, uint32_t partition, PeerRequestType type) {
  const Caller caller = CallerOf(client);
  Operation::Description description;
  description.request.SetCaller(caller);
  description.request.partition = partition;
  description.request.type = type;
  description.client = client.id;
  description.tracks_reads = caller.reader != 0;
  description.reads_unconfirmed = caller.unconfirmed;
  description.is_pipelined = IsPipelined(client);
  description.is_loose = IsLoose(client, nullptr);
  return description;
}

Operation::Description Describe(const Client& client, uint32_t partition, PeerCommand&& command,
                                uint64_t slot) {
  Operation::Description description = Describe(client, partition, PeerRequestType::kCommand);
  description.is_loose = IsLoose(client, command.command);
  description.request.commands.reserve(1);
  description.request.commands.push_back(std::move(command));
  description.slot = slot;
  return description;
}

Operation::Description DescribeAgain(const Client& client, PeerCommand&& command,
                                     KeptRequests::Setting setting,
                                     const std::optional<Once>& once) {
  Operation::Description description =
      Describe(client, setting.partition, std::move(command), /*slot=*/0);
  PeerRequest& request = description.request;
  request.once = once;
  if (setting.is_multi_partition) {
    request.type = PeerRequestType::kMultiPartitionCommand;
    description.is_pipelined &= MayRunDistributed(*request.commands[0].command);
  }
  return description;
}

void KeepLargeCommand(Client* client, const Request& request, KeptRequests::Setting setting) {
  const Core::LargeArgument& large = client->core->large_argument;
  std::vector<std::string_view> others(request.args.begin(), request.args.end());
  const auto position = static_cast<size_t>(
      std::ranges::find(others, large.bytes.data(), &std::string_view::data) - others.begin());
  if (position < others.size()) others[position] = {};
  std::optional<Once> once;
  if (client->once != nullptr) once = *client->once;
  auto describe = [command = request.command, db = request.db, others = OwnedArgs(others), position,
                   large, setting, once](const Client& owner) {
    std::vector<std::string_view> args(others.args().begin(), others.args().end());
    if (position < args.size()) args[position] = large.bytes;
    return DescribeAgain(owner, {command, db, OwnedArgs(args)}, setting, once);
  };
  KeepRequest(client, std::move(describe), large.buffer->size());
}

void KeepRequest(Client* client, KeptRequests::Describer describe, size_t bytes, uint64_t slot) {
  ReplyQueue& replies = client->replies;
  const KeptRequests::Place place =
      slot == 0 ? replies.last_place() : KeptRequests::Place{slot, 0, {}};
  replies.kept().Keep(place, std::move(describe), bytes);
}

std::shared_ptr<Operation> NewOperation(const Client& client,
                                        Operation::Description&& description) {
  return std::make_shared<Operation>(&client.core->forwarding(), std::move(description));
}

void HoldFor(Client* client, Operation* operation) {
  if (operation->is_answered()) return;
  operation->HoldClient();
  client->Hold();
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

}  // namespace holdfast::engine
