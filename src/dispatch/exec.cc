// EXEC: what MULTI queued runs as one transaction, here or elsewhere.
#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/numbers.h"
#include "dispatch/copy_reads.h"
#include "dispatch/dispatcher.h"
#include "dispatch/field_names.h"
#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "dispatch/run_at_once.h"
#include "dispatch/session_context.h"
#include "dispatch/way_facts.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "partition/run_request.h"
#include "request/errors.h"
#include "request/once.h"
#include "resp/writer.h"

namespace holdfast::engine {
namespace {

bool Publishes(const QueuedCommand& queued) { return queued.command->publishes(); }

// What EXEC runs. Commands on keys run on the partition as one unit. Session commands run on the
// client's core afterwards, while the reply is put together (ReplyTransaction).
struct TransactionRequest {
  std::vector<QueuedCommand> queued;
  std::vector<WatchedKey> watched;
  bool publishes_on_partition = false;  // see PublishesOnPartition
  std::vector<size_t> messages;         // the places in `queued` of those that its user may publish

  bool RunsOnPartition(const QueuedCommand& one) const {
    if (!one.refusal.empty()) return false;
    return one.command->route != Route::kSession || (publishes_on_partition && Publishes(one));
  }
  std::vector<Request> DataRequests() const {
    std::vector<Request> requests;
    requests.reserve(queued.size());
    for (const QueuedCommand& one : queued) {
      if (RunsOnPartition(one)) requests.push_back(one.request());
    }
    return requests;
  }
};

// A subscription in the transaction is a session command, and has to keep its place among the
// messages.
bool MayPublishOnPartition(const Client& client, const std::vector<QueuedCommand>& all) {
  const auto needs_session = [&client](const QueuedCommand& queued) {
    return Publishes(queued) ? !IsAllowed(client, queued.request()) : queued.command->has(kPubsub);
  };
  return std::ranges::any_of(all, Publishes) && std::ranges::none_of(all, needs_session);
}

// A script's messages leave its partition at the commit, before session commands run. So if a
// script follows a PUBLISH, the partition publishes both.
bool PublishesOnPartition(const Client& client, const std::vector<QueuedCommand>& all) {
  const auto first = std::ranges::find_if(all, Publishes);
  const auto may_publish = [](const QueuedCommand& queued) {
    return RunsScript(*queued.command) && queued.refusal.empty();
  };
  return std::any_of(first, all.end(), may_publish) && MayPublishOnPartition(client, all);
}

// For a transaction whose session commands won't run, since its client is gone or gets `error`.
// Its messages are due all the same if it has committed. If nobody knows that, their subscribers
// are closed.
void SettleMessages(Core* home, const TransactionRequest& transaction, std::string_view error) {
  if (transaction.publishes_on_partition || transaction.messages.empty()) return;
  transport::Envelope lost{.kind = transport::Envelope::Kind::kLoss};
  for (const size_t place : transaction.messages) {
    const QueuedCommand& queued = transaction.queued[place];
    const Args args = queued.args.args();
    const PubSub::Publication message{queued.command->is_sharded(), args[1], args[2]};
    if (error.empty()) home->Publish(transport::Envelope::Of(message), /*age_ms=*/0);
    lost.loss.Add(message.sharded, message.channel);
  }
  if (SaysInDoubt(error)) home->Publish(std::move(lost), /*age_ms=*/0);
}

// A SELECT that the user may not run any more changes nothing for the commands after it.
void SetDatabases(const Client& client, std::vector<QueuedCommand>* queued) {
  uint32_t db = client.db;
  for (QueuedCommand& command : *queued) {
    command.db = db;
    const uint32_t after = client.DatabaseAfter(command);
    if (after != db && IsAllowed(client, command.request())) db = after;
  }
}

// The reply to EXEC, when no command of it runs on the client's core.
void WriteReplies(const TransactionRequest& transaction, const std::vector<std::string>& replies,
                  resp::Writer* writer) {
  writer->Array(transaction.queued.size());
  size_t next = 0;
  for (const QueuedCommand& queued : transaction.queued) {
    if (!queued.refusal.empty()) {
      writer->Error(queued.refusal);
    } else if (queued.command->has(kPrefix)) {
      writer->Ok();
    } else {
      writer->Raw(replies[next++]);
    }
  }
}

// The whole reply waits for one gate. If that is lost, EXEC is answered with one error, and not
// with an array of them.
void ReplyAtOnce(Client* client, const TransactionRequest& transaction, Partition* partition,
                 const ExecResult& result, const std::vector<std::string>& replies) {
  resp::Writer writer(client->replies.Begin(partition), client->protocol);
  WriteReplies(transaction, replies, &writer);
  FinishReply(client, partition, result);
}

// Puts the reply of a transaction into the client's queue: the array's head, then for each queued
// command its bytes from the partition, or what its session handler answers.
void ReplyTransaction(Client* client, const TransactionRequest& transaction, Partition* partition,
                      const ExecResult* result, std::vector<std::string> replies) {
  if (partition != nullptr && !HasSessionCommands(transaction.queued)) {
    ReplyAtOnce(client, transaction, partition, *result, replies);
    return;
  }
  // Session commands may subscribe the client and publish to it: messages come after the reply.
  const PubSub::AfterReply after_reply(client);
  TransactionGate gate;
  // The head of the array may leave at once, so all of it is lost with the leadership.
  if (partition != nullptr)
    gate = {partition, {result->gate.index, result->gate.round}, result->is_write};
  resp::Writer(client->replies.Begin(nullptr), client->protocol).Array(transaction.queued.size());
  FinishReply(client);
  size_t next = 0;
  for (const QueuedCommand& queued : transaction.queued) {
    if (transaction.publishes_on_partition && Publishes(queued)) {
      const TransactionGate published{.has_published = true};
      RunSession(client, *queued.command, queued.args.args(), /*in_transaction=*/true, &published);
      ++next;
      continue;
    }
    std::string refusal = queued.refusal;
    // AUTH in front of it may have changed the client's user.
    if (queued.command->route == Route::kSession) {
      refusal = client->core->access().WhyRefusedAtExec(
          client, {queued.command, queued.args.args(), client->db});
    }
    if (!refusal.empty()) {
      resp::Writer(client->replies.Begin(nullptr), client->protocol).Error(refusal);
      FinishReply(client);
      continue;
    }
    if (queued.command->route == Route::kSession) {
      RunSession(client, *queued.command, queued.args.args(), /*in_transaction=*/true,
                 partition != nullptr ? &gate : nullptr);
      continue;
    }
    client->replies.Begin(partition)->append(replies[next++]);
    if (partition != nullptr) {
      FinishReply(client, partition, *result);
    } else {
      FinishReply(client);
    }
  }
}

// The transaction was refused as a whole: this attempt has executed nothing.
void ReplyRefused(Client* client, std::string_view refusal) {
  resp::Writer(client->replies.Begin(nullptr), client->protocol).Error(ErrorOfExec(refusal));
  FinishReply(client);
}

void ReplyAborted(Client* client, Partition* partition, const ExecResult& result) {
  resp::Writer writer(client->replies.Begin(partition), client->protocol);
  if (!result.guard_error.empty()) {
    writer.Error(result.guard_error);
  } else {
    writer.NullArray();
  }
  FinishReply(client, partition, result);
}

// The outcome of a transaction that ran on another core or node. `slot`: the place of the reply, if
// the client has gone on; else 0.
void ReplyOutcome(Client* client, const TransactionRequest& transaction, size_t data_commands,
                  uint64_t slot, PeerReply outcome) {
  std::string bytes;
  resp::Writer writer(&bytes, client->protocol);
  if (!outcome.error.empty()) {
    SettleMessages(client->core, transaction, outcome.error);
    writer.Error(outcome.refused ? ErrorOfExec(outcome.error) : outcome.error);
  } else if (!outcome.executed) {
    writer.NullArray();
  } else {
    // Should replies be missing, the array still has its length.
    outcome.replies.resize(data_commands, "$-1\r\n");
    if (slot == 0) {
      return ReplyTransaction(client, transaction, nullptr, nullptr, std::move(outcome.replies));
    }
    WriteReplies(transaction, outcome.replies, &writer);
  }
  if (slot != 0) return client->ReplyArrived(slot, bytes);
  client->replies.Begin(nullptr)->append(bytes);
  FinishReply(client);
}

// MULTI, ONCE id, commands: the name under which the transaction runs once. False without ONCE, and
// when it changes nothing.
bool NameTransaction(const Client& client, const TransactionRequest& transaction, Once* once) {
  if (transaction.queued.empty() || !transaction.queued[0].command->has(kPrefix)) return false;
  OncePrefix prefix;
  if (!ParseOnce(transaction.queued[0].args.args(), &prefix).empty()) return false;
  OnceNamer namer(prefix, UserOfOnce(client));
  bool may_write = false;
  std::vector<int> keys;
  for (const Request& request : transaction.DataRequests()) {
    may_write |= request.command->may_write();
    keys.clear();
    // Arguments that make no sense are for the handler to refuse.
    if (!FindKeys(*request.command, request.args, &keys)) keys.clear();
    namer.Add(request, keys);
  }
  return may_write && namer.Finish(once);
}

// A session command that runs in vain here, and again for its reply.
void RunAhead(Client* client, const QueuedCommand& queued) {
  std::string reply;
  resp::Writer writer(&reply, client->protocol);
  SessionContext context(client, *queued.command, queued.args.args(), &writer);
  context.in_transaction = true;
  context.is_ahead = true;
  queued.command->session(context);
}

// What the client's HIMPORT SETs refer to may change in front of them. So HIMPORT PREPARE and its
// kin run ahead, and once more for their replies.
void AddQueuedFieldNames(Client* client, TransactionRequest* transaction) {
  const auto is_import = [](const QueuedCommand& queued) {
    return queued.command->has(kUsesFieldSets);
  };
  std::vector<QueuedCommand>& all = transaction->queued;
  if (std::none_of(all.begin(), all.end(), is_import)) return;
  std::unique_ptr<FieldSets> before;
  if (client->field_sets != nullptr) before = std::make_unique<FieldSets>(*client->field_sets);
  for (QueuedCommand& queued : all) {
    if (!is_import(queued) || !queued.refusal.empty() || !IsAllowed(*client, queued.request()))
      continue;
    if (!NeedsFieldNames(*queued.command)) {
      RunAhead(client, queued);
      continue;
    }
    std::vector<std::string_view> named;
    queued.refusal = AddFieldNames(*client, queued.args.args(), &named);
    if (queued.refusal.empty()) queued.args = OwnedArgs(named);
  }
  client->field_sets = std::move(before);
}

// Why a transaction with ONCE can't run under its name; empty: it can, or has no ONCE.
std::string_view WhyNotNamed(const std::vector<QueuedCommand>& all) {
  if (all.empty() || !all[0].command->has(kPrefix)) return {};
  bool script_may_write = false;
  std::vector<int> keys;
  for (const QueuedCommand& queued : all) {
    // Without its keys the rest would count as another request.
    if (!queued.refusal.empty()) return queued.refusal;
    const Command& command = *queued.command;
    if (command.has(kPrefix) || !keys.empty()) continue;
    if (FindKeys(command, queued.args.args(), &keys)) {
      script_may_write |= RunsScript(command) && command.may_write();
    } else {
      keys.clear();
    }
  }
  return script_may_write && keys.empty() ? kOnceOnKeys : std::string_view();
}

// The user's rights may have changed since the commands were queued. False, and EXEC is answered,
// when a guard is refused, or any command behind ONCE: the rest must not run without it.
bool JudgeQueued(Client* client, TransactionRequest* transaction) {
  for (QueuedCommand& queued : transaction->queued) {
    if (queued.command->has(kRunsAhead) && IsAllowed(*client, queued.request()))
      RunAhead(client, queued);
    if (client->unrestricted || queued.command->route == Route::kSession) continue;
    queued.refusal = client->core->access().WhyRefusedAtExec(client, queued.request());
    if (queued.refusal.empty() || !queued.command->has(kGuard)) continue;
    client->core->forwarding().Unwatch(std::move(transaction->watched));
    ReplyRefused(client, queued.refusal);
    return false;
  }
  AddQueuedFieldNames(client, transaction);
  const std::string_view why_not = WhyNotNamed(transaction->queued);
  if (why_not.empty()) return true;
  client->core->forwarding().Unwatch(std::move(transaction->watched));
  ReplyRefused(client, why_not);
  return false;
}

// Moves the commands on keys and the watches into the description of an operation.
Operation::Description DescribeExec(const Client& client,
                                    const std::shared_ptr<TransactionRequest>& transaction,
                                    uint32_t partition, PeerRequestType type, const Once* once) {
  Operation::Description description = Describe(client, partition, type);
  // Session commands run when the operation is answered, and the client has to wait for them.
  description.is_pipelined &= !HasSessionCommands(transaction->queued);
  PeerRequest& request = description.request;
  // The client's own may be that of a later request by now.
  request.once = once == nullptr ? std::nullopt : std::optional(*once);
  request.commands.reserve(transaction->queued.size());
  for (QueuedCommand& queued : transaction->queued) {
    if (!transaction->RunsOnPartition(queued)) continue;
    // A session command needs its arguments again, for its reply.
    OwnedArgs args = queued.command->route == Route::kSession ? OwnedArgs(queued.args.args())
                                                              : std::move(queued.args);
    request.commands.push_back({queued.command, queued.db, std::move(args)});
  }
  request.watched = std::move(transaction->watched);
  description.answer = [home = client.core, transaction](const Operation& own, PeerReply outcome) {
    Client* const owner = home->FindClient(own.reply.client);
    if (owner == nullptr) {
      if (outcome.executed) SettleMessages(home, *transaction, outcome.error);
      return;
    }
    ReplyOutcome(owner, *transaction, own.request.commands.size(), own.reply_slot(),
                 std::move(outcome));
  };
  return description;
}

void StartExec(Client* client, Operation::Description&& description) {
  const auto operation = NewOperation(*client, std::move(description));
  operation->Start();
  if (GoOnOrHold(client, operation.get())) operation->AnswerAt(ReserveReply(client));
}

// A gate that is lost makes the reply one error, so no part of the array may have left. But
// messages are handed over at once: they have to go out also when their client is gone by then.
bool AwaitsCommit(const TransactionRequest& transaction) {
  return HasSessionCommands(transaction.queued) &&
         (transaction.publishes_on_partition ||
          std::ranges::none_of(transaction.queued, Publishes));
}

// How a transaction that has run becomes an operation, if it is undone.
struct Repetition {
  KeptRequests::Describer describe;  // null: it has no points (ExecResult::has_points)
  size_t bytes = 0;
};

// For a transaction that ran at once.
Repetition RepetitionOf(const std::shared_ptr<TransactionRequest>& transaction, uint32_t partition,
                        const Once* once, const ExecResult& result) {
  if (!result.has_points()) return {};
  std::optional<Once> name;
  if (once != nullptr) name = *once;
  size_t bytes = 0;
  for (const QueuedCommand& one : transaction->queued) bytes += one.args.MemoryBytes();
  auto describe = [transaction, partition, name](const Client& client) {
    return DescribeExec(client, transaction, partition, PeerRequestType::kTransaction,
                        name.has_value() ? &*name : nullptr);
  };
  return {std::move(describe), bytes};
}

// For one that `operation` has run, and has the commands of.
Repetition RepetitionOf(const std::shared_ptr<TransactionRequest>& transaction,
                        const Operation& operation, const ExecResult& result) {
  if (!result.has_points()) return {};
  auto describe = [transaction, ended = operation.shared_from_this()](const Client& client) {
    const PeerRequest& kept = ended->request;
    Operation::Description description = DescribeExec(client, transaction, kept.partition,
                                                      kept.type, kept.once ? &*kept.once : nullptr);
    description.request.commands = std::vector(kept.commands);
    description.request.watched = kept.watched;
    description.has_unwatched = true;
    return description;
  };
  return {std::move(describe), operation.request.MemoryBytes()};
}

// Keeps a transaction whose reply is the client's last. REQUIRES: that reply is in one piece.
void KeepExec(Client* client, const TransactionRequest& transaction, Repetition repetition) {
  // Its session commands would run after the client's later requests.
  if (repetition.describe == nullptr || HasSessionCommands(transaction.queued)) return;
  KeepRequest(client, std::move(repetition.describe), repetition.bytes);
}

void AnswerMultiPartitionExec(Client* client,
                              const std::shared_ptr<TransactionRequest>& transaction,
                              const ExecResult& result, std::vector<std::string> replies,
                              Repetition repetition) {
  if (!result.refusal.empty()) return ReplyRefused(client, result.refusal);
  if (HasSessionCommands(transaction->queued) && (result.executed || result.has_points())) {
    auto reply = [home = client->core, transaction, outcome = OutcomeOf(result, std::move(replies)),
                  describe = std::move(repetition.describe)](Client* owner,
                                                             const Passage& passage) mutable {
      if (!passage.error.empty()) outcome.error = passage.error;
      if (owner == nullptr) {
        if (outcome.executed && !passage.is_undone)
          SettleMessages(home, *transaction, outcome.error);
        return;
      }
      if (passage.is_undone) return StartExec(owner, describe(*owner));
      const size_t count = outcome.replies.size();
      ReplyOutcome(owner, *transaction, count, /*slot=*/0, std::move(outcome));
    };
    return WhenFinal(client, result, std::move(reply));
  }
  std::string bytes;
  resp::Writer writer(&bytes, client->protocol);
  if (result.executed) {
    WriteReplies(*transaction, replies, &writer);
  } else if (!result.guard_error.empty()) {
    writer.Error(result.guard_error);
  } else {
    writer.NullArray();
  }
  AnswerMultiPartition(client, result, std::move(bytes));
  KeepExec(client, *transaction, std::move(repetition));
}

void SettleMessagesWhenFinal(Core* home, const std::shared_ptr<TransactionRequest>& transaction,
                             const ExecResult& result) {
  if (!result.executed || !result.refusal.empty() || transaction->messages.empty()) return;
  WhenGatesOpen(home->forwarding(), home->number(), GatesOf(home->forwarding(), result),
                result.is_write, [home, transaction](const Passage& passage) {
                  if (!passage.is_undone) SettleMessages(home, *transaction, passage.error);
                });
}

// What is queued, or watched, is in several partitions.
void RunMultiPartitionExec(Client* client, const std::shared_ptr<TransactionRequest>& transaction,
                           const Destination& where, const Once* once) {
  Operation::Description description =
      DescribeExec(*client, transaction, 0, PeerRequestType::kMultiPartitionExec, once);
  description.after = PartitionsToCover(*client);
  // If one of these partitions has split since, the operation looks at the keys again.
  const auto keeps_to_keys = [](const QueuedCommand& one) {
    return one.refusal.empty() && !RunsScript(*one.command) && !one.command->needs_every_partition;
  };
  if (!where.any_key && std::ranges::all_of(transaction->queued, keeps_to_keys)) {
    description.partitions.assign(where.of_keys.begin(), where.of_keys.end());
  }
  description.answer_gated = [home = client->core, transaction](
                                 const Operation& own, Partition* first, const ExecResult& result,
                                 std::vector<std::string> replies) {
    Client* const owner = home->FindClient(own.reply.client);
    if (owner == nullptr) return SettleMessagesWhenFinal(home, transaction, result);
    NoteLocalTxn(owner, result);
    AnswerMultiPartitionExec(owner, transaction, result, std::move(replies),
                             RepetitionOf(transaction, own, result));
    WaitForAnnouncement(owner, first, result);
  };
  StartExec(client, std::move(description));
}

RequestFacts FactsOfExec(const Client& client, const TransactionRequest& transaction,
                         const Destination& where) {
  RequestFacts facts = RequestFactsOf(client, where);
  facts.needs_no_partition = where.of_keys.empty() && !where.any_key;
  for (const QueuedCommand& one : transaction.queued) {
    if (!transaction.RunsOnPartition(one)) continue;
    facts.needs_no_partition = false;
    facts.needs_own_thread |= NeedsOwnThread(client, *one.command);
  }
  return facts;
}

// False: the way has failed, and nothing was done.
bool RunExecAtOnce(Client* client, Way way, uint32_t id,
                   const std::shared_ptr<TransactionRequest>& transaction, const Once* once) {
  const std::vector<Request> requests = transaction->DataRequests();
  Partition* const partition = EnterPartition(*client, way, id, requests, /*passes_script=*/false);
  if (partition == nullptr) return false;
  if (partition->latches().ObstacleOfWatches(transaction->watched).has_value()) return false;
  const bool locks_core = way == Way::kLockedCore;
  NoteRunHere(client, partition->id(), MayWrite(requests));
  client->open.has_run_here = true;
  std::vector<std::string> replies;
  const int64_t before_ns = partition->host()->core()->command_ns();
  Caller caller = CallerOf(*client);
  caller.once = once;
  const ExecResult result =
      partition->ExecuteTransaction(requests, caller, transaction->watched, &replies);
  if (locks_core) {
    client->core->NoteRunElsewhere(partition->host()->core()->command_ns() - before_ns);
  }
  for (const WatchedKey& watch : transaction->watched) partition->Unwatch(watch.db, watch.key);
  if (result.suspended) {
    // It goes on without this thread, and nothing was committed yet.
    if (locks_core && Tracking::Remembers(*client)) {
      for (const Request& one : requests) {
        client->core->tracking().Remember(client, *one.command, one.args);
      }
    }
    const auto operation = NewOperation(*client, DescribeExec(*client, transaction, partition->id(),
                                                              PeerRequestType::kTransaction, once));
    operation->AdoptSuspended(partition);
    HoldFor(client, operation.get());
  } else if (!result.refusal.empty()) {
    ReplyRefused(client, result.refusal);
  } else if (locks_core || (client->core->engine().in_cluster() && AwaitsCommit(*transaction))) {
    AnswerMultiPartitionExec(client, transaction, result, std::move(replies),
                             RepetitionOf(transaction, id, once, result));
    WaitForAnnouncement(client, partition, result);
  } else {
    if (result.executed) {
      ReplyTransaction(client, *transaction, partition, &result, std::move(replies));
    } else {
      ReplyAborted(client, partition, result);
    }
    KeepExec(client, *transaction, RepetitionOf(transaction, id, once, result));
    WaitForAnnouncement(client, partition, result);
  }
  return true;
}

// False: the way has failed, and nothing was done.
bool ReadExecFromCopy(Client* client, uint32_t id, const TransactionRequest& transaction) {
  std::vector<std::string> replies;
  if (!ReadCopy(client, id, transaction.DataRequests(), &replies)) return false;
  resp::Writer writer(client->replies.Begin(nullptr), client->protocol);
  WriteReplies(transaction, replies, &writer);
  FinishReply(client);
  return true;
}

// Ends a transaction whose keys may have changed unnoticed, since a WATCH has failed.
void AbortUnwatched(Client* client, TransactionRequest* transaction) {
  client->watch_failed = false;
  client->core->forwarding().Unwatch(std::move(transaction->watched));
  // Null would also say that no earlier attempt with this id has run.
  const auto is_once = [](const QueuedCommand& one) { return one.command->has(kPrefix); };
  if (std::ranges::any_of(transaction->queued, is_once)) return ReplyRefused(client, kTryAgain);
  resp::Writer(client->replies.Begin(nullptr), client->protocol).NullArray();
  FinishReply(client);
}

}  // namespace

bool HasSessionCommands(const std::vector<QueuedCommand>& queued) {
  return std::ranges::any_of(queued, [](const QueuedCommand& one) {
    return one.command->route == Route::kSession && !one.command->has(kPrefix);
  });
}

void RunTransaction(Client* client) {
  auto transaction = std::make_shared<TransactionRequest>();
  transaction->queued = std::move(client->queued);
  SetDatabases(*client, &transaction->queued);
  transaction->watched = std::move(client->watched);
  client->watched.clear();
  Destination where = std::move(client->queued_at);
  ResetTransaction(client);
  if (client->watch_failed) return AbortUnwatched(client, transaction.get());
  if (!JudgeQueued(client, transaction.get())) return;
  transaction->publishes_on_partition = PublishesOnPartition(*client, transaction->queued);
  for (size_t i = 0; i < transaction->queued.size(); ++i) {
    const QueuedCommand& queued = transaction->queued[i];
    if (Publishes(queued) && IsAllowed(*client, queued.request()))
      transaction->messages.push_back(i);
  }
  for (const WatchedKey& watch : transaction->watched) where.Add(watch.partition);
  Once name;
  const Once* const once = NameTransaction(*client, *transaction, &name) ? &name : nullptr;
  const uint32_t id = FirstPartition(*client->core, where);
  const Way way =
      ChooseWay(FactsOfExec(*client, *transaction, where), NodeFactsOf(*client->core, id, where));
  switch (way) {
    case Way::kSession:
      return ReplyTransaction(client, *transaction, nullptr, nullptr, {});
    case Way::kMultiPartition:
      return RunMultiPartitionExec(client, transaction, where, once);
    case Way::kHere:
      // Then no part of the reply leaves before the commit (AwaitsCommit), so it can run again. But
      // with ONCE the commands on the partition are part of its name.
      transaction->publishes_on_partition |= once == nullptr &&
                                             client->core->engine().in_cluster() &&
                                             MayPublishOnPartition(*client, transaction->queued);
      [[fallthrough]];
    case Way::kLockedCore:
      if (RunExecAtOnce(client, way, id, transaction, once)) return;
      break;
    case Way::kFollowerRead:
      if (ReadExecFromCopy(client, id, *transaction)) return;
      break;
    case Way::kRouted:
      break;
    case Way::kOwnSteps:
    case Way::kTogether:
    case Way::kCopies:
    case Way::kEachPartition:
      CHECK_MSG(false, "a way of single commands");
  }
  StartExec(client, DescribeExec(*client, transaction, id, PeerRequestType::kTransaction, once));
}

}  // namespace holdfast::engine
