// One command on the way that ChooseWay names for it (way.h).
#include <memory>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "dispatch/copy_reads.h"
#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "dispatch/run_at_once.h"
#include "dispatch/stream_ends.h"
#include "dispatch/way_facts.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// A node that is alone needs no ids for `$`: no other takes over from it.
bool NeedsStreamEnds(const Client& client, const Command& command, Args args) {
  if (!command.has(kBlocking)) return false;
  return client.core->engine().in_cluster() && !FindStreamEnds(command, args).empty();
}

void RouteCommand(Client* client, const Command& command, Args args, uint32_t id,
                  bool needs_stream_ends) {
  Operation::Description description =
      Describe(*client, id, {&command, client->db, OwnedArgs(args)}, ReserveReply(client));
  if (needs_stream_ends) NameStreamEnds(client->core, &description);
  const auto operation = NewOperation(*client, std::move(description));
  if (command.has(kBlocking)) client->WaitForKeys(args, operation->reply_slot());
  operation->Start();
  // A deferred search may come back unanswered after the next request has run.
  if (command.searches()) return HoldFor(client, operation.get());
  if (command.has(kBlocking)) return;
  if (client->turn == Turn::kQueues || operation->IsExclusive())
    GoOnOrHold(client, operation.get());
}

void KeepMultiPartitionCommand(Client* client, const Operation& operation) {
  const PeerRequest& request = operation.request;
  const PeerCommand& one = request.commands[0];
  if (!operation.borrowed().empty()) {
    return KeepCommand(client, {one.command, operation.borrowed(), one.db}, request.partition,
                       /*is_multi_partition=*/true);
  }
  auto describe = [ended = operation.shared_from_this()](const Client& owner) {
    const PeerRequest& kept = ended->request;
    return DescribeAgain(owner, PeerCommand(kept.commands[0]),
                         {kept.partition, /*is_multi_partition=*/true}, kept.once);
  };
  KeepRequest(client, std::move(describe), request.MemoryBytes(), operation.reply_slot());
}

// A command with the facts about it, and where it goes.
struct Target {
  RequestFacts facts;
  const Destination& where;
  uint32_t partition;  // the one that it runs on, if it has only one
};

// False: the way has failed, and nothing was done.
[[gnu::always_inline]] inline bool TryWay(Client* client, Way way, Args args,
                                          const Target& target) {
  const Command& command = *target.facts.command;
  switch (way) {
    case Way::kSession:
      RunSession(client, command, args);
      return true;
    case Way::kOwnSteps:
      return command.send(client, command, args);
    case Way::kCopies:
      return ReadFromCopies(client, command, args);
    case Way::kMultiPartition: {
      const SlotMap& map = client->core->engine().map();
      RunMultiPartitionCommand(
          client, command, args,
          RunsScript(command) ? map.partition_ids() : target.where.Partitions(map));
      return true;
    }
    case Way::kEachPartition:
      RunOnEachPartition(client, command, args);
      return true;
    case Way::kTogether:
      break;  // see SimpleRun
    case Way::kHere:
    case Way::kLockedCore:
      return RunAtOnce(client, way, target.partition, {&command, args, client->db});
    case Way::kFollowerRead:
      return ReadCopy(client, target.partition, {&command, args, client->db});
    case Way::kRouted:
      RouteCommand(client, command, args, target.partition, target.facts.needs_stream_ends);
      return true;
  }
  CHECK_MSG(false, "a request can't take its way");
}

// Each way that fails is followed by a later one, and the last one can't fail.
[[gnu::always_inline]] inline void TakeWay(Client* client, Args args, const Target& target,
                                           std::optional<Way> failed) {
  while (true) {
    const NodeFacts node = NodeFactsOf(*client->core, target.partition, target.where);
    const Way way = ChooseWay(target.facts, node, failed);
    if (TryWay(client, way, args, target)) return;
    failed = way;
  }
}

RequestFacts FactsOfCommand(const Client& client, const Command& command, Args args,
                            const Destination& where) {
  RequestFacts facts = RequestFactsOf(client, where);
  facts.command = &command;
  facts.needs_stream_ends = NeedsStreamEnds(client, command, args);
  facts.needs_own_thread = NeedsOwnThread(client, command);
  return facts;
}

// `any_key`: it runs on all partitions together instead, if it can.
void RunPinned(Client* client, const Command& command, Args args, uint32_t id, bool any_key) {
  const Destination where{.of_keys = {id}, .any_key = any_key};
  Target target{FactsOfCommand(*client, command, args, where), where, id};
  target.facts.is_pinned = true;
  TakeWay(client, args, target, /*failed=*/{});
}

// Runs a command on the meta partition, or on the one that its arguments name.
void RunOnNamedPartition(Client* client, const Command& command, Args args) {
  CHECK(command.send == nullptr && command.reads_past == nullptr);
  const Engine& engine = client->core->engine();
  const SlotMap& map = engine.map();
  const auto run_on = [&](uint32_t id) { RunPinned(client, command, args, id, /*any_key=*/false); };
  if (command.route == Route::kSlot) return run_on(PartitionOfSlotIn(map, args));
  const bool is_own = client->user == nullptr;  // the node itself asks, and names groups
  // WAIT asks for the end of the log even without a cluster, for replicas that are a Redis.
  const bool needs_cluster = command.has(kAboutCluster) && !(is_own && command.has(kCountsCopies));
  if (needs_cluster && !engine.in_cluster()) return Reject(client, &command, kNoCluster);
  if (command.route == Route::kMeta) return run_on(map.meta().id);
  uint64_t number;
  const SlotMap::Row* row = nullptr;
  if (ParseUint64(args[2], &number)) row = is_own ? map.Find(number) : map.FindNumber(number);
  if (row != nullptr) return run_on(row->id);
  Reject(client, &command, is_own ? kReshaped : "ERR Invalid partition number");
}

}  // namespace

bool ReadsPast(const Client& client, const Command& command, Args args) {
  return command.reads_past != nullptr && command.reads_past(client, args);
}

void RunCommand(Client* client, const Command& command, Args args, const Destination& where,
                std::optional<Way> failed) {
  const Route route = command.route;
  if (route == Route::kMeta || route == Route::kPartition || route == Route::kSlot) {
    return RunOnNamedPartition(client, command, args);
  }
  Target target{FactsOfCommand(*client, command, args, where), where,
                FirstPartition(*client->core, where)};
  target.facts.needs_no_partition = route == Route::kSession || ReadsPast(*client, command, args);
  TakeWay(client, args, target, failed);
}

void RunOn(Client* client, const Command& command, Args args, uint32_t partition) {
  const bool any_key = command.needs_every_partition && client->core->engine().map().is_divided();
  RunPinned(client, command, args, partition, any_key);
}

void RunMultiPartitionCommand(Client* client, const Command& command, Args args,
                              std::vector<uint32_t> partitions,
                              void (*when_apart)(Client*, const Command&, Args)) {
  Core* const core = client->core;
  // A request that may wait for keys needs a place for its reply at once, by which it is found.
  const uint64_t slot = command.has(kBlocking) ? ReserveReply(client) : 0;
  // A partition would make its payload around a large argument, without room for the part.
  const bool may_borrow = core->large_argument.buffer == nullptr;
  Operation::Description description =
      Describe(*client, partitions.front(),
               {&command, client->db, may_borrow ? OwnedArgs() : OwnedArgs(args)}, slot);
  description.request.type = PeerRequestType::kMultiPartitionCommand;
  description.partitions = std::move(partitions);
  description.after = PartitionsToCover(*client);
  description.is_pipelined &= slot == 0 && MayRunDistributed(command);
  description.answer_gated = [core](const Operation& own, Partition* first,
                                    const ExecResult& result, std::vector<std::string> replies) {
    Client* const owner = core->FindClient(own.reply.client);
    if (owner == nullptr) return;
    NoteLocalTxn(owner, result);
    if (!result.refusal.empty()) {
      core->CommandRejected(*own.request.commands[0].command, result.refusal);
      replies = {PeerReply::Error(result.refusal).TakeBytes()};
    }
    if (own.reply_slot() != 0) {
      AnswerMultiPartitionAt(owner, own.reply_slot(), result, std::move(replies[0]));
    } else {
      AnswerMultiPartition(owner, result, std::move(replies[0]));
      WaitForAnnouncement(owner, first, result);
    }
    if (result.has_points()) KeepMultiPartitionCommand(owner, own);
  };
  // Only its own operation can take a search to several leaders.
  if (when_apart != nullptr && core->engine().in_cluster()) description.answer_gated = nullptr;
  if (slot == 0) {
    description.answer = [core, when_apart](const Operation& own, PeerReply reply) {
      Client* const owner = core->FindClient(own.reply.client);
      if (owner == nullptr) return;
      if (when_apart != nullptr && reply.leaders_are_apart) {
        const PeerCommand& one = own.request.commands[0];
        return when_apart(owner, *one.command, one.args.args());
      }
      if (own.reply_slot() != 0) return owner->ReplyArrived(own.reply_slot(), reply.TakeBytes());
      AnswerMultiPartition(owner, {}, reply.TakeBytes());
    };
  }
  if (NeedsStreamEnds(*client, command, args)) NameStreamEnds(core, &description);
  const auto operation = NewOperation(*client, std::move(description));
  operation->Start(may_borrow ? args : Args());
  if (slot != 0) {
    if (!operation->is_answered()) client->WaitForKeys(args, slot);
  } else if (GoOnOrHold(client, operation.get())) {
    operation->AnswerAt(ReserveReply(client));
  }
}

}  // namespace holdfast::engine
