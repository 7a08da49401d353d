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
struct EndsQuestion {
  uint32_t partition = 0;
  uint32_t db = 0;
  ReplyAddress reply;
  OwnedArgs args;
  std::vector<EndPlace> ends;
  int64_t began_ms = 0;
  std::vector<std::optional<StreamId>> here;  // one for each
  // The leader was known and got the question at once, in this epoch of the router.
  bool sent_at_once = false;
  uint64_t epoch = 0;
  absl::AnyInvocable<void(Client* client, OwnedArgs args)> then;

  std::string_view KeyOf(const EndPlace& end) const { return args.args()[end.key]; }
};

// The same over several partitions.
struct EndsOfMany {
  std::vector<std::string> args;
  std::map<uint32_t, std::vector<EndPlace>> open;  // by the partition that was asked
  absl::AnyInvocable<void(Client* client)> then;

  // The client is found there when its wait is to end.
  void NoteOpen(Client* client) const {
    const std::string& key = args[open.begin()->second.front().key];
    client->key_wait.partition = client->core->engine().map().OfKey(key).id;
  }
};

// The client, as long as it waits for the answer.
Client* AskingClient(Core* core, const ReplyAddress& reply) {
  Client* client = core->FindClient(reply.client);
  return client != nullptr && client->WaitsForKeysAt(reply.slot) ? client : nullptr;
}

void TakeEnds(Core* core, EndsQuestion* question, PeerReply told) {
  Client* client = AskingClient(core, question->reply);
  if (client == nullptr) return;
  const auto deliver = [core, question](std::string bytes) {
    core->Deliver(question->reply, std::move(bytes));
  };
  if (!told.error.empty()) return deliver("-" + told.error + "\r\n");
  // Its user has lost the right meanwhile: Client::ReplyArrived knows the words.
  if (client->is_revoked()) return deliver("-" + std::string(kUnblocked) + "\r\n");
  const bool undisturbed =
      question->sent_at_once && core->router().epoch(question->partition) == question->epoch;
  const Args sent = question->args.args();
  std::vector<std::string> ids;
  for (size_t i = 0; i < question->ends.size() && i < told.replies.size(); ++i) {
    const std::optional<StreamId> end =
        StreamEnd(told.replies[i], undisturbed ? std::nullopt : question->here[i]);
    // The client was unblocked, or the leader refuses it.
    if (!end.has_value()) return deliver(std::move(told.replies[i]));
    ids.push_back(end->Text());
  }
  CHECK(ids.size() == question->ends.size());
  std::vector<std::string_view> args(sent.begin(), sent.end());
  for (size_t i = 0; i < ids.size(); ++i) args[question->ends[i].id] = ids[i];
  question->then(client, OwnedArgs(args));
}

void AskLeader(Core* core, std::shared_ptr<EndsQuestion> question) {
  Client* client = AskingClient(core, question->reply);
  if (client == nullptr) return;
  const CommandTable& table = core->engine().commands();
  const Command* xinfo = table.FindSubcommand(*table.Find("xinfo"), "stream");
  std::unique_ptr<Routed> routed =
      MakeRouted(*client, question->partition, PeerRequestType::kTransaction);
  for (const EndPlace& end : question->ends) {
    const std::string_view words[] = {"XINFO", "STREAM", question->KeyOf(end)};
    routed->request.commands.push_back({xinfo, question->db, OwnedArgs(words)});
  }
  // The node asks this; the user is judged by its XREAD.
  routed->request.acl_user.clear();
  routed->request.acl_allowed_all = false;
  routed->reply = question->reply;
  routed->began_ms = question->began_ms;
  routed->answer = [core, question](PeerReply told) {
    TakeEnds(core, question.get(), std::move(told));
  };
  Router& router = core->router();
  question->epoch = router.epoch(question->partition);
  router.Submit(std::move(routed));
  question->sent_at_once = router.held(question->partition) == 0;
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

void ReplaceStreamEnds(Client* client, uint32_t partition, const ReplyAddress& reply,
                       OwnedArgs args, std::vector<EndPlace> ends,
                       absl::AnyInvocable<void(Client* client, OwnedArgs args)> then) {
  Core* core = client->core;
  auto question = std::make_shared<EndsQuestion>();
  question->partition = partition;
  question->db = client->db;
  question->reply = reply;
  question->args = std::move(args);
  question->ends = std::move(ends);
  question->began_ms = core->clock().MonotonicMs();
  question->then = std::move(then);
  // First what this node has: once the leader is asked, others may add what must not be missed.
  core->AtPartition(partition, [core, question = std::move(question)](Core& there) mutable {
    const Partition& own = *there.FindPartition(question->partition);
    for (const EndPlace& end : question->ends) {
      question->here.push_back(own.StreamEndHere(question->db, question->KeyOf(end)));
    }
    if (&there == core) return AskLeader(core, std::move(question));
    there.Post(core->number(), [core, question = std::move(question)]() mutable {
      AskLeader(core, std::move(question));
    });
  });
}

void NameStreamEnds(Client* client, const ReplyAddress& reply, PeerCommand* one,
                    absl::AnyInvocable<void(Client* client)> then) {
  std::vector<EndPlace> ends = FindStreamEnds(*one->command, one->args.args());
  if (ends.empty()) return then(client);
  const Args args = one->args.args();
  std::map<uint32_t, std::vector<EndPlace>> by_partition;
  for (const EndPlace& end : ends) {
    by_partition[client->core->engine().map().OfKey(args[end.key]).id].push_back(end);
  }
  const auto all = std::make_shared<EndsOfMany>(EndsOfMany{
      std::vector<std::string>(args.begin(), args.end()), by_partition, std::move(then)});
  all->NoteOpen(client);
  for (const auto& [partition, own] : by_partition) {
    // Each id takes the place of its key.
    std::vector<std::string_view> keys;
    std::vector<EndPlace> places;
    for (const EndPlace& end : own) {
      places.push_back({keys.size(), keys.size()});
      keys.push_back(all->args[end.key]);
    }
    auto take = [all, one, asked = partition](Client* owner, OwnedArgs ids) {
      size_t next = 0;
      for (const EndPlace& end : all->open.at(asked)) all->args[end.id] = ids.args()[next++];
      all->open.erase(asked);
      if (!all->open.empty()) return all->NoteOpen(owner);
      one->args = OwnedArgs(std::vector<std::string_view>(all->args.begin(), all->args.end()));
      all->then(owner);
    };
    ReplaceStreamEnds(client, partition, reply, OwnedArgs(keys), std::move(places),
                      std::move(take));
  }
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
