#include "dispatch/stream_ends.h"

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "resp/reply_parser.h"
#include "types/stream/stream_args.h"

namespace holdfast::engine {
namespace {

using data::StreamId;

// An XREAD whose ids are being found out.
struct PendingXread {
  Core* core;
  std::shared_ptr<Operation> operation;
  std::vector<std::string> args;
  size_t missing = 0;  // questions without an answer
};

// The question for the streams of one partition.
struct EndsQuestion {
  std::shared_ptr<PendingXread> xread;
  uint32_t partition = 0;
  std::vector<EndPlace> ends;
  std::vector<std::optional<StreamId>> here = {};  // one for each
  // The router's epoch, if the leader was known and got the question at once; else 0.
  uint64_t epoch = 0;
};

void AskLeader(const std::shared_ptr<EndsQuestion>& question);

void TakeEnds(const std::shared_ptr<EndsQuestion>& asked, PeerReply told) {
  const EndsQuestion& question = *asked;
  PendingXread& xread = *question.xread;
  Operation& operation = *xread.operation;
  if (told.error == kClusterDown) {
    const Router::Grace grace = xread.core->router().GraceOf(operation, {&question.partition, 1});
    if (grace == Router::Grace::kWaitsOn) return AskLeader(asked);
    if (grace == Router::Grace::kTimesOut) told = operation.TimedOut();
    return operation.OnServed(told.TakeBytes());
  }
  if (!told.error.empty()) return operation.OnServed(told.TakeBytes());
  const bool undisturbed = xread.core->router().epoch(question.partition) == question.epoch;
  CHECK(told.replies.size() == question.ends.size());
  for (size_t i = 0; i < question.ends.size(); ++i) {
    const std::optional<StreamId> end =
        StreamEnd(told.replies[i], undisturbed ? std::nullopt : question.here[i]);
    if (!end.has_value()) return operation.OnServed(std::move(told.replies[i]));
    xread.args[question.ends[i].id] = end->Text();
  }
  if (--xread.missing > 0) return;
  operation.request.commands[0].args =
      OwnedArgs(std::vector<std::string_view>(xread.args.begin(), xread.args.end()));
  // This may be in the middle of a partition's commit, where no core can be locked.
  xread.core->Post(xread.core->number(), [ready = xread.operation] { ready->OnPrepared(); });
}

void AskLeader(const std::shared_ptr<EndsQuestion>& question) {
  const PendingXread& xread = *question->xread;
  Client* const client = xread.core->FindClient(xread.operation->reply.client);
  if (client == nullptr || xread.operation->is_answered()) return;
  Operation::Description description =
      Describe(*client, question->partition, PeerRequestType::kTransaction);
  for (const EndPlace& end : question->ends) {
    const std::string_view words[] = {"XINFO", "STREAM", xread.args[end.key]};
    description.request.commands.push_back(
        {xread.core->FindCommand(words), client->db, OwnedArgs(words)});
  }
  // The node asks this; the user is judged by its XREAD.
  description.request.acl_user.clear();
  description.request.acl_allowed_all = false;
  description.tracks_reads = false;
  // It has the XREAD's turn, and leaves at once, so that no later write at this node overtakes it.
  description.is_ordered = false;
  description.is_pipelined = false;
  description.answer = [question](const Operation&, PeerReply told) {
    TakeEnds(question, std::move(told));
  };
  const Router& router = xread.core->router();
  const uint64_t epoch = router.epoch(question->partition);
  NewOperation(*client, std::move(description))->Start();
  if (router.held(question->partition) == 0) question->epoch = epoch;
}

void AskForEnds(Core* core, std::shared_ptr<Operation> xread) {
  const PeerCommand& one = xread->request.commands[0];
  const Args args = one.args.args();
  const std::vector<EndPlace> ends = FindStreamEnds(*one.command, args);
  if (ends.empty()) return xread->OnPrepared();  // it has got its ids while it waited here
  // It waits already if the questions check the types of all its keys.
  xread->request.has_waited = ends.size() == ends[0].id - ends[0].key;
  std::map<uint32_t, std::vector<EndPlace>> by_partition;
  for (const EndPlace& end : ends) {
    by_partition[core->engine().map().OfKey(args[end.key]).id].push_back(end);
  }
  const auto pending = std::make_shared<PendingXread>(
      PendingXread{core, std::move(xread), {args.begin(), args.end()}, by_partition.size()});
  for (auto& [partition, own] : by_partition) {
    auto question =
        std::make_shared<EndsQuestion>(EndsQuestion{pending, partition, std::move(own)});
    // First what this node has: once the leader is asked, others may add what must not be missed.
    core->AtPartition(partition, [core, db = one.db, question](Core& there) {
      const Partition& copy = *there.FindPartition(question->partition);
      for (const EndPlace& end : question->ends) {
        question->here.push_back(copy.StreamEndHere(db, question->xread->args[end.key]));
      }
      if (&there == core) return AskLeader(question);
      there.Post(core->number(), [question] { AskLeader(question); });
    });
  }
}

}  // namespace

std::vector<EndPlace> FindStreamEnds(const Command& command, Args args) {
  std::vector<EndPlace> ends;
  // XREADGROUP knows no `$`.
  if (command.keys.kind != KeySpec::Kind::kStreams || !command.has(kReadonly)) return ends;
  std::vector<int> keys;
  if (!FindKeys(command, args, &keys)) return ends;
  const auto options_end = args.begin() + keys[0];
  const auto is_block = [](std::string_view arg) { return EqualsIgnoreCase(arg, "BLOCK"); };
  if (std::none_of(args.begin(), options_end, is_block)) return ends;
  // Keys come first, then as many ids.
  for (const int key : keys) {
    const size_t id = static_cast<size_t>(key) + keys.size();
    if (args[id] == "$") ends.push_back({id, static_cast<size_t>(key)});
  }
  return ends;
}

void NameStreamEnds(Core* core, Operation::Description* xread) {
  xread->prepare = [core](std::shared_ptr<Operation> own) { AskForEnds(core, std::move(own)); };
}

std::optional<StreamId> StreamEnd(std::string_view told, std::optional<StreamId> here) {
  resp::ReplyParser parser;
  if (parser.Next(told) != resp::ParseOutcome::kRequest) return std::nullopt;
  StreamId end;
  const resp::Reply* id = parser.reply().Find("last-generated-id");
  if (id != nullptr) {
    if (!commands::ParseStreamId(id->string, 0, &end)) return std::nullopt;
  } else if (parser.reply().string != kNoSuchKey) {
    return std::nullopt;
  }
  return here.has_value() ? std::min(end, *here) : end;
}

}  // namespace holdfast::engine
