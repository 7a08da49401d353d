// Commands that meet a fault of the server while they run.
#include <stdexcept>
#include <string>
#include <vector>

#include "bench.h"
#include "request/errors.h"

#include <doctest/doctest.h>

namespace holdfast::commands {
namespace {

void FailAtOnce(engine::ExecContext&) { CheckFailed("handler.cc", 1, "false", ""); }
void ThrowAtOnce(engine::ExecContext&) { throw std::length_error("too long"); }
void FailBehindAChange(engine::ExecContext& ctx) {
  engine::Key key = ctx.FindForWrite(ctx.args[1]);
  ctx.Put(&key, data::ObjectType::kString, "half", engine::Expiry::Clear());
  CheckFailed("handler.cc", 2, "false", "");
}

void Put(engine::ExecContext& ctx) {
  engine::Key key = ctx.FindForWrite(ctx.args[1]);
  ctx.Put(&key, data::ObjectType::kString, "whole", engine::Expiry::Clear());
  ctx.reply.Ok();
}
ManualClock* passing = nullptr;
// Takes long, and lets others run before it fails.
void FailInLastSlice(engine::ExecContext& ctx) {
  constexpr uint64_t kMany = 1'000'000;
  if (ctx.NeedsTime(kMany)) return;
  passing->AdvanceMs(10);
  ctx.GiveWay(kMany);
  FailBehindAChange(ctx);
}

engine::Command CommandOf(engine::DataHandler handler) {
  engine::Command command;
  command.name = "faulty";
  command.flags = engine::kWrite;
  command.route = engine::Route::kKeys;
  command.data = handler;
  return command;
}

TEST_CASE("a command that fails before it changes something answers an error") {
  Bench bench;
  for (const engine::DataHandler handler : {FailAtOnce, ThrowAtOnce}) {
    const engine::Command command = CommandOf(handler);
    const std::vector<std::string_view> args = {"faulty", "k"};
    std::string reply;
    const engine::ExecResult result =
        bench.partition().Execute({&command, args, 0}, {}, {0, 1, 1}, &reply);
    CHECK(!result.suspended);
    CHECK(reply == "-" + std::string(engine::kInternalError) + "\r\n");
  }
  CHECK(bench.partition().load().internal_errors == 2);
  CHECK(bench.Do("SET k v") == "OK");
}

TEST_CASE("what a command has changed before it fails is taken back, and nobody sees it") {
  Bench bench;
  CHECK(bench.Do("SET other 1") == "OK");
  const engine::Command command = CommandOf(FailBehindAChange);
  const std::vector<std::string_view> args = {"faulty", "k"};
  std::string reply;
  engine::Partition& partition = bench.partition();
  const engine::ExecResult result = partition.Execute({&command, args, 0}, {}, {0, 1, 1}, &reply);
  CHECK(result.suspended);
  CHECK(reply.empty());
  std::string answer;
  partition.runs().WhenOver([&](const engine::ExecResult& late, std::vector<std::string>) {
    CHECK(late.repeat == engine::Repeat::kNo);
    answer = late.refusal;
  });
  const std::vector<std::string_view> read = {"get", "k"};
  const engine::Request request{&command, read, 0};
  CHECK(partition.Admit({{0, 2, 1}, {}}, {&request, 1}, false).waits());
  partition.runs().Continue();
  REQUIRE(bench.rebuild().keys.size() == 1);
  CHECK(answer.empty());
  // The store has no such key.
  engine::Rebuilt rebuilt;
  rebuilt.records.push_back({bench.rebuild().keys[0], std::nullopt, nullptr, Status::Ok()});
  partition.TakeRebuilt(&rebuilt);
  CHECK(answer == engine::kInternalError);
  CHECK(bench.Do("GET k") == "nil");
  CHECK(bench.Do("INCR other") == "2");
  CHECK(bench.FollowerAgrees());
}

TEST_CASE("what others have written in the turn in which a long command fails stays") {
  Bench bench;
  engine::Partition& partition = bench.partition();
  const engine::Command command = CommandOf(FailInLastSlice);
  const std::vector<std::string_view> args = {"faulty", "k"};
  std::string reply;
  passing = &bench.manual_clock();
  REQUIRE(partition.Execute({&command, args, 0}, {}, {0, 1, 1}, &reply).suspended);
  std::string answer;
  partition.runs().WhenOver(
      [&](const engine::ExecResult& late, std::vector<std::string>) { answer = late.refusal; });
  const engine::Command put = CommandOf(Put);
  const std::vector<std::string_view> beside = {"put", "beside"};
  CHECK(partition.Execute({&put, beside, 0}, {}, {0, 2, 1}, &reply).is_write);
  partition.runs().Continue();
  bench.Advance(1);
  partition.runs().Continue();
  REQUIRE(bench.rebuild().keys.size() == 1);
  engine::Rebuilt rebuilt;
  rebuilt.records.push_back({bench.rebuild().keys[0], std::nullopt, nullptr, Status::Ok()});
  partition.TakeRebuilt(&rebuilt);
  CHECK(answer == engine::kInternalError);
  CHECK(bench.Do("GET beside") == "\"whole\"");
  CHECK(bench.FollowerAgrees());
}

}  // namespace
}  // namespace holdfast::commands
