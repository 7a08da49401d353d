// Sessions whose keys are in other partitions: the questions of these
// (partition/sessions_elsewhere.h), and the news that a session is gone.
#include <string>
#include <utility>

#include "base/numbers.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/router.h"
#include "request/merge_replies.h"

namespace holdfast::engine {
namespace {

// Empty: it isn't an array of so many integers, but an error.
std::vector<int64_t> ReadIntegers(std::string_view reply, size_t count) {
  if (!reply.starts_with('*')) return {};
  std::vector<int64_t> numbers;
  size_t length;
  ReplyNumber(reply, &length);
  for (reply.remove_prefix(length); reply.starts_with(':'); reply.remove_prefix(length)) {
    numbers.push_back(ReplyNumber(reply, &length));
  }
  if (numbers.size() != count) numbers.clear();
  return numbers;
}

}  // namespace

void Core::AskSessions(Partition* asking, uint32_t partition, std::span<const uint64_t> sessions) {
  const CommandTable& table = engine_->commands();
  std::vector<std::string> words = {"SESSION", "LEASES", std::to_string(partition)};
  for (const uint64_t session : sessions) {
    words.push_back(std::to_string(data::CreatedOfSession(session)));
  }
  const std::vector<std::string_view> args(words.begin(), words.end());
  auto routed = std::make_unique<Routed>();
  routed->request.partition = partition;
  routed->request.type = PeerRequestType::kCommand;
  routed->request.commands.push_back(
      {table.FindSubcommand(*table.Find("session"), "leases"), 0, OwnedArgs(args)});
  routed->reply = {number_, 0, 0};  // of no client
  routed->answer = [this, number = asking->number(),
                    sessions = std::vector(sessions.begin(), sessions.end()),
                    asked_ms = clock().MonotonicMs()](PeerReply reply) {
    const std::vector<int64_t> left_ms = ReadIntegers(reply.TakeBytes(), sessions.size());
    const int64_t now_ms = clock().MonotonicMs();
    FindPartition(number)->sessions().elsewhere().Learn(sessions, left_ms, asked_ms, now_ms);
    WakeAt(now_ms);
  };
  router().Submit(std::move(routed));
}

void Core::SessionEnded(uint64_t session) {
  if (engine_->partitions() == 1) return;
  for (uint32_t core = 0; core < engine_->cores(); ++core) {
    Post(core, [there = &engine_->core(core), session] {
      for (const auto& partition : there->partitions()) {
        if (partition->sessions().elsewhere().AskSoon(session)) there->WakeAt(1);
      }
    });
  }
}

}  // namespace holdfast::engine
