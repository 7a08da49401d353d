// BZMPOP and ZMPOP with DUE, whose scores are times. The bench's clock begins at 1750000000000.
#include "bench.h"

#include <doctest/doctest.h>

namespace holdfast::commands {
namespace {

// What one client is answered that takes member `name` of key "jobs".
std::string Job(std::string_view name, int64_t at_ms) {
  return "[\"jobs\", [[\"" + std::string(name) + "\", \"" + std::to_string(at_ms) + "\"]]]";
}

// A bench whose clients wait for "jobs".
struct Jobs {
  Jobs() : now_ms(bench.clock().WallMs()) {}

  void Add(std::string_view name, int64_t in_ms) {
    bench.Do("ZADD jobs " + std::to_string(now_ms + in_ms) + " " + std::string(name));
  }
  engine::ReplyAddress Wait(std::string_view line = "BZMPOP 0 1 jobs MIN DUE") {
    CHECK(bench.Do(line) == "(blocked)");
    return bench.last_address();
  }
  // The time of the next wake-up, from the beginning on; -1: none.
  int64_t NextWake() {
    const int64_t next_ms = bench.partition().waits().NextForBlockedMs();
    return next_ms == 0 ? -1
                        : next_ms - bench.clock().MonotonicMs() + bench.clock().WallMs() - now_ms;
  }

  Bench bench;
  const int64_t now_ms;
};

TEST_CASE("only what is due is taken, the smallest first") {
  Jobs jobs;
  jobs.Add("late", 50);
  jobs.Add("now", 0);
  jobs.Add("past", -5);
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MIN COUNT 9 DUE").find("late") == std::string::npos);
  CHECK(jobs.bench.Do("ZCARD jobs") == "1");
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MIN DUE") == "nil");
  jobs.bench.Advance(50);
  CHECK(jobs.bench.Do("BZMPOP 0 1 jobs min due") == Job("late", jobs.now_ms + 50));
  CHECK(jobs.bench.Do("EXISTS jobs") == "0");
}

TEST_CASE("who waits is woken when the first is due, and not before") {
  Jobs jobs;
  const engine::ReplyAddress first = jobs.Wait();
  const engine::ReplyAddress second = jobs.Wait();
  CHECK(jobs.NextWake() == -1);
  jobs.Add("b", 1000);
  CHECK(jobs.NextWake() == 1000);
  jobs.Add("a", 300);
  CHECK(jobs.NextWake() == 300);
  jobs.bench.Advance(299);
  CHECK(jobs.bench.Delivered(first).empty());
  jobs.bench.Advance(1);
  CHECK(jobs.bench.Delivered(first) == Job("a", jobs.now_ms + 300));
  CHECK(jobs.bench.Delivered(second).empty());
  CHECK(jobs.NextWake() == 1000);
  jobs.bench.Advance(700);
  CHECK(jobs.bench.Delivered(second) == Job("b", jobs.now_ms + 1000));
  CHECK(jobs.NextWake() == -1);
  CHECK(jobs.bench.FollowerAgrees());
}

TEST_CASE("the time follows what becomes of the element") {
  Jobs jobs;
  jobs.Add("a", 300);
  const engine::ReplyAddress client = jobs.Wait();
  jobs.Add("a", 500);
  CHECK(jobs.NextWake() == 500);
  jobs.bench.Do("ZREM jobs a");
  CHECK(jobs.NextWake() == -1);
  jobs.bench.Do("ZADD jobs inf never");
  CHECK(jobs.NextWake() == -1);
  jobs.Add("b", 20);
  jobs.bench.Do("DEL jobs");
  jobs.bench.Do("SET jobs string");
  jobs.bench.Advance(1000);
  CHECK(jobs.bench.Delivered(client).empty());
  jobs.bench.Do("DEL jobs");
  jobs.Add("b", 20);
  CHECK(jobs.bench.Delivered(client) == Job("b", jobs.now_ms + 20));
}

TEST_CASE("several keys: each has a time of its own, also beside one of another type") {
  Jobs jobs;
  const engine::ReplyAddress client = jobs.Wait("BZMPOP 0 3 none other jobs MIN DUE");
  jobs.Add("a", 500);
  jobs.bench.Do("ZADD other " + std::to_string(jobs.now_ms + 800) + " o");
  CHECK(jobs.NextWake() == 500);
  jobs.bench.Do("SET none string");
  jobs.Add("b", 400);
  CHECK(jobs.NextWake() == 400);
  jobs.bench.Do("DEL jobs");
  CHECK(jobs.NextWake() == 800);
  jobs.bench.Advance(800);
  CHECK(jobs.bench.Delivered(client).find("\"o\"") != std::string::npos);
}

TEST_CASE("who takes anything doesn't wait behind those that wait for a time") {
  Jobs jobs;
  const engine::ReplyAddress due = jobs.Wait();
  const engine::ReplyAddress any = jobs.Wait("BZPOPMIN jobs 0");
  jobs.Add("a", 100);
  CHECK(jobs.bench.Delivered(any).find("\"a\"") != std::string::npos);
  CHECK(jobs.bench.Delivered(due).empty());
  CHECK(jobs.NextWake() == -1);
}

TEST_CASE("who comes when something is due comes behind those that have waited for it") {
  Jobs jobs;
  jobs.Add("a", 100);
  const engine::ReplyAddress first = jobs.Wait();
  jobs.bench.AdvanceUnnoticed(100);
  const engine::ReplyAddress second = jobs.Wait();
  jobs.bench.Advance(0);
  CHECK(jobs.bench.Delivered(first) == Job("a", jobs.now_ms + 100));
  CHECK(jobs.bench.Delivered(second).empty());
}

TEST_CASE("a timeout ends the wait, and the last one takes the time with it") {
  Jobs jobs;
  jobs.Add("a", 5000);
  const engine::ReplyAddress one = jobs.Wait("BZMPOP 0.1 1 jobs MIN DUE");
  const engine::ReplyAddress two = jobs.Wait();
  CHECK(jobs.NextWake() == 100);
  jobs.bench.Advance(100);
  CHECK(jobs.bench.Delivered(one) == "nil");
  CHECK(jobs.NextWake() == 5000);
  CHECK(jobs.bench.partition().waits().CancelBlocked(two));
  CHECK(jobs.NextWake() == -1);
}

TEST_CASE("thousands of elements that are due together are handed out in several steps") {
  Jobs jobs;
  constexpr int kClients = 1200;
  std::vector<engine::ReplyAddress> clients;
  for (int i = 0; i < kClients; ++i) clients.push_back(jobs.Wait());
  for (int i = 0; i < kClients; ++i) jobs.Add("job" + std::to_string(i), 100);
  const auto served = [&] {
    return std::count_if(clients.begin(), clients.end(),
                         [&](const auto& client) { return !jobs.bench.Delivered(client).empty(); });
  };
  jobs.bench.Advance(100);
  CHECK(served() == 500);
  CHECK(jobs.NextWake() == 100);  // at once
  CHECK_FALSE(jobs.bench.Delivered(clients[499]).empty());
  jobs.bench.Advance(0);
  jobs.bench.Advance(0);
  CHECK(served() == kClients);
  CHECK(jobs.bench.Do("EXISTS jobs") == "0");
}

TEST_CASE("a leased job stays, and is due again with a higher ticket when its lease ends") {
  Jobs jobs;
  const auto holds = [&jobs](std::string_view name, int64_t in_ms) {
    return jobs.bench.Run({"IFSCORE", "jobs", name, std::to_string(jobs.now_ms + in_ms)});
  };
  jobs.Add("a", -5);
  jobs.Add("late", 1000);
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MIN COUNT 9 DUE LEASE 100") == Job("a", jobs.now_ms + 100));
  CHECK(holds("a", 100) == "OK");
  CHECK(holds("a", -5) == "(error) CHANGED jobs");
  CHECK(holds("missing", 100) == "(error) CHANGED jobs");
  CHECK(jobs.bench.Do("ZCARD jobs") == "2");
  const engine::ReplyAddress first = jobs.Wait("BZMPOP 0 1 jobs min due lease 1");
  const engine::ReplyAddress second = jobs.Wait("BZMPOP 0 1 jobs MIN DUE LEASE 50");
  CHECK(jobs.NextWake() == 100);
  jobs.bench.Advance(100);
  CHECK(jobs.bench.Delivered(first) == Job("a", jobs.now_ms + 101));
  CHECK(jobs.bench.Delivered(second).empty());
  jobs.bench.Advance(1);
  CHECK(jobs.bench.Delivered(second) == Job("a", jobs.now_ms + 151));
  CHECK(holds("a", 101) == "(error) CHANGED jobs");
  jobs.bench.Advance(500);
  CHECK(holds("a", 151) == "OK");  // no other worker has leased it since
  CHECK(jobs.bench.FollowerAgrees());
}

TEST_CASE("a wrong lease or ticket changes nothing") {
  Jobs jobs;
  jobs.Add("a", -5);
  const auto error_of = [&jobs](const std::string& line) { return jobs.bench.Do(line).substr(8); };
  CHECK(error_of("ZMPOP 1 jobs MIN LEASE 5").starts_with("ERR LEASE needs DUE"));
  CHECK(error_of("ZMPOP 1 jobs MAX DUE LEASE 5").starts_with("ERR DUE needs MIN"));
  for (const std::string time : {"0", "-1", "1.5", "x", "315360000001"}) {
    CHECK(error_of("BZMPOP 0 1 jobs MIN DUE LEASE " + time).starts_with("ERR invalid lease time"));
  }
  for (const std::string rest : {"DUE LEASE", "DUE LEASE 5 DUE", "DUE LEASE 5 COUNT 1"}) {
    CHECK(error_of("ZMPOP 1 jobs MIN " + rest) == "ERR syntax error");
  }
  CHECK(error_of("LMPOP 1 jobs LEFT DUE LEASE 5") == "ERR syntax error");
  CHECK(error_of("IFSCORE jobs a nan") == "ERR value is not a valid float");
  CHECK(error_of("IFSCORE none a 1") == "CHANGED none");
  jobs.bench.Do("SET text 1");
  CHECK(error_of("IFSCORE text a 1").starts_with("WRONGTYPE"));
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MIN DUE") == Job("a", jobs.now_ms - 5));
}

TEST_CASE("MAX has nothing that is due, and nothing waits in a transaction") {
  Jobs jobs;
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MAX DUE").starts_with("(error) ERR DUE needs MIN"));
  CHECK(jobs.bench.Do("BZMPOP 0 1 jobs MAX COUNT 2 DUE").starts_with("(error) ERR DUE needs MIN"));
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MIN DUE COUNT 1") == "(error) ERR syntax error");
  CHECK(jobs.bench.Do("ZMPOP 1 jobs MIN DUE DUE") == "(error) ERR syntax error");
  jobs.Add("a", 10);
  CHECK(jobs.bench.Transaction({{"BZMPOP", "0", "1", "jobs", "MIN", "DUE"}}) ==
        std::vector<std::string>{"nil"});
}

}  // namespace
}  // namespace holdfast::commands
