#include "search/commands/deletion.h"

#include <algorithm>
#include <string>
#include <vector>

#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "engine/engine.h"
#include "resp/reply_parser.h"
#include "search/query/matches.h"

namespace holdfast::search {
namespace {

constexpr size_t kKeysPerDeletion = 500;
constexpr std::string_view kOnlyDd = "ERR Unknown argument: only DD may follow the index";

// Deletes up to `most` keys that were created before the revision. Returns how many it has found.
size_t DeleteOldest(Call& call, uint64_t revision, size_t most) {
  std::vector<std::string> names;
  call.TakeSnapshot().ForEachSegment([&](const Index&, const Segment& segment) {
    const data::NumberTree& keys = segment.by_creation();
    if (std::min(most, keys.size()) > kKeysPerDeletion) call.AskForTime();
    WalkRanks(keys, {0, keys.size()}, /*backwards=*/false, [&](const data::NumberEntry& entry) {
      if (entry.number >= revision || names.size() == most) return false;
      names.emplace_back(segment.NameOf(entry.row));
      return true;
    });
  });
  for (const std::string& name : names) {
    call.ctx.GiveWay();
    engine::Key key = call.ctx.FindForWrite(name);
    if (!key) continue;
    call.ctx.Delete(&key);
    call.ctx.Notify(key, engine::kGenericEvents, "del");
  }
  return names.size();
}

void SendDeletions(engine::Client* client, const engine::Command& command, engine::Args step) {
  auto go_on = [&command](engine::Client* owner, engine::Args words,
                          const std::vector<std::string>& replies) {
    for (const std::string& reply : replies) {
      if (!reply.starts_with('-')) continue;
      const std::string why = reply.substr(1, reply.find_first_of(";\r") - 1);
      return engine::AnswerMultiPartition(
          owner, {},
          "-INDOUBT the index isn't dropped, but some keys may be deleted (" + why + ")\r\n");
    }
    if (std::ranges::count(replies, ":1\r\n") > 0) return SendDeletions(owner, command, words);
    const std::string_view last[] = {words[0], words[1], "", words[3]};
    const engine::Engine& node = owner->core->engine();
    const engine::Destination where =
        FindDestination(node.map(), node.wide_scripts(), command, last, &owner->key_positions);
    engine::RunCommand(owner, command, last, where, /*failed=*/engine::Way::kOwnSteps);
  };
  engine::AskEachPartition(client, command, step, go_on);
}

}  // namespace

const Index& FindDropped(const Call& call) {
  constexpr std::string_view kUnknown = "Unknown Index name";  // as redis-om expects
  const engine::Args args = call.args;
  const bool deletes = engine::ReadsIndex(call.ctx.command, args);
  // Older versions of redis-py send an empty word in the place of DD.
  if ((args.size() > 2 && !deletes && !args[2].empty()) ||
      (args.size() > 3 && call.ctx.caller.in_transaction)) {
    throw Error{std::string(kOnlyDd)};
  }
  const Index& index = call.RequireIndex(args[1], kUnknown);
  if (args.size() > 3 && args[3] != std::to_string(index.definition.id))
    throw Error{std::string(kUnknown)};
  if (deletes) call.CheckRights(*index.schema(), engine::kMayReadAndWrite);
  return index;
}

void DeleteAllKeys(Call& call) { DeleteOldest(call, UINT64_MAX, SIZE_MAX); }

void RunDeletionStep(Call& call) {
  const data::IndexDefinition& index = FindDropped(call).definition;
  resp::Writer& reply = call.ctx.reply;
  if (uint64_t revision; call.args.size() == 5 && ParseUint64(call.args[4], &revision)) {
    return reply.Integer(DeleteOldest(call, revision, kKeysPerDeletion) == kKeysPerDeletion ? 1
                                                                                            : 0);
  }
  reply.Array(3);
  reply.Bulk(index.name);
  reply.Bulk(std::to_string(index.id));
  reply.Integer(static_cast<int64_t>(call.ctx.NewToken()));
}

bool SendDrop(engine::Client* client, const engine::Command& command, engine::Args args) {
  if (args.size() > 3) {
    engine::Reject(client, &command, kOnlyDd);
    return true;
  }
  if (!engine::ReadsIndex(command, args)) return false;
  auto begin = [&command](engine::Client* owner, engine::Args words,
                          const std::vector<std::string>& replies) {
    std::vector<resp::Reply> newest;
    for (const std::string& reply : replies) {
      resp::ReplyParser parser;
      if (parser.Next(reply) != resp::ParseOutcome::kRequest ||
          parser.reply().elements.size() != 3) {
        return engine::AnswerMultiPartition(owner, {}, reply);
      }
      if (newest.empty() || parser.reply().elements[2].integer > newest[2].integer)
        newest = parser.reply().elements;
    }
    const std::string revision = std::to_string(newest[2].integer);
    const std::string_view step[] = {words[0], newest[0].string, "DD", newest[1].string, revision};
    SendDeletions(owner, command, step);
  };
  engine::AskEachPartition(client, command, args, begin);
  return true;
}

}  // namespace holdfast::search
