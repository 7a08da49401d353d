// How a simulated node answers requests for one partition.
#include <utility>

#include "commands.h"
#include "node.h"
#include "request/errors.h"
#include "resp/writer.h"

namespace holdfast::sim {

void Node::Serve(uint32_t range, uint32_t db, const std::vector<std::vector<std::string>>& commands,
                 const std::string& once, const engine::ReplyAddress& address) {
  engine::Partition* const partition = slots_[GroupOf(range)].partition.get();
  if (mutant_ == Mutant::kFollowersRead && !partition->ready() && commands.size() == 1 &&
      AnswerFromMemory(partition, commands.front(), address)) {
    return;
  }
  std::vector<std::vector<std::string_view>> views;
  std::vector<engine::Request> requests;
  views.reserve(commands.size());
  requests.reserve(commands.size());
  for (const auto& command : commands) views.emplace_back(command.begin(), command.end());
  for (const auto& view : views) {
    requests.push_back({RowOf(view), view, db});
  }
  // Only a leader's word closes a revision for other nodes.
  const bool closes = requests.front().command->name == std::string_view("close");
  if (closes && !partition->ready()) {
    return Deliver(address, "-" + std::string(engine::kTryAgain) + "\r\n");
  }
  // Not LOCKINFO: a lease counts from when the leader executed its grant, which a follower sees
  // when that is committed. The checker takes what it sees for the moment of the grant.
  if (!partition->ready() && requests.size() == 1 &&
      requests.front().command->has(engine::kReadonly) && commands.front()[0] != "lockinfo") {
    engine::BlockedRequest read;
    read.address = address;
    read.command = requests.front().command;
    read.args = engine::OwnedArgs(requests.front().args);
    read.db = db;
    partition->reads().ReadAsFollower(std::move(read), true);
    return;
  }
  const auto again = [this, range, db, commands, once, address] {
    Serve(range, db, commands, once, address);
  };
  const engine::Origin origin{address, {}};
  if (engine::Admission admission = partition->Admit(origin, requests, false); admission.waits()) {
    partition->Hold(std::move(admission), {address, again});
    return;
  }
  if (closes) return ServeClose(partition, requests.front(), address);
  engine::Caller caller;
  engine::Once name;
  if (!once.empty() && NameRequest(requests, once, &name)) caller.once = &name;
  std::string reply;
  engine::ExecResult result;
  if (requests.size() == 1) {
    result = partition->Execute(requests.front(), caller, address, &reply);
  } else {
    std::vector<std::string> replies;
    result = partition->ExecuteTransaction(requests, caller, {}, &replies);
    reply = JoinReplies(result, replies);
  }
  if (result.suspended) {
    partition->runs().WhenOver(
        [this, partition, address, single = requests.size() == 1](
            const engine::ExecResult& ended, const std::vector<std::string>& replies) {
          const bool one = single && ended.refusal.empty();
          Answer(partition, ended, address, one ? replies[0] : JoinReplies(ended, replies));
        });
    return;
  }
  if (!result.blocked) Answer(partition, result, address, std::move(reply));
}

void Node::Answer(engine::Partition* partition, const engine::ExecResult& result,
                  const engine::ReplyAddress& address, std::string reply) {
  engine::Gate gate = result.gate;
  if (mutant_ == Mutant::kGatesAtPropose && result.is_write) gate.index = 0;
  if (mutant_ == Mutant::kReadsNotConfirmed) gate.round = 0;
  if (mutant_ == Mutant::kRoundReused && gate.round > 0) gate.round -= 1;
  if (mutant_ == Mutant::kReadsUncommitted && !result.is_write) gate.index = 0;
  partition->DeliverAt(gate, result.is_write, address, std::move(reply));
}

bool Node::AnswerFromMemory(engine::Partition* partition, const std::vector<std::string>& command,
                            const engine::ReplyAddress& address) {
  if (command[0] != "get") return false;
  const data::Keyspace& keyspace = partition->keyspace();
  const data::Object* object = keyspace.Logical(0)->table.Find(keyspace.Hash(command[1]));
  std::string reply;
  resp::Writer writer(&reply, 2);
  if (object == nullptr) {
    writer.Null();
  } else if (object->cold()) {
    return false;
  } else {
    writer.Bulk(object->value());
  }
  options_.surroundings->Deliver(address, std::move(reply));
  return true;
}

void Node::Deliver(const engine::ReplyAddress& address, std::string bytes) {
  if (options_.surroundings == nullptr) return;
  if (mutant_ == Mutant::kDoubtAsTryAgain && bytes.starts_with("-INDOUBT")) {
    bytes = "-" + std::string(engine::kTryAgain) + "\r\n";
  }
  options_.surroundings->Deliver(address, std::move(bytes));
}

void Node::Requeue(engine::Partition*, engine::BlockedRequest request) {
  Deliver(request.address, "-" + std::string(engine::kTryAgain) + "\r\n");
}

}  // namespace holdfast::sim
