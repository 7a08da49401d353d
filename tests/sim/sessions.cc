#include "sessions.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "core.h"
#include "engine/route/destination.h"
#include "node.h"
#include "partition/txn/workspace.h"
#include "request/errors.h"
#include "request_mutants.h"
#include "resp/writer.h"

namespace holdfast::sim {
namespace {

using engine::PeerReply;
using engine::PeerRequestType;
using engine::ReplyAddress;

std::string ReplyOfExec(PeerReply reply) {
  if (!reply.error.empty()) return reply.TakeBytes();
  if (!reply.executed) return "*-1\r\n";
  std::string bytes;
  resp::Writer(&bytes, 2).Array(reply.replies.size());
  for (const std::string& one : reply.replies) bytes += one;
  return bytes;
}

// Gives a request that may write the name under which it runs once.
void NameOnce(const Request& asked, engine::PeerRequest* request) {
  engine::OnceNamer namer({.id = asked.once, .keep_ms = asked.keep_ms});
  for (const engine::PeerCommand& one : request->commands) {
    std::vector<int> keys;
    CHECK(FindKeys(*one.command, one.args.args(), &keys));
    namer.Add({one.command, one.args.args(), one.db}, keys);
  }
  engine::Once name;
  if (engine::RetryState::Kind::Of(*request).writes && namer.Finish(&name)) request->once = name;
}

}  // namespace

Sessions::Sessions(Node* node) : node_(node), rng_(node->options().seed) {}

void Sessions::Open(std::vector<Request> requests, const ReplyAddress& address) {
  const uint32_t core = rng_.Chance(1, requests.size() > 1 ? 2 : 8) ? 1 : 0;
  const uint64_t client = node_->CoreAt(core).NextClientId();
  sessions_[client] = {std::move(requests), address, core};
  Dispatch({core, client, 1});
}

void Sessions::Dispatch(const ReplyAddress& place) {
  Session& session = sessions_.at(place.client);
  const Request& asked = session.requests[place.slot - 1];
  std::optional<std::vector<uint32_t>> after = FindTurn(place);
  if (!after.has_value()) {
    session.waiting_slot = place.slot;
    return;
  }
  if (asked.commands[0][0] == "watch") return StartWatch(place);
  const std::shared_ptr<engine::Operation> operation = NewOperation(place, std::move(*after));
  if (engine::RetryState::Kind::Of(operation->request).blocks) {
    session.holding_slot = place.slot;
  } else {
    DispatchNext(place);
  }
  if (asked.cancel.has_value()) {
    node_->options().surroundings->After(
        asked.cancel_us, [this, place, mode = *asked.cancel](Node*) { EndWait(place, mode); });
  }
  const bool is_alone = session.requests.size() == 1;
  if (operation->request.type == PeerRequestType::kCommand &&
      ((is_alone && ReadsAsFollower(*operation)) || RunsAtOnce(operation.get()))) {
    return;
  }
  operation->Start();
  DistortOperation(node_->options().mutant, operation.get());
}

// As the dispatcher has it (dispatch/turn.h).
std::optional<std::vector<uint32_t>> Sessions::FindTurn(const ReplyAddress& place) {
  const Session& session = sessions_.at(place.client);
  const Request& asked = session.requests[place.slot - 1];
  if (session.answered.size() + 1 == place.slot) return std::vector<uint32_t>();
  const bool awaits_replies = asked.awaits_replies || node_->options().is_impatient;
  if (awaits_replies || asked.commands[0][0] == "watch") return std::nullopt;
  engine::OpenPartitions open;
  for (const auto& [slot, partition] : session.open) open.Add(partition);
  if (open.ids().empty() || node_->options().mutant == Mutant::kCoverDropped)
    return std::vector<uint32_t>();
  const engine::SlotMap& map = node_->map();
  bool blocks = false;
  bool has_other = asked.is_multi_partition;
  std::vector<int> keys;
  for (const Command& command : asked.commands) {
    const std::vector<std::string_view> args(command.begin(), command.end());
    blocks |= RowOf(args)->has(engine::kBlocking);
    keys.clear();
    has_other |= !FindKeys(*RowOf(args), args, &keys) || keys.empty();
    for (const int key : keys)
      has_other |= !open.HasNoneBut(map.OfKey(args[static_cast<size_t>(key)]).id);
  }
  if (!has_other) return std::vector<uint32_t>();
  const auto leads = [&map](uint32_t id) {
    return map.Serves(id) && map.Get(id).standing->leads() && map.Get(id).standing->family() == 0;
  };
  const bool may_cover =
      !blocks && node_->forwarding(place.core).FindPipeline(place.client) == nullptr &&
      std::ranges::all_of(map.partition_ids(), leads) && std::ranges::all_of(open.ids(), leads);
  if (!may_cover) return std::nullopt;
  return std::vector(std::from_range, open.ids());
}

void Sessions::DispatchNext(ReplyAddress place) {
  const std::vector<Request>& requests = sessions_.at(place.client).requests;
  if (place.slot == requests.size()) return;
  const uint64_t pause_us = requests[place.slot - 1].pause_us;
  ++place.slot;
  node_->options().surroundings->After(pause_us, [this, place](Node*) { Dispatch(place); });
}

std::shared_ptr<engine::Operation> Sessions::NewOperation(const ReplyAddress& place,
                                                          std::vector<uint32_t> after) {
  Session& session = sessions_.at(place.client);
  const Request& asked = session.requests[place.slot - 1];
  engine::Forwarding& home = node_->forwarding(place.core);
  engine::Operation::Description description;
  description.client = place.client;
  description.slot = place.slot;
  description.is_pipelined = place.client % 4 != 0;
  description.is_loose = node_->options().mutant == Mutant::kPartitionsOverlap;
  engine::PeerRequest& request = description.request;
  request.address = std::to_string(place.client);
  request.client = place.client;
  if (node_->options().mutant == Mutant::kGatesNotInOrder) request.client += place.slot << 32;
  bool has_keys = true;
  for (const Command& command : asked.commands) {
    const std::vector<std::string_view> args(command.begin(), command.end());
    request.commands.push_back({RowOf(args), asked.db, engine::OwnedArgs(args)});
    has_keys &= engine::MayRunDistributed(*RowOf(args));
  }
  if (asked.is_transaction()) {
    request.type = PeerRequestType::kTransaction;
    request.watched = std::exchange(session.watched, {});
    description.answer = [this, place](const engine::Operation&, PeerReply reply) {
      Answer(place, ReplyOfExec(std::move(reply)));
    };
  }
  if (!asked.once.empty()) NameOnce(asked, &request);
  request.partition = node_->GroupOf(asked.partition);
  if (has_keys || asked.is_multi_partition) {
    description.partitions = PartitionsOf(node_->map(), home.host().wide_scripts(), request);
    request.partition = description.partitions.front();
    // So that commands of all kinds run as distributed transactions.
    if (has_keys && asked.may_be_widened && node_->options().runs_distributed &&
        rng_.Chance(1, 4)) {
      description.partitions = node_->map().partition_ids();
    }
  }
  if (node_->options().mutant == Mutant::kDoubtForgotten && session.had_doubt) {
    home.CancelHolding(place.client);
  }
  description.after = std::move(after);
  if (!description.after.empty() && std::ranges::any_of(request.commands, [](const auto& one) {
        return engine::RunsScript(*one.command);
      })) {
    description.partitions = node_->map().partition_ids();
  }
  if (description.partitions.size() > 1 || !description.after.empty()) {
    request.type = asked.is_transaction() ? PeerRequestType::kMultiPartitionExec
                                          : PeerRequestType::kMultiPartitionCommand;
    if (node_->options().mutant == Mutant::kTransactionOvertakes && asked.is_transaction()) {
      description.client = home.host().NextClientId();
    }
  }
  return std::make_shared<engine::Operation>(&home, std::move(description));
}

void Sessions::StartWatch(const ReplyAddress& place) {
  Session& session = sessions_.at(place.client);
  session.holding_slot = place.slot;
  const Request& asked = session.requests[place.slot - 1];
  const std::string& name = asked.commands[0][1];
  engine::WatchedKey key{asked.db, name, node_->map().OfKey(name).id, 0};
  engine::Operation::Description description;
  description.client = place.client;
  description.request.type = PeerRequestType::kWatch;
  description.request.partition = key.partition;
  description.request.address = std::to_string(place.client);
  description.request.watched = {key};
  description.answer = [this, place, key](const engine::Operation&, PeerReply reply) mutable {
    if (!reply.error.empty()) return Answer(place, reply.TakeBytes());
    key.revision = reply.revisions.at(0);
    if (node_->options().mutant != Mutant::kWatchDropped) {
      sessions_.at(place.client).watched.push_back(key);
    }
    Answer(place, "+OK\r\n");
  };
  engine::Forwarding& home = node_->forwarding(place.core);
  std::make_shared<engine::Operation>(&home, std::move(description))->Start();
}

bool Sessions::ReadsAsFollower(const engine::Operation& operation) {
  const engine::PeerCommand& one = operation.request.commands[0];
  engine::Partition* const partition = node_->partition(operation.request.partition);
  if (partition->ready() || !engine::IsKeyRead(*one.command) || rng_.Chance(1, 4)) return false;
  auto read = [this, place = operation.reply, id = partition->id(), one](bool is_current) {
    // The client's core comes to it a moment later.
    node_->CoreAt(0).Post(place.core, [this, place, id, one, is_current] {
      if (!sessions_.contains(place.client)) return;
      const engine::Request request{one.command, one.args.args(), one.db};
      std::string reply;
      const bool is_answered = is_current && node_->map().Serves(id) &&
                               node_->partition(id)->ReadCopy(request, {}, &reply);
      is_answered ? Answer(place, std::move(reply)) : NewOperation(place)->Start();
    });
  };
  if (node_->options().mutant == Mutant::kFollowersRead) {
    read(true);
  } else {
    const bool is_brief = operation.reply.client % 2 == 0;
    partition->reads().WhenCurrent(is_brief ? engine::Patience::kBrief : engine::Patience::kLong,
                                   std::move(read));
  }
  return true;
}

// As the dispatcher has it. The lock of another core is free half of the time.
bool Sessions::MayRunAtOnce(const ReplyAddress& place, const engine::Command& command,
                            uint32_t partition) {
  engine::Forwarding& home = node_->forwarding(place.core);
  const engine::Pipeline* const pipeline = home.FindPipeline(place.client);
  if (command.may_write() && home.IsInDoubt(place.client)) return false;
  if (place.core != 0) return pipeline == nullptr && home.Leads(partition) && rng_.Chance(1, 2);
  if (pipeline != nullptr && engine::RunsScript(command)) return false;
  const auto lets_follow = [partition](const auto& one) {
    return one->LetsFollow() && one->request.partition == partition;
  };
  return home.router().Direct(partition) &&
         (pipeline == nullptr || std::ranges::all_of(pipeline->operations, lets_follow));
}

bool Sessions::RunsAtOnce(engine::Operation* operation) {
  const ReplyAddress& place = operation->reply;
  const engine::PeerCommand& one = operation->request.commands[0];
  const engine::Request request{one.command, one.args.args(), one.db};
  engine::Partition* const partition = node_->partition(operation->request.partition);
  if (!MayRunAtOnce(place, *one.command, partition->id()) ||
      !partition->Admit({place, {}}, {&request, 1}, false).runs()) {
    return false;
  }
  node_->forwarding(place.core).NoteRun(place.client, partition->id(), one.command->may_write());
  std::string reply;
  const engine::ExecResult result =
      one.command->name == "close"
          ? node_->CloseRevision(partition, request, &reply)
          : partition->Execute(request, operation->request.MakeCaller(), place, &reply);
  if (result.blocked) {
    operation->AdoptBlocked(request.args);
  } else if (result.suspended) {
    operation->AdoptSuspended(partition);
  } else {
    const engine::Gate gate = DistortGate(node_->options().mutant, result);
    Session& session = sessions_.at(place.client);
    session.open[place.slot] = partition->id();
    if (result.has_points()) {
      session.gated.insert(place.slot);
      session.runs[place.slot] = {partition->id()};
    }
    partition->DeliverAt(gate, result.is_write, place, std::move(reply));
  }
  return true;
}

void Sessions::AdoptGated(uint32_t core) {
  for (const auto& [client, session] : sessions_) {
    if (session.core == core) AdoptGatedOf(client);
  }
}

bool Sessions::AdoptGatedOf(uint64_t client) {
  const Mutant mutant = node_->options().mutant;
  if (mutant == Mutant::kUndoneRefused || mutant == Mutant::kUndoneOutOfOrder) return false;
  const auto it = sessions_.find(client);
  if (it == sessions_.end() || it->second.gated.empty()) return false;
  Session& session = it->second;
  engine::Operation::Series series;
  for (const uint64_t slot : std::exchange(session.gated, {})) {
    series.push_back(NewOperation({session.core, client, slot}));
    session.adopted.insert(slot);
    session.open.erase(slot);
  }
  engine::Operation::AdoptGated(series);
  return true;
}

void Sessions::EndWait(const ReplyAddress& place, engine::PeerCancelMode mode) {
  const auto operation = node_->forwarding(place.core).FindBlocking(place);
  if (operation == nullptr) return;
  if (mode != engine::PeerCancelMode::kGone) {
    return operation->Unblock(mode == engine::PeerCancelMode::kError, [](bool) {});
  }
  sessions_.erase(place.client);
  operation->Cancel();
}

// ---- Replies

bool Sessions::Repeat(const ReplyAddress& place) {
  const auto it = sessions_.find(place.client);
  if (it == sessions_.end() || it->second.holding_slot != 0) return false;
  NewOperation(place)->Start();
  return true;
}

void Sessions::Answer(const ReplyAddress& place, std::string bytes) {
  CHECK_MSG(!finished_.contains(place.client), "a request is answered twice");
  const auto it = sessions_.find(place.client);
  if (it == sessions_.end()) return;  // the client or link is gone
  Session& session = it->second;
  const Mutant mutant = node_->options().mutant;
  const bool repeats = mutant == Mutant::kOvertakenRepeated || mutant == Mutant::kVoidRepeatedLate;
  if (repeats && bytes.substr(1).starts_with(engine::kOvertaken) && Repeat(place)) return;
  if (mutant == Mutant::kUntoldIsUndone && session.adopted.erase(place.slot) > 0 &&
      bytes.starts_with("-INDOUBT") && Repeat(place)) {
    return;
  }
  session.gated.erase(place.slot);
  session.open.erase(place.slot);
  session.had_doubt |= bytes.starts_with("-INDOUBT");
  if (mutant == Mutant::kDoubtAsTryAgain && bytes.starts_with("-INDOUBT")) {
    bytes = PeerReply::Error(engine::kTryAgain).TakeBytes();
  }
  CHECK_MSG(session.answered.insert(place.slot).second, "a request is answered twice");
  ReplyAddress address = session.address;
  address.slot += place.slot - 1;
  node_->options().surroundings->Deliver(address, std::move(bytes));
  if (session.holding_slot == place.slot) DispatchNext(place);
  if (session.waiting_slot == session.answered.size() + 1) {
    const ReplyAddress next{place.core, place.client, std::exchange(session.waiting_slot, 0)};
    node_->options().surroundings->After(1, [this, next](Node*) { Dispatch(next); });
  }
  if (session.answered.size() < session.requests.size()) return;
  finished_.insert(place.client);
  sessions_.erase(it);
}

Sessions::Run* Sessions::FindRun(const ReplyAddress& place) {
  const auto session = sessions_.find(place.client);
  if (session == sessions_.end()) return nullptr;
  const auto run = session->second.runs.find(place.slot);
  return run == session->second.runs.end() ? nullptr : &run->second;
}

void Sessions::Deliver(const ReplyAddress& place, std::string bytes) {
  if (Run* const run = FindRun(place)) run->stands = !bytes.starts_with('-');
  auto deliver = [this, place, bytes = std::move(bytes)]() mutable {
    if (!node_->forwarding(place.core).Deliver(place, &bytes)) Answer(place, std::move(bytes));
  };
  place.core == 0 ? deliver() : node_->CoreAt(0).Post(place.core, std::move(deliver));
}

void Sessions::Requeue(engine::BlockedRequest request) {
  const ReplyAddress place = request.address;
  if (const Run* const undone = FindRun(place)) {
    std::map<uint64_t, Run>& runs = sessions_.at(place.client).runs;
    for (auto later = runs.upper_bound(place.slot); later != runs.end(); ++later) {
      CHECK_MSG(!later->second.stands || later->second.partition != undone->partition,
                "a reply stands behind a request that is undone");
    }
    runs.erase(place.slot);
  }
  auto give = [this, place, request = std::move(request)]() mutable {
    if (node_->forwarding(place.core).Requeue(&request) || !sessions_.contains(place.client))
      return;
    CHECK(request.command == nullptr);
    if (node_->options().mutant == Mutant::kUndoneOutOfOrder && Repeat(place)) return;
    Answer(place, PeerReply::Error(engine::kTryAgain).TakeBytes());
  };
  place.core == 0 ? give() : node_->CoreAt(0).Post(place.core, std::move(give));
}

std::string Sessions::Describe() const {
  std::string text;
  for (const auto& [client, session] : sessions_) {
    uint64_t slot = 1;
    while (session.answered.contains(slot)) ++slot;
    text += "\n    unanswered:";
    for (const std::string& word : session.requests[slot - 1].commands[0]) text += " " + word;
  }
  return text;
}

}  // namespace holdfast::sim
